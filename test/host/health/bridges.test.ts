import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { uplinksOf } from '../../../src/host/health/bridges.js';

/** Interfaces with their attributes, as the kernel shows them. The carrier of one that is down cannot be read. */
const cards: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  eno1: { carrier: '1', uevent: 'INTERFACE=eno1', 'device/uevent': '' },
  eno2: { carrier: '0', uevent: 'INTERFACE=eno2', 'device/uevent': '' },
  bond0: { carrier: '1', uevent: 'DEVTYPE=bond', 'lower_eno1/x': '', 'lower_eno2/x': '' },
  bond1: { carrier: '1', uevent: 'DEVTYPE=bond', 'lower_eno2/x': '' },
  eno3: { carrier: '1', carrier_up_count: '2', 'device/uevent': '' },
  bond2: { carrier: '1', carrier_up_count: '1', uevent: 'DEVTYPE=bond', 'lower_eno3/x': '' },
  ovs0: { carrier: '1', uevent: 'DEVTYPE=openvswitch' },
  'eno2.5': { uevent: 'DEVTYPE=vlan', 'lower_eno2/x': '' },
  vxlan7: { carrier: '1', uevent: 'DEVTYPE=vxlan' },
  vnet0: { carrier: '1', uevent: 'INTERFACE=vnet0', tun_flags: '0x5002' },
  'vb-web': { carrier: '1', uevent: 'INTERFACE=vb-web' },
  dummy0: { carrier: '1', uevent: 'INTERFACE=dummy0' },
  'down.6': { carrier: '1', uevent: 'DEVTYPE=vlan', 'lower_down/x': '' },
  'bonded.7': { carrier: '1', uevent: 'DEVTYPE=vlan', 'lower_bonded/x': '' },
  'bonded.8': { uevent: 'DEVTYPE=vlan', 'lower_bonded/x': '' },
};
const guests = ['vnet0', 'vb-web', 'dummy0'];
const bridges: Readonly<Record<string, readonly string[]>> = {
  up: ['eno1', ...guests],
  down: ['eno2', ...guests],
  bonded: ['bond0', ...guests],
  two: ['eno2.5', 'vxlan7', ...guests],
  blind: ['bond1'],
  flapped: ['bond2'],
  private: guests,
  empty: [],
  'vlan-of-down': ['down.6', ...guests],
  'vlan-of-bonded': ['bonded.7'],
  'vlan-is-down': ['bonded.8'],
};

function makeSys(t: Test): string {
  const sys = t.testdir({});
  const write = (card: string, name: string, text: string) => {
    const path = join(sys, 'class/net', card, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, `${text}\n`);
  };
  for (const [card, attributes] of Object.entries(cards)) {
    for (const [name, text] of Object.entries(attributes)) write(card, name, text);
  }
  for (const [bridge, ports] of Object.entries(bridges)) {
    write(bridge, 'carrier', '1');
    mkdirSync(join(sys, 'class/net', bridge, 'brif'));
    for (const port of ports) write(bridge, `brif/${port}/state`, '3');
  }
  return sys;
}

t.test('the uplinks of a bridge are its ports that lead to no guest', async (t) => {
  const sys = makeSys(t);
  const carried = (name: string) => ({ name, hasCarrier: true, linkUps: 0 });
  const cut = (name: string) => ({ name, hasCarrier: false, linkUps: 0 });
  t.strictSame(await uplinksOf('up', sys), [carried('eno1')]);
  t.strictSame(await uplinksOf('down', sys), [cut('eno2')], 'the guests keep the bridge up');
  t.strictSame(await uplinksOf('bonded', sys), [carried('bond0')], 'one card of the bond is enough');
  t.strictSame(await uplinksOf('two', sys), [cut('eno2.5'), carried('vxlan7')]);
  t.strictSame(await uplinksOf('private', sys), []);
  t.strictSame(await uplinksOf('empty', sys), []);
  t.equal(await uplinksOf('missing', sys), null);
  t.strictSame(await uplinksOf('vlan-of-down', sys), [cut('down.6')], 'a VLAN leads to the uplinks of its bridge');
  t.strictSame(await uplinksOf('vlan-of-bonded', sys), [carried('bonded.7')]);
  t.strictSame(await uplinksOf('vlan-is-down', sys), [cut('bonded.8')]);
  t.strictSame(await uplinksOf('blind', sys), [cut('bond1')], 'a bond without miimon has a carrier without any member');
  t.strictSame(await uplinksOf('flapped', sys), [{ ...carried('bond2'), linkUps: 3 }], 'a member has come up again');
  t.strictSame(await uplinksOf('eno2', sys), [cut('eno2')], 'the NIC below a macvtap device');
  t.strictSame(await uplinksOf('ovs0', sys), []);
});
