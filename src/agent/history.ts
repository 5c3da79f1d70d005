import type { AgentEvent } from '../status/report.js';

/** A committed command, described for operators. */
export interface Decision {
  readonly index: number;
  /** Wall clock of the leader. */
  readonly wallMs: number;
  readonly text: string;
  readonly sid: string | null;
  /** The resources that an `apply` has changed, at most 200. Absent for other decisions. */
  readonly sids?: readonly string[];
  readonly node: string | null;
  /** Who requested it, and on which node; null if Holdfast decided it, or the user is unknown. */
  readonly by: { readonly user: string; readonly node: string } | null;
}

/** The latest events of an agent, for clients that connect late or reconnect. */
export class EventHistory {
  #events: AgentEvent[] = [];
  /** Decisions have a list of their own, because a broken network can cause thousands of other events. */
  #decisions: AgentEvent[] = [];
  #lastNumber = 0;

  add(event: Omit<AgentEvent, 'number'>): AgentEvent {
    const numbered = { number: ++this.#lastNumber, ...event };
    this.#events = latest(this.#events, numbered);
    if (isDecision(numbered)) this.#decisions = latest(this.#decisions, numbered);
    return numbered;
  }

  /** Returns the events with higher numbers, oldest first. */
  after(number: number): readonly AgentEvent[] {
    return this.#events.filter((event) => event.number > number).slice(-mostKept);
  }

  /** Returns the decisions of the manager and the users, newest first. */
  decisions(limit: number, nameOf: (nodeId: number) => string): readonly Decision[] {
    return this.#decisions
      .slice(-limit)
      .reverse()
      .map(({ wallMs, text, detail: { index, sid, sids, nodeId, by, user } }) => ({
        index: Number(index),
        wallMs,
        text,
        sid: typeof sid === 'string' ? sid : null,
        ...(typeof sids === 'string' && { sids: sids.split(' ') }),
        node: typeof nodeId === 'number' ? nameOf(nodeId) : null,
        by: typeof user === 'string' ? { user, node: nameOf(Number(by)) } : null,
      }));
  }
}

const mostKept = 1_024;
/** Events that are kept beyond the limit for a while, so that the list is not copied for each new one. */
const slack = 256;

/** Adds an event to the list, and drops the oldest ones if there are too many. */
function latest(events: AgentEvent[], event: AgentEvent): AgentEvent[] {
  events.push(event);
  return events.length >= mostKept + slack ? events.slice(-mostKept) : events;
}

/** A refused command is logged as a cluster event. */
function isDecision({ type, detail: { command } }: AgentEvent): boolean {
  const isRoutine = command === 'service-probe' || command === 'service-running' || command === 'service-forget';
  return type !== 'cluster' && command !== undefined && !isRoutine;
}
