/**
 * One member lies, as src/core/README.md describes. The others must keep running: no agent fails, no node is reset,
 * nothing runs twice, and changes are committed when the lies have ended.
 */

import t from 'tap';
import { Random } from '../../../src/sim/world/time.js';
import { add } from '../../fixtures/core/add-resource.js';
import { HostileMember } from '../../fixtures/sim/hostile-member.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';

const attackMs = 45_000;
const sids = ['vm:1', 'vm:2', 'vm:3', 'vm:4'];

/** Returns what went wrong for the other members, as sentences. */
async function attacked(seed: number, leads: boolean): Promise<string[]> {
  const random = new Random(seed);
  const count = random.pick([3, 3, 4, 5]) ?? 3;
  // The node with the lowest id leads.
  const hostileId = leads ? 1 : random.int(2, count);
  const asker = leads ? 'node2' : 'node1';
  const hostileName = `node${hostileId}`;
  const problems: string[] = [];
  let member: HostileMember | null = null;
  const observer = { sent: (message: Parameters<HostileMember['hear']>[0]) => member?.hear(message) };
  const world = newWorld({ seed, nodes: count, options: { observer, offAfterResetMs: null } });
  member = new HostileMember(world, world.node(hostileId), seed);
  await world.run(5_000);
  await Promise.all([...sids.map((sid) => world.request('node1', add(sid))), world.runFor(8_000)]);
  member.attack(world.nowMs + attackMs);
  await world.runFor(attackMs);

  world.node(hostileId).powerOff();
  await world.runFor(10_000);
  const change = world.request(asker, add('vm:5')).then(
    () => null,
    (error: Error) => error.message,
  );
  await world.runFor(50_000);
  const refusal = await change;
  if (refusal !== null) problems.push(`a change after the attack: ${refusal}`);
  for (const sid of [...sids, 'vm:5']) {
    const places = world.where(sid).length;
    if (places !== 1) problems.push(`${sid} runs on ${places} nodes`);
  }
  world.node(hostileId).powerOn();
  await world.runFor(30_000);
  if (world.state.nodes[hostileId]?.state !== 'online') problems.push(`${hostileName} does not come back`);

  for (const { rule, text } of world.violations) {
    // It may lie about itself: what it runs, and what it has stored.
    const isOwn = text.includes(hostileName) || rule === 'commit-without-quorum';
    if (!isOwn) problems.push(`${rule}: ${text}`);
  }
  for (const reset of world.resets)
    if (reset.nodeId !== hostileId) problems.push(`${reset.node} was reset: ${reset.why}`);
  return problems;
}

t.test('a hostile member that does not lead harms no other node', async (t) => {
  for (let seed = 1; seed <= 10; seed++) t.same(await attacked(seed, false), [], `seed ${seed}`);
});

t.test('a leader whose messages are impossible is replaced', async (t) => {
  for (let seed = 101; seed <= 108; seed++) t.same(await attacked(seed, true), [], `seed ${seed}`);
});
