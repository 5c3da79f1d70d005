import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { splitDefinition } from '../../../../src/host/drivers/libvirt/definitions/definition.js';
import { Libvirt } from '../../../../src/host/drivers/libvirt/libvirt.js';
import { VmDriver } from '../../../../src/host/drivers/libvirt/vm-driver.js';
import type { Custody, ResourceDefinition } from '../../../../src/ports/resource-driver.js';
import { domainStates, FakeLibvirt, takeSnapshot } from '../../../fixtures/drivers/fake-libvirt.js';
import { busTo } from '../../../fixtures/drivers/libvirt-bus.js';

const uuid = '11111111-2222-3333-4444-555555555555';
const otherUuid = uuid.replace('1', '9');
const graceMs = 10_000;

function xmlOf({ cpus = 1, name = 'web', id = uuid, disk = 'base', more = '' } = {}): string {
  const devices = `<disk type='network' device='disk'><source protocol='nbd' name='${disk}'/><target dev='vda'/></disk>${more}`;
  return `<domain type='kvm'><name>${name}</name><uuid>${id}</uuid><memory>1024</memory><vcpu>${cpus}</vcpu><devices>${devices}</devices><clock/></domain>`;
}

/** One node, and the part of the log that concerns vm:web. */
class Node {
  readonly libvirt = new FakeLibvirt();
  readonly root: string;
  readonly state: string;
  readonly flags: unknown[] = [];
  definition = xmlOf();
  custody: Custody = { role: 'owner', index: 1, ranElsewhereIndex: 0, lateEdit: 'store' };
  nowMs = 0;
  driver: VmDriver;
  /** What libvirt adds unless it is asked for migratable XML. */
  added = '';

  constructor(t: Test) {
    this.root = t.testdir({ etc: { libvirt: { qemu: {} } }, run: { libvirt: { qemu: {} } } });
    this.state = join(this.root, 'state');
    this.driver = this.restart();
  }

  restart(): VmDriver {
    const bus = busTo(this.libvirt);
    const call: typeof bus.call = async (method) => {
      if (method.member === 'Undefine') this.flags.push(method.body?.[0]);
      const values = await bus.call(method);
      const isPlain = method.member === 'GetXMLDesc' && (Number(method.body?.[0]) & 8) === 0;
      return isPlain ? [String(values[0]).replace('</devices>', `${this.added}</devices>`)] : values;
    };
    const options = { migrateUri: () => '', root: this.root, stateDirectory: this.state, nowMs: () => this.nowMs };
    this.driver = new VmDriver(new Libvirt({ ...bus, call }), { ...options, times: { graceMs, pollMs: 1 } });
    return this.driver;
  }

  get resource(): ResourceDefinition {
    return { sid: 'vm:web', agent: '', parameters: {}, definition: this.definition, custody: this.custody };
  }

  get local(): string | undefined {
    const [domain] = this.libvirt.domains.values();
    return domain?.isPersistent ? splitDefinition(domain.definition).xml : undefined;
  }

  log(custody: Partial<Custody>, definition = this.definition): void {
    this.custody = { ...this.custody, ...custody, index: this.custody.index + 10 };
    this.definition = definition;
  }

  /** Syncs, and commits the change if there is one. Returns its summary. */
  async sync(): Promise<string | undefined> {
    const { change } = await this.driver.vms.definitions.sync(this.resource);
    if (change !== undefined) this.log({}, change.definition);
    return change?.summary;
  }

  async syncAfterGrace(): Promise<string | undefined> {
    await this.sync();
    this.nowMs += graceMs;
    return this.sync();
  }

  async findings(): Promise<string[]> {
    return (await this.driver.check({ ...this.resource, place: 'nowhere' })).map(({ text }) => text);
  }

  /** Returns the definitions that the findings name. */
  async reported(): Promise<string[]> {
    const paths = (await this.findings()).flatMap((text) => /\S+\.xml$/.exec(text) ?? []);
    return paths.map((path) => readFileSync(path, 'utf8'));
  }
}

