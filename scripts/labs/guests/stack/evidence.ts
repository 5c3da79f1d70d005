/**
 * What happened to the stack, found out without asking Holdfast: from each node's mount table and addresses, and from
 * PostgreSQL's log. All instants are wall-clock time, which the nodes share with this host.
 */

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { GuestLab } from '../lab.js';
import { logFile, mountPoint, serviceAddress } from './database.js';

const pollMs = 25;

/** Something that happened on a node between two instants. They are the same for a line of the log. */
export interface Fact {
  readonly node: number;
  readonly what: string;
  readonly fromMs: number;
  readonly toMs: number;
}

/** `file` is below /proc/PID of a node's systemd, and contains `text` while the node has the part. */
const parts = [
  { file: 'mounts', text: ` ${mountPoint} `, added: 'mounted', removed: 'unmounted' },
  { file: 'net/fib_trie', text: `-- ${serviceAddress}\n`, added: 'address added', removed: 'address removed' },
] as const;

const logLines = [
  ['received fast shutdown request', 'database stopping'],
  ['LOG:  shutting down', 'shutdown checkpoint'],
  ['database system is shut down', 'database stopped'],
  ['received immediate shutdown request', 'database aborted'],
  ['abnormal database system shutdown', 'database aborted'],
  ['starting PostgreSQL', 'database starting'],
  // These two report the state in pg_control.
  ['database system was shut down at', 'data found clean'],
  ['automatic recovery in progress', 'crash recovery'],
  ['ready to accept connections', 'database ready'],
] as const;

type What = (typeof parts)[number]['added' | 'removed'] | (typeof logLines)[number][1];
export type Expected = readonly (readonly [node: number, what: What])[];

export function cleanStop(node: number): Expected {
  const order = [
    'database stopping',
    'shutdown checkpoint',
    'database stopped',
    'address removed',
    'unmounted',
  ] as const;
  return order.map((what) => [node, what]);
}

export function start(node: number, data: 'data found clean' | 'crash recovery'): Expected {
  const order = ['mounted', 'address added', 'database starting', data, 'database ready'] as const;
  return order.map((what) => [node, what]);
}

export class Evidence {
  readonly #lab: GuestLab;
  readonly #changes: Fact[] = [];
  /** The last poll of each part on each node. */
  readonly #seen = new Map<string, { readonly isThere: boolean; readonly atMs: number }>();
  readonly #timer = setInterval(() => this.#poll(), pollMs);

  constructor(lab: GuestLab) {
    this.#lab = lab;
    this.#poll();
  }

  end(): void {
    clearInterval(this.#timer);
  }

  since(sinceMs: number): Fact[] {
    this.#poll();
    const all = [...this.#changes, ...this.#lab.machines.flatMap((node) => this.#logged(node))];
    return all.filter(({ toMs }) => toMs >= sinceMs).sort((a, b) => a.toMs - b.toMs);
  }

  #poll(): void {
    for (const node of this.#lab.machines) {
      for (const { file, text, added, removed } of parts) {
        const key = `${node} ${file}`;
        const last = this.#seen.get(key);
        const atMs = Date.now();
        const content = this.#read(node, file);
        // A node that is off has removed nothing, so a part that is lost with its node leaves no fact.
        if (content === null) this.#seen.delete(key);
        if (content === null) continue;
        const isThere = content.includes(text);
        if (isThere !== (last?.isThere ?? false)) {
          this.#changes.push({ node, what: isThere ? added : removed, fromMs: last?.atMs ?? atMs, toMs: Date.now() });
        }
        this.#seen.set(key, { isThere, atMs });
      }
    }
  }

  #read(node: number, file: string): string | null {
    try {
      return readFileSync(join('/proc', String(this.#lab.pid(node)), file), 'utf8');
    } catch {
      return null; // the node is off
    }
  }

  #logged(node: number): Fact[] {
    const path = this.#lab.path(node, join('disk', logFile));
    const lines = existsSync(path) ? readFileSync(path, 'utf8').split('\n') : [];
    return lines.flatMap((line) => {
      const what = logLines.find(([text]) => line.includes(text))?.[1];
      const atMs = Math.round(Number.parseFloat(line) * 1_000);
      return what === undefined ? [] : [{ node, what, fromMs: atMs, toMs: atMs }];
    });
  }
}

/** Returns how the facts differ from exactly the expected ones in that order; null if they do not. */
export function deviation(facts: readonly Fact[], expected: Expected): string | null {
  const name = ({ node, what }: Pick<Fact, 'node' | 'what'>) => `'${what}' on node${node}`;
  const matched: Fact[] = [];
  for (const [node, what] of expected) {
    const fact = facts.find((each) => each.node === node && each.what === what);
    if (fact === undefined) return `${name({ node, what })} is missing`;
    const overtaken = matched.find(({ fromMs }) => fact.toMs < fromMs);
    if (overtaken !== undefined) return `${name(fact)} came before ${name(overtaken)}`;
    matched.push(fact);
  }
  const extra = facts.find((fact) => !matched.includes(fact));
  return extra === undefined ? null : `${name(extra)} was not expected`;
}

export function timeline(facts: readonly Fact[], sinceMs: number): string {
  const seconds = (atMs: number) => ((atMs - sinceMs) / 1_000).toFixed(2).padStart(8);
  return facts.map(({ node, what, toMs }) => `${seconds(toMs)} s  node${node}  ${what}`).join('\n');
}
