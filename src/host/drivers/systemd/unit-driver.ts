/**
 * Starts, stops and monitors units of systemd.
 *
 * systemd itself ends a start or a stop that takes too long, as the unit says. The state of a unit decides everything
 * here: a signal of systemd is only a reason to look. A unit that is `failed` has stopped if it has no processes left.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { HoldfastError } from '../../../core/errors.js';
import { problem } from '../../../core/problem.js';
import {
  type DriverOutcome,
  type Finding,
  type OperationResult,
  type ResourceDefinition,
  type ResourceDriver,
  type ResourceOperation,
  runsTwice,
  type UsageReader,
} from '../../../ports/resource-driver.js';
import { DBusError } from '../dbus/messages.js';
import { carryOut, nameOf, running, stopped, unable, unclear } from '../outcomes.js';
import { findBootStart } from './boot-start.js';
import { controlGroupUsage } from './control-group.js';
import { isSilence, type Systemd, type UnitState } from './systemd.js';

/** Times that tests shorten, milliseconds. */
export interface UnitTimes {
  /** The program of a `simple` service may still fail after systemd has called the service active. */
  readonly proveMs: number;
  /** A stop is asked for again after this time. */
  readonly stopAgainMs: number;
  /** Killed processes get this long to disappear. */
  readonly killedMs: number;
  /** A monitor whose timeout is over gets this long for its last questions to systemd. */
  readonly answerMs: number;
}

export interface UnitDriverOptions {
  /** Exists if systemd runs on this machine (sd_booted(3)). Default `/run/systemd/system`. */
  readonly systemdDirectory?: string;
  /** The directory of the control groups (cgroup v2). Default `/sys/fs/cgroup`. */
  readonly controlGroups?: string;
  readonly times?: Partial<UnitTimes>;
}

const defaultTimes: UnitTimes = { proveMs: 500, stopAgainMs: 2_000, killedMs: 30_000, answerMs: 1_000 };
/** systemd tells of every change of a unit. This finds what was missed. */
const monitorIntervalMs = 120_000;
/** A monitor operation waits this long for a unit that somebody else is stopping. */
const monitorMs = 30_000;
/** systemd itself starts many units again that have ended. It gets this long for that. */
const restartMs = 10_000;
/** Limit for units that may take as long as they like. */
const longestMs = 3_600_000;

/** The kinds of units that are down when they are stopped. A timer or a socket would leave behind what it has started. */
const kinds = {
  service: { name: 'Service', startLimit: 'TimeoutStartUSec', stopLimit: 'TimeoutStopUSec' },
  mount: { name: 'Mount', startLimit: 'TimeoutUSec', stopLimit: 'TimeoutUSec' },
} as const;

const unitRule = /^[A-Za-z0-9:_.\\-]+(?:@[A-Za-z0-9:_.\\-]+)?\.(?:service|mount)$/;
const maxNameLength = 255;

/** systemd refuses to start the unit, and will do so as long as the unit is what it is. */
const lastingRefusals: ReadonlySet<string> = new Set(
  ['NoSuchUnit', 'UnitMasked', 'BadUnitSetting', 'LoadFailed', 'OnlyByDependency'].map(
    (name) => `org.freedesktop.systemd1.${name}`,
  ),
);

/** Exit codes that systemd gives a program that it could not run (systemd.exec(5)). Another attempt would fail as well. */
const unrunnable: ReadonlyMap<number, string> = new Map([
  [200, 'its working directory is missing'],
  [203, 'its program is missing or cannot be run'],
  [216, 'its group does not exist on this node'],
  [217, 'its user does not exist on this node'],
]);

export class UnitDriver implements ResourceDriver {
  readonly type: string = 'unit';
  protected readonly systemd: Systemd;
  protected readonly controlGroups: string;
  readonly #systemdDirectory: string;
  readonly #times: UnitTimes;
  /** The resources that run or are being started, by the path of their unit. */
  readonly #running = new Map<string, string>();
  /** All resources that were ever monitored here, by the path of their unit: somebody may start one by hand. */
  readonly #monitored = new Map<string, string>();
  #listener: ((sid: string) => void) | null = null;
  #isListening = false;

