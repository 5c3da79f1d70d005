/** `holdfast ui` and `holdfast simulate --ui`: the requests that the page can make. */

import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Reads } from '../../api/answers.js';
import { type PageRequest, PageServer, type PageServerOptions, readPage } from '../../api/page-server.js';
import { withoutValues } from '../../api/shown-resource.js';
import type { ShownResource } from '../../control/control.js';
import { HoldfastError } from '../../core/errors.js';
import { storeError, writeDurably } from '../../host/os/files.js';
import { longestRecording, parseRecording } from '../../sim/recording.js';
import { AgentClient, type Place, resourcePath, segment } from '../kit/agent-client.js';
import { isReported, unsupportedByAgent } from '../kit/older-agent.js';
import { type ExitCode, exitCodes, output, paintFor, print, printJson } from '../kit/output.js';
import { readRecording } from '../simulate/simulate.js';

export interface UiOptions {
  readonly json: boolean;
  readonly port: number;
}

/** Serves the page until Ctrl-C. */
async function serve(
  { json, port }: UiOptions,
  intro: string,
  options: Pick<PageServerOptions, 'kind' | 'maxBodyBytes' | 'answer'>,
): Promise<ExitCode> {
  let links = 0;
  const onLink = (link: string): void => {
    const isFirst = ++links === 1;
    if (json) void printJson({ link });
    else
      void print(isFirst ? `${intro}\n\n  ${link}\n` : `That link has been used. For another browser:\n\n  ${link}\n`);
  };
  const server = await PageServer.start({ ...options, html: await readPage(), port, onLink });
  if (!json) output.stderr.write(`${paintFor(output.stderr)('faint', 'Press Ctrl-C to quit.')}\n`);
  await new Promise<void>((resolve) => {
    process.once('SIGINT', () => resolve()).once('SIGTERM', () => resolve());
  });
  await server.close();
  return exitCodes.done;
}

// ---- a live cluster ----

export interface LiveOptions extends UiOptions {
  readonly socket: string;
  readonly allowChanges: boolean;
}

/**
 * The changes that the page may request. Those that shut down a node, suspend fencing or confirm that a node is off are
 * excluded, because one wrong click could stop resources, or let them run twice.
 */
const changePaths = /^\/v1\/(resources|rules|groups|options|nodes\/[^/]+\/maintenance)(\/|$)/;
const maxChangeBytes = 131_072;
const changeMs = 30_000;
/** A resource agent that does not describe itself is killed after 15 s. */
const describeMs = 20_000;
/** Browsers that ask at the same time share one answer, to keep the load on the agent low. */
const freshMs = 500;
const mostAnswers = 64;

