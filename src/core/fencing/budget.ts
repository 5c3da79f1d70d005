/**
 * The timing budget (§2.3). One time is configured, the fence bound: a node that has lost quorum is dead within it. The
 * lease, the watchdog timeout and the takeover time follow from the bound, the device and corosync. If such a lease
 * could expire on a healthy node, the bound is stretched.
 */

import type { Problem } from '../problem.js';
import { problem } from '../problem.js';
import { limits } from '../state/cluster-state.js';

export interface BudgetInput {
  /** The configured bound. */
  readonly fenceBoundMs: number;
  /** The device resets the node after this many timeouts without a pet, at the latest. A late reset adds a fraction. */
  readonly kappa: number;
  readonly minTimeoutS: number;
  /** The longest timeout that the device accepts; 0 if it states no limit. */
  readonly maxTimeoutS: number;
  /** Corosync's totem.token and totem.consensus. */
  readonly tokenMs: number;
  readonly consensusMs: number;
  /** Corosync's quorum.device.sync_timeout: a new ring may wait this long for the quorum device. 0 without a device. */
  readonly deviceSyncTimeoutMs?: number;
  /** Corosync's quorum.device.timeout. 0 without a device. */
  readonly deviceTimeoutMs?: number;
  /** Time to detect a bad link, one end of which then leaves the ring (§2.5). 0 with two nodes, where neither does. */
  readonly detectLinkMs?: number;
  /** The bound is the option `fence-bound`, and not from holdfast.conf. */
  readonly isClusterOption?: boolean;
  /** Pulses do not reach all nodes, so leases may depend on corosync's ring. */
  readonly lacksPulses?: boolean;
}

export interface Budget {
  /** The shortest bound that works, and at least the configured one. */
  readonly fenceBoundMs: number;
  /** The timeout given to the device. */
  readonly timeoutS: number;
  /** T_eff, the longest time from the last pet to the reset. It does not depend on corosync. */
  readonly effectiveMs: number;
  readonly petIntervalMs: number;
  readonly leaseMs: number;
  /** A shorter lease could expire on a healthy node, see `neededLeaseMs`. */
  readonly neededLeaseMs: number;
  /** The longest time that corosync and Holdfast need to form a new view after a node was lost. */
  readonly rideThroughMs: number;
  readonly takeoverMs: number;
  /** Why a failover takes longer than configured, and what to change. Empty if it does not. */
  readonly problems: readonly Problem[];
}

/**
 * The longest T_eff that the budget aims for. A shorter one leaves more of the bound for the lease, but a restarted
 * agent has to pet again within T_eff, and needs about 2 s for that.
 */
const targetEffectiveMs = 6_000;
/**
 * The watchdog periods that a failing node can survive after its lease has expired. The worst schedule needs three:
 * 1. The keeper checks the lease just before it expires, stalls, and pets when the watchdog has almost run out.
 * 2. The reset that the keeper then requests fails, and the agent dies just before the watchdog runs out. The kernel
 *    closes the device, which pets it once more.
 * 3. The watchdog fires.
 */
const expiriesAfterLease = 3;
/** T_eff is at most the bound divided by this. Three watchdog periods then leave half of the bound for the lease. */
const boundToEffective = 6;
/** Time for the reset itself: from the moment the watchdog fires until nothing runs on the node. */
export const resetTimeMs = 2_000;
/** Time to form a view and to get heartbeats echoed, once corosync has formed a ring. */
const newViewMs = 4_000;
/** The clocks of two nodes run at rates that differ by at most this factor. NTP slews a clock by at most 500 ppm. */
const clockRateFactor = 1.001;

/**
 * Maximum age of the newest heartbeat or pulse that was echoed. They are sent every second, and up to one tick of 250
 * ms late. So the next one can be 1 250 ms younger, and its echo can be due that much later again.
 */
export const echoAgeMs = 2_500;
/** Time for the agent to receive and handle what corosync delivers once its new ring works. */
const deliveryMs = 500;
/** Time until the peers' next heartbeat, which carries the echo if no pulse does. */
const nextHeartbeatMs = 1_000;
/** A working quorum device votes for a new ring within this time. */
const deviceAnswerMs = 1_000;

/** Returns how long a node can survive after its lease has expired, whatever fails on it. */
export function afterLeaseMs(effectiveMs: number): number {
  return expiriesAfterLease * effectiveMs + resetTimeMs;
}

/**
 * Returns the watchdog timeout during an agent restart, in seconds. It is chosen for the worst schedule:
 * 1. The keeper checks the lease, stalls, and sets this timeout only when the watchdog has almost run out.
 * 2. The kernel closes the device just before the new timeout is over, which pets it once more.
 * 3. The new timeout runs out again, no later than `expiriesAfterLease` watchdog periods after the lease has expired.
 */
