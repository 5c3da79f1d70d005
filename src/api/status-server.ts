/**
 * The status server: HTTP over a Unix socket. Every local user may read, and only root and the admin group may make
 * changes. No client can delay the agent, whatever it sends, because all work for clients goes through `Turns`,
 * and what may take long is done by workers (control/workers.ts).
 */

import { createServer as createHttpServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { AgentControl } from '../control/control.js';
import { AssertionError, HoldfastError } from '../core/errors.js';
import { createChanges, createEventStream, serverLimits } from './agent-access.js';
import { cockpitLoginOf } from './cockpit-login.js';
import { rawAnswer, sendError } from './http-messages.js';
import { HttpRefusal } from './http-refusal.js';
import { KnownAnswers, type RouteContext, serve } from './routes.js';
import {
  type ClientCredentials,
  listenOnSocket,
  loginOf,
  mayChange,
  readLoginUid,
  readProcessStatus,
  SlicedConnection,
} from './socket.js';
import { Turns } from './turns.js';
import { unprivilegedHeader } from './unprivileged.js';
import { packageVersion, versionHeader } from './version.js';

/** The part of a pino logger that the server needs. */
export interface StatusLog {
  warn(detail: object, message: string): void;
  error(detail: object, message: string): void;
}

export interface StatusServerOptions {
  readonly socketPath: string;
  readonly control: AgentControl;
  /** Returns SO_PEERCRED of a connected socket. */
  readonly clientCredentials: (fd: number) => ClientCredentials;
  /** Returns the name of the user with this id. Default: `uid NUMBER`. */
  readonly userName?: (uid: number) => string;
  /**
   * Members of this group have the same rights as root. Without it, only root may make changes. Read for each request,
   * because the group may be resolved late.
   */
  readonly adminGid?: number | undefined;
  readonly log: StatusLog;
}

export interface StatusServer {
  /** @throws HF_EXISTS if another agent listens on the socket; HF_CONFIG if the path cannot be used */
  listen(): Promise<void>;
  /** Waits for the pending answers, at most serverLimits.closeMs. */
  close(): Promise<void>;
}

export function createStatusServer(options: StatusServerOptions): StatusServer {
  return new HttpStatusServer(options);
}

/** One connection. */
interface Client {
  /** Null if the kernel did not report them. Such a client may only read. */
  readonly credentials: ClientCredentials | null;
  /** The answer in progress. */
  response: ServerResponse | null;
  /** The connection ends after the answer in progress. */
  ending: boolean;
}

class HttpStatusServer implements StatusServer {
  readonly #options: StatusServerOptions;
  readonly #clients = new Map<Duplex, Client>();
  readonly #turns = new Turns();
  /** Connections that only get a "try again later". */
  #refusals = 0;
  readonly #context: RouteContext;
  readonly #http = createHttp(
    (request, response) => this.#handle(request, response),
    (connection) => this.#clients.get(connection)?.response?.headersSent ?? false,
  );
  readonly #listener = createServer({ allowHalfOpen: true }, (socket) => this.#accept(socket));

  constructor(options: StatusServerOptions) {
    this.#options = options;
    const { control } = options;
    const changesFor = createChanges(control, (error) => this.#reportBug(error));
    const events = createEventStream(control, (job) => this.#turns.add(0, job));
    this.#context = { control, events, changesFor, answers: new KnownAnswers(control) };
  }

  async listen(): Promise<void> {
    await listenOnSocket(this.#listener, this.#options.socketPath);
    this.#listener.on('error', (error) => this.#options.log.error({ err: error }, 'the status socket failed'));
  }

  close(): Promise<void> {
    return new Promise((resolve) => {
      const force = setTimeout(() => this.#endAll(() => true), serverLimits.closeMs);
      this.#listener.close(() => {
        clearTimeout(force);
        resolve();
      });
      this.#context.events.close();
      this.#http.close();
      this.#endAll((client) => client.response === null);
    });
  }

  #endAll(atOnce: (client: Client) => boolean): void {
    for (const [connection, client] of this.#clients) {
      client.ending = true;
      if (atOnce(client)) connection.destroy();
    }
  }

  #credentialsOf(socket: Socket): ClientCredentials | null {
    try {
      return this.#options.clientCredentials(fdOf(socket));
    } catch (error) {
      this.#options.log.warn({ err: error }, 'cannot identify a client of the status socket, so it may only read');
      return null;
    }
  }

  #accept(socket: Socket): void {
    const credentials = this.#credentialsOf(socket);
    const uid = credentials?.uid ?? -1;
    const busy = this.#whyBusy(uid);
    if (busy !== null && this.#refusals >= serverLimits.refusals) {
      socket.destroy();
      return;
    }
    const connection = new SlicedConnection(socket, this.#turns, uid);
    if (busy !== null) {
      this.#refusals += 1;
      connection.once('close', () => {
        this.#refusals -= 1;
      });
      endWith(connection, rawAnswer(503, 'HF_BUSY', `nothing was done, because ${busy}: try again later`));
      return;
    }
    this.#clients.set(connection, { credentials, response: null, ending: false });
    connection.once('close', () => this.#clients.delete(connection));
    this.#http.emit('connection', connection);
  }

  /** Returns why a user may not open another connection now, or null. */
  #whyBusy(uid: number): string | null {
    const limit = uid === 0 ? serverLimits.served : serverLimits.servedOfOthers;
    if (this.#clients.size >= limit) return `${limit} connections are already open`;
    if (uid === 0) return null;
    const own = [...this.#clients.values()].filter(({ credentials }) => (credentials?.uid ?? -1) === uid).length;
    return own < serverLimits.servedOfOne ? null : `user ${uid} already has ${own} connections`;
  }

  #handle(request: IncomingMessage, response: ServerResponse): void {
    // An error without a listener would crash the agent. A client that disconnects causes none here; only a bug does.
    response.on('error', (error) => this.#reportBug(error));
    response.setHeader(versionHeader, packageVersion);
    const client = this.#clients.get(request.socket);
    if (client === undefined) return;
    if (client.response !== null) {
      // Normal clients wait for an answer before the next request. This one is disconnected after its answer.
      client.ending = true;
      return;
    }
    const unreadBytes = this.#unreadBy(client);
    if (unreadBytes > serverLimits.unreadBytes) {
      const message = `nothing was done, because you have not read ${unreadBytes} bytes of earlier answers: read them first`;
      sendError(response, new HoldfastError('HF_BUSY', message));
      return;
    }
    client.response = response;
    const gone = new AbortController();
    response.once('close', () => {
      if (!response.writableEnded) gone.abort();
      client.response = null;
      if (client.ending) request.socket.destroySoon();
    });
    const asker = {
      gone: gone.signal,
      mayChange: () => !(unprivilegedHeader in request.headers) && this.#mayChange(client),
      user: () => this.#userOf(client),
    };
    serve(this.#context, request, response, asker).catch((error: unknown) => {
      sendError(response, error);
      if (!(error instanceof HoldfastError)) this.#reportBug(error);
    });
  }

  /** Unread answers take up memory. Root may have any number of them. */
  #unreadBy({ credentials }: Client): number {
    if (credentials?.uid === 0) return 0;
    const own = [...this.#clients].filter(([, client]) => client.credentials?.uid === credentials?.uid);
    return own.reduce((sum, [connection]) => sum + connection.writableLength, 0);
  }

  #mayChange({ credentials }: Client): boolean {
    return credentials !== null && mayChange(credentials, this.#options.adminGid, readProcessStatus);
  }

  #userOf({ credentials }: Client): string {
    if (credentials === null) return 'an unknown user';
    const { userName = (uid: number) => `uid ${uid}` } = this.#options;
    const name = userName(credentials.uid);
    const loginUid = loginOf(credentials, readLoginUid) ?? cockpitLoginOf(credentials);
    return loginUid === null || loginUid === credentials.uid ? name : `${userName(loginUid)} as ${name}`;
  }

  /** Logs an unexpected error. A failed assertion is rethrown outside the request, and so ends the process. */
  #reportBug(error: unknown): void {
    this.#options.log.error({ err: error }, 'a request on the status socket failed because of a bug');
    if (!(error instanceof AssertionError)) return;
    setImmediate(() => {
      throw error;
    });
  }
}

