/**
 * Reports changes to the VMs on this node.
 *
 * libvirt has events for starts, stops and `virsh define`, but none for `attach-disk --config`, `setmaxmem`, a snapshot
 * or the autostart flag. All of these rewrite a file in its configuration directory, so that is watched too. So are
 * the status files of running VMs, which change with a backup or a `--live` change. All sources may miss something, which the periodic sync then finds.
 */

import { type FSWatcher, watch } from 'node:fs';
import { basename, join } from 'node:path';
import type { Libvirt } from './libvirt.js';

export interface DomainListener {
  /** A VM was defined or undefined, or has changed its state. */
  readonly onEvent: (path: string, isStateChange: boolean) => void;
  /** The definition or the autostart flag of the VM with this name has changed, or else its status file. */
  readonly onFile: (name: string, isStatus: boolean) => void;
  /** Events may have been lost. */
  readonly onRenewed: () => void;
}

const directories = ['etc/libvirt/qemu', 'etc/libvirt/qemu/autostart', 'run/libvirt/qemu'];

export class DomainEvents {
  readonly #libvirt: Libvirt;
  readonly #root: string;
  readonly #listener: DomainListener;
  readonly #watchers = new Map<string, FSWatcher>();
  #isListening = false;

  /** @param root prefix of /etc, for tests */
  constructor(libvirt: Libvirt, root: string, listener: DomainListener) {
    this.#libvirt = libvirt;
    this.#root = root;
    this.#listener = listener;
  }

  /** False if edits have to be found by polling. */
  get seesEdits(): boolean {
    return this.#watchers.has(directories[0] ?? '');
  }

  /** Call it whenever libvirt has answered: a node without VMs does not connect to D-Bus, and libvirt may be installed later. */
  listen(): void {
    if (!this.#isListening) this.#libvirt.onEvent(this.#listener.onEvent, this.#listener.onRenewed);
    this.#isListening = true;
    for (const directory of directories) if (!this.#watchers.has(directory)) this.#watch(directory);
  }

  #watch(directory: string): void {
    const end = (): void => {
      this.#watchers.get(directory)?.close();
      this.#watchers.delete(directory);
    };
    try {
      const watcher = watch(join(this.#root, directory), { persistent: false }, (_, file) => {
        if (file?.endsWith('.xml')) this.#listener.onFile(basename(file, '.xml'), directory.startsWith('run/'));
        // The directory itself was removed.
        else if (file === basename(directory)) end();
        else if (file === 'autostart') {
          this.listen();
          this.#listener.onRenewed();
        }
      });
      this.#watchers.set(directory, watcher.on('error', end));
    } catch {
      // libvirt creates the autostart directory when it first needs it.
    }
  }
}
