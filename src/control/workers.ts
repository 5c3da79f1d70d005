/**
 * Where the work on requests runs (work.ts). The agent sends no heartbeat while it computes, so holdfastd leaves that work
 * to other processes (daemon/worker/). Only the agent submits commands, so a worker that is ended has changed nothing.
 */

import type { Command } from '../core/state/cluster-state.js';
import type { Work } from './work.js';

/** Each lane has its own limit, so that neither the reads of any user nor previews can keep a change waiting. */
export type Lane = 'read' | 'preview' | 'change';

export type Worker = {
  readonly [Name in keyof Work]: (
    ...args: Parameters<Work[Name]>
  ) => ReturnType<Work[Name]> | Promise<Awaited<ReturnType<Work[Name]>>>;
};

export interface Workers {
  /**
   * Lends a worker to `use`. All its calls see the cluster as it was at the first one. They reject with HF_BUSY once the
   * signal has aborted or the time is up, and with HF_INTERNAL if the worker has crashed.
   */
  run<Result>(lane: Lane, signal: AbortSignal | undefined, use: (work: Worker) => Promise<Result>): Promise<Result>;
}

/** For the simulator, where a seed must always give the same run. */
export function inPlace(work: Work): Workers {
  return { run: (_lane, _signal, use) => use(work) };
}

/** The answer to a change waits this long for the preview of its side effects. */
export const sideEffectsMs = 10_000;
const notPreviewed = ['the effect on other resources could not be previewed'];

/**
 * Submits commands, while the worker previews their side effects. It never rejects: a preview that fails or is slow must
 * not hide that the change was made. The caller awaits `committed` after it has returned the worker.
 */
export async function submitWithWarnings<Result>(
  work: Worker,
  commands: readonly Command[],
  submit: () => Promise<Result>,
) {
  const previewed = work.sideEffectsOf(commands).catch(() => notPreviewed);
  const committed = submit();
  committed.catch(() => undefined);
  let timer: ReturnType<typeof setTimeout> | undefined;
  const late = new Promise<string[]>((resolve) => {
    timer = setTimeout(resolve, sideEffectsMs, notPreviewed);
  });
  const sideEffects = await Promise.race([previewed, late]);
  clearTimeout(timer);
  return { committed, sideEffects };
}
