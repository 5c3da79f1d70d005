import { setTimeout as sleep } from 'node:timers/promises';
import type { DefinitionChange, DriverOutcome } from '../../../../ports/resource-driver.js';
import { stopped, unclear } from '../../outcomes.js';
import type { Vm } from '../definitions/definition.js';
import { changeOf, type Purpose } from '../definitions/ownership.js';
import type { Domain } from '../domain.js';
import { classifyStatus, isMoving, vanished } from '../domain-states.js';
import { unlessRefused } from '../errors.js';
import { userJobOf } from '../jobs.js';
import type { DomainStatus } from '../libvirt.js';
import { vmUsage } from '../qemu-process.js';
import type { VmHost } from '../vm-host.js';

/**
 * Returns the state of a VM. A migrating VM does not count as running, although it still runs here, because the
 * migration continues without the agent that began it. If this node kept the VM, it would restart it after it has
 * left.
 */
export async function stateOf(
  host: VmHost,
  domain: Domain,
  path: string,
  libvirt = host.libvirt,
): Promise<{ readonly status: DomainStatus; readonly result: DriverOutcome }> {
  let unanswered: unknown = null;
  const isLeaving = await libvirt.isLeaving(path).catch((error: unknown) => {
    unanswered = error;
    return false;
  });
  // The status is read second, so that it reflects a migration that completes between the two queries.
  const status = await libvirt.statusOf(path);
  // libvirt refuses the first query if the VM is off or migrating in, and while a backup begins.
  const isExplained = unanswered === null || status.state === 'off' || classifyStatus(status) === isMoving;
  if (!isExplained && (await userJobOf(domain, host.root)) === null) throw unanswered;
  return { status, result: isLeaving && status.state !== 'off' ? isMoving : classifyStatus(status) };
}

export async function unpause(host: VmHost, path: string, { state }: DomainStatus): Promise<void> {
  if (state === 'paused') await host.libvirt.resume(path).catch(unlessRefused);
  if (state === 'suspended') await host.libvirt.wake(path).catch(unlessRefused);
}

/** The result of a monitor or a stop does not depend on the definition. The agent's own sync tells the log of one that cannot be read. */
export function trackIfPossible(
  host: VmHost,
  vm: Vm,
  purpose: Purpose,
): Promise<{ readonly vm: Vm; readonly xml: string }> {
  return host.definitions.track(vm, purpose).catch(() => ({ vm, xml: vm.cluster.xml }));
}

/** An operation waits no longer for a commit, because an isolated node must stop its VMs before its lease ends. */
const commitMs = 3_000;

/** Has the cluster store a change. Returns why that has failed; null if it is committed. */
export function whyUncommitted({ definitions }: VmHost, vm: Vm, change: DefinitionChange): Promise<string | null> {
  const stored = definitions.state.commit(vm.resource.sid, change).then(
    () => null,
    ({ message }: Error) => message,
  );
  return Promise.race([stored, sleep(commitMs, 'the cluster has not answered in time', { ref: false })]);
}

/** A transient VM would vanish in a stop. A migration would turn its live XML into its definition, without pending edits. */
export async function makePersistent(host: VmHost, vm: Vm, path: string): Promise<void> {
  if (!(await host.libvirt.isPersistent(path))) await trackIfPossible(host, vm, 'leave');
}

/** Classifies a VM that is not running here. @param status null if libvirt does not know it */
export async function afterEnd(
  host: VmHost,
  vm: Vm,
  status: DomainStatus | null,
  detail: string,
  wasKilled: boolean,
): Promise<DriverOutcome> {
  if (await host.queuedStarts.has(vm.domain.uuid)) return unclear('libvirt may still have a start of it queued');
  const hasVanished = await host.runs.follow(vm.resource, status);
  const end = await classifyEnd(host, vm, detail, wasKilled);
  return hasVanished && end.outcome === 'stopped' ? vanished(status) : end;
}

/**
 * Classifies a VM that libvirt reports as off.
 * @param wasKilled it may have died recently, in the middle of a write
 */
async function classifyEnd(host: VmHost, vm: Vm, detail: string, wasKilled: boolean): Promise<DriverOutcome> {
  const { domain, cluster } = vm;
  // libvirtd forgets a running VM if it cannot read its own status file after a restart.
  if (await hasProcess(host, domain)) {
    return unclear('libvirt reports it as off, but its process is running: restart libvirtd, or kill that process');
  }
  const wasForced = await host.lastWrites.areExpected(domain.uuid);
  if (wasKilled || wasForced) {
    // A guest that did not shut down in time may have been waiting for a disk that cannot be probed; one that crashed
    // was working.
    const doubt = vm.resource.isStoppedForStorage ? 'hung' : wasForced ? 'unprobed' : 'none';
    const classified = await host.lastWrites.check(domain.uuid, () => host.disks.silentDisks(domain, doubt), detail);
    if (classified.outcome !== 'stopped') return classified;
  }
  // Only a VM that has run here has newer state than the cluster.
  if (!host.seenRunning.delete(vm.resource.sid) || vm.resource.place === 'elsewhere') return stopped(detail);
  const state = await host.definitions.state.follow({ vm, path: null, isOff: true, hasExecuted: false }, 'end');
  return { ...stopped(detail), ...changeOf(cluster, { ...cluster, state }) };
}

/** Returns the job that a move has to wait for; null if there is none. A job on failed storage would never end. */
export async function awaitedJob({ disks, root }: VmHost, domain: Domain): Promise<string | null> {
  const job = await userJobOf(domain, root);
  return job === null || (await disks.hasFailedDisk(domain)) ? null : job;
}

export async function hasProcess(host: VmHost, domain: Domain): Promise<boolean> {
  return (await vmUsage(domain, host.findControlGroup, host.root)) !== null;
}
