import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { joinDefinition, parseVm, withXml } from '../../../../src/host/drivers/libvirt/definitions/definition.js';
import { definitionFormat } from '../../../../src/host/drivers/libvirt/definitions/file-format.js';
import { deleteSnapshot, domainStates, takeSnapshot } from '../../../fixtures/drivers/fake-libvirt.js';
import { drive, runningVm, sid, VmCluster, type VmNode, vmXml } from '../../../fixtures/drivers/vm-nodes.js';
import { putIntoPath } from '../../../fixtures/host/fake-programs.js';

const checkpoint = (name: string) => `<domaincheckpoint><name>${name}</name></domaincheckpoint>`;
const textsOn = async (node: VmNode) => (await node.check()).map(({ text }) => text);

const moves = {
  migration: (cluster: VmCluster, to: VmNode) => cluster.migrateTo(to),
  relocation: (cluster: VmCluster, to: VmNode) => cluster.stop().then(() => cluster.startOn(to)),
  async failover(cluster: VmCluster, to: VmNode) {
    const { owner } = cluster;
    await cluster.sync(owner, owner);
    owner.libvirt.end(owner.domain, domainStates.unknown);
    owner.restart();
    await cluster.startOn(to);
  },
};

for (const [name, move] of Object.entries(moves))
  t.test(`snapshots and checkpoints follow a ${name}, there and back`, async (t) => {
    const { cluster, a, b } = await runningVm(t, vmXml(), ({ owner }) => takeSnapshot(owner.domain, 'one'));
    takeSnapshot(a.domain, 'two');
    a.domain.currentSnapshot = 'one';
    a.checkpoints.push(checkpoint('full'));
    await move(cluster, b);
    t.same([b.snapshots, b.domain.currentSnapshot, b.checkpoints], [['one', 'two'], 'one', [checkpoint('full')]]);
    t.notMatch(b.domain.definition, /holdfast/);
    deleteSnapshot(b.domain, 'one');
    b.checkpoints.splice(0, 1, checkpoint('next'));
    // The first node has had no sync, and still has its old records.
    await move(cluster, a);
    await cluster.sync();
    t.same([a.snapshots, a.checkpoints], [['two'], [checkpoint('next')]]);
    t.same([b.libvirt.domains.size, await textsOn(a), await textsOn(b)], [0, [], []]);
  });

/** The definitions in a snapshot of a running VM. */
const definitionsWith = (devices: string) =>
  ['domain', 'inactiveDomain'].map((name) => `<${name}><devices>${devices}</devices></${name}>`).join('');
const builtInWatchdog = "<watchdog model='itco' action='reset'/>";

for (const [name, move] of Object.entries(moves))
  t.test(`a snapshot of a Q35 VM follows a ${name} to a libvirt that does not know its watchdog`, async (t) => {
    const { cluster, a, b } = await runningVm(t);
    const card = "<watchdog model='i6300esb' action='reset'/>";
    takeSnapshot(a.domain, 'one', definitionsWith(card + builtInWatchdog));
    await move(cluster, b);
    t.same([b.snapshots, await textsOn(b)], [['one'], []]);
    t.ok(b.domain.snapshots.get('one')?.includes(definitionsWith(card)));
  });

t.test('a snapshot keeps a built-in watchdog that the operator has configured', async (t) => {
  const { cluster, a, b } = await runningVm(t);
  b.libvirt.version = 11_003_000;
  const content = definitionsWith(builtInWatchdog.replace('reset', 'none'));
  takeSnapshot(a.domain, 'one', content);
  await moves.relocation(cluster, b);
  t.ok(b.domain.snapshots.get('one')?.includes(content));
});

t.test('snapshots are removed for a migration only if the cluster has them, and return if it fails', async (t) => {
  const { cluster, a, b } = await runningVm(t);
  takeSnapshot(a.domain, 'one');
  const { snapshots } = a.domain;
  cluster.isStalled = true;
  t.match([await cluster.migrateTo(b), a.snapshots], [{ outcome: 'running' }, ['one']], 'without quorum');
  [cluster.isStalled, cluster.room] = [false, 0];
  t.match([await cluster.migrateTo(b), a.snapshots], [{ outcome: 'running' }, ['one']], 'without room');
  t.match(await textsOn(a), [/no room for its snapshots/, /cannot be live-migrated, because it has snapshots/]);
  cluster.room = Number.POSITIVE_INFINITY;
  a.refusals.set('migrate', 'no route');
  t.match([await cluster.migrateTo(b), a.snapshots], [{ outcome: 'running' }, ['one']]);

  const clear = a.refusals.get.bind(a.refusals);
  a.refusals.get = (command) => {
    if (command === 'migrate') throw new Error(`the agent is killed with ${snapshots.size} snapshots`);
    return clear(command);
  };
  t.match((await cluster.migrateTo(b)).detail, /with 0 snapshots/);
  a.restart();
  await cluster.sync();
  t.same(a.snapshots, ['one'], 'the next agent restores them');
});

