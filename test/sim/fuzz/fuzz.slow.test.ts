import { createHash } from 'node:crypto';
import t from 'tap';
import { coverage, FuzzCampaign, fuzzSummary, parseSeeds } from '../../../src/cli/simulate/fuzz.js';
import {
  type ClusterState,
  type Command,
  emptyState,
  type Rule,
  type ServiceRecord,
} from '../../../src/core/state/cluster-state.js';
import type { Fault, TimedFault } from '../../../src/sim/faults.js';
import { type FuzzPlan, newPlan } from '../../../src/sim/fuzz/plan.js';
import { runPlan, violationOf } from '../../../src/sim/fuzz/run.js';
import { shrink } from '../../../src/sim/fuzz/shrink.js';
import { emptySum } from '../../../src/sim/fuzz/sum.js';
import { swarmPlan } from '../../../src/sim/fuzz/swarm.js';
import { breachAt, PlacementChecker, rulesInForce } from '../../../src/sim/invariants/rules/placement.js';
import { scheduleLine } from '../../../src/sim/schedule.js';
import { add, defaultSettings } from '../../fixtures/core/add-resource.js';
import { prefer } from '../../fixtures/core/placement-world.js';

t.test('the same seed gives the same plan and the same run', async (t) => {
  t.same(newPlan(17), newPlan(17));
  t.not(JSON.stringify(newPlan(17).faults), JSON.stringify(newPlan(18).faults));
  const drawn = newPlan(23);
  t.same(newPlan(23, drawn.nodes.length), drawn, 'naming the number of nodes changes nothing');
  const course = async (seed: number): Promise<string> => {
    const hash = createHash('sha256');
    const outcome = await runPlan(swarmPlan(seed), { log: (line) => void hash.update(JSON.stringify(line)) });
    return hash.update(JSON.stringify(outcome)).digest('hex');
  };
  const first = await course(17);
  t.equal(await course(17), first);
  t.not(await course(18), first);
});

t.test('agents do not change the messages that they share, and messages survive their encoding', async (t) => {
  for (const codec of [{ freeze: true }, { wireEvery: 1 }]) {
    for (let seed = 1; seed <= 5; seed++) t.equal((await runPlan(swarmPlan(seed), { codec })).violation, null);
  }
});

/** The watchdogs need twice the time that the agents assume. The faults keep a node alive for as long as possible. */
function withLyingWatchdogs(shiftMs: number): FuzzPlan {
  const plan = newPlan(1, 3);
  const faults: TimedFault[] = [
    { atMs: 4_000, fault: { kind: 'ask', node: 1, command: add('vm:1') } },
    ...[1, 2, 3].map((node) => ({ atMs: 4_000, fault: { kind: 'reset-broken', node, broken: true } }) as const),
    { atMs: 10_000, fault: { kind: 'partition', groups: [[1], [2], [3]] } },
    { atMs: 15_400 + shiftMs, fault: { kind: 'stall-keeper', node: 1, whileMs: 3_300 } },
    { atMs: 22_500 + shiftMs, fault: { kind: 'kill-agent', node: 1, restartMs: null } },
    { atMs: 40_000, fault: { kind: 'heal' } },
  ];
  const nodes = plan.nodes.map((node) => ({ ...node, kappa: 2, isKappaLogged: 1 }) as const);
  return { ...plan, sids: ['vm:1'], nodes, fenceBoundMs: 15_000, network: {}, faults, faultsEndMs: 60_000 };
}

t.test('a broken rule is found, and its schedule is shrunk', async (t) => {
  // The stall has to hit the last pet of the lease, whose end depends on when the nodes send their heartbeats.
  const plans = [0, -250, 250, -500, 500, -750, 750, -1_000, 1_000].map(withLyingWatchdogs);
  let plan = withLyingWatchdogs(0);
  for (plan of plans) if ((await runPlan(plan)).violation !== null) break;
  const { violation } = await runPlan(plan);
  t.match(violation, { rule: 'outlives-bound' });
  if (violation === null) return;
  const shorter = await shrink(plan, violation, violationOf);
  t.equal(shorter.violation.rule, violation.rule);
  const kinds = shorter.plan.faults.map(({ fault }) => fault.kind);
  t.ok(kinds.includes('partition') && kinds.includes('stall-keeper'), kinds.join(' '));
  t.notOk(kinds.includes('heal'));
  t.equal((await runPlan(shorter.plan)).violation?.rule, violation.rule, 'the short schedule breaks the same rule');
});

