/** The directory of `holdfast simulate --ui`: the cluster that it describes, and the run that is saved beside it. */

import { existsSync } from 'node:fs';
import { readFile, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { storeError, writeDurably } from '../../host/os/files.js';
import { parseRecording } from '../../sim/recording.js';
import { readScenario } from '../../sim/scenarios/directory.js';
import { createScenario, isEmpty } from '../../sim/scenarios/example.js';
import { recordingOf } from '../../sim/scenarios/recording.js';
import { warn } from '../kit/output.js';
import { readRecording } from '../simulate/simulate.js';

export interface RunDirectory {
  /** Where the run is saved. */
  readonly file: string;
  /** The recording with which a new run begins; null if the directory describes no cluster. */
  readonly start: string | null;
  /** Sentences for the user. */
  readonly intro: string;
}

/** A new or empty directory gets the example. @throws HF_ARGUMENT */
export async function openDirectory(directory: string): Promise<RunDirectory> {
  const file = join(directory, 'run.json');
  const kept = `Your run is saved in ${directory}.`;
  if (!existsSync(directory) || (await isEmpty(directory))) await createScenario(directory);
  const hasRun = (await readRun(file)) !== null;
  if (!existsSync(join(directory, 'hardware_status'))) return { file, start: null, intro: ` ${kept}` };
  const scenario = await readScenario(directory);
  for (const note of scenario.notes) warn(note);
  const start = JSON.stringify(recordingOf(scenario));
  // The page may have opened another run since, so the saved one does not tell whether the files have changed.
  const startFile = join(directory, 'run-start.json');
  const isNew = start !== (await readFile(startFile, 'utf8').catch(() => null));
  const aside = hasRun && isNew ? await setAside(file) : null;
  if (isNew)
    await writeDurably(startFile, () => start).catch((error: Error) =>
      Promise.reject(storeError('write', startFile, error)),
    );
  const begins =
    hasRun && !isNew ? 'It resumes your run.' : "It starts from the directory's cluster, with all nodes on.";
  const earlier = aside === null ? '' : ` The earlier one began with another cluster, and is now ${aside}.`;
  return { file, start, intro: ` ${begins} ${kept}${earlier}` };
}

async function setAside(file: string): Promise<string> {
  for (let number = 1; ; number++) {
    const aside = file.replace(/\.json$/, `-${number}.json`);
    if (existsSync(aside)) continue;
    await rename(file, aside).catch((error: Error) => Promise.reject(storeError('write', aside, error)));
    return aside;
  }
}

/** Returns the recording of an earlier run; null if there is none. @throws HF_ARGUMENT if the file is not a recording */
export async function readRun(file: string): Promise<string | null> {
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
