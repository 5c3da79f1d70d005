/**
 * Derives the verdict of a validation from the steps in its record and the state of the node afterwards.
 * reset-time.ts judges the time at which the node went down.
 */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isSameBoot } from '../os/boot-id.js';
import { localTime } from '../os/local-time.js';
import { readBootId } from '../os/machine.js';
import { readLiving } from '../os/process.js';
import { findWatchdogs } from './devices.js';
import { type Hardware, isSameHardware, withInstances } from './identity.js';
import {
  type BootFacts,
  bootStatusSentence,
  checkCrash,
  checkReset,
  type Finding,
  unfinished,
  whenDown,
} from './reset-time.js';
import {
  type Begin,
  damagedRun,
  hasFailed,
  type Measured,
  mismatch,
  recordsOn,
  type Step,
  type Validation,
  type ValidationFiles,
} from './validation-record.js';

export type Completion =
  /** No validation is waiting for its verdict. */
  | { readonly outcome: 'none' }
  /** The process of the validation is still running. */
  | { readonly outcome: 'under-way'; readonly pid: number; readonly device: string }
  /** The validation ended before the last pet. An earlier verdict remains. */
  | { readonly outcome: 'untried'; readonly sentence: string }
  | { readonly outcome: 'verdict'; readonly validation: Validation };

/**
 * Gives the last validation its verdict if it has none yet. After a reset, both the agent and the command
 * `holdfast watchdog validate` call this; whichever is first writes the verdict.
 * @param wallMs the wall clock now
 * @param root prefix of /dev, /proc and /sys, for tests
 * @throws HF_STORE
 */
export async function completeValidation(files: ValidationFiles, wallMs: number, root = '/'): Promise<Completion> {
  const steps = await files.run();
  if (steps === null) return { outcome: 'none' };
  const [begin] = steps;
  const first = begin?.step === 'begin' ? begin : null;
  const facts = await bootFacts(first, wallMs, root);
  if (first !== null && (await isUnderWay(first, facts.bootId, root))) {
    return { outcome: 'under-way', pid: first.pid, device: first.device };
  }
  return conclude(files, steps, facts);
}

/**
 * Derives the verdict of a validation and stores it. The validating process calls this itself if the node was not
 * reset.
 */
export async function conclude(
  files: ValidationFiles,
  steps: readonly Step[],
  facts: BootFacts,
): Promise<Exclude<Completion, { outcome: 'none' | 'under-way' }>> {
  const judgement = checkRun(steps, facts);
  if (judgement.outcome === 'damaged') throw damagedRun(files.runPath);
  if (judgement.outcome === 'untried') {
    await files.removeRun();
    return judgement;
  }
  const { run } = judgement.validation;
  const stored = async () => (await files.results()).find((result) => result.run === run);
  // If a process died between writing the verdict and removing `run`, the verdict that it wrote remains.
  const earlier = await stored();
  const validation = earlier ?? (await keepingRefusal(files, judgement.validation));
  if (earlier === undefined) {
    await files.writeResult(validation).catch(async (error: unknown) => {
      // The agent and the command may write at the same time. Then one of them succeeds.
      if ((await stored()) === undefined) throw error;
    });
  }
  await files.removeRun();
  return { outcome: 'verdict', validation };
}

/**
 * Ensures that an unfinished validation does not replace a failure, nor a damaged record that may
 * have been one. The watchdog stays refused until a validation shows that it resets the node.
 */
async function keepingRefusal(files: ValidationFiles, validation: Validation): Promise<Validation> {
  if (validation.verdict !== 'unfinished') return validation;
  const { when, sentence } = validation;
  const since = `the validation of ${localTime(Date.parse(when))} is ${sentence}`;
  const { result: before, damaged } = recordsOn(validation, await files.records());
  if (damaged !== null) {
    const doubt = `the previous record was damaged, and may have said that the watchdog did not reset this node; ${since}`;
    return { ...validation, verdict: 'did-not-reset', sentence: doubt };
  }
  if (before === null || !hasFailed(before)) return validation;
  if (mismatch(before, validation) !== null) return validation;
  // The next run may confirm the time that this one has measured.
  const { run, device, bootBefore, bootAfter, evidence, timeoutS, measuredMs, uncertaintyMs } = validation;
  return {
    ...before,
    ...(measuredMs !== null && { timeoutS, measuredMs, uncertaintyMs }),
    run,
    device,
    bootBefore,
    bootAfter,
    evidence: [`this verdict stands, because ${since}`, ...evidence],
  };
}

