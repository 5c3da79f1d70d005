import { type Effect, notice } from '../protocol/effects.js';
import { resetTimeMs } from './budget.js';

/**
 * Decides when this node's watchdog is armed, when its deadline is extended, and when it is released (§5).
 *
 * Individual pets are not decided here. The keeper, a native thread, pets an armed watchdog on its own until its latest
 * deadline. When that passes, the keeper never pets again and asks the kernel for an immediate reset. If that fails,
 * the watchdog resets the node.
 */
export type WatchdogState = 'idle' | 'unattended' | 'arming' | 'armed' | 'releasing' | 'expired' | 'failed' | 'gone';

/**
 * The allowed transitions. Every state may be followed by `expired`, because the keeper carries out a reset request
 * whether the watchdog is armed or not.
 */
const transitions: Readonly<Record<WatchdogState, readonly WatchdogState[]>> = {
  /** Nothing here needs protection. The device is closed. */
  idle: ['arming', 'expired'],
  /**
   * An earlier agent armed the watchdog and is gone, so it is counting down unpetted. This agent does not even open the
   * device before it holds a lease, because the kernel pets a watchdog when the process that has it open dies.
   * Otherwise an agent in a crash loop would pet it with each crash, and keep a node without quorum alive forever.
   */
  unattended: ['arming', 'releasing', 'expired'],
  arming: ['armed', 'releasing', 'failed', 'expired'],
  /** The keeper pets the watchdog until the deadline. */
  armed: ['releasing', 'failed', 'gone', 'expired'],
  releasing: ['idle', 'failed', 'expired'],
  /** The device could not be used, and is retried after a while. It may be open and counting down. */
  failed: ['arming', 'releasing', 'expired'],
  /**
   * This node has outlived its watchdog, so nothing resets it if it hangs. The keeper still enforces the lease, and
   * asks the kernel for a reset when it expires. Meanwhile arming is retried, since the device may come back.
   */
  gone: ['armed', 'releasing', 'expired'],
  /** The node is about to be reset. Nothing can stop that. */
  expired: [],
};

export interface WatchdogControl {
  state: WatchdogState;
  /** The latest deadline given to the keeper. It never decreases. */
  givenDeadlineMs: number;
  /** When this node last needed protection; null while it does. */
  idleSinceMs: number | null;
  /** When a device that has failed or gone may be retried; infinite during an attempt. */
  retryMs: number;
  /** This boot was declared fenced. The watchdog is never armed or extended again (node/fenced-boot.ts). */
  declaredFenced: boolean;
  /** Why the device failed; null if it did not. */
  detail: string | null;
  /**
   * Since when resources may be running here without an armed watchdog; null if the watchdog is armed or nothing runs
   * here.
   */
  unguardedSinceMs: number | null;
  /** It is about to be released although resources run here. From now on, the others must not rely on it. */
  isGivenUp: boolean;
  /** The protection for display; null until it changes. */
  label: string | null;
}

/** The watchdog stays armed for this long after the last resource has gone, since another one may arrive soon. */
const idleBeforeReleaseMs = 10_000;
const retryFailedMs = 10_000;

/** `running` means that an earlier agent has left the watchdog counting down. */
export function newWatchdogControl(running: boolean): WatchdogControl {
  return {
    state: running ? 'unattended' : 'idle',
    givenDeadlineMs: 0,
    idleSinceMs: null,
    retryMs: 0,
    declaredFenced: false,
    detail: null,
    unguardedSinceMs: null,
    isGivenUp: false,
    label: null,
  };
}

export interface WatchdogNeed {
  /** T_eff of the device. */
  readonly effectiveMs: number;
  /** The length of a fresh lease. With a slow device and a short bound, it is less than T_eff. */
  readonly leaseMs: number;
  readonly leaseDeadlineMs: number;
  /** A resource runs here, may be running here, or should run here. */
  readonly needed: boolean;
  /** Nothing forbids resources on this node, and the others know how long to wait for its reset. */
  readonly mayArm: boolean;
  /**
   * This node knows every committed entry and has probed every resource. Otherwise `needed` may be false although an
   * earlier agent has left something running.
   */
  readonly certain: boolean;
  /** The cluster is disarmed: no node may be reset, whatever runs on it. */
  readonly disarmed: boolean;
  /** The cluster is shut down: no resource will arrive, and the other nodes may power off at any moment. */
  readonly isShutDown?: boolean;
  readonly nowMs: number;
}

/** Brings the watchdog in line with the lease and with what runs here. It is called after every event. */
export function controlWatchdog(control: WatchdogControl, need: WatchdogNeed, effects: Effect[]): void {
  const { nowMs, leaseDeadlineMs } = need;
  if (control.declaredFenced) return;
  control.idleSinceMs = need.needed ? null : (control.idleSinceMs ?? nowMs);
  // A deadline that has passed is final for the keeper, even if it has not noticed yet. A lease that was renewed too
  // late must not appear to have saved this node.
  if (isEnforced(control) && nowMs >= control.givenDeadlineMs) enter(control, 'expired');
  if (isEnforced(control) && leaseDeadlineMs > control.givenDeadlineMs) {
    control.givenDeadlineMs = leaseDeadlineMs;
    effects.push({ type: 'watchdog-extend', leaseDeadlineMs });
  }
  if (need.certain && isReleaseDue(control, need)) {
    const hasGone = control.state === 'gone';
    releaseWatchdog(control, effects);
    if (hasGone) {
      // It must not appear idle, or the manager would give this node resources again.
      enter(control, 'failed');
      control.retryMs = nowMs + retryFailedMs;
    }
    return;
  }
  // The manager places nothing on a node with a failed watchdog. So the device is retried even though nothing needs it,
  // or its recovery would never be noticed.
  const isRetried = control.state === 'failed' && !need.disarmed;
  // An unattended watchdog that cannot be released yet has to be petted: a resource probe may block on hung storage.
  const wanted = need.needed || isRetried || control.state === 'unattended';
  // A lease that is about to expire is not worth arming on. Either the next heartbeats renew it, or it expires.
  const leaseLasts = leaseDeadlineMs - nowMs > Math.min(need.effectiveMs, need.leaseMs / 2);
  if (!wanted || !need.mayArm || !leaseLasts || nowMs < control.retryMs) return;
  if (control.state === 'gone') control.retryMs = Number.POSITIVE_INFINITY;
  else if (transitions[control.state].includes('arming')) enter(control, 'arming');
  else return;
  control.givenDeadlineMs = leaseDeadlineMs;
  effects.push({ type: 'watchdog-arm', leaseDeadlineMs });
}

