/**
 * Runs the virtual machines of libvirt.
 *
 * The cluster keeps the definition of each machine, so every node can start it. Before a start, this node's libvirt gets
 * that definition. If somebody changes a machine with virsh, the change is taken over into the cluster.
 */

import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { HoldfastError } from '../../../core/errors.js';
import {
  type Finding,
  type Flaw,
  type FoundResource,
  type Judgement,
  type MoveWatch,
  type OperationResult,
  type ResourceDefinition,
  type ResourceDriver,
  type ResourceOperation,
  runsTwice,
  type Supplies,
  type UsageReader,
} from '../../../ports/resource-driver.js';
import { type CommandRunner, runProcess } from '../../process.js';
import { busErrors, DBusError } from '../dbus/messages.js';
import { carryOut, nameOf, running, stopped, unable, unclear } from '../judgement.js';
import { type ClusterDefinition, joinDefinition, splitDefinition } from './definition.js';
import { DiskReads } from './disk-reads.js';
import { type Domain, readDomain } from './domain.js';
import { policyFlawOf, withPolicy } from './error-policy.js';
import { LastWrites } from './last-writes.js';
import {
  type DomainStatus,
  isPathOf,
  isRefusal,
  isSilence,
  type Libvirt,
  type MoveProgress,
  offBy,
  pausedBy,
} from './libvirt.js';
import { Preflight } from './preflight.js';
import { countMachines, type FindControlGroup, machineUsage } from './qemu-process.js';
import { Requirements } from './requirements.js';
import { isMoving, judge, movedAway, orderlyEnds } from './status-words.js';
import { suppliesOf } from './supplies.js';
import { UefiVariables } from './uefi-variables.js';

export interface VmDriverOptions {
  /** The URI of libvirt on another node. `{node}` stands for the node's name. */
  readonly migrateUri: string;
  /** Default: none can be found. */
  readonly findControlGroup?: FindControlGroup;
  /** Runs the programs that look at disks and at UEFI variables. */
  readonly run?: CommandRunner;
  /** For notes about machines that were killed; on a file system in memory. Default: only this agent knows of them. */
  readonly notesDirectory?: string;
  /** Times that tests shorten, milliseconds. */
  readonly times?: Partial<VmTimes>;
  /** Prefix of /run, /sys and /proc, for tests. */
  readonly root?: string;
}

export interface VmTimes {
  /** Time for a start that is under way already. */
  readonly startMs: number;
  /** A guest that has not shut down by then loses its power, unless the stop names another time. */
  readonly stopMs: number;
  /** The power button is pressed again after this time: a guest that is still booting does not notice it. */
  readonly pressAgainMs: number;
  readonly lookAgainMs: number;
}

const defaultTimes: VmTimes = { startMs: 60_000, stopMs: 60_000, pressAgainMs: 10_000, lookAgainMs: 500 };
const monitorIntervalMs = 10_000;
/** A machine whose power was cut disappears within this time, unless its process hangs in the kernel. */
const destroyedMs = 30_000;
/** The UEFI variables of a machine that runs are read after this time. A guest changes them at most a few times per boot. */
const variablesMs = 300_000;
const longestMigrationMs = 3_600_000;
/** A start or a stop waits this long for a libvirt that does not answer. */
const silentMs = 120_000;

/** The XML of the cluster, and what libvirt has made of it here: libvirt adds what it takes for granted. */
interface KnownDefinition {
  readonly cluster: string;
  readonly local: string;
}

/** What a definition says. */
interface ParsedDefinition {
  readonly definition: string;
  readonly domain: Domain;
  readonly cluster: ClusterDefinition;
}

interface Machine extends ParsedDefinition {
  readonly resource: ResourceDefinition;
}