  constructor(systemd: Systemd, options: UnitDriverOptions = {}) {
    this.systemd = systemd;
    this.#systemdDirectory = options.systemdDirectory ?? '/run/systemd/system';
    this.controlGroups = options.controlGroups ?? '/sys/fs/cgroup';
    this.#times = { ...defaultTimes, ...options.times };
  }

  async validate(definition: ResourceDefinition): Promise<void> {
    this.unitOf(definition);
  }

  async check(definition: ResourceDefinition): Promise<readonly Finding[]> {
    const unit = this.unitOf(definition);
    const prevented = (text: string) => [{ text, prevents: true }];
    if (!existsSync(this.#systemdDirectory)) return prevented('systemd does not run there: keep it off with a rule');
    const state = await this.systemd.look(unit);
    const { load } = state;
    if (load === 'masked') return prevented(`${unit} is masked: run 'systemctl unmask ${unit}'`);
    if (load === 'not-found') return prevented(`there is no ${unit}: install the package that has it`);
    if (load !== 'loaded') return prevented(`systemd cannot read ${unit}: 'systemctl status ${unit}' says why`);
    const obstacle = await this.problemOf(definition);
    if (obstacle !== null) return prevented(obstacle);
    const twice = definition.isElsewhere && runs(state) ? [runsTwice] : [];
    const start = await findBootStart(this.systemd, unit);
    if (start === null) return twice;
    const atBoot = problem(
      `systemd would start it whenever the node boots, even if it runs elsewhere (${start.reason})`,
      start.remedy,
    );
    return [...twice, { ...atBoot, prevents: false, ...(start.mend === undefined ? {} : { mend: start.mend }) }];
  }

  /** Holdfast does not edit units, so systemd's own limits end an operation that the resource would give more time. */
  async remarks(definition: ResourceDefinition): Promise<readonly string[]> {
    const { timeoutStartS = 0, timeoutStopS = 0 } = definition;
    if (timeoutStartS === 0 && timeoutStopS === 0) return [];
    const unit = this.unitOf(definition);
    const state = await this.systemd.look(unit);
    if (state.load !== 'loaded') return [];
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
        `systemd aborts its ${operation} after ${ownS} s, before its ${operation} timeout is over: ${remedy}`,
      );
    }
    return remarks;
  }

  onChange(listener: (sid: string) => void): void {
    this.#listener = listener;
  }

  async monitorIntervalMs(): Promise<number> {
    return monitorIntervalMs;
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
    const state = await this.systemd.look(this.unitOf(definition));
    const group = runs(state) ? await this.systemd.property(state, kindOf(state).name, 'ControlGroup') : '';
    return group === '' ? null : controlGroupUsage(join(this.controlGroups, String(group)));
  }

