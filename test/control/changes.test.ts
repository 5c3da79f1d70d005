/** The checks that a requested change goes through before it is submitted to the log. */

import t from 'tap';
import { Checks } from '../../src/agent/checks.js';
import { planMaintenance } from '../../src/control/changes/maintenance.js';
import { planCancel, planConfirmOff, planMove } from '../../src/control/changes/nodes.js';
import {
  type ChangeContext,
  noHosts,
  type PlannedChange,
  ruleInput,
} from '../../src/control/changes/planned-change.js';
import {
  planGroupAdd,
  planGroupRemove,
  planGroupSet,
  planRuleAdd,
  planRuleRemove,
  planRuleSet,
  shownGroup,
  shownRule,
} from '../../src/control/changes/policies.js';
import { planRemove } from '../../src/control/changes/removal.js';
import { planAdd, planSet, planStop } from '../../src/control/changes/resources.js';
import { review } from '../../src/control/review/review.js';
import { objectionIn } from '../../src/core/explain/preview.js';
import type { ManagerInput } from '../../src/core/manager/input.js';
import { indexed } from '../../src/core/manager/resource-index.js';
import { compileRules } from '../../src/core/placement/compiled-rules.js';
import type { LrmReport, Obstacle } from '../../src/core/protocol/messages.js';
import { apply } from '../../src/core/state/apply/apply.js';
import { type ClusterState, type Command, emptyState, type Rule } from '../../src/core/state/cluster-state.js';
import type { Finding } from '../../src/ports/finding.js';
import { commandSchema } from '../../src/wire/schema.js';
import { noFenceDevices } from '../fixtures/agent/no-fence-devices.js';
import { add } from '../fixtures/core/add-resource.js';
import { heartbeat } from '../fixtures/core/heartbeat.js';
import { ManagerWorld } from '../fixtures/core/manager-world.js';
import { serviceState } from '../fixtures/core/service-commands.js';

const lrm: LrmReport = {
  results: [],
  strays: [],
  probedThrough: 0,
  canRun: true,
  active: true,
  mode: 'active',
  exposed: false,
  leaving: false,
  empty: false,
  released: false,
  migratesLive: [],
  revision: 1,
};
const memo = { failedStarts: 0, failedNodeIds: [], maintenanceNodeId: null, failedMoves: 0 };
const common = { disabled: false, comment: '' };

class Cluster {
  readonly state: ClusterState = emptyState();
  readonly lrms = new Map<number, LrmReport>();
  readonly obstacles = new Map<number, readonly Obstacle[]>();
  /** The findings of this node's driver. */
  findings: readonly Finding[] = [];
  #index = 0;

  constructor(nodes = 3) {
    for (let nodeId = 1; nodeId <= nodes; nodeId++) {
      this.apply({ type: 'node-up', nodeId, name: `node${nodeId}`, bootId: `b${nodeId}`, fenceBoundMs: 60_000 });
      this.lrms.set(nodeId, lrm);
    }
  }

  apply(command: Command): number {
    this.#index += 1;
    const result = apply(this.state, command, this.#index);
    if (!result.ok) throw new Error(result.message);
    return this.#index;
  }

  /** A resource that runs on that node. */
  run(sid: string, nodeId: number, settings: Partial<Command & { type: 'resource-add' }> = {}): void {
    const expectUid = this.apply({ ...add(sid), agent: '', ...settings });
    const reason = 'placed';
    const uid = this.apply({
      type: 'service-state',
      sid,
      expectUid,
      state: 'started',
      nodeId,
      targetId: null,
      memo,
      reason,
    });
    this.apply({ type: 'service-running', sid, uid });
  }

  rule(rule: Rule): void {
    this.apply({ type: 'rule-set', mode: 'add', rule });
  }

  /** Unreachable nodes whose agents are still heard. */
  readonly living = new Set<number>();

  #managerInput(): ManagerInput {
    const online = Object.values(this.state.nodes).filter(({ state }) => state === 'online');
    const node = { cpus: 0, memoryBytes: 0, usedCpus: 0, usedMemoryBytes: 0 };
    const report = { sinceIndex: 0, node, otherGuests: 0, services: [] };
    return {
      ...new ManagerWorld(0).input(),
      state: this.state,
      rules: compileRules(ruleInput(this.state, this.context.nodeNames)),
      index: indexed(this.state).index,
      members: new Map(online.map(({ nodeId }) => [nodeId, heartbeat(nodeId, this.lrms.get(nodeId))])),
      loads: new Map([...this.obstacles].map(([nodeId, obstacles]) => [nodeId, { ...report, obstacles }])),
    };
  }

