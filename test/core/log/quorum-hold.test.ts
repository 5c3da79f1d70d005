import t from 'tap';
import {
  breakHold,
  confirmedIn,
  confirmPeer,
  expireHold,
  giveUpHold,
  newQuorumHold,
  proveHold,
} from '../../../src/core/log/quorum-hold.js';
import { World } from '../../../src/sim/world/world.js';

t.test('after a gap, quorum cannot be proved again in the same view, but in the next one', async (t) => {
  const hold = newQuorumHold();
  const check = (viewEpoch: number, nowMs: number): void =>
    expireHold(hold, { epoch: viewEpoch, enteredMs: nowMs }, 7_000, nowMs);
  check(2, 100_000);
  check(2, 101_000);
  proveHold(hold, 101_000, 2, [], 101_010);
  t.equal(hold.unbrokenEpoch, 2, 'the start of a view counts until its first proof');
  check(2, 108_000);
  t.equal(hold.unbrokenEpoch, 2);
  check(2, 108_001);
  t.equal(hold.unbrokenEpoch, 0);
  proveHold(hold, 107_500, 2, [], 108_010);
  t.equal(hold.unbrokenEpoch, 0, 'a proof that was held back comes too late');
  check(3, 109_000);
  proveHold(hold, 109_000, 3, [], 109_010);
  t.equal(hold.unbrokenEpoch, 3);
});

t.test('a peer is confirmed only by a fresh heartbeat, for one view, and until the next gap', async (t) => {
  const withPeer = (echoedMs = 101_000) => {
    const hold = newQuorumHold();
    proveHold(hold, 100_000, 0, [], 100_010);
    confirmPeer(hold, 5, 2, echoedMs);
    return hold;
  };
  t.strictSame(confirmedIn(withPeer(), 2), [5]);
  t.strictSame(confirmedIn(withPeer(), 3), []);
  t.strictSame(confirmedIn(withPeer(100_000), 2), [], 'the heartbeat may have been held back');

  const [expired, broken, givenUp] = [withPeer(), withPeer(), withPeer()];
  expireHold(expired, { epoch: 2, enteredMs: 0 }, 7_000, 107_001);
  breakHold(broken);
  giveUpHold(givenUp, 2);
  for (const [name, hold] of Object.entries({ expired, broken, givenUp })) {
    t.strictSame(confirmedIn(hold, 2), [], name);
    confirmPeer(hold, 5, 2, 108_000);
    t.strictSame(confirmedIn(hold, 2), [], `${name}, and heard again`);
  }
});

t.test('a node whose corosync was stopped while the other had the vote of the device starts no view', async (t) => {
  const nodes = [1, 2].map((nodeId) => ({ nodeId, name: `node${nodeId}` }));
  const world = new World({ seed: 3, nodes, deviceVotes: 1 });
  await world.run(5_000);
  world.node(1).corosync.stop();
  await world.run(40_000);
  t.ok(world.leader()?.nodeId === 2, 'node2 leads alone');
  world.partition([[1], [2]]);
  world.node(1).corosync.advance();
  await world.run(70_000);
  t.notOk(
    world.node(1).agent?.node.cluster?.replica.leadership?.phase === 'active',
    'node1 does not lead, because it lacks what node2 has committed',
  );
  t.same(world.violations, []);
  world.heal();
  await world.run(90_000);
  t.ok(world.leader(), 'both together have a leader');
  t.same(world.violations, []);
});
