/** Checks one configuration: Spin generates a verifier, gcc compiles it, and the verifier searches all states. */

import { execFile } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { root } from '../command.js';
import type { Configuration } from './configurations.js';

export interface Limits {
  readonly depth: number;
  readonly memoryMb: number;
}

export type Verdict =
  | { readonly type: 'holds' }
  | { readonly type: 'violated'; readonly property: string }
  /** The search has proved nothing. */
  | { readonly type: 'incomplete'; readonly reason: string };

export interface Result {
  readonly verdict: Verdict;
  readonly states: number;
  /** User and system time, with that of the compiler. */
  readonly cpuS: number;
  /** The steps of the counterexample; empty if there is none. */
  readonly schedule: readonly string[];
}

const modelDirectory = join(root, 'src/model');
const defaultLimits: Limits = { depth: 1_000_000, memoryMb: 5_000 };

export async function check(configuration: Configuration, limits = defaultLimits): Promise<Result> {
  const { events, switches, properties, violates, file = 'cluster.pml' } = configuration;
  checkSwitches(switches);
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-model-'));
  const abort = new AbortController();
  const cleanUp = (): void => {
    abort.abort();
    rmSync(directory, { recursive: true, force: true });
  };
  const run = (program: string, ...args: string[]) => output(program, args, directory, abort.signal);
  process.once('exit', cleanUp);
  try {
    const beforeS = childrenCpuS();
    cpSync(modelDirectory, directory, { recursive: true });
    const macros = [`EVENTS=${events}`, ...switches, ...properties.map((property) => `CHECK_${property}`)];
    await run('spin', ...macros.map((macro) => `-D${macro}`), '-a', file);
    // The model has no progress labels, so every cycle is a non-progress cycle.
    const findsCycles = properties.includes('terminates');
    // A counterexample is found sooner than the optimizer would finish. Partial order reduction saves nothing, since
    // all variables are global.
    const flags = [violates === null ? '-O1' : '-O0', findsCycles ? '-DNP' : '-DSAFETY', '-DNOREDUCE', '-DNOFAIR'];
    await run('gcc', ...flags, `-DMEMLIM=${limits.memoryMb}`, '-w', '-o', 'pan', 'pan.c');
    const report = await run('./pan', '-n', `-m${limits.depth}`, '-w24', ...(findsCycles ? ['-l'] : []));
    const verdict = verdictOf(report);
    const replay = verdict.type === 'violated' ? await run('./pan', '-r', '-S') : '';
    return {
      verdict,
      states: Number(/^\s*(\S+) states, stored/m.exec(report)?.[1] ?? 0),
      cpuS: childrenCpuS() - beforeS,
      schedule: replay.split('\n').filter((line) => /^(node\d|EVENT|the |nothing |<<<<<)/.test(line)),
    };
  } finally {
    process.off('exit', cleanUp);
    cleanUp();
  }
}

export function isExpected({ violates }: Configuration, { verdict }: Result): boolean {
  return violates === null ? verdict.type === 'holds' : verdict.type === 'violated' && verdict.property === violates;
}

/** The preprocessor accepts any macro, so a misspelt fault would silently make a search smaller. */
function checkSwitches(switches: readonly string[]): void {
  const files = readdirSync(modelDirectory).filter((file) => file.endsWith('.pml'));
  const words = new Set(files.flatMap((file) => readFileSync(join(modelDirectory, file), 'utf8').split(/\W+/)));
  const unknown = switches.find((each) => !words.has(each.replace(/=.*/, '')));
  if (unknown !== undefined) throw new Error(`the model has no switch ${unknown}`);
}

/** The verifier exits with 0 whatever it finds, and reports "errors: 0" even if it has skipped states. */
function verdictOf(report: string): Verdict {
  const incomplete = (reason: string): Verdict => ({ type: 'incomplete', reason });
  const property = /^pan:1: assertion violated (\w+)/m.exec(report)?.[1];
  if (property === 'fits') return incomplete('the log or an epoch has outgrown its variable');
  if (property !== undefined) return { type: 'violated', property };
  if (/^pan:1: non-progress cycle/m.test(report)) return { type: 'violated', property: 'terminates' };
  if (report.includes('max search depth too small')) return incomplete('the depth limit was reached');
  if (/MEMLIM|out of memory/.test(report)) return incomplete('the memory limit was reached');
  if (/, errors: 0$/m.test(report) && !report.includes('Search not completed')) return { type: 'holds' };
  return incomplete(/^pan:.*/m.exec(report)?.[0] ?? 'the verifier has reported no result');
}

function output(program: string, args: readonly string[], cwd: string, signal: AbortSignal): Promise<string> {
  return new Promise((resolve, reject) => {
    execFile(program, args, { cwd, signal, maxBuffer: 2 ** 26 }, (error, stdout, stderr) => {
      if (error === null) resolve(stdout);
      else if (error.code === 'ENOENT') reject(new Error(`${program} is not installed: run scripts/setup --tests`));
      else reject(new Error(`${program} has failed (${error.signal ?? error.code}): ${`${stdout}${stderr}`.trim()}`));
    });
  });
}

/** Node reports only its own CPU time. `cutime` and `cstime` of proc(5) count in hundredths of a second. */
function childrenCpuS(): number {
  const stat = readFileSync('/proc/self/stat', 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[13]) + Number(fields[14])) / 100;
}
