import t from 'tap';
import { handleDuplicates } from '../../../src/core/lrm/duplicates.js';
import { follow } from '../../../src/core/lrm/follow.js';
import type { LocalResource } from '../../../src/core/lrm/local-resource.js';
import { type Lrm, newLrm, observe, type Permission, probeForArrivals, trustLog } from '../../../src/core/lrm/lrm.js';
import { type OperationOutcome, onChanged, onOutcome } from '../../../src/core/lrm/outcome.js';
import { reconcile } from '../../../src/core/lrm/reconcile.js';
import {
  allStopped,
  needsProtection,
  probedThroughOf,
  probingOf,
  results,
  revisionOf,
} from '../../../src/core/lrm/report.js';
import { giveUp } from '../../../src/core/lrm/request.js';
import type { Effect } from '../../../src/core/protocol/effects.js';
import { apply } from '../../../src/core/state/apply/apply.js';
import { type ClusterState, emptyState } from '../../../src/core/state/cluster-state.js';
import { add } from '../../fixtures/core/add-resource.js';
import { nodeUp, serviceState } from '../../fixtures/core/service-commands.js';

const permission: Permission = {
  standing: 'active',
  forcedStopMs: null,
  isAwaited: () => true,
  isOrderManaged: true,
  isDraining: false,
  isInView: () => true,
  peerReports: () => [],
  isHandingOver: () => false,
};

/** The state with ocf:a, which is on node 1 if `assigned`. */
function stateWith(assigned: boolean): ClusterState {
  const state = emptyState();
  apply(state, nodeUp(1), 1);
  apply(state, add('ocf:a', { maxRestart: 0 }), 2);
  if (assigned) apply(state, serviceState(state, 'ocf:a', 'started', 1), 3);
  return state;
}

function operations(effects: readonly Effect[]): string[] {
  return effects.flatMap((effect) => (effect.type === 'operate' ? [effect.operation] : []));
}

function notices(effects: readonly Effect[]): string[] {
  return effects.flatMap((effect) => (effect.type === 'notice' ? [effect.notice.text] : []));
}

function world(assigned: boolean) {
  const lrm = newLrm(1, 'b1');
  const state = stateWith(assigned);
  const tick = (nowMs: number): string[] => {
    const effects: Effect[] = [];
    follow(lrm, state, 3);
    reconcile(lrm, permission, nowMs, effects);
    return operations(effects);
  };
  const finish = (outcome: Exclude<OperationOutcome['outcome'], 'killed'>, detail: string, nowMs: number): void =>
    onOutcome(lrm, { operationId: lrm.nextOperationId - 1, outcome, detail, monitorIntervalMs: 10_000 }, nowMs, []);
  return { lrm, state, tick, finish };
}

t.test('the log stands in for a probe that cannot run only once the agent has caught up', async (t) => {
  const { lrm, tick, finish } = world(false);
  tick(0);
  finish('unable', 'its agent is not installed', 100);
  t.strictSame([tick(200), lrm.unknown.size], [[], 1]);
  t.strictSame(tick(5_100), ['monitor']);
  trustLog(lrm);
  finish('unable', 'its agent is not installed', 5_200);
  t.strictSame([tick(5_200), lrm.unknown.size], [['monitor'], 1], 'that probe began with the stale log');
  finish('unable', 'its agent is not installed', 5_300);
  t.equal(lrm.unknown.size, 0);
});

t.test('an agent that has caught up repeats such a probe at once', async (t) => {
  const { lrm, tick, finish } = world(false);
  tick(0);
  finish('unable', 'its agent is not installed', 100);
  tick(200);
  trustLog(lrm);
  t.strictSame(tick(300), ['monitor']);
});

t.test('a probe that began before the last migration ended does not prove that no VM has arrived', async (t) => {
  const { lrm, tick, finish } = world(false);
  tick(0);
  probeForArrivals(lrm);
  finish('stopped', '', 100);
  t.strictSame([lrm.unknown.size, tick(200)], [1, ['monitor']]);
});

