/** Finds the watchdog of this node when the daemon starts, and decides how far it can be trusted. */

import type { Logger } from 'pino';
import type { Agent } from '../agent/agent.js';
import { HoldfastError } from '../core/errors.js';
import { armedTimeoutS, parkedTimeoutS } from '../core/fencing/budget.js';
import { problem as newProblem, type Problem } from '../core/problem.js';
import { limits } from '../core/state/cluster-state.js';
import type { Config, WatchdogConfig } from '../host/config.js';
import type { Native } from '../host/os/native.js';
import {
  assess,
  findConfiguredWatchdog,
  type KnownWatchdog,
  secondaryTimeoutS,
  trustIn,
} from '../host/watchdog/choice.js';
import { softdogIdentity } from '../host/watchdog/drivers.js';
import { Inheritance } from '../host/watchdog/inheritance.js';
import { createWatchdog, type KeeperWatchdog } from '../host/watchdog/keeper.js';
import { type Member, WatchdogSet } from '../host/watchdog/set.js';
import { loadSoftdog } from '../host/watchdog/softdog.js';
import { timingOf } from '../host/watchdog/timing.js';
import { ValidationChanges } from '../host/watchdog/validation-changes.js';
import { ValidationFiles } from '../host/watchdog/validation-record.js';
import { completeValidation, runningValidation } from '../host/watchdog/validation-verdict.js';
import type { Clock } from '../ports/clock.js';
import type { Protection, WatchdogInfo } from '../ports/watchdog.js';
import type { BootNotes } from '../resets/notes.js';

