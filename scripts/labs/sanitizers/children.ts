/**
 * Loaded into each Node under ASan, so that it passes ASan on only to the Nodes that it starts. Other people's programs
 * are not under test, and ASan aborts some of them, such as dd.
 */

import { fileURLToPath } from 'node:url';

delete process.env.LD_PRELOAD;
process.execPath = fileURLToPath(new URL('../../../../scripts/labs/sanitizers/node', import.meta.url));
