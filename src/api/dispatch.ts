/** Finds the route of a request, and makes its change. It needs no socket, so the simulator's requests come here too. */

import { changeTable, parseMutation } from '../control/changes/table.js';
import type { AgentControl } from '../control/control.js';
import { HoldfastError } from '../core/errors.js';
import type { Preview } from '../core/explain/preview.js';
import { nearestName } from '../core/names.js';
import { quoted } from '../core/text.js';
import type { Changes } from './agent-access.js';
import type { ChangeAnswer } from './answers.js';
import { HttpRefusal } from './http-refusal.js';
import { matchPath } from './paths.js';
import { confirmedDigest, decodeName } from './requests.js';
import { revealedMessage } from './revealed.js';
import { allowedQuery, type ChangeRoute, type Route } from './route.js';
import { routes } from './route-table.js';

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
export function findRoute(method: string, path: string): Match {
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
export function parseQuery(route: Route, text: string): URLSearchParams {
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

export async function change(
  control: AgentControl,
  changes: Changes,
  { change: path }: ChangeRoute,
  request: ChangeRequest,
): Promise<Preview | ChangeAnswer> {
  const mutation = parseMutation(path, request.name, request.body);
  const { subject } = changeTable[path];
  const digest = confirmedDigest(request.query);
  try {
    if (isDryRun(request.query)) return await changes.preview(mutation);
    const { subject: changed, ...committed } = await changes.commit(mutation, request.user, digest);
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