export interface LocalWatchdog {
  /** Null if there is no usable watchdog, in which case this node runs no resources. */
  readonly keeper: WatchdogSet | null;
  /** The primary watchdog. It is `active` if an earlier agent has left any device counting. */
  readonly info: WatchdogInfo | null;
  /** All devices in use, as they were found. */
  readonly devices: readonly WatchdogInfo[];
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
  const context = { native, earlier, warn: (text: string) => log.warn({}, text) };
  try {
    const found =
      config.watchdog.kind === 'emulated'
        ? await findEmulator(config.watchdog, context)
        : await findDevices(config.watchdog, config.stateDir, changes, context);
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
      const { device, verdict, kappa, sentence, crash } = completion.validation;
      log[verdict === 'resets' ? 'info' : 'warn'](
        { device, verdict, kappa },
        `${device}: ${sentence}${crash ? `; ${crash.sentence}` : ''}`,
      );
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
  return { keeper: null, info: null, devices: [], problem: { text }, protection: 'UNPROTECTED (no watchdog)' };
}

interface Context {
  readonly native: Native;
  readonly earlier: EarlierNotes;
  readonly warn: (text: string) => void;
}

async function findEmulator(
  { emulator, kappa }: Extract<WatchdogConfig, { kind: 'emulated' }>,
  { native, earlier, warn }: Context,
): Promise<Found> {
  const keeper = createWatchdog({ emulator, ...(kappa === null ? {} : { kappa }) }, native);
  const info = await takeParked(keeper, earlier);
  const [primary, protection] = [{ keeper, info }, 'UNPROTECTED (emulated)'] as const;
  const set = new WatchdogSet({ primary, protection, caveat: null, inherited: info.active ? [primary] : [], warn });
  return { keeper: set, info, devices: [info], problem: null, protection };
}

const deferredRule = newProblem(
  'watchdog.requireValidation is not in force yet, because softdog was armed when this agent started',
  "evacuate this node, and run 'holdfast watchdog validate'",
);

async function findDevices(
  config: Extract<WatchdogConfig, { kind: 'kernel' }>,
  stateDir: string,
  changes: ValidationChanges,
  { native, earlier, warn }: Context,
): Promise<Found> {
  const inheritance = await Inheritance.read(earlier !== null && (earlier.armed || earlier.parked));
  const policy = { ...config, whyTaken: inheritance.whyTaken };
  const choose = (device: string) => findConfiguredWatchdog(device, stateDir, '/', loadSoftdog, policy);
  let choice = await choose(config.device);
  // Resources may be running with softdog, which resets the node unless this agent takes it over.
  const isRuleDeferred =
    policy.requireValidation &&
    assess(choice, policy).problem !== null &&
    choice.watchdogs.some((each) => each.kind === 'software' && inheritance.isLeftCounting(each));
  if (isRuleDeferred) {
    policy.requireValidation = false;
    choice = await choose(config.device);
  }
  const refusal = async () => (await changes.problem()) ?? validationRefusal(stateDir);
  const members = new Map<string, Member>();
  const memberOf = async (device: string, known: KnownWatchdog | null): Promise<Member> => {
    const { kappa, validated } = trustIn(device, known, policy);
    const storeName = inheritance.storeNameOf(device, members.size === 0);
    const wasArmed = earlier?.armed === true || inheritance.isPassed(device);
    const keeper = createWatchdog(
      { device, validated, wasArmed, storeName, ...(kappa !== null && { kappa }) },
      native,
      refusal,
    );
    const info = await takeParked(keeper, earlier);
    const member = { keeper, info: { ...info, minTimeoutS: timingOf(info, known?.validation ?? null).minTimeoutS } };
    members.set(device, member);
    return member;
  };
  const primary = await memberOf(choice.device, choice.known);
  const secondary = choice.secondary && {
    ...(await memberOf(choice.secondary.device, choice.secondary)),
    timeoutS: secondaryTimeoutS(choice.secondary),
  };
  const leftCounting = choice.watchdogs.filter((each) => inheritance.isLeftCounting(each));
  for (const each of leftCounting) if (!members.has(each.device)) await memberOf(each.device, each);
  const inherited = [...members.values()].filter(({ keeper, info }) => info.active || keeper.stats().state !== 'idle');
  const fallback = async (): Promise<Member | null> => {
    const { device, known } = await choose('softdog');
    if (trustIn(device, known, policy).problem !== null) return null;
    // A device that has vanished may have left its number to softdog.
    const member = members.get(device);
    return member?.info.identity === softdogIdentity ? member : memberOf(device, known);
  };
  const { protection, problem, caveat } = assess(choice, policy);
  const keeper = new WatchdogSet({
    ...{ primary, protection, caveat: isRuleDeferred ? deferredRule : caveat, inherited, warn },
    ...(secondary && { secondary }),
    ...(choice.known?.kind === 'hardware' && { fallback: () => fallback().catch(() => null) }),
  });
  const info = { ...primary.info, active: inherited.some((member) => member.info.active) };
  return { keeper, info, devices: [...members.values()].map((member) => member.info), problem, protection };
}

/** A validation holds only one device, and the node must not start resources with another one. */
async function validationRefusal(stateDir: string): Promise<string | null> {
  const running = await runningValidation(new ValidationFiles(stateDir)).catch(() => null);
  return running && `${running.device} is being validated by process ${running.pid}, which will reset this node`;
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
  // It may be another program's, with a long timeout.
  return keeper.release().then(
    () => ({ ...info, active: false }),
    () => info,
  );
}

/** Notifies the agent when the lease has expired, and logs the keeper's failures. */
export function followKeeper({ keeper }: LocalWatchdog, agent: Agent, log: Logger): void {
  keeper?.onEvent((event, device) => {
    switch (event.type) {
      case 'expired':
        agent.dispatch({ type: 'watchdog', event: { type: 'expired' } });
        break;
      case 'pet-failed':
        log.error(
          { device, error: event.error },
          `the watchdog cannot be petted (${event.error}): if this persists, it will reset this node`,
        );
        break;
      case 'pet-works':
        log.info({ device }, 'the watchdog can be petted again');
        break;
      case 'parked':
        log.info(
          { device, why: event.why, timeoutS: event.timeoutS },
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
