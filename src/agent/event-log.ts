/** Reports what happens to the journal, the history, the tasks, the incidents and the clients that watch. */

import { HoldfastError } from '../core/errors.js';
import { replay } from '../core/log/log.js';
import type { LocalNode } from '../core/node/local-node.js';
import { isInView, isWitness } from '../core/node/members.js';
import type { Notice } from '../core/protocol/effects.js';
import type { Entry } from '../core/protocol/messages.js';
import { userOf } from '../core/protocol/origin.js';
import type { ApplyResult, ClusterState, Command } from '../core/state/cluster-state.js';
import { type Touched, touchedBy } from '../core/state/touched.js';
import type { IncidentBook } from '../incidents/book.js';
import type { Clock } from '../ports/clock.js';
import type { EventCounts } from '../status/event-counts.js';
import type { AgentEvent } from '../status/report.js';
import { Tasks } from '../status/tasks.js';
import { EventHistory } from './history.js';
import { describe, flat } from './sentences.js';

/** The part of pino's logger that the agent uses. */
export interface AgentLog {
  info(detail: object, text: string): void;
  warn(detail: object, text: string): void;
  error(detail: object, text: string): void;
  fatal(detail: object, text: string): void;
}

const maxSubscribers = 64;
const partsLogged = 200;

/** The log line of a command that is older than this states its age. */
const staleAfterS = 5;

interface EventPorts {
  readonly clock: Clock;
  readonly log: AgentLog;
  readonly incidents?: Pick<IncidentBook, 'follow' | 'clear'>;
}

export class EventLog {
  readonly history = new EventHistory();
  readonly tasks = new Tasks((nodeId) => this.nodeName(nodeId));
  readonly #subscribers = new Set<(event: AgentEvent) => void>();
  readonly #node: LocalNode;
  readonly #ports: EventPorts;
  readonly #counts: EventCounts;

  constructor(node: LocalNode, ports: EventPorts, counts: EventCounts) {
    this.#node = node;
    this.#ports = ports;
    this.#counts = counts;
  }