  get context(): ChangeContext {
    const check = async () => this.findings;
    const driver = { type: 'vm', validate: async () => undefined, check, run: unused, monitorIntervalMs: unused };
    const drivers = new Map([['vm', driver]]);
    return {
      state: this.state,
      nodeNames: Object.values(this.state.nodes).map((node) => node.name),
      drivers,
      lrmOf: (nodeId) => this.lrms.get(nodeId) ?? null,
      objectionTo: (sid, nodeId) => objectionIn(this.#managerInput(), this.state, sid, nodeId),
      obstaclesOf: (nodeId, sid) => this.obstacles.get(nodeId)?.filter((each) => each.sid === sid) ?? [],
      livesOutside: (nodeId) => this.living.has(nodeId),
      isWitness: () => false,
      fenceDevices: noFenceDevices,
      mayGoDown: () => ({ isSafe: true, keepsLeases: true }),
      selfId: 1,
      checks: new Checks(drivers),
      hosts: noHosts,
      isReal: true,
    };
  }

  /** Rejects with the refusal. */
  async warningsOf({ command, isForced = false }: PlannedChange): Promise<readonly string[]> {
    return (await review(this.context, command, { isForced })).warnings;
  }
}

const unused = (): never => {
  throw new Error('these tests run no resources');
};

t.test('a resource that cannot run on this node is not added, unless it is for another node', async (t) => {
  const cluster = new Cluster();
  cluster.findings = [{ text: 'its disk is missing: mount it', effect: 'cannot-run-yet' }];
  const add = { sid: 'vm:1' } as const;
  await t.rejects(planAdd(cluster.context, add), {
    code: 'HF_CONFLICT',
    message: 'vm:1 cannot run on this node, because its disk is missing: mount it',
  });
  await t.rejects(planAdd(cluster.context, { ...add, node: 'node1' }), { code: 'HF_CONFLICT' });
  t.match(await planAdd(cluster.context, { ...add, node: 'node2' }), { command: { nodeId: 2 } });
  cluster.run('vm:9', 1);
  const dependent = { ...add, requires: ['vm:9'] };
  t.match(await planAdd(cluster.context, dependent), { subject: 'vm:1' }, 'vm:9 may mount the disk');
});

t.test('a resource that would start at boot is not added, unless that is fixed', async (t) => {
  const cluster = new Cluster();
  const fixed: string[] = [];
  const fix = async () => void fixed.push('vm:1');
  cluster.findings = [{ text: 'it starts at boot: disable it', effect: 'unsafe', fix }];
  const add = { sid: 'vm:1', node: 'node2' } as const;
  await t.rejects(planAdd(cluster.context, add), {
    code: 'HF_CONFLICT',
    message: 'vm:1 was not added, because it starts at boot: disable it, or repeat the command with --fix',
  });
  const preview = await planAdd({ ...cluster.context, isReal: false }, { ...add, fix: true });
  t.same(preview.warnings, ['would be fixed: it starts at boot: disable it']);
  t.same(fixed, [], 'a preview changes nothing');
  await t.rejects(planAdd(cluster.context, { ...add, fix: true, group: 'typo' }));
  t.same(fixed, [], 'nothing is fixed for a resource that is refused');
  t.same((await planAdd(cluster.context, { ...add, fix: true })).warnings, ['fixed: it starts at boot: disable it']);
  t.same(fixed, ['vm:1']);
});

t.test('an advisory finding is a warning of the addition', async (t) => {
  const cluster = new Cluster();
  cluster.findings = [{ text: 'it cannot blocklist', effect: 'advice' }];
  t.same((await planAdd(cluster.context, { sid: 'vm:1' })).warnings, ['it cannot blocklist']);
});

t.test('a check that is never answered does not hold up the others', async (t) => {
  const cluster = new Cluster();
  for (const sid of ['vm:1', 'vm:2', 'vm:3']) cluster.run(sid, 1);
  const asked: string[] = [];
  const check = async ({ sid }: { readonly sid: string }) => {
    asked.push(sid);
    throw new Error('libvirt does not answer');
  };
  const driver = { type: 'vm', validate: async () => undefined, check, run: unused, monitorIntervalMs: unused };
  const checks = new Checks(new Map([['vm', driver]]));
  for (let nowMs = 0; nowMs < 3_000; nowMs += 1_000) {
    checks.advance(cluster.state, 1, nowMs);
    await new Promise(setImmediate);
  }
  t.same(asked.sort(), ['vm:1', 'vm:2', 'vm:3']);
});

t.test('a resource is not moved to a node that cannot run it', async (t) => {
  const cluster = new Cluster();
  cluster.run('vm:100', 1);
  const missing = { sid: 'vm:100', text: 'its disk is missing: mount it', prevents: true };
  cluster.obstacles.set(2, [missing]);
  cluster.obstacles.set(3, [
    { ...missing, sid: 'vm:101' },
    { ...missing, prevents: false },
  ]);
  t.throws(() => planMove(cluster.context, 'vm:100', 'node2', 'migrate'), {
    code: 'HF_CONFLICT',
    message:
      'vm:100 cannot be moved to node2, because node2 cannot run it, since its disk is missing: mount it: fix that on node2, or choose another node',
  });
  t.match(planMove(cluster.context, 'vm:100', 'node3', 'migrate'), {
    subject: 'vm:100',
    warnings: ['on node3, its disk is missing: mount it'],
  });
});

t.test('a move that would restart a resource on an ignored requirement is refused', async (t) => {
  const cluster = new Cluster();
  cluster.run('ocf:fs', 1);
  cluster.run('vm:100', 1, { requires: ['ocf:fs'] });
  cluster.lrms.set(1, { ...lrm, migratesLive: ['vm'] });
  cluster.apply({ type: 'resource-set', sid: 'ocf:fs', changes: { requested: 'ignored' }, unset: [] });
  const refusal = { code: 'HF_CONFLICT', message: /it requires ocf:fs, which is not managed/ };
  t.throws(() => planMove(cluster.context, 'vm:100', 'node2', 'relocate'), refusal);
  t.equal(planMove(cluster.context, 'vm:100', 'node2', 'migrate').subject, 'vm:100');
});

t.test('a move to a node where the resource has failed comes with a warning', async (t) => {
  const cluster = new Cluster();
  cluster.run('vm:100', 1);
  const { services } = cluster.state;
  for (const resource of Object.values(services)) services[resource.sid] = { ...resource, failedNodeIds: [2] };
  t.same(planMove(cluster.context, 'vm:100', 'node2', 'relocate').warnings, ['vm:100 has failed on node2 before']);
  t.same(planMove(cluster.context, 'vm:100', 'node3', 'relocate').warnings, []);
});

t.test('a resource can be moved, and named by its number alone', async (t) => {
  const cluster = new Cluster();
  cluster.run('vm:100', 1);
  t.same(planMove(cluster.context, '100', 'node2', 'relocate'), {
    command: { type: 'resource-move', sid: 'vm:100', kind: 'relocate', nodeId: 2 },
    subject: 'vm:100',
    warnings: [],
    comigrated: [],
  });
  t.match(planMove(cluster.context, 'vm:100', 'node2', 'migrate').warnings, [/vm:100 will be stopped and restarted/]);
  cluster.lrms.set(1, { ...lrm, migratesLive: ['vm'] });
  t.same(planMove(cluster.context, 'vm:100', 'node2', 'migrate').warnings, []);
});

t.test('a move to where the resource is, or is going, changes nothing', async (t) => {
  const cluster = new Cluster();
  cluster.run('vm:100', 1);
  const move = (node: string) => planMove(cluster.context, 'vm:100', node, 'migrate');
  t.match([move('node1'), move('node2')], [{ unchanged: true }, { unchanged: undefined }]);
  cluster.apply(move('node2').command);
  t.match(move('node2'), { unchanged: true });
  t.notOk(planMove(cluster.context, 'vm:100', 'node2', 'relocate').unchanged, 'the other kind replaces the request');
  t.throws(() => move('node1'), { code: 'HF_CONFLICT', message: /is about to leave node1/ });
  cluster.apply(serviceState(cluster.state, 'vm:100', 'migrate', 1, 2));
  t.match(move('node2'), { unchanged: true });
});

t.test('a migration can be cancelled', async (t) => {
  const cluster = new Cluster();
  cluster.run('vm:100', 1);
  const cancel = () => planCancel(cluster.context, '100');
  const moveTo = (state: 'migrate' | 'relocate', targetId: number) =>
    cluster.apply(serviceState(cluster.state, 'vm:100', state, 1, targetId));
  t.match(cancel(), { unchanged: true });
  moveTo('migrate', 2);
  const command = { type: 'resource-move', sid: 'vm:100', kind: 'migrate', nodeId: 1 };
  t.match(cancel(), { command, subject: 'vm:100', warnings: [] });
  cluster.apply({ type: 'node-maintenance', nodeId: 1, enabled: true });
  t.match(cancel(), { warnings: ['node1 is in maintenance, so the move will be retried soon'] });
  cluster.apply(serviceState(cluster.state, 'vm:100', 'started', 1));
  moveTo('relocate', 2);
  t.throws(cancel, { code: 'HF_CONFLICT', message: /vm:100 is being stopped, to start on node2: move it back/ });
});

t.test('a move is refused if the target cannot take the resource', async (t) => {
  const cluster = new Cluster(4);
  cluster.run('vm:100', 1);
  cluster.run('ct:7', 1);
  cluster.run('vm:7', 1);
  const refused = (sid: string, node: string, code: string, message: RegExp) =>
    t.throws(() => planMove(cluster.context, sid, node, 'migrate'), { code, message }, `${sid} to ${node}`);
  refused('vm:100', 'nod2', 'HF_NOT_FOUND', /no node nod2: did you mean node\d\?/);
  refused('vm:101', 'node2', 'HF_NOT_FOUND', /did you mean vm:100\?/);
  refused('7', 'node2', 'HF_ARGUMENT', /7 could mean ct:7 or vm:7/);
  cluster.apply({ type: 'node-state', nodeId: 2, state: 'unknown' });
  refused('vm:100', 'node2', 'HF_CONFLICT', /because node2 is unreachable: bring back node2/);
  cluster.apply({ type: 'node-maintenance', nodeId: 3, enabled: true });
  refused('vm:100', 'node3', 'HF_CONFLICT', /in maintenance: .*'holdfast maintenance disable node3'/);
  cluster.lrms.set(4, { ...lrm, mode: 'shutdown', leaving: true });
  refused('vm:100', 'node4', 'HF_CONFLICT', /node4 is shutting down/);
  cluster.lrms.set(4, { ...lrm, canRun: false });
  refused('vm:100', 'node4', 'HF_CONFLICT', /may not run resources/);
  cluster.lrms.set(4, lrm);
  t.equal(planMove(cluster.context, 'vm:100', 'node4', 'migrate').subject, 'vm:100');
  cluster.apply({ type: 'disarm', mode: 'freeze' });
  refused('vm:100', 'node4', 'HF_CONFLICT', /while the cluster is disarmed: run 'holdfast arm' first/);
});

t.test('a resource cannot be moved while it is lost, in error, frozen, being removed or ignored', async (t) => {
  const cluster = new Cluster();
  const become = (sid: string, state: 'fence' | 'error' | 'freeze') => {
    cluster.run(sid, 1);
    const expectUid = cluster.state.services[sid]?.uid ?? 0;
    cluster.apply({ type: 'service-state', sid, expectUid, state, nodeId: 1, targetId: null, memo, reason: 'x' });
  };
  become('vm:1', 'fence');
  become('vm:2', 'error');
  become('vm:3', 'freeze');
  cluster.run('vm:4', 1);
  cluster.apply({ type: 'resource-remove', sid: 'vm:4', purge: false });
  cluster.run('vm:5', 1);
  cluster.apply({ type: 'resource-set', sid: 'vm:5', changes: { requested: 'ignored' }, unset: [] });
  for (const [sid, message] of [
    ['vm:1', /its node is lost/],
    ['vm:2', /it is in error: fix the cause/],
    ['vm:3', /is waiting for its node/],
    ['vm:4', /being removed/],
    ['vm:5', /it is not managed/],
  ] as const) {
    t.throws(() => planMove(cluster.context, sid, 'node2', 'migrate'), { code: 'HF_CONFLICT', message });
  }
});

t.test('a resource that its node cannot stop is not started, and the refusal gives the remedy', async (t) => {
  const cluster = new Cluster();
  cluster.run('vm:1', 1);
  cluster.apply(serviceState(cluster.state, 'vm:1', 'request_stop', 1));
  cluster.apply(serviceState(cluster.state, 'vm:1', 'error', 1));
  await t.rejects(planSet(cluster.context, 'vm:1', { state: 'started', unset: [] }), {
    code: 'HF_CONFLICT',
    message: /find out why node1 cannot stop it, or reboot node1, then run 'holdfast retry vm:1'/,
  });
});

t.test(
  'a move is refused if a rule forbids it, and takes along the resources that a rule keeps together',
  async (t) => {
    const cluster = new Cluster(4);
    for (const [sid, node] of [
      ['vm:1', 1],
      ['vm:2', 1],
      ['vm:3', 2],
      ['vm:4', 3],
      ['vm:5', 1],
    ] as const)
      cluster.run(sid, node);
    cluster.rule({
      ...common,
      id: 'together',
      type: 'resource-affinity',
      affinity: 'positive',
      resources: ['vm:1', 'vm:2'],
    });
    cluster.rule({
      ...common,
      id: 'apart',
      type: 'resource-affinity',
      affinity: 'negative',
      resources: ['vm:2', 'vm:3'],
    });
    const strict = { ...common, type: 'node-affinity', affinity: 'positive' } as const;
    cluster.rule({
      ...strict,
      id: 'pin',
      resources: ['vm:4'],
      strict: true,
      nodes: [
        { name: 'node3', priority: 0 },
        { name: 'node4', priority: 0 },
      ],
    });
    cluster.rule({
      ...strict,
      id: 'like',
      resources: ['vm:5'],
      strict: false,
      nodes: [{ name: 'node1', priority: 0 }],
    });
    const refusal = (sid: string, node: string) => {
      try {
        planMove(cluster.context, sid, node, 'migrate');
        return null;
      } catch (error) {
        return (error as Error).message;
      }
    };
    t.same(planMove(cluster.context, 'vm:1', 'node4', 'migrate').comigrated, ['vm:2']);
    t.match(refusal('vm:1', 'node2'), /rule apart keeps it apart from vm:3 on node2/, 'because of vm:2');
    cluster.apply({ type: 'resource-move', sid: 'vm:3', kind: 'migrate', nodeId: 4 });
    t.match(refusal('vm:2', 'node4'), /apart from vm:3 on node4/);
    t.match(refusal('vm:4', 'node1'), /rule pin allows only node3 and node4/);
    t.equal(refusal('vm:4', 'node4'), null);
    t.match(
      planMove(cluster.context, 'vm:5', 'node2', 'migrate').warnings.at(-1),
      /rule like prefers node1, so the resource will fail back/,
    );
    cluster.apply({ type: 'rule-remove', id: 'like' });
    cluster.rule({ ...strict, id: 'far', resources: ['vm:5'], strict: false, nodes: [{ name: 'node9', priority: 0 }] });
    t.notMatch(
      planMove(cluster.context, 'vm:5', 'node2', 'migrate').warnings,
      [/node9/],
      'no resource moves to a node that does not exist',
    );
  },
);

t.test('a rule is checked before it is accepted', async (t) => {
  const cluster = new Cluster();
  cluster.run('vm:1', 1);
  cluster.run('vm:2', 2);
  const together = { id: 'pair', type: 'resource-affinity', affinity: 'positive', resources: ['1', 'vm:2'] } as const;
  const planned = planRuleAdd(cluster.context, together);
  t.same(planned.command, {
    type: 'rule-set',
    mode: 'add',
    rule: { ...common, id: 'pair', type: 'resource-affinity', affinity: 'positive', resources: ['vm:1', 'vm:2'] },
  });
  cluster.apply(planned.command);
  const opposed = { ...together, id: 'q', affinity: 'negative' } as const;
  await t.rejects(cluster.warningsOf(planRuleAdd(cluster.context, opposed)), {
    code: 'HF_CONFLICT',
    message:
      /^rules pair and q: q keeps vm:1 and vm:2 apart, but pair keeps them together, so [^;]* \(to accept it anyway, repeat the command with --force\)$/,
  });
  t.ok(
    (await cluster.warningsOf(planRuleAdd(cluster.context, { ...opposed, force: true }))).length > 0,
    'with force, the contradiction is only a warning',
  );
  t.match(await cluster.warningsOf(planRuleAdd(cluster.context, { ...opposed, disabled: true })), [
    /when it is enabled/,
  ]);
  const empty = planRuleAdd(cluster.context, { id: 'x', type: 'node-affinity', resources: ['vm:1'] });
  await t.rejects(cluster.warningsOf(empty), { code: 'HF_CONFLICT', message: /names no node/ });
  const cases: readonly (readonly [() => unknown, string, RegExp])[] = [
    [() => planRuleAdd(cluster.context, { ...together, comment: 'other' }), 'HF_EXISTS', /already exists/],
    [() => planRuleAdd(cluster.context, { id: 'x', type: 'resource-affinity' }), 'HF_ARGUMENT', /needs --affinity/],
    [
      () => planRuleSet(cluster.context, 'pair', { strict: true, unset: [] }),
      'HF_ARGUMENT',
      /cannot have 'strict': only node-affinity rules can/,
    ],
    [
      () => planRuleSet(cluster.context, 'pair', { type: 'node-affinity', unset: [] }),
      'HF_ARGUMENT',
      /is of type resource-affinity/,
    ],
    [() => planRuleSet(cluster.context, 'pair', { unset: ['affinity'] }), 'HF_ARGUMENT', /cannot unset 'affinity'/],
    [() => planRuleSet(cluster.context, 'pairs', { unset: [] }), 'HF_NOT_FOUND', /did you mean pair\?/],
    [() => planRuleRemove(cluster.context, 'constructor'), 'HF_NOT_FOUND', /no rule constructor/],
  ];
  for (const [plan, code, message] of cases) t.throws(plan, { code, message });
  const set = planRuleSet(cluster.context, 'pair', { comment: 'c', unset: [] });
  t.match(set.command, { mode: 'set', rule: { resources: ['vm:1', 'vm:2'], affinity: 'positive', comment: 'c' } });
});

t.test('a change to a group keeps the settings that it does not name', async (t) => {
  const cluster = new Cluster();
  const nodes = [{ name: 'node1', priority: 0 }];
  const group = { name: 'web', nodes, restricted: true };
  const added = planGroupAdd(group);
  t.match(added.command, { mode: 'add', group: { nodes, restricted: true, nofailback: false, comment: '' } });
  cluster.apply(added.command);
  const changed = planGroupSet(cluster.context, 'web', { comment: 'c', unset: ['restricted'] });
  t.match(changed.command, { mode: 'set', group: { nodes, restricted: false, comment: 'c' } });
  const strange = planGroupAdd({
    ...group,
    name: 'h',
    nodes: [{ name: 'node9', priority: 1 }],
  });
  t.match(await cluster.warningsOf(strange), [/node9, which is not a node of this cluster/]);
  t.throws(() => planGroupAdd({ name: 'web' }), {
    code: 'HF_ARGUMENT',
    message: /needs nodes/,
  });
  t.throws(() => planGroupRemove(cluster.context, 'webs'), {
    message: /did you mean web\?/,
  });
});

t.test(
  'changes to resources use full names, and a removal warns about rules that still name the resource',
  async (t) => {
    const cluster = new Cluster();
    cluster.run('vm:1', 1);
    cluster.run('vm:2', 2);
    cluster.rule({ ...common, id: 'r', type: 'resource-affinity', affinity: 'negative', resources: ['vm:1', 'vm:2'] });
    const { context } = cluster;
    t.match(planRemove(context, '1', false).command, { sid: 'vm:1', purge: false });
    t.match(await cluster.warningsOf(planRemove(context, '1', false)), [/still named in these rules: r. .*--purge/]);
    t.same(await cluster.warningsOf(planRemove(context, '1', true)), []);
    t.match(planStop(context, '2', 5).command, { sid: 'vm:2', timeoutS: 5 });
    const depends = await planSet(context, 'vm:2', { requires: ['1', 'vm:1'], unset: ['group', 'failback'] });
    t.match(depends.command, { changes: { requires: ['vm:1'], group: null, failback: true } });
    const added = await planAdd(context, { sid: 'vm:9', node: 'node2' });
    t.match(added.command, { nodeId: 2, agent: '', requested: 'started' }, 'a VM needs no resource agent');
    await t.rejects(planAdd(context, { sid: 'vm:9', after: ['vm:8'] }), {
      code: 'HF_NOT_FOUND',
    });
  },
);

t.test('maintenance begins, and confirm-off is only for a lost node', async (t) => {
  const cluster = new Cluster();
  cluster.apply((await planMaintenance(cluster.context, 'node2', true)).command);
  t.equal(cluster.state.nodes[2]?.maintenance, true);
  t.throws(() => planConfirmOff(cluster.context, 'node3'), { code: 'HF_CONFLICT', message: /node3 is online/ });
  cluster.apply({ type: 'node-state', nodeId: 3, state: 'unknown' });
  cluster.living.add(3);
  t.throws(() => planConfirmOff(cluster.context, 'node3'), {
    code: 'HF_CONFLICT',
    message: /it is up and may be running resources/,
  });
  cluster.living.clear();
  const { command } = planConfirmOff(cluster.context, 'node3');
  t.same(command, { type: 'node-fenced', nodeId: 3, bootId: 'b3', proof: 'operator' });
  cluster.apply(command);
  t.match(planConfirmOff(cluster.context, 'node3'), { unchanged: true });
});

t.test('groups and rules can name a node whatever its name is', async (t) => {
  const cluster = new Cluster(2);
  cluster.run('vm:1', 1);
  cluster.apply({ type: 'node-up', nodeId: 3, name: 'fd77::3', bootId: 'b3', fenceBoundMs: 60_000 });
  const nodes = [{ name: 'fd77::3', priority: 2 }];
  const group = planGroupAdd({ name: 'g', nodes });
  t.same(await cluster.warningsOf(group), []);
  t.ok(commandSchema.safeParse(group.command).success, 'agents of every version can read it');
  cluster.apply(group.command);
  const options = { resources: ['vm:1'], nodes, strict: true };
  const rule = planRuleAdd(cluster.context, { id: 'r', type: 'node-affinity', ...options });
  t.same(await cluster.warningsOf(rule), []);
  cluster.apply(rule.command);
  const { groups, rules } = cluster.state;
  t.same(Object.values(groups).map(shownGroup), [{ ...groups.g, nodes }]);
  t.match(Object.values(rules).map(shownRule), [{ nodes }]);
  const { sets } = compileRules(ruleInput(cluster.state, cluster.context.nodeNames));
  t.same(sets.get('vm:1')?.choice?.classes, [['fd77::3']]);
});
