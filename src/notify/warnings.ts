/** Turns the warnings that last into alerts, as their rows in status/warnings/table.ts say. */

import { protocolOf } from '../core/log/compatibility.js';
import { slotLifeMs } from '../core/node/heartbeat-disk/exchange.js';
import { linkReports } from '../core/node/pulses.js';
import { oldestVersion } from '../core/versions.js';
import { oneLine } from '../resets/report.js';
import type { ReportInput } from '../status/input.js';
import { titleOf } from '../status/problems/title.js';
import type { Warning } from '../status/report.js';
import { forgottenS, lastingS } from '../status/warnings/notices.js';
import { outageOf } from '../status/warnings/quorum.js';
import type { Notice, Occasion, Row } from '../status/warnings/row.js';
import { rows, warningsOf } from '../status/warnings/warnings.js';
import { type Account, type Alert, isQuiet, type Knowledge, maxLines } from './alerts.js';

/** The warnings of one row, as they were last found. */
interface Watch {
  readonly code: string;
  readonly row: Row;
  readonly notice: Notice;
  found: readonly Warning[];
  /** It has had warnings, and this node cannot tell whether they have ended. */
  isUnknown: boolean;
  muted: readonly Warning[];
}

const longestGapMs = 60_000;

export class WarningAlerts {
  readonly #known: Knowledge;
  readonly #input: () => ReportInput;
  readonly #onBug: (error: unknown) => void;
  readonly #byEvent = new Map<string, Watch[]>();
  /** By event, when its rows are next looked at. */
  readonly #dueMs = new Map<string, number>();
  /** The events that had a warning at the last look, or the one before. All others need no work until they are due. */
  readonly #open = new Set<string>();
  /** By event, the subjects that have been notified. A new one gets an alert of its own. */
  readonly #notified = new Map<string, Set<string>>();
  /** The events with an alert that has not been sent yet. */
  readonly #waiting = new Set<string>();
  /** Those of them that planned work has explained at the last look. Their delay counts from its end. */
  readonly #explained = new Set<string>();
  #name = '';

  /** @param onBug a row has thrown, and the others continue */
  constructor(known: Knowledge, input: () => ReportInput, onBug: (error: unknown) => void) {
    this.#onBug = onBug;
    this.#known = known;
    this.#input = input;
    for (const [code, row] of rows) {
      const { notify: notice } = row;
      if (typeof notice === 'string') continue;
      const watch = { code, row, notice, found: [], isUnknown: false, muted: [] };
      this.#byEvent.set(notice.event ?? code, [...(this.#byEvent.get(notice.event ?? code) ?? []), watch]);
    }
  }