t.test('a resource is left alone while its condition cannot be determined', async (t) => {
  const { lrm, tick, finish } = world(true);
  t.strictSame(tick(0), ['monitor']);
  finish('unclear', 'libvirt does not answer', 100);
  t.strictSame(tick(200), [], 'it is not started, since it may run');
  t.strictSame(tick(6_000), ['monitor']);
  finish('running', '', 6_100);
  t.strictSame(tick(17_000), ['monitor']);
  finish('unclear', 'libvirt does not answer', 17_100);
  t.strictSame(tick(17_200), [], 'it is not stopped either');
  t.strictSame(tick(23_000), ['monitor']);
  finish('stopped', '', 23_100);
  t.strictSame(tick(23_200), ['start']);
  t.ok(lrm.resources.has('ocf:a'));
});

t.test('a start that fails after the manager has requested a stop does not count as a failed stop', async (t) => {
  const { lrm, state, tick, finish } = world(true);
  tick(0);
  finish('stopped', '', 100);
  t.strictSame(tick(200), ['start']);
  apply(state, serviceState(state, 'ocf:a', 'request_stop', 1), 4);
  follow(lrm, state, 4);
  finish('unable', 'its disk does not answer', 300);
  t.strictSame(tick(2_000), ['stop']);
  finish('unable', 'its disk does not answer', 2_100);
  t.match(results(lrm, 'active'), [{ sid: 'ocf:a', outcome: 'stopped' }]);
});

t.test('a node needs its watchdog while it cannot see whether a formerly ignored resource still runs', async (t) => {
  for (const wasHere of [true, false]) {
    const { lrm, state, tick, finish } = world(wasHere);
    for (const [i, next] of (['ignored', 'request_start', 'stopped'] as const).entries()) {
      t.ok(apply(state, serviceState(state, 'ocf:a', next, 1), 4 + i).ok);
    }
    t.strictSame(tick(0), ['monitor']);
    finish('error', 'the monitor fails', 100);
    t.equal(needsProtection(lrm), wasHere);
    t.strictSame(tick(6_000), ['monitor']);
    finish('stopped', '', 6_100);
    t.notOk(needsProtection(lrm));
  }
});

t.test('a move that was called back is cancelled, and the stop after it is not', async (t) => {
  const { lrm, state, finish } = world(true);
  apply(state, nodeUp(2), 4);
  apply(state, serviceState(state, 'ocf:a', 'migrate', 1, 2), 5);
  apply(state, { type: 'resource-move', sid: 'ocf:a', kind: 'migrate', nodeId: 1 }, 6);
  const tick = (nowMs: number, stopAll = false): string[] => {
    const effects: Effect[] = [];
    follow(lrm, state, 6);
    reconcile(lrm, { ...permission, standing: stopAll ? 'leaving' : 'active' }, nowMs, effects);
    return effects.flatMap((effect) =>
      effect.type === 'operate' ? [effect.operation] : effect.type === 'cancel' ? ['cancel'] : [],
    );
  };
  t.strictSame(tick(0), ['monitor']);
  finish('running', '', 100);
  t.strictSame(tick(200, true), ['stop'], 'the node shuts down');
  t.strictSame(tick(300, true), []);
});

t.test('the pending probes are listed, with how much this node knows', async (t) => {
  const { lrm, tick, finish } = world(true);
  tick(0);
  t.strictSame(probingOf(lrm), { sids: ['ocf:a'], addedIndex: 2, startIndex: 0 });
  finish('stopped', '', 100);
  t.equal(probingOf(lrm), null);
});

