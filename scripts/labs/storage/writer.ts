/** The VM of the storage scenario. Its whole system is the boot sector in writer.s. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { root } from '../command.js';
import { run } from '../host.js';
import type { Volume } from './cluster.js';

/** Assembles it with binutils, which the addon's compiler needs anyway. */
export async function bootSector(): Promise<Buffer> {
  const cwd = mkdtempSync(join(tmpdir(), 'holdfast-writer-'));
  try {
    await run('as', ['--32', '-o', 'writer.o', join(root, 'scripts/labs/storage/writer.s')], { cwd });
    await run('ld', ['-m', 'elf_i386', '-Ttext=0x7c00', '--oformat=binary', '-o', 'writer', 'writer.o'], { cwd });
    return readFileSync(join(cwd, 'writer'));
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

export interface Endpoint {
  readonly address: string;
  readonly port: number;
}

/** The disk has the settings that Holdfast starts a VM with. Without `acksTo`, the VM has no serial port. */
export function writerXml({ name, type, source }: Pick<Volume, 'name' | 'type' | 'source'>, acksTo?: Endpoint): string {
  const serial =
    acksTo && `<serial type='udp'><source mode='connect' host='${acksTo.address}' service='${acksTo.port}'/></serial>`;
  return `<domain type='qemu'>
  <name>${name}</name>
  <memory unit='MiB'>16</memory>
  <os><type arch='x86_64' machine='pc'>hvm</type></os>
  <features><acpi/></features>
  <devices>
    <disk type='${type}' device='disk'>
      <driver name='qemu' type='raw' cache='none' error_policy='stop' rerror_policy='stop' queue_size='1024'/>
      ${source}
      <target dev='vda' bus='virtio'/>
      <address type='pci' slot='4'/>
    </disk>
    <controller type='usb' model='none'/>
    <memballoon model='none'/>
    ${serial ?? ''}
  </devices>
</domain>
`;
}
