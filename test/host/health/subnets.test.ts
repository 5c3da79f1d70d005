/** The routes are those that the kernel printed for such interfaces. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { subnetOf } from '../../../src/host/drivers/ocf/floating-ip.js';
import { Subnets } from '../../../src/host/health/subnets.js';

const header = 'Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT';
const viaRouter = 'eth0\t00000000\t0100000A\t0003\t0\t0\t0\t00000000\t0\t0\t0';
/** 192.0.0.0/16 and 192.0.2.0/24. */
const wide = 'eth0\t000000C0\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0';
const narrow = 'eth1\t000200C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0';
const any = `${'0'.repeat(32)} 00 ${'0'.repeat(32)}`;
const routes6 = [
  `20010db8000000010000000000000000 40 ${any} 00000100 00000001 00000000 00000001     eth1`,
  `20010db8000000010000000000000007 80 ${any} 00000000 00000002 00000000 80200001       lo`,
];

function host(t: Test) {
  const root = t.testdir();
  const write = (path: string, ...lines: readonly string[]): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), `${lines.join('\n')}\n`);
  };
  write('proc/net/route', header, viaRouter, wide, narrow);
  write('proc/net/ipv6_route', ...routes6);
  for (const device of ['eth0', 'eth1']) write(`sys/class/net/${device}/carrier`, '1');
  const stdout = JSON.stringify([{ ifname: 'eth1', addr_info: [{ local: '192.0.2.7', prefixlen: 24 }] }]);
  const ip = async () => ({ kind: 'exit', status: 0, stdout, stderr: '', truncated: false }) as const;
  const subnets = new Subnets(join(root, 'sys'), join(root, 'proc'), ip);
  const linkOf = async (name: string, addresses: readonly string[] = []): Promise<string | null> => {
    const link = (await subnets.read([name], addresses)).get(name);
    return link ? `${link.device} ${link.uplinks.map(({ hasCarrier }) => (hasCarrier ? 'up' : 'down'))}` : null;
  };
  return { write, linkOf };
}

t.test('addresses on one subnet share its name', async (t) => {
  const of = (agent: string, parameters: Record<string, string>) =>
    subnetOf({ sid: 'ocf:ip', agent: `ocf:heartbeat:${agent}`, parameters, definition: '' });
  t.equal(of('IPaddr2', { ip: '192.0.2.7', cidr_netmask: '24' }), '192.0.2.0/24');
  t.equal(of('IPaddr', { ip: '192.0.2.200', cidr_netmask: '255.255.255.128' }), '192.0.2.128/25');
  t.equal(of('IPaddr2', { ip: '192.0.2.7' }), '192.0.2.7/32');
  t.equal(of('IPaddr2', { ip: '192.0.2.7', cidr_netmask: '24', nic: 'bond0.7' }), '192.0.2.0/24@bond0.7');
  t.equal(of('IPv6addr', { ipv6addr: '2001:DB8:0:1::7', cidr_netmask: '64' }), '2001:db8:0:1::/64');
  t.equal(of('IPv6addr', { ipv6addr: '::ffff:c000:207' }), '::ffff:192.0.2.7/128', 'as earlier releases spell it');
  for (const wrong of [
    { ip: 'web' },
    { ip: '192.7' },
    { cidr_netmask: '33' },
    { nic: '../..' },
    { network_namespace: 'blue' },
  ])
    t.equal(of('IPaddr2', { ip: '192.0.2.7', ...wrong }), null, JSON.stringify(wrong));
  t.equal(of('Dummy', { ip: '192.0.2.7' }), null);
});

t.test('the narrowest direct route gives the interface', async (t) => {
  const { linkOf } = host(t);
  t.equal(await linkOf('192.0.2.7/32'), 'eth1 up');
  t.equal(await linkOf('192.0.3.0/24'), 'eth0 up');
  t.equal(await linkOf('192.0.2.0/24@eth0'), 'eth0 up');
  t.equal(await linkOf('2001:db8:0:1::7/128'), 'eth1 up');
  t.equal(await linkOf('198.51.100.0/24'), null, 'a router does not count');
});

t.test('an interface is remembered while it has no carrier, although its route is gone', async (t) => {
  const { write, linkOf } = host(t);
  t.equal(await linkOf('192.0.2.0/24'), 'eth1 up');
  write('sys/class/net/eth1/carrier', '0');
  write('proc/net/route', header, viaRouter, wide);
  t.equal(await linkOf('192.0.2.0/24'), 'eth1 down');
  write('sys/class/net/eth1/carrier', '1');
  t.equal(await linkOf('192.0.2.0/24'), 'eth0 up', 'the address has moved to another interface');
});

t.test('the label of an interface is no part of its name', async (t) => {
  const parameters = { ip: '192.0.2.7', cidr_netmask: '24', nic: 'eth0:0' };
  t.equal(subnetOf({ sid: 'ocf:ip', agent: 'ocf:heartbeat:IPaddr2', parameters, definition: '' }), '192.0.2.0/24@eth0');
});

t.test('of two interfaces on a subnet, the one that has the address is watched', async (t) => {
  const { write, linkOf } = host(t);
  write('proc/net/route', header, narrow.replace('eth1', 'eth0'), narrow);
  t.same(
    [await linkOf('192.0.2.0/24', ['192.0.2.7']), await linkOf('192.0.2.0/24', ['192.0.2.8'])],
    ['eth1 up', 'eth0 up'],
  );
});