async function owner(t: Test): Promise<Node> {
  const node = new Node(t);
  await node.sync();
  t.equal(node.local, xmlOf(), 'the owner gets the definition, although the VM is off');
  return node;
}

t.test('an edit of a stopped VM is stored, also by the next agent', async (t) => {
  const node = await owner(t);
  node.libvirt.define(xmlOf({ cpus: 2 }));
  t.equal(await node.sync(), 'vcpu from 1 to 2');
  node.libvirt.define(xmlOf({ cpus: 2, disk: 'overlay' }));
  node.restart();
  t.match(await node.driver.run('start', node.resource), { definition: xmlOf({ cpus: 2, disk: 'overlay' }) });
  t.match(node.libvirt.domains.get('web')?.live, /overlay/);
  t.same(await node.findings(), []);
});

t.test('edits that overtake their own commits all survive', async (t) => {
  const node = await owner(t);
  const proposals: string[] = [];
  for (const cpus of [2, 3]) {
    node.libvirt.define(xmlOf({ cpus }));
    proposals.push((await node.restart().vms.definitions.sync(node.resource)).change?.definition ?? '');
  }
  node.log({}, proposals[0]);
  await node.sync();
  t.same([node.definition, node.local], [xmlOf({ cpus: 3 }), xmlOf({ cpus: 3 })]);
  const old = node.resource;
  node.log({}, xmlOf({ cpus: 4 }));
  await node.sync();
  await node.driver.run('start', old);
  t.equal(node.local, xmlOf({ cpus: 4 }), 'an operation that has waited does not bring back its old definition');
});

t.test('a node forgets a VM that has left it, and keeps what cannot be re-created', async (t) => {
  const node = new Node(t);
  node.definition = xmlOf({ more: "<tpm><backend type='passthrough'/></tpm>" });
  await node.sync();
  const foreign = node.libvirt.define(xmlOf({ name: 'unmanaged', id: otherUuid }));
  const domain = Object.assign(node.libvirt.define(node.definition), { isSaved: true });
  for (const name of ['one', 'two']) takeSnapshot(domain, name);
  node.log({ role: 'unsettled' });
  await node.sync();
  t.equal(node.libvirt.domains.size, 2, 'not by a log that may be outdated');
  node.log({ role: 'other' }, xmlOf({ cpus: 2 }));
  await node.restart().vms.definitions.sync(node.resource);
  t.same([...node.libvirt.domains.values()], [foreign]);
  t.equal(Number(node.flags[0]) & (4 | 8 | 32 | 64), 8 | 64, 'UEFI variables and TPM state stay');
  const [finding = '', ...others] = await node.findings();
  t.same(others, []);
  const [directory = ''] = /\S+\.snapshots/.exec(finding) ?? [];
  t.same(readdirSync(directory), ['001.xml', '002.xml']);
  rmSync(directory, { recursive: true });
  t.same(await node.findings(), []);
});

t.test('an edit that a lost owner could not store counts only if the VM has not run without it', async (t) => {
  const cases = [
    ['nothing has happened', {}, xmlOf(), true],
    ['it has run elsewhere', { ranElsewhereIndex: 5 }, xmlOf(), false],
    ['an operator has replaced the definition', { definedIndex: 5 }, xmlOf(), false],
    ['it was edited elsewhere', {}, xmlOf({ cpus: 2 }), false],
    ['the cluster is too old to tell', { lateEdit: 'discard' }, xmlOf(), false],
  ] as const;
  for (const [name, custody, cluster, counts] of cases) {
    await t.test(name, async (t) => {
      const node = await owner(t);
      const edit = xmlOf({ disk: 'overlay' });
      node.libvirt.define(edit);
      node.log({ role: 'other', ...custody }, cluster);
      node.restart();
      await node.syncAfterGrace();
      t.same([node.definition, node.local], [counts ? edit : cluster, undefined]);
      t.same(await node.reported(), counts ? [] : [edit]);
    });
  }
  await t.test('another node is starting it', async (t) => {
    const node = await owner(t);
    node.libvirt.define(xmlOf({ cpus: 2 }));
    node.log({ role: 'other', lateEdit: 'wait' });
    t.equal(await node.syncAfterGrace(), undefined);
    node.log({ lateEdit: 'store' });
    t.equal(await node.sync(), 'vcpu from 1 to 2', 'that start has failed');
  });
  await t.test('it comes back to this node', async (t) => {
    const node = await owner(t);
    node.libvirt.define(xmlOf({ disk: 'overlay' }));
    node.log({ ranElsewhereIndex: 5 });
    t.match(await node.driver.run('start', node.resource), { outcome: 'running', definition: undefined });
    t.match(node.libvirt.domains.get('web')?.live, /'base'/);
    t.same(await node.reported(), [xmlOf({ disk: 'overlay' })]);
  });
});

