import t from 'tap';
import { sharedLinkNotes } from '../../../src/cli/doctor/migration-link.js';
import type { ClusterOptions } from '../../../src/core/state/settings.js';
import { parseConf } from '../../../src/host/corosync/conf.js';

/** The second address is on a VLAN of the first NIC. */
const nics: Readonly<Record<string, string>> = { '192.0.2.1': 'eth0', '198.51.100.1': 'eth0', '203.0.113.1': 'eth1' };

async function notes(options: Partial<ClusterOptions>, { link1 = '', sids = ['vm:1'], towards = '192.0.2.1' } = {}) {
  const node = `node {\n nodeid: 1\n name: node1\n ring0_addr: 192.0.2.1\n ${link1}\n }`;
  const corosyncConf = parseConf(`totem {\n version: 2\n cluster_name: c\n}\nnodelist {\n ${node}\n}\n`);
  return sharedLinkNotes(
    { nodes: ['node2'], sids },
    options,
    { corosyncConf, confProblem: null, neighbours: null },
    {
      addressIn: (network) => network.replace('0/24', '1'),
      addressTowards: async () => towards,
      nicsWith: async (address) => [nics[address ?? ''] ?? []].flat(),
    },
  );
}

t.test("doctor notices when migrations share corosync's only link", async (t) => {
  const shared = [['note', { text: /^live migrations share corosync's only link/, remedy: /migration-network=/ }]];
  t.match(await notes({}), shared);
  t.match(await notes({ migrationNetwork: '192.0.2.0/24' }), shared);
  t.match(await notes({ migrationNetwork: '198.51.100.0/24' }), shared, 'a VLAN has no bandwidth of its own');
  t.same(await notes({ migrationNetwork: '203.0.113.0/24' }), []);
  t.same(await notes({}, { towards: '203.0.113.1' }), [], 'the host names are in another network');
  t.same(await notes({ migrationMiBPerS: 50 }), []);
  t.same(await notes({}, { link1: 'ring1_addr: 203.0.113.1' }), []);
  t.same(await notes({}, { sids: [] }), []);
});
