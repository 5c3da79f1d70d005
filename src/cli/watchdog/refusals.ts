/** Checks whether a watchdog may be validated now. No resource may run here, and the record must survive the reset. */

import { access } from 'node:fs/promises';
import { join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { lastIndex, openLog } from '../../core/log/log.js';
import type { ClusterState } from '../../core/state/cluster-state.js';
import { counted, plural } from '../../core/text.js';
import { runningContainers, runningVms } from '../../host/drivers/running-guests.js';
import { isSameBoot } from '../../host/os/boot-id.js';
import { isVolatile } from '../../host/os/machine.js';
import { runChild } from '../../host/os/process.js';
import { FileStore } from '../../host/store/file-store.js';
import { hasCrashKernel } from '../../host/watchdog/burn-in.js';
import type { KnownWatchdog } from '../../host/watchdog/choice.js';
import { findWatchdogs, heldBy, refusalToArm } from '../../host/watchdog/devices.js';
import { HostGuestProcesses } from '../../proxmox/drivers/processes.js';
import { isProxmoxHost } from '../../proxmox/host.js';
import { meaningOf } from '../../status/protection.js';
import type { StatusReport } from '../../status/report.js';
import { whyNeeded } from '../../status/verdicts/power-off.js';
import { AgentClient } from '../kit/agent-client.js';

function howToEmpty(node: string): string {
  return `'holdfast maintenance enable ${node}' moves resources to other nodes, and 'holdfast disable SID' stops those that cannot move`;
}

/** Returns why the device cannot be validated, or null. */
export function refusalOfDevice(watchdog: KnownWatchdog): string | null {
  const { device, holder, problem } = watchdog;
  if (problem !== null) return problem;
  if (holder !== null) return `cannot validate ${device}: ${heldBy(holder).text}`;
  return refusalToArm(device, watchdog);
}

/** Returns why a crash of the kernel would prove nothing, or leave the node hung; otherwise null. */
export async function refusalOfCrash({ device, kind, validation }: KnownWatchdog, root = '/'): Promise<string | null> {
  if (kind === 'software') return `${device} is softdog, which cannot reset a crashed kernel: validate without --crash`;
  if (validation?.verdict !== 'resets' || validation.bootedMs === undefined)
    return `a crash is timed against an ordinary reset by ${device}, with the board's clock (RTC): set that clock, and validate without --crash first`;
  const rival = (await findWatchdogs(root)).watchdogs.find(
    (each) => each.kind === 'hardware' && each.device !== device && (each.active || each.holder !== null),
  );
  if (rival !== undefined)
    return `${rival.device} is armed, and would reset this node in place of ${device}: 'holdfast watchdog list' shows by which program`;
  if (!(await hasCrashKernel(root))) return null;
  return "kdump would reboot this node without the watchdog: run 'kdump-config unload' first, which lasts until the next boot";
}

/** Returns why the record of the validation would not survive the reset, or null if it does. */
export async function refusalOfDirectory(stateDir: string): Promise<string | null> {
  if (!(await isVolatile(stateDir))) return null;
  return `the reset would erase the validation record, because ${stateDir} is in memory: configure a stateDir on a disk`;
}

/** Returns why resources may be running here according to the agent, or null if none are. */
export function refusalOfAgent({ local, services, nodes, watchdog }: StatusReport): string | null {
  const here = services.filter(({ node, target, state }) => state !== 'stopped' && [node, target].includes(local.name));
  const remedy = howToEmpty(local.name ?? 'NODE');
  if (local.name === null || here.length > 0) return runsHere(here, remedy);
  const own = nodes.find(({ nodeId }) => nodeId === local.nodeId);
  if (own !== undefined && (own.services > 0 || own.lrm === 'active')) return runsHere([], remedy);
  if (watchdog.state === 'idle' || watchdog.state === 'refused') return null;
  return `the agent has ${watchdog.device} open (${watchdog.state}), and closes it when no resource runs here: ${remedy}`;
}

/**
 * Returns why the cluster may start a resource here before the reset, or null if it may not. A cluster without quorum
 * starts nothing, and could not enable maintenance mode. With quorum, only maintenance mode keeps resources away,
 * or an agent that has no trusted watchdog, which stays so until it restarts. A resource that is added later does not start
 * here either, because the agent arms no watchdog during a validation.
 */
export function refusalOfCluster({
  cluster,
  local,
  nodes,
  proxmox,
  services,
  watchdog,
  protection,
}: StatusReport): string | null {
  // Proxmox VE's HA manager starts nothing on a node whose watchdog is free.
  if (!cluster.connected || !cluster.quorate || proxmox === 'proxmox') return null;
  if (watchdog.state === 'refused' && meaningOf(protection).kind === 'unprotected') return null;
  const own = nodes.find(({ nodeId }) => nodeId === local.nodeId);
  if (own === undefined)
    return 'this node is about to join the cluster, which may then start resources on it: try again in a minute';
  if (own.maintenance || services.length === 0) return null;
  return `the cluster may start resources on this node before the reset: run 'holdfast maintenance enable ${own.name}' first`;
}

function runsHere(services: readonly { readonly sid: string }[], remedy: string): string {
  const sids = [...new Set(services.map(({ sid }) => sid))];
  const what = sids.length > 0 ? sids.slice(0, 5).join(', ') : 'resources';
  return `${what} may be running on this node, which the validation would reset: ${remedy}`;
}

/** Only the agent can stop or move resources. Without the agent, only a reboot makes sure that none run. */
const withoutAgent = `start holdfastd and wait for quorum, then ${howToEmpty('NODE')}; or reboot this node and validate before holdfastd starts`;

/** Returns why resources may be running here while the agent is down, or null if none are assigned to this boot. */
export function refusalOfStore(states: readonly ClusterState[], bootId: string): string | null {
  const here = states
    .flatMap(({ services }) => Object.values(services))
    .filter((service) => isSameBoot(service.bootId, bootId) || isSameBoot(service.targetBootId, bootId));
  return here.length === 0 ? null : runsHere(here, withoutAgent);
}

/** Returns why guests prevent the validation, whether Holdfast manages them or not; null if none runs. */
export function refusalOfGuests(root = '/'): string | null {
  const processes = new HostGuestProcesses(runChild, root);
  const ofProxmox = isProxmoxHost() ? processes.count('vm') + processes.count('ct') : 0;
  const count = ofProxmox + runningVms(root).length + runningContainers(join(root, 'sys/fs/cgroup')).length;
  if (count === 0) return null;
  return `${counted(count, 'guest is', 'guests are')} running on this node, which the validation would reset: migrate or stop ${plural(count, 'it', 'them')} first`;
}

/** @throws HF_CONFLICT if resources are running here, or may be */
export async function refuseIfInUse(socket: string, stateDir: string, bootId: string): Promise<void> {
  const report = await agentReport(socket);
  const stored = report === null || report.local.name === null;
  const refusal = stored ? refusalOfStore(await storedStates(stateDir), bootId) : refusalOfAgent(report);
  const byCluster = report && (refusalOfCluster(report) ?? whyNeeded(report, report.local.name ?? ''));
  const later = refusal ?? byCluster ?? refusalOfGuests();
  if (later !== null) throw new HoldfastError('HF_CONFLICT', later);
}

/** Returns null if no agent is running. @throws HF_CONFLICT if one may be running but does not answer */
async function agentReport(socket: string): Promise<StatusReport | null> {
  try {
    return await new AgentClient(socket).get('/v1/status');
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== 'HF_UNREACHABLE') throw error;
    const { code = '' } = (error.cause ?? {}) as NodeJS.ErrnoException;
    if (['ENOENT', 'ECONNREFUSED'].includes(code)) return null;
    const message = `resources may be running here: ${error.message}; or restart the agent, then validate`;
    throw new HoldfastError('HF_CONFLICT', message, { cause: error });
  }
}

/** Returns the stored state up to the last known commit, and up to the last entry, which may be committed as well. */
async function storedStates(stateDir: string): Promise<readonly ClusterState[]> {
  const there = await access(stateDir).then(
    () => true,
    () => false,
  );
  const loaded = there ? await new FileStore(stateDir).load() : ({ outcome: 'empty' } as const);
  if (loaded.outcome === 'empty') return [];
  if (loaded.outcome === 'damaged') {
    const message = `resources may be running here, because the agent is down and its stored state is damaged (${loaded.detail}): start the agent`;
    throw new HoldfastError('HF_CONFLICT', message);
  }
  const { record } = loaded;
  return [record, { ...record, commitIndex: lastIndex(record) }].map((each) => openLog(each).committed);
}
