/** The package's hook for Ceph. `npm run nodes -- --reboot ceph` runs it against the real one. */

import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { packageFile } from '../../src/host/package-files.js';
import type { HookName } from '../../src/ports/rolling-reboot.js';
import type { FakeCeph, FakeOsd } from '../fixtures/host/fake-ceph.js';

const fake = fileURLToPath(new URL('../fixtures/host/fake-ceph.js', import.meta.url));
const cephadm = '0b2f1c6e-8a3d-11ee-9c41-525400123456';

function write(file: string, content: string, mode = 0o644): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, content, { mode });
}

/** A Ceph with the OSDs 0 to 11, and its hosts. */
function site(t: Test, start: Partial<FakeCeph> = {}) {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-ceph-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const [state, bin] = [join(directory, 'ceph.json'), join(directory, 'bin')];
  const osds = Array.from({ length: 12 }, (_, osd): FakeOsd => ({ osd, up: 1, in: 1, state: ['exists', 'up'] }));
  write(state, JSON.stringify({ osds, mons: ['a', 'b'], needed: [], keys: {}, failures: {}, calls: [], ...start }));
  write(join(bin, 'ceph'), `#!/bin/sh\nexec ${process.execPath} ${fake} "$@"\n`, 0o755);
  const read = () => JSON.parse(readFileSync(state, 'utf8')) as FakeCeph;
  const change = (values: Partial<FakeCeph>) => write(state, JSON.stringify({ ...read(), ...values }));
  return {
    bin,
    state,
    read,
    change,
    changeOsd: (id: number, values: Partial<FakeOsd>) =>
      change({ osds: read().osds.map((each) => (each.osd === id ? { ...each, ...values } : each)) }),
    flagged: () => read().osds.flatMap(({ osd, state }) => (state.includes('noout') ? osd : [])),
    /** @param daemons their directories below /var/lib/ceph */
    host(node: string, daemons: readonly string[], cluster = 'office') {
      const root = join(directory, `${cluster} ${node}`);
      mkdirSync(join(root, 'var/lib/ceph/osd/ceph-9'), { recursive: true });
      for (const daemon of daemons) write(join(root, 'var/lib/ceph', daemon, 'keyring'), '');
      write(join(root, 'etc/corosync/corosync.conf'), `totem {\n\tcluster_name: ${cluster}\n}\n`);
      const run = (hook: HookName, more: Record<string, string> = {}) => {
        const env = {
          ...{ PATH: `${bin}:/usr/bin:/bin`, FAKE_CEPH: state, HOLDFAST_HOOK: hook, HOLDFAST_NODE: node },
          ...{ HOLDFAST_CEPH_ROOT: root, HOLDFAST_CEPH_RETURN_S: '0', ...more },
        };
        const { status, stdout } = spawnSync(packageFile('src/package/ceph-hook'), { env, encoding: 'utf8' });
        return status === 0 ? null : (stdout.trim().split('\n').at(-1) ?? '');
      };
      return { root, run };
    },
  };
}

t.test('a mere client never calls Ceph', async (t) => {
  const ceph = site(t, { failures: { all: 1 } });
  const { run } = ceph.host('node1', []);
  for (const hook of ['ok-to-stop', 'before-reboot', 'after-reboot', 'after-run'] as const) t.equal(run(hook), null);
  t.same(ceph.read().calls, []);
});

t.test('ok-to-stop asks about all daemons of the host, in either layout', async (t) => {
  const layouts = [
    ['osd/ceph-10', 'osd/ceph-2', 'mon/ceph-a', 'mds/ceph-fs.a-1', 'mgr/ceph-a'],
    ['osd.10', 'osd.2', 'mon.a', 'mds.fs.a-1', 'mgr.a', 'removed/osd.5'].map((name) => `${cephadm}/${name}`),
  ];
  for (const daemons of layouts) {
    const ceph = site(t, { needed: ['osd.9', 'mon.b'] });
    t.equal(ceph.host('node1', daemons).run('ok-to-stop'), null);
    t.same(ceph.read().calls, ['mon ok-to-stop a', 'osd ok-to-stop 2 10', 'mds ok-to-stop fs.a-1']);
  }
});

t.test('ok-to-stop names what Ceph needs, also beside the directory of a removed monitor', async (t) => {
  const ceph = site(t, { needed: ['mon.a'] });
  const osds = [0, 1, 2, 3, 4].map((id) => `osd/ceph-${id}`);
  t.match(ceph.host('node1', ['mon/ceph-a', 'mon/ceph-gone']).run('ok-to-stop'), /without mon\.a now/);
  ceph.change({ needed: ['osd.4'] });
  const reason = "Ceph cannot do without osd.0, osd.1, osd.2, 2 more now: see 'ceph status'";
  t.equal(ceph.host('node2', osds).run('ok-to-stop'), reason);
});

