/** A VM with UEFI keeps its variables when its node is lost, though libvirt stores them on that node. */

import { randomBytes, randomUUID } from 'node:crypto';
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { until } from '../command.js';
import { withCache } from '../images.js';
import { print, type Step } from '../steps.js';
import { patienceMs } from './guests.js';
import type { GuestLab } from './lab.js';

const sid = 'vm:uefi';
const file = '/var/lib/libvirt/qemu/nvram/uefi_VARS.fd';

export async function uefi(lab: GuestLab, step: Step): Promise<void> {
  const mark = randomBytes(32);
  const hasMark = (node: number) => {
    const path = lab.inside(node, file);
    return existsSync(path) && readFileSync(path).includes(mark);
  };
  await withCache(
    (text) => print(`guests: ${text}`),
    ['ovmf'],
    async () => undefined,
  );
  for (const node of lab.machines) {
    for (const directory of ['/usr/share/OVMF', '/usr/share/qemu/firmware']) {
      cpSync(directory, lab.inside(node, directory), { recursive: true, verbatimSymlinks: true });
    }
  }
  await step('a VM with UEFI has variables on one node', async () => {
    writeFileSync(lab.shared('uefi.xml'), domainXml);
    await lab.run(1, 'virsh', 'define', '/shared/uefi.xml');
    await lab.run(1, 'virsh', 'start', 'uefi');
    await lab.run(1, 'virsh', 'destroy', 'uefi');
    writeFileSync(lab.inside(1, file), withVariable(readFileSync(lab.inside(1, file)), mark));
  });
  /** Resolves with the one of these nodes that runs the VM. */
  const untilRunning = async (nodes: readonly number[]): Promise<number> => {
    let node = 0;
    const runs = async (): Promise<boolean> => {
      node = (await lab.runsOn(sid, nodes)) ?? 0;
      return nodes.includes(node);
    };
    await until(`${sid} to run`, runs, patienceMs);
    if (!hasMark(node)) throw new Error(`node${node} runs the VM without its variables`);
    return node;
  };
  const first = await step('it is added, and has them where it runs', async () => {
    await lab.run(1, 'holdfast', 'add', sid);
    return untilRunning(lab.machines);
  });
  const others = lab.othersOf(first);
  const second = await step(`node${first} loses its power, and another one has them`, async () => {
    await lab.powerOff(first);
    return untilRunning(others);
  });
  await lab.boot(first);
  await lab.untilWhole(patienceMs);
  await step('it is removed', async () => {
    await lab.run(second, 'holdfast', 'remove', sid);
    await until('it to stop', async () => (await lab.status(second))?.services.length === 0, patienceMs);
  });
}

/** The VM needs no system: its firmware is enough, and does not answer the power button. */
const domainXml = `<domain type='qemu'>
  <name>uefi</name>
  <uuid>${randomUUID()}</uuid>
  <memory unit='MiB'>192</memory>
  <os firmware='efi'>
    <type arch='x86_64' machine='q35'>hvm</type>
    <firmware><feature enabled='no' name='secure-boot'/></firmware>
  </os>
  <features><acpi/></features>
  <devices><memballoon model='none'/></devices>
</domain>
`;

/**
 * Adds a variable as a guest would do it. The file has a header with its own length at 0x30, then one of 28 bytes, then the
 * variables (EDK II, VariableFormat.h). What is free is 0xff.
 */
function withVariable(bytes: Buffer, value: Buffer): Buffer {
  const headerBytes = 60;
  const name = Buffer.from('HoldfastLab\0', 'utf16le');
  const vendor = Buffer.from(randomUUID().replaceAll('-', ''), 'hex');
  let at = bytes.readUInt16LE(0x30) + 28;
  while (bytes.readUInt16LE(at) === 0x55aa) {
    at = Math.ceil((at + headerBytes + bytes.readUInt32LE(at + 36) + bytes.readUInt32LE(at + 40)) / 4) * 4;
  }
  const header = Buffer.alloc(headerBytes);
  header.writeUInt16LE(0x55aa, 0);
  header.writeUInt8(0x3f, 2); // it is complete
  header.writeUInt32LE(7, 4); // non-volatile, for the firmware and for the system
  header.writeUInt32LE(name.length, 36);
  header.writeUInt32LE(value.length, 40);
  vendor.copy(header, 44);
  const changed = Buffer.from(bytes);
  Buffer.concat([header, name, value]).copy(changed, at);
  return changed;
}