  /** Fills the history, the tasks and the incidents from the stored log. The journal has these entries already. */
  replay(): void {
    replay(this.#node.log.record, (entry, result, state) => {
      this.tasks.follow(entry, touchedBy(entry.command, state));
      if (result.ok && !isRoutine(entry.command))
        this.#followIncidents(entry, this.history.add(this.#eventOf(entry)).text, state);
    });
  }

  subscribe(listener: (event: AgentEvent) => void): () => void {
    if (this.#subscribers.size >= maxSubscribers) {
      const text = `${maxSubscribers} clients are already watching the events: close one of them`;
      throw new HoldfastError('HF_BUSY', text);
    }
    this.#subscribers.add(listener);
    return () => this.#subscribers.delete(listener);
  }

  logCommand(entry: Entry, result: ApplyResult, touched: Touched): void {
    const { command } = entry;
    this.tasks.follow(entry, touched);
    if (isRoutine(command)) return;
    if (!result.ok) {
      const text = `the command ${command.type} was refused: ${result.message}`;
      this.notice({ kind: 'cluster', level: 'warn', text, detail: originOf(entry) });
      return;
    }
    this.#counts.onApplied(entry);
    const event = this.#eventOf(entry);
    this.#publishEvent(event);
    if (command.type === 'batch') this.#logParts(entry, command.parts);
    this.#followIncidents(entry, event.text, this.#node.log.committed);
  }

  /** The journal is searched by resource. With thousands of parts, writing each would delay heartbeats. */
  #logParts(entry: Entry, parts: readonly Command[]): void {
    for (const part of parts.filter((each) => 'sid' in each).slice(0, partsLogged)) {
      const text = describe(part, (nodeId) => this.nodeName(nodeId));
      this.#ports.log.info({ kind: 'service', ...flat(part), ...originOf(entry) }, text);
    }
  }

  #followIncidents(entry: Entry, text: string, state: ClusterState): void {
    const nameOf = (nodeId: number | null): string => this.nodeName(nodeId);
    const { cluster } = this.#node;
    const silentMs = (nodeId: number): number | null => {
      // A node that is catching up was not there to hear it.
      if (cluster === null || cluster.replica.view?.epoch !== entry.epoch || isInView(cluster, nodeId)) return null;
      const heardMs = cluster.heartbeats.heardMs.get(nodeId);
      if (heardMs === undefined) return null;
      return Math.floor(this.#ports.clock.bootMs()) - Math.max(heardMs, cluster.links.heard.get(nodeId)?.atMs ?? 0);
    };
    const witness = (nodeId: number): boolean => cluster !== null && isWitness(cluster, nodeId);
    this.#ports.incidents?.follow({ entry, text, state, nameOf, silentMs, isWitness: witness });
  }

  #eventOf(entry: Entry): Omit<AgentEvent, 'number'> {
    const { command, wallMs } = entry;
    return {
      type: command.type.startsWith('node-') ? 'node' : 'service',
      bootMs: this.#ports.clock.bootMs(),
      wallMs,
      level: isFault(command) ? 'warn' : 'info',
      text: describe(command, (nodeId) => this.nodeName(nodeId)),
      detail: { ...flat(command), ...originOf(entry), ...sidsOf(command), ...forceOf(command) },
    };
  }

  nodeName(nodeId: number | null): string {
    const voter = this.#node.cluster?.configuration.nodes.find((each) => each.nodeId === nodeId);
    // Before corosync has answered, the stored log has the names.
    const known = voter ?? (nodeId === null ? undefined : this.#node.log.committed.nodes[nodeId]);
    return known?.name ?? `node ${nodeId}`;
  }

  notice({ kind: type, level, text, detail }: Notice): void {
    const { clock } = this.#ports;
    if (detail.hasJoined) this.#ports.incidents?.clear();
    if (detail.duplicate === 'proved') this.#counts.onDuplicate(String(detail.sid), clock.wallMs());
    this.#publishEvent({ type, bootMs: clock.bootMs(), wallMs: clock.wallMs(), level, text, detail });
  }

  /** Logs an event and publishes it. */
  #publishEvent(event: Omit<AgentEvent, 'number'>): void {
    const { clock, log } = this.#ports;
    const ageS = Math.round((clock.wallMs() - event.wallMs) / 1_000);
    // A node that is catching up logs old commands.
    const age = ageS < staleAfterS ? '' : ` (${ageS} s ago)`;
    const { nodeId, targetId } = event.detail;
    const names = {
      ...(typeof nodeId === 'number' && { node: this.nodeName(nodeId) }),
      ...(typeof targetId === 'number' && { target: this.nodeName(targetId) }),
    };
    log[event.level]({ kind: event.type, ...names, ...event.detail }, event.text + age);
    const numbered = this.history.add(event);
    for (const subscriber of this.#subscribers) {
      try {
        subscriber(numbered);
      } catch (error) {
        this.#subscribers.delete(subscriber);
        log.error({ err: error }, 'a subscriber failed and gets no more events');
      }
    }
  }
}

/** Names the resources that a batch changes, separated by spaces. */
function sidsOf(command: Command): { readonly sids?: string } {
  const sids = command.type === 'batch' ? command.parts.flatMap((part) => ('sid' in part ? part.sid : [])) : [];
  return sids.length === 0 ? {} : { sids: [...new Set(sids)].slice(0, partsLogged).join(' ') };
}

function forceOf(command: Command): { readonly wasForced?: true } {
  return command.type === 'service-state' && command.memo.wasForced ? { wasForced: true } : {};
}

function originOf({ index, epoch, command, origin }: Entry) {
  const user = origin === null ? null : userOf(origin.requestId);
  return { index, epoch, command: command.type, by: origin?.nodeId ?? null, ...(user === null ? {} : { user }) };
}

/** Guests cause these, and could push everything else out of the history. The driver reports lasting failures. */
function isRoutine({ type }: Command): boolean {
  return type === 'service-tpm-changed';
}

function isFault(command: Command): boolean {
  if (command.type === 'service-state') return command.state === 'error' || command.state === 'fence';
  return command.type === 'node-fenced' || command.type === 'node-state';
}
