/**
 * `npm run record:storage`: records what Debian's DRBD and LVM print, on Debian's kernel in a QEMU guest. The tests replay
 * that (test/fixtures/host/recordings.ts).
 */

import { cpSync, mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readOptions, root } from '../command.js';
import { run } from '../host.js';
import {
  buildInitrd,
  cached,
  cachedKernel,
  type Debian,
  debianVersion,
  debianWith,
  installDebian,
  withCache,
} from '../images.js';
import { runLab } from '../runner/runner.js';
import { print } from '../steps.js';

const usage = `usage: npm run record:storage -- [--debian 12|13]

Rewrites test/fixtures/host/recordings from the DRBD and LVM of Debian 12 and 13. The guest has no network. Needs root.
  --debian VERSION   only this one`;

const versions = readOptions('record:storage', usage, { debian: { type: 'string' } }, ({ debian }): Debian[] =>
  debian === undefined ? [12, 13] : [debianVersion(debian)],
);

const sources = join(root, 'scripts/labs/storage-programs');
const neededPackages = ['qemu-system-x86', 'mmdebstrap', 'kmod', 'e2fsprogs', 'xz-utils', 'zstd', 'busybox-static'];
const recipe = debianWith('extract', ['drbd-utils', 'lvm2', 'busybox-static', 'coreutils', 'dash', 'grep', 'sed']);
const modules = ['virtio_pci', 'virtio_blk', 'crc32c_generic', 'ext4', 'loop', 'drbd', 'dm-snapshot', 'dm-thin-pool'];
const guestMs = 900_000;
const end = '=== end\n';

const say = (sentence: string) => print(`record:storage: ${sentence}`);

async function record(debian: Debian, directory: string): Promise<void> {
  const [base, kernel] = await withCache(
    say,
    neededPackages,
    async () =>
      [
        await cached(say, `storage-programs${debian}`, [recipe], (to) =>
          installDebian(join(to, 'root'), recipe, debian),
        ),
        await cachedKernel(say, debian),
      ] as const,
  );
  const path = (name: string) => join(directory, `${name}${debian}`);
  await run('cp', ['--archive', join(base, 'root'), path('root')]);
  cpSync(sources, join(path('root'), 'lab'), { recursive: true });
  cpSync(join(root, 'src/package'), join(path('root'), 'usr/lib/holdfast'), { recursive: true });
  await run('mke2fs', ['-q', '-t', 'ext4', '-d', path('root'), path('disk'), '1G']);
  await buildInitrd(path('initrd'), kernel, modules, join(sources, 'boot'));
  writeFileSync(path('transcript'), '');
  truncateSync(path('transcript'), 2 ** 20);
  const qemu = [
    ...['-nodefaults', '-display', 'none', '-no-reboot', '-m', '512', '-accel', 'kvm', '-accel', 'tcg'],
    ...['-kernel', kernel.vmlinux, '-initrd', path('initrd'), '-serial', 'stdio'],
    ...['-append', `console=ttyS0 quiet panic=-1 nokaslr norandmaps mitigations=off modules=${modules}`],
    ...['disk', 'transcript'].flatMap((name) => ['-drive', `file=${path(name)},format=raw,if=virtio`]),
  ];
  const screen = await run('qemu-system-x86_64', qemu, { limitMs: guestMs });
  const transcript = readFileSync(path('transcript'), 'utf8').replaceAll('\0', '');
  if (!transcript.endsWith(end)) throw new Error(`the guest with Debian ${debian} has failed:\n${screen}`);
  const to = join(root, `test/fixtures/host/recordings/storage-debian${debian}.txt`);
  writeFileSync(to, transcript.slice(0, -end.length));
  say(`wrote ${to}`);
}

await runLab('record:storage', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-recording-'));
  try {
    for (const debian of versions) await record(debian, directory);
  } finally {
    rmSync(directory, { recursive: true });
  }
  return true;
});
