import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { OcfDriver } from '../../../../src/host/drivers/ocf/driver.js';
import {
  guardedOutcome,
  lackOfInterface,
  refuseMalformedAddress,
  whyTaken,
} from '../../../../src/host/drivers/ocf/floating-ip.js';

const ip = (address: string, more: Readonly<Record<string, string>> = {}) => ({
  sid: 'ocf:ip',
  agent: 'ocf:heartbeat:IPaddr2',
  parameters: { ip: address, ...more },
  definition: '',
});
/** Every host has the first of these. */
const nodes = async () => [
  { name: 'node1', addresses: ['127.0.0.1'] },
  { name: 'node2', addresses: ['203.0.113.252', 'fd77::2'] },
];

t.test('a malformed address or netmask is refused', async (t) => {
  for (const wrong of [ip('192.0.2.300'), ip('192.0.2.7/24'), ip('192.0.2.7', { cidr_netmask: '33' })])
    t.throws(() => refuseMalformedAddress(wrong), { code: 'HF_ARGUMENT' });
  t.throws(() => refuseMalformedAddress(ip('192.0.2.7', { cidr_netmask: '255.0.255.0' })), { code: 'HF_ARGUMENT' });
  for (const right of [ip('fd77::7', { cidr_netmask: '64' }), ip('192.0.2.7', { cidr_netmask: '255.255.255.0' })])
    t.doesNotThrow(() => refuseMalformedAddress(right));
});

t.test('the address of a node is taken, even if that node cannot be asked', async (t) => {
  t.match(await whyTaken(ip('FD77:0::2'), nodes), /is the address of node2 in corosync/);
  t.match(await whyTaken(ip('127.0.0.1'), async () => []), /is its own address on lo/);
  t.equal(await whyTaken(ip('203.0.113.253'), nodes), null);
});

t.test("the agent neither claims nor deletes a node's address in corosync", async (t) => {
  t.match(await guardedOutcome('start', ip('203.0.113.252'), nodes), { outcome: 'unable' });
  for (const operation of ['monitor', 'stop'] as const) {
    t.match(await guardedOutcome(operation, ip('127.0.0.1'), nodes), { outcome: 'stopped' });
    t.equal(await guardedOutcome(operation, ip('203.0.113.252'), nodes), null, 'a copy on another node is removed');
  }
  t.equal(await guardedOutcome('start', ip('203.0.113.253'), nodes), null);
});

t.test('an address needs a route to its subnet, or an interface and a prefix', async (t) => {
  const route = 'Iface Destination Gateway Flags RefCnt Use Metric Mask\neth0 000200C0 00000000 0001 0 0 0 00FFFFFF\n';
  const root = t.testdir({ proc: { net: { route } }, sys: { class: { net: { eth0: {} } } } });
  t.equal(await lackOfInterface(ip('192.0.2.7'), root), null);
  t.match(await lackOfInterface(ip('198.51.100.7', { cidr_netmask: '24' }), root), /no interface is on the subnet/);
  t.equal(await lackOfInterface(ip('198.51.100.7', { cidr_netmask: '24', nic: 'eth0' }), root), null);
  t.equal(await lackOfInterface(ip('192.0.2.7', { nic: 'eth0:0' }), root), null);
  t.match(await lackOfInterface(ip('192.0.2.7', { nic: 'eht0' }), root), /nic does not exist/);
});

t.test('a node without an interface for the address says so before its start, unless it has the address', async (t) => {
  const ocfRoot = t.testdir({ 'resource.d': { heartbeat: {} } });
  writeFileSync(join(ocfRoot, 'resource.d/heartbeat/IPaddr2'), '#!/bin/sh\n', { mode: 0o755 });
  const [driver, address] = [new OcfDriver({ ocfRoot }), ip('192.0.2.7', { nic: 'unplugged0' })];
  t.match(await driver.check(address), [{ text: /nic does not exist/, effect: 'cannot-run-yet' }]);
  t.same(await driver.check({ ...address, place: 'here' }), []);
});