export class VmDriver implements ResourceDriver {
  readonly type = 'vm';
  readonly #libvirt: Libvirt;
  readonly #migrateUri: string;
  readonly #times: VmTimes;
  readonly #root: string;
  readonly #known = new Map<string, KnownDefinition>();
  /** Parsing takes a millisecond, and hundreds of machines are monitored every ten seconds. */
  readonly #parsed = new Map<string, ParsedDefinition>();
  /** The XML that libvirt has returned, by its digest. */
  readonly #local = new Map<string, { readonly digest: string; readonly xml: string }>();
  /** When the UEFI variables of the machines were read that this agent has seen running since their last start. */
  readonly #readMs = new Map<string, number>();
  /** The UEFI variables that machines had when they were stopped here. */
  readonly #left = new Map<string, string | null>();
  /** The VMs that the last operation found running here. */
  readonly #running = new Set<string>();
  #listener: ((sid: string) => void) | null = null;
  #isListening = false;
  readonly #requirements: Requirements;
  readonly #preflight: Preflight;
  readonly #lastWrites: LastWrites;
  readonly #variables: UefiVariables;
  readonly #findControlGroup: FindControlGroup;

  constructor(libvirt: Libvirt, options: VmDriverOptions) {
    const { migrateUri, findControlGroup, run, notesDirectory, times, root = '/' } = options;
    this.#findControlGroup = findControlGroup ?? (async () => null);
    this.#requirements = new Requirements(run, root);
    const reads = new DiskReads(run);
    this.#preflight = new Preflight(libvirt, this.#requirements, reads, root);
    this.#lastWrites = new LastWrites(notesDirectory ?? null, reads);
    this.#variables = new UefiVariables(run, root);
    this.#libvirt = libvirt;
    this.#migrateUri = migrateUri;
    this.#times = { ...defaultTimes, ...times };
    this.#root = root;
  }

  async validate({ sid, agent, parameters, definition }: ResourceDefinition): Promise<void> {
    const [parameter] = Object.keys(parameters);
    if (agent !== '' || parameter !== undefined) {
      const text = `${sid} has neither a resource agent nor parameters: change it with 'virsh edit ${nameOf(sid)}'`;
      throw new HoldfastError('HF_ARGUMENT', text);
    }
    readDomain(definition);
  }