t.test('whatever is not a yes is a no, with its reason', async (t) => {
  const ceph = site(t);
  const { run } = ceph.host('node1', ['osd/ceph-1']);
  const reasons = { 1: /status 1: .* a keyring/, 11: /cannot do without/, 13: /denies/, 127: /install ceph-common/ };
  for (const [status, reason] of Object.entries(reasons)) {
    ceph.change({ failures: { all: Number(status) } });
    t.match(run('ok-to-stop'), reason);
  }
  ceph.change({ failures: { all: 'hangs' } });
  t.match(run('ok-to-stop', { HOLDFAST_CEPH_ANSWER_S: '0.2' }), /has not answered 'ceph osd ok-to-stop' within 0.2 s/);
});

t.test("it prefers a key of its own to the administrator's", async (t) => {
  const ceph = site(t);
  const { root, run } = ceph.host('node1', ['osd/ceph-1']);
  const keyring = join(root, 'etc/ceph/ceph.client.holdfast.keyring');
  write(keyring, '');
  t.equal(run('ok-to-stop'), null);
  t.same(ceph.read().calls, [`--id holdfast --keyring ${keyring} osd ok-to-stop 1`]);
});

t.test('noout lasts for the reboot, and leaves alone what an operator has flagged or what has failed', async (t) => {
  const other = { 'holdfast/noout/office/node10': '5' };
  const ceph = site(t, { keys: other });
  for (const id of [2, 5]) ceph.changeOsd(id, { state: ['exists', 'noout', 'up'] });
  ceph.changeOsd(3, { up: 0 });
  const { run } = ceph.host('node1', ['osd/ceph-1', 'osd/ceph-2', 'osd/ceph-3', 'osd/ceph-11']);
  t.equal(run('before-reboot'), null);
  t.same(ceph.flagged(), [1, 2, 5, 11]);
  t.equal(run('after-reboot'), null);
  t.same([ceph.flagged(), ceph.read().keys], [[2, 5], other]);
});

t.test('after-reboot waits for the OSDs, whose directories may still be empty', async (t) => {
  const ceph = site(t);
  const { root, run } = ceph.host('node1', ['osd/ceph-1', 'osd/ceph-2']);
  run('before-reboot');
  for (const id of [1, 2]) {
    rmSync(join(root, `var/lib/ceph/osd/ceph-${id}/keyring`));
    ceph.changeOsd(id, { up: 0 });
  }
  t.match(run('after-reboot'), /^osd.1, osd.2 did not come up/);
  t.same(ceph.flagged(), [1, 2]);
  // One is given up, and the other starts while the hook sleeps.
  ceph.changeOsd(1, { in: 0 });
  write(join(ceph.bin, 'sleep'), `#!/bin/sh\nsed -i 's/"osd":2,"up":0/"osd":2,"up":1/' ${ceph.state}\n`, 0o755);
  t.equal(run('after-reboot', { HOLDFAST_CEPH_RETURN_S: '20' }), null);
  t.same(ceph.flagged(), []);
});

t.test("after-run unsets a dead node's flags, but not those of another cluster", async (t) => {
  const ceph = site(t);
  ceph.host('node1', ['osd/ceph-1']).run('before-reboot');
  ceph.host('node1', ['osd/ceph-4'], 'office2').run('before-reboot');
  const { run } = ceph.host('node2', ['mon/ceph-a']);
  ceph.change({ failures: { 'osd unset-group': 1 } });
  t.match(run('after-run'), /has failed/);
  ceph.change({ failures: {} });
  t.equal(run('after-run'), null);
  t.same([ceph.flagged(), ceph.read().keys], [[4], { 'holdfast/noout/office2/node1': '4' }]);
});

t.test('no flag is set without its record, and a second attempt keeps that of the first', async (t) => {
  const ceph = site(t, { failures: { 'config-key set': 13 } });
  const { run } = ceph.host('node1', ['osd/ceph-1']);
  t.match(run('before-reboot'), /denies/);
  t.same(ceph.flagged(), []);
  ceph.change({ failures: {} });
  run('before-reboot');
  ceph.host('node1', ['osd/ceph-2']).run('before-reboot');
  t.same(ceph.read().keys, { 'holdfast/noout/office/node1': '1 2' });
});
