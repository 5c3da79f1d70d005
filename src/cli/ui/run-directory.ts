/** The directory of `holdfast simulate --ui`: the cluster that it describes, and the run that is saved beside it. */

import { existsSync } from 'node:fs';
import { readFile, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { storeError, writeDurably } from '../../host/os/files.js';
import { hasWork, keepsWorkOf } from '../../page/simulator/kept-run.js';
import { mostNodes, parseRecording, type Recording } from '../../sim/recording.js';
import { readCluster } from '../../sim/scenarios/directory.js';
import { createScenario, isEmpty } from '../../sim/scenarios/example.js';
import { omissionsOf, recordingOf } from '../../sim/scenarios/recording.js';
import { warn } from '../kit/output.js';
import { readRecording } from '../simulate/simulate.js';

export interface RunDirectory {
  /** Where the run is saved. */
  readonly file: string;
  /** The recording with which a new run begins; null if the directory describes no cluster. */
  readonly start: string | null;
  /** Sentences for the user. */
  readonly intro: string;
  /** Where the cluster in the page differs from the files. */
  readonly notes: readonly string[];
}

/** A new or empty directory gets the example. @throws HF_ARGUMENT */
export async function openDirectory(directory: string): Promise<RunDirectory> {
  const file = join(directory, 'run.json');
  const kept = `Your run is saved in ${directory}.`;
  if (!existsSync(directory) || (await isEmpty(directory))) await createScenario(directory);
  const hasRun = (await readRun(file)) !== null;
  const scenario = await readCluster(directory);
  const notes = scenario === null ? [noCluster(directory)] : [...scenario.notes, ...omissionsOf(scenario)];
  for (const note of notes) warn(note);
  if (scenario === null) return { file, start: null, intro: ` ${kept}`, notes };
  if (scenario.nodes.length > mostNodes) {
    const cause = `${directory} has ${scenario.nodes.length} nodes, but the page can show only ${mostNodes}`;
    throw new HoldfastError('HF_ARGUMENT', `${cause}: remove some from hardware_status, or omit --ui`);
  }
  const start = JSON.stringify(recordingOf(scenario));
  refuseUnusable(start, directory, 'Correct its files, or omit --ui');
  // The page may have opened another run since, so the saved one does not tell whether the files have changed.
  const startFile = join(directory, 'run-start.json');
  const isNew = !isSameStart(start, await readFile(startFile, 'utf8').catch(() => null));
  const aside = hasRun && isNew ? await setAside(file) : null;
  if (isNew)
    await writeDurably(startFile, () => start).catch((error: Error) =>
      Promise.reject(storeError('write', startFile, error)),
    );
  const begins =
    hasRun && !isNew ? 'It resumes your run.' : "It starts from the directory's cluster, with all nodes on.";
  const earlier = aside === null ? '' : ` The earlier one began with another cluster, and is now ${aside}.`;
  return { file, start, intro: ` ${begins} ${kept}${earlier}`, notes };
}

function noCluster(directory: string): string {
  return `${directory} has neither hardware_status nor service_config, so a new run has the built-in cluster`;
}

/** Earlier releases wrote the same cluster in the first format, which has no loads. */
function isSameStart(start: string, earlier: string | null): boolean {
  const { loads: _loads, ...rest } = JSON.parse(start) as Recording;
  return earlier === start || earlier === JSON.stringify({ ...rest, holdfastRecording: 1 });
}

/**
 * Saves a run. If that discards something that a user has done, the earlier run is kept beside it, and its file is
 * returned.
 * @param isChange false if only time has passed, which is no reason to replace the run of another tab
 */
export async function saveRun(file: string, text: string, isChange: boolean): Promise<string | null> {
  const run = parseRecording(text);
  const stored = await readRun(file);
  const earlier = stored === null ? null : parseRecording(stored);
  const isKept = earlier === null || keepsWorkOf(run, earlier);
  if (!isKept && !isChange) return null;
  const aside = !isKept && hasWork(earlier) ? await setAside(file) : null;
  await writeDurably(file, () => text).catch((error: Error) => Promise.reject(storeError('write', file, error)));
  return aside;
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
  refuseUnusable(text, file, 'Move it away, or name another directory');
  return text;
}

function refuseUnusable(recording: string, place: string, remedy: string): void {
  try {
    parseRecording(recording);
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    throw new HoldfastError('HF_ARGUMENT', `${place}: ${error.message}. ${remedy}`);
  }
}