t.test('a migration loses nothing that is created while it is under way', async (t) => {
  const { cluster, a, b } = await runningVm(t);
  takeSnapshot(a.domain, 'one');
  a.checkpoints.push(checkpoint('full'));
  const all = [checkpoint('full'), checkpoint('next')];
  a.refusals.get = (command) => (command === 'migrate' ? String(a.checkpoints.push(checkpoint('next'))) : undefined);
  t.match(await cluster.migrateTo(b), { outcome: 'running' });
  t.same([a.snapshots, a.checkpoints], [['one'], all], 'if it fails');

  a.refusals.get = () => undefined;
  takeSnapshot(a.domain, 'two');
  cluster.isMigrating = true;
  await a.restart().run('monitor', a.resource('assigned'));
  t.same([a.snapshots, a.checkpoints], [['one', 'two'], all], 'if the agent restarts');

  const commit = cluster.commit.bind(cluster);
  cluster.commit = (change) => {
    commit(change);
    cluster.commit = commit;
    takeSnapshot(a.domain, 'last');
  };
  await cluster.migrateTo(b);
  t.same([b.snapshots, b.checkpoints], [['last', 'one', 'two'], all], 'during the commit');
});

t.test('what changes while a migration waits for a job is stored meanwhile', async (t) => {
  const { cluster, a, b } = await runningVm(t);
  const cancel = new AbortController();
  a.setJob('backup');
  const onProgress = (): void => {
    takeSnapshot(a.domain, 'one');
    cluster.nowMs += 60_000;
    cancel.abort();
  };
  await cluster.migrateTo(b, { cancelled: cancel.signal, onProgress });
  t.same(Object.keys(cluster.state), ['snapshots']);
});

t.test('a change that is not stored in time is stored late or archived, and never lost', async (t) => {
  const { cluster, a, b } = await runningVm(t);
  await cluster.stop();
  takeSnapshot(a.domain, 'late');
  cluster.owner = b;
  await cluster.sync(b, a, b, a);
  t.same([b.snapshots, a.libvirt.domains.size], [['late'], 0], 'the VM has not run since');
  takeSnapshot(b.domain, 'lost');
  await cluster.startOn(a);
  await cluster.sync();
  t.same(a.snapshots, ['late']);
  const [directory = ''] = /\S+\.snapshots/.exec((await textsOn(b)).join()) ?? [];
  t.match(readFileSync(join(directory, '002.xml'), 'utf8'), /<name>lost</);
});

for (const when of ['before', 'after'])
  t.test(
    `the probe before a start stores a new snapshot of a VM that is off, ${when} it has changed its node`,
    async (t) => {
      const { cluster, a, b } = await runningVm(t);
      await cluster.stop();
      takeSnapshot(a.domain, 'offline');
      if (when === 'after') {
        // Its own attempt comes too late for the log, because the start has been requested.
        [cluster.owner, cluster.isStalled] = [b, true];
        await a.sync();
        cluster.isStalled = false;
      }
      t.match(await a.driver.run('monitor', a.resource()), { outcome: 'stopped' });
      await cluster.startOn(b);
      t.same(b.snapshots, ['offline']);
    },
  );

const withMemory = (xml: string, memoryMiB: number) =>
  xml.replace(/<memory.*?<\/memory>/, `<memory unit='MiB'>${memoryMiB}</memory>`);

const shrinkings = {
  async virsh(cluster: VmCluster, { libvirt, domain }: VmNode) {
    libvirt.define(withMemory(domain.definition, 256));
    await cluster.sync(cluster.owner);
  },
  async 'virsh, and found by a monitor'(cluster: VmCluster, node: VmNode) {
    node.libvirt.define(withMemory(node.domain.definition, 256));
    cluster.commit(await node.driver.run('monitor', node.resource()));
  },
  async apply(cluster: VmCluster) {
    const text = withMemory(definitionFormat.write(cluster.definition, () => '').text, 256);
    cluster.commit(definitionFormat.read({ text, variables: null }, cluster.definition, true));
    cluster.definedIndex = cluster.index;
  },
};