/** A user starts vm:1 by hand on node1, which is isolated at once. Holdfast starts it on node2. Then node1 is back. */
function besideWhatNobodySaw(then: readonly TimedFault[]): FuzzPlan {
  const faults: TimedFault[] = [
    { atMs: 4_000, fault: ask({ ...add('vm:1'), nodeId: 2 }) },
    { atMs: 10_000, fault: set('ignored') },
    { atMs: 11_900, fault: { kind: 'by-hand', node: 1, sid: 'vm:1' } },
    { atMs: 12_000, fault: { kind: 'partition', groups: [[1], [2, 3]] } },
    { atMs: 18_000, fault: set('started') },
    { atMs: 26_000, fault: { kind: 'heal' } },
  ];
  const plan = { ...newPlan(1, 3), sids: ['vm:1'], fenceBoundMs: 60_000, network: {} };
  return { ...plan, faults: [...faults, ...then], faultsEndMs: 48_000 };
}

function ask(command: Command): Fault {
  return { kind: 'ask', node: 2, command };
}

function set(requested: ServiceRecord['requested']): Fault {
  return ask({ type: 'resource-set', sid: 'vm:1', changes: { requested }, unset: [] });
}

t.test('a resource that also runs unseen by hand stays excused when it is moved', async (t) => {
  const move: Command = { type: 'resource-move', sid: 'vm:1', kind: 'migrate', nodeId: 3 };
  const { violation } = await runPlan(besideWhatNobodySaw([{ atMs: 32_000, fault: ask(move) }]));
  t.equal(violation, null);
});

t.test('a resource that also runs unseen by hand stays excused when it is found on both nodes', async (t) => {
  const disarmed: TimedFault[] = [
    { atMs: 32_000, fault: ask({ type: 'disarm', mode: 'ignore' }) },
    { atMs: 40_000, fault: ask({ type: 'arm' }) },
  ];
  const { violation } = await runPlan(besideWhatNobodySaw(disarmed));
  t.equal(violation, null);
});

/** vm:1 is ignored, and perhaps removed. It is set to run again while its node is unreachable. */
function leftRunning(isRemoved: boolean): FuzzPlan {
  const faults: TimedFault[] = [
    { atMs: 4_000, fault: ask({ ...add('vm:1'), nodeId: 1 }) },
    { atMs: 10_000, fault: set('ignored') },
    ...(isRemoved ? [{ atMs: 11_000, fault: ask({ type: 'resource-remove', sid: 'vm:1', purge: false }) }] : []),
    { atMs: 12_000, fault: { kind: 'partition', groups: [[1], [2, 3]] } },
    { atMs: 18_000, fault: isRemoved ? ask(add('vm:1')) : set('started') },
  ];
  const plan = { ...newPlan(1, 3), sids: ['vm:1'], fenceBoundMs: 60_000, network: {} };
  return { ...plan, faults, faultsEndMs: 26_000 };
}

t.test('a resource that was left running when it was removed counts as started by hand', async (t) => {
  t.equal((await runPlan(leftRunning(true))).violation, null);
  t.equal((await runPlan(leftRunning(false))).violation, null, 'Holdfast knows where an ignored resource runs');
});

