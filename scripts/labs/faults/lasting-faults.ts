/**
 * Faults that last for a while, mostly of the network or of corosync, which a cluster has to ride out. To add one, add
 * a row to `lastingFaults`.
 */

import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Lab } from '../cluster/lab.js';
import { root } from '../command.js';
import type { Episode } from './verdict.js';

export type Verb = readonly [string, ...(string | number)[]];

export interface LastingFault {
  readonly name: string;
  /** Explains the fault in the table at the end. */
  readonly note: string;
  /** The number of nodes that it strikes in a cluster of this size. */
  readonly strikes: (size: number) => number;
  /** The nodes that may be lost: at most one of each group. By default the first that was struck. */
  readonly mayLose?: (nodes: readonly number[]) => readonly (readonly number[])[];
  /** The verbs of `scripts/lab` that cause it, and those that end it. */
  readonly begin: (nodes: readonly number[]) => readonly Verb[];
  readonly end: (nodes: readonly number[]) => readonly Verb[];
  /** The fault comes and goes: it lasts for `onMs`, then it is away for `offMs`. */
  readonly repeats?: { readonly onMs: number; readonly offMs: number };
  /** The services of the lost node run elsewhere before the fault ends. */
  readonly isTakenOver?: true;
  /** The first node stops its resources, which run elsewhere then. It is not reset. */
  readonly handsOver?: true;
  /** The nodes share a heartbeat disk. */
  readonly hasPulseDisk?: true;
  /** Default 85 s, which is twice the lease. */
  readonly lastsMs?: number;
}

/** Has the switch forward packets up to this size, see `scripts/labs/cluster/switch`. */
const forward = (nodes: readonly number[], bytes: number): Verb => [
  'client',
  join(root, 'scripts/labs/cluster/switch'),
  ...nodes,
  bytes,
];
const cards = (nodes: readonly number[], bytes: number): Verb[] =>
  nodes.map((node) => ['in', node, 'ip', 'link', 'set', 'eth0', 'mtu', bytes]);
const pause = (seconds: number): Verb => ['client', 'sleep', seconds];

/**
 * The MTU changes somewhere, and then the first node loses its power. Corosync has found out what passed before, which it does
 * every 30 s, and the agents have had time to see what passes now.
 */
function mtuFault(
  name: string,
  note: string,
  before: (nodes: readonly number[]) => readonly Verb[],
  change: (nodes: readonly number[]) => readonly Verb[],
) {
  return {
    name,
    note: `${note}; then a node loses its power`,
    strikes: (size) => size,
    begin: (nodes) => [...before(nodes), pause(35), ...change(nodes), pause(20), ['power-off', nodes[0] ?? 0]],
    end: (nodes) => [['heal'], ...cards(nodes.slice(1), 1_500), ['boot', nodes[0] ?? 0]],
    isTakenOver: true,
  } as const satisfies LastingFault;
}

const mtuFaults = [
  mtuFault(
    'switch-shrinks',
    'all NICs have an MTU of 9000, and the switch forwards only 1500 bytes from now on',
    (nodes) => [forward(nodes, 9_000), ...cards(nodes, 9_000)],
    (nodes) => [forward(nodes, 1_500)],
  ),
  mtuFault(
    'switch-grows',
    'all NICs have an MTU of 9000, and the switch forwards that, too, from now on',
    (nodes) => cards(nodes, 9_000),
    (nodes) => [forward(nodes, 9_000)],
  ),
  mtuFault(
    'card-shrinks',
    'one card has an MTU of 1500 from now on, and all others have 9000',
    (nodes) => [forward(nodes, 9_000), ...cards(nodes, 9_000)],
    (nodes) => cards(nodes.slice(1, 2), 1_500),
  ),
  mtuFault(
    'card-grows',
    'one card has an MTU of 9000 from now on, and the switch forwards only 1500 bytes',
    () => [],
    (nodes) => cards(nodes.slice(1, 2), 9_000),
  ),
];