  async find(sid: string): Promise<FoundResource> {
    const name = nameOf(sid);
    // Its number in 'virsh list' changes with each start, and Proxmox VE may call another machine so.
    const path = await this.#libvirt.findByName(name).catch((error) => {
      throw isMissing(error) ? new HoldfastError('HF_DBUS', noLibvirt) : error;
    });
    if (path === null) {
      const remedy = "run this command on the node that has it, or define it here first with 'virsh define'";
      throw new HoldfastError('HF_NOT_FOUND', `libvirt on this node has no virtual machine named ${name}: ${remedy}`);
    }
    const definition = await this.#libvirt.definitionOf(path);
    const { cpus, memoryMiB, variablesFile } = readDomain(definition);
    const { xml } = splitDefinition(definition);
    // A machine without them can start. `remarks` says what is lost.
    const variables = variablesFile && (await this.#variables.read(variablesFile).catch(() => null));
    return { definition: joinDefinition({ xml, variables }), cpus, memoryMiB };
  }

  async check({ definition, isElsewhere }: ResourceDefinition): Promise<readonly Finding[]> {
    const domain = readDomain(definition);
    let path: string | null;
    try {
      path = await this.#libvirt.findByUuid(domain.uuid);
    } catch (error) {
      const text = isMissing(error) ? 'libvirt-dbus is missing: install the package' : this.#withoutDaemon();
      if (text === null) throw error;
      return [{ text, prevents: true }];
    }
    const missing: Finding[] = await this.#preflight.findings(domain);
    if (path === null) return missing;
    const { state } = await this.#libvirt.statusOf(path);
    if (isElsewhere && state !== 'off') missing.unshift(runsTwice);
    // While a machine is being added, nobody knows where it has run before.
    if (isElsewhere === undefined && state === 'off' && (await this.#libvirt.hasSavedState(path))) {
      const remedy = `run 'virsh start ${domain.name}' if it has run nowhere else since, or else 'virsh managedsave-remove ${domain.name}'`;
      missing.push({
        text: `its memory is saved on this node, and Holdfast would discard that: ${remedy}`,
        prevents: false,
      });
    }
    if (!(await this.#libvirt.startsAtBoot(path))) return missing;
    const why = 'libvirt would start it whenever the node boots, even if it runs elsewhere';
    const text = `${why}: run 'virsh autostart --disable ${domain.name}'`;
    const known = path;
    return [...missing, { text, prevents: false, mend: () => this.#libvirt.keepOffAtBoot(known) }];
  }

  remarks(resource: ResourceDefinition): Promise<readonly string[]> {
    return this.#preflight.remarks(resource);
  }

  flawOf(resource: ResourceDefinition): Flaw | null {
    const text = policyFlawOf(resource.definition);
    return text === null ? null : { text, mend: () => this.#redefine(resource, withPolicy) };
  }

  /** Reports only the start of a VM that was not running here. Those that run are polled. */
  onChange(listener: (sid: string) => void): void {
    this.#listener = listener;
  }

  async monitorIntervalMs(): Promise<number> {
    return monitorIntervalMs;
  }

  async run(operation: ResourceOperation, resource: ResourceDefinition, timeoutMs?: number): Promise<OperationResult> {
    const killFromMs = performance.now() + (operation === 'stop' ? (timeoutMs ?? this.#times.stopMs) : 0);
    let hasAnswered = false;
    const work = async (): Promise<Judgement> => {
      const machine = this.#parse(resource);
      const path = await this.#libvirt.findByUuid(machine.domain.uuid);
      hasAnswered = true;
      this.#listen();
      if (operation === 'start') return this.#start(machine, path);
      if (path === null && operation === 'monitor' && resource.isHere) return movedAway;
      if (path === null) return this.#judgeEnd(machine, 'libvirt on this node does not know it', false);
      if (operation === 'monitor') return this.#monitor(machine, path);
      if (resource.isStoppedForStorage && (await this.#preflight.canReadDisks(machine.domain))) {
        const { result } = await this.#look(path);
        if (result.outcome === 'running') return result;
      }
      return this.#stop(machine, path, killFromMs);
    };
    // Starts and stops begin with a look at the machine, so they can be repeated. The next monitor operation comes anyway.
    const patiently = async (): Promise<Judgement> => {
      for (;;) {
        try {
          return await work();
        } catch (error) {
          // libvirt often hangs together with the storage, and then only a reset of this node helps.
          const patienceMs = resource.isStoppedForStorage ? 0 : silentMs;
          if (!isSilence(error) || performance.now() >= killFromMs + patienceMs) throw error;
          await sleep(this.#times.lookAgainMs);
        }
      }
    };
    const unlessItRuns = async (error: unknown): Promise<Judgement> => {
      if (!isMissing(error) || hasAnswered || !(await this.#hasProcess(this.#parse(resource).domain))) throw error;
      return unclear('its process runs here, and only libvirt-dbus could manage it: install that package');
    };
    const looking = () => (operation === 'monitor' ? work : patiently)().catch(unlessItRuns);
    // Once libvirt has answered, a start may have begun. That libvirt-dbus has gone since then does not undo it.
    const judgeError = (error: unknown): Judgement =>
      hasAnswered && isMissing(error) ? unclear(error.message) : failure(error);
    return this.#noteResult(resource, await carryOut(operation, resource.sid, looking, judgeError));
  }

  async migrate(resource: ResourceDefinition, targetNode: string, watch?: MoveWatch): Promise<OperationResult> {
    const work = async (): Promise<Judgement> => {
      const domain = readDomain(resource.definition);
      const { uuid } = domain;
      const path = await this.#libvirt.findByUuid(uuid);
      if (path === null) return movedAway;
      // Its last writes would never end, and the machine would stand still until they do.
      const hanging = await this.#preflight.hangingDisk(domain);
      const { result: before } = await this.#look(path);
      if (hanging !== null) return { ...before, detail: `a move would freeze it, because ${hanging}` };
      const uri = this.#migrateUri.replace('{node}', targetNode);
      // While the call over D-Bus runs, libvirt-dbus answers nearly all others late.
      const virsh = runProcess({
        file: 'virsh',
        args: ['migrate', '--live', '--p2p', '--persistent', uuid, uri],
        environment: { PATH: process.env.PATH ?? '', LC_ALL: 'C' },
        timeoutMs: longestMigrationMs,
        killGraceMs: 5_000,
        keepBytes: 4_096,
      });
      if (watch !== undefined) await this.#follow(path, watch, virsh);
      const end = await virsh;
      // The end of virsh does not end the migration.
      if (end.kind !== 'exit') await this.#libvirt.abortJob(path).catch(() => undefined);
      const { status, result } = await this.#look(path);
      if (status.state === 'off' && status.reason === offBy.migration) {
        this.#readMs.delete(resource.sid);
        const isHalted = before.paused === 'storage';
        return { ...stopped(`it runs on ${targetNode} now`), ...(isHalted && { paused: 'storage' }) };
      }
      const why = end.kind === 'exit' ? end.stderr.trim() : `virsh ended with ${end.kind}`;
      return { ...result, detail: why || result.detail };
    };
    return this.#noteResult(resource, await carryOut('migrate', resource.sid, work, failure));
  }

  async findUsage({ definition }: ResourceDefinition): Promise<UsageReader | null> {
    return machineUsage(readDomain(definition), this.#findControlGroup, this.#root);
  }

  async suppliesOf({ definition }: ResourceDefinition): Promise<Supplies> {
    return suppliesOf(definition, this.#requirements);
  }

  async countGuests(): Promise<number> {
    return countMachines(this.#root);
  }

  // ---- events ----

  /** Called once libvirt has answered, so that a node without VMs does not connect to D-Bus for this. */
  #listen(): void {
    if (this.#isListening || this.#listener === null) return;
    this.#isListening = true;
    this.#libvirt.onStart((path) => {
      for (const [sid, { domain }] of this.#parsed) {
        if (isPathOf(path, domain.uuid) && !this.#running.has(sid)) this.#listener?.(sid);
      }
    });
  }

  #noteResult({ sid }: ResourceDefinition, result: OperationResult): OperationResult {
    if (result.outcome === 'running') this.#running.add(sid);
    else this.#running.delete(sid);
    return result;
  }

  // ---- the operations ----

  #parse(resource: ResourceDefinition): Machine {
    const { sid, definition } = resource;
    const known = this.#parsed.get(sid);
    if (known?.definition === definition) return { ...known, resource };
    const parsed = { definition, domain: readDomain(definition), cluster: splitDefinition(definition) };
    this.#parsed.set(sid, parsed);
    return { ...parsed, resource };
  }

  /**
   * Returns what a machine does. One that is moving does not count as running, although it still runs here: the move goes
   * on without the agent that began it. If this node kept the machine, it would start it again when it has left.
   */
  async #look(path: string): Promise<{ readonly status: DomainStatus; readonly result: Judgement }> {
    let unanswered: unknown = null;
    const isLeaving = await this.#libvirt.isLeaving(path).catch((error: unknown) => {
      unanswered = error;
      return false;
    });
    // The status comes second, so that it shows the end of a move that ends between the two questions.
    const status = await this.#libvirt.statusOf(path);
    // libvirt refuses the first question if the machine is off.
    if (unanswered !== null && status.state !== 'off') throw unanswered;
    return { status, result: isLeaving && status.state !== 'off' ? isMoving : judge(status) };
  }

  /** Tells how far the move is, and cancels it if that is asked. Resolves when virsh has ended. */
  async #follow(path: string, { cancelled, onProgress }: MoveWatch, virsh: Promise<unknown>): Promise<void> {
    let isOver = false;
    const end = virsh.then(() => {
      isOver = true;
    });
    let last = '';
    while (!isOver) {
      await Promise.race([end, sleep(this.#times.lookAgainMs)]);
      // libvirt refuses it as long as it has not begun the move, so this is repeated.
      if (cancelled.aborted) await this.#libvirt.abortJob(path).catch(() => undefined);
      const progress = await this.#libvirt.progressOf(path).catch(() => null);
      const detail = progress === null || isOver ? last : wordsFor(progress);
      if (detail !== last) onProgress(detail);
      last = detail;
    }
  }

  async #monitor(machine: Machine, path: string): Promise<Judgement> {
    const { sid, isHere, isElsewhere, isCalledBack, isToResume } = machine.resource;
    // This question comes first: memory that was saved before the machine ran is older than its disks.
    const isStale = !this.#readMs.has(sid) && (await this.#libvirt.hasSavedState(path));
    const { status, result } = await this.#look(path);
    // An earlier agent has begun the move.
    if (result === isMoving && isCalledBack) await this.#libvirt.abortJob(path).catch(unlessRefused);
    if (status.state === 'off' && status.reason === offBy.migration && isHere) return movedAway;
    if (result.outcome === 'stopped') {
      return this.#judgeEnd(machine, result.detail, isHere === true && !orderlyEnds.has(status.reason));
    }
    // What may be a second copy is only observed: resumed, it would write to the shared disk.
    if (result.outcome !== 'running' || isElsewhere) return result;
    if (isStale && status.state === 'running') await this.#libvirt.removeSavedState(path).catch(unlessRefused);
    const isArrival = isToResume === true && status.state === 'paused' && status.reason === pausedBy.user;
    if (status.state === 'paused') {
      // The guest repeats what has failed. If its disk is still full or out of reach, it is paused again.
      if (isArrival || status.reason === pausedBy.diskError) await this.#libvirt.resume(path).catch(unlessRefused);
      if (isArrival && (await this.#libvirt.statusOf(path)).state === 'paused') {
        return unclear('it has arrived, and cannot go on yet');
      }
    }
    const xml = await this.#newerXml(machine, path);
    return { ...(isArrival ? running : result), ...changed(machine, xml, await this.#newerVariables(machine)) };
  }

  async #start(machine: Machine, known: string | null): Promise<Judgement> {
    if (known !== null) {
      const before = await this.#afterStart(known);
      // If it is unclear, the machine may be arriving from another node just now.
      if (before.outcome === 'running' || before.outcome === 'unclear') return before;
      const end = before.outcome === 'failed' ? await this.#cutPower(machine, known) : before;
      if (end.outcome !== 'stopped') return end;
    }
    const xml = known === null ? null : await this.#newerXml(machine, known, true);
    const path = known !== null && xml !== null ? known : await this.#define(machine, known);
    // libvirt would hang with it, and no longer answer for the other machines.
    const hanging = await this.#preflight.hangingDisk(machine.domain);
    if (hanging !== null) return unable(hanging);
    const variables = await this.#placeVariables(machine);
    this.#readMs.delete(machine.resource.sid);
    await this.#lastWrites.forget(machine.domain.uuid);
    const refusal = await this.#launch(machine, path);
    return refusal ?? { ...(await this.#afterStart(path)), ...changed(machine, xml, variables) };
  }

  /**
   * Returns what a machine does once libvirt has started it. A start can be under way because the answer to it was lost, or
   * because an earlier agent has asked for it. It must not seem that nothing has begun.
   */
  async #afterStart(path: string): Promise<Judgement> {
    for (const giveUpMs = performance.now() + this.#times.startMs; ; await sleep(this.#times.lookAgainMs)) {
      const status = await this.#libvirt.statusOf(path);
      const judged = judge(status);
      if (status.state !== 'paused' || status.reason !== pausedBy.start) return judged;
      if (performance.now() >= giveUpMs) return { outcome: 'error', detail: judged.detail };
    }
  }

  /**
   * Starts a machine that is off. Returns why that has failed, or null.
   *
   * Saved memory fits the disks only if the machine has run nowhere else since. That is certain only if it is being
   * restarted on its node.
   */
  async #launch({ resource, domain }: Machine, path: string): Promise<Judgement | null> {
    for (let isRepeated = false; ; isRepeated = true) {
      try {
        await this.#libvirt.start(path, resource.isHere === true);
        return null;
      } catch (error) {
        if (!isRefusal(error)) throw error;
        const { state, reason } = await this.#libvirt.statusOf(path);
        if (state !== 'off') return null;
        // Perhaps libvirtd has ended in the middle. A second refusal comes from one that answers.
        if (!isRepeated && reason !== offBy.failure) continue;
        const why = await this.#preflight.hindranceOf(domain).catch(() => null);
        return why === null ? { outcome: 'error', detail: error.message } : unable(`${why} (${error.reason})`);
      }
    }
  }

  async #stop(machine: Machine, path: string, killFromMs: number): Promise<Judgement> {
    let pressedMs = Number.NEGATIVE_INFINITY;
    for (;;) {
      const { state, reason } = await this.#libvirt.statusOf(path);
      if (state === 'off') {
        return this.#judgeEnd(machine, 'it is off', reason !== offBy.unknown && !orderlyEnds.has(reason));
      }
      const { sid } = machine.resource;
      if (!this.#readMs.has(sid)) this.#readMs.set(sid, Number.NEGATIVE_INFINITY);
      const nowMs = performance.now();
      if (nowMs >= killFromMs || state === 'crashed') return this.#cutPower(machine, path);
      if (nowMs - pressedMs >= this.#times.pressAgainMs) {
        pressedMs = nowMs;
        if (state === 'paused') await this.#libvirt.resume(path).catch(unlessRefused);
        await this.#libvirt.pressPowerButton(path).catch(unlessRefused);
      }
      await sleep(Math.min(this.#times.lookAgainMs, killFromMs - nowMs));
    }
  }

  async #cutPower(machine: Machine, path: string): Promise<Judgement> {
    await this.#lastWrites.expect(machine.domain.uuid);
    for (const giveUpMs = performance.now() + destroyedMs; performance.now() < giveUpMs; ) {
      await this.#libvirt.destroy(path).catch(unlessRefused);
      const { state } = await this.#libvirt.statusOf(path);
      if (state === 'off') {
        return this.#judgeEnd(machine, 'it did not shut down in time, so its power was cut', true);
      }
      await sleep(this.#times.lookAgainMs);
    }
    return { outcome: 'error', detail: 'it does not end although its power was cut' };
  }

  /**
   * Judges a machine that is off, by what libvirt says.
   * @param wasKilled it may have ended in the middle of a write, and not long ago
   */
  async #judgeEnd(machine: Machine, detail: string, wasKilled: boolean): Promise<Judgement> {
    const { resource, domain, cluster } = machine;
    // libvirtd forgets a machine that runs if it cannot read its own notes after a restart.
    if (await this.#hasProcess(domain)) {
      return unclear('libvirt says that it is off, but its process runs: restart libvirtd, or kill that process');
    }
    const wasForced = await this.#lastWrites.areExpected(domain.uuid);
    if (wasKilled || wasForced) {
      const files = await Promise.all(domain.disks.map((disk) => this.#requirements.fileOf(disk)));
      // Nobody can ask a disk without a file. A guest that did not shut down in time may have waited for it; one that has
      // crashed was at work.
      const asked = files.filter((file) => file !== null || wasForced);
      const judged = await this.#lastWrites.judge(domain.uuid, asked, detail);
      if (judged.outcome !== 'stopped') return judged;
    }
    // Only a machine that has run here has newer variables than the cluster.
    if (domain.variablesFile === null || !this.#readMs.delete(resource.sid)) return stopped(detail);
    const variables = await this.#variables.read(domain.variablesFile).catch(() => cluster.variables);
    this.#left.set(resource.sid, variables);
    return { ...stopped(detail), ...changed(machine, null, variables) };
  }

  async #hasProcess(domain: Domain): Promise<boolean> {
    return (await machineUsage(domain, this.#findControlGroup, this.#root)) !== null;
  }

  /** Returns why libvirt cannot answer here, or null if it may answer later. */
  #withoutDaemon(): string | null {
    const sockets = ['libvirt-sock', 'virtqemud-sock'].map((name) => join(this.#root, 'run/libvirt', name));
    return sockets.some((socket) => existsSync(socket)) ? null : 'libvirt does not run: install or start it';
  }

  // ---- definitions ----

  /** Gives this node's libvirt the definition of the cluster, unless it has it already. */
  async #define(machine: Machine, path: string | null): Promise<string> {
    const { sid } = machine.resource;
    const { xml } = machine.cluster;
    if (path !== null && this.#known.get(sid)?.cluster === xml) return path;
    const defined = await this.#defineXml(machine.domain, xml);
    this.#known.set(sid, { cluster: xml, local: await this.#localXml(sid, defined) });
    return defined;
  }

  /** Changes the definition that holds from the next start on. Returns the new one for the cluster. */
  async #redefine(resource: ResourceDefinition, change: (xml: string) => string): Promise<string> {
    const machine = this.#parse(resource);
    const { domain, cluster } = machine;
    const path = await this.#libvirt.findByUuid(domain.uuid);
    if (path === null || (await this.#isOutdated(machine, path))) {
      return joinDefinition({ ...cluster, xml: change(cluster.xml) });
    }
    // The cluster has only a shortened copy of this.
    await this.#defineXml(domain, change(await this.#libvirt.definitionOf(path)));
    return joinDefinition({ ...cluster, xml: await this.#localXml(resource.sid, path) });
  }

  /** True if the next start here will replace the definition that libvirt has. */
  async #isOutdated(machine: Machine, path: string): Promise<boolean> {
    if ((await this.#libvirt.statusOf(path)).state !== 'off') return false;
    const newer = await this.#newerXml(machine, path, true);
    return newer === null && (await this.#localXml(machine.resource.sid, path)) !== machine.cluster.xml;
  }

  async #defineXml(domain: Domain, xml: string): Promise<string> {
    return this.#libvirt.define(xml).catch((error: unknown) => this.#defineAgain(domain, xml, error));
  }

  /** Perhaps libvirtd has ended in the middle. Otherwise this finds out why it has refused the definition. */
  async #defineAgain(domain: Domain, xml: string, refusal: unknown): Promise<string> {
    if (!isRefusal(refusal)) throw refusal;
    const holder = await this.#libvirt.findByName(domain.name);
    if (holder !== null && holder !== (await this.#libvirt.findByUuid(domain.uuid))) {
      const text = `this node has another virtual machine with this name (${refusal.reason})`;
      throw new HoldfastError('HF_CONFLICT', text);
    }
    return this.#libvirt.define(xml).catch((error: unknown) => {
      const text = 'libvirt on this node does not accept its definition';
      throw isRefusal(error) ? new HoldfastError('HF_ARGUMENT', `${text} (${error.reason})`) : error;
    });
  }

  async #localXml(sid: string, path: string): Promise<string> {
    const definition = await this.#libvirt.definitionOf(path);
    const digest = createHash('sha256').update(definition).digest('base64');
    const known = this.#local.get(sid);
    if (known?.digest === digest) return known.xml;
    const { xml } = splitDefinition(definition);
    this.#local.set(sid, { digest, xml });
    return xml;
  }

  /**
   * Returns the XML that somebody has given the machine on this node; null if that of the cluster is as new.
   * @param wasOff nobody has looked after the machine here. A definition that this agent has never seen may be very old.
   */
  async #newerXml({ resource: { sid }, cluster }: Machine, path: string, wasOff = false): Promise<string | null> {
    const local = await this.#localXml(sid, path);
    const known = this.#known.get(sid);
    if (local === cluster.xml) {
      this.#known.set(sid, { cluster: local, local });
      return null;
    }
    // Nothing has changed here. If the cluster has another definition now, it holds from the next start on.
    return known?.local === local || (known === undefined && wasOff) ? null : local;
  }

  // ---- UEFI variables ----

  /** Returns the variables of a machine that runs here, as far as they are known. */
  async #newerVariables({ resource: { sid }, domain, cluster }: Machine): Promise<string | null> {
    const nowMs = performance.now();
    if (nowMs - (this.#readMs.get(sid) ?? Number.NEGATIVE_INFINITY) < variablesMs) return cluster.variables;
    this.#readMs.set(sid, nowMs);
    if (domain.variablesFile === null) return null;
    return (await this.#variables.read(domain.variablesFile).catch(() => null)) ?? cluster.variables;
  }

  /**
   * Gives a machine that is off the variables that it had when it last ran, and returns them. They are in the cluster, or
   * here if it has run here last, or if somebody has changed them since it was stopped here.
   */
  async #placeVariables({ resource: { sid, isHere }, domain, cluster }: Machine): Promise<string | null> {
    if (domain.variablesFile === null || cluster.variables === null) return cluster.variables;
    const local = await this.#variables.read(domain.variablesFile);
    const left = this.#left.get(sid);
    this.#left.delete(sid);
    const isNewer = local !== null && (isHere || (left !== undefined && left !== local));
    if (isNewer || local === cluster.variables) return local;
    await this.#variables.write(domain.variablesFile, cluster.variables);
    return cluster.variables;
  }
}

/** Returns the definition that replaces the one of the cluster, if it differs. `xml` is null if that has not changed. */
function changed({ cluster }: Machine, xml: string | null, variables: string | null): { readonly definition?: string } {
  if (xml === null && variables === cluster.variables) return {};
  const definition = joinDefinition({ xml: xml ?? cluster.xml, variables });
  // There may be no room for the variables.
  const now = splitDefinition(definition);
  return now.xml === cluster.xml && now.variables === cluster.variables ? {} : { definition };
}

// ---- what libvirt says ----

function wordsFor({ totalBytes, leftBytes }: MoveProgress): string {
  const percent = Math.floor(100 * (1 - leftBytes / totalBytes));
  return `${percent} % of its memory is copied, ${Math.ceil(leftBytes / 2 ** 20)} MiB are left`;
}

const noLibvirt = 'this node has no libvirt-dbus: install the package';

function isMissing(error: unknown): error is DBusError {
  return error instanceof DBusError && error.errorName === busErrors.serviceUnknown;
}

/** A wrong definition fails on every attempt. A call that was not answered may succeed later. */
function failure(error: unknown): Judgement {
  // Machines go on running without libvirt-dbus.
  if (isMissing(error)) return unable(`${noLibvirt}, or keep virtual machines off it with a rule`);
  if (isSilence(error)) return unclear((error as DBusError).message);
  if (!(error instanceof DBusError)) {
    const detail = error instanceof Error ? error.message : String(error);
    return error instanceof HoldfastError ? unable(detail) : { outcome: 'error', detail };
  }
  return { outcome: 'error', detail: error.message };
}

/** For a command that libvirt refuses, for instance because the machine has ended a moment ago. The next look shows that. */
function unlessRefused(error: unknown): void {
  if (!isRefusal(error)) throw error;
}