for (const [how, shrink] of Object.entries(shrinkings))
  t.test(`a running VM that is shrunk with ${how} counts with its old size until it has stopped`, async (t) => {
    const { cluster, a } = await runningVm(t, withMemory(vmXml(), 8_192));
    const counted = () => definitionFormat.sizeOf(cluster.definition).memoryMiB;
    await shrink(cluster, a);
    t.match(cluster.definition, '>256</memory>');
    t.equal(counted(), 8_192, 'at once');
    await cluster.sync();
    t.equal(counted(), 8_192);
    await cluster.stop();
    t.equal(counted(), 256);
  });

t.test('a VM that does not run counts with its new size at once, even if its node is down', async (t) => {
  const { cluster } = await runningVm(t, withMemory(vmXml(), 8_192));
  const text = withMemory(definitionFormat.write(cluster.definition, () => '').text, 256);
  t.equal(definitionFormat.read({ text, variables: null }, cluster.definition, false).memoryMiB, 256);
});

t.test('a start drops the checkpoints whose bitmaps a crash has lost, and no others', async (t) => {
  const disk =
    "<disk type='file' device='disk'><driver type='qcow2'/><source file='/b.img'/><target dev='vdb'/></disk>";
  const { cluster, a, b } = await runningVm(t, vmXml(disk));
  const on = (dev: string, name: string) =>
    checkpoint(name).replace('</d', `<disks><disk name='${dev}' checkpoint='bitmap' bitmap='${name}'/></disks></d`);
  const kept = [on('vdb', 'in-base'), on('vdb', 'in-use'), on('vda', 'unknown')];
  a.checkpoints.push(...kept, on('vdb', 'lost'));
  // As QEMU 7.2 prints it, without the other fields.
  const image = (name: string) => ({
    format: 'qcow2',
    'format-specific': { data: { bitmaps: [{ flags: ['in-use', 'auto'], name }] } },
  });
  const put = putIntoPath(t);
  put('qemu-img', 'exit 1');
  await moves.failover(cluster, b);
  t.equal(b.checkpoints.length, 4, 'in doubt');
  put('qemu-img', `echo '[{"format": "qcow2", "details": {}}]'`);
  await moves.failover(cluster, a);
  await moves.failover(cluster, b);
  t.equal(b.checkpoints.length, 4, 'its output is not understood');
  put('qemu-img', `echo '${JSON.stringify([image('in-use'), image('in-base'), { format: 'raw' }])}'`);
  await moves.failover(cluster, a);
  t.same(a.checkpoints, kept);
  await cluster.sync();
  await cluster.migrateTo(b);
  t.same(b.checkpoints, kept);
});

t.test("so it does if the disk is a pool's volume", async (t) => {
  const disk =
    "<disk type='volume' device='disk'><driver type='qcow2'/><source pool='vms' volume='b'/><target dev='vdb'/></disk>";
  const pool = "<poolstate><pool type='dir'><target><path>/srv</path></target></pool></poolstate>";
  const { cluster, a, b } = await runningVm(t, vmXml(disk), ({ nodes }) => {
    for (const node of nodes) node.write('/run/libvirt/storage/vms.xml', pool);
  });
  a.checkpoints.push(
    checkpoint('lost').replace('</d', "<disks><disk name='vdb' checkpoint='bitmap' bitmap='lost'/></disks></d"),
  );
  putIntoPath(t)('qemu-img', `echo '[{"format": "qcow2", "format-specific": {"data": {}}}]'`);
  await moves.failover(cluster, b);
  t.same([cluster.isRunning, b.checkpoints], [true, []]);
});

t.test('a node that returns brings back no snapshot that the VM no longer has', async (t) => {
  const { cluster, a, b } = await runningVm(t);
  takeSnapshot(a.domain, 'deleted');
  await moves.failover(cluster, b);
  deleteSnapshot(b.domain, 'deleted');
  await moves.relocation(cluster, a);
  await cluster.sync();
  t.same([a.snapshots, cluster.state, await textsOn(a)], [[], {}, []]);
});

