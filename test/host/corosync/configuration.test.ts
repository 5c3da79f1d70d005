/** What the keys of cmap mean. link.slow.test.ts gets them from a real corosync. */

import t from 'tap';
import { configurationOf } from '../../../src/host/corosync/configuration.js';
import type { NativeConfiguration } from '../../../src/host/os/native.js';

function read(keys: NativeConfiguration['keys'], votes: Partial<NativeConfiguration> = {}) {
  const usual = { localNodeId: 1, highestExpectedVotes: 0, deviceVotes: 0, deviceIsVoting: false, quorumFlags: 0 };
  return configurationOf({ type: 'configuration', keys, ...usual, ...votes });
}

t.test('nodes keep the order of the node list, and links their numbers', async (t) => {
  const { nodes, witnessIds, network } = read({
    'nodelist.node.10.nodeid': 3,
    'nodelist.node.10.holdfast_role': 'witness',
    'nodelist.node.2.nodeid': 7,
    'nodelist.node.2.ring0_addr': '192.0.2.7',
    'nodelist.node.2.ring2_addr': 'fd77::7',
    'nodelist.node.2.quorum_votes': 0,
    'nodelist.node.5.name': 'without-id',
  });
  t.strictSame(nodes, [
    { nodeId: 7, name: '192.0.2.7', votes: 0 },
    { nodeId: 3, name: '3', votes: 1 },
  ]);
  t.strictSame(witnessIds, [3]);
  t.strictSame(
    network?.nodes.map(({ addresses }) => addresses),
    [['192.0.2.7', '', 'fd77::7'], []],
  );
});

t.test('no fewer votes are expected than are configured', async (t) => {
  const keys = { 'nodelist.node.0.nodeid': 1, 'nodelist.node.1.nodeid': 2 };
  t.equal(read(keys, { highestExpectedVotes: 1, deviceVotes: 1 }).expectedVotes, 3);
  t.equal(read(keys, { highestExpectedVotes: 5 }).expectedVotes, 5);
});

t.test('an option counts if cmap or votequorum has it', async (t) => {
  const keys = { 'quorum.two_node': 1, 'quorum.last_man_standing': 0 };
  const [quorate, waitForAll] = [0x2, 0x4];
  t.strictSame(read(keys, { quorumFlags: quorate | waitForAll }).quorumOptions, ['two_node', 'wait_for_all']);
});

t.test('the key, and what it is used for', async (t) => {
  const usual = '/etc/corosync/authkey';
  for (const [keys, expected] of [
    [{ 'totem.key': 'k' }, ['none', '', '']],
    [{ 'totem.secauth': 'on' }, ['cipher', usual, '']],
    [{ 'totem.secauth': 'on', 'totem.crypto_cipher': 'none', 'totem.key': 'k' }, ['hash', '', 'k']],
    [{ 'totem.crypto_hash': 'sha256', 'totem.key': 'k', 'totem.keyfile': '/k' }, ['hash', '/k', '']],
  ] as const) {
    const { crypto, network } = read(keys);
    t.strictSame([crypto, network?.keyFile, network?.key], expected, JSON.stringify(keys));
  }
});
