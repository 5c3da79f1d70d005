/** Finds VMs in a Proxmox VE cluster, with the API token that the fence devices will use. */

import { checked } from '../../host/fence-devices/hypervisors/parameters.js';
import { ProxmoxApi } from '../../host/fence-devices/hypervisors/proxmox-api.js';
import { configurationOf, listVms, proxmoxRules } from '../../host/fence-devices/hypervisors/proxmox-ve.js';
import { withProgress } from '../kit/output.js';
import type { FoundVm, Site } from './scan-hypervisor.js';

const scanMs = 120_000;
/** pveproxy has three workers. */
const atOnce = 6;

export class ProxmoxSite implements Site {
  readonly agent = 'proxmox-ve';
  readonly #parameters: Readonly<Record<string, string>>;
  readonly #found = new Map<string, FoundVm>();

  /** @throws HF_AGENT */
  constructor(hosts: string, typed: Readonly<Record<string, string>>) {
    const { uuid: _uuid, vmid: _vmid, ...rules } = proxmoxRules;
    this.#parameters = checked('a scan of Proxmox VE', rules, { ...typed, ip: hosts });
  }

  async find(uuids: readonly string[]): Promise<ReadonlyMap<string, FoundVm>> {
    await withProgress('Proxmox VE', this.#search(uuids));
    return this.#found;
  }

  /** Only the configuration of a VM has its UUID. */
  async #search(uuids: readonly string[]): Promise<void> {
    const api = new ProxmoxApi(this.#parameters, performance.now() + scanMs);
    const left = await listVms(api);
    const work = async (): Promise<void> => {
      for (let vm = left.shift(); vm !== undefined; vm = left.shift()) {
        // Its host may be down, and then it is none of the nodes that run.
        const { uuid = '' } = (await configurationOf(api, vm).catch(() => null)) ?? {};
        const twin = this.#found.get(uuid);
        const problem = `the VMs ${twin?.name} and ${vm.vmid} both have its UUID: give the copy another one`;
        if (uuids.includes(uuid))
          this.#found.set(uuid, { name: String(vm.vmid), host: vm.node, ...(twin && { problem }) });
      }
    };
    await Promise.all(Array.from({ length: atOnce }, work));
  }

  async admit(uuids: readonly string[]) {
    return new Map(uuids.map((uuid) => [uuid, { ...this.#parameters, uuid, vmid: this.#found.get(uuid)?.name ?? '' }]));
  }
}