t.test('monitoring a healthy resource does not change the report to the leader', async (t) => {
  const { lrm, tick, finish, state } = world(true);
  const isNew = (change: () => void): boolean => {
    const before = revisionOf(lrm);
    change();
    return revisionOf(lrm) > before;
  };
  tick(0);
  t.ok(isNew(() => finish('running', '', 100)));
  const [service] = lrm.mine.values();
  if (service === undefined) throw new Error('no service');
  state.services['ocf:a'] = { ...service, running: true };
  lrm.index = -1;
  tick(200);
  t.notOk(isNew(() => tick(11_000)));
  t.notOk(isNew(() => finish('running', '', 11_100)));
  t.notOk(isNew(() => tick(22_000)));
  t.ok(
    isNew(() => finish('stopped', '', 22_100)),
    'it does not count as running until the node has started it again',
  );
  t.strictSame(tick(22_200), ['start']);
  t.ok(isNew(() => finish('error', 'no memory', 22_300)));
});

t.test('a monitor that is due leaves the other resources alone, and each keeps its own interval', async (t) => {
  const lrm = newLrm(1, 'b1');
  const state = stateWith(true);
  apply(state, add('ocf:b'), 4);
  apply(state, serviceState(state, 'ocf:b', 'started', 1), 5);
  for (const { sid, uid } of Object.values(state.services)) apply(state, { type: 'service-running', sid, uid }, 6);
  follow(lrm, state, 6);
  const monitored: string[] = [];
  const visited = t.capture(lrm.awake, 'add', lrm.awake.add);
  for (let nowMs = 0; nowMs <= 25_000; nowMs += 1_000) {
    const effects: Effect[] = [];
    visited();
    reconcile(lrm, permission, nowMs, effects);
    if (nowMs === 10_000) t.strictSame(new Set(visited.args().flat()), new Set(['ocf:a']));
    for (const { operationId, service } of effects.filter((effect) => effect.type === 'operate')) {
      const monitorIntervalMs = service.sid === 'ocf:a' ? 10_000 : 23_000;
      monitored.push(`${service.sid} ${nowMs / 1_000}`);
      onOutcome(lrm, { operationId, outcome: 'running', detail: '', monitorIntervalMs }, nowMs, []);
    }
    reconcile(lrm, permission, nowMs, []);
  }
  t.strictSame(monitored, ['ocf:a 0', 'ocf:b 0', 'ocf:a 10', 'ocf:a 20', 'ocf:b 23']);
});

t.test('a resource is monitored as soon as it has changed, but not more than once a second', async (t) => {
  const { lrm, tick, finish } = world(true);
  tick(0);
  finish('running', '', 100);
  onChanged(lrm, 'ocf:a', 500);
  t.strictSame(tick(500), []);
  t.strictSame(tick(1_100), ['monitor']);
  onChanged(lrm, 'ocf:a', 1_150);
  finish('running', '', 1_200);
  t.strictSame(tick(2_100), []);
  t.strictSame(tick(2_700), ['monitor'], 'the first monitor may have missed the change');
  finish('running', '', 2_800);
  t.strictSame(tick(12_700), []);
  t.strictSame(tick(13_300), ['monitor']);
  onChanged(lrm, 'ocf:unknown', 12_800);
});

t.test('a resource is stopped with its node as soon as its monitor has finished', async (t) => {
  const { lrm, tick, finish, state } = world(true);
  tick(0);
  finish('running', '', 100);
  const [service] = lrm.mine.values();
  if (service === undefined) throw new Error('no service');
  state.services['ocf:a'] = { ...service, running: true };
  lrm.index = -1;
  t.strictSame(tick(11_000), ['monitor']);
  const leave = (nowMs: number): string[] => {
    const effects: Effect[] = [];
    reconcile(lrm, { ...permission, standing: 'leaving' }, nowMs, effects);
    return operations(effects);
  };
  t.strictSame(leave(11_050), []);
  finish('running', '', 11_100);
  t.strictSame(leave(11_150), ['stop']);
});

