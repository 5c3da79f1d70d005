/** Follows a live cluster, and asks its agent for changes. */

import type { ListPreview } from '../../control/changes/change-planner.js';
import type { Mutation } from '../../control/changes/table.js';
import type { Preview } from '../../core/explain/preview.js';
import type { AgentEvent, LossReport } from '../../status/report.js';
import { type LiveState, liveView, lostNodes, withOutagesOf } from '../live.js';
import { combined } from '../previews.js';
import { requestOf } from '../requests.js';
import { done, type FromSimulator, type Reply } from '../simulator/messages.js';
import type { Subject } from '../view.js';
import { type Connection, get, Refusal } from './host.js';
import type { Send } from './simulator.js';

const pollIntervalMs = 1_000;
/** A state that is older than this is not shown as current. */
const freshMs = 5_000;
const mostEvents = 2_048;

export function followCluster(connection: Connection, receive: (message: FromSimulator) => void): Send {
  let subject: Subject = { sid: null, node: null };
  let agent = '';
  let events: readonly AgentEvent[] = [];
  /** By the wall clock, which keeps running while the computer sleeps. */
  let heardMs = Date.now();
  let last: LiveState | null = null;
  /** Why the last poll failed. */
  let failure: string | null = null;
  const forecasts = new Forecasts(connection);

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
    const { sid, node } = subject;
    const [status, { isAdmin }, { rules }, { groups }, { tasks }, history, explanation, configuration] =
      await Promise.all([
        get(connection, '/v1/status'),
        get(connection, '/v1/access'),
        get(connection, '/v1/rules'),
        get(connection, '/v1/groups'),
        get(connection, '/v1/tasks'),
        get(connection, '/v1/history', '', `after=${after}`),
        // The resource may have been removed.
        sid === null ? null : get(connection, '/v1/resources/{sid}/explanation', sid).catch(() => null),
        sid === null ? null : get(connection, '/v1/resources/{sid}', sid).catch(() => null),
      ]);
    if (history.agent !== agent) {
      agent = history.agent;
      events = [];
      // A new agent process restarts the event numbers.
      if (after > 0) return pollOnce();
    }
    events = [...events, ...history.events].slice(-mostEvents);
    heardMs = Date.now();
    failure = null;
    const losses = forecasts.of([...lostNodes(status), ...(node === null ? [] : [node])]);
    const outages = withOutagesOf(status, last?.outages ?? []);
    last = { status, isAdmin, rules, groups, tasks, losses, events, outages, explanation, configuration };
    receive({ type: 'view', view: liveView(last) });
  }

  /** Shows how old the state is, so that it is not mistaken for the current one. */
  function showAge(): void {
    const ageMs = Date.now() - heardMs;
    if (failure === null && ageMs < freshMs) return;
    const why = failure ?? 'The node may be down or unreachable, or its agent is slow to answer.';
    if (last !== null) receive({ type: 'view', view: liveView(last, { ageMs, why }) });
    else if (failure !== null) receive({ type: 'answer', isRefused: true, text: failure });
  }

  async function follow(): Promise<void> {
    for (;;) {
      await queuePoll();
      await new Promise((resolve) => setTimeout(resolve, pollIntervalMs));
    }
  }

  async function change(mutation: Mutation): Promise<Reply> {
    const { path, body } = requestOf(mutation);
    const { warnings } = (await connection.request('POST', path, body)) as Pick<Reply, 'warnings'>;
    return { ...done, warnings };
  }

  function reply(id: number, answered: Promise<Reply>): void {
    answered
      .catch((error: Error): Reply => ({ ...done, refusal: error.message, isUnknown: !(error instanceof Refusal) }))
      .then((answer) => receive({ type: 'reply', id, ...answer }));
  }

  void follow();
  setInterval(showAge, pollIntervalMs);
  return (message) => {
    if (message.type === 'explain') {
      subject = message.subject;
      void queuePoll();
    }
    if (message.type === 'preview')
      reply(
        message.id,
        previewOf(connection, message.mutations).then((preview) => ({ ...done, preview })),
      );
    if (message.type === 'change') reply(message.id, change(message.mutation).finally(queuePoll));
  };
}

async function previewOf(connection: Connection, mutations: readonly Mutation[]): Promise<ListPreview> {
  const changes = mutations.map(requestOf);
  // Each addition is previewed by the node that has the guest.
  const isList = mutations.length > 1 && mutations.every(({ path }) => path !== '/v1/resources');
  if (isList) return (await connection.request('POST', '/v1/preview', { changes })) as ListPreview;
  const previews: (Preview | Error)[] = [];
  for (const { path, body } of changes)
    previews.push(
      (await connection.request('POST', `${path}?dry-run=1`, body).catch((error) => error)) as Preview | Error,
    );
  return combined(previews);
}

/** A forecast takes seconds in a large cluster, so no poll waits for one. */
class Forecasts {
  readonly #connection: Connection;
  readonly #known = new Map<string, { loss: LossReport | null; dueMs: number }>();

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  /** Returns those that have arrived, and asks for those that are due. */
  of(nodes: readonly string[]): LossReport[] {
    for (const node of this.#known.keys()) if (!nodes.includes(node)) this.#known.delete(node);
    for (const node of nodes) void this.#refresh(node);
    return [...this.#known.values()].flatMap(({ loss }) => loss ?? []);
  }

  async #refresh(node: string): Promise<void> {
    const known = this.#known.get(node) ?? { loss: null, dueMs: 0 };
    this.#known.set(node, known);
    const askedMs = Date.now();
    if (askedMs < known.dueMs) return;
    known.dueMs = Number.POSITIVE_INFINITY;
    known.loss = await get(this.#connection, '/v1/nodes/{node}/loss', node).catch(() => null);
    // The agent spends at most a tenth of its time on this.
    known.dueMs = askedMs + Math.max(3 * pollIntervalMs, 10 * (Date.now() - askedMs));
  }
}
