/** Runs one fault in a new cluster of two servers, and reports the results of `npm run faults -- --two-nodes`. */

import type { Lab } from '../cluster/lab.js';
import { columns } from '../command.js';
import { runScenario, verdictText } from '../runner/runner.js';
import { print } from '../steps.js';
import { addProbe, placeOn } from './run.js';
import type { TwoNodeFault } from './two-node-faults.js';
import { type Measure, type Measured, type Setup, seconds, TwoNodeRun } from './two-node-run.js';
import { defaultTimes } from './watch.js';

export interface TwoNodeJob {
  readonly setup: Setup;
  readonly fault: TwoNodeFault;
}

export interface TwoNodeResult {
  readonly setup: Setup;
  readonly name: string;
  readonly measured: TwoNodeRun['measured'];
  readonly resets: readonly number[];
  readonly doubleRuns: number;
  readonly failures: readonly string[];
  readonly notes: readonly string[];
}

const measures = ['runs', 'changes', 'quorate'] as const satisfies readonly Measure[];

/** Returns the settings of `scripts/lab` and the number of nodes. */
export function clusterOf({ setup, fault }: TwoNodeJob): [Readonly<Record<string, string>>, number] {
  const settings = { ...defaultTimes, ...fault.settings };
  return setup === 'witness' ? [{ ...settings, WITNESS: '1' }, 3] : [{ ...settings, QDEVICE: '1' }, 2];
}

/** Starts the cluster, runs the fault in it, and prints the verdict. */
export async function strikeTwoNodes(
  lab: Lab,
  { setup, fault }: TwoNodeJob,
  nowMs: () => number,
): Promise<TwoNodeResult> {
  const run = new TwoNodeRun(lab, setup, nowMs);
  const seen = { resets: [] as number[], doubleRuns: 0 };
  const verdict = await runScenario(lab, async (failures) => {
    try {
      await lab.up();
      await addProbe(lab);
      await placeOn(lab, fault.busy);
      await fault.course(run);
    } finally {
      const [resets, doubles] = [run.resets(), run.doubleRuns()];
      const isAllowed = resets.length <= 1 && resets.every((node) => fault.mayReset?.includes(node));
      run.expect(isAllowed, `a healthy node was reset: ${nodeNames(resets)}`);
      failures.push(...run.failures, ...doubles);
      Object.assign(seen, { resets, doubleRuns: doubles.length });
    }
  });
  const { measured, notes } = run;
  const facts = measures.flatMap((measure) => (measured[measure] ? [`${measure} ${cell(measured[measure])}`] : []));
  print(verdictText(`${setup} ${fault.name}: ${[...facts, ...notes].join(', ')}`, verdict));
  return { setup, name: fault.name, measured, notes, ...seen, ...verdict };
}

function nodeNames(nodes: readonly number[]): string {
  return nodes.map((node) => `node${node}`).join(', ');
}

function cell(time: Measured | undefined): string {
  if (time === undefined) return '-';
  return time.printedMs === undefined ? seconds(time.ms) : `${seconds(time.ms)} (${seconds(time.printedMs)})`;
}

export function twoNodeTable(faults: readonly TwoNodeFault[], results: readonly TwoNodeResult[]): string {
  const place = ({ name }: TwoNodeResult) => faults.findIndex((fault) => fault.name === name);
  const rows = [...results]
    .sort((a, b) => a.setup.localeCompare(b.setup) || place(a) - place(b))
    .map(({ setup, name, measured, resets, doubleRuns, failures }) => [
      setup,
      name,
      failures.length === 0 ? 'ok' : 'FAILED',
      ...measures.map((measure) => cell(measured[measure])),
      nodeNames(resets) || '-',
      String(doubleRuns),
    ]);
  const head = ['setup', 'fault', 'result', ...measures, 'reset', 'ran twice'];
  return `Seconds from the fault until the resource runs again, a change is committed, and corosync is quorate in a new ring.
The times in parentheses are those that holdfast timing prints.

${columns([head, ...rows], 3)}

${faults.map(({ name, note }) => `${name}: ${note}`).join('\n')}`;
}
