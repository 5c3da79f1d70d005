/** Answers a request on the socket. */

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { AgentControl } from '../control/control.js';
import { HoldfastError } from '../core/errors.js';
import type { ChangesFor, EventStream } from './agent-access.js';
import { change, findRoute, parseQuery } from './dispatch.js';
import { jsonBytes, readJson, send } from './http-messages.js';
import { isPrivileged } from './route.js';

export interface RouteContext {
  readonly control: AgentControl;
  readonly events: EventStream;
  readonly changesFor: ChangesFor;
  readonly answers: KnownAnswers;
}

/** Caches the answers to reads since the agent handled its last event. They cannot change before the next one. */
export class KnownAnswers {
  readonly #control: AgentControl;
  readonly #known = new Map<string, Buffer>();
  #revision = -1;

  constructor(control: AgentControl) {
    this.#control = control;
  }

  /**
   * Returns the cached answer to a request, or builds it. A text stays as it is, and anything else becomes JSON. An answer
   * from a worker is not shared, because its work ends with its client.
   */
  get(question: string, make: () => unknown): Buffer | Promise<Buffer> {
    const { revision } = this.#control;
    if (revision !== this.#revision) this.clear();
    this.#revision = revision;
    const known = this.#known.get(question);
    if (known !== undefined) return known;
    const made = make();
    if (made instanceof Promise) return made.then(jsonBytes);
    const answer = typeof made === 'string' ? Buffer.from(made) : jsonBytes(made);
    this.#known.set(question, answer);
    return answer;
  }

  clear(): void {
    this.#known.clear();
  }
}

const stale = 'this node is not part of a quorate cluster: the answer may be out of date';

/** The client of a request. Both methods may read from /proc, so they are called only if a route needs the result. */
export interface Asker {
  /** Aborts when its connection has ended. */
  readonly gone: AbortSignal;
  mayChange(): boolean;
  /** Returns the name of the user. */
  user(): string;
}

/**
 * Answers one request.
 * @throws the error to answer with
 */
export async function serve(
  context: RouteContext,
  request: IncomingMessage,
  response: ServerResponse,
  asker: Asker,
): Promise<void> {
  const method = request.method ?? '';
  const [path = '', queryText = ''] = (request.url ?? '').split('?', 2);
  const { route, name } = findRoute(method, path);
  const query = parseQuery(route, queryText);
  if (isPrivileged(route) && !asker.mayChange()) {
    throw new HoldfastError(
      'HF_FORBIDDEN',
      `only root and members of the admin group may ${'ask' in route ? 'request this' : 'make changes'}: run this as root`,
    );
  }
  const changes = context.changesFor(asker.gone);
  if ('ask' in route) {
    send(response, 200, jsonBytes(await route.ask(context.control, changes, name)));
    return;
  }
  if ('events' in route) {
    if (method === 'HEAD') response.writeHead(200, { 'content-type': 'text/event-stream' }).end();
    else context.events.attach(response, asker.mayChange());
    return;
  }
  if ('read' in route) {
    // The header is set before `read`, so that HF_NOT_FOUND has it, too.
    if (route.replicated && !context.control.isCurrent) response.setHeader('holdfast-stale', stale);
    const seesAll = route.confidential && asker.mayChange();
    const question = `${seesAll} ${request.url}`;
    const answer = context.answers.get(question, () => route.read(context.control, name, query, seesAll, asker.gone));
    const headers = route.mediaType === undefined ? {} : { 'content-type': route.mediaType };
    send(response, 200, answer instanceof Promise ? await answer : answer, headers);
    return;
  }
  const body = await readJson(request, 'act' in route ? route.maxBodyBytes : undefined);
  try {
    const answer =
      'act' in route
        ? await route.act(body, context.control, changes, asker.user(), query)
        : await change(context.control, changes, route, { name, query, body, user: asker.user() });
    send(response, 200, jsonBytes(answer));
  } finally {
    // A client that has made a change must see it in the next answer.
    context.answers.clear();
  }
}
