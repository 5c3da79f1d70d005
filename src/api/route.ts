/** The kinds of rows in the route table. */

import type * as z from 'zod';
import type { ChangePath } from '../control/changes/table.js';
import type { AgentControl } from '../control/control.js';
import type { Changes } from './agent-access.js';

interface Described {
  /** A part in braces stands for a name. */
  readonly path: string;
  readonly description: string;
}

/** Reads something. */
export interface ReadRoute extends Described {
  readonly method: 'GET';
  readonly read: Read<unknown>;
  /** The names of the query parameters that it accepts. */
  readonly query: readonly string[];
  /** The answer comes from the replicated state, so it may be stale on a node without quorum. */
  readonly replicated: boolean;
  /** Only privileged clients see the whole answer. `seesAll` is false for the others. */
  readonly confidential: boolean;
  /** The media type of a text answer. All others are JSON. */
  readonly mediaType?: string;
}

/** Inspects the node, which takes a while. Privileged clients only. */
export interface AskRoute extends Described {
  readonly method: 'GET';
  readonly ask: (control: AgentControl, changes: Changes, name: string) => Promise<unknown>;
}

/** Changes the cluster, or returns a preview of the change if the query has `dry-run=1`. Privileged clients only. */
export interface ChangeRoute extends Described {
  readonly method: 'POST';
  readonly change: ChangePath;
}

/** Any other action that is limited to privileged clients. */
export interface ActRoute extends Described {
  readonly method: 'POST';
  readonly act: (
    body: unknown,
    control: AgentControl,
    changes: Changes,
    user: string,
    query: URLSearchParams,
  ) => Promise<unknown>;
  /** The names of the query parameters that it accepts. */
  readonly query?: readonly string[];
  readonly body: z.ZodObject;
  /** The limit for the body, if it is not that of a change. */
  readonly maxBodyBytes?: number;
}

export interface EventsRoute extends Described {
  readonly method: 'GET';
  readonly events: true;
}

export type Route = ReadRoute | AskRoute | ChangeRoute | ActRoute | EventsRoute;

export type Read<Answer> = (
  control: AgentControl,
  name: string,
  query: URLSearchParams,
  seesAll: boolean,
  signal: AbortSignal,
) => Answer | Promise<Answer>;

/** True if only root and the admin group may use the route. */
export function isPrivileged(route: Route): boolean {
  return route.method === 'POST' || 'ask' in route;
}

export function allowedQuery(route: Route): readonly string[] {
  if ('change' in route) return ['dry-run', 'preview'];
  return ('query' in route && route.query) || [];
}
