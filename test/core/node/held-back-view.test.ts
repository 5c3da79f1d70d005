/**
 * Two nodes and a quorum device. One node's corosync is suspended just before it delivers the start of a view. The
 * other node continues alone, and commits a change that the suspended node lacks when it resumes.
 */

import t from 'tap';
import { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';

interface Schedule {
  readonly stoppedId: number;
  /** The change of the other nodes that leads to the view. */
  readonly cause: 'restarted agent' | 'own empty disk' | 'empty disk of the other';
  /** The time between the message and the stop. */
  readonly afterMs: number;
  readonly seed: number;
}

async function play({ stoppedId, cause, afterMs, seed }: Schedule): Promise<World> {
  let isArmed = false;
  const world: World = new World({
    seed,
    nodes: [1, 2].map((nodeId) => ({ nodeId, name: `node${nodeId}` })),
    deviceVotes: 1,
    fenceBoundMs: 20_000,
    offAfterResetMs: null,
    network: { skewMs: [0, 40] },
    observer: {
      sent: (message) => {
        if (!isArmed || message.type !== 'start-view' || message.members.length < 2) return;
        isArmed = false;
        world.after(afterMs, () => world.node(stoppedId).corosync.stop());
      },
    },
  });
  await world.run(30_000);
  const [stopped, other] = [world.node(stoppedId), world.node(3 - stoppedId)];
  if (cause === 'restarted agent') {
    isArmed = true;
    stopped.killAgent(500);
  } else {
    const replaced = cause === 'own empty disk' ? stopped : other;
    replaced.powerOff();
    replaced.disk.lose();
    await world.runFor(20_000);
    isArmed = true;
    replaced.powerOn();
  }
  await world.runFor(60_000);
  await Promise.all([world.request(other.name, add('vm:2')).catch(() => 0), world.runFor(5_000)]);
  other.powerOff();
  await world.runFor(1_000);
  stopped.corosync.advance();
  await world.runFor(60_000);
  await Promise.all([world.request(stopped.name, add('vm:3')).catch(() => 0), world.runFor(5_000)]);
  return world;
}

const schedules: readonly Schedule[] = [
  { stoppedId: 1, cause: 'restarted agent', afterMs: 0, seed: 1 },
  { stoppedId: 1, cause: 'empty disk of the other', afterMs: 4, seed: 1 },
  { stoppedId: 2, cause: 'own empty disk', afterMs: 0, seed: 2 },
];
for (const schedule of schedules)
  t.test(`a held-back start of a view does not prove quorum: ${schedule.cause}`, async (t) => {
    const world = await play(schedule);
    // A node with an empty disk cannot continue alone by a view that its partner has not stored.
    const committed = schedule.cause === 'empty disk of the other' ? [] : ['vm:2'];
    t.strictSame(Object.keys(world.state.services), committed);
    t.same(world.violations, []);
  });
