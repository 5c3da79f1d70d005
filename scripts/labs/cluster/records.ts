/**
 * The events in a lab cluster, read from files that no agent writes: the watchdog emulators' logs, the resources' own
 * records and the visitor's. All instants are CLOCK_BOOTTIME in milliseconds.
 */

import assert from 'node:assert/strict';
import { closeSync, existsSync, fstatSync, openSync, readSync, statSync } from 'node:fs';
import { overlaps } from '../runner/double-runs.js';

/** The JSON lines that are appended to a file after this object was made. The file need not exist yet. */
export class LogTail<T> {
  readonly #path: string;
  readonly #records: T[] = [];
  #offset: number;
  #rest = '';

  constructor(path: string) {
    this.#path = path;
    this.#offset = existsSync(path) ? statSync(path).size : 0;
  }

  /** Returns all records so far; the same array each time. */
  records(): readonly T[] {
    if (!existsSync(this.#path)) return this.#records;
    const file = openSync(this.#path, 'r');
    const bytes = Buffer.alloc(Math.max(0, fstatSync(file).size - this.#offset));
    this.#offset += readSync(file, bytes, 0, bytes.length, this.#offset);
    closeSync(file);
    const lines = (this.#rest + bytes.toString('latin1')).split('\n');
    this.#rest = lines.pop() ?? '';
    for (const line of lines) if (line.startsWith('{')) this.#records.push(JSON.parse(line));
    return this.#records;
  }
}

// --- watchdogs

export interface WatchdogEvent {
  readonly bootMs: number;
  readonly event: string;
  /** On `killed` and `no-reboot`. */
  readonly cause?: string;
  /** Whether the watchdog counts. */
  readonly active?: boolean;
  readonly wasActive?: boolean;
  /** On `settimeout`. */
  readonly timeoutS?: number;
  /** The errno that the agent got. */
  readonly error?: number;
}

export interface Reset {
  readonly atMs: number;
  readonly lastPetMs: number | null;
}

/** Kernel drivers also pet when a timeout is set, on a close without the magic character, and on the first open. */
function isPet({ event, active, wasActive, error }: WatchdogEvent): boolean {
  if (event === 'pet') return active === true;
  if (event === 'open') return active === true && wasActive !== true;
  return event === 'release-pet' || (event === 'settimeout' && error === 0);
}

/** The least time that a counting watchdog had left when it was petted or released; infinite if it never counted. */
export function leastMarginMs(events: readonly WatchdogEvent[]): number {
  let leastMs = Number.POSITIVE_INFINITY;
  let timeoutMs = Number.POSITIVE_INFINITY;
  let expiresMs = Number.POSITIVE_INFINITY;
  for (const each of events) {
    const ends = ['magic-close', 'expired', 'machine-gone'].includes(each.event);
    if (!ends && !isPet(each)) continue;
    leastMs = Math.min(leastMs, expiresMs - each.bootMs);
    if (each.timeoutS !== undefined) timeoutMs = each.timeoutS * 1_000;
    expiresMs = ends ? Number.POSITIVE_INFINITY : each.bootMs + timeoutMs;
  }
  return leastMs;
}

/** The watchdog of one node, by its emulator's log. */
export class WatchdogRecord {
  readonly #log: LogTail<WatchdogEvent>;

  constructor(path: string) {
    this.#log = new LogTail(path);
  }

  /** The first reset after `sinceMs`, or null. */
  resetAfter(sinceMs: number): Reset | null {
    return this.#first('killed', sinceMs);
  }

  /** The first reset after `sinceMs` that the emulator withheld because it was told `no-reboot on`, or null. */
  resetWithheldAfter(sinceMs: number): Reset | null {
    return this.#first('no-reboot', sinceMs);
  }

  resetsBetween(fromMs: number, toMs: number): number {
    return this.resetTimes().filter((atMs) => atMs > fromMs && atMs < toMs).length;
  }

  /** When it has reset the node since this record began. */
  resetTimes(): number[] {
    const resets = this.#log.records().filter(({ event }) => event === 'killed');
    return resets.map(({ bootMs }) => bootMs);
  }

  petsBetween(fromMs: number, toMs: number): number {
    return this.#between(fromMs, toMs).filter(isPet).length;
  }

  /** Returns the time at which the agent asked for a reset after `sinceMs`, or null. */
  resetRequestedAfter(sinceMs: number): number | null {
    const isRequest = ({ event, bootMs }: WatchdogEvent) => event === 'reset-requested' && bootMs > sinceMs;
    return this.#log.records().find(isRequest)?.bootMs ?? null;
  }

  /** The longest time between two pets; 0 if there were fewer than two. */
  longestPetGapMs(): number {
    const pets = this.#log.records().filter(isPet);
    return pets.slice(1).reduce((longest, pet, i) => Math.max(longest, pet.bootMs - (pets[i]?.bootMs ?? 0)), 0);
  }

  /** Needs a record that began before the agent set the timeout. */
  leastMarginMs(): number {
    return leastMarginMs(this.#log.records());
  }

  /** Whether the last agent that opened the watchdog released it, so that it no longer counts. */
  isReleased(): boolean {
    const ends = ['open', 'release-pet', 'magic-close', 'killed'];
    const last = this.#log.records().findLast(({ event }) => ends.includes(event));
    return last === undefined || last.event === 'magic-close';
  }

  #first(event: string, sinceMs: number): Reset | null {
    const found = this.#log.records().find((each) => each.event === event && each.bootMs > sinceMs);
    if (found === undefined) return null;
    const pet = this.#log.records().findLast((each) => isPet(each) && each.bootMs < found.bootMs);
    return { atMs: found.bootMs, lastPetMs: pet?.bootMs ?? null };
  }

  #between(fromMs: number, toMs: number): WatchdogEvent[] {
    return this.#log.records().filter(({ bootMs }) => bootMs > fromMs && bootMs < toMs);
  }
}

/** The watchdogs of all nodes, from now on. */
export class Watchdogs {
  readonly #records: readonly WatchdogRecord[];

  constructor(lab: { readonly machines: readonly number[]; path(node: number, name: string): string }) {
    this.#records = lab.machines.map((node) => new WatchdogRecord(lab.path(node, 'emulator.log')));
  }

  of(node: number): WatchdogRecord {
    return this.#records[node - 1] ?? assert.fail(`there is no node ${node}`);
  }

  /** The oldest comes first. */
  resets(): { node: number; atMs: number }[] {
    const all = this.#records.flatMap((record, i) => record.resetTimes().map((atMs) => ({ node: i + 1, atMs })));
    return all.sort((a, b) => a.atMs - b.atMs);
  }
}

// --- resources

/** Written by ocf:holdfast:exclusive and ocf:holdfast:web about themselves. */
interface Sign {
  readonly bootMs: number;
  /** `refused`: it was started while another process held the lock, so it would have run twice. */
  readonly event: 'start' | 'alive' | 'stop' | 'refused';
  readonly node: string;
  readonly pid: number;
  readonly instance: string;
}

/** One process of a resource, from its first to its last sign of life. */
export interface Instance {
  readonly instance: string;
  readonly node: string;
  readonly pid: number;
  readonly fromMs: number;
  readonly toMs: number;
  readonly stopped: boolean;
}

/** The signs of life come every 20 or 100 ms. A resource that gave none for this long does not run. */
const aliveMs = 1_500;

/** One resource, by the record that its processes write. */
export class ResourceRecord {
  readonly #log: LogTail<Sign>;
  readonly #instances = new Map<string, Instance>();
  readonly #refused: string[] = [];
  #read = 0;

  constructor(path: string) {
    this.#log = new LogTail(path);
  }

  /** All its processes in the order of their starts. */
  instances(): Instance[] {
    const signs = this.#log.records();
    for (const sign of signs.slice(this.#read)) this.#take(sign);
    this.#read = signs.length;
    return [...this.#instances.values()].sort((a, b) => a.fromMs - b.fromMs);
  }

  /** The process that runs now, or null. */
  running(nowMs: number): Instance | null {
    const last = this.instances().at(-1);
    return last === undefined || last.stopped || nowMs - last.toMs > aliveMs ? null : last;
  }

  /** One sentence for each time that the resource ran twice at once, or was about to. */
  doubleRuns(): string[] {
    const found = overlaps(this.instances());
    return [...this.#refused, ...found];
  }

  /** The longest time within these limits in which it ran nowhere. */
  longestGapMs(fromMs: number, toMs: number): number {
    const there = this.instances().filter((each) => each.toMs >= fromMs && each.fromMs <= toMs);
    if (there[0] === undefined) return toMs - fromMs;
    const gaps = there.slice(1).map((later, i) => later.fromMs - (there[i]?.toMs ?? 0));
    return Math.max(0, there[0].fromMs - fromMs, ...gaps);
  }

  #take({ event, instance, node, pid, bootMs }: Sign): void {
    if (event === 'refused') {
      this.#refused.push(`started on ${node} at ${bootMs} while it ran elsewhere`);
      return;
    }
    const known = this.#instances.get(instance) ?? {
      instance,
      node,
      pid,
      fromMs: bootMs,
      toMs: bootMs,
      stopped: false,
    };
    const stopped = known.stopped || event === 'stop';
    this.#instances.set(instance, { ...known, toMs: Math.max(known.toMs, bootMs), stopped });
  }
}

// --- the visitor

/** One request of `visitor.ts`. */
export interface Visit {
  readonly sentMs: number;
  readonly doneMs: number;
  /** The node that answered; missing if there was no answer. */
  readonly node?: string;
  readonly error?: string;
}
