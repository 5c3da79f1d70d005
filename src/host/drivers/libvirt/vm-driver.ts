/**
 * The driver for libvirt VMs.
 *
 * The cluster stores the definition of each VM, so every node can start it. definitions/ownership.ts keeps it defined
 * on one node only, and detects the edits that are made there with virsh.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { assert, HoldfastError } from '../../../core/errors.js';
import { type Problem, problem, textsOf } from '../../../core/problem.js';
import type { Sighting, VmOutline } from '../../../core/protocol/messages.js';
import type { LocatedDisks } from '../../../core/state/disk-locations.js';
import { settingDefaults } from '../../../core/state/settings.js';
import { list } from '../../../core/text.js';
import type {
  DriverOutcome,
  Finding,
  Flaw,
  FoundResource,
  GuestAgent,
  HealthNeeds,
  MoveWatch,
  OperationResult,
  ResourceDefinition,
  ResourceDriver,
  ResourceOperation,
  UsageReader,
} from '../../../ports/resource-driver.js';
import { type CommandRunner, runProcess } from '../../os/process.js';
import { Storage } from '../../storage/storage.js';
import { busErrors, DBusError } from '../dbus/messages.js';
import { LastWrites } from '../last-writes.js';
import { carryOut, forcedOff, nameOf, running, stopped, unable, unclear } from '../outcomes.js';
import { runningVms } from '../running-guests.js';
import { Preflight } from './checks/preflight.js';
import { Requirements } from './checks/requirements.js';
import { joinDefinition, splitDefinition, type Vm } from './definitions/definition.js';
import { definitionFormat } from './definitions/file-format.js';
import { withoutMedia } from './definitions/media.js';
import { changeOf, Ownership, type Purpose } from './definitions/ownership.js';
import { validateReplacement } from './definitions/replacement.js';
import { findSightings } from './definitions/sightings.js';
import { TpmFiles } from './definitions/tpm-files.js';
import { UefiTracker } from './definitions/uefi-tracker.js';
import { UefiVariables } from './definitions/uefi-variables.js';
import { drbdDevicesIn } from './disks/drbd-devices.js';
import { policyFlawOf, withPolicy } from './disks/error-policy.js';
import { VmDisks } from './disks/vm-disks.js';
import { type Domain, readDomain } from './domain.js';
import { classifyStatus, isMoving, orderlyEnds, stallOf, vanished } from './domain-states.js';
import { hasGuestAgentChannel, noChannel, pingGuestAgent } from './guest-agent.js';
import { healthNeedsOf } from './health.js';
import {
  type DomainStatus,
  isRefusal,
  isSilence,
  type Libvirt,
  type MoveProgress,
  offBy,
  pausedBy,
} from './libvirt.js';
import { type FindControlGroup, vmUsage } from './qemu-process.js';
import { QueuedStarts } from './queued-starts.js';
import { RunNotes } from './run-notes.js';

export interface VmDriverOptions {
  /** Returns the libvirt URI of a migration target. `{node}` stands for the node's name. */
  readonly migrateUri: () => string;
  /** Default: none can be found. */
  readonly findControlGroup?: FindControlGroup;
  /** Runs the programs that inspect disks and UEFI variables. */
  readonly run?: CommandRunner;
  /** For what this node remembers of definitions, and those that it has removed. Default: only this agent remembers. */
  readonly stateDirectory?: string;
  /** Reports to the operator what was done to a definition. */
  readonly warn?: (text: string) => void;
  /** Called just before a VM is launched, once libvirt has the correct definition. */
  readonly onPrepared?: (sid: string) => void;
  /**
   * For records of VMs that have run or were killed; on an in-memory file system. Default: only this agent knows of
   * them.
   */
  readonly notesDirectory?: string;
  /** Times that tests shorten, milliseconds. */
  readonly times?: Partial<VmTimes>;
  /** Runs virsh, and provides the clock for `graceMs` and `queuedMs`. For tests. */
  readonly runVirsh?: typeof runProcess;
  readonly nowMs?: () => number;
  /** Prefix of /etc, /run, /sys and /proc, for tests. */
  readonly root?: string;
}

export interface VmTimes {
  /** How long to wait for a start that is already in progress, unless the start has a timeout. */
  readonly startMs: number;
  /** How long libvirt may keep a start queued. It waits up to 30 s for another job on the VM. */
  readonly queuedMs: number;
  /** A guest that has not shut down by then is powered off, unless the stop has its own timeout. */
  readonly stopMs: number;
  /** The power button is pressed again after this time, because a guest that is still booting ignores it. */
  readonly pressAgainMs: number;
  readonly pollMs: number;
  /** See definitions/ownership.ts. */
  readonly graceMs: number;
}