  /** Call this once a second. Returns the alerts that begin. */
  look(name: string): Alert[] {
    const input = this.#input();
    this.#name = name;
    const alerts: Alert[] = [];
    for (const [event, watches] of this.#byEvent) {
      if (input.nowMs >= (this.#dueMs.get(event) ?? 0)) this.#refresh(event, watches, input);
      else if (!this.#open.has(event)) continue;
      if (this.#follow(event, watches, input)) alerts.push(this.#alert(event, watches));
    }
    return alerts;
  }

  /** Returns true if the event needs a new alert. */
  #follow(event: string, watches: readonly Watch[], input: ReportInput): boolean {
    this.#forgetEnded(event, watches);
    if (!this.#waiting.has(event)) return this.#known.node.shutdown === null && this.#fresh(event, watches).length > 0;
    if (watches.some((each) => isExplained(each, input))) this.#explained.add(event);
    return false;
  }

  /** Looks at all rows of an event together, because one fault may turn into another, which is not its end. */
  #refresh(event: string, watches: readonly Watch[], input: ReportInput): void {
    const isOpen = watches.some(isActive);
    let gapMs = longestGapMs;
    for (const watch of watches) {
      const { afterS, scope } = watch.notice;
      try {
        // The rare looks may be expensive, and a node that stands in for a moment must not repeat the notification.
        const isLeftToOther = afterS >= lastingS && !this.#notified.has(event) && !isNotifier(input, watch.notice);
        const all = isLeftToOther ? [] : warningsOf(watch.code, watch.row, input);
        const own = all.filter(({ node = this.#name }) => scope !== 'node' || node === this.#name);
        const wasThere = isActive(watch) || watch.muted.length > 0;
        watch.isUnknown = !isLeftToOther && own.length === 0 && wasThere && !!watch.notice.isUnknown?.(input);
        watch.found = own.filter(({ mutedUntilMs }) => mutedUntilMs === undefined);
        watch.muted = own.filter(({ mutedUntilMs }) => mutedUntilMs !== undefined);
        gapMs = Math.min(gapMs, isOpen && afterS <= 60 ? 0 : afterS * 100);
      } catch (error) {
        this.#onBug(error);
      }
    }
    this.#dueMs.set(event, input.nowMs + gapMs);
    if (isOpen || watches.some(isActive)) this.#open.add(event);
    else this.#open.delete(event);
  }

  /** A subject whose warning has ended is notified again if it recurs, even while another one keeps the event open. */
  #forgetEnded(event: string, watches: readonly Watch[]): void {
    const notified = this.#notified.get(event);
    if (notified === undefined || watches.some(({ isUnknown }) => isUnknown)) return;
    const found = watches.flatMap((each) => each.found);
    const present = new Set(found.flatMap(({ subjects }) => subjects));
    for (const subject of notified) if (!present.has(subject)) notified.delete(subject);
    if (found.length === 0) this.#notified.delete(event);
  }

  /** Returns the rows that have a warning about something that has not been notified. */
  #fresh(event: string, watches: readonly Watch[]): Watch[] {
    const notified = this.#notified.get(event);
    return watches.filter(({ found, notice: { coveredBy = event } }) => {
      const isFresh = (subject: string) => !notified?.has(subject) && !this.#notified.get(coveredBy)?.has(subject);
      return found.some(({ subjects }) => (subjects.length === 0 ? !notified : subjects.some(isFresh)));
    });
  }

  #alert(event: string, watches: readonly Watch[]): Alert {
    const { scope, isIncident = false, ignoresDisarm = false } = watches[0]?.notice ?? {};
    let sent: { readonly notice: Notice; readonly account: Account; readonly occasion: Occasion } | null = null;
    let explainedAtAgeMs = 0;
    this.#waiting.add(event);
    this.#explained.delete(event);
    return {
      event,
      node: scope === 'cluster' ? null : this.#name,
      isLocal: true,
      isIncident,
      ignoresDisarm,
      begin: (ageMs) => {
        if (this.#explained.delete(event)) explainedAtAgeMs = ageMs;
        if (watches.every(({ notice }) => ageMs < notice.afterS * 1_000)) return null;
        const input = this.#input();
        const isDue = ({ notice }: Watch): boolean =>
          (notice.isExpected?.(input)
            ? ageMs >= forgottenS * 1_000
            : ageMs - explainedAtAgeMs >= notice.afterS * 1_000) && isNotifier(input, notice);
        const due = () => this.#fresh(event, watches).find(isDue);
        // The last look may be a minute old, and what has ended since must not page anyone.
        if (due() !== undefined) this.#refresh(event, watches, input);
        const watch = due();
        if (watch === undefined) return null;
        const found = watches.flatMap((each) => each.found);
        const subjects = [...new Set(found.flatMap((each) => each.subjects))];
        const occasion = { node: this.#name, subjects, status: this.#known.status };
        sent = { notice: watch.notice, occasion, account: this.#account(watch, occasion, found) };
        this.#notified.set(event, new Set([...(this.#notified.get(event) ?? []), ...subjects]));
        this.#waiting.delete(event);
        return sent.account;
      },
      isOver: () => {
        // A mute solves nothing.
        const isSent = ({ subjects }: Warning): boolean =>
          subjects.length === 0 || subjects.some((each) => sent?.occasion.subjects.includes(each));
        if (sent !== null) return !watches.some((each) => isActive(each) || each.muted.some(isSent));
        const isOver = this.#fresh(event, watches).length === 0 && !watches.some(({ isUnknown }) => isUnknown);
        if (isOver) this.#waiting.delete(event);
        return isOver;
      },
      end: () => {
        const { codes = [], resources = [] } = sent?.account ?? {};
        // The row's own words may claim that all is well.
        const solved = watches.some(({ muted }) => muted.length > 0) ? undefined : sent?.notice.solved?.(sent.occasion);
        const title =
          solved ?? `The warning ${codes.join(', ')} has cleared${scope === 'cluster' ? '' : ` on ${this.#name}`}`;
        return { title, more: '', codes, resources };
      },
    };
  }

  /** True if a row of this event has a warning. A mute solves nothing. */
  isOpen(event: string): boolean {
    const input = this.#input();
    // The last look may have left the row to another node.
    const isFound = ({ code, row, notice }: Watch): boolean =>
      warningsOf(code, row, input).some(({ node = this.#name }) => notice.scope !== 'node' || node === this.#name);
    return this.#byEvent.get(event)?.some((each) => each.isUnknown || isFound(each)) ?? false;
  }

  /** Forgets the alerts that have not been sent, because their follower has dropped them. */
  reset(): void {
    this.#waiting.clear();
  }

  #account({ notice, row }: Watch, occasion: Occasion, found: readonly Warning[]): Account {
    const { title, effect, ageMs } = notice;
    const resources = occasion.subjects.filter((sid) => Object.hasOwn(this.#known.node.log.committed.services, sid));
    const codes = [...new Set(found.map(({ code }) => code))];
    const texts = found.slice(0, maxLines).map(({ text }) => oneLine(text));
    const lines = [effect?.(occasion) ?? '', ...texts, `See ${codes.join(', ')} in holdfast-warnings(7).`];
    return {
      title: oneLine(title?.(occasion) ?? titleOf(row.title, { node: occasion.node, resources })),
      more: lines.filter((line) => line !== '').join('\n'),
      codes,
      resources,
      ageMs: ageMs?.(this.#input()) ?? null,
    };
  }
}

function isActive({ found, isUnknown }: Watch): boolean {
  return found.length > 0 || isUnknown;
}

function isExplained({ found, notice }: Watch, input: ReportInput): boolean {
  return found.length > 0 && (isQuiet(input.node, notice) || notice.isExpected?.(input) === true);
}

/** All nodes see a fault of the cluster, and the one with the lowest id notifies. A change of that node ends no alert. */
function isNotifier(input: ReportInput, { scope, since = oldestVersion }: Notice): boolean {
  const { cluster } = input.node;
  if (cluster === null || scope === 'node') return true;
  const { selfId, replica, disk, peers } = cluster;
  if (scope === 'view') return (replica.view?.leaderId ?? selfId) === selfId;
  const isHeard = (atMs: number | null): boolean => atMs !== null && input.nowMs - atMs < slotLifeMs;
  if (outageOf(input) !== null) return [...disk.slots].every(([nodeId, { atMs }]) => nodeId > selfId || !isHeard(atMs));
  const isTooOld = (nodeId: number): boolean => {
    const heartbeat = peers.get(nodeId)?.heartbeat;
    return heartbeat != null && protocolOf(heartbeat) < since;
  };
  return linkReports(cluster, input.nowMs).every(({ nodeId }) => nodeId >= selfId || isTooOld(nodeId));
}
