/** `holdfast simulate`: runs scenarios and replays recordings. It never contacts a real agent. */

import { readFile, stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import { decodeLeniently } from '../../core/decoding.js';
import { HoldfastError } from '../../core/errors.js';
import type { LogEntry } from '../../page/history.js';
import { Simulation } from '../../page/simulator/simulation.js';
import { looksLikePlan } from '../../sim/fuzz/plan-file.js';
import { longestRecording, parseRecording } from '../../sim/recording.js';
import { readScenario } from '../../sim/scenarios/directory.js';
import { createScenario, isEmpty } from '../../sim/scenarios/example.js';
import { type ScenarioOutcome, type SimulationLine, simulate } from '../../sim/scenarios/run.js';
import { type ExitCode, exitCodes, output, type Paint, paintFor, print, printJson, warn } from '../kit/output.js';
import { replayPlan } from './findings.js';

export interface SimulateOptions {
  readonly json: boolean;
  /** The seed of all random events. The same seed gives the same simulation. */
  readonly seed: number;
}

/** Runs a scenario directory. Fails if a safety rule was violated. */
export async function simulateDirectory(directory: string, { json, seed }: SimulateOptions): Promise<ExitCode> {
  if (await isEmpty(directory).catch(() => false)) {
    await createScenario(directory);
    warn(`${directory} was empty, and now has the example: edit its files, and run this again`);
  }
  const scenario = await readScenario(directory);
  const paint = paintFor();
  const outcome = await simulate(scenario, json ? { seed } : { seed, log: (line) => show(line, paint) });
  // The log begins with the notes, so they are printed here only if there is no log.
  if (json) for (const note of scenario.notes) warn(note);
  if (json) await printJson(outcome);
  else await print(summary(outcome));
  return outcome.violations.length === 0 ? exitCodes.done : exitCodes.failed;
}

const tones = { info: null, warn: 'notable', error: 'bad', fatal: 'bad' } as const;

/** Prints a line of the log as the simulator of Proxmox VE does: level, seconds, source, message. */
function show({ level, second, source, text }: SimulationLine, paint: Paint): void {
  const tone = tones[level];
  const word = level.slice(0, 5).padEnd(5);
  const painted = tone === null ? word : paint(tone, word);
  output.stdout.write(`${painted} ${String(second).padStart(6)} ${source.padStart(16)}: ${text}\n`);
}

function summary({ end, services, fenced, reset, violations, unmanaged }: ScenarioOutcome): string {
  const configured = serviceLines(unmanaged);
  return [
    '',
    `the simulation ended after ${end} simulated seconds`,
    ...serviceLines(services),
    ...(configured.length === 0
      ? []
      : ['  there was never a leader, so these resources are as they were configured:', ...configured]),
    `  fenced: ${fenced.join(' ') || 'none'}; reset: ${reset.join(' ') || 'none'}`,
    ...violations.map((text) => `  violation: ${text}`),
  ].join('\n');
}

function serviceLines(services: ScenarioOutcome['services']): readonly string[] {
  return Object.entries(services).map(([sid, { node, state, running, reason }]) => {
    const where = running.length === 0 ? 'runs nowhere' : `runs on ${running.join(' and ')}`;
    const truth = reason === undefined ? where : `${where}: ${reason}`;
    return `  ${sid.padEnd(10)} ${(node ?? '-').padEnd(10)} ${state.padEnd(12)} ${truth}`;
  });
}

/** Scenarios are directories, and recordings are files. */
export function isRecording(path: string): Promise<boolean> {
  return stat(path).then(
    (found) => found.isFile(),
    () => path.endsWith('.json'),
  );
}

/** Reads a recording of the simulator's page as text. @throws HF_ARGUMENT if that is impossible, or if it is too large */
export async function readRecording(file: string): Promise<string> {
  const refuse = (error: Error): never => {
    const message = `${file} cannot be read (${error.message}): name a recording of the simulator's page`;
    throw new HoldfastError('HF_ARGUMENT', message);
  };
  const { size } = await stat(file).catch(refuse);
  if (size > longestRecording) {
    throw new HoldfastError('HF_ARGUMENT', `${file} is too large for a recording: name another file`);
  }
  return decodeLeniently(await readFile(file).catch(refuse));
}

/** Replays a recording of the simulator's page or a plan of the fuzzer, and prints its log. Fails if a safety rule was violated. */
export async function replay(file: string, json: boolean): Promise<ExitCode> {
  const text = await readRecording(file);
  if (looksLikePlan(text)) return replayPlan(text, file, json);
  const log: LogEntry[] = [];
  const onEntry = (entry: LogEntry): void => {
    if (json) log.push(entry);
    else output.stdout.write(`${logLine(entry)}\n`);
  };
  const simulation = await Simulation.open(parseRecording(text), { onEntry });
  const { services, story } = simulation.view();
  const { violations } = simulation;
  if (json) await printJson({ log, services, violations });
  else await print(['', story.headline, ...violations.map((violation) => `violation: ${violation}`)].join('\n'));
  return violations.length === 0 ? exitCodes.done : exitCodes.failed;
}

function logLine({ atMs, node, sid, text }: LogEntry): string {
  const seconds = (atMs / 1_000).toFixed(1).padStart(8);
  return `${seconds} s  ${[node, node === null ? null : sid, text].filter((word) => word !== null).join(' ')}`;
}

/** Creates an example scenario directory. */
export async function initDirectory(directory: string, json: boolean): Promise<ExitCode> {
  const files = await createScenario(directory);
  if (json) await printJson({ directory: resolve(directory), files });
  else
    await print(
      `created ${directory} with 3 nodes and 6 VMs: edit its files, then run 'holdfast simulate ${directory}'`,
    );
  return exitCodes.done;
}
