/** The trust between nodes, and the tests of their connections. `npm run guests -- --only migration-trust` has the real ssh. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import type { MigrationLinks } from '../../../src/core/migration-links.js';
import { HostMigrationLinks, type Surroundings } from '../../../src/host/migration/links.js';
import { QemuPort, whyUnreachable } from '../../../src/host/migration/qemu-port.js';
import { loneNode } from '../../../src/host/migration/routes.js';
import { MigrationTrust, trustDirectory } from '../../../src/host/migration/trust.js';

const loginOf = (nodeId: number) => ({
  key: `ssh-ed25519 key${nodeId}`,
  hostKey: `ssh-ed25519 host${nodeId}`,
  address: `192.0.2.${nodeId}`,
});

t.test('a key reaches only libvirt, lasts while its node is silent, and ends with its membership', async (t) => {
  const root = t.testdir();
  const read = (name: string): string => readFileSync(join(root, trustDirectory, name), 'utf8');
  const second = { nodeId: 2, name: 'node2', login: loginOf(2) };
  const third = { nodeId: 3, login: loginOf(3) };
  await new MigrationTrust(root).trust([second, { ...third, name: 'x\n  ProxyCommand y' }]);
  const line = 'restrict,command="virt-ssh-helper qemu:///system" ssh-ed25519 key2 node-2\n';
  t.equal(read('.ssh/authorized_keys'), line + line.replaceAll('2 node-2', '3 node-3'));
  t.equal(read('known_hosts'), 'node-2 ssh-ed25519 host2\n');
  t.match(
    read('ssh_config'),
    /^Host node2\n {2}HostName 192.0.2.2\n {2}HostKeyAlias node-2\nHost \*.*StrictHostKeyChecking yes/s,
  );
  await new MigrationTrust(root).trust([{ ...second, login: undefined }]);
  t.equal(read('.ssh/authorized_keys'), line);
});

/** node1 has libvirt and no ssh server, and tests node2. */
function node(t: Test, configured = '', login: () => Promise<unknown> = async () => null) {
  const state = { nowMs: 0, status: 0, logins: 0, bootId: 'first', peer: { broken: [] } as MigrationLinks };
  const links = new HostMigrationLinks({
    root: t.testdir({ run: { libvirt: {} } }),
    ask: () => ({
      ...loneNode,
      configured,
      hasVms: true,
      others: [{ nodeId: 2, name: '127.0.0.1', bootId: state.bootId }],
      reportOf: () => ({ migrationLinks: state.peer }),
    }),
    ownAddress: async () => '192.0.2.1',
    run: async () => {
      state.logins++;
      await login();
      return { kind: 'exit', status: state.status, stdout: '', stderr: 'denied', truncated: false };
    },
    warn: (text) => t.fail(text),
    nowMs: () => state.nowMs,
    patienceMs: 500,
  });
  /** Returns the seconds until the report has so many broken links. */
  const untilBroken = async (count: number): Promise<number> => {
    const fromMs = state.nowMs;
    for (; links.advance()?.broken.length !== count; state.nowMs += 2_000) await sleep(2);
    return (state.nowMs - fromMs) / 1_000;
  };
  return { state, links, untilBroken };
}

t.test('a login that keeps failing is reported, retried seldom, and tried at once after a boot', async (t) => {
  const { state, links, untilBroken } = node(t);
  state.status = 1;
  t.ok((await untilBroken(1)) >= 10, 'one failure is not enough');
  t.match(links.advance()?.broken, [
    { reason: /libvirt on 127.0.0.1 is unreachable/, error: /denied/, remedy: /install openssh-server/ },
  ]);
  t.ok(links.hasFailed('qemu+ssh://127.0.0.1/system'));
  for (; state.nowMs < 600_000; state.nowMs += 2_000) await sleep(links.advance() && 1);
  t.ok(state.logins <= 4, `${state.logins} logins in ten minutes`);
  Object.assign(state, { status: 0, bootId: 'second' });
  await untilBroken(0);
  t.equal(links.advance(), links.advance());
});

t.test("QEMU's port is tested if the memory goes there", async (t) => {
  const { state, links, untilBroken } = node(t, 'qemu+tcp://{node}/system');
  const ofPeer = new QemuPort(t.testdirName);
  const port = (await ofPeer.listen()) ?? 0;
  state.peer = { port, broken: [] };
  await untilBroken(0);
  t.equal(await whyUnreachable('127.0.0.1', port), null);
  t.not(links.advance()?.port ?? port, port, 'it listens too, on the next free one');
  ofPeer.close();
  await untilBroken(1);
  t.match(links.advance()?.broken, [{ reason: `port ${port} on 127.0.0.1 is unreachable`, error: 'ECONNREFUSED' }]);
});

t.test('a test on request replaces an old result, whether the link has broken or has been repaired', async (t) => {
  const { state, links } = node(t);
  t.same([await links.testNow(), await links.testNow(), state.logins], [[], [], 1], 'a fresh one is not repeated');
  Object.assign(state, { status: 1, nowMs: 6_000 });
  t.match(await links.testNow(), [{ error: /denied/ }]);
  t.same([links.advance()?.broken.length, state.logins], [1, 3]);
  Object.assign(state, { status: 0, nowMs: 12_000 });
  t.same(await links.testNow(), []);
});

t.test('a login that gets no answer counts as broken until it has succeeded', async (t) => {
  const answered = new AbortController();
  const { links, untilBroken } = node(t, '', () => sleep(60_000, null, answered).catch(() => null));
  t.match(await links.testNow(), [{ error: /no answer within/ }]);
  answered.abort();
  await untilBroken(0);
});

t.test('a node that joins reports its new address at once', async (t) => {
  const state = { address: '127.0.0.1', others: [] as Surroundings['others'] };
  t.intercept(MigrationTrust.prototype, 'ownKeys', { value: async () => loginOf(1) });
  const links = new HostMigrationLinks({
    root: t.testdir({ run: { libvirt: {} } }),
    ask: () => ({ ...loneNode, configured: '', hasVms: false, others: state.others }),
    ownAddress: async () => state.address,
    run: () => Promise.reject(),
    warn: (text) => t.fail(text),
    nowMs: () => 0,
  });
  await links.testNow();
  Object.assign(state, { address: '192.0.2.1', others: [{ nodeId: 2, name: 'node2', bootId: null }] });
  await links.testNow();
  t.equal(links.advance()?.login?.address, '192.0.2.1');
});