t.test('a copy from before this node knew the VM is removed quietly, and a later one is reported', async (t) => {
  const node = new Node(t);
  node.log({ role: 'other' });
  node.libvirt.define(xmlOf({ cpus: 7 })).autostart = true;
  await node.sync();
  t.same([node.local, await node.findings()], [undefined, []]);
  t.equal(readFileSync(join(node.state, 'web.last.xml'), 'utf8'), xmlOf({ cpus: 7 }));
  node.libvirt.define(xmlOf({ cpus: 8 }));
  node.restart();
  t.equal(await node.sync(), undefined);
  t.same([node.local, await node.reported()], [undefined, [xmlOf({ cpus: 8 })]]);
});

t.test('an edit made while a copy is being archived is not removed with it', async (t) => {
  const node = await owner(t);
  node.log({ role: 'other' });
  const answer = node.libvirt.answer.bind(node.libvirt);
  node.libvirt.answer = (call) => {
    if (call.member === 'ListDomainSnapshots') node.libvirt.define(xmlOf({ cpus: 2 }));
    return answer(call);
  };
  t.equal(await node.sync(), 'vcpu from 1 to 2');
});

t.test('an edit made while a stale copy is being archived is reported before it is replaced', async (t) => {
  const node = new Node(t);
  node.libvirt.define(xmlOf({ cpus: 2 }));
  const answer = node.libvirt.answer.bind(node.libvirt);
  let reads = 0;
  node.libvirt.answer = (call) => {
    const answered = answer(call);
    // The first two reads classify the copy.
    if (call.member === 'GetXMLDesc' && ++reads === 2) node.libvirt.define(xmlOf({ cpus: 8 }));
    return answered;
  };
  await node.sync();
  t.ok((await node.reported()).includes(xmlOf({ cpus: 8 })));
});

t.test('a copy of unknown age on a new owner never wins', async (t) => {
  const node = new Node(t);
  node.libvirt.define(xmlOf({ name: 'older' }));
  t.equal(await node.sync(), undefined);
  t.same([node.local, await node.reported()], [xmlOf(), [xmlOf({ name: 'older' })]]);
});

t.test('nothing is removed unless it could be saved, but a start never waits for that', async (t) => {
  const node = new Node(t);
  writeFileSync(node.state, 'no directory');
  node.libvirt.define(xmlOf({ cpus: 7 }));
  for (const role of ['other', 'owner'] as const) {
    node.log({ role });
    await t.rejects(node.sync(), { code: 'ENOTDIR' });
    t.equal(node.local, xmlOf({ cpus: 7 }));
  }
  t.match(await node.driver.run('start', node.resource), { outcome: 'running' });
  t.equal(node.local, xmlOf());
});

t.test('a damaged ledger costs no definition, and one of a newer version is left alone', async (t) => {
  for (const text of ['{"vms": 1', '{"format": 9}']) {
    await t.test(text, async (t) => {
      const node = await owner(t);
      writeFileSync(join(node.state, 'ledger.json'), text);
      node.libvirt.define(xmlOf({ cpus: 2 }));
      node.restart();
      await node.sync();
      t.same(await node.reported(), [xmlOf({ cpus: 2 })]);
      t.equal(readFileSync(join(node.state, 'ledger.json'), 'utf8') === text, text.includes('format'));
    });
  }
});

