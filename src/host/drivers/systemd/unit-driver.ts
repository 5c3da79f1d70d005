/**
 * Starts, stops and monitors systemd units.
 *
 * systemd itself aborts a start or a stop that exceeds the unit's timeout. Only the state of a unit counts here: a
 * signal from systemd merely triggers a check. A `failed` unit has stopped if it has no processes left, and its stop
 * command has not failed (workload.ts). A unit has stopped only when its parts have (parts.ts).
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { HoldfastError } from '../../../core/errors.js';
import { sortedUnique } from '../../../core/names.js';
import type { Claim } from '../../../core/state/claim-index.js';
import { limits } from '../../../core/state/cluster-state.js';
import type { LocatedDisks } from '../../../core/state/disk-locations.js';
import type { Finding } from '../../../ports/finding.js';
import { hasKnownData } from '../../../ports/observer.js';
import {
  type DriverOutcome,
  type OperationResult,
  type ResourceDefinition,
  type ResourceDriver,
  type ResourceOperation,
  runsTwice,
  type UsageReader,
} from '../../../ports/resource-driver.js';
import { type CommandRunner, runChild } from '../../os/process.js';
import { Storage } from '../../storage/storage.js';
import type { UnitGuard } from '../../unit-guard.js';
import { isFindable, type UnitContainers } from '../containers/unit-containers.js';
import { DBusError } from '../dbus/messages.js';
import { carryOut, forcedOff, nameOf, running, stopped, unable, unclear } from '../outcomes.js';
import { sinceBootMs, TimeNotes } from '../time-notes.js';
import { bootFindings } from './boot-start.js';
import { controlGroupUsage } from './control-group.js';
import { whyBusy } from './mount-users.js';
import { type Part, partsOf } from './parts.js';
import { Supervision } from './supervision.js';
import { isSilence, type Systemd, type UnitState } from './systemd.js';
import { locateMount } from './unit-data.js';
import type { UnitObserver } from './unit-observer.js';
import { namesIn, whyStopFailed, workloadOf, workloadRemarks } from './workload.js';

/** Times that tests shorten, milliseconds. */
export interface UnitTimes {
  /** The program of a `simple` service may still fail after systemd has reported the service as active. */
  readonly proveMs: number;
  /** A stop is requested again after this time. */
  readonly stopAgainMs: number;
  /** Killed processes get this long to disappear. */
  readonly killedMs: number;
  /** A monitor whose timeout has expired gets this long for its last queries to systemd. */
  readonly answerMs: number;
}

export interface UnitDriverOptions {
  /** Exists if systemd runs on this node (sd_booted(3)). Default `/run/systemd/system`. */
  readonly systemdDirectory?: string;
  /** The directory of the control groups (cgroup v2). Default `/sys/fs/cgroup`. */
  readonly controlGroups?: string;
  /** Gets a file for each unit that runs here, which package/needrestart.conf reads. */
  readonly notesDirectory?: string;
  /** Returns the configured resources. A unit that is one of them is no part of another: Holdfast follows it by itself. */
  readonly resources?: () => readonly ResourceDefinition[];
  /** Default: one that runs its programs as child processes. */
  readonly storage?: Storage;
  /** Finds the processes that keep a mount busy. */
  readonly run?: CommandRunner;
  /** Absent: the containers of units are not followed. */
  readonly containers?: UnitContainers;
  /** Absent: no service has data. */
  readonly observer?: UnitObserver;
  /** Absent: nothing keeps systemd from starting a unit. */
  readonly guard?: Pick<UnitGuard, 'guardsUnits' | 'noteParts'>;
  readonly times?: Partial<UnitTimes>;
}

