/**
 * The rules that no run may break. They are checked at every change of what truly runs, of the log and of the
 * watchdogs. This code trusts no agent. It follows the one true log, which holds each entry as the first agent
 * committed it. From the core it takes only `apply`, to find the state that this log adds up to.
 */

import { isDeepStrictEqual } from 'node:util';
import type { DurableRecord } from '../../core/protocol/durable-record.js';
import type { Entry, Snapshot } from '../../core/protocol/messages.js';
import { apply } from '../../core/state/apply/apply.js';
import type { Command } from '../../core/state/cluster-state.js';
import { type ApplyResult, type ClusterState, emptyState, type ServiceRecord } from '../../core/state/cluster-state.js';
import type { Electorate } from '../../core/state/electorate.js';

export interface Violation {
  readonly atMs: number;
  readonly rule: Rule;
  readonly text: string;
  /** The resources that break the rule, if it is about resources. */
  readonly sids?: readonly string[];
}

export type Rule =
  /** A resource runs on two nodes, and neither is a fenced one that a pause has delayed. */
  | 'runs-twice'
  /** A resource runs on a DRBD replica that lacks an acknowledged write, or DRBD reports a split brain. */
  | 'stale-replica'
  /** A node has been out of quorum for its fence bound, and still runs a resource. */
  | 'outlives-bound'
  /** A node is declared fenced, or reports that it runs nothing, while it runs a resource or has an armed watchdog. Or it gets a lease afterwards. */
  | 'fenced-alive'
  /** A node knows that its boot was declared fenced, and keeps running with a resource, or without unmanaged guests. */
  | 'fenced-goes-on'
  /** Quorum is forced although no operator has asked for it. */
  | 'forced-unasked'
  /** An agent commits an entry that is not the one committed before at the same index. */
  | 'log-changed'
  /** An entry is committed before the one that precedes it. */
  | 'log-gap'
  /** An entry is committed that no quorum has stored. */
  | 'commit-without-quorum'
  /** The state of an agent is not the one that the true log adds up to. */
  | 'state-differs'
  /** An agent relies on something that it has derived from its state, and that is out of date. */
  | 'derived-stale'
  /** A node starts, stops or moves a resource that the log, as far as the node knows it, does not assign to it. */
  | 'unjustified'
  /** A node stops a resource that is started on another node, although the two have not run it at the same time. */
  | 'no-second-copy'
  /** A resource is started on a node, or arrives there, without an armed watchdog and a lease. */
  | 'unprotected'
  /** A node disarms its watchdog while it runs a resource. */
  | 'disarmed'
  /** A resource is started on a node that is off. */
  | 'acts-after-death'
  /** An assertion has failed, or an agent has used a port in a forbidden way. */
  | 'agent-failed'
  /** An agent rejects the message of another agent as impossible. */
  | 'message-refused'
  /** A message is not the same after it was encoded and decoded. */
  | 'wire-differs';

/** A node as the rules see it. `SimNode` is one. */
export interface Machine {
  readonly nodeId: number;
  readonly name: string;
  readonly up: boolean;
  /** It is paused, or has resumed within its fence bound. So its watchdog may not have been able to reset it yet. */
  readonly isDelayed: boolean;
  readonly bootId: string;
  readonly running: ReadonlySet<string>;
  /** The running resources that Holdfast has not started. */
  readonly runningByHand: ReadonlySet<string>;
  readonly isWatchdogArmed: boolean;
  /** The last attempt to arm the watchdog has failed. */
  readonly hasWatchdogRefused: boolean;
  /** The record that an agent would load if it started now. */
  readonly stored: DurableRecord | null;
  /** Commit index of its agent, or of the stored record if no agent runs. */
  readonly commitIndex: number;
  /** It is isolated, and stops everything, regardless of who started it. */
  readonly stopsAll: boolean;
  /** The store was lost, and the other nodes have not brought this one up to date since. */
  readonly hasLostStore: boolean;
}

export interface InvariantsInput {
  readonly nowMs: () => number;
  readonly machines: () => readonly Machine[];
  /** The electorate by corosync's configuration, which is in force until the log has one. */
  readonly configured: Electorate;
  /** The nodes whose agents are in one process group with this node's. */
  readonly peersOf: (nodeId: number) => readonly Machine[];
  readonly onViolation: (violation: Violation) => void;
  readonly onCommitted: (entry: Entry, result: ApplyResult) => void;
  readonly onDeclared: (command: Command & { type: 'node-fenced' }, index: number) => void;
}

