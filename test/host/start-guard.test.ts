import { spawnSync } from 'node:child_process';
import { chmodSync, cpSync, mkdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { startGuardProblems } from '../../src/cli/doctor/start-guard.js';
import { textsOf } from '../../src/core/problem.js';
import { Libvirt, offBy } from '../../src/host/drivers/libvirt/libvirt.js';
import { HostStartGuard } from '../../src/host/start-guard.js';
import type { StartRuling } from '../../src/ports/start-guard.js';

const packaged = fileURLToPath(new URL('../../../src/package/', import.meta.url));
const script = 'usr/lib/holdfast/src/package/start-guard';
const hook = 'etc/libvirt/hooks/qemu.d/holdfast';
const daemonHook = 'etc/libvirt/hooks/daemon.d/holdfast';
const uuid = '11111111-2222-3333-4444-555555555555';
const otherUuid = '99999999-2222-3333-4444-555555555555';

const xmlOf = (id: string) => `<domain type='kvm'>\n  <name>web</name>\n  <uuid>${id}</uuid>\n</domain>\n`;
const web = (verdict: StartRuling['verdict']): StartRuling => ({
  sid: 'vm:web',
  definition: `<domain type='kvm'><name>web</name><uuid>${uuid}</uuid></domain>`,
  verdict,
  refusal: 'it runs on node2: leave it there',
});

/** The files of a node on which the package is installed. */
class Host {
  readonly root: string;
  readonly problems: string[] = [];
  guard: HostStartGuard;

  constructor(t: Test) {
    this.root = t.testdir();
    cpSync(join(packaged, 'start-guard'), this.path(script));
    for (const place of [hook, daemonHook]) cpSync(join(packaged, 'start-guard-hook'), this.path(place));
    for (const file of ['etc/corosync/corosync.conf', 'var/lib/holdfast/log', 'usr/sbin/libvirtd']) this.write(file);
    this.guard = this.restartAgent();
    t.teardown(() => this.guard.stored);
  }

  path(name: string): string {
    return join(this.root, name);
  }

  write(name: string, text = '', ageS = 0): void {
    mkdirSync(dirname(this.path(name)), { recursive: true });
    writeFileSync(this.path(name), text);
    this.age(name, ageS);
  }

  age(name: string, ageS: number): void {
    utimesSync(this.path(name), Date.now() / 1_000 - ageS, Date.now() / 1_000 - ageS);
  }

  remove(name: string): void {
    rmSync(this.path(name), { recursive: true });
  }

  restartAgent(): HostStartGuard {
    const directories = { runtimeDirectory: this.path('run/holdfast'), stateDirectory: this.path('var/lib/holdfast') };
    this.guard = new HostStartGuard({ ...directories, onProblem: (text) => this.problems.push(text) });
    return this.guard;
  }

  async enforce(...rulings: readonly StartRuling[]): Promise<void> {
    this.guard.enforce(rulings);
    await this.guard.stored;
  }

  reboot(): void {
    this.remove('run');
    this.restartAgent();
  }

  run(program: string, args: readonly string[], input = '') {
    return spawnSync(program, args, { input, encoding: 'utf8', env: { HOLDFAST_GUARD_ROOT: this.root } });
  }

  /** Calls the hook as libvirt does. Returns its refusal, or null. */
  call(operation: string, extra = '-', id = uuid): string | null {
    const { status, stdout, stderr } = this.run(this.path(hook), ['web', operation, 'begin', extra], xmlOf(id));
    if (stdout !== '') throw new Error(`libvirt would take this for XML: ${stdout}`);
    return status === 0 ? null : stderr;
  }

  start(id = uuid): string | null {
    return this.call('prepare', '-', id);
  }

  /** The VM stops, with this job in libvirt's status file. */
  stop(job: string | null, reason = '-'): void {
    const element = job === null ? '' : `  <job type='none' async='${job}' phase='confirm3' flags='0x3'>\n`;
    this.write('run/libvirt/qemu/web.xml', `<domstatus state='paused'>\n${element}</domstatus>\n`);
    this.call('stopped');
    this.remove('run/libvirt/qemu/web.xml');
    this.call('release', reason);
  }
}

t.test('a managed VM is refused with the reason, and nothing else is', async (t) => {
  const host = new Host(t);
  t.equal(host.start(), null, 'before any agent has run');
  await host.enforce(web('refuse'));
  t.match(host.start(), /^it runs on node2: leave it there .*holdfast-start-guard\(7\)/);
  t.equal(host.start(otherUuid), null, 'another VM of the same name');
  for (const operation of ['start', 'started', 'restore', 'reconnect', 'attach', 'stopped', 'release']) {
    t.equal(host.call(operation), null, operation);
  }
  await host.enforce(web('allow'));
  t.equal(host.start(), null);
  await host.enforce(web('refuse'));
  await host.enforce();
  t.equal(host.start(), null, 'no longer managed');
  host.reboot();
  t.equal(host.start(), null, 'nor after a reboot');
});

t.test('a permission survives the agent, but not the boot', async (t) => {
  const host = new Host(t);
  await host.enforce(web('allow'));
  host.restartAgent();
  await host.enforce(web('keep'));
  t.equal(host.start(), null);
  host.reboot();
  t.match(host.start(), /Holdfast manages vm:web, and does not yet know/);
  t.equal(host.start(otherUuid), null);
  await host.enforce(web('keep'));
  t.ok(host.start());
  await host.enforce(web('keep'));
  t.ok(host.start());
});

t.test("an incoming migration is refused while this node lacks the VM's data", async (t) => {
  const host = new Host(t);
  const arrive = (): string | null => host.call('migrate') ?? host.start();
  await host.enforce({ ...web('refuse'), arrivalRefusal: 'its disk is not shared: share it' });
  t.match(arrive(), /^its disk is not shared: share it/);
  await host.enforce(web('refuse'));
  t.equal(arrive(), null);
  await host.enforce({ ...web('refuse'), arrivalRefusal: 'outdated' });
  host.restartAgent();
  await host.enforce(web('refuse'));
  t.equal(arrive(), null, 'the refusal of an earlier agent is removed');
});

t.test('an incoming migration passes, and nothing that only follows one', async (t) => {
  const host = new Host(t);
  await host.enforce(web('refuse'));
  host.call('migrate');
  t.equal(host.start(), null);
  host.call('started');
  t.ok(host.start(), 'it has arrived');
  host.call('migrate');
  host.stop(null);
  t.ok(host.start(), 'it has failed');
  host.call('migrate');
  host.age(`run/holdfast/start-guard/incoming/${uuid}`, 200);
  t.ok(host.start(), 'it has never begun');
  host.call('migrate');
  host.write('etc/libvirt/qemu/web.xml', '', -1);
  t.ok(host.start(), 'it was an offline migration');
  host.reboot();
  host.age('etc/libvirt/qemu/web.xml', 10);
  host.call('migrate');
  t.equal(host.start(), null, 'before the agent is up');
});

t.test('a VM that has left by migration is refused, whatever the agent still believes', async (t) => {
  const host = new Host(t);
  await host.enforce(web('allow'));
  host.stop('save', 'saved');
  t.equal(host.start(), null, 'other ends do not count');
  for (const [job, reason] of [
    ['migration out', '-'],
    [null, 'migrated'],
  ] as const) {
    host.stop(job, reason);
    await host.enforce(web('allow'));
    t.match(host.start(), /vm:web has migrated/);
    t.ok(host.guard.hasMigrated(uuid));
    host.guard.admitOwnStart('vm:web');
    t.equal(host.start(), null);
  }
  host.stop('migration out');
  for (const operation of ['migrate', 'prepare', 'started']) t.equal(host.call(operation), null);
  t.equal(host.start(), null, 'it has come back');
  host.stop('migration in');
  t.ok(host.start(), 'its return has failed');
});

t.test('a VM that the agent is starting is refused until its driver has defined it', async (t) => {
  const host = new Host(t);
  await host.enforce(web('refuse'));
  host.guard.allowPrepared('vm:web');
  t.ok(host.start(), 'a start that has been given up opens nothing');
  await host.enforce(web('prepare'));
  t.ok(host.start());
  host.guard.allowPrepared('vm:web');
  await host.enforce(web('prepare'));
  t.equal(host.start(), null);
});

t.test('a refused start does not make a migrated VM look as if it had crashed', async (t) => {
  const host = new Host(t);
  const shutOff = 5;
  const bus = { call: async () => [[shutOff, offBy.failure]], watch: () => undefined };
  const libvirt = new Libvirt(bus, { hasMigrated: (id) => host.guard.hasMigrated(id) });
  const reason = async () => (await libvirt.statusOf(`/org/libvirt/QEMU/domain/_${uuid.replaceAll('-', '_')}`)).reason;
  t.equal(await reason(), offBy.failure);
  host.stop('migration out');
  t.equal(await reason(), offBy.migration);
});

t.test("the agent's start needs no disk, and no file that may have been deleted", async (t) => {
  const host = new Host(t);
  await host.enforce(web('refuse'));
  host.reboot();
  mkdirSync(host.path('var/lib/holdfast/start-guard.new'));
  await host.enforce(web('allow'));
  await host.enforce(web('allow'));
  t.equal(host.start(), null);
  t.match(host.problems, [/start-guard cannot be written \(EISDIR\)/]);
  t.equal(host.problems.length, 1);
  host.remove('run/holdfast/start-guard');
  await host.enforce(web('allow'));
  t.equal(host.start(), null);
  await host.enforce();
  t.equal(host.start(), null, 'a list that is out of date counts only at boot');
});

t.test('the guard fails open, and ends with the package or the cluster', async (t) => {
  const faults: Readonly<Record<string, (host: Host) => void>> = {
    'the package is removed': (host) => host.remove(script),
    'the script is damaged': (host) => host.write(script, readFileSync(host.path(script), 'utf8').replace('esac', '')),
    'corosync.conf is deleted': (host) => host.remove('etc/corosync/corosync.conf'),
    'the store is deleted': (host) => host.remove('var/lib/holdfast'),
  };
  for (const [name, fault] of Object.entries(faults)) {
    await t.test(name, async (t) => {
      const host = new Host(t);
      await host.enforce(web('refuse'));
      fault(host);
      t.equal(host.start(), null);
    });
  }
});

t.test('the override expires by itself, and doctor reports it until then', async (t) => {
  const host = new Host(t);
  const doctor = () => startGuardProblems(['vm'], host.root, async () => 0).then(textsOf);
  await host.enforce(web('refuse'));
  host.write('run/holdfast-override', '', 500);
  t.equal(host.start(), null);
  t.match(await doctor(), [/overridden for another 2 min/]);
  for (const ageS of [610, -86_400]) {
    host.age('run/holdfast-override', ageS);
    t.ok(host.start());
    t.same(await doctor(), []);
  }
});

t.test('a container is refused by its name', async (t) => {
  const host = new Host(t);
  const statusOf = (name: string) => host.run('/bin/sh', [host.path(script), name, 'container']).status;
  await host.enforce({ ...web('refuse'), sid: 'ct:db', definition: '' });
  t.same(['db', 'd', 'web'].map(statusOf), [77, 0, 0]);
  host.reboot();
  t.same(['db', 'd', 'web'].map(statusOf), [77, 0, 0]);
});

t.test('doctor knows whether the hook is there, and whether libvirt has loaded it', async (t) => {
  const host = new Host(t);
  const doctor = (pid: number, types = ['vm']) =>
    startGuardProblems(types, host.root, async (daemon) => (daemon === 'libvirtd' ? pid : 0)).then(textsOf);
  cpSync('/bin/sh', host.path('libvirtd'));
  const notify = (args: string) =>
    Number(host.run(host.path('libvirtd'), ['-c', `"$0" ${args}; echo $$`, host.path(daemonHook)]).stdout);
  t.same(await doctor(0), [], 'it loads the hook when it starts');
  t.same(await doctor(notify('- start - start')), []);
  t.same(await doctor(notify('- reload begin SIGHUP')), []);
  chmodSync(host.path(hook), 0o644);
  const pid = notify('- start - start');
  t.match(await doctor(pid), [/not executable \(\/etc\/libvirt\/hooks\/qemu.d\/holdfast\)/]);
  chmodSync(host.path(hook), 0o755);
  t.match(await doctor(pid), [/libvirtd has not loaded the hook.*: run 'systemctl reload libvirtd'$/]);
  t.match(await doctor(pid, ['ct']), [/systemd-nspawn@.service.d/]);
});
