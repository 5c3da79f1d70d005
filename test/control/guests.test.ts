/** Any node lists the unmanaged guests of all nodes, and has each added by the node that has it. */

import t, { type Test } from 'tap';
import type { HostAccess } from '../../src/control/changes/planned-change.js';
import { HoldfastError } from '../../src/core/errors.js';
import type { Preview } from '../../src/core/explain/preview.js';
import type { ForwardedRequest, HostGuest } from '../../src/core/protocol/messages.js';
import type { ResourceDriver } from '../../src/ports/resource-driver.js';
import { checkingDrivers, domainXml, planted } from '../fixtures/configuration.js';
import { fakeVms } from '../fixtures/drivers/fake-vms.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';
import { controlOf } from '../fixtures/sim/simulated-status.js';

const guest = (name: string, isRunning = false): HostGuest => ({ sid: `vm:${name}`, title: '', isRunning });

/** The commands run on node1. Each definition names the node on which it was read. */
async function start(t: Test, guests: Readonly<Record<string, readonly HostGuest[]>>) {
  const driverOf = (node: string): ResourceDriver => ({
    ...(checkingDrivers.find(({ type }) => type === 'vm') as ResourceDriver),
    listGuests: async () => guests[node] ?? [],
    vms: {
      ...fakeVms,
      find: async (sid) => {
        if (!guests[node]?.some((each) => each.sid === sid)) throw new HoldfastError('HF_NOT_FOUND', `no ${sid} here`);
        const xml = domainXml({ disk: `/${node}` }).replace('7f3c', Buffer.from(sid).toString('hex', 3, 5));
        return { definition: xml.replace('web', sid.slice(3)), cpus: 1, memoryMiB: 64 };
      },
    },
  });
  const silent = new Set<string>();
  const forwarded: ForwardedRequest[] = [];
  const hosts: HostAccess = {
    askHosts: async () => [],
    tryChannels: async () => [],
    forward: (request) => {
      forwarded.push(request);
      const asked = cluster.world.nodes.filter(({ name }) => request.kind !== 'add' || request.node === name);
      return Promise.all(
        asked.map(async (node) => {
          if (silent.has(node.name)) return { node: node.name, answer: null };
          const { changes, nodeRecords } = controlOf(node, new Map([['vm', driverOf(node.name)]]), hosts);
          if (request.kind === 'record') return { node: node.name, answer: nodeRecords.serve(request.record) };
          return { node: node.name, answer: await changes.serve(request).catch((error: Error) => error) };
        }),
      );
    },
  };
  const cluster: ServedCluster = await ServedCluster.start(t, [driverOf('node1')], 1, { hosts });
  const sourceOf = (sid: string) => /file='\/(node\d)/.exec(cluster.world.state.services[sid]?.definition ?? '')?.[1];
  return { cluster, silent, sourceOf, forwarded };
}

t.test(
  'the list has the guests of all nodes, without managed ones, and names the nodes that are missing',
  async (t) => {
    const web = { ...guest('web', true), title: 'Shop' };
    const { cluster, silent } = await start(t, { node1: [guest('mail')], node2: [web], node3: [guest('db')] });
    const all = 'vm:db (node3, stopped)\nvm:mail (node1, stopped)\nvm:web (node2, running) Shop\n';
    t.match(await cluster.holdfast('guests'), { exitCode: 0, stdout: all });
    await cluster.holdfast('add', 'vm:mail');
    silent.add('node3');
    const { stdout, stderr } = await cluster.holdfast('guests', '--json');
    t.same(JSON.parse(stdout).guests, [{ ...web, node: 'node2' }]);
    t.match(stderr, 'the guests of node3 are unknown');
  },
);

t.test("another node's VM is added with that node's definition, under the user's name", async (t) => {
  const { cluster, sourceOf } = await start(t, { node2: [guest('web')] });
  t.match(await cluster.holdfast('add', 'vm:web', '--dry-run'), { exitCode: 0, stdout: /vm:web/ });
  t.equal(sourceOf('vm:web'), undefined);
  t.match(await cluster.holdfast('add', 'vm:web'), { exitCode: 0, stderr: /^$/ });
  t.equal(sourceOf('vm:web'), 'node2');
  await cluster.world.runFor(10_000);
  t.match(await cluster.holdfast('tasks'), { stdout: /vm:web +start on node\d +\d s +\S+/ });
  t.match(await cluster.holdfast('add', 'vm:none'), { exitCode: 1, stderr: /no vm:none here/ });
});

