/** The part of systemd's D-Bus API (org.freedesktop.systemd1(5)) that starts, stops and watches units. */

import { constants } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Bus } from '../dbus/bus.js';
import { busErrors, DBusError } from '../dbus/messages.js';

export interface UnitState {
  /** The unit's own name. The name that was asked for may be an alias. */
  readonly id: string;
  /** Such as `loaded`, `not-found` or `masked`. */
  readonly load: string;
  /** Such as `active`, `activating` or `failed`. */
  readonly active: string;
  /** Depends on the kind of the unit. Such as `running` or `auto-restart`. */
  readonly sub: string;
  readonly path: string;
  /** systemd has a pending start or stop job for it. */
  readonly hasJob: boolean;
}

const service = 'org.freedesktop.systemd1';
const manager = { path: '/org/freedesktop/systemd1', interface: `${service}.Manager` };
/** systemd has taken up to 26 s to answer while it started 500 units. */
const answerMs = 60_000;
/** Delay before a call is retried. */
const pauseMs = 100;
/** Queries about units are collected for this long, and then sent to systemd in one call. */
const gatherMs = 10;

/** The units that one call queries. */
interface Batch {
  readonly units: string[];
  /** In the same order. */
  readonly states: Promise<UnitState[]>;
}

export class Systemd {
  readonly #bus: Bus;
  readonly #pollMs: number;
  /** The units that the next call will query. */
  #batch: Batch | null = null;
  #isWatching = false;
  /** Counts the change signals. */
  #changes = 0;
  readonly #wakeUps = new Set<() => void>();

  /** A unit that is being waited for is polled after `pollMs`, even without a change signal. */
  constructor(bus: Bus, pollMs = 1_000) {
    this.#bus = bus;
    this.#pollMs = pollMs;
  }

