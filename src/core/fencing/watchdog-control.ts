import { type Effect, notice } from '../protocol/effects.js';
import { resetTimeMs } from './budget.js';

/**
 * Decides when the watchdog of this node is armed, when its deadline is extended, and when it is released (§5).
 *
 * Single pets are not decided here. The keeper, a native thread, pets an armed watchdog on its own until the deadline
 * that it was given last. When the deadline passes, the keeper never pets again and asks the kernel to reset the
 * machine at once. If that does not work, the watchdog resets it.
 */
export type WatchdogState = 'idle' | 'unattended' | 'arming' | 'armed' | 'releasing' | 'expired' | 'failed' | 'gone';

/**
 * The states that may follow each state. Every state may be followed by `expired`, because the keeper carries out a
 * request for a reset whether the watchdog is armed or not.
 */
const transitions: Readonly<Record<WatchdogState, readonly WatchdogState[]>> = {
  /** Nothing here needs protection. The device is closed. */
  idle: ['arming', 'expired'],
  /**
   * An earlier agent armed the watchdog and is gone. It counts down, and nobody pets it. This agent does not even open
   * the device before it holds a lease, because the kernel pets a watchdog when the process that has it open dies.
   * Suppose that the node has lost its quorum and the agent crashes again and again at its start: if each agent opened
   * the device first, each crash would pet it, and the node would live on for ever.
   */
  unattended: ['arming', 'releasing', 'expired'],
  arming: ['armed', 'releasing', 'failed', 'expired'],
  /** The keeper pets the watchdog until the deadline. */
  armed: ['releasing', 'failed', 'gone', 'expired'],
  releasing: ['idle', 'failed', 'expired'],
  /** The device could not be used. It is tried again after a while. It may be open and counting down. */
  failed: ['arming', 'releasing', 'expired'],
  /**
   * This node has outlived its watchdog, so nothing resets it if it hangs. The keeper still enforces the lease, and asks
   * the kernel for a reset when it ends. Meanwhile the device is armed again and again, since it may come back.
   */
  gone: ['armed', 'releasing', 'expired'],
  /** The machine is about to be reset. Nothing can stop that. */
  expired: [],
};

export interface WatchdogControl {
  state: WatchdogState;
  /** The deadline that the keeper was given last. It never goes back. */
  givenDeadlineMs: number;
  /** Since when nothing on this node has needed protection; null if something does. */
  idleSinceMs: number | null;
  /** Time from which a device that has failed or gone may be tried again; infinite while it is being tried. */
  retryMs: number;
  /** This boot was declared fenced. The watchdog is never armed again, and a reset was requested. */
  declaredFenced: boolean;
  /** The reason why the device failed; null if it did not. */
  detail: string | null;
  /** Since when services may run here without an armed watchdog; null if the watchdog is armed or nothing runs here. */
  unguardedSinceMs: number | null;
  /** It is about to be released although services run here. From now on, the others must not rely on it. */
  isGivenUp: boolean;
}

/** The watchdog stays armed for this long after the last service has gone, since another one may arrive soon. */
const idleBeforeReleaseMs = 10_000;
const retryFailedMs = 10_000;

/** `running` tells that an earlier agent has left the watchdog counting down. */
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
  };
}

export interface WatchdogNeed {
  /** T_eff of the device. */
  readonly effectiveMs: number;
  readonly leaseDeadlineMs: number;
  /** A service runs here, may run here, or is to run here. */
  readonly needed: boolean;
  /** Nothing forbids services on this node, and the others know how long they have to wait for its reset. */
  readonly mayArm: boolean;
  /**
   * This node knows all that is committed and has looked for every resource. Otherwise `needed` may be false although
   * an earlier agent has left something running.
   */
  readonly certain: boolean;
  /** The cluster is disarmed: no node is to be reset, whatever runs on it. */
  readonly disarmed: boolean;
  readonly nowMs: number;
}

