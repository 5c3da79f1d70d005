/** Tunes V8 for simulations. */

import { setFlagsFromString } from 'node:v8';

/**
 * A simulation runs thousands of small functions that are all equally hot. By default, V8 copies each of them into many
 * callers, and spends a third of the CPU time on compiling those. The flags apply to all threads of the process.
 */
export function limitInlining(): void {
  setFlagsFromString('--max-inlined-bytecode-size=60');
  setFlagsFromString('--max-inlined-bytecode-size-cumulative=100');
}
