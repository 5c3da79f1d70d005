/** Saves the plans in which `holdfast simulate --fuzz` has found a violation, and replays them. */

import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { formatPlan, parsePlan } from '../../sim/fuzz/plan-file.js';
import { runPlan } from '../../sim/fuzz/run.js';
import type { FuzzFinding } from '../../sim/fuzz/sum.js';
import { describeFault } from '../../sim/schedule.js';
import { type ExitCode, exitCodes, output, print, printJson } from '../kit/output.js';

/** A seed gives another plan in every version. A file keeps its faults. */
export class FindingFiles {
  #directory: string | null = null;
  readonly #files = new Map<number, string>();

  /** Returns the file; null if it cannot be written, which is no reason to lose the campaign. */
  save({ seed, plan }: FuzzFinding): string | null {
    try {
      this.#directory ??= mkdtempSync(join(tmpdir(), 'holdfast-findings-'));
      const file = join(this.#directory, `${seed}.json`);
      writeFileSync(file, formatPlan(plan));
      this.#files.set(seed, file);
      return file;
    } catch (error) {
      output.stderr.write(`holdfast: the plan of seed ${seed} cannot be saved (${reasonOf(error)}): set TMPDIR\n`);
      return null;
    }
  }

  fileOf({ seed }: FuzzFinding): string | null {
    return this.#files.get(seed) ?? null;
  }
}

interface LogEntry {
  readonly atMs: number;
  /** Null: a fault is injected. */
  readonly node: string | null;
  readonly text: string;
}

/** Prints the faults and the log of every agent. Fails if a rule is broken. */
export async function replayPlan(content: string, file: string, json: boolean): Promise<ExitCode> {
  const plan = parsePlan(content, file);
  const log: LogEntry[] = [];
  const note = ({ atMs, node, text }: LogEntry): void => {
    if (json) log.push({ atMs, node, text });
    else output.stdout.write(`${(atMs / 1_000).toFixed(3).padStart(9)} s  ${node ?? '>>>'} ${text}\n`);
  };
  const { violation, excuses } = await runPlan(plan, {
    log: note,
    watch: (event, { nowMs }) => {
      if (event.type === 'fault') note({ atMs: nowMs, node: null, text: describeFault(event.fault) });
    },
  }).catch((error) => {
    // The faults are checked by running them, so this may as well be the crash that the fuzzer has found.
    if (!json && error instanceof Error) output.stderr.write(`${error.stack}\n`);
    const remedy = 'if this version has written the file and nobody has changed it, report this as a bug';
    throw new HoldfastError('HF_ARGUMENT', `the simulator cannot run ${file} (${reasonOf(error)}): ${remedy}`);
  });
  if (json) await printJson({ log, excuses, violations: violation === null ? [] : [violation] });
  else if (violation === null) await print('\nno violation');
  else await print(`\nviolation at ${(violation.atMs / 1_000).toFixed(3)} s: ${violation.rule}: ${violation.text}`);
  return violation === null ? exitCodes.done : exitCodes.failed;
}

function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
