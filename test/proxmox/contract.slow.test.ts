/**
 * What the back end assumes about the helper, QEMU and /etc/pve. The double has to keep to it, and so has Proxmox VE: on
 * one of its hosts, this also creates a VM without disks, and removes it again. TAP_GREP=Proxmox runs only that part.
 */

import { execFile } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import type { Outcome } from '../../scripts/labs/cluster/lab.js';
import { root } from '../../scripts/labs/command.js';
import { ProxmoxLab } from '../../scripts/labs/proxmox/lab.js';
import { answerSchema } from '../../src/proxmox/preconditions/answer.js';
import { needsRoot } from '../fixtures/needs-root.js';
import { eventually } from '../fixtures/patience.js';

const id = 987_654_321;
const sid = `vm:${id}`;

/** A host with a stopped VM of 64 MiB that ignores ACPI. */
interface Host {
  run(...command: readonly string[]): Promise<Outcome>;
  setLock(lock: string | null): Promise<unknown>;
  /** For the helper's files. */
  readonly directory: string;
}

async function contract(t: Test, host: Host): Promise<void> {
  const file = join(host.directory, 'operation');
  const helper = (operation: string, guest: string, ...args: readonly string[]) =>
    host.run(`${root}src/package/proxmox-helper`, operation, guest, file, ...args);
  const inspect = async (...args: readonly string[]) => {
    const { out, err } = await host.run(
      process.execPath,
      `${root}dist/test/fixtures/proxmox/inspect-guest.js`,
      sid,
      ...args,
    );
    if (out === '') throw new Error(err);
    return JSON.parse(out);
  };
  const [done, refused] = [
    { code: 0, out: /^OK$/m },
    { code: 1, out: /\S/ },
  ];

  const { count } = await inspect();
  t.strictSame(await inspect(), { state: 'absent', count, lock: null, memoryMiB: 64, isOnline: true });
  t.match(await helper('preconditions', 'all', sid, `vm:${id + 1}`), done);
  t.match(answerSchema.parse(JSON.parse(readFileSync(`${file}.answer`, 'utf8'))).guests, {
    [sid]: { volumes: { length: 0 }, unmovable: { length: 0 } },
    [`vm:${id + 1}`]: /\S/,
  });
  t.match(await helper('start', sid), done);
  t.match(await helper('stop', sid), done);
  await eventually('the end of QEMU', async () => (await inspect()).state === 'absent');
  t.match(await helper('start', sid), done);
  t.notOk(existsSync(`${file}.task`), 'no task is left');
  t.match(await inspect(), { state: 'running', count: count + 1 });
  t.match(await helper('start', sid), refused, 'a running VM cannot be started');

  await host.setLock('backup');
  t.match(await helper('shutdown', sid, '1'), refused, 'a locked VM cannot be shut down');
  t.match(await inspect(), { state: 'running', lock: 'backup' });
  await host.setLock(null);
  t.match(await helper('migrate', sid, 'no-such-node', 'online'), refused);

  await inspect('kill');
  await eventually('the end of QEMU', async () => (await inspect()).state === 'absent');
  await host.setLock('snapshot');
  t.match(await helper('start', sid), refused, 'a locked VM cannot be started');
  await host.setLock(null);
  t.match(await helper('start', sid), done, 'a killed VM can be started again');

  t.match(await helper('shutdown', sid, '1'), done, 'a VM that does not shut down is forced off');
  await eventually('the end of QEMU', async () => (await inspect()).state === 'absent');
  t.match(await helper('shutdown', sid, '1'), done, 'a stopped VM can be shut down');
  t.match(await helper('start', `vm:${id + 1}`), refused, 'a guest without a file cannot be started');
  t.match(await helper('start', `ct:${id + 1}`), refused);
  t.match(await helper('volumes', sid, `local:${id}/vm-${id}-disk-9.raw`), refused);
}

// tap writes a filter's `skip` into the options, so the two tests must not share them.
t.test('the double', { ...needsRoot }, async (t) => {
  const lab = new ProxmoxLab('holdfast-test', { NOAGENT: '1' });
  t.teardown(() => lab.down());
  await lab.up();
  await lab.pve.createVm(id, 1, { disks: [] });
  await lab.pve.setGuestHabits(id, { ignoresAcpi: true });
  const setLock = (lock: string | null) => lab.pve.setLock(id, lock);
  await contract(t, { run: (...command) => lab.try('in', 1, ...command), setLock, directory: lab.shared() });
});

const isInstalled = existsSync('/usr/share/perl5/PVE/API2/Qemu.pm');

t.test(
  'Proxmox VE',
  isInstalled ? needsRoot : { skip: 'the modules of Proxmox VE are not installed here' },
  async (t) => {
    const run = (...[file = '', ...args]: readonly string[]): Promise<Outcome> =>
      new Promise((resolve) => {
        execFile(file, args, (error, out, err) =>
          resolve({ code: error?.code ?? 0, out: out.trim(), err: err.trim() }),
        );
      });
    const qm = async (verb: string, ...args: readonly string[]): Promise<void> => {
      const { code, err } = await run('/usr/sbin/qm', verb, String(id), ...args);
      if (code !== 0) throw new Error(`qm ${verb}: ${err}`);
    };
    // This fails if the id is in use, before anything can be removed.
    await qm('create', '--memory', '64', '--kvm', '0', '--vga', 'none');
    const directory = mkdtempSync(join(tmpdir(), 'holdfast-test-'));
    t.teardown(async () => {
      rmSync(directory, { recursive: true });
      await qm('stop', '--skiplock');
      await qm('destroy', '--skiplock');
    });
    await contract(t, {
      run,
      setLock: (lock) => (lock === null ? qm('unlock') : qm('set', '--lock', lock)),
      directory,
    });
  },
);