t.test('of several copies the running one counts, and otherwise the user has to choose', async (t) => {
  const { cluster, sourceOf } = await start(t, {
    node2: [guest('web'), guest('db')],
    node3: [guest('web', true), guest('db')],
  });
  await cluster.holdfast('add', 'vm:web');
  t.equal(sourceOf('vm:web'), 'node3');
  t.match(await cluster.holdfast('add', 'vm:db'), { exitCode: 3, stderr: /defined on node2 and node3: .*--source/ });
  t.match(await cluster.holdfast('add', 'vm:db', '--source', 'node1'), { exitCode: 1, stderr: /no vm:db here/ });
  t.equal(sourceOf('vm:db'), undefined);
  await cluster.holdfast('add', 'vm:db', '--source', 'node2');
  t.equal(sourceOf('vm:db'), 'node2');
});

t.test('without an answer the outcome is unknown, and an unreachable node is not asked', async (t) => {
  const { cluster, silent } = await start(t, { node2: [guest('web')] });
  const add = async () => (await cluster.ask('POST', '/v1/resources', { sid: 'vm:web', source: 'node2' })).body;
  silent.add('node2');
  t.match(await add(), { error: { code: 'HF_OUTCOME_UNKNOWN' } });
  cluster.world.node('node2').powerOff();
  await cluster.world.runFor(20_000);
  t.match(await add(), { error: { code: 'HF_CONFLICT', message: /node2 is unreachable/ } });
});

t.test('the node that has the guest checks the confirmation', async (t) => {
  for (const source of [{}, { source: 'node2' }]) {
    const { cluster, sourceOf } = await start(t, { node2: [guest('web')] });
    const add = (query: string) =>
      cluster.ask('POST', `/v1/resources?${query}`, { sid: 'vm:web', group: 'g', ...source });
    await cluster.holdfast('groupadd', 'g', '--nodes', 'node3', '--restricted');
    const setNodes = async (nodes: string) => {
      await cluster.holdfast('groupset', 'g', '--nodes', nodes);
      await cluster.world.runFor(2_000);
    };
    await setNodes('node2');
    const { digest } = (await add('dry-run=1')).body as Preview;
    await setNodes('node9');
    t.match(await add(`preview=${digest}`), { status: 409, body: { error: { code: 'HF_PREVIEW_OUTDATED' } } });
    t.equal(sourceOf('vm:web'), undefined);
    await setNodes('node3');
    t.match(await add(`preview=${digest}`), { status: 200 });
    t.equal(sourceOf('vm:web'), 'node2');
  }
});

t.test('no stopped copy is chosen while the guests of a node are unknown', async (t) => {
  const { cluster, silent, sourceOf } = await start(t, { node2: [guest('web')], node3: [guest('web', true)] });
  silent.add('node3');
  t.match(await cluster.holdfast('add', 'vm:web'), { exitCode: 3, stderr: /guests of node3 are unknown.*--source/ });
  t.equal(sourceOf('vm:web'), undefined);
  t.match(await cluster.holdfast('add', 'vm:none'), { exitCode: 1, stderr: /guests of node3 are unknown, and no vm/ });
});

t.test('a secret is not passed to another node while others on the network could get it', async (t) => {
  const { cluster, sourceOf, forwarded } = await start(t, { node2: [guest('web')] });
  cluster.world.configure({ crypto: 'none' });
  await cluster.world.runFor(5_000);
  const add = ['add', 'vm:web', '--probe', `command:/bin/true ${planted}`];
  for (const more of [[], ['--source', 'node2'], ['--source', 'node2', '--dry-run']])
    t.match(await cluster.holdfast(...add, ...more), { exitCode: 3, stderr: /mute secrets-unprotected/ });
  t.notMatch(JSON.stringify(forwarded), planted);
  await cluster.holdfast('mute', 'secrets-unprotected');
  await cluster.holdfast(...add);
  t.equal(sourceOf('vm:web'), 'node2');
});

t.test('a VM with an unusable name is marked, and both the list and the error say how to rename it', async (t) => {
  const { cluster } = await start(t, { node1: [guest('Windows Server 2022')] });
  const remedy = `run "virsh domrename 'Windows Server 2022' Windows-Server-2022" on its node, and add it as vm:Windows-Server-2022`;
  const { stdout } = await cluster.holdfast('guests');
  t.match(stdout, /^vm:Windows Server 2022 \(node1, stopped\)\n {2}cannot be added, because .* letters, digits/);
  t.match(stdout, remedy);
  t.match(await cluster.holdfast('add', 'vm:Windows Server 2022'), { exitCode: 2, stderr: remedy });
});
