/** Tests the package on a VM with systemd and a watchdog that is hardware to it. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { root } from '../command.js';
import type { Images as NodeImages } from '../guests/images.js';
import { run } from '../host.js';
import { cached, cachedKernel, copyModules, type GuestFile, type Say, withCache } from '../images.js';
import { writeInitrd } from '../qemu/files.js';
import { prepareImages as prepareLoader } from '../qemu/images.js';
import { print } from '../steps.js';

const kernelWords = 'console=ttyS0 panic=-1 mitigations=off tsc=unstable systemd.journald.forward_to_console=1';
/** Without KVM, and on a busy host, the VM needs this long for everything. */
const limitMs = 3_600_000;
const memoryMb = 1_536;

/** Returns the root of the nodes with the modules of a kernel, as an image for a disk. */
async function diskImage(say: Say, { systems: [{ debian, root: nodeRoot }] }: NodeImages): Promise<string> {
  return withCache(say, ['squashfs-tools'], async () => {
    const kernel = await cachedKernel(say, debian);
    const disk = await cached(say, 'node-disk', [nodeRoot, kernel.name], async (to) => {
      const copy = join(to, 'root');
      await run('cp', ['--archive', '--link', nodeRoot, copy]);
      await copyModules(kernel, copy, ['i6300esb']);
      const options = ['-comp', 'zstd', '-Xcompression-level', '3', '-noappend', '-quiet', '-no-progress'];
      await run('mksquashfs', [copy, join(to, 'disk.squashfs'), ...options]);
      rmSync(copy, { recursive: true });
    });
    return join(disk, 'disk.squashfs');
  });
}

/** Runs the script `trial` on the VM. Rejects unless its agent resets the VM at the end, by sysrq. */
export async function tryMachine(say: Say, images: NodeImages, first: string, second: string): Promise<void> {
  const { vmlinux, loader } = await prepareLoader(say, images.systems[0].debian);
  const disk = await diskImage(say, images);
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-machine-'));
  try {
    const initrd = join(directory, 'initrd');
    writeInitrd(initrd, loader, machineFiles(first, second));
    const args = [
      ...['-nodefaults', '-no-user-config', '-display', 'none', '-M', 'pc', '-m', String(memoryMb), '-no-reboot'],
      // The clocks advance with the instructions, so the VM is never too slow for its own time limits.
      ...['-accel', 'tcg,thread=single', '-cpu', 'max', '-icount', 'shift=0,sleep=on'],
      ...['-kernel', vmlinux, '-initrd', initrd, '-append', kernelWords],
      ...['-drive', `file=${disk},if=none,id=root,format=raw,readonly=on`, '-device', 'virtio-blk-pci,drive=root'],
      ...['-device', 'i6300esb', '-serial', 'stdio'],
    ];
    const said = await run('qemu-system-x86_64', args, { limitMs });
    const lines = [...said.matchAll(/^.*TRIAL (.*?)\r?$/gm)].map(([, line = '']) => line);
    for (const line of lines) print(`                   ${line}`);
    const end = said.slice(said.lastIndexOf('TRIAL'));
    if (/sysrq: Resetting/.test(end)) return;
    const log = `${directory}.log`;
    writeFileSync(log, said);
    throw new Error(`the VM has ended after '${lines.at(-1) ?? 'nothing'}': see ${log}`);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

function machineFiles(first: string, second: string): GuestFile[] {
  const text = (path: string, content: string, mode = 0o644) => ({ path, mode, bytes: Buffer.from(content) });
  const file = (path: string, from: string, mode = 0o644) => ({ path, mode, bytes: readFileSync(from) });
  return [
    text('lab/init', '#!/bin/sh\nexec /sbin/init\n', 0o755),
    text('etc/systemd/system/trial.service', '[Service]\nType=simple\nExecStart=/lab/trial\n'),
    text('etc/systemd/system/multi-user.target.d/trial.conf', '[Unit]\nWants=trial.service\n'),
    file('lab/trial', join(root, 'scripts/labs/nodes/trial'), 0o755),
    file('lab/block-javascript.mjs', join(root, 'dist/scripts/labs/cluster/block-javascript.js')),
    file('srv/first.deb', first),
    file('srv/second.deb', second),
  ];
}