  /** Returns the unit of a resource. @throws HF_ARGUMENT if the definition is wrong */
  protected unitOf({ sid, agent, parameters }: ResourceDefinition): string {
    if (agent !== '') throw malformed(`${sid} needs no resource agent: leave out '${agent}'`);
    const { unit = nameOf(sid), ...others } = parameters;
    const [unknown] = Object.keys(others);
    if (unknown !== undefined) {
      throw malformed(
        `${sid} has no parameter ${unknown}: settings of a unit are in its file, 'systemctl edit ${unit}'`,
      );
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

  /** Asks a unit that is still running to stop, for the second time or more. */
  protected async urge(_definition: ResourceDefinition): Promise<void> {}

  async #run(operation: ResourceOperation, definition: ResourceDefinition, timeoutMs?: number): Promise<DriverOutcome> {
    const unit = this.unitOf(definition);
    if (!existsSync(this.#systemdDirectory)) return unable('systemd does not run on this node');
    if (operation === 'monitor') {
      const monitor = this.#monitor(unit, definition.sid, timeoutMs);
      return timeoutMs === undefined ? monitor : unlessLate(monitor, timeoutMs + this.#times.answerMs);
    }
    return operation === 'start' ? this.#start(unit, definition, timeoutMs) : this.#stop(unit, definition, timeoutMs);
  }

  // ---- the operations ----

  async #monitor(unit: string, sid: string, timeoutMs?: number): Promise<DriverOutcome> {
    const endMs = performance.now() + (timeoutMs ?? monitorMs);
    const isSettled = (state: UnitState) => runs(state) || (!state.hasJob && state.active !== 'deactivating');
    const isDecided = (state: UnitState) => isSettled(state) && !this.isBeingGuarded(state);
    let state = await this.#waitFor(unit, isDecided, endMs, timeoutMs !== undefined);
    if (state.sub === 'auto-restart') {
      const restartedMs = Math.min(performance.now() + restartMs, timeoutMs === undefined ? Infinity : endMs);
      state = await this.systemd.waitFor(unit, ({ sub }) => sub !== 'auto-restart', restartedMs);
    }
    this.#follow(sid, state.path);
    if (runs(state)) return running;
    this.#running.delete(state.path);
    if (!isSettled(state)) return unclear('systemd is still starting or stopping it');
    if (state.active === 'inactive') return stopped('it does not run');
    const { detail } = await this.#reason(unit, state);
    return (await this.#isOver(unit, state)) ? stopped(detail) : { outcome: 'failed', detail };
  }

  /** Has the listener told when a unit changes. After signals were missed, it hears only of those that run. */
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
    const before = await this.systemd.look(unit).catch(silent);
    if (before === null) return unclear('systemd does not answer');
    this.#follow(definition.sid, before.path);
    if (before.active === 'active' && !before.hasJob) return running;
    const problem = await this.problemOf(definition);
    if (problem !== null) return unable(problem);
    // systemd does not start a unit that has failed too often.
    if (before.active === 'failed') await this.systemd.resetFailed(unit);
    const remedy = 'Mend that on this node, or keep the resource off it with a rule';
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
    if (state.hasJob) return { outcome: 'error', detail: `it has not started within ${limitMs / 1000} s` };
    if (runs(state) && (await this.#isUnproved(state))) {
      await sleep(this.#times.proveMs);
      state = await this.systemd.look(unit);
    }
    if (runs(state)) return running;
    this.#running.delete(state.path);
    const { detail, isLasting } = await this.#reason(unit, state);
    return isLasting && (await this.#isOver(unit, state)) ? unable(detail) : { outcome: 'failed', detail };
  }

  async #stop(unit: string, definition: ResourceDefinition, timeoutMs?: number): Promise<DriverOutcome> {
    let state = await this.systemd.look(unit);
    const limitMs = timeoutMs ?? (isDown(state) ? 0 : await this.#limitMs(state, 'stopLimit'));
    const killFromMs = performance.now() + limitMs;
    const giveUpMs = killFromMs + this.#times.killedMs;
    let isKilled = false;
    for (let attempt = 1; !isDown(state) && performance.now() < giveUpMs; attempt++) {
      // A stop that is asked for again changes nothing, unless somebody has started the unit meanwhile.
      await this.systemd.stop(unit);
      isKilled = performance.now() >= killFromMs;
      if (isKilled) await this.systemd.kill(unit);
      else if (attempt > 1) await this.urge(definition);
      const againMs = performance.now() + this.#times.stopAgainMs;
      state = await this.systemd.waitFor(unit, isDown, Math.min(againMs, isKilled ? giveUpMs : killFromMs));
    }
    // A unit can be configured to leave processes behind (KillMode). Here they would work against those of another node.
    const left = await this.#endProcesses(unit, giveUpMs);
    if (left.length > 0) return { outcome: 'error', detail: `even SIGKILL did not end ${left.join(', ')}` };
    if (!isDown(state))
      return { outcome: 'error', detail: `it is still ${state.active}, although it was told to stop` };
    if (state.active === 'failed') await this.systemd.resetFailed(unit);
    if (!isKilled) return stopped('it has stopped');
    return stopped(limitMs === 0 ? 'it was killed' : `it did not stop within ${limitMs / 1000} s, and was killed`);
  }

  /** @param isPatient the operator has chosen `endMs`, so an unanswered call does not end the wait earlier */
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
      if (left.length === 0 || performance.now() >= endMs) return left;
      await this.systemd.kill(unit);
      await sleep(100);
    }
  }

  // ---- what systemd knows of a unit ----

  /** A unit gets the time in its file for each of its commands. systemd itself ends it then, so this is only a reserve. */
  async #limitMs(state: UnitState, limit: 'startLimit' | 'stopLimit'): Promise<number> {
    const kind = kindOf(state);
    const microseconds = Number(await this.systemd.property(state, kind.name, kind[limit]));
    return Math.min(longestMs, (2 * microseconds) / 1000 + 10_000);
  }

  async #isUnproved(state: UnitState): Promise<boolean> {
    if (kindOf(state) !== kinds.service) return false;
    return ['simple', 'idle'].includes(String(await this.systemd.property(state, 'Service', 'Type')));
  }

  /** True if nothing of a unit that has failed is left. systemd may be about to start any other unit again. */
  async #isOver(unit: string, state: UnitState): Promise<boolean> {
    return state.active === 'failed' && (await this.systemd.processes(unit)).length === 0;
  }

  /** Says why a unit does not run. `isLasting`: another start would fail as well. */
  async #reason(unit: string, state: UnitState): Promise<{ readonly detail: string; readonly isLasting: boolean }> {
    const more = `'journalctl -u ${unit}' says more`;
    if (state.active === 'inactive') {
      const detail = `it has ended by itself, or something that it needs is missing: ${more}`;
      return { detail, isLasting: false };
    }
    const kind = kindOf(state);
    const result = String(await this.systemd.property(state, kind.name, 'Result'));
    const status = kind === kinds.service ? Number(await this.systemd.property(state, kind.name, 'ExecMainStatus')) : 0;
    const obstacle = result === 'exit-code' ? unrunnable.get(status) : undefined;
    return { detail: `${obstacle ?? describeResult(result, status)}: ${more}`, isLasting: obstacle !== undefined };
  }
}

