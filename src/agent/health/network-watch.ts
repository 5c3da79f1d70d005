/** Turns the carrier state and the beacons of the VM networks into the durations in a load report. */

import { lastingS } from '../../core/manager/health/faults.js';
import type { BridgeHealth } from '../../core/protocol/messages.js';
import { wholeSeconds } from '../../core/text.js';
import type { BridgeCondition } from '../../ports/guest-networks.js';

/** Beacons are sent every second. */
const silentAfterMs = 5_000;
/** A new agent reports a silent bridge after this time. It has to do so before the manager trusts its storage, after 25 s. */
const listenMs = 10_000;
/** With spanning tree, a switch port blocks for 30 s after its link comes up (twice the default forward delay). */
const settleMs = 40_000;

/** The observations of one network. */
interface History {
  /** When this agent started listening for beacons. */
  listeningSinceMs: number;
  /** When the last uplink lost its carrier; null if one has a carrier. */
  downSinceMs: number | null;
  linkUps: number;
  hadUplink: boolean;
  /** Until then, spanning tree may be the cause of silence. */
  settlesMs: number;
}

export type NetworkState = Omit<BridgeHealth, 'bridge' | 'sids' | 'isSuspect' | 'isUnused'>;

export class NetworkWatch {
  #histories: ReadonlyMap<string, History> = new Map();

  /** Must be called every few seconds. */
  note(conditions: readonly BridgeCondition[], nowMs: number): void {
    this.#histories = new Map(conditions.map((each) => [each.bridge, this.#advanced(each, nowMs)]));
  }

  #advanced(condition: BridgeCondition, nowMs: number): History {
    const linkUps = condition.uplinks.reduce((sum, each) => sum + each.linkUps, 0);
    // The node may have just booted.
    const first = {
      listeningSinceMs: nowMs,
      downSinceMs: null,
      linkUps,
      hadUplink: false,
      settlesMs: nowMs + settleMs,
    };
    const history: History = this.#histories.get(condition.bridge) ?? first;
    if (condition.isCarrierOnly) history.listeningSinceMs = nowMs;
    const heardMs = lastHeardMs(condition);
    if (linkUps !== history.linkUps) {
      // A flapping link must not postpone the alarm forever.
      if (nowMs - (heardMs ?? history.listeningSinceMs) < lastingS * 1_000) history.settlesMs = nowMs + settleMs;
      // The uplink was up between two polls.
      if (history.downSinceMs !== null) history.downSinceMs = Math.max(history.downSinceMs, heardMs ?? 0);
    }
    history.linkUps = linkUps;
    history.hadUplink ||= condition.uplinks.length > 0;
    history.downSinceMs = hasCarrier(condition) ? null : (history.downSinceMs ?? nowMs);
    return history;
  }

  /** True if this agent has not listened long enough to conclude that no beacons arrive. */
  hasJustBegun({ bridge, heardMs, isCarrierOnly }: BridgeCondition, nowMs: number): boolean {
    if (isCarrierOnly || heardMs.size > 0) return false;
    return nowMs - (this.#histories.get(bridge)?.listeningSinceMs ?? nowMs) < listenMs;
  }

  /** True if the last beacon came before that time, but not long enough ago for the silence to be reported. */
  isUnheardSince(condition: BridgeCondition, sinceMs: number, nowMs: number): boolean {
    const heardMs = lastHeardMs(condition);
    return heardMs !== null && heardMs < sinceMs && nowMs - heardMs < silentAfterMs;
  }

  /** Returns null if there is nothing to report. */
  stateOf(condition: BridgeCondition, nowMs: number): NetworkState | null {
    const history = this.#histories.get(condition.bridge);
    const heardMs = lastHeardMs(condition);
    // A bridge that never had an uplink is private, and is ignored. One that had an uplink has lost its NIC.
    if (!history?.hadUplink || this.hasJustBegun(condition, nowMs)) return null;
    const { downSinceMs, settlesMs } = history;
    const downS = downSinceMs === null || hasCarrier(condition) ? 0 : Math.max(1, wholeSeconds(nowMs - downSinceMs));
    const { device, isCarrierOnly } = condition;
    if (isCarrierOnly) return { downS, deafS: 0, isCarrierOnly, ...(device !== undefined && { device }) };
    const deafS = heardMs === null ? null : nowMs - heardMs < silentAfterMs ? 0 : wholeSeconds(nowMs - heardMs);
    return { downS, deafS, ...(deafS !== 0 && nowMs < settlesMs && { isSettling: true }) };
  }
}

function hasCarrier({ uplinks }: BridgeCondition): boolean {
  return uplinks.some((uplink) => uplink.hasCarrier);
}

function lastHeardMs({ heardMs }: BridgeCondition): number | null {
  return heardMs.size === 0 ? null : Math.max(...heardMs.values());
}
