/** Proxmox VE as a fence device. Its commands are tasks, which may fail after they were accepted. */

import { setTimeout as sleep } from 'node:timers/promises';
import * as z from 'zod';
import { agentMessage } from '../../os/program-message.js';
import type { Parameters } from '../agents.js';
import { certificatesIn } from './certificates.js';
import { DeviceProblem, type Hypervisor, pollMs, type Vm, type VmReading, type VmState } from './hypervisor.js';
import { checked, commonRules, listOf, matching, type ParameterRules } from './parameters.js';
import { Forbidden, ProxmoxApi } from './proxmox-api.js';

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
    parse: certificatesIn,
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
  ha: z.object({ state: z.string().optional() }).optional(),
});
const hosts = z.array(z.object({ status: z.string().optional() }));
const clusterStatus = z.array(z.object({ type: z.string(), quorate: z.coerce.boolean().optional() }));
const task = z.object({ status: z.enum(['running', 'stopped']), exitstatus: z.string().optional() });

export interface ListedVm {
  readonly vmid: number;
  readonly node: string;
}

/** Returns the VMs that the token may see. */
export async function listVms(api: ProxmoxApi): Promise<ListedVm[]> {
  return (await api.ask('GET', '/cluster/resources?type=vm', guests)).filter(({ type }) => type === 'qemu');
}

/** Without quorum, a host answers from its own copy of the cluster's files, however old that is. */
async function hasQuorum(api: ProxmoxApi): Promise<boolean> {
  const all = await api.ask('GET', '/cluster/resources?type=node', hosts);
  const online = all.filter(({ status }) => status === 'online');
  if (all.length === 1 || (all.length > 0 && online.length === all.length)) return true;
  try {
    // A host whose corosync is down lists no cluster.
    const entries = await api.ask('GET', '/cluster/status', clusterStatus);
    return entries.some(({ type, quorate }) => type === 'cluster' && quorate === true);
  } catch (error) {
    // The votes are shown only with Sys.Audit.
    if (error instanceof Forbidden) return online.length > all.length / 2;
    throw error;
  }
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
  #isManaged = false;
  /** The host on which this action has seen its process. */
  #ranOn: string | null = null;

  constructor(api: ProxmoxApi, { vmid, uuid }: Parameters) {
    this.#api = api;
    this.#vmid = Number(vmid);
    this.#uuid = uuid;
  }

  /** Any host can show a process. That there is none elsewhere, only a host with quorum knows. */
  async read(): Promise<VmReading> {
    const api = this.#api;
    for (;;) {
      const found = await this.#readListed().catch(async (error: unknown) => {
        if ((await hasQuorum(api).catch(() => true)) || !api.passOver()) throw error;
        return null;
      });
      if (found === null) continue;
      if (found.state === 'running' || found.state === 'paused') {
        this.#ranOn = found.host;
        return found;
      }
      const asked = api.host;
      const isQuorate = await hasQuorum(api);
      if (api.host !== asked) continue;
      if (isQuorate) {
        // It may have regained its quorum only after it listed the VM.
        if ((await this.#find()).node === found.host && api.host === asked) return found;
      } else if (found.host === this.#ranOn) return found;
      else if (!api.passOver())
        throw new DeviceProblem(
          `cannot tell whether VM ${this.#vmid} runs elsewhere, because ${asked} shows no quorum: see 'pvecm status' there, and give the API token Sys.Audit on / if it has one`,
        );
    }
  }

  async #find(): Promise<ListedVm> {
    const vm = (await listVms(this.#api)).find(({ vmid }) => vmid === this.#vmid);
    if (vm === undefined)
      throw new DeviceProblem(`does not list VM ${this.#vmid}: correct vmid, or give the API token VM.Audit for it`);
    return vm;
  }

  async #readListed(): Promise<VmReading> {
    const vm = await this.#find();
    const now = await this.#api.ask('GET', `${pathOf(vm)}/status/current`, status);
    // Second, because a VM gets its `vmstate` before it loses its process.
    const { uuid, vmstate } = await configurationOf(this.#api, vm);
    // Ids are reused.
    if (uuid !== this.#uuid) throw new DeviceProblem(`finds another UUID in VM ${this.#vmid}: correct vmid`);
    this.#lock = now.lock;
    this.#isManaged = now.ha?.state !== undefined && now.ha.state !== 'ignored';
    // If QEMU does not answer, `qmpstatus` is `running` too. Its version shows that it has.
    const withProcess: VmState =
      now.qmpstatus === 'running' && now['running-qemu'] !== undefined ? 'running' : 'paused';
    const withoutProcess: VmState = vmstate !== undefined || resumingLocks.has(now.lock) ? 'saved' : 'off';
    const flaw = `cannot power VM ${this.#vmid} off or on while its HA state is error: run 'ha-manager set vm:${this.#vmid} --state disabled', which stops it, and start it again`;
    const state = now.status === 'running' ? withProcess : withoutProcess;
    return { state, host: vm.node, ...(now.ha?.state === 'error' && { flaw }) };
  }

  async kill(found: VmReading): Promise<void> {
    this.#refuseIfBlocked(found, 'power off');
    await this.#runTask(found.host, 'status/stop', 'power off');
  }

  /** `status/stop` does nothing to a hibernated VM. Deleting its state also removes the lock `suspended`. */
  discardSavedState({ host }: VmReading): Promise<void> {
    return this.#runTask(host, 'config', 'discard the saved state of', 'delete=vmstate');
  }

  async start(found: VmReading): Promise<void> {
    if (this.#isManaged) this.#refuseIfBlocked(found, 'start');
    await this.#runTask(found.host, 'status/start', 'start');
  }

  /** Proxmox VE's HA manager accepts a command for a locked VM, fails, and from then on leaves the VM in the state error. */
  #refuseIfBlocked({ host, flaw }: VmReading, purpose: string): void {
    if (flaw !== undefined) throw new DeviceProblem(flaw);
    if (this.#lock !== undefined) throw this.#refusal(host, purpose, `VM is locked (${this.#lock})`);
  }

  async #runTask(node: string, command: string, purpose: string, form = ''): Promise<void> {
    const id = await this.#api.ask('POST', `${pathOf({ node, vmid: this.#vmid })}/${command}`, z.string(), form);
    const path = `/nodes/${encodeURIComponent(node)}/tasks/${encodeURIComponent(id)}/status`;
    let end = await this.#api.ask('GET', path, task);
    while (end.status === 'running') end = await sleep(pollMs).then(() => this.#api.ask('GET', path, task));
    // A task with warnings has worked too, which the next reading shows.
    if (end.exitstatus === 'OK') return;
    throw this.#refusal(node, purpose, end.exitstatus ?? '');
  }

  #refusal(node: string, purpose: string, cause: string): DeviceProblem {
    const remedy =
      this.#lock === undefined || this.#lock === 'suspended'
        ? `see its tasks on ${node}`
        : `wait for that job, or run 'qm unlock ${this.#vmid}' on ${node}`;
    return new DeviceProblem(`refuses to ${purpose} VM ${this.#vmid} (${agentMessage(cause, '')}): ${remedy}`);
  }
}
