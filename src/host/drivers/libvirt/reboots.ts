/** Notices that a guest has rebooted. Its VM stays active meanwhile, so only libvirt's event shows it. */

import { type Libvirt, pathUuid } from './libvirt.js';

export class Reboots {
  readonly #libvirt: Libvirt;
  readonly #uuids = new Set<string | null>();
  #isListening = false;

  constructor(libvirt: Libvirt) {
    this.#libvirt = libvirt;
  }

  /** True if the guest has rebooted since the last call. Call it only for a running VM: it connects to D-Bus. */
  take(uuid: string): boolean {
    if (!this.#isListening) this.#libvirt.onReboot((path) => this.#uuids.add(pathUuid(path)));
    this.#isListening = true;
    return this.#uuids.delete(uuid);
  }
}
