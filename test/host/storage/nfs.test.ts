import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { HostStorageWatch } from '../../../src/host/health/storage-watch.js';
import { type CommandRunner, runProcess } from '../../../src/host/os/process.js';
import { until } from '../../fixtures/host/heartbeat-disks.js';
import { holdLocks, noAnswer, nodeWithVm, vmWith } from '../../fixtures/host/storage-host.js';

const version4 = 'nfs4 nas:/vms rw,vers=4.2,hard,local_lock=none';

/** A node whose directory `my vms` looks like this mount, on a server with a lease of 45 s. */
async function node(t: Test, mount: string) {
  const root = t.testdir({ 'my vms': { 'a.img': 'x' }, proc: { self: {} } });
  const [point, file, escaped] = [`${root}/my vms`, `${root}/my vms/a.img`, `${root}/my\\040vms`];
  writeFileSync(
    join(root, 'proc/self/mountinfo'),
    `1 0 8:1 / / rw - ext4 /dev/sda1 rw\n2 1 0:50 / ${escaped} rw - ${mount}\n`,
  );
  const stats = (on: string, leaseS: number) =>
    `device nas:/vms mounted on ${on} with fstype nfs4 statvers=1.1\n\tnfsv4:\tsessions,lease_time=${leaseS},lease_expired=0\n`;
  writeFileSync(join(root, 'proc/self/mountstats'), stats('/before', 10) + stats(escaped, 45) + stats('/after', 20));
  const world = { nowMs: 0, hanging: [] as string[] };
  const run: CommandRunner = async (_, request) =>
    world.hanging.includes(request.args.at(-1) ?? '') ? noAnswer : runProcess(request);
  const found = await nodeWithVm(t, { root, run, nowMs: () => world.nowMs }, vmWith(`<source file='${file}'/>`));
  return { root, point, file, world, ...found, start: () => found.driver.run('start', found.vm) };
}

const waits = { outcome: 'unclear', waitMs: Number, detail: /a\.img is still locked/ };

t.test("a start waits for a failed node's lock, without asking libvirt", async (t) => {
  const { file, start, libvirt } = await node(t, version4);
  const expire = await holdLocks(t, file);
  t.match(await start(), { ...waits, detail: /^its disk .* still locked.* 45 s/ });
  t.notOk(libvirt.calls.includes('Create web'));
  await expire();
  t.match(await start(), { outcome: 'running' });
});

t.test('a lock that outlasts two leases belongs to a live host, and fails the start', async (t) => {
  const { file, start, libvirt, world, vm } = await node(t, version4);
  await holdLocks(t, file);
  libvirt.define(vm.definition).refusal = 'any words';
  for (; world.nowMs < 120_000; world.nowMs += 40_000) t.match(await start(), waits);
  t.match(await start(), { outcome: 'unable', detail: /has its disk open/ });
  world.nowMs += 3_600_000;
  t.match(await start(), waits, 'the next failover has its own wait');
});

t.test('readers, and writers that share the disk, hold up no start', async (t) => {
  const { file, start, driver, vm } = await node(t, version4);
  for (const byte of [101, 201]) {
    const unlock = await holdLocks(t, file, [100, byte]);
    t.match(await start(), { outcome: 'running' });
    await driver.run('stop', vm);
    await unlock();
  }
});

t.test("a failed node's delegation is waited for, and a hung server is not", async (t) => {
  const { file, point, start, world } = await node(t, version4);
  world.hanging = [file];
  t.match(await start(), waits);
  world.hanging = [file, point];
  t.match(await start(), { outcome: 'unable', detail: /does not answer/ });
});

const mounts = [
  [version4, { leaseS: 45 }, []],
  ['nfs nas:/vms rw,vers=3,hard,nolock,local_lock=all', undefined, []],
  ['nfs nas:/vms rw,vers=3,hard,local_lock=flock', { leaseS: null }, [/until that node has rebooted.*nolock/]],
  ['nfs nas:/vms rw,vers=3,soft,local_lock=posix', undefined, [/soft NFS mount/]],
] as const;
for (const [mount, locks, remarks] of mounts) {
  t.test(`the remarks and the health report know the locks of ${mount}`, async (t) => {
    const { root, file, driver, vm } = await node(t, mount);
    t.matchOnly(await driver.remarks(vm), remarks);
    const watch = new HostStorageWatch({ root, socket: join(root, 'none'), clock: { bootMs: () => 1 } });
    t.teardown(() => watch.close());
    watch.watch([file]);
    t.ok(await until(() => watch.conditions().has(file)));
    t.strictSame(watch.conditions().get(file)?.locks, locks);
  });
}
