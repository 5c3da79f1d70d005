/** Turns the warnings that last into alerts, as their rows in status/warnings/table.ts say. */

import { slotLifeMs } from '../core/node/heartbeat-disk/exchange.js';
import { linkReports } from '../core/node/pulses.js';
import { oneLine } from '../resets/report.js';
import type { ReportInput } from '../status/input.js';
import { outageOf } from '../status/warnings/quorum.js';
import { lastingS, type Notice, type Occasion, type Row } from '../status/warnings/row.js';
import { type RowWarning, rows, warningsOf } from '../status/warnings/warnings.js';
import { type Account, type Alert, type Knowledge, maxLines } from './alerts.js';

/** The warnings of one row, as they were last found. */
interface Watch {
  readonly code: string;
  readonly row: Row;
  readonly notice: Notice;
  dueMs: number;
  found: readonly RowWarning[];
  /** It has had warnings, and this node cannot tell whether they have ended. */
  isUnknown: boolean;
  isMuted: boolean;
}

const longestGapMs = 60_000;

export class WarningAlerts {
  readonly #known: Knowledge;
  readonly #input: () => ReportInput;
  readonly #byEvent = new Map<string, Watch[]>();
  /** By event, the subjects that have been notified. A new one gets an alert of its own. */
  readonly #notified = new Map<string, Set<string>>();
  /** The events with an alert that has not been sent yet. */
  readonly #waiting = new Set<string>();
  #name = '';

  constructor(known: Knowledge, input: () => ReportInput) {
    this.#known = known;
    this.#input = input;
    for (const [code, row] of rows) {
      const { notify: notice } = row;
      if (typeof notice === 'string') continue;
      const watch = { code, row, notice, dueMs: 0, found: [], isUnknown: false, isMuted: false };
      this.#byEvent.set(notice.event ?? code, [...(this.#byEvent.get(notice.event ?? code) ?? []), watch]);
    }
  }

  /** Call this once a second. Returns the alerts that begin. @param onBug a row has thrown, and the others continue */
  look(name: string, onBug: (error: unknown) => void): Alert[] {
    const input = this.#input();
    this.#name = name;
    return [...this.#byEvent].flatMap(([event, watches]) => {
      // A fault may turn into another of the same event, which must not look like its end.
      const isOpen = watches.some(isActive);
      for (const watch of watches.some(({ dueMs }) => input.nowMs >= dueMs) ? watches : []) {
        try {
          this.#refresh(watch, input, isOpen);
        } catch (error) {
          watch.dueMs = input.nowMs + longestGapMs;
          onBug(error);
        }
      }
      if (!watches.some(isActive)) this.#notified.delete(event);
      const isNew = !this.#waiting.has(event) && this.#known.node.shutdown === null;
      return isNew && this.#fresh(event, watches).length > 0 ? this.#alert(event, watches) : [];
    });
  }

  #refresh(watch: Watch, input: ReportInput, isOpen: boolean): void {
    const { code, row, notice } = watch;
    const { afterS, scope } = notice;
    watch.dueMs = input.nowMs + (isOpen && afterS <= 60 ? 0 : Math.min(longestGapMs, afterS * 100));
    // The rare looks may be expensive, so only the node that would notify makes them.
    if (afterS >= lastingS && !isOpen && !isNotifier(input, scope)) return;
    const own = warningsOf(code, row, input).filter(({ node = this.#name }) => scope !== 'node' || node === this.#name);
    const found = own.filter(({ mutedUntilMs }) => mutedUntilMs === undefined);
    watch.isUnknown = own.length === 0 && isActive(watch) && notice.isUnknown?.(input) === true;
    watch.isMuted = own.length > found.length;
    watch.found = found;
  }

  /** Returns the rows that have a warning about something that has not been notified. */
  #fresh(event: string, watches: readonly Watch[]): Watch[] {
    const notified = this.#notified.get(event);
    const isFresh = ({ subjects }: RowWarning): boolean => !notified || subjects.some((each) => !notified.has(each));
    return watches.filter(({ found }) => found.some(isFresh));
  }

  #alert(event: string, watches: readonly Watch[]): Alert {
    const { scope, isIncident = false, ignoresDisarm = false } = watches[0]?.notice ?? {};
    let sent: { readonly notice: Notice; readonly account: Account; readonly occasion: Occasion } | null = null;
    this.#waiting.add(event);
    return {
      event,
      node: scope === 'cluster' ? null : this.#name,
      isLocal: true,
      isIncident,
      ignoresDisarm,
      begin: (ageMs) => {
        const { notice } = this.#fresh(event, watches).find((each) => ageMs >= each.notice.afterS * 1_000) ?? {};
        if (notice === undefined || !isNotifier(this.#input(), notice.scope)) return null;
        const found = watches.flatMap((each) => each.found);
        const subjects = [...new Set(found.flatMap((each) => each.subjects))];
        const occasion = { node: this.#name, subjects, status: this.#known.status };
        sent = { notice, occasion, account: this.#account(notice, occasion, found) };
        this.#notified.set(event, new Set([...(this.#notified.get(event) ?? []), ...subjects]));
        this.#waiting.delete(event);
        return sent.account;
      },
      isOver: () => {
        if (sent !== null) return !watches.some(isActive);
        const isOver = this.#fresh(event, watches).length === 0 && !watches.some(({ isUnknown }) => isUnknown);
        if (isOver) this.#waiting.delete(event);
        return isOver;
      },
      end: () => {
        const { codes = [], resources = [] } = sent?.account ?? {};
        const isMuted = watches.some((each) => each.isMuted);
        const solved = isMuted ? undefined : sent?.notice.solved?.(sent.occasion);
        const where = scope === 'cluster' ? '' : ` on ${this.#name}`;
        const title = solved ?? `The warning ${codes.join(', ')} ${isMuted ? 'was muted' : 'has cleared'}${where}`;
        return { title, more: '', codes, resources };
      },
    };
  }

  /** Forgets the alerts that have not been sent, because their follower has dropped them. */
  reset(): void {
    this.#waiting.clear();
  }

  #account({ title, effect, ageMs }: Notice, occasion: Occasion, found: readonly RowWarning[]): Account {
    const lines = [effect?.(occasion) ?? '', ...found.slice(0, maxLines).map(({ text }) => oneLine(text))];
    return {
      title: oneLine(title(occasion)),
      more: lines.filter((line) => line !== '').join('\n'),
      codes: [...new Set(found.map(({ code }) => code))],
      resources: occasion.subjects.filter((sid) => Object.hasOwn(this.#known.node.log.committed.services, sid)),
      ageMs: ageMs?.(this.#input()) ?? null,
    };
  }
}

function isActive({ found, isUnknown }: Watch): boolean {
  return found.length > 0 || isUnknown;
}

/** All nodes see a fault of the cluster, and the one with the lowest id notifies. A change of that node ends no alert. */
function isNotifier(input: ReportInput, scope: Notice['scope']): boolean {
  const { cluster } = input.node;
  if (cluster === null || scope === 'node') return true;
  const { selfId, replica, disk } = cluster;
  if (scope === 'view') return (replica.view?.leaderId ?? selfId) === selfId;
  const isHeard = (atMs: number | null): boolean => atMs !== null && input.nowMs - atMs < slotLifeMs;
  if (outageOf(input) !== null) return [...disk.slots].every(([nodeId, { atMs }]) => nodeId > selfId || !isHeard(atMs));
  // Older agents do not send these notifications, and do not report on large packets either.
  return linkReports(cluster, input.nowMs).every(({ nodeId, large }) => nodeId >= selfId || large === undefined);
}
