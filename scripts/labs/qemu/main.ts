/**
 * `npm run watchdog-lab`: runs the real agent on real kernel watchdogs and real corosync in QEMU guests, and measures
 * from outside when they are reset.
 */

import { appendFileSync, writeFileSync } from 'node:fs';
import { chosenNames, columns, endOnSignals, messageOf, readOptions, wholeNumber } from '../command.js';
import { UnfitMachine } from '../host.js';
import { verdictText } from '../runner/runner.js';
import { print } from '../steps.js';
import { type Choice, type DriverResult, runDrivers } from './bench.js';
import { rangeText, seconds } from './checker.js';
import { type ClusterResult, runCluster } from './cluster-part.js';
import { cases, drivers, itco, neverResets } from './drivers.js';
import { prepareImages } from './images.js';
import { packageCases, runPackage } from './package/part.js';
import { runValidation, type ValidationResult } from './validate-part.js';
import { type Accelerator, chooseAccelerator, Workshop } from './workshop.js';

const partNames = ['drivers', 'cluster', 'validate', 'package'] as const;
const driverNames = [...drivers, neverResets].map(({ name }) => name);
const caseNames = cases.map(({ name }) => name);

const usage = `usage: npm run watchdog-lab -- [--short] [--part drivers,cluster,validate,package] [--only DRIVER[/CASE],...]
                              [--times N] [--guests N] [--accel auto|kvm|tcg] [--deb FILE] [--json FILE] [--keep-logs]

Runs the real agent on real kernel watchdogs and real corosync in QEMU guests, and measures from outside when they are
reset. Needs root and Debian 12 on x86-64. Installs QEMU and its tools if they are missing, and keeps the guests' kernel
and root in /var/cache/holdfast-labs (or $HOLDFAST_LABS_CACHE); remove that directory to get what Debian has now.
  --short       one driver, three cases and one cut, in about 10 minutes; everything takes 75 minutes
  --part PART   drivers: every driver goes through every case; cluster: one of three guests is cut off, panics or hangs;
                validate: the commands 'watchdog validate', interrupted too, and 'why';
                package: the Debian package under systemd, with its default configuration
  --only NAME   only these drivers, in all parts but cluster; DRIVER/CASE: only this case
  --times N     how often a guest is cut off in the part cluster, 1 to 100 (10; 1 with --short)
  --guests N    the number of guests at the same time, 1 to 8 (2); a cluster gets as many as it needs
  --accel NAME  auto: KVM if it boots the guests' kernel, else TCG, which emulates the processor (auto)
  --deb FILE    the package for the part package (built from this checkout)
  --json FILE   writes every figure to FILE
  --keep-logs   keeps the guests' logs even if every expectation held
Exits with 0 only if every expectation held, and with 77 if this host can run no guests, so that nothing was tested.

Drivers: ${driverNames.join(', ')}
Cases of the part drivers: ${caseNames.join(', ')}
Cases of the part package: DRIVER/fencing, i6300esb/validated, i6300esb/restart, i6300esb/panic, softdog/noboot,
  i6300esb/sign-off, ${itco.name}/sign-off, ${neverResets.name}/sign-off, i6300esb/power-losses, i6300esb/under-load`;

/** The lab ends after this time, plus some for each cut. An emulated processor needs half of it at most. */
const limitMinutes = 240;
const cutMinutes = 5;
/** The exit code by which automake's and meson's tests say that they were skipped. */
const skipped = 77;

const text = { type: 'string' } as const;
const list = { type: 'string', multiple: true } as const;
const flag = { type: 'boolean' } as const;
const options = readOptions(
  'watchdog-lab',
  usage,
  {
    short: flag,
    part: list,
    only: list,
    times: text,
    guests: text,
    accel: text,
    deb: text,
    json: text,
    'keep-logs': flag,
  },
  (values) => {
    const short = values.short ?? false;
    const times = wholeNumber('--times', values.times ?? (short ? '1' : '10'), 1, 100);
    const only = (values.only ?? []).flatMap((names) => names.split(',')).map(choice);
    // Fails now if the file cannot be written, and not after an hour.
    if (values.json !== undefined) appendFileSync(values.json, '');
    return {
      short,
      only,
      times,
      parts: values.part === undefined ? partsWith(only, short) : chosenNames('--part', values.part, partNames),
      limitMs: (limitMinutes + times * cutMinutes) * 60_000,
      guests: wholeNumber('--guests', values.guests ?? '2', 1, 8),
      accelerator: oneOf('--accel', values.accel ?? 'auto', ['auto', 'kvm', 'tcg'] as const),
      deb: values.deb ?? null,
      json: values.json ?? null,
      keepLogs: values['keep-logs'] ?? false,
    };
  },
);