t.test('concurrent operations are limited for each type, so that one type never blocks another', (t) => {
  const lrm = newLrm(1, 'b1');
  const state = stateWith(true);
  const sids = ['vm:1', 'vm:2', 'vm:3', 'unit:a', 'unit:b', 'unit:c'];
  for (const [i, sid] of sids.entries()) {
    apply(state, add(sid), 10 + 2 * i);
    apply(state, serviceState(state, sid, 'started', 1), 11 + 2 * i);
  }
  apply(state, { type: 'options-set', changes: { maxWorkers: 2 } }, 30);
  const begun: string[] = [];
  const tick = () => {
    const effects: Effect[] = [];
    follow(lrm, state, 30);
    reconcile(lrm, permission, 0, effects);
    begun.push(...effects.flatMap((effect) => (effect.type === 'operate' ? [effect.service.sid] : [])));
  };
  tick();
  tick();
  t.same(begun.sort(), ['ocf:a', 'unit:a', 'unit:b', 'vm:1', 'vm:2']);
  const answered = [...lrm.operations].find(([, { sid }]) => sid === 'unit:a')?.[0] ?? 0;
  const outcome = { outcome: 'running', detail: '', monitorIntervalMs: 10_000 } as const;
  onOutcome(lrm, { operationId: answered, ...outcome }, 0, []);
  tick();
  t.equal(begun.at(-1), 'unit:c', 'the VMs still wait for libvirt');
  t.end();
});

t.test('a failed monitor is repeated, and until then no node may start the resource', async (t) => {
  const { lrm, tick, finish } = world(false);
  t.strictSame(tick(0), ['monitor']);
  finish('error', 'timed out', 100);
  t.ok(probedThroughOf(lrm) < 2, 'the node does not know yet whether it runs');
  t.strictSame(tick(200), [], 'after a pause');
  t.strictSame(tick(6_000), ['monitor']);
  finish('stopped', '', 6_100);
  tick(6_200);
  t.equal(probedThroughOf(lrm), 2);
});

t.test('slow operations block only those of their type', (t) => {
  const lrm = newLrm(1, 'b1');
  const [service] = Object.values(stateWith(true).services);
  if (service === undefined) throw new Error('no service');
  const sids = ['vm:1', 'vm:2', 'vm:3', 'vm:4', 'vm:5', 'unit:a.service'];
  const services = Object.fromEntries(sids.map((sid) => [sid, { ...service, sid }]));
  const effects: Effect[] = [];
  follow(lrm, { ...stateWith(true), services }, 3);
  for (const nowMs of [0, 1_000]) reconcile(lrm, permission, nowMs, effects);
  const begun = effects.flatMap((effect) => (effect.type === 'operate' ? [effect.service.sid] : []));
  t.strictSame(begun, ['vm:1', 'vm:2', 'vm:3', 'vm:4', 'unit:a.service']);
  t.end();
});

t.test('a resource that cannot be monitored is stopped before it is started', async (t) => {
  const { tick, finish } = world(true);
  t.strictSame(tick(0), ['monitor']);
  finish('error', 'timed out', 100);
  t.strictSame(tick(200), ['stop']);
  finish('stopped', '', 300);
  t.strictSame(tick(400), ['start']);
});

t.test('a resource that could not be monitored is monitored again when another node has it', async (t) => {
  const lrm = newLrm(1, 'b1');
  const state = stateWith(true);
  const tick = (of: ClusterState, index: number, nowMs: number): string[] => {
    const effects: Effect[] = [];
    follow(lrm, of, index);
    // As after a restart, this node knows only an old part of the log.
    reconcile(lrm, { ...permission, standing: 'detached' }, nowMs, effects);
    return operations(effects);
  };
  const finish = (outcome: 'stopped' | 'error', nowMs: number): void =>
    onOutcome(lrm, { operationId: lrm.nextOperationId - 1, outcome, detail: '', monitorIntervalMs: 10_000 }, nowMs, []);
  t.strictSame(tick(state, 3, 0), ['monitor']);
  finish('error', 100);
  t.strictSame(tick(state, 3, 200), []);
  t.notOk(allStopped(lrm));
  const service = state.services['ocf:a'];
  if (service === undefined) throw new Error('no service');
  const elsewhere = { ...state, services: { 'ocf:a': { ...service, nodeId: 2, bootId: 'b2', uid: 4 } } };
  t.strictSame(tick(elsewhere, 4, 300), ['monitor']);
  finish('stopped', 400);
  t.ok(allStopped(lrm), 'this node counts as empty');
});

