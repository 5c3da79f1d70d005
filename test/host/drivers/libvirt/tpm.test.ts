/** TPM state between real files on two nodes and the real cluster state. */

import { randomBytes } from 'node:crypto';
import {
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { planMove } from '../../../../src/control/changes/nodes.js';
import { type ChangeContext, noHosts } from '../../../../src/control/changes/planned-change.js';
import { planAdd } from '../../../../src/control/changes/resources.js';
import { withTpmOn } from '../../../../src/control/changes/tpm.js';
import { digestOf } from '../../../../src/control/configuration/configuration-planner.js';
import { resourceTable } from '../../../../src/control/configuration/export.js';
import { assert } from '../../../../src/core/errors.js';
import { apply } from '../../../../src/core/state/apply/apply.js';
import { type Command, limits } from '../../../../src/core/state/cluster-state.js';
import { hasRoomForTpm } from '../../../../src/core/state/settings-size.js';
import { tpmClaimUidOf, tpmSourceOf } from '../../../../src/core/state/tpm.js';
import { Libvirt } from '../../../../src/host/drivers/libvirt/libvirt.js';
import { VmDriver } from '../../../../src/host/drivers/libvirt/vm-driver.js';
import { type CommandRunner, runChild } from '../../../../src/host/os/process.js';
import type { ResourceDefinition } from '../../../../src/ports/resource-driver.js';
import { add } from '../../../fixtures/core/add-resource.js';
import { nodeUp } from '../../../fixtures/core/service-commands.js';
import { stateWith } from '../../../fixtures/core/stored-log.js';
import { FakeLibvirt } from '../../../fixtures/drivers/fake-libvirt.js';
import { busTo } from '../../../fixtures/drivers/libvirt-bus.js';

const sid = 'vm:web';
const uuid = '11111111-2222-3333-4444-555555555555';
const definition = `<domain type='kvm'><name>web</name><uuid>${uuid}</uuid><memory>1024</memory><devices><tpm><backend type='emulator' version='2.0'/></tpm></devices></domain>`;

/** The tests poll themselves. */
const neverMs = 2 ** 30;

class Cluster {
  readonly state = stateWith(nodeUp(1), nodeUp(2), add(sid, { definition }));
  index = 10;
  nowMs = 0;

  get service() {
    const service = this.state.services[sid];
    assert(service !== undefined, 'the VM is gone');
    return service;
  }

  commit(command: Command): void {
    const result = apply(this.state, command, ++this.index);
    if (!result.ok) throw new Error(result.message);
  }
}

class Node {
  readonly connect: () => void;
  readonly driver: VmDriver;
  readonly libvirt = new Libvirt(busTo(new FakeLibvirt()));
  readonly file: string;
  readonly archive: string;
  readonly warnings: string[] = [];
  /** All that other users could see of its programs. */
  commandLines = '';
  accesses = 0;
  fileSystem = 'xfs';
  isIsolated = false;
  readonly #cluster: Cluster;
  readonly #id: number;

  constructor(cluster: Cluster, nodeId: number, root: string) {
    this.#cluster = cluster;
    this.#id = nodeId;
    this.file = join(root, 'var/lib/libvirt/swtpm', uuid, 'tpm2/tpm2-00.permall');
    this.archive = join(root, 'state/web.tpm');
    const run: CommandRunner = async (name, request) => {
      this.commandLines += JSON.stringify([request.args, request.environment]);
      if (name === 'tpm') this.accesses++;
      const end = await runChild(name, request);
      return name === 'tpm' ? { ...end, stdout: end.stdout.replace(/.*/, this.fileSystem) } : end;
    };
    this.driver = new VmDriver(this.libvirt, {
      migrateUri: () => '',
      root,
      run,
      stateDirectory: join(root, 'state'),
      nowMs: () => cluster.nowMs,
      warn: (text) => this.warnings.push(text),
      times: { pollMs: 1 },
    });
    this.connect = () =>
      this.driver.vms.definitions.tpm.connect(
        {
          hasRoom: (_, data) => hasRoomForTpm(cluster.state, sid, data),
          put: async (_, state, claimUid) => {
            if (this.isIsolated) throw new Error('there is no quorum');
            cluster.commit({ type: 'service-tpm-changed', sid, tpm: { ...state, nodeId }, claimUid });
          },
        },
        neverMs,
      );
    // Releases before 0.3.0 stored no state.
    if (cluster.state.clusterVersion !== 3) this.connect();
  }

  get resource(): ResourceDefinition {
    const { service, index } = this.#cluster;
    const role = service.state === 'ignored' ? 'unowned' : service.nodeId === this.#id ? 'owner' : 'other';
    const isTpmSource = tpmSourceOf(service) === this.#id;
    const isAssigned = role === 'owner' && service.state !== 'stopped';
    const tpmClaimUid = tpmClaimUidOf(service, this.#id);
    return {
      ...service,
      place: isAssigned ? 'assigned' : 'nowhere',
      custody: { role, index, ranElsewhereIndex: 0, lateEdit: 'store', isTpmSource, tpmClaimUid },
    };
  }

  /** Only what adding and moving a VM use. */
  get context(): ChangeContext {
    return {
      state: this.#cluster.state,
      selfId: this.#id,
      nodeNames: ['node1', 'node2'],
      drivers: new Map([['vm', this.driver]]),
      checks: { of: async () => [], locateDisks: async () => null },
      lrmOf: () => ({ canRun: true, mode: 'active', migratesLive: ['vm'] }),
      obstaclesOf: () => [],
      objectionTo: () => undefined,
      isWitness: () => false,
      hosts: noHosts,
    } as unknown as ChangeContext;
  }

  get content(): Buffer {
    return readFileSync(this.file);
  }

  get kept(): Buffer[] {
    return readdirSync(this.archive).map((name) => readFileSync(join(this.archive, name)));
  }

  /** Writes a new state as swtpm does. */
  async change(size = 600): Promise<Buffer> {
    // The clock of file times is coarse.
    await sleep(12);
    const bytes = randomBytes(size);
    bytes.writeUInt32BE(size, 6);
    mkdirSync(dirname(this.file), { recursive: true });
    writeFileSync(`${this.file}.tmp`, bytes);
    renameSync(`${this.file}.tmp`, this.file);
    return bytes;
  }

  async sync(): Promise<void> {
    await this.driver.vms.definitions.sync(this.resource);
    await this.driver.vms.definitions.tpm.poll();
  }

  assign(state: 'started' | 'stopped' | 'ignored' | 'request_stop'): void {
    const cluster = this.#cluster;
    cluster.state.services[sid] = { ...cluster.service, state, nodeId: this.#id, uid: ++cluster.index };
  }

  async start(isReported = true): Promise<string> {
    this.assign('started');
    const { outcome } = await this.driver.run('start', this.resource);
    if (isReported) this.#cluster.commit({ type: 'service-running', sid, uid: this.#cluster.service.uid });
    await this.sync();
    return outcome;
  }

  /** Runs the VM behind the cluster's back. */
  async startByHand(): Promise<void> {
    await this.libvirt.start(await this.libvirt.define(definition), false);
  }

  async stop(): Promise<void> {
    await this.driver.run('stop', this.resource, 20);
    this.assign('stopped');
  }
}

/** The VM runs on `a`. */
async function start(t: Test, version = 4) {
  const root = t.testdir({ a: {}, b: {} });
  const cluster = new Cluster();
  cluster.commit({ type: 'cluster-version', version });
  const [a, b] = [new Node(cluster, 1, join(root, 'a')), new Node(cluster, 2, join(root, 'b'))];
  const first = await a.change();
  await a.start();
  a.warnings.length = 0;
  return { cluster, a, b, first };
}

t.test('a relocation carries the last change, and keeps what it replaces', async (t) => {
  const { cluster, a, b } = await start(t);
  const [old, last] = [await b.change(), await a.change()];
  await a.stop();
  await b.start();
  t.same([b.content, b.kept], [last, [old]]);
  t.same(
    [b.file, b.archive].map((path) => statSync(path).mode & 0o77),
    [0, 0],
  );
  const table = resourceTable(cluster.state, cluster.service, new Map([['vm', b.driver]]), (_, secret) => secret);
  t.equal(table.node, 'node2', 'an export says where the state is');
  for (const secret of [last.toString('base64'), cluster.service.tpm?.data ?? ''])
    t.notOk((b.commandLines + JSON.stringify(table)).includes(secret));
});

t.test('a change that missed a failover is archived, and never replaces a later run', async (t) => {
  const { cluster, a, b } = await start(t);
  const stored = await a.change();
  await a.sync();
  const missed = await a.change();
  await b.start();
  t.same(b.content, stored);
  const { tpm } = cluster.service;
  await a.driver.vms.definitions.tpm.poll();
  t.equal(cluster.service.tpm, tpm);
  await a.driver.run('stop', a.resource, 0);
  await a.sync();
  t.same(a.kept, [missed]);
});

t.test('a restart keeps an unstored change, even before a probe has succeeded', async (t) => {
  const { a, b } = await start(t);
  await a.stop();
  await b.start(false);
  b.isIsolated = true;
  const last = await b.change();
  await b.stop();
  await b.start(false);
  t.same(b.content, last);
});

t.test('a deleted or truncated file is restored, not stored', async (t) => {
  const { a, first } = await start(t);
  for (const damage of [
    () => rmSync(dirname(a.file), { recursive: true }),
    () => writeFileSync(a.file, first.subarray(0, 99)),
  ]) {
    damage();
    await a.stop();
    await a.start();
    t.same(a.content, first);
  }
});

t.test("a file on shared storage is not replaced, but the cluster's state is kept", async (t) => {
  const { b, first } = await start(t);
  b.fileSystem = 'nfs';
  const newer = await b.change();
  await b.start();
  t.same([b.content, b.kept], [newer, [first]]);
  t.match(b.warnings, [/which differs, was archived/]);
});

t.test("a source that returns with another file keeps the cluster's state", async (t) => {
  const { cluster, first } = await start(t);
  const restored = new Node(cluster, 1, join(t.testdirName, 'restored'));
  await restored.change();
  await restored.sync();
  t.same(restored.kept, [first]);
});

t.test('a file that cannot be archived is renamed', async (t) => {
  const { b, first } = await start(t);
  const old = await b.change();
  mkdirSync(dirname(b.archive));
  writeFileSync(b.archive, '');
  t.same([await b.start(), b.content, readFileSync(`${b.file}.~1~`)], ['running', first, old]);
});

for (const [version, outcome] of [
  [3, 'running'],
  [4, 'unable'],
] as const) {
  t.test(`an unreadable file prevents a start only if there is a state to place: version ${version}`, async (t) => {
    const { a, b } = await start(t, version);
    await b.change();
    // Links are not followed, and a loop fails `stat` as an I/O error does.
    for (const target of [a.file, b.file]) {
      rmSync(dirname(b.file), { recursive: true });
      mkdirSync(dirname(b.file));
      symlinkSync(target, b.file);
      t.equal(await b.start(false), outcome);
    }
  });
}

t.test('after an upgrade, the state of a stopped VM comes from its last node, and reaches its owner', async (t) => {
  const { cluster, a, b, first } = await start(t, 3);
  await a.stop();
  await b.change();
  b.assign('stopped');
  t.ok(b.driver.vms.definitions.tpm.isUnstored(b.resource));
  cluster.commit({ type: 'cluster-version', version: 5 });
  for (const node of [a, b]) node.connect();
  for (const node of [b, a, b]) await node.sync();
  t.same(b.content, first);
});

t.test('a start without a stored state warns, and the original outlasts many moves', async (t) => {
  const { cluster, a, b, first } = await start(t, 3);
  await a.stop();
  t.equal(await b.start(), 'running');
  t.match(b.warnings, [/the cluster has none from its last run/]);
  cluster.commit({ type: 'cluster-version', version: 5 });
  for (const node of [a, b]) node.connect();
  for (let move = 0; move < 20; move++) {
    await a.sync();
    await a.change();
  }
  t.same([a.kept.length, a.kept[0]], [17, first]);
});

t.test('an idle TPM costs nothing, and a busy one does not flood the log', async (t) => {
  const { cluster, a } = await start(t);
  await a.sync();
  const [{ index }, { commandLines }] = [cluster, a];
  await a.sync();
  t.same([cluster.index, a.commandLines], [index, commandLines]);
  for (let count = 0; count < 25; count++) {
    await a.change();
    await a.sync();
  }
  t.equal(cluster.index - index, 19);
  cluster.nowMs += 30_000;
  await a.sync();
  t.equal(cluster.index - index, 20);
});

t.test('a state that is too large is reported once, and keeps the VM from being relocated', async (t) => {
  const { cluster, a, b, first } = await start(t);
  const warningsOf = (kind: 'migrate' | 'relocate') => planMove(a.context, sid, 'node2', kind).warnings.join();
  t.notMatch(warningsOf('relocate'), /TPM/);
  const { index } = cluster;
  for (let count = 0; count < 3; count++) {
    await a.change(60_000);
    await a.sync();
  }
  t.same([a.warnings.length, cluster.index - index], [1, 1]);
  t.match(a.driver.vms.definitions.tpm.findings(sid), [{ text: /too large/, effect: 'unsafe' }]);
  t.match(warningsOf('relocate'), /TPM state is not stored/);
  t.notMatch(warningsOf('migrate'), /TPM/);
  const unstored = async () => (await a.driver.vms.definitions.sync(a.resource)).unstored ?? null;
  const report = async () =>
    cluster.commit({ type: 'service-unstored', sid, expectUid: 0, nodeId: 1, part: await unstored() });
  await report();
  t.throws(() => warningsOf('relocate'), { code: 'HF_CONFLICT', message: /only node1 has the newest TPM state/ });
  t.notMatch(warningsOf('migrate'), /TPM/);
  a.fileSystem = 'nfs';
  await a.stop();
  await report();
  t.same(
    [a.driver.vms.definitions.tpm.findings(sid), warningsOf('relocate')],
    [[], ''],
    'shared storage is the remedy',
  );
  await b.start();
  t.match(b.warnings, [/starts with an older TPM state/]);
  t.same([b.content, cluster.service.tpm?.isOutdated], [first, undefined]);
});

t.test('a stop warns if it cannot store the last change', async (t) => {
  const { a } = await start(t);
  a.isIsolated = true;
  await a.change();
  await a.stop();
  t.match(a.warnings, [/on this node only/]);
});

t.test('TPM state leaves room for edits', async (t) => {
  const { cluster } = await start(t);
  cluster.commit(add('vm:big', { definition: 'x'.repeat(0.75 * limits.settingsSize) }));
  const tpm = { id: 'a', data: 'x'.repeat(2_000), nodeId: 1 };
  t.throws(() => cluster.commit({ type: 'service-tpm-changed', sid, tpm, claimUid: null }), /no room/);
  cluster.commit({ type: 'batch', parts: [{ ...add('vm:new', { definition }), tpm }] });
  t.same(cluster.state.services['vm:new']?.tpm, { ...tpm, data: '' });
});

for (const state of ['ignored', 'request_stop', 'stopped'] as const) {
  t.test(`a run by hand on another node counts unless it is a duplicate: ${state}`, async (t) => {
    const { a, b, first } = await start(t);
    await a.stop();
    (state === 'request_stop' ? b : a).assign(state);
    await b.startByHand();
    const last = await b.change();
    await (state === 'request_stop' ? b.stop() : b.sync());
    await a.start();
    t.same(a.content, state === 'stopped' ? first : last);
  });
}

t.test('an assignment alone does not make a node the source', async (t) => {
  const { cluster, b } = await start(t);
  const { uid, tpm: stored } = cluster.service;
  b.assign('started');
  const tpm = { id: 'a', data: 'old', nodeId: 2 };
  for (const claimUid of [null, uid])
    t.throws(() => cluster.commit({ type: 'service-tpm-changed', sid, tpm, claimUid }), /another node/);
  await b.libvirt.define(definition);
  await b.change();
  await b.stop();
  t.equal(cluster.service.tpm, stored);
});

for (const isRecorded of [true, false]) {
  t.test(`a new owner's old file is not stored, ${isRecorded ? 'with' : 'without'} a known source`, async (t) => {
    const { cluster, a, b } = await start(t);
    delete cluster.state.services[sid];
    const command = { ...add(sid, { definition }), nodeId: 1 };
    const { added, warnings } = withTpmOn(b.driver, command, 1);
    t.match(warnings, [/TPM state is not stored/]);
    cluster.commit(isRecorded ? added : command);
    await b.change();
    b.assign('stopped');
    await b.sync();
    t.notOk(cluster.service.tpm?.data);
    const last = await a.change();
    await a.sync();
    await b.start();
    t.same([b.content.equals(last), b.warnings.length], isRecorded ? [true, 0] : [false, 1]);
  });
}

for (const [size, warning] of [
  [600, /^$/],
  [60_000, /keep that key/],
] as const) {
  t.test(`add stores the state, or warns and starts the VM here: ${size} bytes`, async (t) => {
    const { cluster, a } = await start(t);
    delete cluster.state.services[sid];
    await a.change(size);
    const { command, warnings } = await planAdd(a.context, { sid });
    t.match(warnings.filter((text) => text.includes('TPM state')).join(), warning);
    cluster.commit(command);
    const { nodeId, tpm } = cluster.service;
    t.same([nodeId, tpm?.nodeId], [tpm?.data ? null : 1, 1]);
  });
}

t.test('a node reads few files at once, and none during the sync of a VM that it does not own', async (t) => {
  const { b } = await start(t);
  const { definitions } = b.driver.vms;
  for (let count = 0; count < 6; count++) await definitions.sync({ ...b.resource, sid: `vm:${count}` });
  t.equal(b.accesses, 0);
  await Promise.all([definitions.tpm.poll(), definitions.tpm.poll()]);
  t.equal(b.accesses, 4);
  await definitions.tpm.poll();
  t.equal(b.accesses, 6);
});

t.test("a guest's write does not invalidate the preview of an apply", async (t) => {
  const digest = (data: string, comment: string) =>
    digestOf({ type: 'batch', parts: [{ ...add(sid, { comment }), tpm: { id: 'a', data, nodeId: 1 } }] });
  t.equal(digest('old', ''), digest('new', ''));
  t.not(digest('old', ''), digest('old', 'edited'));
});
