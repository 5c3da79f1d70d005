/** The schema of `DiskHearing`. It is not in disk-pulse.ts because browsers load the codec, and have no `node:crypto`. */

import * as z from 'zod';
import { limits } from '../core/state/cluster-state.js';
import { count } from './schema.js';

const nodeIds = z.array(count).max(limits.members);

export const diskHearing = z.object({ heardIds: nodeIds, missedIds: nodeIds });