async function bootFacts(tested: Hardware | null, wallMs: number, root: string): Promise<BootFacts> {
  const [uptimeS] = (await readFile(join(root, '/proc/uptime'), 'utf8')).split(' ');
  const bootStatus = tested === null ? null : await bootStatusOf(tested, root);
  return { bootId: readBootId(root), bootWallMs: wallMs - Number(uptimeS) * 1_000, bootStatus };
}

async function bootStatusOf(tested: Hardware, root: string): Promise<number | null> {
  const found = withInstances((await findWatchdogs(root)).watchdogs).find((each) => isSameHardware(tested, each));
  return found?.inSysfs ? found.bootStatus : null;
}

/** Returns the first step of the validation that is about to reset this node, or null. @throws HF_STORE */
export async function runningValidation(files: ValidationFiles): Promise<Begin | null> {
  const [begin] = (await files.run()) ?? [];
  return begin?.step === 'begin' && (await isUnderWay(begin, readBootId(), '/')) ? begin : null;
}

/**
 * Returns whether the process of a validation is running.
 * @param now id of the current boot
 * @param root prefix of /proc
 */
export async function isUnderWay({ bootId, pid, pidStarted }: Begin, now: string, root: string): Promise<boolean> {
  return isSameBoot(bootId, now) && (await processStart(pid, root)) === pidStarted;
}

/** Returns the start time of a process, which together with its pid identifies it; null if it does not exist. */
export async function processStart(pid: number, root = '/'): Promise<string | null> {
  const living = await readLiving(pid, root).catch(() => undefined);
  return living === undefined ? null : String(living.startTicks);
}

export type DriverOutcome =
  | Extract<Completion, { outcome: 'untried' | 'verdict' }>
  /** The last pet was due, but the beginning of the record is lost: it is unknown which watchdog was validated. */
  | { readonly outcome: 'damaged' };

/** Each of these steps shows that the last pet was due, even if the others are lost. */
const triedSteps: ReadonlySet<Step['step']> = new Set(['last-pet-due', 'last-pet', 'alive', 'outlived']);

export function checkRun(steps: readonly Step[], facts: BootFacts): DriverOutcome {
  const begin = stepOf(steps, 'begin');
  const isTried = steps.some(({ step }) => triedSteps.has(step)) && stepOf(steps, 'aborted') === undefined;
  const burnIn = begin && !isTried ? checkBurnIn(steps, begin, facts) : null;
  if (burnIn !== null) return { outcome: 'verdict', validation: burnIn };
  if (!isTried) return { outcome: 'untried', sentence: untried(begin, steps, facts) };
  if (begin === undefined) return { outcome: 'damaged' };
  const measured = stepOf(steps, 'measured');
  const finding = find(steps, begin, measured, facts);
  const { earlier } = begin;
  // A load test says nothing about a shorter timeout.
  const load =
    stepOf(steps, 'loaded')?.load ?? ((earlier?.timeoutS ?? 0) <= (measured?.timeoutS ?? 0) && earlier?.load);
  const crash = earlier?.crash?.result !== 'unknown' && earlier?.crash;
  const bootAfter = isSameBoot(begin.bootId, facts.bootId) ? null : facts.bootId;
  return {
    outcome: 'verdict',
    validation: {
      ...subjectOf(begin, measured),
      bootAfter,
      ...(load && { load }),
      ...(crash && { crash }),
      ...finding,
    },
  };
}