t.test('a node without the records never deletes those of the cluster', async (t) => {
  const { cluster, a, b } = await runningVm(t, vmXml(), ({ owner }) => takeSnapshot(owner.domain, 'one'));
  await cluster.stop();
  a.libvirt.undefine(a.domain);
  await cluster.sync();
  await cluster.startOn(a);
  t.same(a.snapshots, ['one'], 'after it was undefined');
  await cluster.stop();
  b.libvirt.refusesSnapshots = true;
  t.match(await cluster.startOn(b), { outcome: 'running' }, 'metadata holds up no start');
  await cluster.sync();
  t.match(await textsOn(b), [/its snapshots cannot be restored on this node/]);
  takeSnapshot(b.domain, 'new');
  b.libvirt.refusesSnapshots = false;
  await cluster.sync();
  t.same([b.snapshots, b.domain.currentSnapshot, await textsOn(b)], [['new', 'one'], 'new', []]);
});

t.test('the records of a transient VM are written again when it is defined', async (t) => {
  const { cluster, a } = await runningVm(t, vmXml(), ({ owner }) => takeSnapshot(owner.domain, 'one'));
  a.checkpoints.push(checkpoint('full'));
  a.libvirt.undefine(a.domain);
  await cluster.sync(a);
  await cluster.sync(a);
  t.same([a.domain.isPersistent, [...a.libvirt.unwritten], a.commands.includes('checkpoint-create')], [true, [], true]);
  t.same([a.snapshots, a.checkpoints], [['one'], [checkpoint('full')]]);
});

t.test('a new snapshot stays while the older ones cannot be restored', async (t) => {
  const { cluster, a, b } = await runningVm(t, vmXml(), ({ owner }) => takeSnapshot(owner.domain, 'one'));
  await moves.failover(cluster, b);
  takeSnapshot(b.domain, 'two');
  await cluster.sync(b, b);
  a.libvirt.refusesSnapshots = true;
  await moves.relocation(cluster, a);
  takeSnapshot(a.domain, 'new');
  await cluster.sync();
  t.same(a.snapshots, ['new']);
});

t.test('a snapshot stays if its commit is slow after many others, or if a file is applied meanwhile', async (t) => {
  const { cluster, a } = await runningVm(t);
  for (let count = 0; count < 7; count++) {
    takeSnapshot(a.domain, `old${count}`);
    await cluster.sync(a, a);
    deleteSnapshot(a.domain, `old${count}`);
    await cluster.sync(a, a);
  }
  takeSnapshot(a.domain, 'slow');
  cluster.isStalled = true;
  await cluster.sync(a, a);
  cluster.isStalled = false;
  await cluster.sync();
  t.same(a.snapshots, ['slow']);
  takeSnapshot(a.domain, 'applied');
  cluster.definedIndex = ++cluster.index;
  await cluster.sync();
  t.same([a.snapshots, await textsOn(a)], [['applied', 'slow'], []]);
});

t.test('an edit right after an addition counts', async (t) => {
  const cluster = new VmCluster(t);
  const [a] = cluster.nodes;
  takeSnapshot(a.libvirt.define(vmXml()), 'one');
  await cluster.add();
  const edited = vmXml().replace('1024', '4096');
  deleteSnapshot(a.libvirt.define(edited), 'one');
  await a.sync();
  t.same([cluster.definition, a.snapshots, await textsOn(a)], [edited, [], []]);
});

t.test('UEFI variables do not follow a change to firmware that cannot read them', async (t) => {
  const xmlWith = (loader: string) => vmXml('', `<os><loader type='pflash'>/usr/share/OVMF/${loader}</loader></os>`);
  const definition = joinDefinition({ xml: xmlWith('OVMF_CODE.fd'), state: { variables: 'QUJD' } });
  const vm = parseVm({ sid, agent: '', parameters: {}, definition });
  t.match(vm.domain.needs, [{ problem: /OVMF_CODE_4M\.fd/ }]);
  t.same(withXml(vm, xmlWith('OVMF_CODE.secboot.fd')).cluster.state, { variables: 'QUJD' });
  t.same(withXml(vm, xmlWith('OVMF_CODE_4M.fd')).cluster.state, {});
  const applied = definitionFormat.read({ text: xmlWith('OVMF_CODE_4M.fd'), variables: null }, definition);
  t.equal(applied.definition, xmlWith('OVMF_CODE_4M.fd'), 'in a file');
});

// ---- seeds ----

const file = '/srv/seed.img';
const formats = { iso: ['cidata', 32_808], vfat: ['CIDATA', 43], 'config drive': ['config-2', 32_808] } as const;

function image([label, at]: readonly [string, number], data: string | Buffer): Buffer {
  const head = Buffer.alloc(40_000);
  head.write(label.padEnd(at === 43 ? 11 : 32), at);
  return Buffer.concat([head, Buffer.from(data)]);
}