/** Brings the watchdog in line with the lease and with what runs here. It is called after every event. */
export function controlWatchdog(control: WatchdogControl, need: WatchdogNeed, effects: Effect[]): void {
  const { nowMs, leaseDeadlineMs } = need;
  if (control.declaredFenced) return;
  control.idleSinceMs = need.needed ? null : (control.idleSinceMs ?? nowMs);
  // The keeper does not go back on a deadline that has passed, even if it has not noticed that yet. A lease that was
  // renewed too late must not look as if it saved this node.
  if (isEnforced(control) && nowMs >= control.givenDeadlineMs) enter(control, 'expired');
  if (isEnforced(control) && leaseDeadlineMs > control.givenDeadlineMs) {
    control.givenDeadlineMs = leaseDeadlineMs;
    effects.push({ type: 'watchdog-extend', leaseDeadlineMs });
  }
  if (need.certain && isReleaseDue(control, need)) {
    const hasGone = control.state === 'gone';
    releaseWatchdog(control, effects);
    if (hasGone) {
      // It must not look idle, or the manager would give this node services again.
      enter(control, 'failed');
      control.retryMs = nowMs + retryFailedMs;
    }
    return;
  }
  // The manager gives a node with a failed watchdog nothing to run. So the device is tried again although nothing needs
  // it: otherwise nobody would ever find out that it works again.
  const isRetried = control.state === 'failed' && !need.disarmed;
  // An unattended watchdog that cannot be released yet has to be petted: a probe of a resource may hang with its storage.
  const wanted = need.needed || isRetried || control.state === 'unattended';
  // A lease that is about to end is not worth arming on. The next heartbeats extend it, or it ends.
  const leaseLasts = leaseDeadlineMs - nowMs > need.effectiveMs;
  if (!wanted || !need.mayArm || !leaseLasts || nowMs < control.retryMs) return;
  if (control.state === 'gone') control.retryMs = Number.POSITIVE_INFINITY;
  else if (transitions[control.state].includes('arming')) enter(control, 'arming');
  else return;
  control.givenDeadlineMs = leaseDeadlineMs;
  effects.push({ type: 'watchdog-arm', leaseDeadlineMs });
}

/** Does the keeper reset this node when the lease ends? */
export function isEnforced({ state }: WatchdogControl): boolean {
  return state === 'armed' || state === 'gone';
}

function isReleaseDue(control: WatchdogControl, { disarmed, nowMs }: WatchdogNeed): boolean {
  const { state, idleSinceMs } = control;
  if (idleSinceMs === null) return false;
  // Nobody pets an unattended watchdog, so there is no time to wait.
  if (state === 'unattended') return true;
  return isEnforced(control) && (disarmed || nowMs - idleSinceMs >= idleBeforeReleaseMs);
}

/** Releases the watchdog if it is counting down. The caller has made sure that nothing runs here. */
export function releaseWatchdog(control: WatchdogControl, effects: Effect[]): void {
  if (!isCounting(control)) return;
  enter(control, 'releasing');
  effects.push({ type: 'watchdog-release' });
}

/**
 * Releases the watchdog although services may run here. The caller has made sure that the others know, see
 * node/shutdown/agent-end.ts.
 */
export function leaveUnguarded(control: WatchdogControl, effects: Effect[]): void {
  if (!transitions[control.state].includes('releasing')) return;
  enter(control, 'releasing');
  effects.push({ type: 'watchdog-release' });
}

/** May this node be reset if nobody extends a lease, armed by this agent or by an earlier one? */
export function isCounting(control: WatchdogControl): boolean {
  return isEnforced(control) || control.state === 'unattended';
}

/** False if the last attempt to use the watchdog has failed, or if it is about to be released for good. */
export function isUsable({ state, isGivenUp }: WatchdogControl): boolean {
  return state !== 'failed' && state !== 'gone' && !isGivenUp;
}

/** Notes since when something may run here without an armed watchdog. */
export function noteGuard(control: WatchdogControl, runs: boolean, nowMs: number): void {
  control.unguardedSinceMs = runs && control.state !== 'armed' ? (control.unguardedSinceMs ?? nowMs) : null;
}

/**
 * True if something may run here although no watchdog resets this node, or soon none will. That is certain once the node has
 * outlived the watchdog that it armed, or that an earlier agent may have left counting. The others must then not rely on a
 * reset.
 */
export function isExposed(control: WatchdogControl, effectiveMs: number, nowMs: number): boolean {
  const { state, unguardedSinceMs, isGivenUp } = control;
  if (isGivenUp) return true;
  if (unguardedSinceMs === null) return false;
  return state === 'gone' || nowMs - unguardedSinceMs > effectiveMs + resetTimeMs;
}

/** Reports of the keeper. */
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
    const text = `no watchdog protects this node any more (${event.detail}): it gets no new services until its watchdog works again`;
    notice(effects, 'watchdog', 'error', text);
  } else if (event.type === 'failed') {
    control.retryMs = nowMs + retryFailedMs;
    // The device is tried again and again. The log names the same problem only once.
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
  expired: 'the watchdog is not petted any more: this node is about to be reset',
} as const;

/** Ignores events that come too late, such as the end of an `arm` after the lease has ended. */
function enter(control: WatchdogControl, to: WatchdogState): void {
  if (transitions[control.state].includes(to)) control.state = to;
}
