/** Shares one agent among many clients: common limits, changes with a deadline, and a single event stream. */

import type { ServerResponse } from 'node:http';
import type { ErrorAnswer } from '../control/changes/change-list.js';
import type { ListPreview, Rehearsal } from '../control/changes/change-planner.js';
import type { Committed } from '../control/changes/cluster-changes.js';
import { changeTable, type Mutation, targetOf } from '../control/changes/table.js';
import type { AgentControl, AgentDescription } from '../control/control.js';
import { HoldfastError } from '../core/errors.js';
import type { Preview } from '../core/explain/preview.js';
import type { AgentEvent } from '../status/report.js';

export const serverLimits = {
  /** Connections whose requests are served. */
  served: 120,
  /** How many of them users other than root may hold, so that they cannot lock root out. */
  servedOfOthers: 104,
  /** How many one such user may hold, so that no user can lock out the others. */
  servedOfOne: 64,
  /** How many of them may be event streams. These stay open, and must leave room for other requests. */
  streams: 88,
  /** With this many streams, only privileged clients may open more. */
  streamsOfOthers: 72,
  /** Further connections, which get a "try again later". Any beyond these are closed without an answer. */
  refusals: 16,
  /** Changes and previews in progress. */
  mutations: 32,
  /** After this time the outcome of a change is reported as unknown. */
  mutationMs: 120_000,
  /** The longest wait for the preparation of a shutdown. The client then asks again. */
  shutdownMs: 60_000,
  /** Decisions in one answer. */
  decisions: 1_000,
  headerBytes: 8_192,
  headersMs: 5_000,
  requestMs: 10_000,
  keepAliveMs: 5_000,
  /** A client must read an answer within this time, because an unread answer takes up memory. */
  answerMs: 30_000,
  /** A user other than root with this many unread bytes gets no further answers. */
  unreadBytes: 16_777_216,
  /** The longest wait for pending answers when the server closes. */
  closeMs: 1_000,
} as const;

/** Cluster changes and their previews, limited in number and time, for one request. */
export interface Changes {
  /** Aborts when the client has gone. */
  readonly signal: AbortSignal;
  /** Resolves when the change is committed. @param digest that of the preview which the user has confirmed */
  commit(mutation: Mutation, user: string, digest?: string): Promise<Committed>;
  commitAll(
    mutations: readonly Mutation[],
    user: string,
    digest?: string,
  ): Promise<readonly (Committed | ErrorAnswer)[]>;
  preview(mutation: Mutation): Promise<Preview>;
  previewAll(mutations: readonly Mutation[]): Promise<ListPreview>;
  rehearse(mutations: readonly Mutation[]): Promise<Rehearsal>;
  /** Counts other work as a change in progress. */
  limited<Answer>(task: () => Promise<Answer>): Promise<Answer>;
  /** Executes a resource agent, as a change that uses this agent would. */
  describeAgent(agent: string): Promise<AgentDescription>;
}

export type ChangesFor = (signal: AbortSignal) => Changes;

/** @param reportBug receives unexpected errors of the agent; the outcome of the change is then unknown */
export function createChanges(control: AgentControl, reportBug: (error: unknown) => void): ChangesFor {
  let pending = 0;
  async function limited<Answer>(task: () => Promise<Answer>): Promise<Answer> {
    if (pending >= serverLimits.mutations) {
      const message = `nothing was done, because ${pending} changes are already in progress: try again later`;
      throw new HoldfastError('HF_BUSY', message);
    }
    pending += 1;
    try {
      return await task();
    } finally {
      pending -= 1;
    }
  }
  /** @param what such as "the change to vm:web" */
  async function commit<Answer>(what: string, mutate: () => Promise<Answer>): Promise<Answer> {
    const { passed, stop } = deadline(what);
    try {
      return await Promise.race([mutate(), passed]);
    } catch (error) {
      if (error instanceof HoldfastError) throw error;
      reportBug(error);
      throw outcomeUnknown(what, 'holdfastd has a bug', error);
    } finally {
      stop();
    }
  }
  return (signal) => ({
    signal,
    commit: (mutation, user, digest) =>
      limited(() =>
        commit(`the change to ${subjectOf(mutation)}`, () => control.changes.mutate(mutation, user, signal, digest)),
      ),
    commitAll: (mutations, user, digest) =>
      limited(() => commit('each of the changes', () => control.changes.mutateAll(mutations, user, signal, digest))),
    preview: (mutation) => limited(() => control.changes.preview(mutation, signal)),
    previewAll: (mutations) => limited(() => control.changes.previewAll(mutations, signal)),
    rehearse: (mutations) => limited(() => control.changes.rehearse(mutations, signal)),
    limited,
    describeAgent: (agent) => limited(() => control.describeAgent(agent)),
  });
}

