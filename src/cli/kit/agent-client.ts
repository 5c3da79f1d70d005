/** The client of the agent's status socket, with an error for each way in which the agent may fail to answer. */

import { statSync } from 'node:fs';
import { type ClientRequest, request as httpRequest, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Acts, ChangeAnswer, Reads } from '../../api/answers.js';
import { matchPath } from '../../api/paths.js';
import { unprivilegedHeader } from '../../api/unprivileged.js';
import { versionHeader } from '../../api/version.js';
import { type ErrorCode, errorCodes, HoldfastError } from '../../core/errors.js';
import type { Preview } from '../../core/explain/preview.js';
import type { Problem } from '../../core/problem.js';
import { prefixed, problem } from '../../core/problem.js';
import type { AgentEvent } from '../../status/report.js';
import type { Goal } from '../../status/verdicts/wait.js';
import { noteVersion, olderAgentContact, readCompletions, rejectedByAgent, unsupportedByAgent } from './older-agent.js';

/** Far longer than a read takes, because the agent answers it from memory. */
const readMs = 10_000;
const maxAnswerBytes = 67_108_864;
/** The agent sends an event or a keep-alive at least every 15 s. */
const silenceMs = 40_000;
const maxFrameCharacters = 1_048_576;

/** The header with a warning if the answer may be out of date, because the node has no quorum. */
const staleHeader = 'holdfast-stale';

/** While many other clients connect, a connection may be refused. It is then retried for this long. */
const patienceMs = 5_000;
const retryMs = 50;

const stranger = 'the program that answers is not holdfastd';

interface Call {
  readonly signal?: AbortSignal;
  readonly method: 'GET' | 'POST';
  readonly path: string;
  readonly body?: unknown;
  readonly timeoutMs: number;
}

interface Reply {
  /** A HoldfastError if the agent has refused the request. */
  readonly answer: unknown;
  /** The agent is older than this command. */
  readonly isOlder: boolean;
}

const causes: Readonly<Record<string, Problem>> = {
  ENOENT: problem('there is no such socket', "start holdfastd with 'systemctl start holdfast', or check --socket"),
  EACCES: problem('you have no permission to open it', 'run this as root, or check the permissions of its directory'),
  ECONNREFUSED: problem('no process is listening on it', 'start holdfastd, and check its journal for why it exited'),
  ENOTSOCK: problem('it is not a socket', 'check --socket and HOLDFAST_SOCKET'),
  ENOTDIR: problem('a part of the path is not a directory', 'check --socket and HOLDFAST_SOCKET'),
  EAGAIN: problem('it is not accepting connections', 'check whether holdfastd is stopped or overloaded'),
};

function unreachable(socketPath: string, cause: Problem, error?: Error): HoldfastError {
  return new HoldfastError('HF_UNREACHABLE', prefixed(`cannot reach holdfastd on ${socketPath}: `, cause), {
    cause: error,
  });
}

function systemCode(error: Error): string {
  return 'code' in error && typeof error.code === 'string' ? error.code : error.message;
}

/** Returns whether the socket's backlog was full. The agent has then received nothing. */
function isFull(error: unknown): boolean {
  const cause = error instanceof HoldfastError ? error.cause : undefined;
  return cause instanceof Error && systemCode(cause) === 'EAGAIN';
}

/** Returns the code of a failed connection. Linux reports ECONNREFUSED for a path that is not a socket, too. */
function connectionCode(error: Error, socketPath: string): string {
  const code = systemCode(error);
  if (code !== 'ECONNREFUSED') return code;
  return statSync(socketPath, { throwIfNoEntry: false })?.isSocket() === false ? 'ENOTSOCK' : code;
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null;
}

/** Returns the error that an answer contains, or null. */
function errorIn(body: unknown): HoldfastError | null {
  const error = isObject(body) ? body.error : undefined;
  if (!isObject(error) || typeof error.code !== 'string' || typeof error.message !== 'string') return null;
  const code = Object.hasOwn(errorCodes, error.code) ? (error.code as ErrorCode) : 'HF_INTERNAL';
  return new HoldfastError(code, error.message);
}