t.test('a long message of a resource agent is shortened to fit into the log', async (t) => {
  const { lrm, tick, finish } = world(true);
  tick(0);
  finish('stopped', '', 100);
  t.strictSame(tick(200), ['start']);
  finish('failed', 'x'.repeat(100_000), 300);
  const [result] = results(lrm, 'active');
  t.equal(result?.outcome, 'error');
  t.ok((result?.detail.length ?? 0) < 2_000);
});

/** ocf:a is on its way from node 1 to node 2. Returns the LRM of one of them. */
function lrmDuringMove(nodeId: 1 | 2): { readonly lrm: Lrm; readonly local: LocalResource } {
  const state = stateWith(true);
  apply(state, nodeUp(2), 4);
  apply(state, serviceState(state, 'ocf:a', 'migrate', 1, 2), 5);
  const lrm = newLrm(nodeId, `b${nodeId}`);
  follow(lrm, state, 5);
  const local = lrm.resources.get('ocf:a');
  if (local === undefined) throw new Error('the LRM does not know the resource');
  return { lrm, local };
}

t.test('the target of a move does not count as empty', async (t) => {
  const { lrm, local } = lrmDuringMove(2);
  observe(lrm, local, 'ended');
  t.notOk(allStopped(lrm));
  lrm.incoming = [];
  t.ok(allStopped(lrm));
});

t.test('a broken resource that can neither move nor stop is reported to have stayed', async (t) => {
  const { lrm, local } = lrmDuringMove(1);
  observe(lrm, local, 'left-over');
  t.same(results(lrm, 'active'), [], 'not before a stop was tried');
  giveUp(local.request, 'stop-failed', 'stop failed: it hangs');
  t.match(results(lrm, 'active'), [{ sid: 'ocf:a', outcome: 'running', detail: 'stop failed: it hangs' }]);
});

t.test('a resource that cannot be stopped for its relocation stays managed if it still runs', async (t) => {
  const cases = [
    ['running', 'running'],
    ['failed', 'error'],
    // It stopped a moment after its stop had timed out.
    ['stopped', 'stopped'],
  ] as const;
  for (const [seen, answer] of cases) {
    const state = stateWith(true);
    const lrm = newLrm(1, 'b1');
    const turn = (nowMs: number): string[] => {
      const effects: Effect[] = [];
      follow(lrm, state, state.services['ocf:a']?.uid ?? 0);
      reconcile(lrm, permission, nowMs, effects);
      return operations(effects);
    };
    const finish = (outcome: 'running' | 'stopped' | 'failed' | 'error', detail: string, nowMs: number): void => {
      const operationId = lrm.nextOperationId - 1;
      onOutcome(lrm, { operationId, outcome, detail, monitorIntervalMs: 10_000 }, nowMs, []);
    };
    turn(0);
    finish('running', '', 100);
    apply(state, serviceState(state, 'ocf:a', 'relocate', 1, 2), 4);
    t.strictSame(turn(200), ['stop']);
    finish('error', 'it is locked', 300);
    t.strictSame(results(lrm, 'active'), [], 'it is not known yet whether it runs');
    t.strictSame(turn(2_000), ['monitor']);
    finish(seen, '', 2_100);
    t.match(results(lrm, 'active'), [{ outcome: answer, detail: 'stop failed: it is locked' }]);
    t.strictSame(turn(9_000), [], 'the stop is not repeated');
    if (seen === 'stopped') continue;
    apply(state, serviceState(state, 'ocf:a', 'started', 1), 5);
    t.strictSame(turn(20_000), [seen === 'running' ? 'monitor' : 'stop']);
  }
});

