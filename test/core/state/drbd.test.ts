/** The record of current DRBD replicas. */

import t from 'tap';
import { apply } from '../../../src/core/state/apply/apply.js';
import { type ClusterState, type Command, emptyState } from '../../../src/core/state/cluster-state.js';
import { currentIdsOf, type DrbdClaim, replicaStateOf } from '../../../src/core/state/drbd.js';
import { add } from '../../fixtures/core/add-resource.js';
import { serviceState } from '../../fixtures/core/service-commands.js';

const sid = 'vm:web';
const names = ['r0'];

function cluster() {
  const state: ClusterState = emptyState();
  let index = 0;
  const run = (command: Command): boolean => apply(state, command, ++index).ok;
  for (const nodeId of [1, 2])
    run({ type: 'node-up', nodeId, name: `node${nodeId}`, bootId: `b${nodeId}`, fenceBoundMs: 60_000 });
  run(add(sid));
  const claim = (nodeId: number, what: DrbdClaim): boolean =>
    run({ type: 'service-drbd-changed', sid, nodeId, claim: what });
  /** Reads the record now, and returns the claim to make later. */
  const connected = (peerId: number): DrbdClaim => {
    const { drbd, addedIndex = 0 } = state.services[sid] ?? {};
    return { kind: 'connected', names, peerId, isInSync: true, expectIndex: drbd?.index ?? addedIndex };
  };
  const current = () => Object.values(state.services).flatMap((each) => currentIdsOf(state, each));
  return { state, run, claim, connected, current, index: () => index };
}

const alone = { kind: 'alone', names } as const;

t.test('only a connection creates the record, and only a listed node changes it', async (t) => {
  const { claim, connected, current } = cluster();
  t.notOk(claim(1, alone));
  t.ok(claim(2, connected(1)));
  t.strictSame(current(), [1, 2]);
  t.ok(claim(1, alone));
  t.notOk(claim(2, alone));
  t.notOk(claim(2, connected(1)), 'a stale secondary may not have noticed the cut yet');
  t.strictSame(current(), [1]);
  t.ok(claim(1, connected(2)));
  t.strictSame(current(), [1, 2]);
});

t.test("the handler's claim cancels one of a connection that is in flight, although it changes no node", async (t) => {
  const { claim, connected, current } = cluster();
  claim(1, connected(2));
  claim(1, alone);
  const late = connected(2);
  t.ok(claim(1, alone));
  t.notOk(claim(1, late));
  t.strictSame(current(), [1]);
});

t.test('no node takes the record from the one that runs the resource, until that is fenced', async (t) => {
  const { state, run, claim, connected, current } = cluster();
  claim(1, connected(2));
  run(serviceState(state, sid, 'started', 1));
  t.notOk(claim(2, alone));
  t.notOk(claim(2, { kind: 'accepted', names }));
  run({ type: 'node-state', nodeId: 1, state: 'unknown' });
  run({ type: 'node-fenced', nodeId: 1, bootId: 'b1', proof: 'operator' });
  t.ok(claim(2, alone));
  t.strictSame(current(), [2]);
});

t.test("a record that an older agent's forced quorum has left is void until the replicas connect", async (t) => {
  const { state, claim, connected, current, index } = cluster();
  claim(1, connected(2));
  state.forcedIndex = index() + 1;
  t.strictSame([current(), claim(1, alone)], [[], false]);
  t.ok(claim(2, connected(1)));
  t.strictSame(current(), [1, 2]);
});

t.test('a replica is current only if the log and DRBD both say so, or an operator does', async (t) => {
  const record = { names, nodeIds: [1, 2], currentIds: [1], index: 1 };
  const stateOf = (nodeId: number, disk: 'UpToDate' | 'Consistent' | 'Outdated' | 'Inconsistent', isAccepted = false) =>
    replicaStateOf({ ...record, ...(isAccepted && { isAccepted }) }, [1], nodeId, {
      names,
      disk,
      connection: 'Connecting',
    });
  t.strictSame(
    [stateOf(1, 'UpToDate'), stateOf(2, 'UpToDate'), stateOf(1, 'Consistent'), stateOf(1, 'Outdated')],
    ['current', 'stale', 'unconfirmed', 'stale'],
  );
  t.strictSame(
    [stateOf(1, 'Consistent', true), stateOf(1, 'Inconsistent', true), stateOf(2, 'Consistent', true)],
    ['current', 'stale', 'stale'],
  );
});
