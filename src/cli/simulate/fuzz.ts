/** `holdfast simulate --fuzz`: searches for bugs with random faults, on several threads. */

import { Worker } from 'node:worker_threads';
import { HoldfastError } from '../../core/errors.js';
import { marks } from '../../core/marks.js';
import { counted } from '../../core/text.js';
import { addSums, type Counts, emptySum, type FuzzFinding, type FuzzSum } from '../../sim/fuzz/sum.js';
import type { FuzzMix } from '../../sim/fuzz/swarm.js';
import { excuses } from '../../sim/invariants/excuses.js';
import { type ExitCode, exitCodes, output, print, printJson } from '../kit/output.js';
import { FindingFiles } from './findings.js';
import type { FuzzOrder } from './fuzz-worker.js';

export interface FuzzOptions {
  readonly json: boolean;
  /** One seed, or a range such as 1-1000. */
  readonly seeds: string;
  readonly mix: FuzzMix;
  /** The number of threads. */
  readonly jobs: number;
}

/** Interval of the progress lines. */
const progressMs = 2_000;
/** Only this many violations get their schedule shrunk, because that takes time. */
const shrunkFindings = 3;
/** The search ends after this many violations. */
const findingsLimit = 50;
const msPerHour = 3_600_000;
const highestSeed = 2 ** 48;

/** Searches for schedules of random faults that violate a safety rule. Ctrl-C ends the search and prints its result. */
export async function fuzz({ json, seeds, ...options }: FuzzOptions): Promise<ExitCode> {
  const { from, to } = parseSeeds(seeds);
  const progress = new Progress(to - from + 1);
  const files = new FindingFiles();
  const campaign = new FuzzCampaign({
    from,
    to,
    ...options,
    shrunkFindings,
    findingsLimit,
    onFinding: (finding) => {
      const file = files.save(finding);
      if (!json) output.stdout.write(`${findingLines(finding, file).join('\n')}\n`);
    },
    onProgress: (sum) => progress.update(sum),
  });
  const stop = (): void => campaign.stop();
  process.once('SIGINT', stop).once('SIGTERM', stop);
  try {
    const sum = await campaign.run();
    const { interrupted } = campaign;
    await (json
      ? printJson(report(sum, { from, to, interrupted }, files))
      : print(`${fuzzSummary(sum, to - from + 1, interrupted)}\n\n${coverage(sum)}`));
    if (sum.findings.length > 0) return exitCodes.failed;
    return interrupted ? exitCodes.interrupted : exitCodes.done;
  } finally {
    process.off('SIGINT', stop).off('SIGTERM', stop);
  }
}

export function parseSeeds(text: string): { readonly from: number; readonly to: number } {
  const [, first = '', last = first] = /^(\d{1,15})(?:-(\d{1,15}))?$/.exec(text) ?? [];
  const [from, to] = [Number(first), Number(last)];
  if (first === '' || to < from || to > highestSeed) {
    throw new HoldfastError('HF_ARGUMENT', `--seeds must be one seed or a range such as 1-1000, not "${text}"`);
  }
  return { from, to };
}

/** Prints the progress on standard error. */
class Progress {
  readonly #total: number;
  readonly #startedMs = performance.now();
  #shownMs = this.#startedMs;

  constructor(total: number) {
    this.#total = total;
  }