t.test(
  'a node that is back before it was fenced stops what is broken, so that it can say what runs there',
  async (t) => {
    const { lrm, tick, finish, state } = world(true);
    const assigned = state.services['ocf:a'];
    if (assigned === undefined) throw new Error('no service');
    state.services['ocf:a'] = { ...assigned, state: 'fence', targetId: 2, targetBootId: 'b2' };
    const answers = () => results(lrm, 'active').map(({ outcome }) => outcome);
    t.strictSame(tick(0), ['monitor']);
    finish('error', 'its disk is gone', 100);
    t.strictSame(answers(), [], 'its condition is unknown');
    t.strictSame(tick(200), ['stop']);
    finish('stopped', '', 300);
    t.strictSame(answers(), ['stopped']);
  },
);

t.test('a resource that a move has brought is probed, although the node learns of the move only afterwards', (t) => {
  const lrm = newLrm(1, 'b1');
  const state = stateWith(false);
  apply(state, nodeUp(2), 3);
  apply(state, serviceState(state, 'ocf:a', 'started', 2), 4);
  follow(lrm, state, 4);
  const probed: Effect[] = [];
  reconcile(lrm, permission, 0, probed);
  t.same(operations(probed), ['monitor']);
  onOutcome(lrm, { operationId: 1, outcome: 'stopped', detail: '', monitorIntervalMs: 10_000 }, 100, []);
  t.ok(allStopped(lrm));
  const since = [5, 6].map((index) => {
    const command = serviceState(state, 'ocf:a', index === 5 ? 'migrate' : 'started', index === 5 ? 2 : 1, 1);
    t.match(apply(state, command, index), { ok: true });
    return { index, epoch: 1, command, origin: null, wallMs: 0 };
  });
  follow(lrm, state, 6, since);
  t.notOk(allStopped(lrm), 'its watchdog is still needed');
  const next: Effect[] = [];
  reconcile(lrm, permission, 200, next);
  t.same(operations(next), ['monitor'], 'it is not started a second time');
  t.end();
});

t.test('an isolated node stops everything at once, and by force before its lease expires', async (t) => {
  const lrm = newLrm(1, 'b1');
  const state = emptyState();
  apply(state, nodeUp(1), 1);
  const sids = ['vm:1', 'vm:2', 'vm:3', 'vm:4', 'vm:5', 'ocf:a'];
  for (const [i, sid] of sids.entries()) apply(state, add(sid), 2 + i);
  for (const [i, sid] of sids.entries()) apply(state, serviceState(state, sid, 'started', 1), 10 + i);
  follow(lrm, state, 20);
  for (const local of lrm.resources.values()) observe(lrm, local, 'seen-running');
  const effects: Effect[] = [];
  reconcile(lrm, { ...permission, standing: 'isolated', forcedStopMs: 17_000 }, 1_000, effects);
  const stops = effects.flatMap((effect) => (effect.type === 'operate' ? [effect] : []));
  t.strictSame(
    stops.map(({ operation, timeoutMs }) => [operation, timeoutMs]),
    // A resource agent cannot be forced.
    sids.map((sid) => ['stop', sid === 'ocf:a' ? null : 16_000]),
  );
});

t.test('a node that is shutting down also stops strays as soon as it is isolated', async (t) => {
  const { lrm, tick, finish } = world(false);
  t.strictSame(tick(0), ['monitor']);
  finish('running', '', 100);
  const effects: Effect[] = [];
  const stopAll: Permission = { ...permission, standing: 'leaving' };
  reconcile(lrm, stopAll, 200, effects);
  t.strictSame(operations(effects), [], 'it was started here manually, and the cluster does not want it stopped');
  reconcile(lrm, { ...stopAll, standing: 'isolated', forcedStopMs: 17_000 }, 300, effects);
  t.strictSame(operations(effects), ['stop']);
});

t.test('an isolated node cancels a migration, which would hold up the stop', async (t) => {
  const { lrm, state, tick, finish } = world(true);
  tick(0);
  finish('running', '', 100);
  apply(state, nodeUp(2), 4);
  apply(state, serviceState(state, 'ocf:a', 'migrate', 1, 2), 5);
  follow(lrm, state, 5);
  const effects: Effect[] = [];
  reconcile(lrm, permission, 200, effects);
  t.strictSame(operations(effects), ['migrate']);
  reconcile(lrm, { ...permission, standing: 'isolated', forcedStopMs: 17_000 }, 300, effects);
  t.match(effects.at(-1), { type: 'cancel' });
});

