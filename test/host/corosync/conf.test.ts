import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { defaultOptions } from '../../../src/core/state/settings.js';
import {
  isDebianDefault,
  newConf,
  parseConf,
  withIds,
  withNode,
  withoutNode,
} from '../../../src/host/corosync/conf.js';
import { decodeToken, encodeToken, readClusterFiles, refuseProxmox } from '../../../src/host/corosync/setup.js';
import { decodeConf, encodeConf } from '../../../src/host/corosync/syntax.js';
import { debianDefault } from '../../fixtures/corosync/setup-machines.js';

const directory = mkdtempSync(join(tmpdir(), 'holdfast-conf-'));
t.teardown(() => rmSync(directory, { recursive: true }));

const owners = `# ours
totem {
    version: 2
    cluster_name: old   # not a comment for corosync
    interface {
        linknumber: 1
        mcastport: 7000
    }
    interface {
        mcastport: 6000
    }
}
quorum {
    provider: corosync_votequorum
    two_node: 1
}
nodelist {
    node {
        ring0_addr: fd00::1
        nodeid: 7
    }
    # the second
    node {
        name: b
        nodeid: 3
        ring0_addr: fd00::2
    }
}
`;

t.test('a change keeps all other lines of an existing file', async (t) => {
  const conf = parseConf(owners);
  t.match(conf, { clusterName: /^old/, version: 0, port: 6000 });
  t.strictSame(conf.nodes[0], { nodeId: 7, name: 'fd00::1', addresses: ['fd00::1'] });
  const more = withNode(conf, { name: 'c', addresses: ['fd00::3'] });
  t.strictSame(more.nodes.at(-1), { nodeId: 8, name: 'c', addresses: ['fd00::3'] });
  const lines = more.text.split('\n');
  const lost = owners.split('\n').filter((line) => !lines.includes(line));
  t.strictSame(lost, ['    two_node: 1'], 'corosync refuses two_node with three nodes');
  t.strictSame(withoutNode(more, 'c').nodes, conf.nodes);
  t.match(withoutNode(conf, 'fd00::1'), { version: 1, nodes: [{ name: 'b' }], text: /# the second/ });
});

/** As other tools write it, with `quorum` below `nodelist`. */
const pair = `totem {
\tversion: 2
\tconfig_version: 4
}
nodelist {
\tnode {
\t\tring1_addr: 192.0.2.1
\t\tname: a
\t\tnodeid: 1
\t}

\tnode {
\t\tring1_addr: 192.0.2.2
\t\tname: b
\t\tnodeid: 2
\t}
}
# B\xfcro
quorum {
\ttwo_node: 1
}
logging {
\ttimestamp: on
}`;

t.test('a change preserves every byte of the lines that it does not touch', async (t) => {
  const add = (file: string) =>
    encodeConf(withNode(parseConf(decodeConf(Buffer.from(file, 'latin1'))), { name: 'c', addresses: ['::3'] }).text);
  const node = '\tnode {\n\t\tnodeid: 3\n\t\tname: c\n\t\tring1_addr: ::3\n\t}\n';
  const expected = pair
    .replace('config_version: 4', 'config_version: 5')
    .replace('}\n# B', `${node}}\n# B`)
    .replace('two_node', '# two_node');
  t.equal(add(pair).toString('latin1'), expected);
  const onWindows = (text: string) => text.replaceAll('\n', '\r\n');
  t.equal(add(onWindows(pair)).toString('latin1'), onWindows(expected));
  t.match(add(pair.replace('two_node: 1', 'two_node: 0')).toString(), /\n\ttwo_node: 0\n/, 'it is off');
});

t.test('any bytes of a file survive', async (t) => {
  const bytes = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
  for (const file of [bytes, Buffer.from('B\u00fcro \u{1f4a0}'), Buffer.concat([bytes, Buffer.from('\u{1f4a0}')])]) {
    t.ok(encodeConf(decodeConf(file)).equals(file));
  }
  writeFileSync(join(directory, 'corosync.conf'), Buffer.from(pair, 'latin1'));
  const { conf } = await readClusterFiles(directory);
  if (conf === null) throw new Error('the file was not read');
  const passed = decodeToken(encodeToken({ conf, key: null, with: [1] }));
  t.equal(encodeConf(passed.conf.text).toString('latin1'), pair, 'also on the way to another node');
});

t.test('files that corosync accepts', async (t) => {
  const top = `compatibility: whitetank\n${pair}`;
  t.equal(parseConf(top).version, 4, 'a setting outside all sections');
  const later = `${pair}\ntotem: {\n cluster_name : x\n crypto_hash:none\n secauth: on\n}\nquorum {\n device {\n }\n}`;
  const read = { clusterName: 'x', version: 4, isAuthenticated: false, hasQuorumDevice: false };
  t.match(parseConf(later), read, 'a section that is repeated');
  const lists = parseConf(`${pair}\nnodelist {\n node {\n name: z\n }\n}`);
  t.strictSame(
    lists.nodes.map(({ nodeId, name }) => [nodeId, name]),
    [
      [1, 'z'],
      [2, 'b'],
    ],
    'corosync counts the nodes of every list from the start',
  );
  t.strictSame(withNode(lists, { name: 'c', addresses: ['::3'] }).nodes.slice(0, 2), lists.nodes);
  t.strictSame(withoutNode(lists, 'z').nodes, lists.nodes.slice(1));
});

t.test('nodes without an id get the one that corosync derives from their address', async (t) => {
  const udpu = (settings: string, address: string) =>
    `totem {\n transport: udpu\n ${settings}\n}\nnodelist {\n node {\n ring0_addr: ${address}\n }\n}`;
  t.equal(parseConf(udpu('', '192.0.2.1')).nodes[0]?.nodeId, 3_221_225_985);
  t.equal(parseConf(udpu('clear_node_high_bit: yes', '192.0.2.1')).nodes[0]?.nodeId, 1_073_742_337);
  const named = parseConf(udpu('', 'db1'));
  t.equal((await withIds(named, async () => '192.0.2.1')).nodes[0]?.nodeId, 3_221_225_985);
  const byItself = async (host: string) => host;
  const noId = { message: /has no nodeid/ };
  await t.rejects(withIds(named, byItself), noId, 'the host is unknown');
  await t.rejects(withIds(parseConf(udpu('', 'fd00::1')), byItself), noId);
  await t.rejects(withIds(parseConf(pair.replace('nodeid: 2', '')), byItself), noId, 'knet makes no ids');
});

t.test('refusals', async (t) => {
  const conf = parseConf(owners);
  const node = { name: 'c', addresses: ['fd00::3'] };
  t.throws(() => withNode(conf, { ...node, name: 'b' }), { code: 'HF_EXISTS' });
  t.throws(() => withNode(conf, { ...node, addresses: ['fd00::2'] }), { code: 'HF_EXISTS' });
  t.throws(() => withNode(conf, { ...node, addresses: ['fd00::3', 'fd01::3'] }), { code: 'HF_ARGUMENT' });
  t.throws(() => withoutNode(conf, 'c'), { code: 'HF_NOT_FOUND' });
  for (const [from, to] of [
    ['two_node: 1', 'expected_votes: 2'],
    ['version: 2', 'keyfile: /key'],
    ['version: 2', 'transport: udpu'],
  ] as const) {
    t.throws(() => withNode(parseConf(owners.replace(from, to)), node), { code: 'HF_CONFLICT' }, to);
  }
  const long = `totem {\n}\n#${'x'.repeat(510)}`;
  const wrong = [
    'totem { version: 2 }',
    'totem {\n} # end',
    `\ufeff${pair}`,
    pair.replace('nodeid: 1', 'nodeid: 1 # a'),
    long,
  ];
  for (const text of ['totem {', '}', 'totem {\n nonsense\n}', 'version: 2', ...wrong]) {
    t.throws(() => parseConf(text), { code: 'HF_COROSYNC' }, text);
  }
  mkdirSync(join(directory, 'usr/bin'), { recursive: true });
  t.doesNotThrow(() => refuseProxmox('pvecm add', directory));
  writeFileSync(join(directory, 'usr/bin/pvecm'), '');
  t.throws(() => refuseProxmox('pvecm add', directory), { code: 'HF_CONFLICT', message: /use 'pvecm add'/ });
});

t.test("only Debian's stock file counts as no configuration", async (t) => {
  t.ok(isDebianDefault(parseConf(debianDefault)));
  t.notOk(isDebianDefault(parseConf(owners)));
  t.notOk(
    isDebianDefault(parseConf(debianDefault.replace(/nodelist.*/s, ''))),
    'a cluster without a list uses multicast',
  );
});

t.test('corosync of a new cluster drops a lost node before the default fence-silence has passed', async (t) => {
  const nodes = ['1', '2', '3'].map((id) => ({ name: `n${id}`, addresses: [`10.0.0.${id}`] }));
  const conf = newConf('lab', nodes);
  t.match(conf, { version: 1, clusterName: 'lab', nodes: { length: 3 } });
  const numberOf = (key: string): number => Number(new RegExp(`^  ${key}: (\\d+)$`, 'm').exec(conf.text)?.[1]);
  const tokenAndConsensusMs = 2.2 * (numberOf('token') + numberOf('token_coefficient'));
  t.ok(tokenAndConsensusMs < defaultOptions.fenceSilenceS * 1_000 - 500, `${tokenAndConsensusMs} ms`);
});

t.test('a token survives line wrapping, but not truncation', async (t) => {
  const next = { conf: parseConf(owners), key: Buffer.from([0, 255, 10]), with: [3] };
  const token = encodeToken(next);
  t.strictSame(decodeToken(`${token.slice(0, 50)}\r\n  ${token.slice(50)}\n`), next);
  for (const damaged of ['', 'holdfast-', token.slice(0, -1), token.replace(/.{6}$/, 'AAAAAA')]) {
    t.throws(() => decodeToken(damaged), { code: 'HF_ARGUMENT' });
  }
});

t.test('a token of the first release can still be decoded', async (t) => {
  const token =
    'holdfast-eNp1y0EKwyAQheGrDLMOEt11ICepJQQdW2kygrENJXj3ktptdu_n8e3okgQkLKnwArsVgDfnNSYhMEe5-bUWzqNMCxOkEKJjK9WKJM9zXEtDR7XVdvQEumWOcu_HyftMoC9G9cqo31XPoDmH5g-rFezwyR8knLZhwA63WB5IV92ZW_0CCPxDjA';
  t.match(decodeToken(token), { conf: { clusterName: 'office', nodes: { length: 2 } }, with: [1, 2] });
});

t.test('a witness keeps its role through changes of the node list', async (t) => {
  const witness = { name: 'w', addresses: ['192.0.2.9'], isWitness: true } as const;
  const made = newConf('office', [{ name: 'a', addresses: ['192.0.2.1'] }, witness]);
  const { text } = withoutNode(withNode(made, { name: 'b', addresses: ['192.0.2.2'] }), 'a');
  t.strictSame(parseConf(text).nodes, [
    { nodeId: 2, ...witness },
    { nodeId: 3, name: 'b', addresses: ['192.0.2.2'] },
  ]);
});