  update({ seeds, simulatedMs, findings }: FuzzSum): void {
    const nowMs = performance.now();
    if (nowMs - this.#shownMs < progressMs) return;
    this.#shownMs = nowMs;
    const perS = (seeds * 1_000) / (nowMs - this.#startedMs);
    const found = findings.length === 0 ? '' : `, ${counted(findings.length, 'violation')}`;
    const hours = (simulatedMs / msPerHour).toFixed(1);
    output.stderr.write(
      `${seeds} of ${counted(this.#total, 'seed')}, ${perS.toFixed(perS < 10 ? 1 : 0)} a second, ${hours} cluster hours${found}\n`,
    );
  }
}

function replayCommand({
  seed,
  nodes,
  mix: { hasPulseDisk, hasFenceDevices, hasSupplies, hasWitness, workload },
}: FuzzFinding): string {
  const equipment = `${hasPulseDisk ? ' --disk' : ''}${hasFenceDevices ? ' --fence-devices' : ''}${hasSupplies ? ' --health' : ''}${hasWitness ? ' --witness' : ''}`;
  return `holdfast simulate --fuzz --seeds ${seed} --nodes ${nodes}${equipment}${workload ? ` --workload ${workload}` : ''}`;
}

function findingLines(finding: FuzzFinding, file: string | null): string[] {
  const { seed, violation, schedule, steps } = finding;
  const head = `violation in seed ${seed} at ${(violation.atMs / 1_000).toFixed(3)} s: ${violation.rule}: ${violation.text}`;
  const shown = schedule.length === 0 ? [] : [`  shortened to ${schedule.length} of ${counted(steps, 'step')}:`];
  const fromFile = file === null ? [] : [`  or, with the log: holdfast simulate ${file}`];
  return [head, `  replay: ${replayCommand(finding)}`, ...fromFile, ...shown, ...schedule.map((line) => `  ${line}`)];
}

/** Reports what the seeds have covered. Without that, "no violation" means little. */
export function coverage(sum: FuzzSum): string {
  const reasons: Readonly<Record<string, string>> = { ...excuses, ...marks };
  const section = (title: string, counts: Counts<string>): string[] => {
    const rows = Object.entries(counts).filter(([, count]) => sum.seeds > 1 || count !== 0);
    const lines = rows.map(
      ([name, count]) => `${String(count).padStart(8)}  ${name.padEnd(26)} ${reasons[name] ?? ''}`,
    );
    return lines.length === 0 ? [] : [title, ...lines.map((line) => line.trimEnd())];
  };
  return [
    ...section('seeds in which a node was proved to run nothing, by proof:', sum.proofs),
    ...section('seeds in which a rule had something to check (these are not violations):', sum.rules),
    ...section('seeds in which the core reached a marked situation:', sum.marks),
    ...section('seeds in which an excuse prevented an alarm:', sum.excuses),
  ].join('\n');
}

export function fuzzSummary(sum: FuzzSum, total: number, interrupted: boolean): string {
  const { seeds, findings, simulatedMs, declarations, resets, commits, cpuMs } = sum;
  const violations = findings.length === 0 ? 'no violation' : `${counted(findings.length, 'seed')} with a violation`;
  const done = seeds < total ? `${seeds} of ${counted(total, 'seed')}` : counted(seeds, 'seed');
  const fenced = `${counted(declarations, 'node')} declared fenced`;
  return [
    `${interrupted ? 'interrupted after ' : ''}${done}, ${violations}`,
    `${(simulatedMs / msPerHour).toFixed(1)} cluster hours, ${counted(commits, 'commit')}, ${fenced}, ${counted(resets, 'reset')}`,
    `${(cpuMs / Math.max(1, seeds)).toFixed(1)} ms a seed`,
  ].join('\n');
}

interface Course {
  readonly from: number;
  readonly to: number;
  readonly interrupted: boolean;
}

function report({ findings, ...figures }: FuzzSum, course: Course, files: FindingFiles): object {
  return {
    ...course,
    ...figures,
    violations: findings.map((finding) => ({
      seed: finding.seed,
      nodes: finding.nodes,
      ...finding.violation,
      replay: replayCommand(finding),
      file: files.fileOf(finding),
      schedule: finding.schedule.map((line) => line.trim()),
    })),
  };
}

export interface Campaign {
  readonly from: number;
  readonly to: number;
  readonly mix: FuzzMix;
  readonly jobs: number;
  /** The number of findings whose schedule is shrunk. */
  readonly shrunkFindings: number;
  /** The campaign ends after this many findings. */
  readonly findingsLimit: number;
  readonly onFinding: (finding: FuzzFinding) => void;
  readonly onProgress: (sum: FuzzSum) => void;
}

/** The number of seeds in one batch, which takes a few tenths of a second. */
const chunk = 4;

/** Runs all seeds in order in `jobs` threads. */
export class FuzzCampaign {
  readonly #campaign: Campaign;
  #next: number;
  #stopped = false;
  #sum = emptySum;

  constructor(campaign: Campaign) {
    this.#campaign = campaign;
    this.#next = campaign.from;
  }

  get sum(): FuzzSum {
    return this.#sum;
  }

  /** True if the campaign was stopped before all seeds had been run. */
  get interrupted(): boolean {
    const { from, to } = this.#campaign;
    return this.#stopped && this.#sum.seeds <= to - from;
  }

  /** Ends the campaign after the batches in progress. */
  stop(): void {
    this.#stopped = true;
  }

  async run(): Promise<FuzzSum> {
    await Promise.all(Array.from({ length: this.#campaign.jobs }, () => this.#work()));
    return this.#sum;
  }

  async #work(): Promise<void> {
    const worker = new Worker(new URL('./fuzz-worker.js', import.meta.url));
    try {
      for (let order = this.#order(); order !== null; order = this.#order()) {
        this.#add(await answerOf(worker, order));
      }
    } finally {
      await worker.terminate();
    }
  }

  #order(): FuzzOrder | null {
    const { to, mix, shrunkFindings, findingsLimit } = this.#campaign;
    const { findings } = this.#sum;
    if (this.#stopped || this.#next > to || findings.length >= findingsLimit) return null;
    const from = this.#next;
    this.#next += chunk;
    const shrinks = findings.length < shrunkFindings;
    return { from, to: Math.min(to, from + chunk - 1), mix, shrinks };
  }

  #add(reply: FuzzSum): void {
    this.#sum = addSums(this.#sum, reply);
    for (const finding of reply.findings) this.#campaign.onFinding(finding);
    this.#campaign.onProgress(this.#sum);
  }
}

function answerOf(worker: Worker, order: FuzzOrder): Promise<FuzzSum> {
  return new Promise((resolve, reject) => {
    worker.once('error', reject);
    worker.once('message', (reply: FuzzSum) => {
      worker.off('error', reject);
      resolve(reply);
    });
    worker.postMessage(order);
  });
}