t.test('a failover waits for a node that has just joined and runs the resource by hand', async (t) => {
  const faults: TimedFault[] = [
    { atMs: 4_000, fault: ask({ ...add('vm:1'), nodeId: 1 }) },
    { atMs: 10_000, fault: set('ignored') },
    { atMs: 12_000, fault: { kind: 'partition', groups: [[3], [1, 2]] } },
    { atMs: 14_000, fault: { kind: 'by-hand', node: 3, sid: 'vm:1' } },
    { atMs: 16_000, fault: set('started') },
    { atMs: 24_000, fault: { kind: 'power-off', nodes: [1] } },
    { atMs: 24_500, fault: { kind: 'power-on', nodes: [1] } },
    { atMs: 25_200, fault: { kind: 'heal' } },
  ];
  for (const seed of [1, 2, 3]) {
    const plan = { ...newPlan(seed, 3), sids: ['vm:1'], fenceBoundMs: 60_000, network: {} };
    const { violation } = await runPlan({ ...plan, faults, faultsEndMs: 40_000 });
    t.equal(violation, null, `seed ${seed}`);
  }
});

t.test('a node that returns with a shorter bound does not shorten the time for its own failover', async (t) => {
  const faults: TimedFault[] = [
    { atMs: 4_000, fault: ask({ ...add('vm:1'), nodeId: 3 }) },
    { atMs: 10_000, fault: ask({ type: 'options-set', changes: { fenceBoundS: 14 } }) },
    { atMs: 20_000, fault: { kind: 'power-off', nodes: [3] } },
    { atMs: 25_000, fault: { kind: 'power-on', nodes: [3] } },
    { atMs: 30_000, fault: ask({ type: 'node-maintenance', nodeId: 3, enabled: true }) },
  ];
  const times = { tokenMs: 1_000, consensusMs: 1_200, deviceTimeoutMs: 0, deviceSyncTimeoutMs: 0 };
  const bootMs = 40_000;
  for (const seed of [1, 2, 3, 4]) {
    const plan: FuzzPlan = {
      ...{ ...newPlan(seed, 3), sids: ['vm:1'], fenceBoundMs: 60_000, deviceVotes: 0, network: {} },
      nodes: [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, followsBoundOption: true })),
      times: { ...times, bootMs: [bootMs - 2_000, bootMs] },
      faults: faults.map(({ atMs, fault }) => ({ atMs: atMs + bootMs, fault })),
      faultsEndMs: bootMs + 90_000,
    };
    t.equal((await runPlan(plan)).violation, null, `seed ${seed}`);
  }
});

t.test('a failover that has waited for an operator gets the time for a start', async (t) => {
  const rule = { ...prefer('home', ['vm:1'], 'node3'), strict: true };
  const faults: TimedFault[] = [
    { atMs: 4_000, fault: { kind: 'ask', node: 1, command: { ...add('vm:1'), nodeId: 3 } } },
    { atMs: 4_000, fault: { kind: 'ask', node: 1, command: { type: 'rule-set', mode: 'add', rule } } },
    { atMs: 22_000, fault: set('stopped') },
    { atMs: 37_000, fault: { kind: 'watchdog-fails', node: 1, how: 'open' } },
    { atMs: 42_000, fault: { kind: 'by-hand', node: 1, sid: 'vm:1' } },
    { atMs: 42_002, fault: set('started') },
    { atMs: 99_000, fault: { kind: 'replace', node: 1 } },
  ];
  for (const seed of [1, 2, 3, 4]) {
    const plan = { ...newPlan(seed, 3), sids: ['vm:1'], fenceBoundMs: 60_000, network: {} };
    t.equal((await runPlan({ ...plan, faults, faultsEndMs: 194_000 })).violation, null, `seed ${seed}`);
  }
});

t.test('the gap that a forced quorum leaves in the log does not count as commits', async (t) => {
  const faults: TimedFault[] = [
    { atMs: 4_000, fault: { kind: 'power-off', nodes: [2, 3] } },
    { atMs: 90_000, fault: { kind: 'force-quorum', node: 1 } },
  ];
  const plan = { ...newPlan(1, 3), sids: [], fenceBoundMs: 60_000, network: {} };
  const { commits, violation } = await runPlan({ ...plan, faults, faultsEndMs: 200_000 });
  t.equal(violation, null);
  t.ok(commits > 0 && commits < 100, `${commits} commits`);
});

