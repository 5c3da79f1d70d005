/**
 * Decides which watchdog the agent uses, and how far it may rely on it. The order of preference is: hardware before
 * softdog, validated before unvalidated, free before held by systemd, then the lowest number.
 */

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { HoldfastError } from '../../core/errors.js';
import type { Problem } from '../../core/problem.js';
import { problem } from '../../core/problem.js';
import type { Protection } from '../../ports/watchdog.js';
import { localTime } from '../os/local-time.js';
import { deviceKey, type FoundWatchdog, findWatchdogs } from './devices.js';
import {
  type Board,
  mismatch,
  readBoard,
  type Validation,
  ValidationFiles,
  type ValidationRecords,
} from './validation-record.js';

/** A watchdog with the result of its last validation. */
export interface KnownWatchdog extends FoundWatchdog {
  /** The last validation of this device with its current driver, host and firmware; null if there is none. */
  readonly validation: Validation | null;
  /** A validation with another driver, host or firmware, and a sentence that says why it does not count; or null. */
  readonly foreign: { readonly validation: Validation; readonly why: string } | null;
  /** Path of the device's record if it is damaged or cannot be read, else null. It may have said `did-not-reset`. */
  readonly damagedRecord: string | null;
  /** Set if the device's record has a newer format. The device is then refused with a `problem`. */
  readonly hasNewerRecord?: true;
}

export interface KnownWatchdogs {
  readonly watchdogs: readonly KnownWatchdog[];
  readonly board: Board;
  readonly notes: readonly string[];
}

/**
 * Lists this node's watchdogs. If the validation records cannot be read, a note says so.
 * @param root prefix of /dev, /proc and /sys, for tests
 */
export async function knownWatchdogs(stateDir: string, root = '/'): Promise<KnownWatchdogs> {
  try {
    return await withRecords(await new ValidationFiles(stateDir).records(), root);
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    const known = await withRecords({ results: [], damaged: new Map(), newer: new Map() }, root);
    return { ...known, notes: [...known.notes, error.message] };
  }
}

async function withRecords({ results, damaged, newer }: ValidationRecords, root: string): Promise<KnownWatchdogs> {
  const { watchdogs: found, notes } = await findWatchdogs(root);
  const board = await readBoard(root);
  const watchdogs = found.map((each): KnownWatchdog => {
    // A record that cannot be interpreted may say that the watchdog does not reset this node.
    const problem = newer.get(each.device)?.message;
    const watchdog = problem === undefined ? each : { ...each, problem, hasNewerRecord: true as const };
    const validation = results.find((result) => result.device === watchdog.device) ?? null;
    const why = validation && mismatch(validation, { ...watchdog, ...board });
    const damagedRecord = damaged.get(watchdog.device) ?? null;
    if (validation === null || why === null) return { ...watchdog, validation, foreign: null, damagedRecord };
    return { ...watchdog, validation: null, foreign: { validation, why }, damagedRecord };
  });
  return { watchdogs, board, notes };
}

/** Returns why a watchdog must never be used, whatever the configuration allows; null if it has no known problem. */
export function knownProblem({ device, problem, validation, damagedRecord }: KnownWatchdog): string | null {
  if (problem !== null) return problem;
  if (damagedRecord !== null) return damagedProblem(device, damagedRecord);
  if (validation?.verdict !== 'did-not-reset') return null;
  return `${device} did not reset this node when it was validated (${localTime(Date.parse(validation.when))}): fix the cause and validate it again, or choose another device`;
}

/** @param path of the damaged record */
export function damagedProblem(device: string, path: string): string {
  return `the validation record of ${device} is damaged or cannot be read (${path}), and may have said that the watchdog does not reset this node: validate it again`;
}

export interface WatchdogChoice {
  readonly device: string | null;
  /** A sentence that says why this device was chosen, or why none can be. */
  readonly reason: string;
}

