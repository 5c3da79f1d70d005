/** `holdfast simulate --ui`: serves the simulator, and saves its run. */

import { createHash } from 'node:crypto';
import { resolve } from 'node:path';
import type { PageRequest } from '../../api/page-server.js';
import type { SavedRun, ServedRun } from '../../page/simulator/kept-run.js';
import { longestRecording } from '../../sim/recording.js';
import type { ExitCode } from '../kit/output.js';
import { openDirectory, readRun, saveRun } from './run-directory.js';
import { serve, type UiOptions, unknownRequest } from './serve.js';

/** If `directory` is given, the run starts from its cluster, is kept there, and resumes the next time. */
export async function serveSimulator(directory: string | null, options: UiOptions): Promise<ExitCode> {
  const {
    file = null,
    start = null,
    intro = '',
    notes = [],
  } = directory === null ? {} : await openDirectory(directory);
  const id =
    file &&
    createHash('sha256')
      .update(`${resolve(file)}\n${start}`)
      .digest('hex');
  /** Several tabs may save at once, and each save compares with the one before. */
  let last: Promise<unknown> = Promise.resolve();
  const inTurn = <Answer>(job: () => Promise<Answer>): Promise<Answer> => {
    const done = last.then(job);
    last = done.catch(() => undefined);
    return done;
  };
  const answer = async ({ method, path, body }: PageRequest): Promise<ServedRun | SavedRun> => {
    if (path !== '/run') throw unknownRequest();
    if (method === 'GET') return { id, start, notes, recording: file && (await inTurn(() => readRun(file))) };
    const { recording, isChange } = (body ?? {}) as { readonly recording?: unknown; readonly isChange?: unknown };
    return { earlier: file && (await inTurn(() => saveRun(file, String(recording), isChange === true))) };
  };
  return serve(options, `The simulator is ready.${intro} Open it:`, {
    kind: 'simulator',
    maxBodyBytes: longestRecording,
    answer,
  });
}