async function textOf(response: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of response) {
    const bytes = Buffer.from(chunk);
    length += bytes.length;
    if (length > maxAnswerBytes) throw new Error(`its answer is longer than ${maxAnswerBytes} bytes`);
    chunks.push(bytes);
  }
  return Buffer.concat(chunks).toString();
}

/** @throws SyntaxError if the answer does not come from holdfastd */
async function replyOf(response: IncomingMessage): Promise<Reply> {
  const value: unknown = JSON.parse(await textOf(response));
  const error = errorIn(value);
  if (error === null && response.statusCode !== 200) throw new SyntaxError(`status ${response.statusCode}`);
  return { answer: error ?? value, isOlder: noteVersion(response.headers[versionHeader]) };
}

/** Completes a path of the route table. */
export interface Place {
  /** Replaces the part in braces. */
  readonly name?: string;
  /** Such as `limit=5`. */
  readonly query?: string;
}

function pathTo(pattern: string, { name = '', query = '' }: Place = {}): string {
  const path = pattern.replace(/\{\w+\}/, () => segment(name));
  return query === '' ? path : `${path}?${query}`;
}

/** Sends requests to the agent of this node. Everything that it throws is a HoldfastError. */
export class AgentClient {
  readonly #socketPath: string;
  readonly #remark: (text: string) => void;
  readonly #remarked = new Set<string>();
  #isUnprivileged = false;

  /** @param remark receives each warning about the answers once, such as that they may be out of date */
  constructor(socketPath: string, remark: (text: string) => void = () => undefined) {
    // A path in a socket address has at most 107 bytes (unix(7)). A longer one would be silently truncated.
    if (socketPath === '' || Buffer.byteLength(socketPath) > 107 || socketPath.includes('\0')) {
      const message = `the socket path "${socketPath}" must be 1 to 107 bytes long: check --socket and HOLDFAST_SOCKET`;
      throw new HoldfastError('HF_ARGUMENT', message);
    }
    this.#socketPath = socketPath;
    this.#remark = remark;
  }

  /**
   * From now on, the agent answers as it would answer any local user.
   * @throws HF_CONFLICT if the agent is too old for that
   */
  async dropPrivileges(): Promise<void> {
    this.#isUnprivileged = true;
    if ((await this.get('/v1/access')).isAdmin) throw unsupportedByAgent();
  }

  get<Path extends keyof Reads>(path: Path, place?: Place, timeoutMs = readMs): Promise<Reads[Path]> {
    const call = { method: 'GET', path: pathTo(path, place), timeoutMs } as const;
    return this.#call<Reads[Path]>(call, (cause) => this.#silent(cause), readCompletions[path]);
  }

  /** Passes on a GET request that another client has built. */
  read(path: string, timeoutMs: number): Promise<unknown> {
    return this.#call({ method: 'GET', path, timeoutMs }, (cause) => this.#silent(cause));
  }

  /** Sends a request that changes nothing, or that can safely be repeated. */
  act<Path extends keyof Acts>(path: Path, body: unknown, timeoutMs: number): Promise<Acts[Path]> {
    const call = { method: 'POST', path, body, timeoutMs } as const;
    return this.#call<Acts[Path]>(call, (cause) => this.#silent(cause));
  }

  /** Requests a preview of a change. */
  preview(path: string, body: unknown, timeoutMs: number): Promise<Preview> {
    const call = { method: 'POST', path: `${path}?dry-run=1`, body, timeoutMs } as const;
    return this.#call(call, (cause) => this.#silent(cause));
  }