/** The criteria in order of importance. */
const merits: readonly ((watchdog: KnownWatchdog) => boolean)[] = [
  (watchdog) => watchdog.kind === 'hardware',
  (watchdog) => watchdog.validation?.verdict === 'resets',
  // systemd never releases a watchdog that it pets. Any other holder may be the agent of this node.
  (watchdog) => watchdog.holder === null || watchdog.holder.setting === null,
];

/** Returns the device that `auto` stands for. In a tie, the first in the list wins. */
export function chooseWatchdog(watchdogs: readonly KnownWatchdog[]): WatchdogChoice {
  const usable = watchdogs.filter((watchdog) => knownProblem(watchdog) === null);
  const [best, ...others] = merits.reduceRight<readonly KnownWatchdog[]>(
    (order, merit) => [...order.filter(merit), ...order.filter((watchdog) => !merit(watchdog))],
    usable,
  );
  if (best === undefined) {
    const refused = watchdogs.map(knownProblem).filter((problem) => problem !== null);
    return { device: null, reason: refused.length > 0 ? refused.join('; ') : noWatchdog };
  }
  return { device: best.device, reason: reasonFor(best, others, watchdogs) };
}

const noWatchdog =
  "this node has no watchdog (/dev/watchdog0, /dev/watchdog): load its board's driver, or softdog if the board has none";

function reasonFor(best: KnownWatchdog, others: readonly KnownWatchdog[], all: readonly KnownWatchdog[]): string {
  const refused = refusedHardware(all);
  const instead = refused === null ? 'there is no other' : `the hardware watchdog cannot be used (${refused})`;
  const facts = [
    best.kind === 'hardware' ? 'hardware' : `not hardware, but ${instead}; it cannot reset a hung kernel`,
    best.validation?.verdict === 'resets' ? 'validated' : 'not validated yet',
    ...(others.length === 0 ? [] : [`preferred to ${others.map(({ device }) => device).join(', ')}`]),
  ];
  return facts.join('; ');
}

/** Returns why no hardware watchdog can be used, with the remedies; null if there is none, or one can be used. */
function refusedHardware(all: readonly KnownWatchdog[]): string | null {
  const problems = all.filter(({ kind }) => kind === 'hardware').map(knownProblem);
  const refused = problems.filter((problem) => problem !== null);
  return refused.length === 0 ? null : refused.join('; ');
}

export interface ConfiguredWatchdog {
  readonly device: string;
  /** Null if the device is not in the list of watchdogs. */
  readonly known: KnownWatchdog | null;
  readonly board: Board;
  /**
   * If `auto` had to fall back to softdog: why the hardware watchdogs cannot be used, with the remedies. Otherwise
   * null.
   */
  readonly insteadOf: string | null;
}

/** Loads the softdog module. Tests replace it. */
export type LoadSoftdog = () => Promise<void>;

export const loadSoftdog: LoadSoftdog = async () => {
  const run = promisify(execFile);
  const limits = { timeout: 10_000 };
  // In the sandbox of holdfast.service, only systemd can load modules.
  await run('modprobe', ['softdog'], limits).catch(() => run('systemctl', ['start', 'modprobe@softdog'], limits));
};

/**
 * Finds the device that the configuration names. For `auto` this loads softdog if no other watchdog can be used: it
 * resets a node whose processes hang, though not one whose kernel hangs.
 * @throws HF_WATCHDOG if there is no usable watchdog, HF_STORE if the validation records cannot be read
 */
export async function findConfiguredWatchdog(
  configured: string,
  stateDir: string,
  root = '/',
  load: LoadSoftdog = loadSoftdog,
): Promise<ConfiguredWatchdog> {
  const records = await new ValidationFiles(stateDir).records();
  let all = await withRecords(records, root);
  let device: string | null = configured;
  if (configured === 'auto') {
    let choice = chooseWatchdog(all.watchdogs);
    if (choice.device === null && (await isLoaded(load))) {
      all = await withRecords(records, root);
      choice = chooseWatchdog(all.watchdogs);
    }
    device = choice.device;
    if (device === null) throw new HoldfastError('HF_WATCHDOG', choice.reason);
  }
  const known = await watchdogAt(all.watchdogs, device, root);
  const isFallback = configured === 'auto' && known?.kind === 'software';
  return { device, known, board: all.board, insteadOf: isFallback ? refusedHardware(all.watchdogs) : null };
}