/** Returns the verdict if the node went down in a load test or a crash test; otherwise null. */
function checkBurnIn(steps: readonly Step[], begin: Begin, facts: BootFacts): Validation | null {
  const [last, measured] = [steps.at(-1), stepOf(steps, 'measured')];
  if (measured === undefined || isSameBoot(begin.bootId, facts.bootId)) return null;
  const { earlier, run, device, bootId: bootBefore } = begin;
  if (last?.step === 'crash' && earlier !== undefined) {
    const crash = checkCrash({ measured, facts, bootedMs: facts.bootWallMs - last.wallMs, earlier });
    const load = stepOf(steps, 'loaded')?.load;
    return { ...earlier, ...(load && { load }), run, device, bootBefore, bootAfter: facts.bootId, crash };
  }
  if (last?.step !== 'load') return null;
  return {
    ...subjectOf(begin, measured),
    ...{ verdict: 'reset-under-load', kappa: null, measuredMs: null, uncertaintyMs: null, bootAfter: facts.bootId },
    load: { seconds: last.seconds },
    sentence: `the node went down under load while the watchdog was being petted, with a timeout of ${measured.timeoutS} s: it fires early, or the host is unstable`,
    evidence: [bootStatusSentence(measured.bootStatus, facts.bootStatus)],
  };
}

function stepOf<Name extends Step['step']>(
  steps: readonly Step[],
  name: Name,
): Extract<Step, { step: Name }> | undefined {
  return steps.find((step): step is Extract<Step, { step: Name }> => step.step === name);
}

function untried(begin: Begin | undefined, steps: readonly Step[], facts: BootFacts): string {
  if (begin === undefined) return 'a validation ended before it had begun';
  const { device, bootId } = begin;
  const aborted = stepOf(steps, 'aborted');
  if (aborted !== undefined) return `the validation of ${device} ended before the last pet: ${aborted.reason}`;
  const what = isSameBoot(bootId, facts.bootId) ? 'its command died' : 'the node went down';
  return `the validation of ${device} was not finished, because ${what} while the watchdog was still being petted: validate it again`;
}

function subjectOf(begin: Begin, measured: Measured | undefined) {
  const { run, device, driver, kind, board, machine, firmware, timeoutAskedS, bootId: bootBefore } = begin;
  return {
    ...{ run, device, driver, kind, board, machine, firmware, timeoutAskedS, bootBefore },
    ...(begin.instance !== undefined && { instance: begin.instance }),
    ...(begin.kernel !== undefined && { kernel: begin.kernel }),
    identity: begin.identity === 'unknown' ? (measured?.identity ?? begin.identity) : begin.identity,
    when: new Date(begin.wallMs).toISOString(),
    timeoutS: measured?.timeoutS ?? null,
    rounding: measured?.rounding ?? [],
    timeLeftS: measured?.timeLeftS ?? null,
    pets: measured?.pets ?? null,
  };
}

function find(steps: readonly Step[], begin: Begin, measured: Measured | undefined, facts: BootFacts): Finding {
  const end = steps.find(({ step }) => step === 'outlived' || step === 'interrupted');
  const pet = stepOf(steps, 'last-pet');
  if (end?.step === 'interrupted') return unfinished(end.reason);
  if (measured === undefined || pet === undefined) return unfinished('the node went down at the last pet');
  if (end?.step === 'outlived') return didNotReset((end.bootMs - pet.endMs) / 1_000, measured);
  if (isSameBoot(begin.bootId, facts.bootId)) return unfinished('its command died, and this node was not reset');
  const down = whenDown(steps, pet);
  if (down === null) return unfinished('the node went down at the last pet');
  return checkReset(down, { measured, facts, bootedMs: facts.bootWallMs - pet.wallMs, earlier: begin.earlier });
}

function didNotReset(waitedS: number, { timeoutS }: Measured): Finding {
  return {
    ...{ verdict: 'did-not-reset', kappa: null, measuredMs: null, uncertaintyMs: null },
    sentence: `it did not reset this node, which was still running ${waitedS.toFixed(1)} s after the last pet with a timeout of ${timeoutS} s`,
    evidence: [],
  };
}
