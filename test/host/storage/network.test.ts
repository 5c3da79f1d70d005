import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, Socket } from 'node:net';
import { machine } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import type { CommandRunner } from '../../../src/host/os/process.js';
import { BlockStacks } from '../../../src/host/storage/block-stack.js';
import { Storage } from '../../../src/host/storage/storage.js';
import { exitWith, noAnswer, nodeWithVm, vmWith } from '../../fixtures/host/storage-host.js';

const rbd = "<source protocol='rbd' name='vms/web'><host name='mon' port='6789'/></source>";
const refused = exitWith(1, '', 'any words');

async function node(
  t: Test,
  source = rbd,
  modules: Record<string, string> = { 'block-rbd.so': '', 'block-iscsi.so': '' },
) {
  const root = t.testdir({ usr: { lib: { [`${machine()}-linux-gnu`]: { qemu: modules } } } });
  const server = { opening: exitWith(0) as Awaited<ReturnType<CommandRunner>>, blocklist: 'allowed', tests: 0 };
  const run: CommandRunner = async (_, { file }) => {
    if (file === 'qemu-io') return server.opening;
    server.tests++;
    return exitWith(0, `${server.blocklist}\n`);
  };
  const found = await nodeWithVm(t, { root, run }, vmWith(source));
  const kill = () => found.driver.run('stop', { ...found.vm, isStoppedForStorage: true }, 0);
  return { server, kill, root, run, ...found };
}

t.test('a VM on hung Ceph is not started or migrated, but killed, and its writes are waited for', async (t) => {
  const { driver, vm, server, kill } = await node(t);
  server.opening = noAnswer;
  t.match(await driver.run('start', vm), { outcome: 'unable', detail: /rbd:\/\/mon\/vms\/web does not answer/ });
  await t.rejects(driver.check(vm), /does not answer/);
  server.opening = exitWith(0);
  t.match(await driver.run('start', vm), { outcome: 'running' });
  t.match(await kill(), { outcome: 'running' }, 'Ceph has recovered');
  server.opening = noAnswer;
  t.match(await driver.migrate(vm, 'node2'), { outcome: 'running', detail: /would freeze it/ });
  t.match(await kill(), { outcome: 'killed', detail: /rbd:\/\/mon\/vms\/web/ });
  server.opening = exitWith(0);
  t.match(await kill(), { outcome: 'killed' }, 'its own connection may still deliver them');
});

t.test('a forced stop on healthy Ceph is over at once', async (t) => {
  const { driver, vm } = await node(t);
  await driver.run('start', vm);
  t.match(await driver.run('stop', vm, 0), { outcome: 'stopped', wasForced: true });
});

t.test('a wrong key bars the node, but gets no running VM killed', async (t) => {
  const { driver, vm, server, kill } = await node(t);
  await driver.run('start', vm);
  server.opening = refused;
  t.match(await driver.check(vm), [{ text: /any words/, effect: 'cannot-run-yet' }]);
  t.match(await kill(), { outcome: 'running' });
});

t.test("a check names the package with QEMU's driver", async (t) => {
  const { driver, vm, server } = await node(t, rbd, { 'block-curl.so': '' });
  t.same(await driver.check(vm), [], 'the driver may be built in');
  server.opening = refused;
  t.match(await driver.check(vm), [{ remedy: /qemu-block-extra/, effect: 'cannot-run-yet' }]);
});

t.test('a check warns of a Ceph user who cannot blocklist, and asks Ceph only once', async (t) => {
  const { driver, vm, server } = await node(t);
  server.blocklist = 'unknown';
  t.same(await driver.check(vm), []);
  server.blocklist = 'denied';
  await driver.check(vm);
  t.match(await driver.check(vm), [{ remedy: /profile rbd/, effect: 'advice' }]);
  t.equal(server.tests, 2);
});

t.test('a failed iSCSI login is an outage only if the target is unreachable', async (t) => {
  const target = createServer((socket) => socket.destroy())
    .listen(0, '127.0.0.1')
    .unref();
  await once(target, 'listening');
  const host = `<host name='127.0.0.1' port='${(target.address() as AddressInfo).port}'/>`;
  const { driver, vm, server, kill, root, run } = await node(
    t,
    `<source protocol='iscsi' name='iqn.a/1'>${host}</source>`,
  );
  const watch = async () => {
    const [name = ''] = (await driver.guests.healthNeedsOf(vm)).disks;
    const unused = { mount: undefined, stack: undefined, isInUse: () => true, isHung: () => false };
    const monitoring = await new Storage(run, root).monitoringOf({ ...unused, name, stacks: new BlockStacks(root) });
    return monitoring?.newReader?.().read(name);
  };
  await driver.run('start', vm);
  server.opening = refused;
  t.match(await kill(), { outcome: 'running' });
  t.has(await watch(), { kind: 'failed', error: 'EIO' });
  await once(target.close(), 'close');
  t.match(await kill(), { outcome: 'running' }, 'a firewall may refuse only new connections');
  t.capture(Socket.prototype, 'connect', function (this: Socket) {
    return this.destroy(Object.assign(new Error('no route'), { code: 'EHOSTUNREACH' }));
  });
  t.same(await watch(), { kind: 'failed', error: null }, 'with an error, the manager would leave the VM alone');
  await t.rejects(driver.check(vm), /does not answer/);
  t.match(await driver.migrate(vm, 'node2'), { detail: /would freeze it/ });
  t.match(await kill(), { outcome: 'killed' });
});

t.test('a forced stop on iSCSI is over only when the old connection has delivered its writes', async (t) => {
  const { driver, vm, root } = await node(t, "<source protocol='iscsi' name='iqn.a/1'><host name='san'/></source>");
  const connect = (...connections: readonly (readonly [port: string, unsent: string, inode: number])[]) => {
    const lines = connections.map(
      ([port, unsent, inode]) =>
        `   0: 016433C6:A3F2 0A6433C6:${port} 04 ${unsent}:00000000 01:00000A00 00000005     0        0 ${inode} 2\n`,
    );
    mkdirSync(join(root, 'proc/self/net'), { recursive: true });
    writeFileSync(join(root, 'proc/self/net/tcp'), lines.join(''));
  };
  await driver.run('start', vm);
  connect(['0CBC', '00000231', 0]);
  t.match(await driver.run('stop', vm, 0), { outcome: 'killed', detail: /iscsi:\/\/san:3260/ });
  connect(['0CBC', '00000001', 0], ['0CBC', '00000231', 4711], ['0016', '00000231', 0]);
  t.match(await driver.run('stop', vm, 0), { outcome: 'stopped' }, 'a FIN, another VM, and another protocol');
});