/** Returns the file descriptor of a socket, which Node exposes only in its internal handle. */
function fdOf(socket: Socket): number {
  const handle: unknown = Reflect.get(socket, '_handle');
  const fd: unknown = typeof handle === 'object' && handle !== null ? Reflect.get(handle, 'fd') : undefined;
  return typeof fd === 'number' ? fd : -1;
}

/**
 * Sets up node:http for connections that it receives with `emit('connection', …)`. It never listens itself.
 * @param isAnswering returns true if an answer on this connection has begun, which another answer would garble
 */
function createHttp(
  handle: (request: IncomingMessage, response: ServerResponse) => void,
  isAnswering: (connection: Duplex) => boolean,
): Server {
  const http = createHttpServer({
    maxHeaderSize: serverLimits.headerBytes,
    headersTimeout: serverLimits.headersMs,
    requestTimeout: serverLimits.requestMs,
    connectionsCheckingInterval: 1_000,
    requireHostHeader: false,
  });
  http.keepAliveTimeout = serverLimits.keepAliveMs;
  http.maxHeadersCount = 64;
  // Longer than any change may take. Event streams have keep-alives.
  http.timeout = serverLimits.mutationMs + serverLimits.requestMs;
  // Also answers a client that has half-closed its socket. Node has no documented option for this.
  Object.assign(http, { httpAllowHalfOpen: true });
  http.on('request', handle);
  http.on('checkExpectation', (_request: IncomingMessage, response: ServerResponse) =>
    sendError(response, new HttpRefusal(417, 'the only supported expectation is 100-continue')),
  );
  http.on('connect', (_request: IncomingMessage, connection: Duplex) =>
    endWith(connection, rawAnswer(405, 'HF_ARGUMENT', 'CONNECT is not supported: GET /v1 lists all requests')),
  );
  http.on('clientError', (error: NodeJS.ErrnoException, connection: Duplex) => {
    if (isAnswering(connection)) connection.destroy();
    else endWith(connection, answerTo(error));
  });
  // Node checks the time limits only after this event.
  http.emit('listening');
  return http;
}

/** Returns the answer to a request that is not HTTP, or did not arrive in time. */
function answerTo(error: NodeJS.ErrnoException): string {
  if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT') {
    return rawAnswer(408, 'HF_ARGUMENT', 'the request did not arrive in time');
  }
  if (error.code === 'HPE_HEADER_OVERFLOW') {
    const message = `the request header is longer than ${serverLimits.headerBytes} bytes`;
    return rawAnswer(431, 'HF_ARGUMENT', message);
  }
  return rawAnswer(400, 'HF_ARGUMENT', `this is not an HTTP/1.1 request (${error.code ?? 'unknown error'})`);
}

/** Ends a connection with one last answer. */
function endWith(connection: Duplex, answer: string): void {
  // The client may disconnect before it has read the answer. An error without a listener would crash the agent.
  connection.on('error', () => connection.destroy());
  if (connection.writable) connection.write(answer);
  if (connection instanceof SlicedConnection) connection.destroySoon();
  else connection.destroy();
}