function choice(name: string): Choice {
  const [driver = '', caseName, ...rest] = name.split('/');
  if (rest.length > 0) throw new Error(`--only is '${name}', but must be DRIVER or DRIVER/CASE`);
  oneOf('--only', driver, driverNames);
  return {
    driver,
    case: caseName === undefined ? null : oneOf(`--only ${driver}/`, caseName, [...caseNames, ...packageCases(driver)]),
  };
}

/** The parts in which the chosen drivers and cases occur. */
function partsWith(only: readonly Choice[], short: boolean): readonly (typeof partNames)[number][] {
  if (only.length === 0) return short ? ['drivers', 'cluster'] : partNames;
  if (only.some((each) => each.case === null)) return ['drivers', 'validate', 'package'];
  return [...new Set(only.map((each) => (caseNames.includes(each.case ?? '') ? 'drivers' : 'package')))];
}

function oneOf<N extends string>(option: string, value: string, allowed: readonly N[]): N {
  const found = allowed.find((each) => each === value);
  if (found === undefined) throw new Error(`${option} is '${value}', but must be one of ${allowed.join(', ')}`);
  return found;
}

// --- running

const startedMs = performance.now();
const results: {
  drivers: DriverResult[];
  cluster: ClusterResult[];
  validate: ValidationResult[];
  package: ValidationResult[];
} = {
  drivers: [],
  cluster: [],
  validate: [],
  package: [],
};
let accelerator: Accelerator | null = null;
let workshop: Workshop | null = null;

function say(sentence: string): void {
  print(`watchdog-lab: ${sentence}`);
}

async function measure(): Promise<void> {
  const images = await prepareImages(say);
  const chosen = await chooseAccelerator(options.accelerator, images);
  accelerator = chosen.accelerator;
  say(`guests run with ${accelerator.toUpperCase()}: ${chosen.reason}`);
  const guests = new Workshop(images, accelerator);
  workshop = guests;
  // While a part runs, its results are collected as they come, so that a lab that fails can still report them.
  const taking = <R>(taken: R[], line: (result: R) => string) => {
    return (result: R) => {
      taken.push(result);
      print(line(result));
    };
  };
  const run = {
    drivers: async () => {
      results.drivers = await runDrivers(options, guests, taking(results.drivers, driverLine));
    },
    cluster: async () => {
      results.cluster = await runCluster(options, guests, taking(results.cluster, clusterLine));
    },
    validate: async () => {
      results.validate = await runValidation(options, guests, taking(results.validate, validationLine));
    },
    package: () => runPackage(options, guests, say, taking(results.package, validationLine)),
  };
  // One part at a time: five emulated guests on two cores take seconds for each write, and their agents are starved.
  for (const part of options.parts) await run[part]();
}

/** Reports everything that was measured, and ends this process. `error`: why the lab did not come to its end. */
function end(error: unknown): never {
  if (error instanceof UnfitMachine) fail(`this host can run no guests: ${error.message}`, skipped);
  if (results.drivers.length > 0) print(`\n${driverTable(results.drivers)}\n\n${accuracyText(results.drivers)}`);
  if (results.validate.length > 0) print(`\n${validationTable(results.validate)}`);
  if (results.package.length > 0) print(`\n${validationTable(results.package)}`);
  if (results.cluster.length > 0) print(`\n${clusterTable(results.cluster)}`);
  const all = [...results.drivers, ...results.cluster, ...results.validate, ...results.package];
  const failed = all.filter(({ failures }) => failures.length > 0).length;
  const tookMs = Math.round(performance.now() - startedMs);
  const judged = failed > 0 ? `${failed} FAILED` : 'every expectation held';
  const summary = all.length === 0 ? 'nothing was run' : `${all.length} runs: ${judged}`;
  print(`\n${summary}${error === null ? '' : ' until the lab failed'}, in ${Math.round(tookMs / 1_000)} s`);
  if (options.json !== null) {
    writeFileSync(options.json, `${JSON.stringify({ accelerator, tookMs, ...results }, null, 2)}\n`);
  }
  const held = error === null && failed === 0 && all.length > 0;
  const logs = held && !options.keepLogs ? null : (workshop?.saveLogs() ?? null);
  if (logs !== null) say(`logs: ${logs}`);
  if (error === null) process.exit(held ? 0 : 1);
  // Errors of other types than Error are defects of the lab, and need their stack.
  fail(error instanceof Error && error.constructor !== Error ? `${error.stack}` : messageOf(error), 1);
}

function fail(sentence: string, code: number): never {
  process.stderr.write(`watchdog-lab: ${sentence}\n`);
  process.exit(code);
}

// --- the report

interface Judged {
  readonly failures: readonly string[];
  readonly attempts?: number;
}

