/** Follows a live cluster, and asks its agent for changes. */

import type { Mutation } from '../../control/changes/table.js';
import type { AgentDescription, History } from '../../control/control.js';
import type { Preview } from '../../core/explain/preview.js';
import type { Incident } from '../../incidents/story.js';
import type { AgentEvent } from '../../status/report.js';
import { type LiveState, liveView, withOutagesOf } from '../live.js';
import { requestOf } from '../requests.js';
import { done, type FromSimulator, type Reply } from '../simulator/messages.js';
import type { Catalogue } from './forms/add-form.js';
import type { IncidentSource } from './overview/incidents.js';
import type { Server } from './server.js';
import type { Send } from './simulator.js';

const pollIntervalMs = 1_000;
/** A state that is older than this is not shown as current. */
const freshMs = 5_000;
const mostEvents = 2_048;

export function followCluster(server: Server, receive: (message: FromSimulator) => void): Send {
  let sid: string | null = null;
  let agent = '';
  let events: readonly AgentEvent[] = [];
  /** By the wall clock, which keeps running while the computer sleeps. */
  let heardMs = Date.now();
  let last: LiveState | null = null;
  /** Why the last poll failed. */
  let failure: string | null = null;

  /** Polls sequentially, so that no event is processed twice and no older answer replaces a newer one. */
  let polled = Promise.resolve();
  function queuePoll(): Promise<void> {
    polled = polled.then(pollOnce).catch((error: Error) => {
      failure = error.message;
      showAge();
    });
    return polled;
  }

  async function pollOnce(): Promise<void> {
    const after = events.at(-1)?.number ?? 0;
    const query = new URLSearchParams({ after: String(after), ...(sid === null ? {} : { explain: sid }) });
    const { history, ...state } = (await server.ask('GET', `/cluster?${query}`)) as LiveState & { history: History };
    if (history.agent !== agent) {
      agent = history.agent;
      events = [];
      // A new agent process restarts the event numbers.
      if (after > 0) return pollOnce();
    }
    events = [...events, ...history.events].slice(-mostEvents);
    heardMs = Date.now();
    failure = null;
    last = { ...state, events, outages: withOutagesOf(state.status, last?.outages ?? []) };
    receive({ type: 'view', view: liveView(last) });
  }

  /** Shows how old the state is, so that it is not mistaken for the current one. */
  function showAge(): void {
    const ageMs = Date.now() - heardMs;
    if (failure === null && ageMs < freshMs) return;
    const why = failure ?? 'The agent is slow to answer.';
    if (last !== null) receive({ type: 'view', view: liveView(last, { ageMs, why }) });
    else if (failure !== null) receive({ type: 'answer', isRefused: true, text: failure });
  }

  async function follow(): Promise<void> {
    for (;;) {
      await queuePoll();
      await new Promise((resolve) => setTimeout(resolve, pollIntervalMs));
    }
  }

  const ask = (mutation: Mutation, isPreview: boolean): Promise<unknown> =>
    server.ask('POST', '/change', { ...requestOf(mutation), isPreview });

  async function change(mutation: Mutation): Promise<Reply> {
    const { warnings } = (await ask(mutation, false)) as { readonly warnings: readonly string[] };
    return { ...done, warnings };
  }

  async function retry(failed: string): Promise<Reply> {
    await server.ask('POST', '/retry', { sid: failed });
    return done;
  }

  function reply(id: number, answered: Promise<Reply>): void {
    answered
      .catch((error: Error): Reply => ({ ...done, refusal: error.message }))
      .then((answer) => receive({ type: 'reply', id, ...answer }));
  }

  void follow();
  setInterval(showAge, pollIntervalMs);
  return (message) => {
    if (message.type === 'explain' && sid !== message.sid) {
      sid = message.sid;
      void queuePoll();
    }
    if (message.type === 'preview') {
      const preview = ask(message.mutation, true).then((answer) => ({ ...done, preview: answer as Preview }));
      reply(message.id, preview);
    }
    if (message.type === 'change') reply(message.id, change(message.mutation).finally(queuePoll));
    if (message.type === 'retry') reply(message.id, retry(message.sid).finally(queuePoll));
  };
}

export function catalogueOf(server: Server): Catalogue {
  return {
    names: async () => ((await server.ask('GET', '/agents')) as { readonly agents: readonly string[] }).agents,
    describe: async (agent) =>
      (await server.ask('GET', `/agents?${new URLSearchParams({ name: agent })}`)) as AgentDescription,
  };
}

export function incidentSourceOf(server: Server): IncidentSource {
  return {
    since: async (sinceMs) => {
      const query = new URLSearchParams({ since: String(Math.max(0, Math.floor(sinceMs))) });
      return ((await server.ask('GET', `/incidents?${query}`)) as { readonly incidents: readonly Incident[] })
        .incidents;
    },
    acknowledge:
      server.kind === 'live' ? async (ids) => void (await server.ask('POST', '/acknowledge', { ids })) : null,
  };
}
