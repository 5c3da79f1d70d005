/** Proxmox VE as a fence device. Its commands are tasks, which may fail after they were accepted. */

import { X509Certificate } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import * as z from 'zod';
import { agentMessage } from '../../os/program-message.js';
import type { Parameters } from '../agents.js';
import { DeviceProblem, type Hypervisor, pollMs, type Vm, type VmReading, type VmState } from './hypervisor.js';
import { checked, commonRules, listOf, matching, type ParameterRules } from './parameters.js';
import { ProxmoxApi } from './proxmox-api.js';

export const proxmoxRules = {
  ...commonRules,
  vmid: matching(/^[1-9]\d{2,8}$/, "the id of the node's VM"),
  username: matching(/^[!-~]+@[\w.-]+![\w.-]+$/, "the id of an API token, such as 'holdfast@pve!fence'"),
  password: matching(/^[\w-]+$/, 'the secret of the API token'),
  fingerprint: {
    ...listOf({
      rule: "the SHA-256 fingerprint that 'pvenode cert info' prints",
      parse: (value) => /^[\dA-F]{2}(:[\dA-F]{2}){31}$/.exec(value.toUpperCase())?.[0],
    }),
    isOptional: true,
  },
  certificate: {
    rule: "the cluster's CA, with --from certificate=pve-root-ca.pem",
    parse(value) {
      try {
        return new X509Certificate(value).toString().trim();
      } catch {
        return undefined;
      }
    },
    isOptional: true,
  },
} as const satisfies ParameterRules;

export const proxmoxVe: Hypervisor = {
  examine: (typed) => checked('proxmox-ve', proxmoxRules, typed),
  open: async (parameters, deadlineMs) => new ProxmoxVm(new ProxmoxApi(parameters, deadlineMs), parameters),
};

const guests = z.array(z.object({ type: z.string(), vmid: z.number(), node: z.string() }));
const configuration = z.object({ smbios1: z.string().optional(), vmstate: z.string().optional() });
const status = z.object({
  status: z.enum(['running', 'stopped']),
  qmpstatus: z.string(),
  'running-qemu': z.string().optional(),
  lock: z.string().optional(),
});
const task = z.object({ status: z.enum(['running', 'stopped']), exitstatus: z.string().optional() });

export interface ListedVm {
  readonly vmid: number;
  readonly node: string;
}

/** Returns the VMs that the token may see. */
export async function listVms(api: ProxmoxApi): Promise<ListedVm[]> {
  return (await api.ask('GET', '/cluster/resources?type=vm', guests)).filter(({ type }) => type === 'qemu');
}

function pathOf({ node, vmid }: ListedVm): string {
  return `/nodes/${encodeURIComponent(node)}/qemu/${vmid}`;
}

export async function configurationOf(api: ProxmoxApi, vm: ListedVm) {
  const { smbios1 = '', ...rest } = await api.ask('GET', `${pathOf(vm)}/config?current=1`, configuration);
  return { ...rest, uuid: /(?:^|,)uuid=([^,]+)/.exec(smbios1)?.[1]?.toLowerCase() };
}

/** Under these locks, a VM without a process has a saved state, or is about to get one. */
const resumingLocks: ReadonlySet<string | undefined> = new Set(['suspending', 'suspended', 'rollback']);

class ProxmoxVm implements Vm {
  readonly #api: ProxmoxApi;
  readonly #vmid: number;
  readonly #uuid: string | undefined;
  /** As last read. */
  #lock: string | undefined;

  constructor(api: ProxmoxApi, { vmid, uuid }: Parameters) {
    this.#api = api;
    this.#vmid = Number(vmid);
    this.#uuid = uuid;
  }

  async read(): Promise<VmReading> {
    const vm = (await listVms(this.#api)).find(({ vmid }) => vmid === this.#vmid);
    if (vm === undefined)
      throw new DeviceProblem(`does not list VM ${this.#vmid}: correct vmid, or give the API token VM.Audit for it`);
    const now = await this.#api.ask('GET', `${pathOf(vm)}/status/current`, status);
    // Second, because a VM gets its `vmstate` before it loses its process.
    const { uuid, vmstate } = await configurationOf(this.#api, vm);
    // Ids are reused.
    if (uuid !== this.#uuid) throw new DeviceProblem(`finds another UUID in VM ${this.#vmid}: correct vmid`);
    this.#lock = now.lock;
    // If QEMU does not answer, `qmpstatus` is `running` too. Its version shows that it has.
    const withProcess: VmState =
      now.qmpstatus === 'running' && now['running-qemu'] !== undefined ? 'running' : 'paused';
    const withoutProcess: VmState = vmstate !== undefined || resumingLocks.has(now.lock) ? 'saved' : 'off';
    return { state: now.status === 'running' ? withProcess : withoutProcess, host: vm.node };
  }

  kill({ host }: VmReading): Promise<void> {
    return this.#runTask(host, 'status/stop', 'power off');
  }

  /** `status/stop` does nothing to a hibernated VM. Deleting its state also removes the lock `suspended`. */
  discardSavedState({ host }: VmReading): Promise<void> {
    return this.#runTask(host, 'config', 'discard the saved state of', 'delete=vmstate');
  }

  start({ host }: VmReading): Promise<void> {
    return this.#runTask(host, 'status/start', 'start');
  }

  async #runTask(node: string, command: string, purpose: string, form = ''): Promise<void> {
    const id = await this.#api.ask('POST', `${pathOf({ node, vmid: this.#vmid })}/${command}`, z.string(), form);
    const path = `/nodes/${encodeURIComponent(node)}/tasks/${encodeURIComponent(id)}/status`;
    let end = await this.#api.ask('GET', path, task);
    while (end.status === 'running') end = await sleep(pollMs).then(() => this.#api.ask('GET', path, task));
    // A task with warnings has worked too, which the next reading shows.
    if (end.exitstatus === 'OK') return;
    const remedy =
      this.#lock === undefined || this.#lock === 'suspended'
        ? `see its tasks on ${node}`
        : `wait for that job, or run 'qm unlock ${this.#vmid}' on ${node}`;
    throw new DeviceProblem(
      `refuses to ${purpose} VM ${this.#vmid} (${agentMessage(end.exitstatus ?? '', '')}): ${remedy}`,
    );
  }
}
