/** A guest that boots at once and costs no CPU. */

import { writeFileSync } from 'node:fs';
import type { GuestLab } from './lab.js';

/** It enables the ACPI power button, halts until that is pressed, and powers off. SeaBIOS puts the ACPI registers at port 0x600. */
const bootSector = Buffer.alloc(512);
Buffer.from('ba0206b80001ef fbf4 ba0006edf6c40174f5 ba0406b80020ef ebec'.replaceAll(' ', ''), 'hex').copy(bootSector);
bootSector.writeUInt16LE(0xaa55, 510);

/** Writes a qcow2 image with that guest to a file or device of a node. */
export async function createBootDisk(lab: GuestLab, node: number, file: string, sizeMiB = 1): Promise<void> {
  writeFileSync(lab.shared('guest.raw'), Buffer.concat([bootSector], sizeMiB * 2 ** 20));
  await lab.run(node, 'qemu-img', 'convert', '-f', 'raw', '-O', 'qcow2', '/shared/guest.raw', file);
}