/** Returns a promise that rejects after serverLimits.mutationMs, unless `stop` is called first. */
function deadline(what: string): { readonly passed: Promise<never>; stop(): void } {
  let timer: NodeJS.Timeout | undefined;
  const passed = new Promise<never>((_resolve, reject) => {
    const cause = `it was not committed within ${serverLimits.mutationMs / 1000} s`;
    timer = setTimeout(() => reject(outcomeUnknown(what, cause)), serverLimits.mutationMs);
    // In the simulator's browser, a timer is only a number.
    timer.unref?.();
  });
  return { passed, stop: () => clearTimeout(timer) };
}

function outcomeUnknown(what: string, why: string, cause?: unknown): HoldfastError {
  const message = `${what} may or may not have been made, because ${why}: check before you retry`;
  return new HoldfastError('HF_OUTCOME_UNKNOWN', message, { cause });
}

function subjectOf(mutation: Mutation): string {
  const { subject } = changeTable[mutation.path];
  const name = targetOf(mutation);
  if (subject === 'group') return `group ${name}`;
  if (subject === 'rule') return `rule ${name}`;
  if (mutation.path.includes('{device}')) return `fence device ${name}`;
  return subject === null ? 'the cluster' : name;
}

export const eventLimits = { backlogBytes: 262_144, keepAliveMs: 15_000 } as const;

export interface EventStream {
  /** Answers `response` with all events from now on. @throws HF_BUSY */
  attach(response: ServerResponse, isPrivileged: boolean): void;
  close(): void;
}

/**
 * Sends the events of one subscription to all clients as server-sent events (WHATWG HTML, 9.2). A client that does not
 * read is disconnected when its backlog is full. It can reconnect and fetch the status.
 * @param later runs a job in a later turn, because the agent must not wait until all clients have their events
 */
export function createEventStream(
  control: AgentControl,
  later: (job: () => void) => void,
  limits: typeof eventLimits = eventLimits,
): EventStream {
  const clients = new Set<ServerResponse>();
  let stop: (() => void) | null = null;
  let unsent = '';

  function send(frame: string): void {
    if (unsent === '') later(sendAll);
    // More would only add to backlogs that are already full.
    if (unsent.length <= limits.backlogBytes) unsent += frame;
  }

  function sendAll(): void {
    const frames = unsent;
    unsent = '';
    for (const client of clients) {
      if (client.writableLength + frames.length > limits.backlogBytes) client.destroy();
      else client.write(frames);
    }
  }

  function start(): void {
    const unsubscribe = control.subscribe((event) => send(frameOf(event)));
    const keepAlive = setInterval(() => send(': keep-alive\n\n'), limits.keepAliveMs);
    stop = () => {
      clearInterval(keepAlive);
      unsubscribe();
      stop = null;
    };
  }

  function detach(client: ServerResponse): void {
    if (clients.delete(client) && clients.size === 0) stop?.();
  }

  return {
    attach(response, isPrivileged) {
      if (clients.size >= (isPrivileged ? serverLimits.streams : serverLimits.streamsOfOthers)) {
        const cause = `nothing was done, because ${clients.size} event streams are already open`;
        throw new HoldfastError('HF_BUSY', `${cause}: close some, or try again later`);
      }
      if (stop === null) start();
      clients.add(response);
      response.once('close', () => detach(response));
      // A disconnected client is indistinguishable from one that has only half-closed its socket. Both are detached,
      // and immediately: the end of the answer may stay unread for a long time, and nothing may be written after it.
      response.socket?.once('end', () => {
        detach(response);
        response.end();
      });
      response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' });
      response.write(': events of holdfastd from now on\n\n');
    },
    close() {
      for (const client of clients) {
        client.end();
        detach(client);
      }
    },
  };
}

function frameOf(event: AgentEvent): string {
  return `event: ${event.type}\ndata: ${JSON.stringify(event)}\n\n`;
}
