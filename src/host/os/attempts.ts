/**
 * Runs a program or makes an HTTP request, and describes a failure as a clause. For health probes and notifications.
 */

import { request as requestHttp } from 'node:http';
import { type RequestOptions, request as requestHttps } from 'node:https';
import { getSystemErrorMap } from 'node:util';
import {
  type CommandRunner,
  type GroupMember,
  isLeft,
  lastingErrors,
  type ProcessRequest,
  runChild,
} from './process.js';
import { agentMessage } from './program-message.js';

type Program = Pick<ProcessRequest, 'file' | 'args' | 'environment' | 'timeoutMs' | 'input' | 'endsGroup'>;

/** This node ran short of something, so the attempt could not begin. That says nothing about its target. */
export class NotBegun extends Error {}

/** Connection errors that mean that this node lacks file descriptors, memory or ports. */
const shortages: ReadonlySet<string> = new Set(['EMFILE', 'ENFILE', 'ENOMEM', 'ENOBUFS', 'EAGAIN', 'EADDRNOTAVAIL']);

/** Runs programs that are called repeatedly. */
export class Attempts {
  readonly #run: CommandRunner;
  /** Processes that survived SIGKILL when the program of that name last ran. */
  readonly #hanging = new Map<string, readonly GroupMember[]>();

  constructor(run: CommandRunner = runChild) {
    this.#run = run;
  }

  /**
   * Resolves with the reason for a failure; null if the program exits with status 0. The reason omits the program's
   * arguments, which may be passwords. @throws NotBegun
   */
  async run(name: string, program: Program): Promise<string | null> {
    // Otherwise a broken disk would leave one more hung process with each attempt.
    for (const member of this.#hanging.get(name) ?? []) {
      if (await isLeft(member).catch(notBegun)) return `an earlier one cannot be killed: ${member.text}`;
    }
    const environment = { PATH: process.env.PATH ?? '', ...program.environment };
    const limits = { killGraceMs: 1_000, keepBytes: 1_024, maxBytes: 16 * 1024 * 1024 };
    const end = await this.#run(name, { ...program, environment, ...limits }).catch(notBegun);
    const survivors = 'survivors' in end ? (end.survivors ?? []) : [];
    if (survivors.length === 0) this.#hanging.delete(name);
    else this.#hanging.set(name, survivors);
    if (end.kind === 'unstartable') {
      const reason = `it cannot be run (${end.code})`;
      return lastingErrors.has(end.code) ? reason : notBegun(new Error(reason));
    }
    if (end.kind === 'timeout') return noAnswer(program.timeoutMs);
    if (end.kind === 'exit' && end.status === 0) return null;
    const message = agentMessage(end.stderr, end.stdout, { argument: program.args.join('\n') });
    const how = end.kind === 'exit' ? `exit status ${end.status}` : `killed by ${end.signal}`;
    return message === '' ? how : `${how}: ${message}`;
  }
}

function notBegun({ message }: Error): never {
  throw new NotBegun(message);
}

/** Resolves with the HTTP status. Rejects with the reason if the server does not answer. */
export function httpStatus(url: string, options: RequestOptions, timeoutMs: number, body = ''): Promise<number> {
  const signal = AbortSignal.timeout(timeoutMs);
  const request = url.startsWith('https:') ? requestHttps : requestHttp;
  return new Promise((resolve, reject) => {
    request(url, { agent: false, signal, ...options }, (response) => {
      response.destroy();
      resolve(response.statusCode ?? 0);
    })
      .on('error', (error) => reject(failure(error, signal, timeoutMs)))
      .on('close', () => reject(new Error('the connection was closed')))
      .end(body);
  });
}

/** Returns an error whose message says why a connection failed. It is `NotBegun` if this node is the cause. */
export function failure(error: NodeJS.ErrnoException, { aborted }: AbortSignal, timeoutMs: number): Error {
  if (aborted) return new Error(noAnswer(timeoutMs));
  const [name = '', words = error.message] = getSystemErrorMap().get(error.errno ?? 0) ?? [];
  return shortages.has(name) ? new NotBegun(words) : new Error(words);
}

function noAnswer(timeoutMs: number): string {
  return `no answer within ${timeoutMs / 1_000} s`;
}