/** Does the keeper reset this node when the lease expires? */
export function isEnforced({ state }: WatchdogControl): boolean {
  return state === 'armed' || state === 'gone';
}

function isReleaseDue(control: WatchdogControl, { disarmed, isShutDown = false, nowMs }: WatchdogNeed): boolean {
  const { state, idleSinceMs } = control;
  if (idleSinceMs === null) return false;
  // An unattended watchdog is not petted, so there is no time to wait.
  if (state === 'unattended') return true;
  return isEnforced(control) && (disarmed || isShutDown || nowMs - idleSinceMs >= idleBeforeReleaseMs);
}

/** Releases the watchdog if it is counting down. The caller has made sure that nothing runs here. */
export function releaseWatchdog(control: WatchdogControl, effects: Effect[]): void {
  if (!isCounting(control)) return;
  enter(control, 'releasing');
  effects.push({ type: 'watchdog-release' });
}

/**
 * Releases the watchdog although resources may be running here. The caller has made sure that the others know, see
 * node/shutdown/agent-end.ts.
 */
export function leaveUnguarded(control: WatchdogControl, effects: Effect[]): void {
  if (!transitions[control.state].includes('releasing')) return;
  enter(control, 'releasing');
  effects.push({ type: 'watchdog-release' });
}

/** Can this node be reset for lack of a lease, whether this agent or an earlier one armed the watchdog? */
export function isCounting(control: WatchdogControl): boolean {
  return isEnforced(control) || control.state === 'unattended';
}

/** False if the last attempt to use the watchdog has failed, or if it is about to be released for good. */
export function isUsable({ state, isGivenUp }: WatchdogControl): boolean {
  return state !== 'failed' && state !== 'gone' && !isGivenUp;
}

/** Records since when something may be running here without an armed watchdog. */
export function noteGuard(control: WatchdogControl, runs: boolean, nowMs: number): void {
  control.unguardedSinceMs = runs && control.state !== 'armed' ? (control.unguardedSinceMs ?? nowMs) : null;
}

/**
 * True if something may be running here although no watchdog will reset this node, now or soon. That is certain once
 * the node has outlived the watchdog that it armed, or that an earlier agent may have left counting. The others must
 * then not rely on a reset.
 */
export function isExposed(control: WatchdogControl, effectiveMs: number, nowMs: number): boolean {
  const { state, unguardedSinceMs, isGivenUp } = control;
  if (isGivenUp) return true;
  if (unguardedSinceMs === null) return false;
  return state === 'gone' || nowMs - unguardedSinceMs > effectiveMs + resetTimeMs;
}

/** Reports from the keeper. */
export type WatchdogEvent =
  | { readonly type: 'armed' }
  | { readonly type: 'released' }
  | { readonly type: 'expired' }
  | { readonly type: 'failed'; readonly detail: string }
  /** This node has outlived its armed watchdog. */
  | { readonly type: 'gone'; readonly detail: string };

const stateAfter = { armed: 'armed', released: 'idle', expired: 'expired', failed: 'failed', gone: 'gone' } as const;

export function onWatchdog(control: WatchdogControl, event: WatchdogEvent, nowMs: number, effects: Effect[]): void {
  const before = control.state;
  const knownDetail = control.detail;
  enter(control, stateAfter[event.type]);
  const isStillGone = before === 'gone' && event.type === 'failed';
  if (control.state === before && !isStillGone) return;
  control.detail = event.type === 'failed' || event.type === 'gone' ? event.detail : null;
  control.retryMs = 0;
  if (event.type === 'gone') {
    const text = `this node is no longer protected by a watchdog (${event.detail}), so it gets no new resources until the watchdog works again`;
    notice(effects, 'watchdog', 'error', text);
  } else if (event.type === 'failed') {
    control.retryMs = nowMs + retryFailedMs;
    // The device is retried continually, so the same problem is logged only once.
    if (event.detail !== knownDetail) {
      notice(effects, 'watchdog', 'error', `the watchdog cannot be used: ${event.detail}`);
    }
  } else {
    const level = event.type === 'expired' ? 'error' : 'info';
    notice(effects, 'watchdog', level, sentences[event.type]);
  }
}

const sentences = {
  armed: 'the watchdog is armed',
  released: 'the watchdog is released',
  expired: 'the watchdog is no longer petted: this node is about to be reset',
} as const;

/** Ignores late events, such as the completion of an `arm` after the lease has expired. */
function enter(control: WatchdogControl, to: WatchdogState): void {
  if (transitions[control.state].includes(to)) control.state = to;
}

/** True if the watchdog is not counting, and is not about to. */
export function isUnarmed(control: WatchdogControl): boolean {
  return !isCounting(control) && control.state !== 'arming';
}
