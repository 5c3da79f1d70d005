/** Watches from the host on which nodes something runs. No program of a node is asked. */

import { readdirSync, readFileSync } from 'node:fs';
import { basename } from 'node:path';
import type { GuestLab } from '../lab.js';

const pollMs = 200;

export class Sightings {
  /** By mark, the nodes on which it has been seen since `forget`. */
  readonly seen = new Map<string, Set<number>>();
  /** The marks that have been on two nodes at once. */
  readonly doubles = new Set<string>();
  readonly #lab: GuestLab;
  readonly #marks: RegExp | ((text: string) => string[]);
  readonly #timer: NodeJS.Timeout;

  /** @param marks finds them in command lines and mount tables. A pattern has to be global */
  constructor(lab: GuestLab, marks: RegExp | ((text: string) => string[])) {
    this.#lab = lab;
    this.#marks = marks;
    this.#timer = setInterval(() => this.look(), pollMs);
  }

  end(): void {
    clearInterval(this.#timer);
  }

  forget(): void {
    this.seen.clear();
  }

  nodesOf(mark: string): number[] {
    return [...(this.look().get(mark) ?? [])].sort();
  }

  look(): ReadonlyMap<string, ReadonlySet<number>> {
    const now = new Map<string, Set<number>>();
    for (const [mark, node] of [...this.#processes(), ...this.#mounts()])
      for (const each of [now, this.seen]) each.set(mark, (each.get(mark) ?? new Set()).add(node));
    for (const [mark, nodes] of now) if (nodes.size > 1) this.doubles.add(mark);
    return now;
  }

  #processes(): (readonly [string, number])[] {
    const ofNode = new RegExp(`/${basename(this.#lab.dir)}/node(\\d+)/`);
    return readdirSync('/proc').flatMap((pid) => {
      const marks = /^\d+$/.test(pid) ? this.#marksIn(`/proc/${pid}/cmdline`) : [];
      const [, node] = (marks.length > 0 && ofNode.exec(read(`/proc/${pid}/cgroup`))) || [];
      return node === undefined ? [] : marks.map((mark) => [mark, Number(node)] as const);
    });
  }

  #mounts(): (readonly [string, number])[] {
    return this.#lab.machines.flatMap((node) => {
      const pid = read(this.#lab.path(node, 'machine.pid')).trim();
      return pid === '' ? [] : this.#marksIn(`/proc/${pid}/mounts`).map((mark) => [mark, node] as const);
    });
  }

  #marksIn(file: string): string[] {
    if (typeof this.#marks === 'function') return this.#marks(read(file));
    return [...read(file).matchAll(this.#marks)].map(([all, ...groups]) => groups.find(Boolean) ?? all);
  }
}

/** A process may end at any time. */
function read(file: string): string {
  try {
    return readFileSync(file, 'latin1');
  } catch {
    return '';
  }
}