t.test('what a newer libvirt adds is not stored, and what a released version has stored is not an edit', async (t) => {
  const node = new Node(t);
  node.added = "<watchdog model='itco'/>";
  node.libvirt.define(xmlOf()).state = domainStates.running;
  t.equal(await node.sync(), undefined);
  node.libvirt.define(xmlOf({ cpus: 2 }));
  await node.sync();
  t.equal(node.definition, xmlOf({ cpus: 2 }));
  rmSync(node.state, { recursive: true });
  node.log({}, xmlOf({ cpus: 2, more: node.added }));
  node.restart();
  t.same([await node.sync(), await node.findings()], [undefined, []]);
});

t.test("a VM that arrives brings its definition, or gets the cluster's", async (t) => {
  const node = new Node(t);
  node.log({ role: 'other' });
  const seen: string[] = [];
  node.driver.onChange((sid) => seen.push(sid));
  const domain = node.libvirt.define(xmlOf({ cpus: 2 }));
  domain.state = domainStates.running;
  t.equal(await node.sync(), undefined, 'not before it is adopted');
  t.same(seen, ['vm:web'], 'the LRM hears of it without an event');
  node.log({ role: 'owner' });
  t.equal(await node.sync(), 'vcpu from 1 to 2');
  rmSync(node.state, { recursive: true });
  node.restart();
  Object.assign(domain, { isPersistent: false, live: xmlOf({ cpus: 1, disk: 'copied' }) });
  t.equal(await node.sync(), 'disk vda from base to copied');
  t.equal(node.local, xmlOf({ cpus: 2, disk: 'copied' }), 'the change that waits for its next start is kept');
});

t.test('an edit that an incoming migration overwrites is reported', async (t) => {
  const node = new Node(t);
  node.log({ role: 'unsettled' });
  const domain = Object.assign(node.libvirt.define(xmlOf({ cpus: 2 })), { state: domainStates.arriving });
  await node.sync();
  Object.assign(domain, { definition: xmlOf(), state: domainStates.running });
  node.log({ role: 'owner' });
  await node.sync();
  t.same([node.definition, await node.reported()], [xmlOf(), [xmlOf({ cpus: 2 })]]);
});

t.test('a running VM that was undefined is defined again when its block job has ended', async (t) => {
  const node = await owner(t);
  await node.driver.run('start', node.resource);
  const domain = node.libvirt.define(xmlOf());
  node.libvirt.undefine(domain);
  await node.sync();
  t.equal(node.local, undefined, 'a script has time to begin its block copy');
  const notes = join(node.root, 'run/libvirt/qemu/web.xml');
  writeFileSync(notes, "<blockjobs active='yes'/>");
  await node.syncAfterGrace();
  t.equal(node.local, undefined);
  domain.live = xmlOf({ disk: 'copy' });
  rmSync(notes);
  t.equal(await node.sync(), 'disk vda from base to copy', 'a failover needs that at once');
  await node.syncAfterGrace();
  t.equal(node.local, xmlOf({ disk: 'copy' }));
  node.libvirt.undefine(domain);
  t.match(await node.driver.run('stop', { ...node.resource, place: 'assigned' }), { hasVanished: undefined });
  t.equal(node.local, xmlOf({ disk: 'copy' }), 'a stop does not wait');
});

t.test('a stopped VM that was undefined is reported, and may be re-created', async (t) => {
  const node = await owner(t);
  node.libvirt.domains.clear();
  await node.syncAfterGrace();
  t.match(await node.findings(), [/undefined here.*holdfast remove vm:web/]);
  node.libvirt.define(xmlOf({ id: otherUuid }));
  t.match(await node.sync(), /^uuid from 1/);
  await node.sync();
  t.same([node.definition, await node.findings()], [xmlOf({ id: otherUuid }), []]);
});