/** Says so if something was measured only when it was tried again. */
function attemptsText({ attempts = 1 }: Judged): string {
  return attempts > 1 ? ` (${attempts} attempts)` : '';
}

function resultLine(words: string, result: Judged): string {
  return verdictText(`${words}${attemptsText(result)}`, result);
}

function cellOf(result: Judged): string {
  return `${result.failures.length === 0 ? 'ok' : 'FAILED'}${attemptsText(result)}`;
}

function signed(ms: number | undefined): string {
  return ms === undefined ? '-' : `${ms < 0 ? '-' : '+'}${Math.abs(ms).toFixed(0)} ms`;
}

function measuredText({ predicted, measuredMs, watchedMs, failures }: DriverResult): string {
  if (measuredMs !== undefined) return `${predicted?.after} + ${seconds(measuredMs)}`;
  if (watchedMs === undefined) return 'not measured';
  return `${failures.length === 0 ? 'none' : 'see above'} in ${seconds(watchedMs)}`;
}

function driverLine(result: DriverResult): string {
  const difference = result.differenceMs === undefined ? '' : `, ${signed(result.differenceMs)} from predicted`;
  return resultLine(`${result.driver} ${result.case}: ${measuredText(result)}${difference}`, result);
}

function driverTable(all: readonly DriverResult[]): string {
  const head = ['driver', 'case', 'predicted', 'measured', 'difference', 'last pet', 'verdict'];
  const rows = all.map((result) => {
    const { predicted } = result;
    const expected = predicted ? `${predicted.after} + ${rangeText(predicted)}` : predicted === null ? 'no reset' : '?';
    const lastPet = result.lastPetMs === undefined ? '-' : `act ${signed(result.lastPetMs)}`;
    const measured = [measuredText(result), signed(result.differenceMs), lastPet];
    return [result.driver, result.case, expected, ...measured, cellOf(result)];
  });
  return columns([head, ...rows], head.length);
}

/** The largest errors, which show how far the table can be trusted. */
function accuracyText(all: readonly DriverResult[]): string {
  const differences = all.flatMap(({ differenceMs = [] }) => differenceMs);
  if (differences.length === 0) return 'no reset was measured';
  const difference = Math.max(...differences.map(Math.abs)).toFixed(1);
  const error = Math.max(...all.flatMap(({ errorMs = [] }) => errorMs)).toFixed(1);
  return `largest difference ${difference} ms; the host knows the time of an event in a guest to ${error} ms`;
}

function validationLine(result: ValidationResult): string {
  return resultLine(`${result.driver} ${result.step}: ${result.told}`, result);
}

function validationTable(all: readonly ValidationResult[]): string {
  const shortened = (told: string) => (told.length > 100 ? `${told.slice(0, 97)}...` : told);
  const rows = all.map((result) => [result.driver, result.step, shortened(result.told), cellOf(result)]);
  return columns([['driver', 'step', 'told', 'verdict'], ...rows], 4);
}

function clusterLine(result: ClusterResult): string {
  const { fault, number, round } = result;
  if (round === null) return resultLine(`${fault} ${number}`, result);
  const facts = [
    `${round.node}, ${round.driver}`,
    `reset after ${seconds(round.faultToResetMs)}`,
    `runs on ${round.taker} after ${seconds(round.faultToRunsMs)}`,
    `whole again ${seconds(round.backMs)} after healing`,
  ];
  return resultLine(`${fault} ${number}: ${facts.join(', ')}`, result);
}

function clusterTable(all: readonly ClusterResult[]): string {
  const head = ['fault', 'runs', 'failed', 'fault → reset', 'fault → runs again', 'back after'];
  const rows = [...new Set(all.map(({ fault }) => fault))].map((fault) => {
    const own = all.filter((result) => result.fault === fault);
    const rounds = own.flatMap(({ round }) => round ?? []);
    const largest = (key: 'faultToResetMs' | 'faultToRunsMs' | 'backMs') =>
      rounds.length === 0 ? '-' : seconds(Math.max(...rounds.map((round) => round[key])));
    const repeated = own.reduce((sum, { attempts = 1 }) => sum + attempts - 1, 0);
    const runs = `${own.length}${repeated > 0 ? `, ${repeated} repeated` : ''}`;
    const failed = own.filter(({ failures }) => failures.length > 0).length;
    return [fault, runs, String(failed), largest('faultToResetMs'), largest('faultToRunsMs'), largest('backMs')];
  });
  return `${columns([head, ...rows], head.length)}\n(the largest of all runs)`;
}

process.on('exit', () => workshop?.close());
endOnSignals(() => undefined);
process.on('uncaughtException', end);
setTimeout(() => end(new Error(`not done within ${options.limitMs / 60_000} minutes`)), options.limitMs);
measure().then(() => end(null), end);
