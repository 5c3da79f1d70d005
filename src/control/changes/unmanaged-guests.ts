/** Keeps a power cycle on request from killing guests that no other node would restart. */

import { HoldfastError } from '../../core/errors.js';
import { counted, plural } from '../../core/text.js';
import { knownNode } from '../known-nodes.js';
import type { RowContext } from './planned-change.js';

/** @throws HF_CONFLICT */
export function refuseUnmanagedGuests({ state, agent }: RowContext, node: string): void {
  const { nodeId, name } = knownNode(state, node);
  const guests = agent.managerInput()?.loads.get(nodeId)?.otherGuests ?? 0;
  if (guests === 0) return;
  const harm = `the validation would kill ${counted(guests, 'unmanaged guest')} on ${name}`;
  throw new HoldfastError('HF_CONFLICT', `${harm}: stop or move ${plural(guests, 'it', 'them')} first`);
}