export function handOverS(
  { kappa, maxTimeoutS }: BudgetInput,
  { effectiveMs }: Pick<Budget, 'effectiveMs'>,
  leaseLeftMs: number,
): number {
  const seconds = Math.floor((leaseLeftMs + (expiriesAfterLease - 1) * effectiveMs) / 2 / kappa / 1_000);
  // The next agent must not mistake it for a parked watchdog.
  return Math.min(seconds, parkedTimeoutS(maxTimeoutS) - 1);
}

/** Returns the least time that the next agent has until it must pet, after a clean exit and after a crash. */
export function restartTimes(input: BudgetInput, budget: Budget): { cleanMs: number; crashMs: number } {
  // A pet may no longer stop a reset that is merely late.
  const expiries = input.kappa === 2 ? 2 : 1;
  const cleanMs = handOverS(input, budget, budget.leaseMs - echoAgeMs) * expiries * 1_000;
  return { cleanMs, crashMs: budget.timeoutS * expiries * 1_000 - budget.petIntervalMs };
}

/**
 * Returns the timeout, in seconds, for a device that cannot be stopped, while nothing runs here. A clean shutdown or an
 * agent restart has to finish within it.
 */
export function parkedTimeoutS(maxTimeoutS: number): number {
  return maxTimeoutS === 0 ? 600 : Math.min(600, maxTimeoutS);
}

/**
 * Returns the takeover time: how long a node must have gone without a grant before the others may declare it fenced.
 * `fenceBoundMs` is the bound of the lost node, within which its watchdog has reset it. One second is added as a
 * margin.
 */
export function takeoverMs(fenceBoundMs: number): number {
  return Math.ceil((fenceBoundMs + 1_000) * clockRateFactor);
}

/** The agent may exit just before a pet is due. The next one then has the rest of T_eff to start. */
export const petIntervalMs = 500;

export function deriveBudget(input: BudgetInput): Budget {
  const timeoutS = armedTimeoutS(input, input.fenceBoundMs);
  const effectiveMs = timeoutS * input.kappa * 1_000;
  const neededMs = neededLeaseMs(input);
  const stretchedMs = Math.min(neededMs + afterLeaseMs(effectiveMs), limits.longestFenceBoundMs);
  const fenceBoundMs = Math.max(input.fenceBoundMs, stretchedMs);
  const budget = {
    fenceBoundMs,
    timeoutS,
    effectiveMs,
    petIntervalMs,
    leaseMs: fenceBoundMs - afterLeaseMs(effectiveMs),
    neededLeaseMs: neededMs,
    rideThroughMs: ringMs(input) + newViewMs,
    takeoverMs: takeoverMs(fenceBoundMs + (input.deviceTimeoutMs ?? 0) + (input.deviceSyncTimeoutMs ?? 0)),
  };
  return { problems: problemsOf(input, budget), ...budget };
}

/**
 * Returns the longest time for which corosync delivers nothing after a node is lost. It notices the loss after `token`,
 * and waits for `consensus` before it forms a ring without the node. Then votequorum blocks the ring until the quorum
 * device has voted, for at most `sync_timeout`. After that it continues without the device's vote.
 */
function ringMs({ tokenMs, consensusMs, deviceSyncTimeoutMs = 0 }: BudgetInput): number {
  return tokenMs + consensusMs + deviceSyncTimeoutMs;
}

/**
 * Returns how long a lease has to last so that it never expires on a healthy node.
 *
 * Usually pulses renew it, however long corosync takes. The echo is then at most `echoAgeMs` old, and the lease is
 * twice that, so that some pulses can be lost. There are two exceptions:
 * - Where the vote of a quorum device is needed, the lease has to last until corosync reports that vote, after the loss
 *   of a node or a link.
 * - Where pulses are blocked, heartbeats have to renew the lease. They and their echoes travel through corosync.
 *
 * No time is needed for a new view. Until it begins, the members of the last one keep granting each other leases.
 */
function neededLeaseMs(input: BudgetInput): number {
  const throughRingMs = echoAgeMs + Math.max(ringMs(input), badLinkMs(input)) + deliveryMs;
  if (input.lacksPulses) return throughRingMs + nextHeartbeatMs;
  return input.deviceSyncTimeoutMs ? Math.max(throughRingMs, 2 * echoAgeMs) : 2 * echoAgeMs;
}

/**
 * Returns how long a bad link keeps a quorum device from voting; 0 if there is none, or no node would leave the ring.
 * One end of the link gives up waiting for a ring and leaves, and then the others form one.
 */
function badLinkMs({ tokenMs, consensusMs, deviceSyncTimeoutMs, detectLinkMs }: BudgetInput): number {
  if (!deviceSyncTimeoutMs || !detectLinkMs) return 0;
  return detectLinkMs + 2 * (tokenMs + consensusMs) + newViewMs + deviceAnswerMs;
}

