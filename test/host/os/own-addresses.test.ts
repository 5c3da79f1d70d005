import type { NetworkInterfaceInfo } from 'node:os';
import t from 'tap';
import { interfaceOwning } from '../../../src/host/os/own-addresses.js';

function info(cidr: string): NetworkInterfaceInfo {
  const [address = ''] = cidr.split('/');
  const common = { address, cidr, netmask: '', mac: '', internal: false };
  const scopeid = address.startsWith('fe80') ? 2 : 0;
  return address.includes(':') ? { ...common, family: 'IPv6', scopeid } : { ...common, family: 'IPv4' };
}

/** In the order in which the kernel lists them. */
const interfaces = {
  eth0: [
    '192.0.2.3/24',
    '192.0.2.30/24',
    '198.51.100.3/24',
    '203.0.113.9/32',
    'fd77::30/64',
    'fd77::3/64',
    'fe80::1/64',
  ],
  'eth0:vip': ['192.0.2.31/24'],
  ens5: ['10.0.0.3/32'],
};
const list = () => Object.fromEntries(Object.entries(interfaces).map(([name, cidrs]) => [name, cidrs.map(info)]));

t.test('the first address of each subnet belongs to the host', async (t) => {
  for (const address of ['192.0.2.3', '198.51.100.3', 'fd77::3', 'FD77:0::3', 'fe80::1'])
    t.equal(interfaceOwning(address, list), 'eth0', address);
  t.equal(interfaceOwning('10.0.0.3', list), 'ens5', 'as in a cloud');
});

t.test('an address that was added beside it may float, and so may one that the host lacks', async (t) => {
  for (const address of ['192.0.2.30', '192.0.2.31', '203.0.113.9', 'fd77::30', '192.0.2.99', 'name'])
    t.equal(interfaceOwning(address, list), null, address);
});