/** Faults that all nodes but the faulty one must survive, each tried in clusters of three to five nodes. */
export const lastingFaults = [
  {
    name: 'missing-link',
    note: 'two nodes cannot reach each other',
    strikes: () => 2,
    mayLose: (nodes) => [nodes],
    begin: (nodes) => [['unlink', ...linksOf(nodes)]],
    end: (nodes) => [['link', ...linksOf(nodes)]],
  },
  {
    name: 'two-missing-links',
    note: 'of one node; in a cluster of five, of two pairs of nodes',
    strikes: (size) => (size >= 5 ? 4 : 3),
    mayLose: (nodes) => (nodes.length === 4 ? [nodes.slice(0, 2), nodes.slice(2)] : [nodes.slice(0, 1)]),
    begin: (nodes) => [['unlink', ...linksOf(nodes)]],
    end: (nodes) => [['link', ...linksOf(nodes)]],
  },
  {
    name: 'flapping-link',
    note: 'a link between two nodes fails for 8 s every 14 s',
    strikes: () => 2,
    mayLose: (nodes) => [nodes],
    begin: (nodes) => [['unlink', ...linksOf(nodes)]],
    end: (nodes) => [['link', ...linksOf(nodes)]],
    repeats: { onMs: 8_000, offMs: 6_000 },
  },
  {
    name: 'lossy-node',
    note: 'the node loses 30 % of what it sends and receives',
    strikes: () => 1,
    begin: ([node = 0]) => [['lose', node, 30]],
    end: ([node = 0]) => [['lose', node, 0]],
  },
  {
    name: 'only-sends',
    note: 'the node receives nothing',
    strikes: () => 1,
    begin: ([node = 0]) => [['cut', node, 'in']],
    end: ([node = 0]) => [['uncut', node]],
  },
  {
    name: 'only-receives',
    note: 'nothing that the node sends arrives',
    strikes: () => 1,
    begin: ([node = 0]) => [['cut', node, 'out']],
    end: ([node = 0]) => [['uncut', node]],
  },
  {
    name: 'corosync-stalls',
    note: 'corosync gets SIGSTOP for 5 s every 11 s',
    strikes: () => 1,
    begin: ([node = 0]) => [['pause', node]],
    end: ([node = 0]) => [['resume', node]],
    repeats: { onMs: 5_000, offMs: 6_000 },
  },
  {
    name: 'corosync-restarts',
    note: 'corosync is restarted on one node after the other; no node may be lost',
    strikes: (size) => size,
    mayLose: () => [],
    begin: (nodes) => nodes.flatMap((node): Verb[] => [['stop', node], ['start', node], ['wait']]),
    end: () => [],
  },
  ...mtuFaults,
] as const satisfies readonly LastingFault[];

/** Strikes all nodes, so that there is no room for another fault. */
const concernsAll = (lasting: LastingFault): boolean => lasting.strikes(5) === 5;

