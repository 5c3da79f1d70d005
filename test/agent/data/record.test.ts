/** How `add`, the node checks and the log interpret the storage that each node finds. */

import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { Checks } from '../../../src/agent/checks.js';
import type { ResourceOptions } from '../../../src/control/changes/bodies.js';
import { type ChangeContext, noHosts } from '../../../src/control/changes/planned-change.js';
import { planAdd } from '../../../src/control/changes/resources.js';
import { apply } from '../../../src/core/state/apply/apply.js';
import { type Command, emptyState, type ServiceRecord } from '../../../src/core/state/cluster-state.js';
import type { DiskLocation } from '../../../src/core/state/disk-locations.js';
import { versionNeededBy } from '../../../src/core/state/needed-version.js';
import { protocolVersion } from '../../../src/core/versions.js';
import type { ResourceDriver } from '../../../src/ports/resource-driver.js';
import { commandSchema } from '../../../src/wire/schema.js';
import { noFenceDevices } from '../../fixtures/agent/no-fence-devices.js';
import { add } from '../../fixtures/core/add-resource.js';

const sid = 'vm:books';
const path = '/images/books.img';
const onRoot: DiskLocation = { path, kind: 'root', storage: 'the root file system', id: '', inode: '7' };
const onNas: DiskLocation = { path, kind: 'network', storage: 'nas:/vms', id: 'export:nas:/vms', inode: '9' };
const inSlot = (inode: string): DiskLocation => ({ path, kind: 'unknown', storage: 'the device vdb', id: '', inode });
const onSan = (id: string): DiskLocation => ({
  path,
  kind: 'device',
  storage: `LUN ${id}`,
  id: `wwid:${id}`,
  inode: '',
});
const volumeOn = (lun: string): DiskLocation => ({ ...onSan('x'), id: 'lvm:x', backends: [`wwid:${lun}`] });
const copy = (digest: string, inode = digest): DiskLocation => ({ ...onRoot, content: { digest, inode } });
const onLun: DiskLocation = { path, kind: 'local', storage: 'xfs', id: 'directory:128 1.5', inode: '128' };

class Cluster {
  readonly state = emptyState();
  /** What node1 and node2 have under the path. */
  disks: readonly (DiskLocation | null)[];
  readonly #checks = [1, 2].map((nodeId) => new Checks(this.#drivers(nodeId), async (command) => this.commit(command)));
  #nowMs = 0;
  index = 0;

  constructor(disks: readonly (DiskLocation | null)[], version = protocolVersion) {
    this.disks = disks;
    this.commit({ type: 'cluster-version', version });
    for (const nodeId of [1, 2]) {
      this.commit({ type: 'node-up', nodeId, name: `node${nodeId}`, bootId: `b${nodeId}`, fenceBoundMs: 60_000 });
    }
    this.commit(add('ocf:fs'));
  }

  commit(command: Command): void {
    t.ok(versionNeededBy(command) <= (this.state.clusterVersion ?? 2) || command.type === 'cluster-version');
    const result = apply(this.state, commandSchema.parse(command), ++this.index);
    if (!result.ok) throw new Error(result.message);
  }

  /** Adds the VM on node1, and returns the warnings. */
  async add(options: ResourceOptions = {}): Promise<string> {
    const drivers = this.#drivers(1);
    const context: ChangeContext = {
      state: this.state,
      nodeNames: ['node1', 'node2'],
      drivers,
      lrmOf: () => null,
      obstaclesOf: () => [],
      objectionTo: () => undefined,
      livesOutside: () => false,
      isWitness: () => false,
      fenceDevices: noFenceDevices,
      mayGoDown: () => null,
      selfId: 1,
      checks: new Checks(drivers),
      hosts: noHosts,
      isReal: true,
    };
    const { command, warnings } = await planAdd(context, { sid, ...options });
    this.commit(command);
    return warnings.join('\n');
  }

  change(changes: Partial<ServiceRecord>): void {
    const service = this.state.services[sid];
    if (service !== undefined) this.state.services[sid] = { ...service, uid: ++this.index, ...changes };
  }

  runOn(nodeId: number): void {
    this.change({ state: 'started', running: true, nodeId, hasRun: true, lastRun: { nodeId, uid: this.index } });
  }

  stop(): void {
    this.change({ state: 'stopped', running: false });
  }

