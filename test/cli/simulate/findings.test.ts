import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';
import { FindingFiles } from '../../../src/cli/simulate/findings.js';
import { type FuzzPlan, newPlan } from '../../../src/sim/fuzz/plan.js';
import { formatPlan, parsePlan } from '../../../src/sim/fuzz/plan-file.js';
import { runHoldfast as run } from '../../fixtures/agent/run-holdfast.js';
import { add } from '../../fixtures/core/add-resource.js';

const plain = newPlan(1, 3);
/** The watchdogs need eight times as long as the agents assume, so the isolated node outlives its fence bound. */
const broken: FuzzPlan = {
  ...plain,
  nodes: plain.nodes.map((node) => ({ ...node, kappa: 8, isKappaLogged: 1 })),
  spares: [],
  fenceBoundMs: 15_000,
  deviceVotes: 0,
  network: {},
  sids: ['vm:1'],
  faults: [
    { atMs: 4_000, fault: { kind: 'ask', node: 1, command: { ...add('vm:1'), nodeId: 1 } } },
    { atMs: 15_000, fault: { kind: 'partition', groups: [[1], [2, 3]] } },
    { atMs: 15_000, fault: { kind: 'stop-agent', node: 1 } },
    { atMs: 22_000, fault: { kind: 'kill-agent', node: 1, restartMs: null } },
  ],
  faultsEndMs: 60_000,
};

t.test('a finding replays from its file, with the faults and the log', async (t) => {
  const violation = { atMs: 0, rule: 'runs-twice', text: '' } as const;
  const finding = { seed: 7, nodes: 3, mix: {}, violation, steps: 4, schedule: [], plan: broken };
  const file = new FindingFiles().save(finding) ?? '';
  t.teardown(() => rmSync(dirname(file), { recursive: true }));
  t.strictSame(parsePlan(readFileSync(file, 'utf8'), file), broken);
  const human = await run(['simulate', file]);
  t.equal(human.exitCode, 1);
  t.match(
    human.stdout,
    /15\.000 s {2}>>> partition node1 \| node2 node3\n[\s\S]* node2 [\s\S]*\n\nviolation at [\d.]+ s: \S+: /,
  );
  const { log, violations } = JSON.parse((await run(['simulate', file, '--json'])).stdout);
  t.equal(violations.length, 1);
  t.ok(log.length > 10);

  writeFileSync(file, `\uFEFF${formatPlan({ ...broken, faults: broken.faults.slice(0, 1), faultsEndMs: 5_000 })}`);
  t.match(await run(['simulate', file]), { exitCode: 0, stdout: /\nno violation\n$/ });
});

t.test('a damaged plan is refused', async (t) => {
  const file = join(t.testdir(), 'plan.json');
  const damaged: readonly (readonly [object, RegExp])[] = [
    [{ nodes: [] }, /nodes: /],
    [{ faultsEndMs: 1e15 }, /faultsEndMs: /],
    [{ faults: [{ atMs: 1 }] }, /faults\.0\.fault: /],
    [{ faults: [{ atMs: 1, fault: { kind: 'power-off', nodes: 9 } }] }, /not iterable|not a function/],
  ];
  for (const [changes, cause] of damaged) {
    writeFileSync(file, JSON.stringify({ ...broken, ...changes }));
    const { exitCode, stderr } = await run(['simulate', file]);
    t.equal(exitCode, 2);
    t.match(stderr, /(cannot run \S*plan\.json|plan\.json is not a plan of this version) .*\[HF_ARGUMENT\]/);
    t.match(stderr, cause);
  }
});
