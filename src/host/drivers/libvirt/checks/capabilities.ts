/** Checks whether QEMU on this node can emulate the hardware of a VM. */

import { parseXml, type XmlElement } from '../../../os/xml.js';
import { childOf, type Hardware } from '../domain.js';
import type { Libvirt } from '../libvirt.js';

type Source = Pick<Libvirt, 'capabilities' | 'domainCapabilities' | 'supportsCpu'>;

/** The answers change when QEMU or the kernel is upgraded. */
const freshMs = 600_000;

export class Capabilities {
  readonly #libvirt: Source;
  readonly #known = new Map<string, { readonly document: Promise<XmlElement>; readonly sinceMs: number }>();

  constructor(libvirt: Source) {
    this.#libvirt = libvirt;
  }

  /**
   * Returns the cause and the remedy if this node cannot emulate the hardware; null if it can, or if that is unknown.
   */
  async problemWith({ type, arch, machine, emulator, cpu }: Hardware): Promise<string | null> {
    const host = await this.#ask('host', () => this.#libvirt.capabilities());
    const guest = host.children
      .flatMap((child) => (child.name === 'guest' ? [childOf(child, 'arch')] : []))
      .find((each) => each?.attributes.get('name') === arch);
    const usual = childOf(guest, 'emulator')?.text ?? '';
    // Another QEMU binary may support other hardware.
    if (guest === undefined || (emulator !== '' && emulator !== usual)) return null;
    const has = (name: string, is: (element: XmlElement) => boolean) =>
      guest.children.some((child) => child.name === name && is(child));
    if (!has('domain', ({ attributes }) => attributes.get('type') === type)) {
      return type === 'kvm' ? 'this node has no KVM: enable virtualization in its firmware' : null;
    }
    if (machine !== '' && !has('machine', ({ text }) => text === machine)) {
      return `QEMU on this node does not support the machine type ${machine}: upgrade QEMU, or give the VM an older type`;
    }
    // Without KVM, QEMU emulates what the host lacks.
    if (cpu === null || type !== 'kvm') return null;
    const key = [usual, arch, machine, type] as const;
    const domain = await this.#ask(key.join(' '), () => this.#libvirt.domainCapabilities(...key));
    const custom = childOf(domain, 'cpu')?.children.find(({ attributes }) => attributes.get('name') === 'custom');
    const model = custom?.children.find(({ name, text }) => name === 'model' && text === cpu.model);
    // libvirt itself makes both checks before a start. The second one takes disabled features into account.
    if (model?.attributes.get('usable') !== 'no' || (await this.#libvirt.supportsCpu(cpu.xml))) return null;
    return `this node's CPU lacks features of the model ${cpu.model}: give the VM an older CPU model`;
  }

  async #ask(key: string, ask: () => Promise<string>): Promise<XmlElement> {
    const known = this.#known.get(key);
    if (known !== undefined && performance.now() - known.sinceMs < freshMs) return known.document;
    const document = ask().then(parseXml);
    this.#known.set(key, { document, sinceMs: performance.now() });
    document.catch(() => this.#known.delete(key));
    return document;
  }
}
