/** Finds out why a unit has ended, and how often systemd has restarted it by itself. */

import type { DriverOutcome } from '../../../ports/resource-driver.js';
import { runProgram } from '../../os/programs.js';
import { RestartCounts } from '../restart-counts.js';
import type { Systemd, UnitState } from './systemd.js';

export interface Ending {
  readonly detail: string;
  /** Another start would fail too. */
  readonly isLasting: boolean;
}

/** The exit codes that systemd uses for a program that it could not run (systemd.exec(5)). */
const unrunnable: ReadonlyMap<number, string> = new Map([
  [200, 'its working directory is missing'],
  [203, 'its program is missing or cannot be run'],
  [216, 'its group does not exist on this node'],
  [217, 'its user does not exist on this node'],
]);

/** An entry of `ExecStart` and the like, as org.freedesktop.systemd1(5) has it. */
type ExecCommand = readonly [
  path: string,
  argv: readonly string[],
  ignoresFailure: boolean,
  ...timesAndPid: [unknown, unknown, unknown, unknown, unknown],
  code: number,
  status: number,
];

const startCommands = ['ExecStartPre', 'ExecStart', 'ExecStartPost'];
/** CLD_EXITED of waitid(2). */
const exited = 1;
/** The next attempt waits for the journal. */
const journalMs = 1_000;

export class Supervision {
  readonly #systemd: Systemd;
  readonly #counts: RestartCounts;
  /** systemd forgets how a run has ended when it begins the next one. */
  readonly #causes = new Map<string, string>();

  constructor(systemd: Systemd, notesDirectory: string | null) {
    this.#systemd = systemd;
    this.#counts = new RestartCounts(notesDirectory, 'unit');
  }

  /** Explains why a unit is not running. */
  async endingOf(unit: string, state: UnitState): Promise<Ending> {
    if (state.active === 'inactive')
      return { detail: `it exited on its own, or a dependency is missing: ${seeJournal(unit)}`, isLasting: false };
    const result = String(await this.#systemd.property(state, isService(state) ? 'Service' : 'Mount', 'Result'));
    const status = isService(state) ? Number(await this.#systemd.property(state, 'Service', 'ExecMainStatus')) : 0;
    const obstacle = result === 'exit-code' ? unrunnable.get(status) : undefined;
    const other = result === 'exit-code' && status === 0 && isService(state) ? await this.#failedCommand(state) : null;
    const ending = other
      ? `its command ${other.program} exited with status ${other.exitStatus}`
      : describeResult(result, status);
    return { detail: `${obstacle ?? ending}: ${seeJournal(unit)}`, isLasting: obstacle !== undefined };
  }

  /** Returns the command that has failed in the last start of a unit, and the end of its journal. Never rejects. */
  async failureOf(unit: string, state: UnitState): Promise<NonNullable<DriverOutcome['failure']>> {
    const args = [`--unit=${unit}`, '--boot', '--lines=15', '--output=cat', '--quiet', '--no-pager'];
    const { stdout: output } = await runProgram({ file: 'journalctl', args, timeoutMs: journalMs, keepBytes: 16_384 });
    const { command = null, exitStatus = null } = (isService(state) && (await this.#failedCommand(state))) || {};
    return { command, exitStatus, output };
  }

  /** Returns null if no command has exited with an error, or systemd does not tell. */
  async #failedCommand(state: UnitState) {
    const lists = await Promise.all(
      startCommands.map((name) => this.#systemd.property(state, 'Service', name).catch(() => [])),
    );
    const failed = (lists.flat() as ExecCommand[]).find(
      (each) => Array.isArray(each) && !each[2] && each[8] === exited && each[9] !== 0,
    );
    return failed === undefined ? null : { program: failed[0], command: failed[1].join(' '), exitStatus: failed[9] };
  }

  /** Call it while systemd waits to restart the unit. */
  async noteCrash(unit: string, state: UnitState): Promise<void> {
    this.#causes.set(unit, (await this.endingOf(unit, state)).detail);
  }

  /** Call it when Holdfast has stopped the unit. */
  forget(unit: string): Promise<void> {
    return this.#counts.forget(unit);
  }

  /** Returns what has happened to a running unit since the last call. */
  async restartsOf(
    unit: string,
    state: UnitState,
  ): Promise<Pick<DriverOutcome & { outcome: 'running' }, 'restarts' | 'hasRebooted'>> {
    if (!isService(state)) return {};
    const count = await this.#counts.since(unit, Number(await this.#systemd.property(state, 'Service', 'NRestarts')));
    const cause = this.#causes.get(unit) ?? `${describeResult('success', 0)}: ${seeJournal(unit)}`;
    this.#causes.delete(unit);
    if (count === 0) return {};
    // Then its program has asked for the restart with its exit status, as systemd-nspawn does for a reboot.
    if ((await this.#systemd.property(state, 'Service', 'Restart')) === 'no') return { hasRebooted: true };
    return { restarts: { count, supervisor: 'systemd', cause } };
  }
}

function isService({ id }: UnitState): boolean {
  return id.endsWith('.service');
}

function seeJournal(unit: string): string {
  return `see 'journalctl -u ${unit}'`;
}

function describeResult(result: string, status: number): string {
  if (result === 'success') return 'its program has ended';
  if (result === 'exit-code')
    return status === 0 ? 'one of its commands failed' : `its program exited with status ${status}`;
  if (result === 'signal' || result === 'core-dump') return `its program was killed by signal ${status}`;
  return `systemd reports the result '${result}'`;
}