function isBoundByLinks(input: BudgetInput): boolean {
  return badLinkMs(input) > ringMs(input);
}

/** Returns the timeout of an armed device, in seconds. */
export function armedTimeoutS(
  { kappa, minTimeoutS, maxTimeoutS }: Pick<BudgetInput, 'kappa' | 'minTimeoutS' | 'maxTimeoutS'>,
  fenceBoundMs: number,
): number {
  const wantedS = Math.floor(wantedEffectiveMs(fenceBoundMs) / kappa / 1_000);
  const upperS = maxTimeoutS > 0 ? maxTimeoutS : Number.POSITIVE_INFINITY;
  return Math.min(Math.max(wantedS, minTimeoutS, 1), upperS);
}

function wantedEffectiveMs(fenceBoundMs: number): number {
  return Math.min(targetEffectiveMs, fenceBoundMs / boundToEffective);
}

/**
 * Estimates the lease of any node with this registered bound. Its watchdog is taken to be like this node's, unless that
 * is slower than the budget aims for: one slow watchdog must not shorten the time for power fencing of all nodes. A node
 * that has one may therefore be powered off while it boots, and is then powered on again.
 */
export function estimatedLeaseMs(input: BudgetInput, fenceBoundMs: number): number {
  // A stretched bound keeps the watchdog timeout of the configured one.
  const configuredMs = fenceBoundMs === deriveBudget(input).fenceBoundMs ? input.fenceBoundMs : fenceBoundMs;
  const ownMs = armedTimeoutS(input, configuredMs) * input.kappa * 1_000;
  return fenceBoundMs - afterLeaseMs(Math.min(ownMs, wantedEffectiveMs(fenceBoundMs)));
}

// ---- output for operators ----

/** Corosync's default for consensus, as a multiple of token. It accepts no less. */
const consensusFactor = 1.2;
/**
 * Corosync's default for token. A much shorter one is not recommended, since a busy node could be mistaken for lost.
 */
const shortestTokenMs = 1_000;

function problemsOf(input: BudgetInput, budget: Omit<Budget, 'problems'>): Problem[] {
  const { fenceBoundMs, rideThroughMs, neededLeaseMs: leaseMs } = budget;
  const problems: Problem[] = [];
  if (input.lacksPulses) {
    problems.push(
      problem(
        'direct heartbeats between some nodes are blocked, so a link failure can reset nodes',
        'open the UDP port pulsePort (holdfast.conf) between all nodes',
      ),
    );
  }
  const isStretched = fenceBoundMs > input.fenceBoundMs;
  if (!isStretched && rideThroughMs <= budget.takeoverMs) return problems;
  const needsRing = leaseMs > 2 * echoAgeMs;
  const late = isStretched
    ? `a lost node counts as fenced only after ${seconds(fenceBoundMs)} s instead of ${seconds(input.fenceBoundMs)} s`
    : `the resources of a lost node fail over only after about ${seconds(rideThroughMs)} s`;
  const ring =
    isStretched && isBoundByLinks(input)
      ? `a bad link may keep the quorum device from voting for ${seconds(badLinkMs(input))} s`
      : `corosync may need ${seconds(ringMs(input))} s to form a new ring (${ringTerms(input)})`;
  const why =
    isStretched && !needsRing ? `the watchdog needs up to ${seconds(budget.effectiveMs)} s to reset this node` : ring;
  problems.push(problem(`${late}, because ${why}`, remedy(input, budget, isStretched && !needsRing)));
  return problems;
}

function ringTerms({ tokenMs, consensusMs, deviceSyncTimeoutMs }: BudgetInput): string {
  const device = deviceSyncTimeoutMs ? ` + quorum.device.sync_timeout ${deviceSyncTimeoutMs}` : '';
  return `token ${tokenMs} + consensus ${consensusMs}${device} ms`;
}