const defaultTimes: UnitTimes = { proveMs: 500, stopAgainMs: 2_000, killedMs: 30_000, answerMs: 1_000 };
/** systemd signals every change of a unit. This interval catches missed signals. */
const monitorIntervalMs = 120_000;
/** Nothing signals the health of a container of Podman. */
const polledIntervalMs = 10_000;
/** A monitor operation waits this long for a unit that is being stopped outside Holdfast. */
const monitorMs = 30_000;
/** systemd itself restarts many units that have exited. It gets this long to do so. */
const restartMs = 10_000;
/** The processes of a dependant that has just stopped may need a moment to let go of a mount. */
const unmountAttempts = 3;
/** The limit for units without a timeout. */
const longestMs = 3_600_000;

/** The unit types that are really down once stopped. A timer or a socket would leave behind what it has started. */
const kinds = {
  service: { name: 'Service', startLimit: 'TimeoutStartUSec', stopLimit: 'TimeoutStopUSec' },
  mount: { name: 'Mount', startLimit: 'TimeoutUSec', stopLimit: 'TimeoutUSec' },
} as const;
/** A part may also be a scope. */
const scopeKind = { ...kinds.service, name: 'Scope' } as const;

const unitRule = /^[A-Za-z0-9:_.\\-]+(?:@[A-Za-z0-9:_.\\-]+)?\.(?:service|mount)$/;
const maxNameLength = 255;

/** systemd refuses to start the unit, and will keep refusing until the unit is changed. */
const lastingRefusals: ReadonlySet<string> = new Set(
  ['NoSuchUnit', 'UnitMasked', 'BadUnitSetting', 'LoadFailed', 'OnlyByDependency'].map(
    (name) => `org.freedesktop.systemd1.${name}`,
  ),
);

const onlyByDependency = 'org.freedesktop.systemd1.OnlyByDependency';

interface StopLimit {
  readonly limitMs: number;
  readonly killFromMs: number;
}

export class UnitDriver implements ResourceDriver {
  readonly type: string = 'unit';
  readonly observer: UnitObserver | undefined;
  protected readonly systemd: Systemd;
  protected readonly controlGroups: string;
  protected readonly storage: Storage;
  readonly #systemdDirectory: string;
  readonly #times: UnitTimes;
  readonly #resources: () => readonly ResourceDefinition[];
  /** The resources that run or are being started, by the path of their unit. */
  readonly #running = new Map<string, string>();
  /**
   * All resources that were ever monitored here, by the path of their unit, since any of them may be started manually.
   */
  readonly #monitored = new Map<string, string>();
  readonly #options: Pick<UnitDriverOptions, 'run' | 'containers' | 'guard'>;
  readonly #supervision: Supervision;
  readonly #notes: TimeNotes;
  /** Whether each unit has a note; absent until this agent has seen the unit. */
  readonly #noted = new Map<string, boolean>();
  #listener: ((sid: string) => void) | null = null;
  #isListening = false;

