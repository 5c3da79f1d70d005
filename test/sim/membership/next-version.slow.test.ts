/** A made-up option of the next protocol version, added as src/README.md describes, and a rolling upgrade to it. */

import t from 'tap';
import type { Message } from '../../../src/core/protocol/messages.js';
import { clusterOptions, defaultOptions } from '../../../src/core/state/settings.js';
import { protocolVersion } from '../../../src/core/versions.js';

const next = protocolVersion + 1;
Object.assign(clusterOptions, { madeUp: { type: 'boolean', default: false, pveName: 'made-up', since: next } });
Object.assign(defaultOptions, { madeUp: false });
// The schemas are made from the table when they are loaded.
const { encode } = await import('../../../src/wire/codec.js');
const { isAtHome, lostIn } = await import('../../fixtures/corosync/cluster-at-home.js');
const { change, clusterOfVersions, install, membersOf } = await import('../../fixtures/sim/upgrades.js');

const useIt = { path: '/v1/options', name: '', body: { madeUp: true } as object } as const;
const textOf = (message: Message): string => Buffer.concat(encode(message, 1, 1 << 24)).toString();

for (const order of [
  [1, 2, 3],
  [3, 2, 1],
]) {
  t.test(`nodes ${order.join(', ')} are upgraded in turn, and then the option can be used`, async (t) => {
    const seen = { mentions: 0, snapshots: 0 };
    const sent = (message: Message): void => {
      if (message.type === 'heartbeat') return;
      if (textOf(message).includes('madeUp')) seen.mentions++;
      if ('snapshot' in message && message.snapshot !== null) seen.snapshots++;
    };
    const world = await clusterOfVersions([protocolVersion, protocolVersion, protocolVersion], { observer: { sent } });
    for (const nodeId of order) {
      await install(world, nodeId, next);
      const refusal = await change(world, nodeId, useIt);
      t.match(refusal, /^HF_CONFLICT: .*the option made-up/);
      t.equal(await change(world, nodeId, useIt, true), refusal);
      // One node misses so many commits that it needs a snapshot, which has all options in it.
      const away = world.node(order[2] ?? 0);
      world.networkOff(away.nodeId);
      await world.runFor(12_000);
      const command = { type: 'options-set', changes: { maxWorkers: 5 } } as const;
      for (let batch = 0; batch < 2; batch++) {
        const changes = Array.from({ length: 150 }, () => world.request('node2', command));
        await Promise.all([...changes, world.runFor(1_500)]);
      }
      world.networkOn(away.nodeId);
      await world.runFor(30_000);
      t.strictSame(membersOf(world, 2), [1, 2, 3]);
    }
    t.match(seen, { mentions: 0 }, 'no older agent was sent a word that it does not know');
    t.ok(seen.snapshots >= 3);
    t.equal(await change(world, 2, { path: '/v1/upgrade/finish', name: '', body: { force: false } }), 'done');
    t.equal(await change(world, 2, useIt), 'done');
    for (const { agent } of world.nodes)
      t.match(agent?.node.log.committed, { clusterVersion: next, options: { madeUp: true } });
    t.ok(world.nodes.every(isAtHome));
    t.strictSame([lostIn(world), world.violations], [[], []]);
  });
}
