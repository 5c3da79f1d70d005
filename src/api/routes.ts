/** Finds the route of a request and answers it. */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { changeTable, parseMutation } from '../control/changes/table.js';
import type { AgentControl } from '../control/control.js';
import { quoted } from '../control/parse-body.js';
import { HoldfastError } from '../core/errors.js';
import type { Preview } from '../core/explain/preview.js';
import { nearestName } from '../core/names.js';
import type { Changes, ChangesFor, EventStream } from './agent-access.js';
import type { ChangeAnswer } from './answers.js';
import { HttpRefusal, jsonBytes, readJson, send } from './http-messages.js';
import { matchPath } from './paths.js';
import { decodeName } from './requests.js';
import { revealedMessage } from './revealed.js';
import { allowedQuery, type ChangeRoute, isPrivileged, type Route } from './route.js';
import { routes } from './route-table.js';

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

function noSuchPath(path: string): HoldfastError {
  const near = nearestName(
    path,
    routes.map((each) => each.path),
  );
  const hint = near === undefined ? 'GET /v1 lists all requests' : `did you mean ${near}?`;
  return new HoldfastError('HF_NOT_FOUND', `there is no path ${quoted(path)}: ${hint}`);
}

interface Match {
  readonly route: Route;
  readonly name: string;
}

/** @throws HF_NOT_FOUND; HF_ARGUMENT with status 400, or 405 for another method */
function findRoute(method: string, path: string): Match {
  const matches = routes.flatMap((route) => {
    const match = matchPath(route.path, path);
    return match === null ? [] : [{ route, name: match.name }];
  });
  if (matches.length === 0) throw noSuchPath(path);
  const wanted = method === 'HEAD' ? 'GET' : method;
  const match = matches.find((each) => each.route.method === wanted);
  if (match === undefined) {
    const methods = matches.flatMap(({ route }) => (route.method === 'GET' ? ['GET', 'HEAD'] : [route.method]));
    const allow = methods.join(', ');
    throw new HttpRefusal(405, `${path} supports ${allow}, not ${method}`, { allow });
  }
  return { route: match.route, name: match.name === null ? '' : decodeName(match.name) };
}

/** Parses the part after the `?`. @throws HF_ARGUMENT for an unknown or repeated parameter */
function parseQuery(route: Route, text: string): URLSearchParams {
  const query = new URLSearchParams(text);
  const allowed = allowedQuery(route);
  for (const name of query.keys()) {
    if (!allowed.includes(name)) {
      const hint = allowed.length === 0 ? 'it has none' : `it has only ${allowed.join(', ')}`;
      throw new HoldfastError('HF_ARGUMENT', `${route.path} has no query parameter ${quoted(name)}: ${hint}`);
    }
    if (query.getAll(name).length > 1)
      throw new HoldfastError('HF_ARGUMENT', `the query parameter ${name} is given twice`);
  }
  return query;
}

function isDryRun(query: URLSearchParams): boolean {
  const value = query.get('dry-run') ?? '0';
  if (value !== '0' && value !== '1')
    throw new HoldfastError('HF_ARGUMENT', `dry-run must be 0 or 1, not ${quoted(value)}`);
  return value === '1';
}

async function change(
  control: AgentControl,
  changes: Changes,
  { change: path }: ChangeRoute,
  request: ChangeRequest,
): Promise<Preview | ChangeAnswer> {
  const mutation = parseMutation(path, request.name, request.body);
  const { subject } = changeTable[path];
  try {
    if (isDryRun(request.query)) return await changes.preview(mutation);
    const { subject: changed, ...committed } = await changes.commit(mutation, request.user);
    return { ...(subject === null ? {} : { [subject]: changed }), ...committed };
  } catch (error) {
    if (!(error instanceof HoldfastError) || subject !== 'sid') throw error;
    throw new HoldfastError(error.code, revealedMessage(error.message, request.name, control), { cause: error });
  }
}

interface ChangeRequest {
  readonly user: string;
  readonly name: string;
  readonly query: URLSearchParams;
  readonly body: unknown;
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
        ? await route.act(body, context.control, changes, asker.user())
        : await change(context.control, changes, route, { name, query, body, user: asker.user() });
    send(response, 200, jsonBytes(answer));
  } finally {
    // A client that has made a change must see it in the next answer.
    context.answers.clear();
  }
}
