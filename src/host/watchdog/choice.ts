import { HoldfastError } from '../../core/errors.js';
import { type Problem, prefixed, problem } from '../../core/problem.js';
import type { Protection } from '../../ports/watchdog.js';
import { localTime } from '../os/local-time.js';
import { agentProgram, deviceKey, type FoundWatchdog, findWatchdogs, heldBy } from './devices.js';
import { type Hardware, withInstances } from './identity.js';
import { type LoadSoftdog, loadSoftdog } from './softdog.js';
import { timeoutToTestS, timingOf } from './timing.js';
import {
  type Board,
  hasFailed,
  mismatch,
  readBoard,
  recordsOn,
  type Validation,
  ValidationFiles,
  type ValidationRecords,
} from './validation-record.js';

/** A watchdog with the result of its last validation. */
export interface KnownWatchdog extends FoundWatchdog, Hardware {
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

async function withRecords(records: ValidationRecords, root: string): Promise<KnownWatchdogs> {
  const { watchdogs: found, notes } = await findWatchdogs(root);
  const board = await readBoard(root);
  const watchdogs = withInstances(found).map((each): KnownWatchdog => {
    const { result: validation, damaged: damagedRecord, newer } = recordsOn(each, records);
    // A record that cannot be interpreted may say that the watchdog does not reset this node.
    const watchdog = newer === null ? each : { ...each, problem: newer.message, hasNewerRecord: true as const };
    const why = validation && mismatch(validation, { ...watchdog, ...board });
    if (validation === null || why === null) return { ...watchdog, validation, foreign: null, damagedRecord };
    return { ...watchdog, validation: null, foreign: { validation, why }, damagedRecord };
  });
  return { watchdogs, board, notes };
}

/** Returns why a watchdog must never be used, whatever the configuration allows; null if it has no known problem. */
export function knownProblem({ device, problem, validation, damagedRecord }: KnownWatchdog): string | null {
  if (problem !== null) return problem;
  if (damagedRecord !== null) return damagedProblem(device, damagedRecord);
  if (validation === null) return null;
  if (validation.rounding.length > 0 && validation.rounding.every(({ setS }) => setS === null))
    return `the timeout of ${device} is locked: unlock it in the firmware settings and validate it again, or choose another device`;
  if (!hasFailed(validation)) return null;
  const failure =
    validation.verdict === 'did-not-reset' ? 'did not reset this node' : 'may have fired early under load';
  return `${device} ${failure} when it was validated (${localTime(Date.parse(validation.when))}): fix the cause and validate it again, or choose another device`;
}

/** @param path of the damaged record */
export function damagedProblem(device: string, path: string): string {
  return `the validation record of ${device} is damaged or cannot be read (${path}), and may have said that the watchdog does not reset this node: validate it again`;
}

/** The criteria in order of importance. */
const merits: readonly ((watchdog: KnownWatchdog) => boolean)[] = [
  (watchdog) => watchdog.kind === 'hardware',
  (watchdog) => watchdog.validation?.verdict === 'resets',
  (watchdog) => heldByAnother(watchdog) === null,
];

/** Returns the watchdogs without a known problem, the best one first. In a tie, the lowest number wins. */
export function ranked(watchdogs: readonly KnownWatchdog[]): readonly KnownWatchdog[] {
  return merits.reduceRight<readonly KnownWatchdog[]>(
    (order, merit) => [...order.filter(merit), ...order.filter((watchdog) => !merit(watchdog))],
    watchdogs.filter((watchdog) => knownProblem(watchdog) === null),
  );
}

export function heldByAnother({ device, holder }: KnownWatchdog): Problem | null {
  return holder === null || holder.program === agentProgram ? null : prefixed(`${device} is `, heldBy(holder));
}

export interface Policy {
  /** Kappa as configured; null to use the measured one. */
  readonly kappa: 1 | 2 | null;
  readonly allowUnvalidated: boolean;
  readonly requireValidation?: boolean;
  /** Says which watchdogs belong to another program. By default, those whose holder is visible. */
  readonly whyTaken?: (watchdog: KnownWatchdog) => Problem | null;
}

export interface WatchdogChoice {
  /** The primary watchdog. If none can be trusted, it is the best one, and `trustIn` says what is wrong with it. */
  readonly device: string;
  /** Null if the device is not in the list of watchdogs. */
  readonly known: KnownWatchdog | null;
  readonly secondary: KnownWatchdog | null;
  /** If the primary watchdog is softdog although there is hardware, or another one is configured: why. Otherwise null. */
  readonly insteadOf: Problem | null;
}

/** Unvalidated hardware gets more time than softdog, because its ticks and the latency of its pets are unknown. */
export function secondaryTimeoutS({ minTimeoutS }: Pick<KnownWatchdog, 'minTimeoutS'>): number {
  return Math.max(10, minTimeoutS);
}

const noWatchdog =
  "this node has no watchdog (/dev/watchdog0, /dev/watchdog): load its board's driver, or softdog if the board has none";

/**
 * @param configured `auto`, `softdog`, or a path, which excludes all other hardware
 * @param root prefix of /dev and /sys, for tests
 * @throws HF_WATCHDOG if no path is configured, and every watchdog has a known problem
 */
export async function chooseWatchdog(
  configured: string,
  all: readonly KnownWatchdog[],
  policy: Policy,
  root = '/',
): Promise<WatchdogChoice> {
  const { whyTaken = heldByAnother } = policy;
  const isPath = configured.startsWith('/');
  const named = isPath ? await watchdogAt(all, configured, root) : null;
  const allowed = all.filter((each) => configured === 'auto' || each === named || each.kind === 'software');
  const objection = (each: KnownWatchdog) => whyTaken(each) ?? trustIn(each.device, each, policy).problem;
  const order = ranked(allowed);
  const known = order.find((each) => objection(each) === null) ?? (isPath ? named : order[0]);
  if (known === undefined) throw new HoldfastError('HF_WATCHDOG', allowed.map(knownProblem).join('; ') || noWatchdog);
  if (known?.kind !== 'software')
    return { device: known?.device ?? configured, known, secondary: null, insteadOf: null };
  const secondary =
    order.find((each) => !policy.requireValidation && isFitAsSecondary(each) && whyTaken(each) === null) ?? null;
  const passedOver = [...order, ...allowed].find(({ kind }) => kind === 'hardware');
  const missing =
    isPath && named === null
      ? problem(
          `the configured ${configured} is no watchdog of this node`,
          'load its driver, or remove watchdog.device from holdfast.conf',
        )
      : null;
  return {
    device: known.device,
    known,
    secondary,
    insteadOf: passedOver === undefined ? missing : objection(passedOver),
  };
}

/**
 * It must be certain that arming it can be undone. Of the legacy drivers, only IPMI's is known to show its nowayout, and
 * none shows whether it has stopped.
 */
function isFitAsSecondary(watchdog: KnownWatchdog): boolean {
  const { kind, nowayout, inSysfs, driver, maxTimeoutS, validation, foreign } = watchdog;
  const canBeStopped = !nowayout && (inSysfs || driver === 'ipmi_watchdog');
  const mayFireEarly =
    (validation ?? foreign?.validation)?.wasEarly || (maxTimeoutS > 0 && maxTimeoutS < secondaryTimeoutS(watchdog));
  return kind === 'hardware' && canBeStopped && !mayFireEarly;
}

/**
 * The same for this node's watchdogs. Unless hardware can be trusted, it loads softdog first.
 * @throws HF_WATCHDOG, or HF_STORE if the validation records cannot be read
 */
export async function findConfiguredWatchdog(
  configured: string,
  stateDir: string,
  root = '/',
  load: LoadSoftdog = loadSoftdog,
  policy: Policy = { kappa: null, allowUnvalidated: false },
): Promise<WatchdogChoice & KnownWatchdogs> {
  const records = await new ValidationFiles(stateDir).records();
  const choose = async () => {
    const all = await withRecords(records, root);
    return { ...all, ...(await chooseWatchdog(configured, all.watchdogs, policy, root)) };
  };
  const first = await choose().catch(() => null);
  if (first?.known && isSettled(first.known, policy)) return first;
  if (first && policy.requireValidation && !records.results.some(({ kind }) => kind === 'software')) return first;
  await load().catch(() => undefined);
  return choose();
}

/** Loading softdog also reveals its options. But one that is counting has no time to lose, and an earlier agent has checked it. */
function isSettled(known: KnownWatchdog, policy: Policy): boolean {
  if (known.kind === 'software') return known.active;
  return (policy.whyTaken ?? heldByAnother)(known) === null && trustIn(known.device, known, policy).problem === null;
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
  /** Actual reset time divided by the timeout; null if it is unknown. */
  readonly kappa: number | null;
  readonly validated: boolean;
  /** Why no resource may run with this watchdog; null if resources may run. */
  readonly problem: Problem | null;
  readonly protection: Exclude<Protection, 'UNPROTECTED (emulated)'>;
}

/**
 * Combines the result of the last validation with the configuration.
 * @param known null if the device is not in the list of watchdogs
 * @param insteadOf as in WatchdogChoice
 */
export function trustIn(
  device: string,
  known: KnownWatchdog | null,
  config: Policy,
  insteadOf: Problem | null = null,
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
  if (known === null || measured === null) return unvalidated(device, known, config, insteadOf);
  if (config.kappa !== null && config.kappa < measured) {
    const tooLow = problem(
      `watchdog.kappa is ${config.kappa} in the configuration, but ${device} took ${measured} timeouts to reset this node`,
      `remove kappa from the configuration, or set it to ${measured}`,
    );
    return { kappa: measured, validated: true, problem: tooLow, protection: 'UNPROTECTED (no watchdog)' };
  }
  const protection = known.kind === 'software' ? 'protected (not by hardware)' : 'protected';
  return {
    kappa: Math.max(config.kappa ?? 1, timingOf(known, validation).kappa ?? measured),
    validated: true,
    problem: null,
    protection,
  };
}

function unvalidated(
  device: string,
  known: KnownWatchdog | null,
  { kappa, allowUnvalidated, requireValidation = false }: Policy,
  insteadOf: Problem | null,
): WatchdogTrust {
  // softdog is a timer of the kernel, and works the same on every board.
  if (known?.kind === 'software' && !requireValidation)
    return { kappa: kappa ?? 1, validated: false, problem: null, protection: 'protected (not by hardware)' };
  const base = { kappa, validated: false, protection: 'UNPROTECTED (unvalidated)' } as const;
  if (allowUnvalidated) return { ...base, problem: null };
  const remedy = `run 'holdfast watchdog validate ${device}'${requireValidation ? ', or remove watchdog.requireValidation from holdfast.conf' : ''}`;
  const instead = insteadOf === null ? '' : `${insteadOf.text}; until then the agent uses ${device}, but `;
  return { ...base, problem: problem(`${instead}${whyUnvalidated(device, known)}`, remedy) };
}

function whyUnvalidated(device: string, known: KnownWatchdog | null): string {
  if (known?.foreign) return `the validation of ${device} does not apply, because ${known.foreign.why}`;
  if (known?.validation) return `the last validation of ${device} gave no verdict (${known.validation.sentence})`;
  return `${device} has never been seen to reset this node`;
}

export interface Assessment extends WatchdogTrust {
  /** Why the node is protected less well than it could be; null if nothing is known. */
  readonly caveat: Problem | null;
}

/** Returns the protection that the chosen watchdogs give together. */
export function assess({ device, known, secondary, insteadOf }: WatchdogChoice, policy: Policy): Assessment {
  const trust = trustIn(device, known, policy, insteadOf);
  if (trust.problem !== null) {
    const lacksSoftdog = known?.kind === 'hardware' && !policy.requireValidation;
    const prefix = lacksSoftdog ? "softdog is missing or cannot be used (see 'holdfast watchdog list'), and " : '';
    return { ...trust, problem: prefixed(prefix, trust.problem), caveat: null };
  }
  if (secondary !== null) return { ...trust, protection: 'protected (hardware not validated)', caveat: insteadOf };
  return { ...trust, caveat: insteadOf ?? (known && caveatOfVerdict(known)) };
}

function caveatOfVerdict(known: KnownWatchdog): Problem | null {
  const { device, validation } = known;
  if (validation?.verdict !== 'resets') return null;
  if (validation.crash?.result === 'late')
    return problem(
      `${device} did not reset a crashed kernel in time when it was tested`,
      "see 'holdfast watchdog validate --result'",
    );
  if (timeoutToTestS(known, validation, Number.POSITIVE_INFINITY) >= timingOf(known, validation).minTimeoutS)
    return null;
  return problem(
    `${device} needs two timeouts, which shortens this node's lease until a shorter timeout is tested`,
    "run 'holdfast watchdog validate --again'",
  );
}
