import t from 'tap';
import { allSteps, faultsOf, sequencesUpTo } from '../../fixtures/sim/command-sequences.js';

/** A step follows before the manager has acted, while the nodes probe, or in the middle of the slow stop. */
const gapsMs = [0, 300, 10_000];

for (const first of allSteps) {
  t.test(
    `no workload runs twice, and each ends as last requested, after "${first}" and up to two more steps`,
    async (t) => {
      const failures: string[] = [];
      for (const [i, sequence] of sequencesUpTo(3).entries()) {
        if (sequence[0] !== first) continue;
        // With all gaps, the longest sequences would take ten minutes.
        const turn = sequence.reduce((sum, step) => sum + allSteps.indexOf(step), 0) % gapsMs.length;
        for (const gapMs of sequence.length < 3 ? gapsMs : gapsMs.slice(turn, turn + 1)) {
          const faults = await faultsOf(sequence, gapMs, i + 1);
          if (faults.length > 0) failures.push(`${sequence.join(', ')}, ${gapMs} ms apart: ${faults.join('; ')}`);
        }
      }
      t.same(failures, []);
    },
  );
}