  /** Requests a change and waits for its commit. An error after the request was sent is HF_OUTCOME_UNKNOWN. */
  change<Answer = ChangeAnswer>(path: string, body: unknown, timeoutMs: number): Promise<Answer> {
    const lost = (cause: string) => {
      const message = `the change may or may not have been made, because ${cause}: check before you retry`;
      return new HoldfastError('HF_OUTCOME_UNKNOWN', message);
    };
    return this.#call({ method: 'POST', path, body, timeoutMs }, lost, (answer: Answer) => {
      olderAgentContact.hasCommitted = true;
      return answer;
    });
  }

  /** The error for a program that accepts the connection but does not answer properly. */
  #silent(cause: string): HoldfastError {
    return unreachable(this.#socketPath, problem(cause, 'check the journal of holdfastd, and that this is its socket'));
  }

  /**
   * @param lost builds the error for a failure after the connection was established
   * @param fromOlder receives the answer of an older agent, and completes it
   * @returns the answer, with the type that the path has in `api/answers.ts`, since the agent's own code builds it
   */
  async #call<Answer>(
    call: Call,
    lost: (cause: string) => HoldfastError,
    fromOlder: (answer: Answer) => Answer = (answer) => answer,
  ): Promise<Answer> {
    const { answer, isOlder } = await this.#reply(call, lost);
    if (answer instanceof HoldfastError) throw isOlder ? await this.#olderRefusal(call, answer) : answer;
    if (!isOlder) return answer as Answer;
    olderAgentContact.hasAnswered = true;
    try {
      return fromOlder(answer as Answer);
    } catch {
      // It lacks fields that every version has.
      throw lost(stranger);
    }
  }

  /** A missing route has the same code as a missing resource. Only the agent's list of routes distinguishes them. */
  async #olderRefusal({ method, path }: Call, error: HoldfastError): Promise<HoldfastError> {
    if (error.code !== 'HF_NOT_FOUND' && error.code !== 'HF_ARGUMENT') return error;
    const [bare = ''] = path.split('?');
    const isMissing = await this.#reply({ method: 'GET', path: '/v1', timeoutMs: readMs }, () => error)
      .then(({ answer }) => (answer as Reads['/v1']).routes)
      .then((routes) => !routes.some((route) => route.method === method && matchPath(route.path, bare) !== null))
      .catch(() => false);
    if (isMissing) return unsupportedByAgent();
    return error.code === 'HF_ARGUMENT' ? rejectedByAgent(error) : error;
  }

  async #reply(call: Call, lost: (cause: string) => HoldfastError): Promise<Reply> {
    // The first use of `performance` would take longer than the request.
    for (const startS = process.uptime(); ; await sleep(retryMs)) {
      try {
        return await this.#callOnce(call, lost);
      } catch (error) {
        if (!isFull(error) || (process.uptime() - startS) * 1_000 > patienceMs) throw error;
      }
    }
  }

  #callOnce(call: Call, lost: (cause: string) => HoldfastError): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const request = this.#open(call, reject, lost);
      const timer = setTimeout(() => {
        reject(lost(`there was no answer within ${call.timeoutMs / 1000} s`));
        request.destroy();
      }, call.timeoutMs);
      request.once('close', () => clearTimeout(timer));
      request.once('response', (response) => {
        const stale = response.headers[staleHeader];
        if (typeof stale === 'string') this.#remarkOnce(stale);
        replyOf(response).then(resolve, (error) => reject(this.#refusal(error, lost)));
      });
    });
  }

  #remarkOnce(text: string): void {
    if (!this.#remarked.has(text)) this.#remark(text);
    this.#remarked.add(text);
  }

  /** Sends the request. A failed connection has an error of its own, since then the agent has received nothing. */
  #open(
    { method, path, body, signal }: Omit<Call, 'timeoutMs'>,
    reject: (error: HoldfastError) => void,
    lost: (cause: string) => HoldfastError,
  ): ClientRequest {
    const payload = body === undefined ? undefined : JSON.stringify(body);
    const headers = {
      host: 'holdfast',
      connection: 'close',
      ...(this.#isUnprivileged && { [unprivilegedHeader]: '1' }),
      ...(payload === undefined
        ? {}
        : { 'content-type': 'application/json', 'content-length': Buffer.byteLength(payload) }),
    };
    const abort = signal === undefined ? {} : { signal };
    // An HTTP agent would check whether the host is an IPv6 address, which takes 3 ms the first time.
    const createConnection = () => connect(this.#socketPath);
    const request = httpRequest({ createConnection, method, path, headers, ...abort });
    let connected = false;
    request.once('socket', (socket) => {
      socket.once('connect', () => {
        connected = true;
      });
    });
    request.on('error', (error) => {
      if (connected) {
        reject(lost(`holdfastd closed the connection (${systemCode(error)})`));
        return;
      }
      const code = connectionCode(error, this.#socketPath);
      reject(unreachable(this.#socketPath, causes[code] ?? problem(`it cannot be opened (${code})`), error));
    });
    request.end(payload);
    return request;
  }

  /**
   * Yields the events from now on, until the caller leaves the loop or aborts.
   * @param onConnected is called when no later event can be missed
   * @throws HF_UNREACHABLE if the agent ends the stream or sends nothing for 40 s
   */
  async *events(signal: AbortSignal, onConnected?: () => void): AsyncGenerator<AgentEvent> {
    try {
      const response = await this.#stream('/v1/events', signal);
      response.socket.setTimeout(silenceMs, () =>
        response.destroy(new Error(`nothing arrived for ${silenceMs / 1000} s`)),
      );
      onConnected?.();
      for await (const data of dataOf(response)) yield JSON.parse(data) as AgentEvent;
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof HoldfastError) throw error;
      const cause = error instanceof Error ? systemCode(error) : String(error);
      throw this.#silent(`the event stream was interrupted (${cause})`);
    }
    const cause = problem('it closed the event stream, probably to stop or restart', 'repeat the command later');
    throw unreachable(this.#socketPath, cause);
  }

  #stream(path: string, signal: AbortSignal): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      const lost = (cause: string) => this.#silent(cause);
      const request = this.#open({ method: 'GET', path, signal }, reject, lost);
      const timer = setTimeout(() => {
        reject(lost(`there was no answer within ${readMs / 1000} s`));
        request.destroy();
      }, readMs);
      request.once('close', () => clearTimeout(timer));
      request.once('response', (response) => {
        clearTimeout(timer);
        if (response.headers['content-type'] === 'text/event-stream') resolve(response);
        else
          replyOf(response).then(
            ({ answer }) => reject(answer instanceof HoldfastError ? answer : lost(stranger)),
            (error) => reject(this.#refusal(error, lost)),
          );
      });
    });
  }

  /** Turns a failure to read an answer into the error for the user. */
  #refusal(error: unknown, lost: (cause: string) => HoldfastError): HoldfastError {
    if (error instanceof SyntaxError) return lost(stranger);
    return lost(`the answer was cut short (${error instanceof Error ? systemCode(error) : String(error)})`);
  }
}

/** Yields the data of server-sent events, without comments and event names. */
async function* dataOf(response: IncomingMessage): AsyncGenerator<string> {
  response.setEncoding('utf8');
  let rest = '';
  for await (const chunk of response) {
    const frames = `${rest}${chunk}`.split('\n\n');
    rest = frames.pop() ?? '';
    if (rest.length > maxFrameCharacters) throw new Error(`an event is longer than ${maxFrameCharacters} characters`);
    for (const frame of frames) {
      const data = frame.split('\n').find((line) => line.startsWith('data: '));
      if (data !== undefined) yield data.slice('data: '.length);
    }
  }
}

/** The options that every command has. */
export interface CommonOptions {
  readonly socket: string;
  readonly json: boolean;
}

export interface Change {
  /** What `--wait` waits for. */
  readonly goal?: Goal;
  readonly path: string;
  readonly body: unknown;
  /** Returns the success message, such as "added ocf:web". The argument is the full name of the changed thing. */
  readonly done: (name: string) => string;
  /** The same if the cluster was already as requested. */
  readonly unchanged?: (name: string) => string;
  /** Makes the change if that takes more than one request. */
  readonly make?: (client: AgentClient, timeoutMs: number) => Promise<ChangeAnswer>;
  /** What to do if the outcome is unknown, as a clause. By default: check before you retry. */
  readonly ifUnknown?: string;
}

/** Encodes a name as a path segment. Only the agent validates it, so that the rules for names are in one place. */
export function segment(name: string): string {
  return encodeURIComponent(name);
}

export function resourcePath(sid: string, action?: string): string {
  const path = `/v1/resources/${segment(sid)}`;
  return action === undefined ? path : `${path}/${action}`;
}