/** Further faults for a storm. They have longer tests of their own in `faults.ts`. */
export const stormFaults = [
  ...lastingFaults.filter((lasting) => !concernsAll(lasting)),
  {
    name: 'power-off',
    note: 'the node loses its power',
    strikes: () => 1,
    begin: ([node = 0]) => [['power-off', node]],
    end: () => [],
  },
  {
    name: 'cut-off',
    note: 'the node neither receives nor sends',
    strikes: () => 1,
    begin: ([node = 0]) => [['cut', node]],
    end: ([node = 0]) => [['uncut', node]],
  },
  {
    name: 'corosync-restarted',
    note: 'the node may not be lost',
    strikes: () => 1,
    mayLose: () => [],
    begin: ([node = 0]) => [
      ['stop', node],
      ['start', node],
    ],
    end: () => [],
  },
  {
    name: 'corosync-killed',
    note: 'SIGKILL, not restarted',
    strikes: () => 1,
    begin: ([node = 0]) => [['kill', node]],
    end: ([node = 0]) => [['start', node]],
  },
  {
    name: 'corosync-stopped',
    note: 'SIGSTOP',
    strikes: () => 1,
    begin: ([node = 0]) => [['pause', node]],
    end: ([node = 0]) => [['resume', node]],
  },
  {
    name: 'agent-restarted',
    note: 'SIGKILL, restarted after 300 ms; the node may not be lost',
    strikes: () => 1,
    mayLose: () => [],
    begin: ([node = 0]) => [['agent-kill', node]],
    end: () => [],
  },
  {
    name: 'agent-killed',
    note: 'SIGKILL, not restarted',
    strikes: () => 1,
    begin: ([node = 0]) => [
      ['agent-hold', node],
      ['agent-kill', node],
    ],
    end: ([node = 0]) => [['agent-unhold', node]],
  },
  {
    name: 'agent-stopped',
    note: 'SIGSTOP, which also stops the watchdog keeper',
    strikes: () => 1,
    begin: ([node = 0]) => [['agent-pause', node]],
    end: ([node = 0]) => [['agent-resume', node]],
  },
  {
    name: 'disk-full',
    note: 'the disk with the state of the agent; the node may not be lost',
    strikes: () => 1,
    mayLose: () => [],
    begin: ([node = 0]) => [['disk', node, 'full']],
    end: ([node = 0]) => [['disk', node, 'free']],
  },
  {
    name: 'watchdog-hangs',
    note: 'the watchdog answers nothing for 2 s every 8 s; the node may not be lost',
    strikes: () => 1,
    mayLose: () => [],
    begin: ([node = 0]) => [['emulator', node, 'pause']],
    end: ([node = 0]) => [['emulator', node, 'resume']],
    repeats: { onMs: 2_000, offMs: 6_000 },
  },
] as const satisfies readonly LastingFault[];

/** Three nodes: the links of the first to the others. Two or four nodes: the links between neighbours in the list. */
function linksOf([a = 0, b = 0, c, d]: readonly number[]): string[] {
  const first = `${a} ${b}`;
  if (c === undefined) return [first];
  return [first, d === undefined ? `${a} ${c}` : `${c} ${d}`];
}

/** One case of a fault. */
export class Strike implements Episode {
  readonly mayLose: Episode['mayLose'];
  fromMs = Number.POSITIVE_INFINITY;
  overMs = Number.POSITIVE_INFINITY;
  #isEnding = false;
  #done: Promise<void> = Promise.resolve();

  constructor(
    readonly lab: Lab,
    readonly lasting: LastingFault,
    readonly nodes: readonly number[],
    readonly nowMs: () => number,
  ) {
    this.mayLose = lasting.mayLose?.(nodes) ?? [nodes.slice(0, 1)];
  }

  get title(): string {
    return `${this.lasting.name} ${this.nodes.map((node) => `node${node}`).join(' ')}`;
  }

  async begin(): Promise<void> {
    this.fromMs = this.nowMs();
    for (const verb of this.lasting.begin(this.nodes)) await this.lab.run(...verb);
    const { repeats } = this.lasting;
    if (repeats !== undefined) this.#done = this.#repeat(repeats);
  }

  async end(): Promise<void> {
    this.#isEnding = true;
    await this.#done;
    await this.#run('end');
  }

  /** Verbs may fail now, because the node may be off, or may have booted since the fault began. */
  async #run(part: 'begin' | 'end'): Promise<void> {
    for (const verb of this.lasting[part](this.nodes)) await this.lab.try(...verb);
  }

  async #repeat({ onMs, offMs }: NonNullable<LastingFault['repeats']>): Promise<void> {
    for (;;) {
      await this.#pause(onMs);
      if (this.#isEnding) return;
      await this.#run('end');
      await this.#pause(offMs);
      if (this.#isEnding) return;
      await this.#run('begin');
    }
  }

  async #pause(ms: number): Promise<void> {
    for (const endMs = performance.now() + ms; performance.now() < endMs && !this.#isEnding; ) await sleep(100);
  }
}