  constructor(systemd: Systemd, options: UnitDriverOptions = {}) {
    this.systemd = systemd;
    this.storage = options.storage ?? new Storage();
    this.#systemdDirectory = options.systemdDirectory ?? '/run/systemd/system';
    this.observer = existsSync(this.#systemdDirectory) ? options.observer : undefined;
    this.controlGroups = options.controlGroups ?? '/sys/fs/cgroup';
    this.#times = { ...defaultTimes, ...options.times };
    this.#resources = options.resources ?? (() => []);
    this.#options = options;
    this.#supervision = new Supervision(systemd, options.notesDirectory ?? null);
    this.#notes = new TimeNotes(options.notesDirectory ?? null, 'unit');
  }

  async validate(definition: ResourceDefinition): Promise<void> {
    this.unitOf(definition);
  }

  async check(definition: ResourceDefinition): Promise<readonly Finding[]> {
    const unit = this.unitOf(definition);
    const prevented = (text: string): Finding[] => [{ text, effect: 'cannot-run-yet' }];
    if (!existsSync(this.#systemdDirectory))
      return prevented('systemd is not running there: keep the resource off that node with a rule');
    const state = await this.systemd.stateOf(unit);
    const { load } = state;
    if (load === 'masked') return prevented(`${unit} is masked: run 'systemctl unmask ${unit}'`);
    if (load === 'not-found') return prevented(`there is no ${unit}: install the package that provides it`);
    if (load !== 'loaded') return prevented(`systemd cannot load ${unit}: see 'systemctl status ${unit}'`);
    const obstacle = await this.problemOf(definition);
    if (obstacle !== null) return prevented(obstacle);
    const twice = definition.place === 'elsewhere' && runs(state) ? [runsTwice] : [];
    const { guard } = this.#options;
    const ofContainers = (await this.observer?.findingsOn(definition, state)) ?? [];
    return [...twice, ...(await bootFindings(this.systemd, unit, guard?.guardsUnits === true)), ...ofContainers];
  }

  hasDisks(definition: ResourceDefinition): boolean {
    const { unit = nameOf(definition.sid) } = definition.parameters;
    return unit.endsWith('.mount')
      ? existsSync(this.#systemdDirectory)
      : this.observer !== undefined && hasKnownData(definition);
  }

  async locateDisks(definition: ResourceDefinition): Promise<LocatedDisks> {
    const unit = this.unitOf(definition);
    if (unit.endsWith('.mount')) return locateMount(this.systemd, this.storage, unit);
    return (await this.observer?.locateDisks(definition)) ?? new Map();
  }

  /** Claims the unit under all its names, and the parts of a wrapper. Two parts of one wrapper do not conflict. */
  async claimsOf(definition: ResourceDefinition): Promise<readonly Claim[]> {
    const unit = this.unitOf(definition);
    const idOf = (name: string): string => `the unit ${name}`;
    const state = existsSync(this.#systemdDirectory) ? await this.systemd.stateOf(unit) : null;
    if (state?.load !== 'loaded') return [{ kind: 'workload', id: idOf(unit) }];
    const isWrapper = async (wrapper: UnitState) => (await workloadOf(this.systemd, wrapper)).place === 'unknown';
    const parts = (await isWrapper(state)) ? await this.#ownPartNames(state) : [];
    const { containers } = this.#options;
    const parents = containers?.workloadsOf(await containers.read(definition.sid, unit, state)) ?? [];
    for (const name of await namesIn(this.systemd, state, 'PartOf'))
      if (await isWrapper(await this.systemd.stateOf(name))) parents.push(idOf(name));
    const others = sortedUnique([...(await namesIn(this.systemd, state, 'Names')), ...parts]).filter(
      (name) => name !== unit,
    );
    return [
      {
        kind: 'workload',
        id: idOf(unit),
        ...(parents.length > 0 && { parents: parents.slice(0, limits.claimParents) }),
      },
      ...others.map((name) => ({ kind: 'workload', id: idOf(name) }) as const),
    ];
  }

  async remarks(definition: ResourceDefinition): Promise<readonly string[]> {
    if (!existsSync(this.#systemdDirectory)) return [];
    const state = await this.systemd.stateOf(this.unitOf(definition));
    if (state.load !== 'loaded') return [];
    const commands = (await this.#options.containers?.read(definition.sid, this.unitOf(definition), state)) ?? [];
    return [
      ...(await workloadRemarks(this.systemd, state, await this.#ownPartNames(state), commands.some(isFindable))),
      ...(await this.#timeoutRemarks(definition, state)),
    ];
  }

  async #ownPartNames(state: UnitState): Promise<string[]> {
    return (await partsOf(this.systemd, state)).flatMap((part) => (part.isOwn ? part.state.id : []));
  }

  /**
   * Holdfast does not edit units, so systemd's own timeouts cut short an operation for which the resource allows more
   * time.
   */
  async #timeoutRemarks(definition: ResourceDefinition, state: UnitState): Promise<readonly string[]> {
    const { timeoutStartS = 0, timeoutStopS = 0 } = definition;
    if (timeoutStartS === 0 && timeoutStopS === 0) return [];
    const unit = this.unitOf(definition);
    const kind = kindOf(state);
    const remarks: string[] = [];
    for (const [operation, limit, wantedS] of [
      ['start', kind.startLimit, timeoutStartS],
      ['stop', kind.stopLimit, timeoutStopS],
    ] as const) {
      const ownS = Number(await this.systemd.property(state, kind.name, limit)) / 1e6;
      if (ownS === 0 || ownS >= wantedS) continue;
      const remedy = `set ${limit.replace('USec', 'Sec')}=${wantedS} with 'systemctl edit ${unit}' on each node`;
      remarks.push(
        `systemd aborts its ${operation} after ${ownS} s, before its ${operation} timeout expires: ${remedy}`,
      );
    }
    return remarks;
  }

  onChange(listener: (sid: string) => void): void {
    this.#listener = listener;
    this.#options.containers?.onChange(listener);
  }

  async monitorIntervalMs({ sid }: ResourceDefinition): Promise<number> {
    return this.#options.containers?.needsPolling(sid) ? polledIntervalMs : monitorIntervalMs;
  }

  async run(
    operation: ResourceOperation,
    definition: ResourceDefinition,
    timeoutMs?: number,
  ): Promise<OperationResult> {
    return carryOut(operation, definition.sid, () => this.#run(operation, definition, timeoutMs), failure);
  }

  /** Asks systemd only for the control group, which stays the same until the unit stops. */
  async findUsage(definition: ResourceDefinition): Promise<UsageReader | null> {
    if (!existsSync(this.#systemdDirectory)) return null;
    const state = await this.systemd.stateOf(this.unitOf(definition));
    const group = runs(state) ? await this.systemd.property(state, kindOf(state).name, 'ControlGroup') : '';
    return group === '' ? null : controlGroupUsage(join(this.controlGroups, String(group)));
  }

  /** Returns the unit of a resource. @throws HF_ARGUMENT if the definition is invalid */
  protected unitOf({ sid, agent, parameters }: ResourceDefinition): string {
    if (agent !== '') throw malformed(`${sid} needs no resource agent: omit '${agent}'`);
    const { unit = nameOf(sid), ...others } = parameters;
    const [unknown] = Object.keys(others);
    if (unknown !== undefined) {
      throw malformed(`${sid} has no parameter ${unknown}: change unit settings with 'systemctl edit ${unit}'`);
    }
    if (unitRule.test(unit) && unit.length <= maxNameLength) return unit;
    if (!unit.includes('.') && unitRule.test(`${unit}.service`))
      throw malformed(`${unit} has no type: did you mean ${unit}.service?`);
    const example = 'for example unit:nginx.service, or unit:db unit=postgresql@15-main.service';
    throw malformed(`${sid} does not name a unit that can be managed: name a .service or a .mount, ${example}`);
  }

  /** Returns why the resource cannot start on this node, or null if nothing is known to be missing. */
  protected async problemOf(_definition: ResourceDefinition): Promise<string | null> {
    return null;
  }

  /** True while the start guard decides whether the unit may start. Nothing of the resource runs yet. */
  protected isBeingGuarded(_state: UnitState): boolean {
    return false;
  }

  /** Repeats the stop request for a unit that is still running. */
  protected async urge(_definition: ResourceDefinition): Promise<void> {}

  async #run(operation: ResourceOperation, definition: ResourceDefinition, timeoutMs?: number): Promise<DriverOutcome> {
    const unit = this.unitOf(definition);
    if (!existsSync(this.#systemdDirectory)) return unable('systemd is not running on this node');
    if (operation === 'monitor') {
      const monitor = this.#monitor(unit, definition, timeoutMs);
      return timeoutMs === undefined ? monitor : unlessLate(monitor, timeoutMs + this.#times.answerMs);
    }
    if (operation === 'start') return this.#start(unit, definition, timeoutMs);
    const startMs = performance.now();
    const outcome = await this.#stop(unit, definition, timeoutMs);
    if (outcome.outcome !== 'stopped') return outcome;
    await this.#supervision.forget(unit);
    const leftMs = timeoutMs === undefined ? undefined : timeoutMs - (performance.now() - startMs);
    const ofContainers = (await this.#options.containers?.stop(unit, leftMs)) ?? outcome;
    return outcome.wasForced && ofContainers.outcome === 'stopped' ? outcome : ofContainers;
  }

  // ---- the operations ----

  async #monitor(unit: string, definition: ResourceDefinition, timeoutMs?: number): Promise<DriverOutcome> {
    const { sid } = definition;
    const endMs = performance.now() + (timeoutMs ?? monitorMs);
    const isSettled = (state: UnitState) => runs(state) || (!state.hasJob && state.active !== 'deactivating');
    const isDecided = (state: UnitState) => isSettled(state) && !this.isBeingGuarded(state);
    let state = await this.#waitFor(unit, isDecided, endMs, timeoutMs !== undefined);
    if (state.sub === 'auto-restart') {
      await this.#supervision.noteCrash(unit, state);
      const restartedMs = Math.min(performance.now() + restartMs, timeoutMs === undefined ? Infinity : endMs);
      state = await this.systemd.waitFor(unit, ({ sub }) => sub !== 'auto-restart', restartedMs);
    }
    this.#follow(sid, state.path);
    await this.#note(state);
    const { containers } = this.#options;
    if (runs(state)) {
      const outcome = (await containers?.monitor(definition, unit, state)) ?? running;
      // Any part of a second copy has to be stopped.
      if (outcome.outcome !== 'running') return definition.place === 'elsewhere' ? running : outcome;
      return { ...outcome, ...(await this.#supervision.restartsOf(unit, state)) };
    }
    const [container] = (await containers?.leftOver(sid, unit, state)) ?? [];
    this.#running.delete(state.path);
    if (!isSettled(state)) return unclear('systemd is still starting or stopping it');
    const ofParts = await this.#monitorParts(sid, state, endMs, timeoutMs !== undefined);
    if (ofParts !== null) return ofParts;
    // Any part of a second copy has to be stopped.
    if (container !== undefined && definition.place === 'elsewhere') return running;
    if (container !== undefined)
      return { outcome: 'failed', detail: `it is not running, but its container ${container} is` };
    if (state.active === 'inactive') return stopped('it is not running');
    const doubt = await this.#doubtAboutStop(state);
    if (doubt !== null) return { outcome: 'failed', detail: doubt };
    const { detail } = await this.#supervision.endingOf(unit, state);
    return (await this.#isOver(unit, state)) ? stopped(detail) : { outcome: 'failed', detail };
  }

  /** Returns null if all parts of a unit that is not running have stopped too. */
  async #monitorParts(sid: string, whole: UnitState, endMs: number, isPatient: boolean): Promise<DriverOutcome | null> {
    const parts = await this.#partsOf(whole);
    this.#options.guard?.noteParts(
      sid,
      parts.flatMap(({ state, isOwn }) => (isOwn ? state.id : [])),
    );
    for (const part of parts) {
      if (part.isOwn) this.#monitored.set(part.state.path, sid);
      if (!counts(part)) continue;
      const { id } = part.state;
      const state = await this.#waitFor(id, (now) => !isStopping(now), endMs, isPatient);
      if (isStopping(state)) return unclear(`systemd is still stopping its part ${id}`);
      if (!counts({ ...part, state })) continue;
      if (!isDown(state)) return { outcome: 'failed', detail: `it is not running, but its part ${id} is` };
      const doubt = await this.#doubtAboutStop(state);
      if (doubt !== null) return { outcome: 'failed', detail: `its part ${id}: ${doubt}` };
      if (part.isOwn && (await this.systemd.processes(id)).length > 0)
        return { outcome: 'failed', detail: `its part ${id} has left processes behind` };
    }
    return null;
  }

  #partsOf(whole: UnitState): Promise<Part[]> {
    let managed: ReadonlySet<string> | undefined;
    return partsOf(this.systemd, whole, (unit) => {
      managed ??= new Set(this.#resources().flatMap(unitsOf));
      return managed.has(unit);
    });
  }

  /** The unit is left in the state `failed`, so that every later operation, and the next agent, comes to the same result. */
  async #doubtAboutStop(state: UnitState): Promise<string | null> {
    const why = state.active === 'failed' ? await whyStopFailed(this.systemd, state) : null;
    if (why === null) return null;
    return `${why}, so its workload may still be running: make sure that it has stopped, then run 'systemctl reset-failed ${state.id}'`;
  }

  async #note(state: UnitState): Promise<void> {
    const isUp = !isDown(state);
    if (this.#noted.get(state.id) === isUp) return;
    this.#noted.set(state.id, isUp);
    await (isUp ? this.#notes.set(state.id, sinceBootMs()) : this.#notes.delete(state.id));
  }

  /** Notifies the listener when a unit changes. After missed signals, it is notified only of running units. */
  #follow(sid: string, path: string): void {
    this.#running.set(path, sid);
    this.#monitored.set(path, sid);
    if (this.#isListening || this.#listener === null) return;
    this.#isListening = true;
    this.systemd.onChange((path) => {
      const sids = path === null ? [...this.#running.values()] : [this.#monitored.get(path)];
      for (const each of sids) if (each !== undefined) this.#listener?.(each);
    });
  }

  async #start(unit: string, definition: ResourceDefinition, timeoutMs?: number): Promise<DriverOutcome> {
    const before = await this.systemd.stateOf(unit).catch(silent);
    if (before === null) return unclear('systemd does not answer');
    this.#follow(definition.sid, before.path);
    await this.#note(before);
    if (before.active === 'active' && !before.hasJob) return running;
    const problem = await this.problemOf(definition);
    if (problem !== null) return unable(problem);
    // systemd does not start a unit that has failed too often.
    if (before.active === 'failed') await this.systemd.resetFailed(unit);
    const remedy = 'Fix that on this node, or keep the resource off it with a rule';
    try {
      await this.systemd.start(unit);
    } catch (error) {
      if (!(error instanceof DBusError) || !lastingRefusals.has(error.errorName)) throw error;
      return unable(`${error.reason} ${remedy}`);
    }
    const limitMs = timeoutMs ?? (await this.#limitMs(before, 'startLimit'));
    let state = await this.#waitFor(
      unit,
      ({ hasJob }) => !hasJob,
      performance.now() + limitMs,
      timeoutMs !== undefined,
    );
    if (state.hasJob) return { outcome: 'error', detail: `it did not start within ${limitMs / 1000} s` };
    if (runs(state) && (await this.#isUnproved(state))) {
      await sleep(this.#times.proveMs);
      state = await this.systemd.stateOf(unit);
    }
    await this.#note(state);
    // Restarts count from here on.
    if (runs(state)) {
      await this.#supervision.restartsOf(unit, state);
      return (await this.#options.containers?.afterStart(definition, unit, state)) ?? running;
    }
    this.#running.delete(state.path);
    const { detail, isLasting } = await this.#supervision.endingOf(unit, state);
    const failure = await this.#supervision.failureOf(unit, state);
    const isOver = isLasting && (await this.#isOver(unit, state));
    // Its parts may have started without it.
    const hasParts = isOver && (await this.#monitorParts(definition.sid, state, 0, false)) !== null;
    return { ...(isOver && !hasParts ? unable(detail) : { outcome: 'failed', detail }), failure };
  }

  async #stop(unit: string, definition: ResourceDefinition, timeoutMs?: number): Promise<DriverOutcome> {
    const state = await this.systemd.stateOf(unit);
    // The stop of the unit reaches all its parts. If it is down already, only those that count are stopped.
    let parts = (await this.#partsOf(state)).filter((part) => !isDown(state) || counts(part));
    const limitMs = timeoutMs ?? (await this.#stopLimitMs([state, ...parts.map((part) => part.state)]));
    const limit = { limitMs, killFromMs: performance.now() + limitMs };
    // The unit comes first, so that systemd stops all of them in their order.
    const first = this.#stopUnit(unit, { state, isOwn: true }, limit, definition);
    if (parts.length === 0) return first;
    const outcomes: DriverOutcome[] = [];
    let stops = [first];
    do {
      stops.push(...parts.map((part) => this.#stopPart(part, limit)));
      // No stop may continue in the background after another one has thrown.
      await Promise.allSettled(stops);
      outcomes.push(...(await Promise.all(stops)));
      const failure = outcomes.find(({ outcome }) => outcome !== 'stopped');
      if (failure !== undefined) return failure;
      // A part may have been started meanwhile.
      parts = (await this.#partsOf(state)).filter((part) => counts(part) && !isDown(part.state));
      stops = [];
    } while (parts.length > 0 && performance.now() < limit.killFromMs + this.#times.killedMs);
    const [left] = parts;
    if (left !== undefined) return { outcome: 'error', detail: `its part ${left.state.id} keeps being started again` };
    return outcomes.find((each) => each.outcome === 'stopped' && each.wasForced) ?? first;
  }

  /** Each unit may have to wait for the others, if they are ordered. */
  async #stopLimitMs(units: readonly UnitState[]): Promise<number> {
    const limits = await Promise.all(
      units.filter((each) => !isDown(each)).map((each) => this.#limitMs(each, 'stopLimit')),
    );
    return Math.min(
      longestMs,
      limits.reduce((sum, ms) => sum + ms, 0),
    );
  }

  async #stopPart(part: Part, limit: StopLimit): Promise<DriverOutcome> {
    const outcome = await this.#stopUnit(part.state.id, part, limit, null);
    return { ...outcome, detail: `its part ${part.state.id}: ${outcome.detail}` };
  }

  /** @param definition null for a part */
  async #stopUnit(
    unit: string,
    { state: before, isOwn }: Part,
    { limitMs, killFromMs }: StopLimit,
    definition: ResourceDefinition | null,
  ): Promise<DriverOutcome> {
    let state = before;
    const giveUpMs = killFromMs + this.#times.killedMs;
    let isKilled = false;
    for (let attempt = 1; !isDown(state) && performance.now() < giveUpMs; attempt++) {
      // Repeating the stop changes nothing, unless the unit was started again in the meantime.
      await this.systemd.stop(unit).catch((error: unknown) => {
        // With RefuseManualStop=, a part stops only along with its unit.
        if (definition !== null || !(error instanceof DBusError) || error.errorName !== onlyByDependency) throw error;
      });
      const isLate = performance.now() >= killFromMs;
      // Killing the client of a container engine would only abort the stop.
      isKilled = isLate && (await workloadOf(this.systemd, state)).place === 'inside';
      if (isKilled) await this.systemd.kill(unit);
      else if (attempt > 1 && definition !== null) await this.urge(definition);
      const againMs = performance.now() + this.#times.stopAgainMs;
      state = await this.systemd.waitFor(unit, isDown, Math.min(againMs, isLate ? giveUpMs : killFromMs));
      if (attempt >= unmountAttempts && kindOf(state) === kinds.mount && state.active === 'active' && !state.hasJob)
        return { outcome: 'error', detail: await whyBusy(this.systemd, this.#options.run ?? runChild, state) };
    }
    // A unit can be configured to leave processes behind (KillMode). They would conflict with those on another node.
    const left = (isOwn && isDown(state)) || isKilled ? await this.#endProcesses(unit, giveUpMs) : [];
    if (left.length > 0) return { outcome: 'error', detail: `${left.join(', ')} survived SIGKILL` };
    if (!isDown(state)) return { outcome: 'error', detail: `it is still ${state.active}, despite the stop request` };
    if (definition !== null) await this.#note(state);
    const doubt = isKilled ? null : await this.#doubtAboutStop(state);
    if (doubt !== null) return { outcome: 'error', detail: doubt };
    if (state.active === 'failed' && (isOwn || isKilled)) await this.systemd.resetFailed(unit);
    if (!isKilled) return stopped('it has stopped');
    return forcedOff(limitMs === 0 ? 'it was killed' : `it did not stop within ${limitMs / 1000} s, and was killed`);
  }

  /** @param isPatient the operator has chosen `endMs`, so an unanswered call does not cut the wait short */
  async #waitFor(
    unit: string,
    isOver: (state: UnitState) => boolean,
    endMs: number,
    isPatient: boolean,
  ): Promise<UnitState> {
    for (;;) {
      try {
        return await this.systemd.waitFor(unit, isOver, endMs);
      } catch (error) {
        if (!isPatient || !isSilence(error) || performance.now() >= endMs) throw error;
        await sleep(100);
      }
    }
  }

  /** Kills what a unit has left behind. Returns the processes that are still there at the end. */
  async #endProcesses(unit: string, endMs: number): Promise<string[]> {
    for (;;) {
      const left = await this.systemd.processes(unit);
      // Their arguments may be passwords.
      if (left.length === 0 || performance.now() >= endMs)
        return left.map((each) => each.replace(/^(\d+ \(\S+) .*/s, '$1)'));
      await this.systemd.kill(unit);
      await sleep(100);
    }
  }

  // ---- unit properties ----

  /** A unit's timeout applies to each of its commands, and systemd itself enforces it. So this is only a backstop. */
  async #limitMs(state: UnitState, limit: 'startLimit' | 'stopLimit'): Promise<number> {
    const kind = kindOf(state);
    const microseconds = Number(await this.systemd.property(state, kind.name, kind[limit]));
    return Math.min(longestMs, (2 * microseconds) / 1000 + 10_000);
  }

  async #isUnproved(state: UnitState): Promise<boolean> {
    if (kindOf(state) !== kinds.service) return false;
    return ['simple', 'idle'].includes(String(await this.systemd.property(state, 'Service', 'Type')));
  }

  /** True if nothing is left of a failed unit. systemd may be about to restart any other unit. */
  async #isOver(unit: string, state: UnitState): Promise<boolean> {
    return state.active === 'failed' && (await this.systemd.processes(unit)).length === 0;
  }
}

/**
 * An invalid definition fails on every attempt. systemd may answer again later, and then reports the state of the unit.
 */
function failure(error: unknown): DriverOutcome {
  const detail = error instanceof Error ? error.message : String(error);
  if (error instanceof HoldfastError && !(error instanceof DBusError)) return unable(detail);
  return isSilence(error) ? unclear(detail) : { outcome: 'error', detail };
}

/** A monitor changes nothing in systemd, so it may be abandoned while a call is still pending. */
function unlessLate(monitor: Promise<DriverOutcome>, limitMs: number): Promise<DriverOutcome> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve(unclear('systemd did not answer within the monitor timeout')), limitMs);
    monitor.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

function silent(error: unknown): null {
  if (isSilence(error)) return null;
  throw error;
}

function malformed(sentence: string): HoldfastError {
  return new HoldfastError('HF_ARGUMENT', sentence);
}

function runs({ active, sub }: UnitState): boolean {
  // With `auto-restart`, its program has exited and systemd is waiting to restart it.
  return ['active', 'reloading', 'refreshing'].includes(active) || (active === 'activating' && sub !== 'auto-restart');
}

function isDown({ active, hasJob }: UnitState): boolean {
  return !hasJob && (active === 'inactive' || active === 'failed');
}

function isStopping(state: UnitState): boolean {
  return state.active === 'deactivating' || (state.hasJob && state.active !== 'activating');
}

/** True if the part says something about its unit while that is down. A failed one may have failed to stop. */
function counts({ state, isOwn }: Part): boolean {
  return isOwn || isStopping(state) || state.active === 'failed';
}

export function unitsOf({ sid, parameters }: ResourceDefinition): string[] {
  if (sid.startsWith('ct:')) return [`systemd-nspawn@${nameOf(sid)}.service`];
  return sid.startsWith('unit:') ? [parameters.unit ?? nameOf(sid)] : [];
}

function kindOf({ id }: UnitState): (typeof kinds)[keyof typeof kinds] | typeof scopeKind {
  if (id.endsWith('.scope')) return scopeKind;
  return id.endsWith('.mount') ? kinds.mount : kinds.service;
}
