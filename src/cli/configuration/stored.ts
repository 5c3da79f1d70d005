/** Exports a configuration from this node's disk, as an agent with that state would. */

import { type Drivers, type Exported, exportState } from '../../control/configuration/export.js';
import { typeOf } from '../../core/names.js';
import { defaultsOf } from '../../core/state/defaults.js';
import { loadConfig } from '../../host/config.js';
import { definitionFormat } from '../../host/drivers/libvirt/definitions/file-format.js';
import { pathOfStored, storedState } from '../../host/store/offline.js';
import { isProxmoxHost } from '../../proxmox/host.js';

export interface StoredSource {
  /** A directory; otherwise this node's state directory is read. */
  readonly store: string | true | undefined;
  /** A name from `holdfast store list`. */
  readonly from: string | undefined;
  readonly config: string | undefined;
}

export async function exportStored({ store, from = 'store', config }: StoredSource): Promise<Exported> {
  const state = await storedState(pathOfStored(typeof store === 'string' ? store : loadConfig(config).stateDir, from));
  // The store may be a copy from another host. Only libvirt's VMs have definitions, and those of Proxmox VE have none.
  const isLibvirt = Object.values(state.services).some(({ definition }) => definition !== '');
  const isProxmox = !isLibvirt && isProxmoxHost();
  const drivers: Drivers = new Map(
    Object.keys(state.services)
      .map(typeOf)
      .map((type) => [
        type,
        isLibvirt && type === 'vm' ? { vms: { format: definitionFormat } } : { defaults: defaultsOf(type, isProxmox) },
      ]),
  );
  return exportState(state, drivers);
}