async function isLoaded(load: LoadSoftdog): Promise<boolean> {
  return load().then(
    () => true,
    () => false,
  );
}

/**
 * Returns the watchdog that a path leads to, whether directly, by a link or by another device node; null if there is
 * none.
 * @param root prefix of /dev and /sys, for tests
 */
export async function watchdogAt(
  watchdogs: readonly KnownWatchdog[],
  device: string,
  root = '/',
): Promise<KnownWatchdog | null> {
  const key = await deviceKey(device, root);
  for (const watchdog of key === null ? [] : watchdogs) {
    if ((await deviceKey(watchdog.device, root)) === key) return watchdog;
  }
  return null;
}

/** The trust that the agent may place in a watchdog. */
export interface WatchdogTrust {
  /** Actual reset time divided by the timeout; null if it was neither configured nor measured. */
  readonly kappa: 1 | 2 | null;
  readonly validated: boolean;
  /** Why no resource may run with this watchdog; null if resources may run. */
  readonly problem: Problem | null;
  readonly protection: Exclude<Protection, 'UNPROTECTED (emulated)'>;
}

export interface TrustConfig {
  /** Kappa as configured; null to use the measured one. */
  readonly kappa: 1 | 2 | null;
  readonly allowUnvalidated: boolean;
}

/**
 * Combines the result of the last validation with the configuration.
 * @param known null if the device is not in the list of watchdogs
 * @param insteadOf as in ConfiguredWatchdog
 */
export function trustIn(
  device: string,
  known: KnownWatchdog | null,
  config: TrustConfig,
  insteadOf: string | null = null,
): WatchdogTrust {
  const refused = known && knownProblem(known);
  const validation = known?.validation ?? null;
  const measured = validation?.verdict === 'resets' ? validation.kappa : null;
  if (refused !== null)
    return {
      kappa: config.kappa,
      validated: false,
      problem: problem(refused),
      protection: 'UNPROTECTED (no watchdog)',
    };
  if (measured === null) return unvalidated(device, known, config, insteadOf);
  if (config.kappa !== null && config.kappa < measured) {
    const tooLow = problem(
      `watchdog.kappa is ${config.kappa} in the configuration, but ${device} took ${measured} timeouts to reset this node`,
      `remove kappa from the configuration, or set it to ${measured}`,
    );
    return { kappa: measured, validated: true, problem: tooLow, protection: 'UNPROTECTED (no watchdog)' };
  }
  const protection = known?.kind === 'software' ? 'protected (not by hardware)' : 'protected';
  return { kappa: config.kappa ?? measured, validated: true, problem: null, protection };
}

function unvalidated(
  device: string,
  known: KnownWatchdog | null,
  { kappa, allowUnvalidated }: TrustConfig,
  insteadOf: string | null,
): WatchdogTrust {
  const base = { kappa, validated: false, protection: 'UNPROTECTED (unvalidated)' } as const;
  if (allowUnvalidated) return { ...base, problem: null };
  const remedy = `run 'holdfast watchdog validate ${device}', or set watchdog.allowUnvalidated = true to run resources without a validation`;
  const instead = insteadOf === null ? '' : `${insteadOf}; until then the agent uses ${device}, but `;
  return { ...base, problem: problem(`${instead}${whyUnvalidated(device, known)}`, remedy) };
}

function whyUnvalidated(device: string, known: KnownWatchdog | null): string {
  if (known?.foreign) return `the validation of ${device} does not apply, because ${known.foreign.why}`;
  if (known?.validation) return `the last validation of ${device} gave no verdict (${known.validation.sentence})`;
  return `${device} has never been seen to reset this node`;
}
