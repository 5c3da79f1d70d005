/** Finds the watchdog of this node when the daemon starts, and decides how far it can be trusted. */

import type { Logger } from 'pino';
import type { Agent } from '../agent/agent.js';
import { HoldfastError } from '../core/errors.js';
import { armedTimeoutS, parkedTimeoutS } from '../core/fencing/budget.js';
import type { Problem } from '../core/problem.js';
import { limits } from '../core/state/cluster-state.js';
import type { Config, WatchdogConfig } from '../host/config.js';
import type { Native } from '../host/os/native.js';
import { findConfiguredWatchdog, trustIn } from '../host/watchdog/choice.js';
import { shortestTimeoutS } from '../host/watchdog/drivers.js';
import { createWatchdog, type KeeperWatchdog } from '../host/watchdog/keeper.js';
import { ValidationChanges, ValidationFiles } from '../host/watchdog/validation-record.js';
import { completeValidation } from '../host/watchdog/validation-verdict.js';
import type { Clock } from '../ports/clock.js';
import type { Protection, WatchdogInfo } from '../ports/watchdog.js';
import type { BootNotes } from '../resets/notes.js';

export interface LocalWatchdog {
  /** Null if there is no usable watchdog, in which case this node runs no resources. */
  readonly keeper: KeeperWatchdog | null;
  readonly info: WatchdogInfo | null;
  /** Why there is no usable watchdog, or why it is not trusted; null if all is well. */
  readonly problem: Problem | null;
  readonly protection: Protection;
  /** Detects validations that are made while the daemon runs. */
  readonly changes: ValidationChanges;
}

/** True if the daemon can exit without a reset. The next one has enough time to take over a parked watchdog. */
export function isIdle({ keeper }: LocalWatchdog): boolean {
  return ['idle', 'parked'].includes(keeper?.stats().state ?? 'idle');
}

/** The notes of an earlier agent of this boot about the watchdog; null if there are none. */
type EarlierNotes = Pick<BootNotes, 'armed' | 'parked'> | null;

const observing = "Holdfast only observes until 'holdfast proxmox take-over'";

/** @param isObserving Proxmox VE's HA manager has the watchdog, so it is left alone */
export async function findWatchdog(
  config: Config,
  native: Native,
  clock: Clock,
  log: Logger,
  earlier: EarlierNotes,
  isObserving = false,
): Promise<LocalWatchdog> {
  const obstacle = await completeLastValidation(config.stateDir, clock, log);
  // Opened before the records are read, so that no later change to them is missed.
  const changes = await ValidationChanges.open(config.stateDir);
  if (isObserving) return { ...unprotected(observing), protection: 'not needed (observing)', changes };
  if (obstacle !== null) return { ...unprotected(obstacle), changes };
  try {
    const found =
      config.watchdog.kind === 'emulated'
        ? await findEmulator(config.watchdog, native, earlier)
        : await findDevice(config.watchdog, config.stateDir, native, changes, earlier);
    return { ...found, changes };
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    return { ...unprotected(error.message), changes };
  }
}

/**
 * If a validation has reset this node, stores its verdict, so that the watchdog is trusted from now on. Returns why
 * nothing may run here while there is no verdict, or null.
 */
async function completeLastValidation(stateDir: string, clock: Clock, log: Logger): Promise<string | null> {
  try {
    const completion = await completeValidation(new ValidationFiles(stateDir), clock.wallMs());
    if (completion.outcome === 'verdict') {
      const { device, verdict, kappa, sentence } = completion.validation;
      log[verdict === 'resets' ? 'info' : 'warn']({ device, verdict, kappa }, `${device}: ${sentence}`);
    } else if (completion.outcome === 'untried') log.warn({}, completion.sentence);
    else if (completion.outcome === 'under-way') {
      const { device, pid } = completion;
      return `${device} is being validated by process ${pid}, which will reset this node: if no reset follows, restart this agent`;
    }
    return null;
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    return error.message;
  }
}

type Found = Omit<LocalWatchdog, 'changes'>;

function unprotected(text: string): Found {
  return { keeper: null, info: null, problem: { text }, protection: 'UNPROTECTED (no watchdog)' };
}

async function findEmulator(
  { emulator, kappa }: Extract<WatchdogConfig, { kind: 'emulated' }>,
  native: Native,
  earlier: EarlierNotes,
): Promise<Found> {
  const keeper = createWatchdog({ emulator, ...(kappa === null ? {} : { kappa }) }, native);
  return { keeper, info: await takeParked(keeper, earlier), problem: null, protection: 'UNPROTECTED (emulated)' };
}

async function findDevice(
  config: Extract<WatchdogConfig, { kind: 'kernel' }>,
  stateDir: string,
  native: Native,
  changes: ValidationChanges,
  earlier: EarlierNotes,
): Promise<Found> {
  const { device, known, insteadOf } = await findConfiguredWatchdog(config.device, stateDir);
  const { kappa, validated, problem, protection } = trustIn(device, known, config, insteadOf);
  const options = { device, validated, wasArmed: earlier?.armed ?? false, ...(kappa === null ? {} : { kappa }) };
  const keeper = createWatchdog(options, native, () => changes.problem());
  const info = await takeParked(keeper, earlier);
  const minTimeoutS = shortestTimeoutS(info, known?.validation?.rounding ?? []);
  return { keeper, info: { ...info, minTimeoutS }, problem, protection };
}

/**
 * If an earlier agent has parked the watchdog, nothing runs here, and this agent keeps petting it. Returns the watchdog
 * as the core must see it.
 */
async function takeParked(keeper: KeeperWatchdog, earlier: EarlierNotes): Promise<WatchdogInfo> {
  const info = await keeper.inspect();
  // The notes lag by up to a second. A watchdog that has been armed since has a shorter timeout, whatever was
  // configured then.
  const longestArmedS = armedTimeoutS({ ...info, kappa: 1 }, limits.longestFenceBoundMs);
  const isParked = info.timeoutS > longestArmedS && info.timeoutS >= parkedTimeoutS(info.maxTimeoutS);
  if (!info.active || !earlier?.parked || !isParked) return info;
  await keeper.release();
  return { ...info, active: false };
}

/** Notifies the agent when the lease has expired, and logs the keeper's failures. */
export function followKeeper({ keeper }: LocalWatchdog, agent: Agent, log: Logger): void {
  keeper?.onEvent((event) => {
    switch (event.type) {
      case 'expired':
        agent.dispatch({ type: 'watchdog', event: { type: 'expired' } });
        break;
      case 'pet-failed':
        log.error(
          { error: event.error },
          `the watchdog cannot be petted (${event.error}): if this persists, it will reset this node`,
        );
        break;
      case 'pet-works':
        log.info({}, 'the watchdog can be petted again');
        break;
      case 'parked':
        log.info(
          { why: event.why, timeoutS: event.timeoutS },
          `the watchdog cannot be stopped (${event.why}): it will be petted until this node goes down, with or without quorum`,
        );
        break;
      case 'reset-failed':
        log.error(
          { error: event.error },
          `this node cannot reset itself immediately (${event.error}): its watchdog will reset it soon`,
        );
        break;
    }
  });
}
