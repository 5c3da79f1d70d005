/**
 * Decides from one status after another whether the resources that maintenance has moved are ready again. A script drains
 * the next node as soon as the wait ends, so their dependants on other nodes count too.
 */

import { list, plural } from '../../core/text.js';
import type { ServiceStatus, StatusReport } from '../report.js';
import { isReady, isStarting, wantedIn } from '../running.js';

/**
 * The manager begins a move or a start within a second, or retries a failed one within 20 s. What has not begun in this
 * time is held up by a rule, by the memory limit or by repeated failures.
 */
export const patienceMs = 30_000;

export interface Readiness {
  /** Waiting may still help. */
  readonly pending: readonly string[];
  readonly failed: readonly string[];
}

export class Arrivals {
  readonly #affected = new Set<string>();
  /** A resource that was down all along is no effect of the maintenance. */
  readonly #wereUp = new Set<string>();
  readonly #warmed = new Set<string>();
  /** They stay here while they are restarted, until they are ready. */
  readonly #failed = new Set<string>();
  /** When something was last in progress, or else the time of the first status. */
  #busyWallMs: number | null = null;

  /**
   * @param moving the resources that are moving now, or are about to
   * @param moved those that have moved already, perhaps before this wait began
   */
  judge(report: StatusReport, moving: readonly string[], moved: readonly string[] = []): Readiness {
    const wanted = wantedIn(report);
    for (const sid of [...moving, ...moved]) this.#affected.add(sid);
    for (const sid of moved) this.#wereUp.add(sid);
    // The loop also visits what it adds to the set.
    for (const sid of this.#affected)
      for (const each of wanted) if (each.requires?.includes(sid)) this.#affected.add(each.sid);
    for (const each of wanted) this.#note(each);
    const unready = wanted.filter(
      (each) => this.#affected.has(each.sid) && this.#wereUp.has(each.sid) && !isReady(each),
    );
    const hopeful = unready.filter(({ sid }) => !this.#failed.has(sid));
    if (this.#busyWallMs === null || unready.length === 0 || hopeful.some(isBusy)) this.#busyWallMs = report.wallMs;
    // After a failure, the others may be waiting for the resource that has failed.
    const isPatient = hopeful.length === unready.length && report.wallMs - this.#busyWallMs < patienceMs;
    const pending = isPatient ? hopeful : hopeful.filter(isBusy);
    const sidsOf = (some: readonly ServiceStatus[]): string[] => some.map(({ sid }) => sid);
    return { pending: sidsOf(pending), failed: sidsOf(unready.filter((each) => !pending.includes(each))) };
  }

  #note(service: ServiceStatus): void {
    const { sid, state, running, isWarmingUp, hasFailed } = service;
    if (running || isBusy(service)) this.#wereUp.add(sid);
    if (isWarmingUp) this.#warmed.add(sid);
    if (isReady(service)) for (const set of [this.#warmed, this.#failed]) set.delete(sid);
    else if (state === 'error' || (hasFailed && this.#warmed.has(sid))) this.#failed.add(sid);
  }
}

function isBusy(service: ServiceStatus): boolean {
  return isStarting(service) || ['migrate', 'relocate', 'request_stop'].includes(service.state);
}

/** Returns a clause about the resources that are not ready; null if all are. */
export function unreadyText({ pending, failed }: Readiness): string | null {
  if (pending.length > 0) return `${list(pending)} ${plural(pending.length, 'is', 'are')} not ready yet`;
  return failed.length === 0 ? null : `${list(failed)} did not become ready: 'holdfast status' says why`;
}
