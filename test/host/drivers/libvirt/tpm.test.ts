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
import { resourceTable } from '../../../../src/control/configuration/export.js';
import { assert } from '../../../../src/core/errors.js';
import { apply } from '../../../../src/core/state/apply/apply.js';
import type { Command } from '../../../../src/core/state/cluster-state.js';
import { storesTpm, versionNeededBy } from '../../../../src/core/state/needed-version.js';
import { tpmSourceOf } from '../../../../src/core/state/tpm.js';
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
  readonly driver: VmDriver;
  readonly file: string;
  readonly archive: string;
  readonly warnings: string[] = [];
  /** All that other users could see of its programs. */
  commandLines = '';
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
      const end = await runChild(name, request);
      return name === 'tpm' ? { ...end, stdout: end.stdout.replace(/.*/, this.fileSystem) } : end;
    };
    this.driver = new VmDriver(new Libvirt(busTo(new FakeLibvirt())), {
      migrateUri: () => '',
      root,
      run,
      stateDirectory: join(root, 'state'),
      nowMs: () => cluster.nowMs,
      warn: (text) => this.warnings.push(text),
      times: { pollMs: 1 },
    });
    this.driver.definitions.tpm.connect(
      {
        isAvailable: () => storesTpm(cluster.state),
        put: async (_, state) => {
          if (this.isIsolated) throw new Error('there is no quorum');
          cluster.commit({ type: 'service-tpm-changed', sid, tpm: { ...state, nodeId } });
        },
      },
      neverMs,
    );
  }

  get resource(): ResourceDefinition {
    const { service, index } = this.#cluster;
    const role = service.nodeId === this.#id ? 'owner' : 'other';
    const isTpmSource = tpmSourceOf(service) === this.#id;
    const isAssigned = role === 'owner' && service.state === 'started';
    return { ...service, isAssigned, custody: { role, index, ranElsewhereIndex: 0, lateEdit: 'store', isTpmSource } };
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
    await this.driver.definitions.sync(this.resource);
    await this.driver.definitions.tpm.poll();
  }

  assign(state: 'started' | 'stopped'): void {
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
  await a.driver.definitions.tpm.poll();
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

t.test('a file on shared storage is not replaced', async (t) => {
  const { b } = await start(t);
  b.fileSystem = 'nfs';
  const newer = await b.change();
  await b.start();
  t.same(b.content, newer);
});

t.test('a file that cannot be read or archived prevents the start', async (t) => {
  const { a, b } = await start(t);
  const old = await b.change();
  mkdirSync(dirname(b.archive));
  writeFileSync(b.archive, '');
  t.same([await b.start(false), b.content], ['error', old]);
  rmSync(b.file);
  symlinkSync(a.file, b.file);
  t.equal(await b.start(false), 'error', 'links are not followed');
});

t.test('after an upgrade, the state of a stopped VM comes from its last node, and reaches its owner', async (t) => {
  const { cluster, a, b, first } = await start(t, 3);
  await a.stop();
  await b.change();
  b.assign('stopped');
  t.ok(b.driver.definitions.tpm.isUnstored(b.resource));
  cluster.commit({ type: 'cluster-version', version: 4 });
  for (const node of [b, a, b]) await node.sync();
  t.same(b.content, first);
  const tpm = { id: '', data: '', nodeId: 1 };
  t.same([versionNeededBy({ ...add(sid), tpm }), versionNeededBy({ type: 'service-tpm-changed', sid, tpm })], [4, 4]);
});

t.test('a start without a stored state warns, and the original outlasts many moves', async (t) => {
  const { cluster, a, b, first } = await start(t, 3);
  await a.stop();
  t.equal(await b.start(), 'running');
  t.match(b.warnings, [/starts without the TPM state of its last run/]);
  cluster.commit({ type: 'cluster-version', version: 4 });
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

t.test('a state that is too large is reported once', async (t) => {
  const { a } = await start(t);
  await a.change(60_000);
  for (let count = 0; count < 8; count++) await a.sync();
  t.equal(a.warnings.length, 1);
  t.match(a.driver.definitions.tpm.findings(sid), [{ text: /too large/, prevents: false }]);
});