const defaultTimes: VmTimes = {
  startMs: 60_000,
  queuedMs: 60_000,
  stopMs: 60_000,
  pressAgainMs: 10_000,
  pollMs: 500,
  graceMs: 10_000,
};
const monitorIntervalMs = 10_000;
/** A VM that was powered off disappears within this time, unless its process hangs in the kernel. */
const destroyedMs = 30_000;
/** The core cancels a migration after its timeout. virsh is killed this much later, in case libvirt does not react. */
const migrationGraceMs = 60_000;
/**
 * QEMU throttles the vCPUs one step further after every second pass in which the guest dirties more than half as much memory
 * as is copied. Its defaults, 20 % and 10 %, take 18 passes to reach the maximum of 99 %. These take 10.
 */
const autoConverge = ['--auto-converge', '--auto-converge-initial', '30', '--auto-converge-increment', '20'];
/** A stop, or a start without a timeout, waits this long for an unresponsive libvirt. */
const silentMs = 120_000;

export class VmDriver implements ResourceDriver {
  readonly type = 'vm';
  readonly definitions: Ownership;
  readonly definitionFormat = definitionFormat;
  readonly guestAgent: GuestAgent = {
    obstacleOf: ({ definition }) => (hasGuestAgentChannel(definition) ? null : noChannel),
    ping: (resource, timeoutMs) => this.#pingGuest(resource, timeoutMs),
  };
  readonly #libvirt: Libvirt;
  readonly #migrateUri: () => string;
  readonly #times: VmTimes;
  readonly #root: string;
  /** By definition, so that counting the guests parses each only once. */
  #domainNames = new Map<string, string>();
  readonly #runVirsh: typeof runProcess;
  readonly #runs: RunNotes;
  readonly #queuedStarts: QueuedStarts;
  readonly #onPrepared: (sid: string) => void;
  readonly #warn: (text: string) => void;
  #listener: (sid: string) => void = () => undefined;
  readonly #requirements: Requirements;
  readonly #disks: VmDisks;
  readonly #preflight: Preflight;
  readonly #lastWrites: LastWrites;
  readonly #uefi: UefiTracker;
  readonly #findControlGroup: FindControlGroup;