  /** Lets the checks run, and returns what each node reports. */
  async reports(seconds = 5): Promise<string[]> {
    for (let second = 0; second < seconds; second++) {
      this.#nowMs += 1_000;
      for (const [i, checks] of this.#checks.entries()) checks.advance(this.state, i + 1, this.#nowMs);
      await setImmediate();
    }
    const reports = this.#checks.map((checks) => checks.obstacles(() => false, this.state));
    return reports.map((all) => all.map(({ text, prevents }) => `${prevents ? 'no' : 'warning'}: ${text}`).join('\n'));
  }

  #drivers(nodeId: number): ReadonlyMap<string, ResourceDriver> {
    const driver: ResourceDriver = {
      type: 'vm',
      validate: async () => undefined,
      check: async () => [],
      locateDisks: async () => new Map([[path, this.disks[nodeId - 1] ?? null]]),
      run: () => Promise.reject(new Error('nothing is run here')),
      monitorIntervalMs: async () => 10_000,
    };
    return new Map([['vm', driver]]);
  }
}

const nothing = /^$/;
const barred = /^no: its disk \/images\/books.img is not shared \(node1 has it on/;

t.test('a new VM with a local disk stays on the node that has its data', async (t) => {
  const cluster = new Cluster([onRoot, onRoot]);
  t.match(await cluster.add(), /books.img is not shared .*so it cannot fail over/);
  t.equal(cluster.state.services[sid]?.nodeId, 1);
  t.match(await cluster.reports(), [nothing, barred]);
  cluster.change({ state: 'started', running: false, nodeId: 2 });
  t.match(await cluster.reports(70), [nothing, barred], 'an assignment does not make a copy the real disk');
  cluster.change({ requires: ['ocf:fs'], nodeId: 1 });
  t.match(await cluster.reports(70), [nothing, barred], 'no resource brings a root file system along');
  cluster.change({ unsharedDisks: 'replicated' });
  t.same(await cluster.reports(), ['', '']);
});

t.test('the record follows a VM that is seen running on other storage', async (t) => {
  const cluster = new Cluster([onRoot, onRoot]);
  await cluster.add();
  await cluster.reports();
  cluster.runOn(2);
  t.match(await cluster.reports(), [/^no: .*node2 has it/, nothing], 'it was migrated with its storage');
  cluster.change({ state: 'ignored', running: false });
  await cluster.reports();
  cluster.disks = [onNas, onNas];
  cluster.runOn(2);
  t.same(await cluster.reports(), ['', ''], 'it was moved to shared storage while it was ignored');
  cluster.runOn(1);
  await cluster.reports();
  const { index } = cluster;
  await cluster.reports(130);
  t.equal(cluster.index, index, 'nothing is written while nothing changes');
  cluster.change({ state: 'stopped', running: false, nodeId: 2 });
  cluster.disks = [onNas, onRoot];
  t.match(await cluster.reports(70), [nothing, /^no: .*on nas:\/vms, and node2 on the root/], 'a lost mount');
});

t.test('the node that has made the record is compared like any other', async (t) => {
  const swaps = [
    [onSan('a'), onSan('b')],
    [onNas, onRoot],
    [onRoot, onNas],
    [inSlot('05.0'), inSlot('06.0')],
    [copy('a'), copy('b')],
  ] as const;
  for (const [own, other] of swaps) {
    const cluster = new Cluster([own, own]);
    await cluster.add();
    cluster.runOn(1);
    await cluster.reports();
    const { diskLocations } = cluster.state.services[sid] ?? {};
    cluster.disks = [other, own];
    t.match(await cluster.reports(70), [
      /^warning: .*has changed.*would not start here again.*data accept vm:books node1/,
    ]);
    cluster.stop();
    t.match(await cluster.reports(70), [
      /^no: its .* \/images\/books.img has changed.*'holdfast data accept vm:books node1'$/,
    ]);
    t.same(cluster.state.services[sid]?.diskLocations, diskLocations, 'it is still on its own data');
  }
});

t.test('copies of a backing file are compared by their content', async (t) => {
  const cluster = new Cluster([copy('a', '1'), copy('a', '2')]);
  t.equal(await cluster.add(), '');
  cluster.runOn(1);
  t.same(await cluster.reports(), ['', '']);
  cluster.disks = [copy('a', '1'), copy('', '3')];
  t.match(await cluster.reports(70), [nothing, /^no: node2 is still reading/]);
  cluster.disks = [copy('', '1'), copy('a', '2')];
  t.match(await cluster.reports(70), [nothing, /^no: node1 has not finished reading/], 'the VM commits an overlay');
  cluster.disks = [copy('b', '1'), copy('a', '2')];
  t.match(await cluster.reports(70), [nothing, /^no: its backing file .* differs from that on node1: copy it/]);
});

t.test('only its last node can say where a disk without a record is', async (t) => {
  const cluster = new Cluster([null, onSan('b')]);
  await cluster.add();
  cluster.runOn(1);
  cluster.change({ running: false, nodeId: 2 });
  t.match(await cluster.reports(70), [nothing, /^no: its last node has not recorded .*data accept vm:books node2/]);
  cluster.disks = [onSan('a'), onSan('b')];
  t.match(await cluster.reports(130), [nothing, /^no: .*node1 has it on LUN a, and node2 on LUN b/]);
});

t.test('a VM of an earlier version is protected as soon as its log is raised', async (t) => {
  const cluster = new Cluster([onRoot, onRoot], 5);
  await cluster.add({ unsharedDisks: 'warn' });
  cluster.runOn(1);
  t.match(await cluster.reports(70), [nothing, /^warning: .* is not shared .*--unshared-disks warn/]);
  cluster.commit({ type: 'cluster-version', version: 6 });
  t.match(await cluster.reports(), [nothing, barred]);
});

t.test('what an earlier version has not recorded is no evidence, and its own node adds it', async (t) => {
  const cloned = (disk: string): DiskLocation => ({ ...onSan('vg'), backends: [disk] });
  for (const [disks, recorded] of [
    [[cloned('wwid:1'), cloned('wwid:2')], [onSan('vg')]],
    [[copy('a'), copy('b')], []],
  ] as const) {
    const cluster = new Cluster(disks, 5);
    await cluster.add();
    cluster.runOn(1);
    cluster.change({ diskLocations: recorded.map((each) => ({ ...each, nodeId: 1, node: 'node1' })) });
    cluster.commit({ type: 'cluster-version', version: 6 });
    t.match(await cluster.reports(), [nothing, /^no: /]);
    t.match(cluster.state.services[sid]?.diskLocations, [disks[0]]);
  }
});

t.test('a disk without an identity keeps its VM on its node', async (t) => {
  const disks = [inSlot('05.0'), inSlot('05.0')];
  for (const options of [{}, { requires: ['ocf:fs'] }]) {
    const cluster = new Cluster(disks);
    t.match(await cluster.add(options), /^it is unknown whether its disk .* is shared .*so it cannot fail over/);
    t.equal(cluster.state.services[sid]?.nodeId, 1);
    t.match(await cluster.reports(), [nothing, /^no: it is unknown whether .*--unshared-disks replicated/]);
  }
  t.equal(await new Cluster(disks).add({ unsharedDisks: 'replicated' }), '');
});

t.test('the upgrade keeps only that record of a container which its last node has made', async (t) => {
  for (const [nodeId, kept] of [
    [1, 1],
    [2, 0],
  ] as const) {
    const cluster = new Cluster([onRoot, onRoot], 5);
    await cluster.add();
    cluster.change({ state: 'stopped', hasRun: true, nodeId });
    cluster.commit({ type: 'cluster-version', version: 6 });
    t.has(cluster.state.services[sid], { lastRun: { nodeId }, diskLocations: { length: kept } });
    t.match(
      (await cluster.reports()).map((text) => text !== ''),
      [nodeId === 2, nodeId === 1],
    );
  }
});

t.test('shared storage, and storage that another resource activates, raise no alarm', async (t) => {
  const cases = [
    [[onNas, onNas], {}],
    [[onLun, null], { requires: ['ocf:fs'] }],
    [[onLun, onRoot], { requires: ['ocf:fs'] }],
    [[onSan('a'), onSan('a')], {}],
  ] as const;
  for (const [disks, options] of cases) {
    const cluster = new Cluster(disks);
    t.equal(await cluster.add(options), '');
    t.equal(cluster.state.services[sid]?.nodeId, null);
    t.same(await cluster.reports(), ['', '']);
  }
});

t.test('a node that has lost the VM in the meantime records nothing', async (t) => {
  const cluster = new Cluster([onRoot, onRoot]);
  await cluster.add();
  const expectUid = cluster.index;
  cluster.runOn(2);
  t.throws(() => cluster.commit({ type: 'service-disks-located', sid, expectUid, diskLocations: [] }), /has changed/);
});

t.test('the record follows a volume that is moved to another LUN under a running VM, but no clone', async (t) => {
  const cluster = new Cluster([volumeOn('a'), volumeOn('a')]);
  await cluster.add();
  cluster.runOn(1);
  await cluster.reports();
  cluster.disks = [volumeOn('b'), volumeOn('b')];
  t.same(await cluster.reports(140), ['', '']);
  cluster.stop();
  cluster.disks = [volumeOn('clone'), volumeOn('b')];
  t.match(await cluster.reports(70), [/^no: .*has changed .* over wwid:b, and is now .* over wwid:clone/, nothing]);
});
