/** Tunes V8 for simulations. */

import { setFlagsFromString } from 'node:v8';

/**
 * A simulation runs thousands of small functions that are all equally hot. By default, V8 copies each of them into many
 * callers, and spends a third of the CPU time on compiling those. The flag applies to all threads of the process.
 *
 * The compiler may be at work on another thread, so this is safe only for a flag that it reads once for each function.
 * `--max-inlined-bytecode-size` is read twice, and V8 aborts if it has changed in between.
 */
export function limitInlining(): void {
  setFlagsFromString('--max-inlined-bytecode-size-cumulative=100');
}
