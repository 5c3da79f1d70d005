/** `holdfast fence scan` for nodes that are VMs: finds each node's VM by its UUID, and adds its hypervisor as a fence device. */

import { HoldfastError } from '../../core/errors.js';
import type { HypervisorAgent } from '../../core/state/fence-devices.js';
import { DeviceProblem } from '../../host/fence-devices/hypervisors/hypervisor.js';
import type { NodeStatus, StatusReport } from '../../status/report.js';
import { AgentClient } from '../kit/agent-client.js';
import { printLines } from '../kit/answers.js';
import { type ChangeOptions, made } from '../kit/changes.js';
import { type ExitCode, exitCodes, printJson, warn } from '../kit/output.js';
import { asStep } from '../kit/waiting.js';

type Parameters = Readonly<Record<string, string>>;

export interface FoundVm {
  /** Its name or id there. */
  readonly name: string;
  readonly host: string;
  /** Why it cannot be fenced, with the remedy. */
  readonly problem?: string;
}

/** The hosts that the user has named. The methods may reject with a DeviceProblem. */
export interface Site {
  readonly agent: HypervisorAgent;
  /** Returns the VMs that have these UUIDs, by UUID. */
  find(uuids: readonly string[]): Promise<ReadonlyMap<string, FoundVm>>;
  /** Makes the hosts accept fence devices for these VMs. Returns the parameters of each, by UUID. */
  admit(uuids: readonly string[]): Promise<ReadonlyMap<string, Parameters>>;
}

export interface HypervisorScanOptions extends ChangeOptions {
  readonly add: boolean;
}

interface Scanned {
  readonly node: string;
  readonly uuid: string | null;
  readonly vm: string | null;
  readonly host: string | null;
  /** The id of its fence device. */
  device: string | null;
  readonly problem: string | null;
  warnings: readonly string[];
}

export async function scanHypervisor(site: Site, options: HypervisorScanOptions): Promise<ExitCode> {
  const report = await new AgentClient(options.socket, warn).get('/v1/status');
  const nodes = report.nodes.filter(({ isWitness, state }) => !isWitness && state !== 'gone');
  const uuids = nodes.flatMap(({ vmUuid }) => vmUuid || []);
  const vms = uuids.length === 0 ? new Map<string, FoundVm>() : await asked(site, site.find(uuids));
  const scanned = nodes.map((node) => describe(node, vms, site, report));
  const missing = scanned.filter(({ device, problem }) => device === null && problem === null);
  if (options.add && missing.length > 0) await addDevices(site, missing, options);
  if (options.json) await printJson({ nodes: scanned });
  else await printLines([...scanned.map((each) => lineOf(each, missing)), ...nextStep(missing, options)]);
  return scanned.every(({ problem }) => problem === null) ? exitCodes.done : exitCodes.failed;
}

function describe(
  { name, vmUuid }: NodeStatus,
  vms: ReadonlyMap<string, FoundVm>,
  site: Site,
  report: StatusReport,
): Scanned {
  const vm = vms.get(vmUuid ?? '');
  const devices = report.fenceDevices.filter(({ node }) => node === name);
  const own = devices.find(({ agent, parameters }) => agent === site.agent && parameters.uuid === vmUuid);
  const other = devices.find((device) => device !== own);
  const whyNot = (): string | null => {
    if (vmUuid === undefined) return 'it has not reported that it is a VM: if it is, start its agent';
    if (vmUuid === '') return "its firmware has no UUID: add its device with 'holdfast fence add'";
    if (report.nodes.some((each) => each.name !== name && each.vmUuid === vmUuid))
      return `another node also has the UUID ${vmUuid}: give each VM its own`;
    if (own !== undefined) return null;
    if (vm === undefined) return `no VM there has its UUID ${vmUuid}: scan the host that it runs on`;
    return (
      vm.problem ??
      (other ? `it already has the device ${other.id}: run 'holdfast fence remove ${other.id}' first` : null)
    );
  };
  const found = { uuid: vmUuid || null, vm: vm?.name ?? null, host: vm?.host ?? null };
  return { node: name, ...found, device: own?.id ?? null, problem: whyNot(), warnings: [] };
}

async function addDevices(site: Site, missing: readonly Scanned[], options: ChangeOptions): Promise<void> {
  const admitted = await asked(site, site.admit(missing.flatMap(({ uuid }) => uuid ?? [])));
  for (const each of missing) {
    const body = { node: each.node, agent: site.agent, level: 1, parameters: admitted.get(each.uuid ?? '') ?? {} };
    const { device, warnings } = await made(asStep({ path: '/v1/fence-devices', body, done: () => '' }), options);
    Object.assign(each, { device, warnings });
    if (!options.json) for (const warning of warnings) warn(warning);
  }
}

function lineOf(each: Scanned, missing: readonly Scanned[]): string {
  const { node, vm, host, device, problem } = each;
  if (problem !== null) return `${node} cannot be fenced by this hypervisor, because ${problem}`;
  const found = vm === null ? `${node} is not there` : `${node} is the VM ${vm} on ${host}`;
  return device === null ? found : `${found}: ${device} ${missing.includes(each) ? 'was added' : 'already exists'}`;
}

function nextStep(missing: readonly Scanned[], { add }: HypervisorScanOptions): string[] {
  if (missing.length === 0) return [];
  return [add ? "now run 'holdfast fence validate --all'" : 'repeat this command with --add to add the fence devices'];
}

async function asked<Answer>({ agent }: Site, answer: Promise<Answer>): Promise<Answer> {
  try {
    return await answer;
  } catch (error) {
    throw error instanceof DeviceProblem
      ? new HoldfastError('HF_AGENT', `the ${agent} device ${error.message}`)
      : error;
  }
}