t.test('each operation gets the timeout of the resource', async (t) => {
  const { lrm, state, finish } = world(true);
  const changes = { timeoutMonitorS: 7, timeoutStartS: 90, timeoutStopS: 180 };
  apply(state, { type: 'resource-set', sid: 'ocf:a', changes, unset: [] }, 4);
  follow(lrm, state, 4);
  const effects: Effect[] = [];
  for (const outcome of ['failed', 'stopped', 'running'] as const) {
    reconcile(lrm, permission, 0, effects);
    finish(outcome, '', 0);
  }
  t.same(
    effects.flatMap((effect) => (effect.type === 'operate' ? `${effect.operation} ${effect.timeoutMs}` : [])),
    ['monitor 7000', 'stop 180000', 'start 90000'],
  );
});

t.test('a resource that has shut down for a reboot is started at once, however often', async (t) => {
  const { lrm, tick, finish } = world(true);
  tick(0);
  finish('running', '', 100);
  for (const nowMs of [20_000, 40_000, 60_000]) {
    t.strictSame(tick(nowMs), ['monitor']);
    const outcome = { outcome: 'stopped', isRebooting: true, detail: '', monitorIntervalMs: 10_000 } as const;
    onOutcome(lrm, { ...outcome, operationId: lrm.nextOperationId - 1 }, nowMs, []);
    t.strictSame(tick(nowMs + 100), ['start']);
    finish('running', '', nowMs + 200);
  }
  t.has(lrm.resources.get('ocf:a'), { restarts: 0, crashedMs: null });
});

t.test('a node that has given up a start does not try again, because the manager may choose another', async (t) => {
  const { lrm, tick, finish } = world(true);
  tick(0);
  finish('stopped', '', 100);
  t.strictSame(tick(200), ['start']);
  finish('unable', 'its agent is not installed', 300);
  for (const nowMs of [10_000, 20_000, 300_000]) {
    const begun = tick(nowMs);
    t.notOk(begun.includes('start'));
    if (begun.length > 0) finish('stopped', '', nowMs + 100);
  }
  t.match(results(lrm, 'active'), [{ outcome: 'error' }]);
});

t.test(
  'a requested stop that cannot begin for two minutes is an error, although the resource is healthy',
  async (t) => {
    const { lrm, state, tick, finish } = world(true);
    tick(0);
    finish('running', '', 100);
    apply(state, serviceState(state, 'ocf:a', 'request_stop', 1), 4);
    follow(lrm, state, 4);
    for (let nowMs = 10_000; nowMs < 180_000; nowMs += 10_000)
      if (tick(nowMs).length > 0) finish('unclear', 'libvirt does not answer', nowMs + 100);
    t.match(results(lrm, 'active'), [{ outcome: 'error', detail: 'stop could not begin: libvirt does not answer' }]);
  },
);

t.test('a node that stops a running resource on its own says why', async (t) => {
  const { lrm, state, tick, finish } = world(true);
  const service = state.services['ocf:a'];
  if (service === undefined) throw new Error('no service');
  state.services['ocf:a'] = { ...service, running: true };
  tick(0);
  finish('running', '', 100);
  const effects: Effect[] = [];
  reconcile(lrm, { ...permission, standing: 'leaving' }, 200, effects);
  t.strictSame(notices(effects), ['stopping ocf:a: this node is shutting down']);
});

t.test('a driver that does not answer for two minutes fails a start, but not a running resource', async (t) => {
  for (const wasRunning of [false, true]) {
    const { lrm, state, tick, finish } = world(true);
    const service = state.services['ocf:a'];
    if (service === undefined) throw new Error('no service');
    state.services['ocf:a'] = { ...service, running: wasRunning };
    tick(0);
    finish(wasRunning ? 'running' : 'stopped', '', 100);
    for (let nowMs = 20_000; nowMs < 180_000; nowMs += 10_000)
      if (tick(nowMs).length > 0) finish('unclear', 'libvirt does not answer', nowMs + 100);
    t.strictSame(
      results(lrm, 'active').map(({ outcome }) => outcome),
      wasRunning ? [] : ['error'],
    );
  }
});

