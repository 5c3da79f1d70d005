/** The page's use of cockpit.js, which brings the login, the rights and the way to the socket. */

import { localTimeText } from '../../text/times.js';
import { type Connection, errorIn } from '../host.js';

/** The part of https://cockpit-project.org/guide/latest/api-base1.html that is used here. */
interface Cockpit {
  http(socket: string, options: { readonly superuser: 'try' }): { request(options: HttpRequest): HttpAnswer };
  /** By the name of the package. */
  readonly manifests?: Readonly<Record<string, unknown>>;
}

interface HttpRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/** Unlike a promise, it passes the body of a refusal too. `problem` is set if there was no HTTP answer. */
interface HttpAnswer {
  then(
    done: (body: string) => void,
    failed: (error: { readonly problem?: string | null }, body?: string) => void,
  ): unknown;
}

declare const cockpit: Cockpit;

const socket = '/run/holdfast/holdfast.sock';
/** The problem codes with which Cockpit reports that its own connection has ended. `terminated` is the agent's doing. */
const lostSession: readonly unknown[] = ['disconnected', 'timeout', 'no-session'];

function request(method: string, path: string, body?: unknown): Promise<unknown> {
  const sent = { method, path, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) ?? '' };
  return new Promise<string>((resolve, reject) => {
    // With administrative access the agent sees root, and otherwise the user.
    const answer = cockpit.http(socket, { superuser: 'try' }).request(sent);
    answer.then(resolve, ({ problem }, text = '') => reject(refusalIn(text) ?? new Error(failureOf(problem, method))));
  }).then((text) => JSON.parse(text));
}

function refusalIn(text: string): Error | null {
  try {
    return errorIn(JSON.parse(text));
  } catch {
    return null;
  }
}

function failureOf(problem: unknown, method: string): string {
  const cause = lostSession.includes(problem)
    ? 'The connection to this node was lost.'
    : `holdfastd does not answer on ${socket} (${problem ?? 'no valid answer'}): check 'systemctl status holdfast'.`;
  return method === 'POST' ? `${cause} Check whether the change was made before you repeat it.` : cause;
}

/** Cockpit listens on the same port on all nodes, and a node's name is its host name, in the same domain. */
function addressOn(node: string, local: string | null, page: string): string {
  const { protocol, hostname, port, pathname } = location;
  const domain = hostname.startsWith(`${local}.`) && !node.includes('.') ? hostname.slice(`${local}`.length) : '';
  const host = node === local ? hostname : node.includes(':') ? `[${node}]` : node + domain;
  const root = pathname.slice(0, pathname.search(/\/cockpit(\+[^/]*)?\/[@$]/));
  return `${protocol}//${host}${port === '' ? '' : `:${port}`}${root}/${page}`;
}

export const connection: Connection = {
  request,
  allowsChanges: true,
  pollMs: 1_000,
  timeText: localTimeText,
  howToChange: 'To make changes, turn on administrative access.',
  links: {
    pageOf: (node, local) => addressOn(node, local, 'holdfast'),
    vmOf: (name, node, local) =>
      cockpit.manifests?.machines === undefined
        ? null
        : addressOn(node, local, `machines#/vm?name=${encodeURIComponent(name)}&connection=system`),
  },
};