t.test('a campaign runs every seed once, on several threads', async (t) => {
  const none = (): void => undefined;
  const limits = { mix: {}, shrunkFindings: 1, findingsLimit: 10, onFinding: none, onProgress: none };
  const campaign = new FuzzCampaign({ from: 701_000, to: 701_019, jobs: 2, ...limits });
  const sum = await campaign.run();
  t.equal(sum.seeds, 20);
  t.equal(sum.rules['log-changed'], 20, 'it counts the seeds in which a rule had something to check');
  t.ok(sum.commits > 0 && sum.simulatedMs > 0);
  t.equal(campaign.interrupted, false);
  campaign.stop();
  t.equal(campaign.interrupted, false, 'the campaign was already complete');
  const stopped = new FuzzCampaign({ from: 1, to: 1_000_000, jobs: 1, ...limits });
  stopped.stop();
  t.equal((await stopped.run()).seeds, 0, 'Ctrl-C');
  t.equal(stopped.interrupted, true);
});

t.test('the summary of a campaign', async (t) => {
  const one = { ...emptySum, seeds: 1, cpuMs: 20, simulatedMs: 3_600_000, commits: 1, declarations: 1, resets: 1 };
  t.strictSame(fuzzSummary(one, 1, false).split('\n'), [
    '1 seed, no violation',
    '1.0 cluster hours, 1 commit, 1 node declared fenced, 1 reset',
    '20.0 ms a seed',
  ]);
  const violation = { rule: 'outlives-bound', text: 'node1', atMs: 5 } as const;
  const found = {
    ...one,
    seeds: 32,
    resets: 2,
    findings: [{ seed: 7, nodes: 3, violation, steps: 1, mix: {}, schedule: [], plan: newPlan(1) }],
  };
  t.match(
    fuzzSummary(found, 3_000, true),
    /^interrupted after 32 of 3000 seeds, 1 seed with a violation\n.*, 2 resets\n/,
  );
});

t.test('a campaign also lists what never came up, and a single seed only what did', async (t) => {
  const sum = { ...emptySum, proofs: { takeover: 1, device: 0 }, excuses: { 'equal-rival': 1, 'mute-switch': 0 } };
  const [many, one] = [coverage({ ...sum, seeds: 2 }), coverage({ ...sum, seeds: 1 })];
  t.match(
    many,
    /1 {2}takeover\n +0 {2}device\n.*0 {2}no-failover\n.*1 {2}equal-rival +another group.*0 {2}mute-switch/s,
  );
  t.match(one, /takeover.*equal-rival/s);
  t.notMatch(one, / 0 /);
});

t.test('a range of seeds is parsed', async (t) => {
  t.same(parseSeeds('12'), { from: 12, to: 12 });
  t.same(parseSeeds('3-9'), { from: 3, to: 9 });
  for (const text of ['', '9-3', 'x', '1-', '-5', '1-2-3', '99999999999999999']) {
    t.throws(() => parseSeeds(text), { code: 'HF_ARGUMENT' }, text);
  }
});

t.test('a fault is described in one line', async (t) => {
  const fault = { kind: 'power-off', nodes: [1, 2] } as const;
  t.equal(scheduleLine({ atMs: 12_345, fault }), '   12.345 s  power off node1 node2');
});

const service = (sid: string, more: Partial<ServiceRecord>): ServiceRecord => ({
  ...defaultSettings,
  agent: 'sim',
  failedStarts: 0,
  failedNodeIds: [],
  maintenanceNodeId: null,
  failedMoves: 0,
  sid,
  state: 'started',
  nodeId: 1,
  bootId: 'boot-1',
  targetId: null,
  targetBootId: null,
  uid: 1,
  running: true,
  reason: 'test',
  removing: false,
  stopFailed: false,
  stopTimeoutS: null,
  order: null,
  addedIndex: 1,
  ...more,
});

function stateWith(rules: readonly Rule[], services: readonly ServiceRecord[]): ClusterState {
  const state = emptyState();
  for (const rule of rules) state.rules[rule.id] = rule;
  for (const each of services) state.services[each.sid] = each;
  for (const nodeId of [1, 2, 3]) {
    const common = { fencedBootIds: [], maintenance: false, releasedBootId: null, unprotected: false } as const;
    const node = { nodeId, name: `node${nodeId}`, bootId: `boot-${nodeId}`, fenceBoundMs: 15_000 };
    state.nodes[nodeId] = { ...node, ...common, state: 'online' };
  }
  return state;
}

