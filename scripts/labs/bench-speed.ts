/**
 * One run of the CPU-bound measurements of `npm run bench`, printed as JSON. Each run is a process, so that none profits
 * from the code that V8 has optimized for an earlier one.
 */

import { limitInlining } from '../../src/cli/simulate/jit.js';
import { additionMs } from './bench-adding.js';
import { foresights, managerRounds, simulatedHoursPerMinute } from './benchmarks.js';

// Each measurement has a warm-up, because the code is not compiled yet. A real leader has decided every few seconds before.
await simulatedHoursPerMinute(0.1);
for (let i = 0; i < 5; i++) managerRounds(8, 500);
const manager = managerRounds(32, 10_000);
foresights(8, 500);
const losses = foresights(32, 10_000);
await additionMs(200);
const adding = { fewMs: await additionMs(200), manyMs: await additionMs(10_000) };
// As `holdfast simulate` does. Agents do not, so it comes after their figures.
limitInlining();
await simulatedHoursPerMinute(1);
const speed = { manager, losses, adding, hoursPerMinute: await simulatedHoursPerMinute(24) };

export type Speed = typeof speed;
console.log(JSON.stringify(speed));
