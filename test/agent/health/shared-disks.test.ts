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
import type { ResourceDriver } from '../../../src/ports/resource-driver.js';
import { commandSchema } from '../../../src/wire/schema.js';
import { noFenceDevices } from '../../fixtures/agent/no-fence-devices.js';
import { add } from '../../fixtures/core/add-resource.js';

const sid = 'vm:books';
const path = '/images/books.img';
const onRoot: DiskLocation = { path, kind: 'root', storage: 'the root file system', id: '', inode: '7' };
const onNas: DiskLocation = { path, kind: 'network', storage: 'nas:/vms', id: 'export:nas:/vms', inode: '9' };
const onDrbd: DiskLocation = { path, kind: 'unknown', storage: 'the device drbd0', id: '', inode: '' };
const onLun: DiskLocation = { path, kind: 'local', storage: 'xfs', id: 'directory:128 1.5', inode: '128' };

class Cluster {
  readonly state = emptyState();
  /** What node1 and node2 have under the path. */
  disks: readonly (DiskLocation | null)[];
  readonly #checks = [1, 2].map((nodeId) => new Checks(this.#drivers(nodeId), async (command) => this.commit(command)));
  #nowMs = 0;
  index = 0;

  constructor(disks: readonly (DiskLocation | null)[], version = 3) {
    this.disks = disks;
    if (version > 2) this.commit({ type: 'cluster-version', version });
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
    this.change({ state: 'started', running: true, nodeId });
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

t.test('the record follows the data', async (t) => {
  const cluster = new Cluster([onRoot, onRoot]);
  await cluster.add();
  await cluster.reports();
  cluster.runOn(2);
  t.match(await cluster.reports(), [/^no: .*node2 has it/, nothing], 'it was migrated with its storage');
  cluster.disks = [onNas, onNas];
  t.same(await cluster.reports(70), ['', ''], 'the disk was moved to shared storage');
  cluster.runOn(1);
  const { index } = cluster;
  await cluster.reports(130);
  t.equal(cluster.index, index, 'a move on shared storage writes nothing');
  cluster.change({ state: 'stopped', running: false, nodeId: 2 });
  cluster.disks = [onNas, onRoot];
  t.match(await cluster.reports(70), [nothing, /^no: .*on nas:\/vms, and here it is on the root/], 'a lost mount');
});

t.test('a VM of an earlier version gets a warning, and can still fail over', async (t) => {
  const cluster = new Cluster([onRoot, onRoot], 2);
  t.match(await cluster.add(), /not shared .*another node would start it from any file of that name/);
  cluster.runOn(1);
  t.same(await cluster.reports(), ['', '']);
  cluster.commit({ type: 'cluster-version', version: 3 });
  t.match(await cluster.reports(70), [nothing, /^warning: .* is not shared .*--unshared-disks refuse/]);
});

t.test('what cannot be determined is reported as unknown', async (t) => {
  const cluster = new Cluster([onDrbd, onDrbd]);
  t.match(await cluster.add(), /^it is unknown whether its disk .* is shared/);
  t.match(await cluster.reports(), [nothing, /^warning: it is unknown whether .*--unshared-disks replicated/]);
  t.equal(await new Cluster([onDrbd, onDrbd]).add({ unsharedDisks: 'replicated' }), '');
});

t.test('shared storage, and storage that another resource activates, raise no alarm', async (t) => {
  const cases = [
    [[onNas, onNas], {}],
    [[onLun, null], { requires: ['ocf:fs'] }],
    [[onLun, onRoot], { requires: ['ocf:fs'] }],
    [[onDrbd, onDrbd], { requires: ['ocf:fs'] }],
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
