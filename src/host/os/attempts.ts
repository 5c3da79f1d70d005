/**
 * Runs a program or makes an HTTP request, and describes a failure as a clause. For health probes and notifications.
 */

import { request as requestHttp } from 'node:http';
import type { RequestOptions } from 'node:https';
import { getSystemErrorMap } from 'node:util';
import { type CommandRunner, lastingErrors, type ProcessOutput, type ProcessRequest, runChild } from './process.js';
import { agentMessage } from './program-message.js';
import { noAnswer, RepeatedPrograms, StillHanging } from './programs.js';

type Program = Pick<ProcessRequest, 'file' | 'args' | 'environment' | 'timeoutMs' | 'input' | 'endsGroup'>;

/** This node ran short of something, so the attempt could not begin. That says nothing about its target. */
export class NotBegun extends Error {}

/** Connection errors that mean that this node lacks file descriptors, memory or ports. */
const shortages: ReadonlySet<string> = new Set(['EMFILE', 'ENFILE', 'ENOMEM', 'ENOBUFS', 'EAGAIN', 'EADDRNOTAVAIL']);

export class Attempts {
  readonly #programs: RepeatedPrograms;

  constructor(run: CommandRunner = runChild) {
    this.#programs = new RepeatedPrograms(run);
  }

  /**
   * Resolves with the reason for a failure; null if the program exits with status 0. The reason omits the program's
   * arguments, which may be passwords. @throws NotBegun
   * @param quote gets the line of its output that explains a failure, and returns what the reason may say of that
   */
  async run(name: string, program: Program, quote = (message: string) => message): Promise<string | null> {
    const explain = ({ stderr, stdout }: ProcessOutput): string =>
      quote(agentMessage(stderr, stdout, { argument: program.args.join('\n') }));
    // A user's program may choose its own locale.
    const environment = { LC_ALL: '', ...program.environment };
    const call = { ...program, environment, name, explain, keepBytes: 1_024, maxBytes: 16 * 1024 * 1024 };
    const end = await this.#programs.run(name, call).catch((error: Error) => error);
    if (end instanceof StillHanging) return `an earlier one cannot be killed: ${end.message}`;
    if (end instanceof Error) throw new NotBegun(end.message);
    if (end.kind === 'unstartable' && !lastingErrors.has(end.code)) throw new NotBegun(end.failure ?? '');
    return end.failure;
  }
}

/** Resolves with the HTTP status. Rejects with the reason if the server does not answer. */
export async function httpStatus(url: string, options: RequestOptions, timeoutMs: number, body = ''): Promise<number> {
  // TLS takes a megabyte of memory, and most agents never need it.
  const request = url.startsWith('https:') ? (await import('node:https')).request : requestHttp;
  const signal = AbortSignal.timeout(timeoutMs);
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
