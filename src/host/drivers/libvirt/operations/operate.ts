import { setTimeout as sleep } from 'node:timers/promises';
import type {
  DriverOutcome,
  OperationResult,
  ResourceDefinition,
  ResourceOperation,
} from '../../../../ports/resource-driver.js';
import { isAssigned } from '../../../../ports/resource-driver.js';
import { carryOut, unclear } from '../../outcomes.js';
import { readDomain } from '../domain.js';
import { failure, isMissing } from '../errors.js';
import { isSilence } from '../libvirt.js';
import type { VmHost } from '../vm-host.js';
import { monitor } from './monitor.js';
import { afterEnd, awaitedJob, hasProcess, stateOf } from './observation.js';
import { start } from './start.js';
import { stop, stopCleanly } from './stop.js';

/** A stop, or a start without a timeout, waits this long for an unresponsive libvirt. */
const silentMs = 120_000;

export async function operate(
  host: VmHost,
  operation: ResourceOperation,
  resource: ResourceDefinition,
  timeoutMs?: number,
): Promise<OperationResult> {
  const killFromMs = performance.now() + (operation === 'stop' ? (timeoutMs ?? host.times.stopMs) : 0);
  const endMs = operation === 'stop' || timeoutMs === undefined ? null : performance.now() + timeoutMs;
  // Only queries get the deadline of a monitor. A command that is abandoned early could take effect during the next
  // operation.
  const asked = operation === 'monitor' && endMs !== null ? host.libvirt.until(endMs) : host.libvirt;
  let hasAnswered = false;
  const isKill = operation === 'stop' && resource.isStoppedForStorage === true;
  let isFaultConfirmed = false;
  const hasFailedDisk = async (): Promise<boolean> => {
    isFaultConfirmed = await host.disks.hasFailedDisk(readDomain(resource.definition));
    return isFaultConfirmed;
  };
  let isRoutine = false;
  const work = async (): Promise<DriverOutcome> => {
    const vm = host.definitions.parse(resource);
    const routine = operation === 'monitor' ? await host.routine.begin(vm, asked) : null;
    if (routine?.result) {
      isRoutine = true;
      return routine.result;
    }
    const path = await host.definitions.find(vm.domain, asked);
    hasAnswered = true;
    if (operation === 'start') return start(host, vm, path, endMs);
    if (path === null) return afterEnd(host, vm, null, 'libvirt on this node does not know it', false);
    if (routine !== null) return routine.end(path, await monitor(host, vm, path, asked));
    if (isKill && !(await hasFailedDisk())) {
      const { result } = await stateOf(host, vm.domain, path);
      if (result.outcome === 'running') return result;
    }
    const job = resource.sparesJob ? await awaitedJob(host, vm.domain) : null;
    if (job !== null) {
      const { result } = await stateOf(host, vm.domain, path);
      if (result.outcome === 'running') return { ...result, hasJob: true, detail: `${job} of it is running` };
    }
    // A forced stop has no time for anything else.
    if (timeoutMs === 0) return stop(host, vm, path, killFromMs);
    const result = await stopCleanly(host, vm, path, killFromMs);
    if (result.outcome === 'stopped') await host.disks.release(resource, vm.domain);
    return result;
  };
  // Starts and stops begin by checking the VM's state, so they can be retried. A monitor is repeated anyway.
  const patiently = async (): Promise<DriverOutcome> => {
    for (;;) {
      try {
        return await work();
      } catch (error) {
        if (!isSilence(error)) throw error;
        if (performance.now() >= (endMs ?? killFromMs + (isKill ? host.times.killMs : silentMs))) {
          // libvirt often hangs together with the storage, and then only a reset of this node helps.
          if (!isKill || !(isFaultConfirmed || (await hasFailedDisk()))) throw error;
          return { outcome: 'error', detail: `libvirt has not killed it (${(error as Error).message})` };
        }
        await sleep(host.times.pollMs);
      }
    }
  };
  const unlessItRuns = async (error: unknown): Promise<DriverOutcome> => {
    if (!isMissing(error) || hasAnswered || !(await hasProcess(host, readDomain(resource.definition)))) throw error;
    return unclear('its process is running here, but cannot be managed without libvirt-dbus: install that package');
  };
  const attempt = () => (operation === 'monitor' ? work : patiently)().catch(unlessItRuns);
  // Once libvirt has answered, a start may have begun, even if libvirt-dbus has disappeared since.
  const classifyError = (error: unknown): DriverOutcome =>
    hasAnswered && isMissing(error) ? unclear(error.message) : failure(error);
  const noteReboot = (outcome: DriverOutcome): DriverOutcome =>
    outcome.outcome === 'running' && host.reboots.take(host.definitions.parse(resource).domain.uuid)
      ? { ...outcome, hasRebooted: true }
      : outcome;
  const result = await carryOut(operation, resource.sid, () => attempt().then(noteReboot), classifyError);
  // A job that begins changes the status file.
  if (isRoutine && !host.jobs.has(resource.sid)) return result;
  const vm = result.outcome === 'running' && isAssigned(resource) ? host.definitions.recordOf(resource.sid) : undefined;
  const job = vm === undefined ? null : await awaitedJob(host, vm.domain).catch(() => null);
  host.jobs.note(resource.sid, job, vm?.domain.name);
  return result;
}
