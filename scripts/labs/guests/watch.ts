/**
 * Records which node runs which guest, seen from outside. While a guest runs, it writes a line with its own name to the disk of its node
 * every second. Neither Holdfast nor libvirt nor systemd is asked, so it does not matter if they hang.
 */

import { closeSync, existsSync, fstatSync, openSync, readSync } from 'node:fs';
import { overlaps } from '../runner/double-runs.js';
import type { GuestLab } from './lab.js';

/** One run of a guest on one node. A VM keeps its name across a live migration. */
interface Run {
  readonly name: string;
  readonly node: number;
  readonly fromMs: number;
  toMs: number;
}

const pollIntervalMs = 250;
/** A busy host delays the lines of an emulated VM by this time. */
const lateMs = 4_000;
const line = /^beat ([0-9a-f-]{36})\r?$/gm;

export class GuestWatch {
  readonly runs: Run[] = [];
  readonly #lab: GuestLab;
  readonly #file: string;
  readonly #offsets = new Map<number, number>();
  readonly #timer: NodeJS.Timeout;

  /** `file` is where the guest writes on its node. */
  constructor(lab: GuestLab, file: string) {
    this.#lab = lab;
    this.#file = file;
    this.#timer = setInterval(() => this.#look(), pollIntervalMs);
  }

  end(): void {
    clearInterval(this.#timer);
  }

  /** The current runs. */
  now(): Run[] {
    return this.runs.filter(({ toMs }) => performance.now() - toMs < lateMs);
  }

  doubleRuns(): string[] {
    return overlaps(
      this.runs.map((run) => ({ ...run, node: `node${run.node}` })),
      lateMs,
    );
  }

  #look(): void {
    for (const node of this.#lab.machines) {
      const names = [...this.#news(node).matchAll(line)].map(([, name = '']) => name);
      for (const name of new Set(names)) {
        const last = this.runs.findLast((run) => run.node === node);
        const nowMs = performance.now();
        // After a pause, it has come back from another node.
        if (last?.name === name && nowMs - last.toMs < lateMs) last.toMs = nowMs;
        else this.runs.push({ name, node, fromMs: nowMs, toMs: nowMs });
      }
    }
  }

  /** Returns what was appended to the file since the last poll. libvirt begins a new one at each start. */
  #news(node: number): string {
    const path = this.#lab.path(node, `disk${this.#file}`);
    if (!existsSync(path)) return '';
    const file = openSync(path, 'r');
    const { size } = fstatSync(file);
    const known = this.#offsets.get(node) ?? 0;
    const from = known > size ? 0 : known;
    const bytes = Buffer.alloc(size - from);
    readSync(file, bytes, 0, bytes.length, from);
    closeSync(file);
    const text = bytes.toString('latin1');
    // The last line may not be complete.
    const length = text.lastIndexOf('\n') + 1;
    this.#offsets.set(node, from + length);
    return text.slice(0, length);
  }
}