const limits = { violations: 1_000, historyPerService: 64, forceMs: 60_000 } as const;
/** The states in which a node may run a resource. The core has such a list as well, but that one is under test. */
const heldStates: ReadonlySet<ServiceRecord['state']> = new Set([
  'started',
  'request_stop',
  'migrate',
  'relocate',
  'fence',
  'freeze',
  'error',
]);
/**
 * A node needs up to two heartbeats to register its boot and to arm its watchdog once it learns that a resource it runs
 * is managed again.
 */
const armingMs = 2_000;
/** An agent's state is compared with the true one once in this many commits, and less often if it is large. */
const compareEvery = 64;

/** The fault `diverge` adds this unused group to the state of one agent. */
export const divergedGroup = 'diverged';

interface Branch {
  readonly oracle: ClusterState;
  readonly baseIndex: number;
  readonly entries: readonly Entry[];
}

export class Invariants {
  readonly violations: Violation[] = [];
  /** The rules that have had something to check. */
  readonly exercised = new Set<Rule>();
  /** The true log. An entry since the last forced quorum is at its index − `baseIndex` − 1. */
  readonly trueLog: Entry[] = [];
  baseIndex: number;
  /** The state that the true log adds up to. */
  oracle: ClusterState;
  readonly #input: InvariantsInput;
  /** For each resource, its past records, each with the index from which it was valid. */
  readonly #history = new Map<string, { readonly index: number; readonly service: ServiceRecord | undefined }[]>();
  /** For the newest copy of each resource on each node, by `copyKey`: the boots on which it has run at the same time. */
  readonly #overlaps = new Map<string, Set<string>>();
  #observed = 0;
  /** The log on the other side of the last forced quorum. */
  #otherBranch: Branch | null = null;
  /** Both sides have committed since. Whichever did so last has the true log. */
  #mayFork = false;
  #lastForceRequestMs = Number.NEGATIVE_INFINITY;
  /** The entries committed in the last `armingMs`. */
  #newest: { readonly index: number; readonly atMs: number }[] = [];

  constructor(initial: DurableRecord | undefined, input: InvariantsInput) {
    this.#input = input;
    this.oracle = initial === undefined ? emptyState() : structuredClone(initial.snapshot.state);
    this.baseIndex = initial?.commitIndex ?? 0;
    for (const entry of initial?.entries ?? []) {
      if (entry.index <= this.baseIndex) apply(this.oracle, entry.command, entry.index);
    }
    this.#noteServices(this.baseIndex, Object.keys(this.oracle.services));
  }

  get committedIndex(): number {
    return this.baseIndex + this.trueLog.length;
  }

  /** Index up to which every node that follows the log has had time to act on it. */
  get settledIndex(): number {
    this.#forgetSettled();
    return (this.#newest[0]?.index ?? this.committedIndex + 1) - 1;
  }

  #forgetSettled(): void {
    const sinceMs = this.#input.nowMs() - armingMs;
    const first = this.#newest.findIndex(({ atMs }) => atMs > sinceMs);
    this.#newest.splice(0, first === -1 ? this.#newest.length : first);
  }

