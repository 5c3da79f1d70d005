/** `holdfast ui`: passes the page's requests to the agent, as far as they are allowed. */

import type { PageRequest } from '../../api/page-server.js';
import { HoldfastError } from '../../core/errors.js';
import { needOf } from '../../page/requests.js';
import { AgentClient } from '../kit/agent-client.js';
import type { ExitCode } from '../kit/output.js';
import { serve, type UiOptions } from './serve.js';

export interface LiveOptions extends UiOptions {
  readonly socket: string;
  readonly allowChanges: boolean;
}

const maxChangeBytes = 131_072;
/** The agent ends every request before this. */
const answerMs = 130_000;
/** Read-only pages that ask at the same time share one answer, to keep the load on the agent low. */
const freshMs = 500;
const mostAnswers = 64;

export async function serveLive({ socket, allowChanges, ...options }: LiveOptions): Promise<ExitCode> {
  const agent = new AgentClient(socket);
  // Without an agent, or with one that reports less than the page needs, the command should fail immediately.
  await agent.get('/v1/access');
  // The agent shows root the values of parameters, also in its messages, and any of them may be a password.
  if (!allowChanges) await agent.dropPrivileges();
  const known = new Map<string, { readonly atMs: number; readonly answer: Promise<unknown> }>();
  const readShared = (path: string): Promise<unknown> => {
    const nowMs = performance.now();
    const last = known.get(path);
    if (last !== undefined && nowMs - last.atMs < freshMs) return last.answer;
    if (known.size >= mostAnswers) known.clear();
    const answer = agent.read(path, answerMs);
    known.set(path, { atMs: nowMs, answer });
    return answer;
  };
  const answer = async ({ method, path, query, body }: PageRequest): Promise<unknown> => {
    refuseUnless(allowChanges, needOf(method, path));
    const full = query.size === 0 ? path : `${path}?${query}`;
    if (method === 'POST') {
      const isPreview = query.get('dry-run') === '1';
      return isPreview ? agent.preview(path, body, answerMs) : agent.change(full, body, answerMs);
    }
    // A form reads again just before it saves. With an older answer, it would overwrite what someone has just changed.
    return allowChanges ? agent.read(full, answerMs) : readShared(full);
  };
  const intro = `The page shows this cluster${allowChanges ? ', and can change it' : ". To change it too, add '--allow-changes'"}:`;
  return serve(options, intro, {
    kind: allowChanges ? 'live' : 'live read-only',
    maxBodyBytes: maxChangeBytes,
    answer,
  });
}

function refuseUnless(allowChanges: boolean, need: ReturnType<typeof needOf>): void {
  if (need === null)
    throw new HoldfastError('HF_FORBIDDEN', 'the page is not allowed to request this: use the command line');
  if (need === 'reading' || allowChanges) return;
  const message = "this page is read-only: start 'holdfast ui' with --allow-changes to change the cluster";
  throw new HoldfastError('HF_FORBIDDEN', message);
}