t.test('a high priority does not overtake the probe of another resource', async (t) => {
  const lrm = newLrm(1, 'b1');
  const state = stateWith(false);
  const effects: Effect[] = [];
  apply(state, { type: 'options-set', changes: { maxWorkers: 1 } }, 3);
  for (const [i, command] of [add('ocf:low'), add('ocf:high', { priority: 9 })].entries()) {
    apply(state, command, 4 + i);
    follow(lrm, state, 4 + i);
    reconcile(lrm, permission, i * 1_000, effects);
  }
  const outcome = { outcome: 'stopped', detail: '', monitorIntervalMs: 10_000 } as const;
  onOutcome(lrm, { operationId: lrm.nextOperationId - 1, ...outcome }, 2_000, []);
  reconcile(lrm, permission, 2_000, effects);
  t.strictSame(
    effects.flatMap((effect) => (effect.type === 'operate' ? effect.service.sid : [])),
    ['ocf:a', 'ocf:low'],
  );
});

t.test('a copy of a resource is no longer reported once the resource has left the configuration', async (t) => {
  const { lrm, state, tick, finish } = world(false);
  apply(state, nodeUp(2), 3);
  apply(state, serviceState(state, 'ocf:a', 'started', 2), 3);
  tick(0);
  finish('running', '', 100);
  const effects: Effect[] = [];
  handleDuplicates(lrm, permission, 200, effects);
  const seen = { outcome: 'running', detail: '', monitorIntervalMs: 10_000 } as const;
  onOutcome(lrm, { operationId: lrm.nextOperationId - 1, ...seen }, 300, effects);
  // This node was cut off during the removal.
  follow(lrm, { ...state, services: {} }, 9);
  handleDuplicates(lrm, permission, 60_000, effects);
  t.match(notices(effects), [/is assigned to node2/, /is no longer managed/]);
});

t.test('only a stop for a move spares a job, and an isolated node stops the resource all the same', async (t) => {
  const relocating = (changes: Partial<Permission>, prepare: (state: ClusterState) => unknown = () => undefined) => {
    const { lrm, state, tick, finish } = world(true);
    tick(0);
    finish('running', '', 100);
    apply(state, nodeUp(2), 4);
    apply(state, serviceState(state, 'ocf:a', 'relocate', 1, 2), 5);
    prepare(state);
    follow(lrm, state, 6);
    const stops = (more: Partial<Permission>, nowMs: number): boolean[] => {
      const effects: Effect[] = [];
      reconcile(lrm, { ...permission, ...more }, nowMs, effects);
      return effects.flatMap((each) =>
        each.type === 'operate' && each.operation === 'stop' ? each.sparesJob === true : [],
      );
    };
    return { lrm, stops, spares: stops(changes, 200) };
  };
  t.strictSame(relocating({ isLeaving: true }).spares, [false], 'the node is shutting down');
  t.strictSame(relocating({ standing: 'isolated' }).spares, [false]);
  const stop = (state: ClusterState) => apply(state, { type: 'resource-stop', sid: 'ocf:a', timeoutS: null }, 6);
  t.strictSame(relocating({}, stop).spares, [false], 'a stop was requested meanwhile');

  const { lrm, stops, spares } = relocating({ isDraining: true });
  t.strictSame(spares, [true]);
  const spared = { outcome: 'running', hasJob: true, detail: 'a backup', monitorIntervalMs: 10_000 } as const;
  onOutcome(lrm, { operationId: lrm.nextOperationId - 1, ...spared }, 300, []);
  t.strictSame([stops({}, 400), stops({ standing: 'isolated' }, 500)], [[], [false]]);
});
