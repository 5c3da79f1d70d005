/** The log of a node before it is reset. */

import t from 'tap';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';

async function cluster() {
  const lines: string[] = [];
  const found = await clusterWithService({
    seed: 1,
    nodes: 4,
    options: { fenceBoundMs: 60_000, offAfterResetMs: null, log: ({ node, text }) => lines.push(`${node}: ${text}`) },
  });
  const said = () => lines.filter((line) => line.startsWith(found.host.name) && /lease|reset/.test(line));
  return { ...found, said };
}

t.test('the expiry of a lease is not logged as its renewal', async (t) => {
  const { world, host, others, said } = await cluster();
  world.partition([[host.nodeId], others.map(({ nodeId }) => nodeId)]);
  await world.runFor(38_000);
  host.agent?.dispatch({ type: 'watchdog', event: { type: 'expired' } });
  await world.runFor(500);
  t.match(said(), [/will be reset in 10 s because this node has no quorum$/, /this node is about to be reset$/]);
  t.equal(said().length, 2);
});

t.test('a node that has left the ring because of its links says so', async (t) => {
  const { world, host, others, said } = await cluster();
  const links = others.slice(1).map(({ nodeId }) => [host.nodeId, nodeId] as const);
  world.setLinks(links, false);
  await world.runFor(90_000);
  t.match(said()[0], /will be reset in 10 s because its links are bad, and it has left the ring/);
  t.same(
    world.resets.map(({ node }) => node),
    [host.name],
  );
});
