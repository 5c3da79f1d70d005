/**
 * Serves the page to one local browser. Every local user can connect to a loopback address, and so can every web site
 * that a user opens. So the page has to prove that it was opened with the link that this command printed.
 */

import { createHash, randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { HoldfastError } from '../core/errors.js';
import { jsonBytes, readJson, send, sendError } from './http-messages.js';
import { HttpRefusal } from './http-refusal.js';

export interface PageServerOptions {
  readonly html: string;
  /** The page shows the simulator or a live cluster. A read-only page offers no changes. */
  readonly kind: 'simulator' | 'live' | 'live read-only';
  /** 0: any free port. */
  readonly port: number;
  /** If the port is taken, any free one is used instead. */
  readonly isPortOptional?: boolean;
  readonly maxBodyBytes: number;
  /** Answers a request from the page. Rejects with a HoldfastError to refuse it. */
  readonly answer: (request: PageRequest) => Promise<unknown>;
  /** Receives the link for the first browser, and a new one each time a link is used. */
  readonly onLink: (link: string) => void;
}

export interface PageRequest {
  readonly method: 'GET' | 'POST';
  /** Without `/api`. */
  readonly path: string;
  readonly query: URLSearchParams;
  readonly body: unknown;
}

const simulatorScript = /<script type="text\/plain" id="simulator">.*?<\/script>/s;

/** Reads the page that `npm run page` has built. @throws HF_NOT_FOUND */
export async function readPage(): Promise<string> {
  const file = new URL('../../holdfast-simulator.html', import.meta.url);
  return readFile(file, 'utf8').catch(() => {
    throw new HoldfastError('HF_NOT_FOUND', "the page is missing from this installation: build it with 'npm run page'");
  });
}

const address = '127.0.0.1';
const loopback = /^(localhost|127(\.\d{1,3}){3}|\[::1\])(:\d{1,5})?$/i;
const limits = {
  /** Browsers with a valid key. The oldest is evicted to make room for another. */
  browsers: 8,
  /** Connections without a valid key. The oldest is evicted to make room for another. */
  strangers: 64,
  headerBytes: 8_192,
  headersMs: 5_000,
  requestMs: 10_000,
} as const;

export class PageServer {
  readonly #options: PageServerOptions;
  readonly #html: Buffer;
  readonly #http: Server;
  readonly #policy: string;
  /** The hashes of the browsers' keys. Comparing hashes leaks nothing about a key through timing. */
  readonly #keys = new Set<string>();
  readonly #strangers = new Set<Socket>();
  #token = '';

  /** @throws HF_ARGUMENT if the port is taken */
  static start(options: PageServerOptions): Promise<PageServer> {
    const started = PageServer.#listen(options);
    return options.isPortOptional ? started.catch(() => PageServer.#listen({ ...options, port: 0 })) : started;
  }

  static async #listen(options: PageServerOptions): Promise<PageServer> {
    const server = new PageServer(options);
    await new Promise<void>((resolve, reject) => {
      server.#http.once('error', (error: NodeJS.ErrnoException) =>
        reject(
          new HoldfastError(
            'HF_ARGUMENT',
            `port ${options.port} cannot be used (${error.code}): choose another one with --port`,
          ),
        ),
      );
      server.#http.listen(options.port, address, resolve);
    });
    server.#newLink();
    return server;
  }

  private constructor(options: PageServerOptions) {
    this.#options = options;
    // The simulator is half of the page, and a browser would spend time on it.
    const html = options.kind === 'simulator' ? options.html : options.html.replace(simulatorScript, '');
    this.#html = Buffer.from(html.replace('<html', `<html data-server="${options.kind}"`));
    const policy = /<meta http-equiv="content-security-policy" content="([^"]+)">/.exec(options.html)?.[1] ?? '';
    this.#policy = `${policy}; frame-ancestors 'none'`;
    const { headerBytes: maxHeaderSize, headersMs: headersTimeout, requestMs: requestTimeout } = limits;
    this.#http = createServer({ maxHeaderSize, headersTimeout, requestTimeout, connectionsCheckingInterval: 1_000 });
    this.#http.on('connection', (socket) => this.#meet(socket));
    this.#http.on('request', (request: IncomingMessage, response: ServerResponse) => {
      // A client that disconnects early ends only its own request.
      response.on('error', () => undefined);
      this.#serve(request, response).catch((error: Error) => {
        const bug = new HoldfastError('HF_INTERNAL', `the request failed because of a bug: ${error.message}`);
        const refusal = error instanceof HoldfastError ? error : bug;
        // A person reads the answer to an address that was typed.
        const isTyped = refusal instanceof HttpRefusal && request.headers.accept?.includes('text/html') === true;
        if (isTyped)
          send(response, refusal.status, Buffer.from(refusal.message), { 'content-type': 'text/plain; charset=utf-8' });
        else sendError(response, refusal);
      });
    });
  }

  async close(): Promise<void> {
    this.#http.closeAllConnections();
    await new Promise((resolve) => this.#http.close(resolve));
  }

  get #own(): URL {
    return new URL(`http://${address}:${(this.#http.address() as AddressInfo).port}`);
  }

  #newLink(): void {
    this.#token = newSecret();
    this.#options.onLink(`${this.#own.origin}/#token=${this.#token}`);
  }

  #meet(socket: Socket): void {
    this.#strangers.add(socket);
    socket.once('close', () => this.#strangers.delete(socket));
    const [oldest] = this.#strangers;
    if (this.#strangers.size > limits.strangers) oldest?.destroy();
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    for (const [name, value] of Object.entries(headers)) response.setHeader(name, value);
    this.#refuseForeign(request);
    const { method, url = '' } = request;
    const { pathname, searchParams: query } = new URL(url, this.#own);
    if (pathname === '/' && (method === 'GET' || method === 'HEAD')) {
      const type = { 'content-type': 'text/html; charset=utf-8', 'content-security-policy': this.#policy };
      send(response, 200, this.#html, type);
      return;
    }
    if (pathname === '/key' && method === 'POST') {
      send(response, 200, jsonBytes({ key: this.#exchange(await readJson(request, 1_024)) }));
      return;
    }
    if (!pathname.startsWith('/api/') || (method !== 'GET' && method !== 'POST')) {
      throw new HoldfastError('HF_NOT_FOUND', 'there is nothing here: open the link that holdfast printed');
    }
    const [, key = ''] = /^Bearer ([\w-]{1,64})$/.exec(request.headers.authorization ?? '') ?? [];
    if (!this.#keys.has(hashOf(key))) {
      throw new HoldfastError('HF_FORBIDDEN', 'this page is no longer valid: open the link that holdfast printed');
    }
    this.#strangers.delete(request.socket);
    const body = method === 'POST' ? await readJson(request, this.#options.maxBodyBytes) : undefined;
    const path = pathname.slice('/api'.length);
    send(response, 200, jsonBytes((await this.#options.answer({ method, path, query, body })) ?? null));
  }

  /**
   * A web site can point its own name at this address, and then read what the browser gets (DNS rebinding). It cannot
   * choose the Host header, though, or hide that a request comes from another origin. A tunnel may begin at any port.
   */
  #refuseForeign({ headers: { host = '', origin } }: IncomingMessage): void {
    if (loopback.test(host) && (origin === undefined || origin === `http://${host}`)) return;
    throw new HttpRefusal(
      403,
      'the page is served only as localhost or a loopback address: open the link as it was printed, or through an ssh tunnel',
    );
  }

  /** Each token works only once, so that a link in a browser history or a log is worthless. */
  #exchange(body: unknown): string {
    const token = typeof body === 'object' && body !== null && 'token' in body ? body.token : undefined;
    if (typeof token !== 'string' || hashOf(token) !== hashOf(this.#token)) {
      throw new HoldfastError(
        'HF_FORBIDDEN',
        'this link has already been used: open the newest one that holdfast printed',
      );
    }
    const key = newSecret();
    this.#keys.add(hashOf(key));
    const [oldest = ''] = this.#keys;
    if (this.#keys.size > limits.browsers) this.#keys.delete(oldest);
    this.#newLink();
    return key;
  }
}

const headers = {
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
} as const;

function newSecret(): string {
  return randomBytes(24).toString('base64url');
}

function hashOf(secret: string): string {
  return createHash('sha256').update(secret).digest('hex');
}
