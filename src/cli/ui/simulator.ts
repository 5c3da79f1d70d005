/** `holdfast simulate --ui`: serves the simulator, and saves its run. */

import type { PageRequest } from '../../api/page-server.js';
import { HoldfastError } from '../../core/errors.js';
import { storeError, writeDurably } from '../../host/os/files.js';
import { longestRecording, parseRecording } from '../../sim/recording.js';
import type { ExitCode } from '../kit/output.js';
import { openDirectory, readRun } from './run-directory.js';
import { serve, type UiOptions, unknownRequest } from './serve.js';

/** If `directory` is given, the run starts from its cluster, is kept there, and resumes the next time. */
export async function serveSimulator(directory: string | null, options: UiOptions): Promise<ExitCode> {
  const { file = null, start = null, intro = '' } = directory === null ? {} : await openDirectory(directory);
  let saved = Promise.resolve();
  /** The browser that opened the run last owns it. An older one would overwrite it. */
  let owner = 0;
  const answer = async ({ method, path, body }: PageRequest): Promise<unknown> => {
    if (path !== '/run') throw unknownRequest();
    if (method === 'GET') {
      await saved.catch(() => undefined);
      return { owner: ++owner, isKept: file !== null, recording: (file && (await readRun(file))) ?? start };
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
  return serve(options, `The simulator is ready.${intro} Open it:`, {
    kind: 'simulator',
    maxBodyBytes: longestRecording,
    answer,
  });
}
