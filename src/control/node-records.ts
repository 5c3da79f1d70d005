/** Lets any node answer with what only one node has recorded: its resets, its history and its failed starts. */

import type { FailedStart } from '../agent/failed-starts.js';
import { HoldfastError } from '../core/errors.js';
import type { NodeRecordKind } from '../core/protocol/messages.js';
import type { ResetsReport } from '../resets/report.js';
import type { AgentEvent, Warning } from '../status/report.js';
import { hostLimits } from '../wire/codec.js';
import type { HostAccess } from './changes/planned-change.js';
import type { ControlledAgent } from './controlled-agent.js';
import { knownNode } from './known-nodes.js';

/** The latest thousand events. They are kept until the agent exits. */
export interface History {
  /** Identifies the agent's process. A new process restarts the event numbers. */
  readonly agent: string;
  /** Oldest first. */
  readonly events: readonly AgentEvent[];
}

export interface Recorded {
  readonly resets: ResetsReport;
  readonly history: History;
  readonly 'failed-starts': readonly FailedStart[];
  /** Also the muted ones, and those of the health check. */
  readonly warnings: readonly Warning[];
}

export interface FailedStarts {
  /** Newest first. */
  readonly failedStarts: readonly (FailedStart & { readonly node: string })[];
  /** The nodes whose failed starts are missing, each with the reason. */
  readonly unknown: Unasked;
}

export interface ClusterWarnings {
  readonly warnings: readonly (Warning & { readonly reportedBy: string })[];
  /** The nodes whose warnings are missing, each with the reason. */
  readonly unknown: Unasked;
}

type Unasked = readonly { readonly node: string; readonly reason: string }[];

type Readers = { readonly [Kind in NodeRecordKind]: () => Recorded[Kind] };

export class NodeRecords {
  readonly #agent: ControlledAgent;
  readonly #hosts: HostAccess;
  readonly #own: Readers;

  constructor(agent: ControlledAgent, hosts: HostAccess, own: Readers) {
    this.#agent = agent;
    this.#hosts = hosts;
    this.#own = own;
  }

  /** Rejects with HF_NOT_FOUND, or with HF_CONFLICT if the node does not answer. */
  async of<Kind extends NodeRecordKind>(given: string, record: Kind): Promise<Recorded[Kind]> {
    const { nodeId, name } = knownNode(this.#agent.node.log.committed, given);
    if (nodeId === this.#agent.node.cluster?.selfId) return this.#own[record]();
    const [{ answer = null } = {}] = await this.#hosts.forward({ kind: 'record', node: name, record });
    // The other agent has built it with the same code as this one would.
    if (answer !== null && !(answer instanceof HoldfastError)) return answer as Recorded[Kind];
    throw new HoldfastError('HF_CONFLICT', `${name} cannot be asked, because ${whySilent(answer)}`);
  }

  async failedStarts(): Promise<FailedStarts> {
    const { lists, unknown } = await this.#ofAll('failed-starts');
    const found = lists.flatMap(({ node, list }) => list.map((each) => ({ ...each, node })));
    return { failedStarts: found.sort((a, b) => b.atMs - a.atMs), unknown };
  }

  async warnings(): Promise<ClusterWarnings> {
    const { lists, unknown } = await this.#ofAll('warnings');
    return {
      warnings: lists.flatMap(({ node, list }) => list.map((each) => ({ ...each, reportedBy: node }))),
      unknown,
    };
  }

  async #ofAll<Kind extends 'failed-starts' | 'warnings'>(record: Kind) {
    const { cluster, log } = this.#agent.node;
    const answers = await this.#hosts.forward({ kind: 'record', node: null, record });
    const nodes = Object.values(log.committed.nodes).filter(({ state }) => state !== 'gone');
    const all = nodes.map(({ nodeId, name: node }) => {
      const isOwn = nodeId === cluster?.selfId;
      return { node, answer: isOwn ? this.#own[record]() : answers.find((each) => each.node === node)?.answer };
    });
    return {
      lists: all.flatMap(({ node, answer }) => (Array.isArray(answer) ? { node, list: answer as Recorded[Kind] } : [])),
      unknown: all.flatMap(({ node, answer }) => (Array.isArray(answer) ? [] : { node, reason: whySilent(answer) })),
    };
  }

  /** Answers another node. The oldest entries are left out if the answer would be too long to be forwarded. */
  serve(record: NodeRecordKind): unknown {
    if (record === 'failed-starts') return this.#own[record]();
    if (record === 'warnings') return fitting(this.#own[record]());
    if (record === 'history') {
      const { events, ...rest } = this.#own.history();
      return { ...rest, events: fitting([...events].reverse()).reverse() };
    }
    const report = this.#own.resets();
    return { ...report, resets: fitting(report.resets) };
  }
}

function whySilent(answer: unknown): string {
  return answer instanceof HoldfastError ? answer.message : 'it is unreachable: bring it back, or ask there';
}

/** Returns the first items, as many as leave some room in a forwarded answer. */
function fitting<Item>(items: readonly Item[]): Item[] {
  let room = hostLimits.forwardedCharacters / 2;
  return items.filter((item) => {
    room -= JSON.stringify(item).length;
    return room > 0;
  });
}