  /** Returns the state of a unit, whether it exists or not. */
  async stateOf(unit: string): Promise<UnitState> {
    const batch = this.#batch ?? this.#openBatch();
    this.#batch = batch;
    const index = batch.units.push(unit) - 1;
    try {
      return (await batch.states)[index] as UnitState;
    } catch (error) {
      // systemd rejects the whole list if one name is invalid.
      if (batch.units.length === 1 || isSilence(error)) throw error;
      return (await this.#list([unit]))[0] as UnitState;
    }
  }

  /** Waits until `isOver` is true for the state of a unit, or until `endMs`. Returns the last state. */
  async waitFor(unit: string, isOver: (state: UnitState) => boolean, endMs: number): Promise<UnitState> {
    for (;;) {
      const changes = this.#changes;
      const state = await this.stateOf(unit);
      const leftMs = endMs - performance.now();
      if (isOver(state) || leftMs <= 0) return state;
      if (changes === this.#changes) await this.#change(Math.min(leftMs, this.#pollMs));
    }
  }

  /** Asks systemd to start a unit, without waiting for the job. */
  async start(unit: string): Promise<void> {
    await this.#manage('StartUnit', 'ss', unit, 'replace');
  }

  /** Asks systemd to stop a unit, without waiting for the job. */
  async stop(unit: string): Promise<void> {
    await this.#manage('StopUnit', 'ss', unit, 'replace').catch(unlessUnloaded);
  }

  /** Sends a signal to all processes of a unit. */
  async kill(unit: string, signal: 'SIGTERM' | 'SIGKILL' = 'SIGKILL'): Promise<void> {
    await this.#manage('KillUnit', 'ssi', unit, 'all', constants.signals[signal]).catch(unlessUnloaded);
  }

  /** Returns the names of the units in one of these states whose name matches a pattern with `*`. */
  async find(pattern: string, states: readonly string[]): Promise<string[]> {
    const rows = (await this.#manage('ListUnitsByPatterns', 'asas', states, [pattern]))[0] as unknown[][];
    return rows.map(([id]) => String(id));
  }

  /** Resets a unit's failed state and its failure counter. */
  async resetFailed(unit: string): Promise<void> {
    await this.#manage('ResetFailedUnit', 's', unit).catch(unlessUnloaded);
  }

  /** Lists the processes of a unit, such as `12 (sleep 100)`. */
  async processes(unit: string): Promise<string[]> {
    const answer = await this.#manage('GetUnitProcesses', 's', unit).catch(unlessUnloaded);
    const processes = (answer?.[0] ?? []) as [string, number, string][];
    return processes.map(([, pid, command]) => `${pid} (${command})`);
  }

  /** Returns the control group of the unit that a process belongs to; null if there is none. */
  async controlGroupOf(pid: number): Promise<string | null> {
    const answer = await this.#manage('GetUnitByPID', 'u', pid).catch(unlessUnloaded);
    if (!answer) return null;
    const path = String(answer[0]);
    // The path contains the unit name, with _2e for a dot.
    const kind = path.endsWith('_2escope') ? 'Scope' : 'Service';
    return String(await this.property({ path }, kind, 'ControlGroup'));
  }

  /** Disables a unit, so that systemd does not start it at boot. */
  async disable(unit: string): Promise<void> {
    // The second call is for units that are enabled until the next boot.
    for (const isRuntime of [false, true]) await this.#manage('DisableUnitFiles', 'asb', [unit], isRuntime);
    await this.reload();
  }

  /** As `systemctl daemon-reload` does. */
  async reload(): Promise<void> {
    await this.#manage('Reload', '');
  }

  /** The target that systemd starts at boot. */
  async defaultTarget(): Promise<string> {
    return String((await this.#manage('GetDefaultTarget', ''))[0]);
  }

  /** Returns a property of a unit. `kind` is the interface that has it, such as `Unit` or `Service`. */
  async property({ path }: Pick<UnitState, 'path'>, kind: string, name: string): Promise<unknown> {
    const properties = { path, interface: 'org.freedesktop.DBus.Properties' };
    return (await this.#call(properties, 'Get', 'ss', [`${service}.${kind}`, name]))[0];
  }

  // ---- calls ----

  #openBatch(): Batch {
    const units: string[] = [];
    const states = sleep(gatherMs).then(() => {
      this.#batch = null;
      return this.#list(units);
    });
    return { units, states };
  }

  async #list(units: readonly string[]): Promise<UnitState[]> {
    const rows = (await this.#manage('ListUnitsByNames', 'as', units))[0] as unknown[][];
    if (rows.length !== units.length)
      throw new Error(`systemd does not recognise the type of one of these units: ${units.join(', ')}`);
    return rows.map(([id, , load, active, sub, , path, jobId]) => ({
      id: String(id),
      load: String(load),
      active: String(active),
      sub: String(sub),
      path: String(path),
      hasJob: jobId !== 0,
    }));
  }

  #manage(member: string, signature: string, ...body: readonly unknown[]): Promise<readonly unknown[]> {
    return this.#call(manager, member, signature, body);
  }

  /**
   * Retries if the bus is lost, or if systemd leaves it briefly, as it does for `systemctl daemon-reexec`. Every call
   * of this class is safe to repeat.
   */
  async #call(
    object: { readonly path: string; readonly interface: string },
    member: string,
    signature: string,
    body: readonly unknown[],
  ): Promise<readonly unknown[]> {
    this.#watch();
    const endMs = performance.now() + answerMs;
    for (;;) {
      const timeoutMs = Math.max(0, Math.round(endMs - performance.now()));
      try {
        return await this.#bus.call({ destination: service, ...object, member, signature, body, timeoutMs });
      } catch (error) {
        const mayReturn = isSilence(error) && !isNamed(error, busErrors.noServer);
        if (!mayReturn || performance.now() + pauseMs >= endMs) throw error;
        await sleep(pauseMs);
      }
    }
  }

  // ---- signals ----

  /** Calls the listener with the path of each unit whose state changes, or with null if changes may have been missed. */
  onChange(listener: (path: string | null) => void): void {
    this.#bus.watch({
      sender: service,
      interface: 'org.freedesktop.DBus.Properties',
      member: 'PropertiesChanged',
      about: `${service}.Unit`,
      onSignal: (_, __, path) => listener(path),
      onRenewed: () => listener(null),
    });
    this.#watch();
  }

  #watch(): void {
    if (this.#isWatching) return;
    this.#isWatching = true;
    this.#bus.watch({
      sender: service,
      interface: manager.interface,
      member: 'JobRemoved',
      onSignal: () => this.#wake(),
      onRenewed: () => {
        this.#subscribe();
        this.#wake();
      },
    });
  }

  /** Without this, systemd sends no signals. If the bus is lost, `onRenewed` calls again. */
  #subscribe(): void {
    const subscribe = { destination: service, ...manager, member: 'Subscribe', timeoutMs: answerMs };
    this.#bus.call(subscribe).catch((error) => {
      if (isNamed(error, busErrors.noReply)) this.#subscribe();
    });
  }

  #wake(): void {
    this.#changes++;
    for (const wakeUp of this.#wakeUps) wakeUp();
  }

  /** Resolves when a job has ended, or after `limitMs`. */
  #change(limitMs: number): Promise<void> {
    return new Promise((resolve) => {
      const wakeUp = () => {
        clearTimeout(timer);
        this.#wakeUps.delete(wakeUp);
        resolve();
      };
      const timer = setTimeout(wakeUp, limitMs);
      this.#wakeUps.add(wakeUp);
    });
  }
}

function isNamed(error: unknown, ...names: readonly string[]): boolean {
  return error instanceof DBusError && names.includes(error.errorName);
}

/** systemd unloads units that have stopped and left no processes. Then there is nothing to do. */
function unlessUnloaded(error: unknown): void {
  if (!isNamed(error, `${service}.NoSuchUnit`, `${service}.NoUnitForPID`)) throw error;
}

/** True if the error did not come from systemd. */
export function isSilence(error: unknown): boolean {
  const { noServer, disconnected, noReply, serviceUnknown } = busErrors;
  return isNamed(error, noServer, disconnected, noReply, serviceUnknown);
}