/** A wrong definition fails on every attempt. systemd may answer again, and then says what has become of the unit. */
function failure(error: unknown): DriverOutcome {
  const detail = error instanceof Error ? error.message : String(error);
  if (error instanceof HoldfastError && !(error instanceof DBusError)) return unable(detail);
  return isSilence(error) ? unclear(detail) : { outcome: 'error', detail };
}

/** A monitor changes nothing in systemd, so it may be abandoned while a call is still pending. */
function unlessLate(monitor: Promise<DriverOutcome>, limitMs: number): Promise<DriverOutcome> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve(unclear('systemd has not answered within the monitor timeout')), limitMs);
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
  // With `auto-restart` its program has ended, and systemd waits before it starts it again.
  return ['active', 'reloading', 'refreshing'].includes(active) || (active === 'activating' && sub !== 'auto-restart');
}

function isDown({ active, hasJob }: UnitState): boolean {
  return !hasJob && (active === 'inactive' || active === 'failed');
}

function kindOf({ id }: UnitState): (typeof kinds)[keyof typeof kinds] {
  return id.endsWith('.mount') ? kinds.mount : kinds.service;
}

function describeResult(result: string, status: number): string {
  if (result === 'exit-code')
    return status === 0 ? 'one of its commands has failed' : `its program has ended with status ${status}`;
  if (result === 'signal' || result === 'core-dump') return `its program was killed by signal ${status}`;
  return `systemd gives the reason '${result}'`;
}