function seedOn({ root }: VmNode): string | null {
  return existsSync(join(root, file)) ? readFileSync(join(root, file), 'latin1').slice(40_000) : null;
}

for (const [name, format] of Object.entries(formats))
  t.test(`a seed is on every node, and follows its changes (${name})`, async (t) => {
    const { cluster, a, b } = await runningVm(t, vmXml(drive(file)), ({ owner }) =>
      owner.write(file, image(format, 'secret')),
    );
    t.same([seedOn(b), await textsOn(b)], ['secret', []]);
    a.write(file, image(format, 'changed'));
    await cluster.sync();
    t.equal(seedOn(b), 'changed');
    for (const { root } of [a, b]) rmSync(join(root, file));
    await cluster.sync(a);
    await moves.relocation(cluster, b);
    t.same([seedOn(a), seedOn(b)], ['changed', 'changed'], 'a missing file is restored');
    t.notMatch(JSON.stringify(definitionFormat.write(cluster.definition, () => '')), /holdfast:/);
  });

t.test("a seed gets a directory of its own among libvirt's images", async (t) => {
  const own = '/var/lib/libvirt/images/db/seed.img';
  const { b } = await runningVm(t, vmXml(drive(own)), ({ nodes }) => {
    nodes[0].write(own, image(formats.iso, 'secret'));
    nodes[1].write('/var/lib/libvirt/images/other.img', '');
  });
  t.same([existsSync(join(b.root, own)), await textsOn(b)], [true, []]);
});

t.test('a VM that is built again under its name replaces the seed of its predecessor', async (t) => {
  const { cluster, a, b } = await runningVm(t, vmXml(drive(file)), ({ owner }) =>
    owner.write(file, image(formats.iso, 'first')),
  );
  await cluster.stop();
  for (const { driver } of [a, b]) driver.vms.definitions.retain(new Set());
  a.write(file, image(formats.iso, 'second'));
  await cluster.add();
  await cluster.sync();
  t.same([seedOn(a), seedOn(b), await textsOn(b)], ['second', 'second', []]);
});

t.test('a seed never replaces the file of another VM, and holds up no start', async (t) => {
  const { cluster, a, b } = await runningVm(t, vmXml(drive(file)), ({ nodes }) => {
    nodes[0].write(file, image(formats.iso, 'own'));
    nodes[1].write(file, image(formats.iso, 'other'));
  });
  t.match(await b.check(), [{ text: /differs from its cloud-init seed/, effect: 'unsafe' }]);
  await moves.relocation(cluster, b);
  await cluster.sync();
  t.same([seedOn(a), seedOn(b)], ['own', 'other']);
  rmSync(join(a.root, 'srv'), { recursive: true });
  await cluster.sync();
  t.match(await a.check(), [
    { text: /seed cannot be restored on this node.*srv does not exist: create or mount it/, effect: 'unsafe' },
  ]);
  t.match(await moves.relocation(cluster, a), { outcome: 'running' });
  t.match(await textsOn(a), [/seed cannot be restored on this node/]);
});

for (const [name, move] of Object.entries(moves))
  t.test(`a file that has replaced the seed on another node is not stored after a ${name}`, async (t) => {
    const { cluster, a, b } = await runningVm(t, vmXml(drive(file)), ({ owner }) =>
      owner.write(file, image(formats.iso, 'own')),
    );
    b.write(file, image(formats.iso, 'other'));
    await move(cluster, b);
    await cluster.sync();
    t.same([seedOn(a), seedOn(b)], ['own', 'other']);
    t.match(await textsOn(b), [/differs from its cloud-init seed/]);
  });

t.test('what is no seed, or too large, stays on its node and is named', async (t) => {
  const { cluster, a, b } = await runningVm(t, vmXml(drive(file)), ({ owner }) =>
    owner.write(file, image(['Debian 13', 32_808], '')),
  );
  t.equal(seedOn(b), null);
  t.match(await b.check(), [
    { text: /medium \/srv\/seed.img in its drive sda is missing/, effect: 'starts-incomplete' },
  ]);
  a.write(file, image(formats.iso, randomBytes(100_000)));
  await cluster.sync();
  t.same([seedOn(b), cluster.state], [null, {}]);
  t.match(await textsOn(a), [/no room for its cloud-init seed/]);
  a.libvirt.onCreate = (domain) => {
    domain.live = vmXml();
  };
  await moves.relocation(cluster, a);
  t.match(a.warnings, [`${sid} has started without the medium ${file}`]);
});