t.test('a namesake is removed only if it is the old copy of this VM', async (t) => {
  const node = await owner(t);
  node.log({ role: 'other' }, xmlOf({ id: otherUuid }));
  await node.sync();
  t.equal(node.local, undefined);
  node.libvirt.define(xmlOf());
  await node.syncAfterGrace();
  t.equal(node.local, xmlOf());
  t.match(await node.driver.check(node.resource), [{ text: /virsh undefine web/, effect: 'cannot-run-yet' }]);
  node.log({ role: 'owner' });
  t.match(await node.driver.run('start', node.resource), { outcome: 'unable' });
});

t.test('a namesake that the operator has defined in place of an old copy stays', async (t) => {
  const node = await owner(t);
  node.libvirt.domains.clear();
  node.libvirt.define(xmlOf({ id: otherUuid }));
  node.log({ role: 'other', ranElsewhereIndex: 5 });
  await node.syncAfterGrace();
  t.equal(node.local, xmlOf({ id: otherUuid }));
});

t.test('a renamed VM stays the same resource', async (t) => {
  const node = await owner(t);
  node.libvirt.domains.clear();
  node.libvirt.define(xmlOf({ name: 'www' }));
  t.equal(await node.sync(), 'name from web to www');
  await node.sync();
  t.same(await node.findings(), []);
  node.libvirt.define(xmlOf({ id: otherUuid }));
  t.match(await node.findings(), [/renamed to www, and web is now a different VM/]);
  const again = { ...node.resource, sid: 'vm:www' };
  await t.rejects(node.driver.validate(again), {
    code: 'HF_EXISTS',
    message: /managed under its former name, as vm:web/,
  });
  node.driver.vms.definitions.retain(new Set());
  await t.resolves(node.driver.validate(again));
  t.equal(node.local, xmlOf({ name: 'www' }), 'a VM that is removed from Holdfast stays defined');
  const last = join(node.state, 'web.last.xml');
  while (!existsSync(last)) await sleep(5);
  t.match(readFileSync(last, 'utf8'), '<name>www</name>', 'and its definition is kept in case its owner is lost');
});

t.test('the autostart flag is cleared', async (t) => {
  const node = await owner(t);
  const domain = Object.assign(node.libvirt.define(xmlOf()), { autostart: true });
  await node.sync();
  t.notOk(domain.autostart);
});

t.test('a VM starts without the installation medium that libvirt would demand', async (t) => {
  const node = new Node(t);
  node.libvirt.define(xmlOf({ more: "<disk type='file' device='cdrom'><source file='/gone.iso'/></disk>" }));
  node.definition = (await node.driver.vms.find('vm:web')).definition;
  await node.driver.run('start', node.resource);
  t.match(node.libvirt.domains.get('web')?.live, /startupPolicy='optional'/);
  t.equal(await node.sync(), undefined);
});

t.test('an edit without an event is detected through its file, or by polling', async (t) => {
  const node = await owner(t);
  t.equal((await node.driver.vms.definitions.sync(node.resource)).againMs, undefined);
  const noticed = new Promise((resolve) => node.driver.vms.definitions.onChange(resolve));
  const directory = join(node.root, 'etc/libvirt/qemu');
  // The watcher does not keep the process alive.
  const timer = setInterval(() => undefined, 1_000);
  t.teardown(() => clearInterval(timer));
  writeFileSync(join(directory, 'web.xml.new'), '');
  renameSync(join(directory, 'web.xml.new'), join(directory, 'web.xml'));
  t.equal(await noticed, 'vm:web');
  renameSync(directory, `${directory}.away`);
  t.equal((await node.restart().vms.definitions.sync(node.resource)).againMs, 5_000);
  mkdirSync(directory);
  t.equal((await node.driver.vms.definitions.sync(node.resource)).againMs, undefined);
});