  constructor(libvirt: Libvirt, options: VmDriverOptions) {
    const { migrateUri, findControlGroup, run, notesDirectory, times, root = '/' } = options;
    this.#findControlGroup = findControlGroup ?? (async () => null);
    this.#requirements = new Requirements(run, root);
    this.#disks = new VmDisks(new Storage(run, root), this.#requirements, root, options.nowMs);
    this.#preflight = new Preflight(libvirt, this.#requirements, this.#disks, root);
    this.#lastWrites = new LastWrites(notesDirectory ?? null);
    this.#uefi = new UefiTracker(new UefiVariables(run, root));
    this.#libvirt = libvirt;
    this.#migrateUri = migrateUri;
    this.#times = { ...defaultTimes, ...times };
    this.#root = root;
    this.#runVirsh = options.runVirsh ?? runProcess;
    this.#runs = new RunNotes(notesDirectory ?? null);
    this.#queuedStarts = new QueuedStarts(notesDirectory ?? null, this.#times.queuedMs, options.nowMs);
    this.#onPrepared = options.onPrepared ?? (() => undefined);
    this.#warn = options.warn ?? (() => undefined);
    this.definitions = new Ownership(libvirt, this.#runs, {
      directory: options.stateDirectory ?? null,
      root,
      tpmFiles: new TpmFiles(run, root),
      graceMs: this.#times.graceMs,
      nowMs: options.nowMs ?? (() => performance.now()),
      warn: this.#warn,
      onStateChange: (sid) => this.#listener(sid),
    });
  }

  async validate({ sid, agent, parameters, definition }: ResourceDefinition): Promise<void> {
    const [parameter] = Object.keys(parameters);
    if (agent !== '' || parameter !== undefined) {
      const text = `${sid} has neither a resource agent nor parameters: change it with 'virsh edit ${nameOf(sid)}'`;
      throw new HoldfastError('HF_ARGUMENT', text);
    }
    const known = this.definitions.sidOf(readDomain(definition).uuid) ?? sid;
    if (known === sid) return;
    const remedy = `keep that name, or run 'holdfast remove ${known}' first`;
    throw new HoldfastError('HF_EXISTS', `${sid} is already managed under its former name, as ${known}: ${remedy}`);
  }

  validateReplacement(before: string, after: string): Promise<void> {
    return validateReplacement(this.#runVirsh, before, after);
  }

  async sightingsOf(vms: readonly VmOutline[]): Promise<readonly Sighting[]> {
    return this.#withoutDaemon() === null ? findSightings(this.#libvirt, vms) : [];
  }

  async find(sid: string): Promise<FoundResource> {
    const name = nameOf(sid);
    // Its number in 'virsh list' changes with each start, and in Proxmox VE the same number may mean another VM.
    const lookup = this.#libvirt.coldStart().findByName(name);
    const path = await lookup.catch((error) => {
      throw isMissing(error) ? new HoldfastError('HF_DBUS', noLibvirt) : error;
    });
    if (path === null) {
      const remedy = "run this command on the node that has it, or define it here first with 'virsh define'";
      throw new HoldfastError('HF_NOT_FOUND', `libvirt on this node has no VM named ${name}: ${remedy}`);
    }
    const definition = await this.#libvirt.definitionOf(path);
    const { cpus, memoryMiB, variablesFile } = readDomain(definition);
    const { xml } = splitDefinition(definition);
    const variables = await this.#uefi.readIfPossible(variablesFile);
    return { definition: joinDefinition({ xml, variables }), cpus, memoryMiB };
  }

  async check(resource: ResourceDefinition): Promise<readonly Finding[]> {
    const { sid, definition, isElsewhere } = resource;
    const domain = readDomain(definition);
    let path: string | null;
    try {
      path = await this.#libvirt.findByUuid(domain.uuid);
    } catch (error) {
      const text = isMissing(error) ? 'libvirt-dbus is missing: install the package' : this.#withoutDaemon();
      if (text === null) throw error;
      return [{ text, prevents: true }];
    }
    const missing: Finding[] = await this.#preflight.findings(domain, resource);
    missing.push(...(await this.definitions.findings(sid, domain, path)));
    if (path === null) return missing;
    const { state } = await this.#libvirt.statusOf(path);
    // While a VM is being added, it is unknown where it has run before.
    if (isElsewhere === undefined && state === 'off' && (await this.#libvirt.hasSavedState(path))) {
      const remedy = `run 'virsh start ${domain.name}' if it has not run elsewhere since, and otherwise 'virsh managedsave-remove ${domain.name}'`;
      missing.push({
        text: `it has a saved memory state on this node, which Holdfast would discard: ${remedy}`,
        prevents: false,
      });
    }
    if (!(await this.#libvirt.startsAtBoot(path))) return missing;
    const why = 'libvirt would start it whenever the node boots, even if it runs elsewhere';
    const atBoot = problem(why, `run 'virsh autostart --disable ${domain.name}'`);
    const known = path;
    return [...missing, { ...atBoot, prevents: false, fix: () => this.#libvirt.keepOffAtBoot(known) }];
  }

  async remarks(resource: ResourceDefinition): Promise<readonly string[]> {
    return textsOf(await this.#preflight.remarks(resource));
  }

  /** Returns the remarks on a VM that is defined here, with their remedies. */
  async remarksOn(sid: string): Promise<readonly Problem[]> {
    return this.#preflight.remarks(await this.find(sid));
  }

  async locateDisks(resource: ResourceDefinition): Promise<LocatedDisks> {
    return this.#disks.locate(resource, readDomain(resource.definition));
  }

  drbdDevicesOf({ definition }: ResourceDefinition): readonly string[] {
    return drbdDevicesIn(definition);
  }

  flawOf(resource: ResourceDefinition): Flaw | null {
    const text = policyFlawOf(resource.definition);
    return text === null ? null : { text, fix: () => this.definitions.redefine(resource, withPolicy) };
  }

  onChange(listener: (sid: string) => void): void {
    this.#listener = listener;
  }

  async monitorIntervalMs(): Promise<number> {
    return monitorIntervalMs;
  }

  async run(operation: ResourceOperation, resource: ResourceDefinition, timeoutMs?: number): Promise<OperationResult> {
    const killFromMs = performance.now() + (operation === 'stop' ? (timeoutMs ?? this.#times.stopMs) : 0);
    const endMs = operation === 'stop' || timeoutMs === undefined ? null : performance.now() + timeoutMs;
    // Only queries get the deadline of a monitor. A command that is abandoned early could take effect during the next
    // operation.
    const asked = operation === 'monitor' && endMs !== null ? this.#libvirt.until(endMs) : this.#libvirt;
    let hasAnswered = false;
    const work = async (): Promise<DriverOutcome> => {
      const vm = this.definitions.parse(resource);
      const path = await this.definitions.find(vm.domain, asked);
      hasAnswered = true;
      if (operation === 'start') return this.#start(vm, path, endMs);
      if (path === null) return this.#afterEnd(vm, null, 'libvirt on this node does not know it', false);
      if (operation === 'monitor') return this.#monitor(vm, path, asked);
      if (resource.isStoppedForStorage && !(await this.#disks.hasFailedDisk(vm.domain))) {
        const { result } = await this.#stateOf(path);
        if (result.outcome === 'running') return result;
      }
      // A forced stop has no time for anything else.
      if (timeoutMs === 0) return this.#stop(vm, path, killFromMs);
      const result = await this.#stopCleanly(vm, path, killFromMs);
      if (result.outcome === 'stopped') await this.#disks.release(resource, vm.domain);
      return result;
    };
    // Starts and stops begin by checking the VM's state, so they can be retried. A monitor is repeated anyway.
    const patiently = async (): Promise<DriverOutcome> => {
      for (;;) {
        try {
          return await work();
        } catch (error) {
          // libvirt often hangs together with the storage, and then only a reset of this node helps.
          const patienceMs = resource.isStoppedForStorage ? 0 : silentMs;
          if (!isSilence(error) || performance.now() >= (endMs ?? killFromMs + patienceMs)) throw error;
          await sleep(this.#times.pollMs);
        }
      }
    };
    const unlessItRuns = async (error: unknown): Promise<DriverOutcome> => {
      if (!isMissing(error) || hasAnswered || !(await this.#hasProcess(readDomain(resource.definition)))) throw error;
      return unclear('its process is running here, but cannot be managed without libvirt-dbus: install that package');
    };
    const attempt = () => (operation === 'monitor' ? work : patiently)().catch(unlessItRuns);
    // Once libvirt has answered, a start may have begun, even if libvirt-dbus has disappeared since.
    const classifyError = (error: unknown): DriverOutcome =>
      hasAnswered && isMissing(error) ? unclear(error.message) : failure(error);
    return carryOut(operation, resource.sid, attempt, classifyError);
  }

  async migrate(resource: ResourceDefinition, targetNode: string, watch?: MoveWatch): Promise<OperationResult> {
    const work = async (): Promise<DriverOutcome> => {
      const domain = readDomain(resource.definition);
      const { uuid } = domain;
      const path = await this.#libvirt.findByUuid(uuid);
      if (path === null) return vanished(null);
      // Its last writes would never complete, and the VM would be frozen until they do.
      const hanging = await this.#disks.hangingDisk(domain);
      const { result: before } = await this.#stateOf(path);
      if (hanging !== null) return { ...before, detail: `a live migration would freeze it, because ${hanging}` };
      await this.#makePersistent(this.definitions.parse(resource), path);
      if (watch?.cancelled.aborted) return { ...before, detail: 'the migration was cancelled before it began' };
      const uri = this.#migrateUri().replace('{node}', targetNode);
      // While a migration call over D-Bus is in progress, libvirt-dbus delays nearly all other calls.
      const virsh = this.#runVirsh({
        file: 'virsh',
        args: ['migrate', '--live', '--p2p', '--persistent', uuid, uri, ...autoConverge],
        environment: { PATH: process.env.PATH ?? '', LC_ALL: 'C' },
        timeoutMs: (resource.timeoutMigrateS ?? settingDefaults.timeoutMigrateS) * 1_000 + migrationGraceMs,
        killGraceMs: 5_000,
        keepBytes: 4_096,
      });
      if (watch !== undefined) await this.#follow(path, watch, virsh);
      const end = await virsh;
      // Killing virsh does not abort the migration.
      if (end.kind !== 'exit') await this.#libvirt.abortJob(path).catch(() => undefined);
      // A transient VM leaves nothing behind.
      const after = (await this.#libvirt.findByUuid(uuid)) === null ? null : await this.#stateOf(path);
      if (after === null || (after.status.state === 'off' && after.status.reason === offBy.migration)) {
        this.#uefi.forgetRun(resource.sid);
        const pause = before.paused === 'storage' ? ({ paused: 'storage' } as const) : {};
        // Another migration may have come first.
        if (end.kind !== 'exit' || end.status !== 0) return { ...vanished(after?.status ?? null), ...pause };
        await this.#runs.set(resource.sid, false);
        await this.#disks.release(resource, domain);
        return { ...stopped(`it is now running on ${targetNode}`), ...pause };
      }
      const { result } = after;
      const why = end.kind === 'exit' ? end.stderr.trim() : `virsh ended with ${end.kind}`;
      return { ...result, detail: why || result.detail };
    };
    return carryOut('migrate', resource.sid, work, failure);
  }

  async findUsage({ definition }: ResourceDefinition): Promise<UsageReader | null> {
    return vmUsage(readDomain(definition), this.#findControlGroup, this.#root);
  }

  async healthNeedsOf({ definition }: ResourceDefinition): Promise<HealthNeeds> {
    return healthNeedsOf(definition, this.#requirements, this.#root);
  }

  countOtherGuests(managed: readonly ResourceDefinition[]): number {
    const known = this.#domainNames;
    this.#domainNames = new Map(
      managed.map(({ definition }) => [definition, known.get(definition) ?? domainNameIn(definition)]),
    );
    const names = new Set(this.#domainNames.values());
    return runningVms(this.#root).filter((name) => !names.has(name)).length;
  }

  // ---- the operations ----

  /**
   * Returns the state of a VM. A migrating VM does not count as running, although it still runs here, because the
   * migration continues without the agent that began it. If this node kept the VM, it would restart it after it has
   * left.
   */
  async #stateOf(
    path: string,
    libvirt = this.#libvirt,
  ): Promise<{ readonly status: DomainStatus; readonly result: DriverOutcome }> {
    let unanswered: unknown = null;
    const isLeaving = await libvirt.isLeaving(path).catch((error: unknown) => {
      unanswered = error;
      return false;
    });
    // The status is read second, so that it reflects a migration that completes between the two queries.
    const status = await libvirt.statusOf(path);
    // libvirt refuses the first query if the VM is off, or migrating in.
    if (unanswered !== null && status.state !== 'off' && classifyStatus(status) !== isMoving) throw unanswered;
    return { status, result: isLeaving && status.state !== 'off' ? isMoving : classifyStatus(status) };
  }

  /** Reports the progress of the migration, and cancels it on request. Resolves when virsh has exited. */
  async #follow(path: string, { cancelled, onProgress }: MoveWatch, virsh: Promise<unknown>): Promise<void> {
    let isOver = false;
    const end = virsh.then(() => {
      isOver = true;
    });
    let last = '';
    while (!isOver) {
      await Promise.race([end, sleep(this.#times.pollMs)]);
      // libvirt refuses this until it has begun the migration, so it is repeated.
      if (cancelled.aborted) await this.#libvirt.abortJob(path).catch(() => undefined);
      const progress = await this.#libvirt.progressOf(path).catch(() => null);
      const detail = progress === null || isOver ? last : wordsFor(progress);
      if (detail !== last) onProgress(detail);
      last = detail;
    }
  }

  async #monitor(given: Vm, path: string, asked: Libvirt): Promise<DriverOutcome> {
    const { sid, isHere, isAssigned, isElsewhere, isCalledBack, isToResume } = given.resource;
    // This check comes first: memory that was saved before the VM last ran is older than its disks.
    const isStale = !this.#uefi.hasSeenRunning(sid) && (await asked.hasSavedState(path));
    const { status, result } = await this.#stateOf(path, asked);
    // An earlier agent began the migration.
    if (result === isMoving && isCalledBack) await this.#libvirt.abortJob(path).catch(unlessRefused);
    if (result.outcome === 'stopped') {
      return this.#afterEnd(given, status, result.detail, isHere === true && !orderlyEnds.has(status.reason));
    }
    await this.#runs.follow(given.resource, status);
    await this.#queuedStarts.remove(given.domain.uuid);
    // The operator is migrating it. It runs here until it vanishes.
    if (result === isMoving && isHere && status.state === 'running') return running;
    // A possible duplicate is only observed. If it were resumed, it would write to the shared disk.
    if (result.outcome !== 'running' || isElsewhere) return result;
    const revived = isHere || isAssigned ? await this.#revive(sid, path, status) : null;
    if (revived !== null) return revived;
    if (isStale && status.state === 'running') await this.#libvirt.removeSavedState(path).catch(unlessRefused);
    const isArrival = isToResume === true && status.state === 'paused' && status.reason === pausedBy.user;
    if (status.state === 'paused') {
      // The guest retries the failed I/O. If its disk is still full or unreachable, it is paused again.
      if (isArrival || status.reason === pausedBy.diskError) await this.#libvirt.resume(path).catch(unlessRefused);
      if (isArrival && (await this.#libvirt.statusOf(path)).state === 'paused') {
        return unclear('it has arrived, but cannot be resumed yet');
      }
    }
    const { vm, xml } = await this.#trackIfPossible(given, 'follow');
    return {
      ...(isArrival ? running : result),
      ...changeOf(vm.cluster, { xml, variables: await this.#uefi.whileRunning(vm) }),
    };
  }

  /** Tries to make a stalled VM execute again. Returns null if it has not stalled. */
  async #revive(sid: string, path: string, status: DomainStatus): Promise<DriverOutcome | null> {
    const stall = stallOf(status);
    // With the action `dump`, libvirt resumes the VM once its watchdog's dump is written.
    if (stall === null || (await this.#libvirt.hasJob(path))) return null;
    if (!stall.isHung) await this.#unpause(path, status);
    const after = await this.#libvirt.statusOf(path);
    // A refusal may also mean that libvirt was busy, so the next monitor decides about any other state.
    if (after.state === status.state && after.reason === status.reason)
      return { outcome: 'failed', detail: stall.detail };
    if (after.state !== 'running') return unclear('its state is changing');
    if (!stall.isHung) this.#warn(`${sid} was ${status.state} although it should run, and has been resumed`);
    return running;
  }

  async #unpause(path: string, { state }: DomainStatus): Promise<void> {
    if (state === 'paused') await this.#libvirt.resume(path).catch(unlessRefused);
    if (state === 'suspended') await this.#libvirt.wake(path).catch(unlessRefused);
  }

  /** libvirt reports every failure alike, so one counts only while libvirt answers and the VM executes with its channel. */
  async #pingGuest(resource: ResourceDefinition, timeoutMs: number): Promise<string | null> {
    const { uuid } = this.definitions.parse(resource).domain;
    const failure = await pingGuestAgent(this.#runVirsh, uuid, timeoutMs);
    if (failure === null) return null;
    const path = await this.#libvirt.findByUuid(uuid);
    if (path === null || (await this.#libvirt.statusOf(path)).state !== 'running') throw new Error(failure);
    if (!hasGuestAgentChannel(await this.#libvirt.liveXmlOf(path))) throw new Error(noChannel);
    return failure;
  }

  /** The result of a monitor or a stop does not depend on the definition. The agent's own sync reports a failure. */
  #trackIfPossible(vm: Vm, purpose: Purpose): Promise<{ readonly vm: Vm; readonly xml: string }> {
    return this.definitions.track(vm, purpose).catch(() => ({ vm, xml: vm.cluster.xml }));
  }

  /** @param endMs its deadline; null if it has none */
  async #start(given: Vm, known: string | null, endMs: number | null): Promise<DriverOutcome> {
    const status = known === null ? null : await this.#libvirt.statusOf(known);
    if (await this.#runs.follow(given.resource, status)) return vanished(status);
    if (status !== null && status.state !== 'off') await this.#queuedStarts.remove(given.domain.uuid);
    if (known !== null) {
      const before = await this.#afterStart(known, endMs);
      // If the state is unclear, the VM may be migrating in right now.
      if (before.outcome === 'running' || before.outcome === 'unclear') return before;
      const end = before.outcome === 'failed' ? await this.#powerOff(given, known) : before;
      if (end.outcome !== 'stopped') return end;
    }
    const { vm, xml, path } = await this.definitions.track(given, 'start');
    assert(path !== null, `${given.resource.sid} was not defined for its start`);
    const domain = xml === vm.cluster.xml ? vm.domain : readDomain(xml);
    // A re-created VM does not inherit UEFI variables.
    const cluster = domain.uuid === vm.domain.uuid ? vm.cluster : { xml, variables: null };
    const target = { resource: given.resource, domain, cluster };
    const plan = await this.#disks.acquire(target.resource, target.domain);
    if ('refusal' in plan) return unable(plan.refusal);
    if ('waitMs' in plan) return { outcome: 'unclear', ...plan };
    const { emptyDrives } = plan;
    if (emptyDrives.length > 0) {
      this.#warn(`${given.resource.sid} starts without the medium in ${list(emptyDrives)}, which does not answer`);
    }
    try {
      await this.definitions.tpm.beforeStart(vm, domain.tpmId);
    } catch (error) {
      await this.#disks.release(target.resource, domain);
      return unable((error as Error).message);
    }
    const variables = await this.#uefi.place(target);
    this.#uefi.forgetRun(target.resource.sid);
    await this.#lastWrites.forget(target.domain.uuid);
    this.#onPrepared(target.resource.sid);
    const liveXml = emptyDrives.length > 0 ? withoutMedia(xml, emptyDrives) : null;
    await this.#queuedStarts.add(domain.uuid);
    const refusal = await this.#launch(target, path, liveXml, endMs).catch(async (error: unknown) => {
      // The call may have timed out, which does not remove it from libvirt's queue.
      await this.#queuedStarts.add(domain.uuid);
      throw error;
    });
    await this.#queuedStarts.remove(domain.uuid);
    if (refusal !== null) return refusal;
    await this.#runs.set(target.resource.sid, true);
    return { ...(await this.#afterStart(path, endMs)), ...changeOf(vm.cluster, { xml, variables }) };
  }

  /**
   * Returns the state of a VM once libvirt has started it. A start can be in progress because its reply was lost, or
   * because an earlier agent requested it. The result must not suggest that nothing has begun.
   */
  async #afterStart(path: string, endMs: number | null): Promise<DriverOutcome> {
    for (const giveUpMs = endMs ?? performance.now() + this.#times.startMs; ; await sleep(this.#times.pollMs)) {
      const status = await this.#libvirt.statusOf(path);
      const classified = classifyStatus(status);
      if (status.state !== 'paused' || status.reason !== pausedBy.start) return classified;
      if (performance.now() >= giveUpMs) return { outcome: 'error', detail: classified.detail };
    }
  }

  /**
   * Starts a stopped VM. Returns the reason for a failure, or null.
   *
   * Saved memory matches the disks only if the VM has not run elsewhere since. That is certain only if it is being
   * restarted on its node.
   * @param liveXml replaces its definition for this run
   */
  async #launch(
    { resource, domain }: Vm,
    path: string,
    liveXml: string | null,
    endMs: number | null,
  ): Promise<DriverOutcome | null> {
    for (let isRepeated = false; ; isRepeated = true) {
      const leftMs = endMs === null ? undefined : endMs - performance.now();
      try {
        await (liveXml === null
          ? this.#libvirt.start(path, resource.isHere === true, leftMs)
          : this.#libvirt.startWith(liveXml, leftMs));
        return null;
      } catch (error) {
        if (!isRefusal(error)) throw error;
        const { state, reason } = await this.#libvirt.statusOf(path);
        if (state !== 'off') return null;
        // libvirtd may have died during the call. A second refusal comes from a daemon that answers.
        if (!isRepeated && reason !== offBy.failure) continue;
        const why = await this.#preflight.hindranceOf(domain).catch(() => null);
        return why === null ? { outcome: 'error', detail: error.message } : unable(`${why} (${error.reason})`);
      }
    }
  }

  /** A transient VM would vanish in a stop. A migration would turn its live XML into its definition, without pending edits. */
  async #makePersistent(vm: Vm, path: string): Promise<void> {
    if (!(await this.#libvirt.isPersistent(path))) await this.#trackIfPossible(vm, 'leave');
  }

  /** Another node may start it as soon as the result is known, so the result carries the last edits. */
  async #stopCleanly(given: Vm, path: string, killFromMs: number): Promise<DriverOutcome> {
    if (given.resource.isElsewhere) return this.#stop(given, path, killFromMs);
    await this.#makePersistent(given, path);
    const hasUsedTpm = given.domain.tpmId !== null && (await this.#libvirt.statusOf(path)).state === 'running';
    const result = await this.#stop(given, path, killFromMs);
    if (result.outcome !== 'stopped' || result.hasVanished) return result;
    const { vm, xml } = await this.#trackIfPossible(given, 'leave');
    await this.definitions.tpm.flush(vm, hasUsedTpm);
    const { variables } = result.definition === undefined ? vm.cluster : splitDefinition(result.definition);
    const end = result.wasForced ? forcedOff(result.detail) : stopped(result.detail);
    return { ...end, ...changeOf(vm.cluster, { xml, variables }) };
  }

  async #stop(vm: Vm, path: string, killFromMs: number): Promise<DriverOutcome> {
    let pressedMs = Number.NEGATIVE_INFINITY;
    for (;;) {
      const status = await this.#libvirt.statusOf(path);
      const { state, reason } = status;
      if (state === 'off') {
        return this.#afterEnd(vm, status, 'it is off', reason !== offBy.unknown && !orderlyEnds.has(reason));
      }
      await this.#queuedStarts.remove(vm.domain.uuid);
      this.#uefi.noteRunning(vm.resource.sid);
      const nowMs = performance.now();
      if (nowMs >= killFromMs || state === 'crashed' || stallOf(status)?.isHung) return this.#powerOff(vm, path);
      if (nowMs - pressedMs >= this.#times.pressAgainMs) {
        pressedMs = nowMs;
        await this.#unpause(path, status);
        await this.#libvirt.pressPowerButton(path).catch(unlessRefused);
      }
      await sleep(Math.min(this.#times.pollMs, killFromMs - nowMs));
    }
  }

  async #powerOff(vm: Vm, path: string): Promise<DriverOutcome> {
    await this.#lastWrites.expect(vm.domain.uuid);
    for (const giveUpMs = performance.now() + destroyedMs; performance.now() < giveUpMs; ) {
      await this.#libvirt.destroy(path).catch(unlessRefused);
      const status = await this.#libvirt.statusOf(path);
      if (status.state === 'off') {
        const end = await this.#afterEnd(vm, status, 'it did not shut down in time, so it was powered off', true);
        return end.outcome === 'stopped' ? { ...end, wasForced: true } : end;
      }
      await sleep(this.#times.pollMs);
    }
    return { outcome: 'error', detail: 'it was powered off, but its process has not exited' };
  }

  /** Classifies a VM that is not running here. @param status null if libvirt does not know it */
  async #afterEnd(vm: Vm, status: DomainStatus | null, detail: string, wasKilled: boolean): Promise<DriverOutcome> {
    if (await this.#queuedStarts.has(vm.domain.uuid)) return unclear('libvirt may still have a start of it queued');
    const hasVanished = await this.#runs.follow(vm.resource, status);
    const end = await this.#classifyEnd(vm, detail, wasKilled);
    return hasVanished && end.outcome === 'stopped' ? vanished(status) : end;
  }

  /**
   * Classifies a VM that libvirt reports as off.
   * @param wasKilled it may have died recently, in the middle of a write
   */
  async #classifyEnd(vm: Vm, detail: string, wasKilled: boolean): Promise<DriverOutcome> {
    const { domain, cluster } = vm;
    // libvirtd forgets a running VM if it cannot read its own status file after a restart.
    if (await this.#hasProcess(domain)) {
      return unclear('libvirt reports it as off, but its process is running: restart libvirtd, or kill that process');
    }
    const wasForced = await this.#lastWrites.areExpected(domain.uuid);
    if (wasKilled || wasForced) {
      // A guest that did not shut down in time may have been waiting for a disk that cannot be probed; one that crashed
      // was working.
      const doubt = vm.resource.isStoppedForStorage ? 'hung' : wasForced ? 'unprobed' : 'none';
      const classified = await this.#lastWrites.check(
        domain.uuid,
        () => this.#disks.silentDisks(domain, doubt),
        detail,
      );
      if (classified.outcome !== 'stopped') return classified;
    }
    const variables = await this.#uefi.afterEnd(vm);
    return { ...stopped(detail), ...changeOf(cluster, { ...cluster, variables }) };
  }

  async #hasProcess(domain: Domain): Promise<boolean> {
    return (await vmUsage(domain, this.#findControlGroup, this.#root)) !== null;
  }

  /** Returns why libvirt cannot answer here, or null if it may answer later. */
  #withoutDaemon(): string | null {
    const sockets = ['libvirt-sock', 'virtqemud-sock'].map((name) => join(this.#root, 'run/libvirt', name));
    return sockets.some((socket) => existsSync(socket)) ? null : 'libvirt is not running: install or start it';
  }
}

// ---- messages and errors ----

function wordsFor({ totalBytes, leftBytes }: MoveProgress): string {
  const percent = Math.floor(100 * (1 - leftBytes / totalBytes));
  return `${percent} % of its memory is copied, ${Math.ceil(leftBytes / 2 ** 20)} MiB left`;
}

const noLibvirt = 'this node has no libvirt-dbus: install the package';

function isMissing(error: unknown): error is DBusError {
  return error instanceof DBusError && error.errorName === busErrors.serviceUnknown;
}

/** An invalid definition fails on every attempt. An unanswered call may succeed later. */
function failure(error: unknown): DriverOutcome {
  // VMs keep running without libvirt-dbus.
  if (isMissing(error)) return unable(`${noLibvirt}, or keep VMs off this node with a rule`);
  if (isSilence(error)) return unclear((error as DBusError).message);
  if (!(error instanceof DBusError)) {
    const detail = error instanceof Error ? error.message : String(error);
    return error instanceof HoldfastError ? unable(detail) : { outcome: 'error', detail };
  }
  return { outcome: 'error', detail: error.message };
}

/**
 * For a command that libvirt refuses, for instance because the VM has just stopped. The next state check shows that.
 */
function unlessRefused(error: unknown): void {
  if (!isRefusal(error)) throw error;
}

/** Empty if the definition is unusable, which the operations on that VM report. */
function domainNameIn(definition: string): string {
  try {
    return readDomain(definition).name;
  } catch {
    return '';
  }
}
