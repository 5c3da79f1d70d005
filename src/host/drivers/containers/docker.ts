/** The part of Docker's Engine API that finds, watches and stops containers. */

import { readdirSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import * as z from 'zod';
import { HoldfastError } from '../../../core/errors.js';
import type { Systemd } from '../systemd/systemd.js';
import { type Container, containerSchema } from './container.js';

/** The filters of `docker ps`. */
export type Filters = Readonly<Partial<Record<'label' | 'name' | 'status', readonly string[]>>>;

/** The labels of a container, and its `name`. Null: events may have been missed. */
export type ContainerEvent = Readonly<Record<string, string>> | null;

const eventSchema = z.object({ Actor: z.object({ Attributes: z.record(z.string(), z.string()) }) });

/** Docker has not answered, or has refused. That says nothing about a container. */
export class DockerError extends Error {}

export interface DockerOptions {
  /** Prefix of /run, for tests. */
  readonly root?: string;
  readonly answerMs?: number;
}

const unit = 'docker.service';
/** Each has a directory for every running container: that of the system's containerd, and that of Docker's own. */
const taskDirectories = ['run/containerd', 'run/docker/containerd/daemon'].map(
  (base) => `${base}/io.containerd.runtime.v2.task/moby`,
);
const [notModified, notFound, conflict] = [304, 404, 409];

export class Docker {
  readonly #systemd: Pick<Systemd, 'stateOf' | 'property'>;
  readonly #root: string;
  readonly #answerMs: number;
  readonly #listeners: ((event: ContainerEvent) => void)[] = [];
  #isWatching = false;

  constructor(systemd: Pick<Systemd, 'stateOf' | 'property'>, { root = '/', answerMs = 20_000 }: DockerOptions = {}) {
    this.#systemd = systemd;
    this.#root = root;
    this.#answerMs = answerMs;
  }

  /** Calls the listener when a container starts, ends or changes its health, from the next `list` on. */
  onEvent(listener: (event: ContainerEvent) => void): void {
    this.#listeners.push(listener);
  }

  /** Includes those that have exited, unless Docker is stopped: a request would start it. */
  async list(filters: Filters): Promise<Container[]> {
    if (await this.isStopped()) return [];
    this.#watch();
    const listed = await this.#call('GET', `/containers/json?all=1&${query(filters)}`);
    const ids = z.array(z.object({ Id: z.string() })).parse(listed);
    const all = await Promise.all(ids.map(({ Id }) => this.#call('GET', `/containers/${Id}/json`, [notFound])));
    return all.flatMap((each) => (each === null ? [] : containerSchema.parse(each)));
  }

  /** Containers outlive their daemon with `live-restore`, or if it has crashed. */
  async isStopped(): Promise<boolean> {
    if (taskDirectories.some((directory) => hasEntries(join(this.#root, directory)))) return false;
    const { load, active } = await this.#systemd.stateOf(unit);
    return load !== 'not-found' && (active === 'inactive' || active === 'failed');
  }

  /** Returns when the daemon last began to stop, and when it was ready again, by the wall clock; 0 for never. */
  async lastRestart(): Promise<{ readonly fromMs: number; readonly toMs: number }> {
    const state = await this.#systemd.stateOf(unit);
    const read = async (name: string) => Number(await this.#systemd.property(state, 'Unit', name)) / 1_000;
    return { fromMs: await read('ActiveExitTimestamp'), toMs: await read('ActiveEnterTimestamp') };
  }

  async start({ id }: Container): Promise<void> {
    await this.#call('POST', `/containers/${id}/start`, [notModified, notFound]);
  }

  /** Resolves when it has ended. Its restart policy does not start it again. */
  async stop({ id }: Container, graceS: number): Promise<void> {
    await this.#call('POST', `/containers/${id}/stop?t=${graceS}`, [notModified, notFound], graceS * 1_000);
  }

  /** Unlike `stop` without a grace period, it sends no other signal first, on which a program would write more. */
  async kill({ id }: Container): Promise<void> {
    await this.#call('POST', `/containers/${id}/kill`, [notFound, conflict]);
  }

  /** With any other policy, even `on-failure`, Docker starts it at boot after a power loss. */
  async clearPolicy({ id }: Container): Promise<void> {
    await this.#call('POST', `/containers/${id}/update`, [notFound], 0, { RestartPolicy: { Name: 'no' } });
  }

  /** @param harmless the statuses for which it returns null */
  async #call(method: string, path: string, harmless: readonly number[] = [], extraMs = 0, body?: object) {
    const signal = AbortSignal.timeout(this.#answerMs + extraMs);
    const [status, answer] = await this.#send(method, path, signal, body)
      .then(async (response) => [response.statusCode ?? 0, await text(response)] as const)
      .catch((error: NodeJS.ErrnoException) => {
        if (error.code === 'ENOENT')
          throw new HoldfastError('HF_NOT_FOUND', 'Docker is not running on this node: install and start it');
        throw new DockerError(`Docker does not answer (${signal.aborted ? 'timeout' : (error.code ?? error.message)})`);
      });
    if (harmless.includes(status)) return null;
    if (status >= 300)
      throw new DockerError(`Docker refuses the request with the status ${status}: see 'journalctl -u docker'`);
    return answer === '' ? null : (JSON.parse(answer) as unknown);
  }

  #send(method: string, path: string, signal?: AbortSignal, body?: object): Promise<IncomingMessage> {
    const socketPath = join(this.#root, 'run/docker.sock');
    const headers = { 'Content-Type': 'application/json' };
    return new Promise((resolve, reject) => {
      request({ socketPath, method, path, headers, signal, agent: false }, resolve)
        .on('error', reject)
        .end(body && JSON.stringify(body));
    });
  }

  #watch(): void {
    if (this.#isWatching || this.#listeners.length === 0) return;
    this.#isWatching = true;
    const tell = (event: ContainerEvent): void => {
      for (const listener of this.#listeners) listener(event);
    };
    const follow = async (response: IncomingMessage): Promise<void> => {
      response.socket.unref();
      if (response.statusCode !== 200) return void response.destroy();
      try {
        for await (const line of createInterface({ input: response }))
          tell(eventSchema.parse(JSON.parse(line)).Actor.Attributes);
      } finally {
        response.destroy();
        this.#isWatching = false;
        tell(null);
      }
    };
    this.#send('GET', `/events?${query({ type: ['container'], event: ['start', 'die', 'destroy', 'health_status'] })}`)
      .then(follow)
      // The monitors find what is missed until the next `list`.
      .catch(() => undefined)
      .finally(() => {
        this.#isWatching = false;
      });
  }
}

function query(filters: object): string {
  return `filters=${encodeURIComponent(JSON.stringify(filters))}`;
}

function hasEntries(directory: string): boolean {
  try {
    return readdirSync(directory).length > 0;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ENOENT';
  }
}
