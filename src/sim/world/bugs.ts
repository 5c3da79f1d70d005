/** Exceptions that are planted in the agents of a node. They survive restarts and reboots, as a real bug does. */

import type { LocalNode } from '../../core/node/local-node.js';
import type { BugPart, Failpoint } from '../../core/protocol/bugs.js';
import { trapReads } from './traps.js';

export const plantedName = 'PlantedBug';

export interface PlantedBug {
  readonly part: BugPart;
  /** Absent: every subject. */
  readonly subject?: string;
  /** It throws only this often. Absent: until it is removed. */
  readonly times?: number;
}

/** The parts that lie inside a step of the core. For a trap, each ends at the next failpoint. */
export const trappedParts = ['core', 'lrm', 'manager', 'command', 'fence-devices'] as const satisfies BugPart[];

/** A single exception in the middle of a part. It waits for work that gets as far as this many reads of the state. */
export interface Trap {
  readonly part: (typeof trappedParts)[number];
  readonly reads: number;
}

export class PlantedBugs {
  readonly #planted = new Map<BugPart, { readonly subject: string | undefined; left: number }>();
  #trap: Trap | null = null;
  #trapped: LocalNode | null = null;
  /** 0 outside the part that has the trap. */
  #readsLeft = 0;
  #isInStep = false;

  plant({ part, subject, times = Number.POSITIVE_INFINITY }: PlantedBug): void {
    this.#planted.set(part, { subject, left: times });
  }

  /** Like a bug that throws once, but only an agent that runs now can hit it. */
  setTrap(node: LocalNode, trap: Trap): void {
    this.#trap = trap;
    if (this.#trapped !== node) trapReads(node, () => this.#onRead());
    this.#trapped = node;
  }

  #onRead(): void {
    if (this.#readsLeft === 0 || --this.#readsLeft > 0) return;
    this.#trap = null;
    throw plantedError;
  }

  has(part: BugPart): boolean {
    return this.#planted.has(part);
  }

  get isEmpty(): boolean {
    return this.#planted.size === 0 && this.#trap === null;
  }

  clear(): void {
    this.#planted.clear();
    this.#trap = null;
  }

  readonly failpoint: Failpoint = (part, subject) => {
    // Each step of the core lies between these two. Outside it, the simulator reads the state too.
    if (part === 'agent' || subject === 'double runs') this.#isInStep = part === 'agent';
    this.#readsLeft = this.#isInStep && this.#trap?.part === part ? this.#trap.reads : 0;
    const bug = this.#planted.size === 0 ? undefined : this.#planted.get(part);
    if (bug === undefined || (bug.subject ?? subject) !== subject) return;
    if (--bug.left <= 0) this.#planted.delete(part);
    if (part === 'agent') this.#isInStep = false;
    throw plantedError;
  };
}

/** One instance, because a stack trace for each of thousands of exceptions would dominate a run. */
export const plantedError = Object.assign(new Error('planted'), { name: plantedName });
