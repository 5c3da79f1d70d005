/** What a beacon proves: that a frame which another node has just sent has come through an uplink, in the VLAN of the guests. */

import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { createHostClock } from '../../../src/host/os/machine.js';
import { loadNative } from '../../../src/host/os/native.js';
import { GuestNode, Switch } from '../../fixtures/host/guest-wire.js';
import { until } from '../../fixtures/host/heartbeat-disks.js';
import { needsRoot } from '../../fixtures/needs-root.js';

const { bootMs } = createHostClock(loadNative());
/** The Ethernet header, and the part of a beacon that released agents send and read. */
const releasedBytes = 14 + 56;

async function twoNodes(t: Test) {
  const hub = await Switch.start(t);
  const one = await GuestNode.start(t, 1, hub, 'office', 'secret');
  const two = await GuestNode.start(t, 2, hub, 'office', 'secret');
  const heardMs = (network = 'br0'): number => {
    two.poll();
    one.poll();
    return (
      one.networks
        .conditions()
        .find(({ bridge }) => bridge === network)
        ?.heardMs.get(2) ?? 0
    );
  };
  return {
    hub,
    one,
    two,
    /** Returns whether node 1 hears node 2 from now on. */
    hears(network?: string): Promise<boolean> {
      const sinceMs = bootMs();
      return until(() => heardMs(network) > sinceMs);
    },
    /** Returns whether node 1 hears node 2 while an action runs. */
    async hearsDuring(action: () => Promise<unknown>, network?: string): Promise<boolean> {
      heardMs();
      await sleep(1_500);
      const before = heardMs(network);
      await action();
      await sleep(300);
      return heardMs(network) > before;
    },
  };
}

t.test('a beacon that is replayed, forged or sent by a local guest proves nothing', needsRoot, async (t) => {
  const { hub, one, hears, hearsDuring } = await twoNodes(t);
  t.ok(await hears());
  const old = await hub.capture(2, 2);
  hub.run('ip link set port2 nomaster');
  t.notOk(await hearsDuring(() => hub.send(old, 1)), 'old ones');

  const [first = Buffer.alloc(0)] = old;
  const forged = [0x7fff_fffe, 0x7fff_ffff].map((sequence) => {
    const frame = Buffer.from(first);
    frame.writeUInt32BE(sequence, releasedBytes + 4);
    return frame;
  });
  t.notOk(await hearsDuring(() => hub.send([...forged, first.subarray(0, releasedBytes)], 1)), 'altered ones');

  const fresh = await hub.capture(2, 2);
  t.notOk(await hearsDuring(() => one.sendAsGuest(fresh, 1)), 'new ones that do not come through the uplink');
  const isHeard = hears();
  await hub.send(fresh);
  t.ok(await isHeard, 'the same from the switch');
  hub.run('ip link set port2 master br0');
  t.ok(await hears(), 'none of that makes the real ones look old');
});

t.test(
  'a beacon begins like that of a released agent, and has an address that the switch knows',
  needsRoot,
  async (t) => {
    const { hub, two, hears } = await twoNodes(t);
    two.run('ip link set br0 address 02:00:00:00:00:77');
    t.ok(await hears());
    const sourceOf = (frame?: Buffer) => frame?.subarray(6, 12).toString('hex');
    const [frame] = await hub.capture(2, 1);
    const cluster = createHash('sha256').update('office\0secret').digest('hex').slice(0, 32);
    const released = `HFB\x01\0\0\0\x02${cluster}${'br0'.padEnd(16, '\0')}`;
    t.equal(frame?.subarray(14, releasedBytes).toString('latin1'), released);
    t.equal(sourceOf(frame), two.addressOf('uplink').replaceAll(':', ''));
    two.hasIpAddress = true;
    t.ok((await hears()) && (await hears()));
    t.equal(sourceOf((await hub.capture(2, 1))[0]), '020000000077');
  },
);

t.test('each VLAN of a bridge has its own beacons', needsRoot, async (t) => {
  const { one, two, hears, hearsDuring } = await twoNodes(t);
  const native = { vlan: 1, flags: ['PVID', 'Egress Untagged'] };
  for (const node of [one, two]) {
    node.bridges = ['br0', 'br0:5', 'br0:6'];
    node.pretendVlans([native, { vlan: 4, vlanEnd: 6 }]);
  }
  for (const network of one.bridges) t.ok(await hears(network), network);
  two.pretendVlans([native, { vlan: 6 }]);
  t.notOk(await hearsDuring(() => sleep(2_000), 'br0:5'), 'the uplink does not carry it');
  two.pretendVlans([native, { vlan: 5, flags: ['Egress Untagged'] }, { vlan: 6 }]);
  t.notOk(await hearsDuring(() => sleep(2_000), 'br0:5'), 'it arrives in another VLAN');
  t.ok(await hears('br0:6'));
});