const common = { disabled: false, comment: '' };
const apart: Rule = {
  id: 'r1',
  type: 'resource-affinity',
  resources: ['vm:1', 'vm:2'],
  affinity: 'negative',
  ...common,
};
const mates: Rule = {
  id: 'mates',
  type: 'resource-affinity',
  resources: ['vm:2', 'vm:3'],
  affinity: 'positive',
  ...common,
};
const strict: Rule = {
  id: 'r2',
  type: 'node-affinity',
  resources: ['vm:3'],
  nodes: [{ name: 'node2', priority: 0 }],
  strict: true,
  affinity: 'positive',
  ...common,
};

t.test('strict rules forbid nodes', async (t) => {
  const state = stateWith([apart, strict], [service('vm:1', {}), service('vm:2', { nodeId: 2 }), service('vm:3', {})]);
  const rules = rulesInForce(state);
  t.match(breachAt(state, rules, 'vm:2', 1), /rule r1 keeps vm:2 apart from vm:1/);
  t.equal(breachAt(state, rules, 'vm:2', 3), null);
  t.match(breachAt(state, rules, 'vm:3', 1), /does not allow vm:3 on node1/);
  t.equal(breachAt(state, rules, 'vm:3', 2), null);
  const moving = stateWith([apart], [service('vm:1', { state: 'migrate', targetId: 3 }), service('vm:2', {})]);
  t.match(breachAt(moving, rulesInForce(moving), 'vm:2', 3), /apart/, 'a resource that is moving there counts');
});

t.test('only new placements are checked', async (t) => {
  const found: string[] = [];
  const judge = new PlacementChecker(
    (text) => found.push(text),
    () => false,
  );
  const memo = { failedStarts: 0, failedNodeIds: [], maintenanceNodeId: null, failedMoves: 0 };
  const commit = (index: number, before: Partial<ServiceRecord>): void => {
    const first = stateWith([strict], [service('vm:3', before)]);
    const touch = { type: 'resource-set', sid: 'vm:3', changes: {}, unset: [] } as const;
    judge.committed({ index: index - 1, epoch: 1, command: touch, origin: null, wallMs: 0 }, first);
    const start = { type: 'service-state', sid: 'vm:3', expectUid: 1, state: 'started', nodeId: 1 } as const;
    const after = stateWith([strict], [service('vm:3', { uid: index })]);
    const command = { ...start, targetId: null, memo, reason: 'test' };
    judge.committed({ index, epoch: 1, command, origin: null, wallMs: 0 }, after);
  };
  commit(5, { state: 'fence' });
  t.same(found, [], 'it came back to where it was');
  commit(7, { state: 'recovery' });
  t.match(found, [/entry 7 breaks a rule/]);
});

const onFirst: Rule = { ...strict, id: 'first', resources: ['vm:1'], nodes: [{ name: 'node1', priority: 0 }] };

t.test(
  'a resource waits if its only node runs one that belongs together with a resource it is kept apart from',
  async (t) => {
    const faults: TimedFault[] = [
      { atMs: 4_000, fault: ask({ ...add('vm:2', { requested: 'ignored' }), nodeId: 1 }) },
      { atMs: 4_100, fault: ask({ type: 'rule-set', rule: { ...apart, id: 'apart' }, mode: 'add' }) },
      { atMs: 4_200, fault: ask({ type: 'rule-set', rule: mates, mode: 'add' }) },
      { atMs: 4_300, fault: ask({ type: 'rule-set', rule: onFirst, mode: 'add' }) },
      { atMs: 5_000, fault: ask({ ...add('vm:3'), nodeId: 1 }) },
      { atMs: 9_000, fault: ask(add('vm:1')) },
    ];
    const plan = { ...newPlan(1, 2), sids: ['vm:1', 'vm:2', 'vm:3'], network: {} };
    const { violation } = await runPlan({ ...plan, faults, faultsEndMs: 16_000 });
    t.equal(violation, null);
  },
);