  violate(rule: Rule, text: string, sids?: readonly string[]): void {
    if (this.violations.length >= limits.violations) return;
    const violation = { atMs: this.#input.nowMs(), rule, text, ...(sids && { sids }) };
    this.violations.push(violation);
    this.#input.onViolation(violation);
  }

  // ---- resources and watchdogs ----

  begins(sid: string, on: Machine): void {
    const others = this.#input.machines().filter((node) => node !== on && node.running.has(sid));
    this.#overlaps.set(copyKey(sid, on), new Set(others.map(({ bootId }) => bootId)));
    for (const node of others) this.#overlaps.get(copyKey(sid, node))?.add(on.bootId);
    this.exercised.add('runs-twice');
    const other = others.find((node) => !this.outlivesFencing(node));
    if (other !== undefined && !this.outlivesFencing(on))
      this.violate('runs-twice', `${sid} runs on ${other.name} and on ${on.name}`, [sid]);
    if (!on.up) this.violate('acts-after-death', `${sid} begins to run on ${on.name}, which is off`);
  }

  /**
   * The resources running on a node that need its watchdog: all that Holdfast manages, unless the cluster is disarmed,
   * or the node still counts as unprotected after that. The node knows the log up to `knownIndex`. A resource that was
   * ignored and is managed again needs the watchdog only once the node knows that. Until then no other node may start
   * the resource, which the rule `runs-twice` checks.
   */
  watched(node: Machine, knownIndex = node.commitIndex): string[] {
    const { services, disarm, nodes } = this.oracle;
    if (disarm?.phase === 'disarmed' || nodes[node.nodeId]?.unprotected) return [];
    return [...node.running].filter((sid) => {
      const service = services[sid];
      if (service === undefined || service.state === 'ignored') return false;
      if (belongsTo(service, node)) return true;
      return !node.runningByHand.has(sid) && service.addedIndex <= knownIndex;
    });
  }

  /**
   * The resources that must have ended when the node has been out of quorum for its bound. The node knew the log up to
   * `knownIndex` early enough before it lost quorum. If it learns only later that an ignored resource is managed again,
   * it may have released its watchdog already, and cannot arm it without a lease. If the watchdog could not be armed,
   * only the resources that are assigned to the node must have ended. A stray on it cannot be assigned to any node.
   */
  mustHaveEnded(node: Machine, knownIndex = node.commitIndex): string[] {
    const watched = this.watched(node, knownIndex);
    if (!node.hasWatchdogRefused) return watched;
    return watched.filter((sid) => {
      const service = this.oracle.services[sid];
      return service !== undefined && belongsTo(service, node);
    });
  }

  /** The node disarms its watchdog. Its agent knew the log up to `knownIndex` when it decided to. */
  releases(node: Machine, knownIndex: number): void {
    this.exercised.add('disarmed');
    const watched = this.watched(node, knownIndex);
    if (watched.length > 0)
      this.violate('disarmed', `${node.name} disarms while it runs ${watched.join(' ')}`, watched);
  }

  // ---- the log ----

  /** An agent has committed entries. `from` and `to` are its records before and after. */
  committed(node: Machine, from: DurableRecord, to: DurableRecord, state: ClusterState): void {
    const { forcedIndex = 0 } = to.snapshot.state;
    const other = this.#otherBranch;
    if (other !== null && forcedIndex === (other.oracle.forcedIndex ?? 0)) {
      this.#mayFork ||= !this.#reachesTrueLog(node);
      if (this.#mayFork) this.#switchTo(other);
    }
    if (forcedIndex > (this.oracle.forcedIndex ?? 0)) this.#forced(to.snapshot);
    // `from` has the entries that were compacted in this step. But the snapshot of a later view replaces its uncommitted ones.
    const earlier = from.viewEpoch === to.viewEpoch ? from : to;
    for (let index = Math.max(from.commitIndex, forcedIndex) + 1; index <= to.commitIndex; index++) {
      this.#committed(node, index, entryAt(to, index) ?? entryAt(earlier, index), to.commitIndex);
    }
    const jumped = to.snapshot !== from.snapshot && to.snapshot.index > from.commitIndex;
    if (!jumped && ++this.#observed < compareEvery + this.#history.size) return;
    this.#observed = 0;
    this.#compare(node, to.commitIndex, state);
  }

  /** Lost nodes that return as a quorum cannot know of a forced one, unless an agent with its log is among them. */
  #reachesTrueLog({ nodeId }: Machine): boolean {
    const { forcedIndex } = this.oracle;
    return this.#input.peersOf(nodeId).some(({ stored }) => stored?.snapshot.state.forcedIndex === forcedIndex);
  }

  #switchTo({ oracle, baseIndex, entries }: Branch): void {
    this.#otherBranch = { oracle: this.oracle, baseIndex: this.baseIndex, entries: this.trueLog.splice(0) };
    this.trueLog.push(...entries);
    this.oracle = oracle;
    this.baseIndex = baseIndex;
    this.#noteServices(this.committedIndex, [...new Set([...this.#history.keys(), ...Object.keys(oracle.services)])]);
  }

  /** The lost nodes of a forced quorum have continued their own log. */
  get hasForked(): boolean {
    return this.#mayFork;
  }

  forceRequested(): void {
    this.#lastForceRequestMs = this.#input.nowMs();
  }

  /** An operator has made this snapshot the truth, whatever was committed before. */
  #forced({ index, state }: Snapshot): void {
    this.exercised.add('forced-unasked');
    if (this.#input.nowMs() - this.#lastForceRequestMs > limits.forceMs)
      this.violate('forced-unasked', `the log begins again at entry ${index}, although no operator has asked for it`);
    this.#switchTo({
      oracle: structuredClone(state),
      baseIndex: index - this.trueLog.length,
      entries: [...this.trueLog],
    });
  }

  #committed(node: Machine, index: number, entry: Entry | undefined, to: number): void {
    const first = this.trueLog[index - this.baseIndex - 1];
    if (first !== undefined) {
      this.exercised.add('log-changed');
      if (entry !== undefined && !sameEntry(entry, first)) {
        this.violate('log-changed', `${node.name} commits an entry ${index} that is not the one committed before`);
      }
      return;
    }
    if (index <= this.baseIndex) return;
    if (entry === undefined || index !== this.committedIndex + 1) {
      const missing = this.committedIndex + 1;
      this.violate('log-gap', `${node.name} has committed entry ${to}, but no node has committed entry ${missing}`);
      return;
    }
    this.#first(node, entry);
  }

  #first(node: Machine, entry: Entry): void {
    this.#checkStored(node, entry);
    this.trueLog.push(entry);
    this.#forgetSettled();
    this.#newest.push({ index: entry.index, atMs: this.#input.nowMs() });
    const result = apply(this.oracle, entry.command, entry.index);
    this.#noteServices(entry.index, this.#touched(entry.command));
    this.#input.onCommitted(entry, result);
    const { command } = entry;
    if (command.type === 'node-fenced' && result.ok) this.#declared(command, entry.index);
    if (command.type === 'node-released' && result.ok) this.#released(command.nodeId, command.bootId);
  }

  /**
   * Checks that a quorum has stored the entry. The newest electorate counts, even if it comes with this entry. While
   * the electorate changes, the entry needs a quorum of the old one and of the new one.
   */
  #checkStored(node: Machine, entry: Entry): void {
    this.exercised.add('commit-without-quorum');
    const holders = new Set<number>();
    for (const { nodeId, stored, hasLostStore } of this.#input.machines()) {
      // A node that has lost its store may have stored the entry before. It is not part of any quorum until the others
      // have brought it up to date.
      if (hasLostStore) holders.add(nodeId);
      if (stored === null) continue;
      const own = entryAt(stored, entry.index);
      const folded = stored.snapshot.index >= entry.index;
      if (folded || (own !== undefined && sameEntry(own, entry))) holders.add(nodeId);
    }
    const { command } = entry;
    const newest = command.type === 'electorate' ? command.electorate : this.oracle.electorate;
    const electorate = newest ?? this.#input.configured;
    // A quorum device votes, but stores nothing.
    const sides = electorate.former ? [electorate, electorate.former] : [electorate];
    for (const { nodes, expectedVotes, deviceVotes = 0 } of sides) {
      const votes = nodes.reduce((sum, voter) => (holders.has(voter.nodeId) ? sum + voter.votes : sum), deviceVotes);
      if (votes > expectedVotes / 2) continue;
      const text = `${node.name} commits ${entry.index} (${command.type}), which ${votes} of ${expectedVotes} votes have stored`;
      this.violate('commit-without-quorum', text);
    }
  }

  /** The resources that a command may have changed. */
  #touched(command: Entry['command']): readonly string[] {
    return 'sid' in command && command.type !== 'resource-move' ? [command.sid] : Object.keys(this.oracle.services);
  }

  #noteServices(index: number, sids: readonly string[]): void {
    for (const sid of sids) {
      const service = this.oracle.services[sid];
      let history = this.#history.get(sid);
      if (history === undefined) {
        history = [];
        this.#history.set(sid, history);
      }
      if (history.at(-1)?.service === service) continue;
      history.push({ index, service });
      if (history.length > limits.historyPerService) history.shift();
    }
  }

  /** A planted divergence is left out. Once the cluster has settled, all replicas have to agree on it too. */
  followsFromLog(state: ClusterState): boolean {
    const without = (each: ClusterState) => ({ ...each, groups: { ...each.groups, [divergedGroup]: null } });
    return isDeepStrictEqual(without(state), without(this.oracle));
  }

  #compare(node: Machine, index: number, state: ClusterState): void {
    if (index !== this.committedIndex || this.followsFromLog(state)) return;
    this.violate('state-differs', `${node.name} has a state at entry ${index} that does not follow from the log`);
  }

  #declared(command: Command & { type: 'node-fenced' }, index: number): void {
    const { nodeId, bootId } = command;
    this.#input.onDeclared(command, index);
    const node = this.#alive(nodeId, bootId);
    if (node === undefined || node.isDelayed) return;
    this.exercised.add('fenced-alive');
    const watched = this.watched(node);
    if (watched.length === 0 && !node.isWatchdogArmed) return;
    const what = watched.length > 0 ? `runs ${watched.join(' ')}` : 'has an armed watchdog';
    this.violate(
      'fenced-alive',
      `${node.name} is declared fenced (entry ${index}) while it is alive and ${what}`,
      watched,
    );
  }

  #released(nodeId: number, bootId: string): void {
    const node = this.#alive(nodeId, bootId);
    if (node === undefined) return;
    this.exercised.add('fenced-alive');
    const watched = this.watched(node);
    if (watched.length > 0)
      this.violate('fenced-alive', `${node.name} reports that it runs nothing, and runs ${watched.join(' ')}`, watched);
  }

  #alive(nodeId: number, bootId: string): Machine | undefined {
    return this.#input.machines().find((node) => node.nodeId === nodeId && node.up && node.bootId === bootId);
  }

  // ---- operations ----

  /** An agent that knows the log up to `commitIndex` begins an operation. */
  operates(node: Machine, operation: 'start' | 'stop' | 'migrate', sid: string, commitIndex: number): void {
    const service = this.#serviceAt(sid, commitIndex);
    this.exercised.add('unjustified');
    if (operation === 'stop' && service?.state === 'started' && !belongsTo(service, node) && !node.stopsAll)
      this.exercised.add('no-second-copy');
    const isCleanUp =
      operation === 'stop' && service !== undefined && (node.stopsAll || this.#isSecondCopy(service, node));
    if (!isCleanUp && (service === undefined || !belongsTo(service, node))) {
      const place = service === undefined ? 'unknown' : `${service.state} on node ${service.nodeId}`;
      const text = `${node.name} begins to ${operation} ${sid}, which is ${place} at entry ${commitIndex}`;
      this.violate(operation === 'stop' && service?.state === 'started' ? 'no-second-copy' : 'unjustified', text, [
        sid,
      ]);
    }
    if (operation === 'start' && this.#isFenced(node) && !node.isDelayed) {
      this.violate('unjustified', `${node.name} begins to start ${sid} in a boot that was declared fenced`);
    }
  }

  /** True if the node's copy has truly run at the same time as the one on the boot that the log names. */
  #isSecondCopy({ sid, state, bootId }: ServiceRecord, node: Machine): boolean {
    return state === 'started' && bootId !== null && this.#overlaps.get(copyKey(sid, node))?.has(bootId) === true;
  }

  /** No protocol can prevent what such a node does. It has to be reported, see rules/double-runs.ts. */
  outlivesFencing(node: Machine): boolean {
    return node.isDelayed && this.#isFenced(node);
  }

  #isFenced(node: Machine): boolean {
    return this.oracle.nodes[node.nodeId]?.fencedBootIds.includes(node.bootId) ?? false;
  }

  #serviceAt(sid: string, index: number): ServiceRecord | undefined {
    const history = this.#history.get(sid) ?? [];
    for (let i = history.length - 1; i >= 0; i--) {
      const known = history[i];
      if (known !== undefined && known.index <= index) return known.service;
    }
    return undefined;
  }
}

/** True if the resource is assigned to this boot of the node. */
function belongsTo({ state, nodeId, bootId }: ServiceRecord, node: Machine): boolean {
  return heldStates.has(state) && nodeId === node.nodeId && bootId === node.bootId;
}

function copyKey(sid: string, { bootId }: Machine): string {
  return `${sid} ${bootId}`;
}

function entryAt(record: DurableRecord, index: number): Entry | undefined {
  return record.entries[index - record.snapshot.index - 1];
}

function sameEntry(a: Entry, b: Entry): boolean {
  return a === b || (a.epoch === b.epoch && a.index === b.index && isDeepStrictEqual(a.command, b.command));
}