export async function serveLive({ socket, allowChanges, ...options }: LiveOptions): Promise<ExitCode> {
  const agent = new AgentClient(socket);
  // Without an agent, or with one that reports less than the page needs, the command should fail immediately.
  if (!isReported((await agent.get('/v1/status')).incidents)) throw unsupportedByAgent();
  const known = new Map<string, { readonly atMs: number; readonly answer: Promise<object> }>();
  const get = (path: Exclude<keyof Reads, '/metrics'>, place: Place = {}): Promise<object> => {
    const nowMs = performance.now();
    const question = JSON.stringify([path, place]);
    const last = known.get(question);
    if (last !== undefined && nowMs - last.atMs < freshMs) return last.answer;
    if (known.size >= mostAnswers) known.clear();
    const answer = agent.get(path, place);
    answer.catch(() => undefined);
    known.set(question, { atMs: nowMs, answer });
    return answer;
  };
  const readCluster = async (query: URLSearchParams): Promise<unknown> => {
    const sid = query.get('explain');
    const [status, rules, groups, history, explanation, configuration] = await Promise.all([
      get('/v1/status'),
      get('/v1/rules'),
      get('/v1/groups'),
      get('/v1/history', { query: `after=${segment(query.get('after') ?? '0')}` }),
      // The resource may have been removed.
      sid === null ? null : get('/v1/resources/{sid}/explanation', { name: sid }).catch(() => null),
      sid === null ? null : settings(sid).catch(() => null),
    ]);
    return { status, ...rules, ...groups, history, explanation, configuration };
  };
  /** Parameter values may be passwords, and a read-only page does not need them. */
  const settings = async (name: string): Promise<ShownResource> => {
    const found = (await get('/v1/resources/{sid}', { name })) as ShownResource;
    return allowChanges ? found : withoutValues(found);
  };
  const refuseReaders = (): void => {
    if (allowChanges) return;
    const message = "this page is read-only: start 'holdfast ui' with --allow-changes to change the cluster";
    throw new HoldfastError('HF_FORBIDDEN', message);
  };
  const change = (body: unknown): Promise<unknown> => {
    refuseReaders();
    const { path, change: changed, isPreview } = (body ?? {}) as Readonly<Record<string, unknown>>;
    if (typeof path !== 'string' || !changePaths.test(path) || path.includes('..')) {
      throw new HoldfastError('HF_FORBIDDEN', 'the page is not allowed to request this: use the command line');
    }
    if (isPreview === true) return agent.preview(path, changed, changeMs);
    known.clear();
    return agent.change(path, changed, changeMs);
  };
  const retry = (body: unknown): Promise<unknown> => {
    refuseReaders();
    const { sid } = (body ?? {}) as { readonly sid?: unknown };
    if (typeof sid !== 'string') throw new HoldfastError('HF_ARGUMENT', 'the page did not name a resource: reload it');
    return agent.change(resourcePath(sid, 'retry'), {}, changeMs);
  };
  const acknowledge = (body: unknown): Promise<unknown> => {
    refuseReaders();
    known.clear();
    return agent.act('/v1/incidents/acknowledge', (body ?? {}) as object, changeMs);
  };
  const describe = (name: string | null): Promise<unknown> => {
    refuseReaders();
    return name === null ? agent.get('/v1/agents') : agent.get('/v1/agents/{agent}', { name }, describeMs);
  };
  return serve(
    options,
    `The page shows this cluster${allowChanges ? ', and can change it' : ". To change it too, add '--allow-changes'"}:`,
    {
      kind: allowChanges ? 'live' : 'live read-only',
      maxBodyBytes: maxChangeBytes,
      answer: async ({ method, path, query, body }) => {
        if (path === '/cluster' && method === 'GET') return readCluster(query);
        if (path === '/change' && method === 'POST') return change(body);
        if (path === '/retry' && method === 'POST') return retry(body);
        if (path === '/incidents' && method === 'GET')
          return get('/v1/incidents', { query: `since=${segment(query.get('since') ?? '0')}` });
        if (path === '/acknowledge' && method === 'POST') return acknowledge(body);
        if (path === '/agents' && method === 'GET') return describe(query.get('name'));
        throw unknown();
      },
    },
  );
}

// ---- the simulator ----

/** Serves the simulator. If `directory` is given, the run is kept there, and resumes the next time. */
export async function serveSimulator(directory: string | null, options: UiOptions): Promise<ExitCode> {
  const file = directory === null ? null : join(directory, 'run.json');
  if (directory !== null) {
    await mkdir(directory, { recursive: true }).catch((error: Error) => {
      throw new HoldfastError('HF_ARGUMENT', `${directory} cannot be used (${error.message}): name another directory`);
    });
  }
  if (file !== null) await readRun(file);
  let saved = Promise.resolve();
  /** The browser that opened the run last owns it. An older one would overwrite it. */
  let owner = 0;
  const answer = async ({ method, path, body }: PageRequest): Promise<unknown> => {
    if (path !== '/run') throw unknown();
    if (method === 'GET') {
      await saved.catch(() => undefined);
      return { owner: ++owner, isKept: file !== null, recording: file === null ? null : await readRun(file) };
    }
    const sent = (body ?? {}) as { readonly recording?: unknown; readonly owner?: unknown };
    const text = String(sent.recording);
    parseRecording(text);
    if (sent.owner !== owner) {
      throw new HoldfastError('HF_CONFLICT', 'this run is no longer saved, because another browser has opened it');
    }
    if (file === null) return {};
    saved = saved
      .catch(() => undefined)
      .then(() => writeDurably(file, () => text))
      .catch((error: Error) => {
        throw storeError('write', file, error);
      });
    await saved;
    return {};
  };
  const kept = directory === null ? '' : ` Your run is saved in ${directory}.`;
  return serve(options, `The simulator is ready.${kept} Open it:`, {
    kind: 'simulator',
    maxBodyBytes: longestRecording,
    answer,
  });
}

/**
 * Returns the recording of an earlier run; null if there is none. @throws HF_ARGUMENT if the file is not a recording
 */
async function readRun(file: string): Promise<string | null> {
  if (!existsSync(file)) return null;
  const text = await readRecording(file);
  try {
    parseRecording(text);
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    throw new HoldfastError('HF_ARGUMENT', `${file}: ${error.message}. Move it away, or name another directory`);
  }
  return text;
}

function unknown(): HoldfastError {
  return new HoldfastError('HF_NOT_FOUND', 'the page requested something that does not exist: reload it');
}