/** Returns what to change so that the configured bound holds. */
function remedy(input: BudgetInput, budget: Omit<Budget, 'problems'>, byWatchdog: boolean): string {
  const { fenceBoundMs: configuredMs, tokenMs, consensusMs } = input;
  const accept = input.isClusterOption
    ? `run 'holdfast options fence-bound=${Math.ceil(budget.fenceBoundMs / 1_000)}'`
    : `set fenceBoundMs to ${budget.fenceBoundMs}`;
  if (byWatchdog) return `use another watchdog, or ${accept}`;
  const leaseMs = configuredMs - afterLeaseMs(budget.effectiveMs);
  const neededMs = neededLeaseMs({ ...input, detectLinkMs: 0 });
  const forLeaseMs = neededMs > 2 * echoAgeMs ? leaseMs - neededMs : Number.POSITIVE_INFINITY;
  // Token and consensus count twice in the delay that a bad link causes.
  const forLinkMs = badLinkMs(input) > 0 ? (forLeaseMs + ringMs(input) - badLinkMs(input)) / 2 : forLeaseMs;
  const spareMs = Math.min(forLeaseMs, forLinkMs, takeoverMs(configuredMs) - budget.rideThroughMs);
  const fittingMs = tokenMs + consensusMs + spareMs;
  const token = Math.floor(fittingMs / (1 + consensusFactor) / 100) * 100;
  if (token >= shortestTokenMs) {
    const consensus = Math.round(token * consensusFactor);
    return `set token to ${token}, token_coefficient to 0 and consensus to ${consensus} in the totem section of corosync.conf on all nodes, then run corosync-cfgtool -R`;
  }
  return input.deviceSyncTimeoutMs && !isBoundByLinks(input)
    ? `lower quorum.device.sync_timeout, or ${accept}`
    : accept;
}

function seconds(durationMs: number): string {
  return String(Math.ceil(durationMs / 100) / 10);
}

export interface BudgetLine {
  readonly name: string;
  readonly valueMs: number;
  readonly source: string;
}

/** Returns the budget for display. Each line names the source of its number. */
export function budgetLines(input: BudgetInput, budget: Budget, kappaSource: string): BudgetLine[] {
  const configured = input.isClusterOption ? 'the option fence-bound' : 'fenceBoundMs in holdfast.conf';
  return [
    {
      name: 'fence bound',
      valueMs: budget.fenceBoundMs,
      source:
        budget.fenceBoundMs === input.fenceBoundMs
          ? configured
          : `needed lease + ${expiriesAfterLease} × T_eff + ${resetTimeMs}, since ${configured} (${input.fenceBoundMs}) is too short`,
    },
    {
      name: 'watchdog timeout',
      valueMs: budget.timeoutS * 1_000,
      source: `min(6 s, fence bound / ${boundToEffective}) / kappa, within the limits of the device and of its validation`,
    },
    {
      name: 'effective reset time (T_eff)',
      valueMs: budget.effectiveMs,
      source: `timeout × kappa ${input.kappa} (${kappaSource})`,
    },
    {
      name: 'pet interval',
      valueMs: budget.petIntervalMs,
      source: 'leaves most of T_eff for an agent restart',
    },
    {
      name: 'restart of the agent',
      valueMs: restartTimes(input, budget).cleanMs,
      source: `at most half of (lease − ${echoAgeMs} + ${expiriesAfterLease - 1} × T_eff)`,
    },
    {
      name: 'restart after a crash',
      valueMs: restartTimes(input, budget).crashMs,
      source: 'at most T_eff − pet interval',
    },
    { name: 'lease', valueMs: budget.leaseMs, source: `fence bound − ${expiriesAfterLease} × T_eff − ${resetTimeMs}` },
    { name: 'corosync token', valueMs: input.tokenMs, source: 'cmap runtime.config.totem.token' },
    { name: 'corosync consensus', valueMs: input.consensusMs, source: 'cmap runtime.config.totem.consensus' },
    ...deviceLines(input),
    { name: 'needed lease', valueMs: budget.neededLeaseMs, source: neededLeaseSource(input) },
    {
      name: 'new view after a loss',
      valueMs: budget.rideThroughMs,
      source: `token + consensus + sync timeout of a quorum device + ${newViewMs}, at most`,
    },
    {
      name: 'takeover wait',
      valueMs: budget.takeoverMs,
      source: `(fence bound${input.deviceSyncTimeoutMs ? ' + timeouts of the quorum device' : ''} + 1000) × 1.001, from the last grant`,
    },
  ];
}

function neededLeaseSource(input: BudgetInput): string {
  const device = input.deviceSyncTimeoutMs ? ' + sync timeout' : '';
  const ring = isBoundByLinks(input)
    ? `${badLinkMs(input)} until one end of a bad link has left the ring + ${echoAgeMs + deliveryMs}`
    : `token + consensus${device} + ${echoAgeMs + deliveryMs}`;
  if (input.lacksPulses) return `${ring} + ${nextHeartbeatMs}, since direct heartbeats do not reach all nodes`;
  return input.deviceSyncTimeoutMs
    ? `${ring}, until the quorum device has voted`
    : 'direct heartbeats renew it every second';
}

function deviceLines({ deviceSyncTimeoutMs = 0 }: BudgetInput): BudgetLine[] {
  if (deviceSyncTimeoutMs === 0) return [];
  return [
    { name: 'quorum device sync timeout', valueMs: deviceSyncTimeoutMs, source: 'cmap quorum.device.sync_timeout' },
  ];
}
