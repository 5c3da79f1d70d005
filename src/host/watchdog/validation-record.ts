/**
 * The records of watchdog validations, in the directory `stateDir/watchdog`:
 *
 * - `run` belongs to the validation that has no verdict yet. It holds one line of JSON for each step. Each step is on
 *   disk before the validation continues, so that the next boot can see how far it got.
 * - Each `.json` file holds the last verdict on one watchdog, and its content says on which. It is named after the device
 *   at that time, such as `watchdog0.json`, where older agents look for it. It is named after the hardware if another
 *   watchdog has taken that name, or if an older agent would misread it.
 * - `history` has the verdicts that newer ones have replaced, for the operator and for a sign-off. The agent does not read it.
 */

import {
  close,
  closeSync,
  constants,
  fdatasync,
  fsyncSync,
  linkSync,
  openSync,
  readFileSync,
  rmSync,
  write,
  writeSync,
} from 'node:fs';
import { mkdir, readdir, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { z } from 'zod';
import { HoldfastError } from '../../core/errors.js';
import { makeDirectory, readAttribute, readPart, storeError, writeDurably } from '../os/files.js';
import { NewerFormat, nullUnlessNewer, parseStored, withFormat } from '../store/stored-format.js';
import { type Hardware, hardwareName, isSameHardware } from './identity.js';

export const unknownBoard = 'unknown board';

/** Limit of a text in a record. A record with a longer one counts as damaged. */
export const maxTextCharacters = 1_000;

/** The hardware, as far as it determines whether and when its watchdog resets it. */
export interface Board {
  /** Vendor and model from DMI or the device tree; `unknown board` if neither has them. */
  readonly board: string;
  /** UUID and serial numbers, which only root can read; null if there are none. */
  readonly machine: string | null;
  /** Version and date of the firmware, whose settings may forbid the reset; null if unknown. */
  readonly firmware: string | null;
}

const names = ['sys_vendor', 'product_name', 'board_vendor', 'board_name', 'board_version'];
const serials = ['product_uuid', 'product_serial', 'board_serial'];
const firmware = ['bios_version', 'bios_date'];

/** @param root prefix of /sys and /proc, for tests */
export async function readBoard(root = '/'): Promise<Board> {
  const dmi = join(root, '/sys/class/dmi/id');
  const tree = join(root, '/proc/device-tree');
  return {
    board: (await joined(dmi, names)) ?? (await joined(tree, ['model'])) ?? unknownBoard,
    machine: (await joined(dmi, serials)) ?? (await joined(tree, ['serial-number'])),
    firmware: await joined(dmi, firmware),
  };
}

/** Joins the values of several attributes without repetitions; null if all are empty. */
async function joined(folder: string, attributes: readonly string[]): Promise<string | null> {
  const texts = await Promise.all(attributes.map((name) => readAttribute(folder, name)));
  const words = new Set(texts.map((text) => text?.replaceAll('\0', '') ?? '').filter((text) => text !== ''));
  return words.size === 0 ? null : [...words].join(', ').slice(0, maxTextCharacters);
}

/**
 * Returns the absolute difference between the board's clock and the wall clock, or null if the board has none. The next
 * kernel takes its time from the board's clock. That clock has a resolution of one second, so half a second is added.
 * @param root prefix of /sys, for tests
 */
export function boardClockErrorMs(wallMs: number, root = '/'): number | null {
  try {
    const clockS = Number(readFileSync(join(root, '/sys/class/rtc/rtc0/since_epoch'), 'utf8'));
    return Number.isSafeInteger(clockS) && clockS > 0 ? Math.abs(clockS * 1_000 + 500 - wallMs) : null;
  } catch {
    return null;
  }
}

/** Less than a Date can hold, so that sums of instants are valid too. */
const maxInstantMs = 4e15;
const instant = z.number().min(0).max(maxInstantMs);
const text = z.string().max(maxTextCharacters);

/** The watchdog and the host that a validation covers. */
const subject = {
  device: text,
  driver: text.nullable(),
  kind: z.enum(['hardware', 'software']),
  identity: text,
  board: text,
  machine: text.nullable(),
  firmware: text.nullable(),
  instance: z.exactOptional(z.int().nonnegative()),
  /** For the report only. */
  kernel: z.exactOptional(text),
};

const loadSchema = z.object({
  seconds: z.int().positive(),
  pets: z.int(),
  longestGapMs: instant,
  slowestPetMs: instant,
});

const resultSchema = z.object({
  run: z.string(),
  ...subject,
  /** Beginning of the validation, ISO 8601. */
  when: text.refine((when) => instant.safeParse(Date.parse(when)).success),
  /** Id of the boot in which the validation began. */
  bootBefore: text,
  /** Id of the boot after the reset, in which the verdict was given; null if the node was not reset. */
  bootAfter: text.nullable(),
  timeoutAskedS: z.int().positive(),
  /** The timeout that the driver set; null if the validation ended before that was known. */
  timeoutS: z.int().positive().nullable(),
  verdict: z.enum(['resets', 'did-not-reset', 'unfinished', 'reset-under-load']),
  /** For `resets`, the reset came this many timeouts after the last pet, plus `delayMs` or less than 2 s. Otherwise null. */
  kappa: z.union([z.literal(1), z.literal(2)]).nullable(),
  /** How much later than kappa timeouts the reset may have come; 0 if it was punctual. Absent in older records. */
  delayMs: z.exactOptional(z.number().min(0).max(20_000)),
  /** From the last pet to the start of the next kernel. Absent if the board's clock was missing or wrong. */
  bootedMs: z.exactOptional(z.number()),
  /** The node went down before the watchdog was due. */
  wasEarly: z.exactOptional(z.literal(true)),
  /** The last load test that it has passed; with `reset-under-load`, the one that it has failed. */
  load: z.exactOptional(loadSchema.partial().required({ seconds: true })),
  /** The last test with a crashed kernel. */
  crash: z.exactOptional(z.object({ result: z.enum(['resets', 'late', 'unknown']), sentence: text })),
  /** Time from the last pet to the reset, and its error in either direction; null if not measured. */
  measuredMs: z.number().nullable(),
  uncertaintyMs: z.number().nullable(),
  /** The verdict as a sentence, and the sentences that explain it. */
  sentence: z.string(),
  evidence: z.array(z.string()),
  rounding: z.array(z.object({ askedS: z.int(), setS: z.int().nullable() })),
  timeLeftS: z.int().nullable(),
  pets: z.object({ count: z.int(), medianMs: z.number(), maxMs: z.number() }).nullable(),
});

/** The steps of a validation. Instants are CLOCK_BOOTTIME milliseconds, except wallMs. */
export const stepSchema = z.discriminatedUnion('step', [
  /** Written before the device is opened. */
  z.object({
    step: z.literal('begin'),
    run: z.string().regex(/^[0-9a-f]{16}$/),
    ...subject,
    bootId: text,
    pid: z.int().positive(),
    /** Start time of the process, because its pid may be reused. */
    pidStarted: text,
    bootMs: instant,
    wallMs: instant,
    timeoutAskedS: z.int().positive(),
    /** The verdict that was valid for this watchdog until now. */
    earlier: z.exactOptional(resultSchema),
  }),
  /** Measurements taken while the watchdog was still being petted. */
  z.object({
    step: z.literal('measured'),
    identity: text,
    timeoutS: z.int().positive(),
    /** Boot status from before the watchdog was armed. */
    bootStatus: z.int().nonnegative(),
    boardClockErrorMs: instant.nullable(),
    /** The timeout that the driver sets when it is asked for another; null if it refuses. */
    rounding: z.array(z.object({ askedS: z.int(), setS: z.int().nullable() })).max(32),
    /** Null if the driver does not report it or reports 0. */
    timeLeftS: z.int().nullable(),
    pets: z.object({ count: z.int().positive(), medianMs: instant, maxMs: instant }),
  }),
  /** The watchdog is petted under load from now on, and must not fire. */
  z.object({ step: z.literal('load'), seconds: z.int().positive() }),
  z.object({ step: z.literal('loaded'), load: loadSchema }),
  /** Written instead of `last-pet-due`: the kernel is about to be crashed. */
  z.object({ step: z.literal('crash'), wallMs: instant }),
  /** Written before the last pet. From here on the watchdog may reset the node. */
  z.object({ step: z.literal('last-pet-due'), bootMs: instant }),
  z.object({ step: z.literal('last-pet'), startMs: instant, endMs: instant, wallMs: instant }),
  /**
   * A sign of life. If the next one is not on disk by `untilMs`, the validation ends and disarms the watchdog.
   * Therefore, if this is the last sign before a reset, the node went down before `untilMs`.
   */
  z.object({ step: z.literal('alive'), bootMs: instant, untilMs: instant }),
  /** The validation ended before the last pet, so it says nothing about the watchdog. */
  z.object({ step: z.literal('aborted'), reason: text }),
  /** The validation ended after the last pet. A reset that follows proves nothing. */
  z.object({ step: z.literal('interrupted'), reason: text }),
  /** The node was not reset for as long as the validation waited. */
  z.object({ step: z.literal('outlived'), bootMs: instant }),
]);

export type Step = z.infer<typeof stepSchema>;
export type Begin = Extract<Step, { step: 'begin' }>;
export type Measured = Extract<Step, { step: 'measured' }>;
/** The last step of a validation whose node was not reset. */
export type Ending = Extract<Step, { step: 'aborted' | 'interrupted' | 'outlived' }>;

/** The result of a validation. */
export type Validation = Readonly<z.infer<typeof resultSchema>>;

/** Such a watchdog is never armed, until a validation succeeds. */
export function hasFailed({ verdict }: Validation): boolean {
  return verdict === 'did-not-reset' || verdict === 'reset-under-load';
}

/** Returns a clause that says why a validation does not count for a watchdog as it is now, or null if it counts. */
export function mismatch(validation: Validation, now: Board & Hardware): string | null {
  const doneWith = (what: string, then: string | null) => `it was done with the ${what} ${then ?? 'unknown'}`;
  const { driver, identity, kind, board, machine, firmware } = validation;
  if (!isSameHardware(validation, now)) return doneWith('identity', identity);
  if (board !== now.board) return doneWith('board', board);
  if (machine !== now.machine) return 'it was done on another host of the same model, with different serial numbers';
  // An update may break a watchdog, but is no evidence of a repair.
  if (hasFailed(validation)) return null;
  // Older records have neither an instance nor a delay.
  if (validation.instance !== now.instance && validation.delayMs !== undefined)
    return 'a watchdog of the same model was added or removed since';
  if (driver !== null && now.driver !== null && driver !== now.driver) return doneWith('driver', driver);
  if (firmware === now.firmware || kind === 'software') return null;
  return `${doneWith('firmware', firmware)}, but this node now has ${now.firmware ?? 'an unknown one'}`;
}

/** Other files, such as copies of a record, are ignored. */
const recordName = /^(watchdog\d{0,2}|hardware-\w*-\d{1,2})\.json$/;

/** Returns the names, without `.json`, under which a new verdict on this watchdog may be stored. */
function recordNames(hardware: Hardware): readonly [byNumber: string, byHardware: string] {
  return [basename(hardware.device), hardwareName(hardware)];
}

/** They ignore a delay, and with kappa 2 they use a timeout of 3 s, whether or not that is safe (timing.ts). */
function misleadsOlderAgents({ delayMs, kappa, timeoutS }: Validation): boolean {
  return Boolean(delayMs) || (kappa === 2 && timeoutS !== null && timeoutS > 3 && timeoutS < 10);
}

/** Returns what the records have on one watchdog. Those that cannot be read are attributed by their names. */
export function recordsOn(hardware: Hardware, { results, damaged, newer }: ValidationRecords) {
  const named = <T>(byName: ReadonlyMap<string, T>): T | null =>
    recordNames(hardware)
      .map((name) => byName.get(name))
      .find(Boolean) ?? null;
  // Older versions have kept one record for each number that it ever had.
  const own = results
    .filter((result) => isSameHardware(result, hardware))
    .sort((a, b) => Date.parse(b.when) - Date.parse(a.when));
  const failure =
    own.find((each) => hasFailed(each) && each.instance !== undefined) ??
    own.find(({ verdict }) => verdict !== 'unfinished');
  return {
    result: failure && hasFailed(failure) ? failure : (own[0] ?? null),
    damaged: named(damaged),
    newer: named(newer),
  };
}

/**
 * Enough for a validation with a timeout of one minute. `run` has this length from the beginning, because then each
 * step needs only one write: the file system does not have to store a new length.
 */
const runFileBytes = 131_072;
/** Includes room for longer timeouts, and for the witness, which appends its line at the end. */
const maxFileBytes = 2 * runFileBytes;

export interface ValidationRecords {
  readonly results: readonly Validation[];
  /** The paths of the records that are damaged or cannot be read, by name. */
  readonly damaged: ReadonlyMap<string, string>;
  /** The errors of the records that have a newer format, by name. */
  readonly newer: ReadonlyMap<string, NewerFormat>;
}

/** The files in `stateDir/watchdog`. All methods throw HF_STORE. */
export class ValidationFiles {
  readonly #directory: string;

  constructor(stateDir: string) {
    this.#directory = join(stateDir, 'watchdog');
  }

  get runPath(): string {
    return join(this.#directory, 'run');
  }

  async #read(): Promise<ResultRecord[]> {
    const names = (await namesIn(this.#directory)).filter((name) => recordName.test(name));
    return Promise.all(names.map((name) => readRecord(join(this.#directory, name))));
  }

  async records(): Promise<ValidationRecords> {
    const records = await this.#read();
    const damaged = records.filter(({ result, newer }) => result === null && newer === undefined);
    return {
      results: records.flatMap(({ result }) => (result === null ? [] : [result])),
      damaged: new Map(damaged.map(({ path }) => [nameOf(path), path])),
      newer: new Map(records.flatMap(({ path, newer }) => (newer === undefined ? [] : [[nameOf(path), newer]]))),
    };
  }

  async results(): Promise<readonly Validation[]> {
    return (await this.records()).results;
  }

  /** Returns all verdicts that can be read, the oldest first. */
  async history(): Promise<readonly Validation[]> {
    const directory = join(this.#directory, 'history');
    const paths = (await namesIn(directory))
      .filter((name) => name.endsWith('.json'))
      .map((name) => join(directory, name));
    const kept = await Promise.all(paths.map(async (path) => parsed(resultSchema, path, await contentOf(path)) ?? []));
    const byRun = new Map([...kept.flat(), ...(await this.results())].map((each) => [each.run, each]));
    return [...byRun.values()].sort((a, b) => Date.parse(a.when) - Date.parse(b.when));
  }

  async writeResult(result: Validation): Promise<void> {
    await stored(this.#directory, async () => {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      const names = recordNames(result);
      const name = names[misleadsOlderAgents(result) ? 1 : 0];
      const records = await this.#read();
      const replaced = records.filter(({ path, result: old }) =>
        old === null ? names.includes(nameOf(path)) : isSameHardware(old, result),
      );
      for (const { newer } of replaced) if (newer !== undefined) throw newer;
      for (const old of replaced.flatMap((each) => each.result ?? [])) {
        await makeDirectory(join(this.#directory, 'history'));
        await this.#write(historyName(old), old);
      }
      const other = records.find((record) => nameOf(record.path) === name && !replaced.includes(record))?.result;
      if (other) await this.#write(hardwareName(other), other);
      await this.#write(name, result);
      for (const { path } of replaced) if (nameOf(path) !== name) await rm(path, { force: true });
    });
  }

  #write(name: string, result: Validation): Promise<void> {
    return writeDurably(
      join(this.#directory, `${name}.json`),
      () => `${JSON.stringify(withFormat(result), null, 2)}\n`,
    );
  }

  /** Returns the steps of the validation that has no verdict yet, or null if there is none. */
  async run(): Promise<readonly Step[] | null> {
    try {
      const { text: content, cut } = await readPart(this.runPath, 'head', maxFileBytes);
      if (!cut) return parseSteps(content, this.runPath);
    } catch (error) {
      if (error instanceof NewerFormat) throw error;
      if (isMissing(error)) return null;
      throw storeError('read', this.runPath, error);
    }
    throw damagedRun(this.runPath);
  }

  async removeRun(): Promise<void> {
    await stored(this.#directory, () => rm(this.runPath, { force: true }));
  }

  /** Creates `run`. @throws HF_CONFLICT if another validation has no verdict yet */
  async begin(first: Begin): Promise<RunFile> {
    return stored(this.#directory, async () => {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      try {
        return RunFile.create(this.runPath, first);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
        const text = `another validation is running (${this.runPath}): wait for it`;
        throw new HoldfastError('HF_CONFLICT', text, { cause: error });
      }
    });
  }
}

/** Parses the content of `run`. Lines that are incomplete or malformed are skipped. @throws NewerFormat */
export function parseSteps(content: string, path = 'run'): readonly Step[] {
  const lines = content
    .split('\n')
    .slice(0, -1)
    .filter((line) => line !== '');
  return lines.map((line) => parsed(stepSchema, path, line)).filter((step) => step !== null);
}

/** The file `run`, open for writing. */
export class RunFile {
  readonly #path: string;
  readonly #fd: number;
  #length = 0;

  private constructor(path: string, fd: number) {
    this.#path = path;
    this.#fd = fd;
  }

  /** Creates the file together with its first step. @throws errors of the file system, EEXIST if the file exists */
  static create(path: string, first: Begin): RunFile {
    const temporary = `${path}.${process.pid}`;
    try {
      const fd = openSync(temporary, constants.O_CREAT | constants.O_TRUNC | constants.O_WRONLY, 0o600);
      const file = new RunFile(path, fd);
      const line = lineOf(withFormat(first));
      file.#length = line.length;
      writeSync(fd, Buffer.concat([line, Buffer.alloc(runFileBytes - line.length, '\n')]));
      fsyncSync(fd);
      // Unlike a rename, a link cannot replace the file of another validation.
      linkSync(temporary, path);
      return file;
    } finally {
      rmSync(temporary, { force: true });
      syncDirectory(dirname(path));
    }
  }

  /**
   * Resolves when the step is on disk. Neither the event loop nor a later step waits for it, so a hung disk cannot keep
   * the validation from disarming the watchdog.
   * @throws HF_STORE
   */
  async append(step: Step): Promise<void> {
    const line = lineOf(step);
    const position = this.#length;
    this.#length += line.length;
    try {
      const { bytesWritten } = await writeAt(this.#fd, line, 0, line.length, position);
      if (bytesWritten < line.length) throw Object.assign(new Error('no space left'), { code: 'ENOSPC' });
      await datasync(this.#fd);
    } catch (error) {
      throw storeError('write', this.#path, error);
    }
  }

  /** Closes the file in the background, because that may block too. */
  close(): void {
    close(this.#fd, () => undefined);
  }
}

const writeAt = promisify(write);
const datasync = promisify(fdatasync);

function lineOf(step: object): Buffer {
  return Buffer.from(`${JSON.stringify(step)}\n`);
}

function syncDirectory(path: string): void {
  const directory = openSync(path, constants.O_RDONLY);
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}

/** @throws NewerFormat */
function parsed<T>(schema: z.ZodType<T>, path: string, content: string): T | null {
  try {
    return schema.safeParse(parseStored(path, content)).data ?? null;
  } catch (error) {
    return nullUnlessNewer(error);
  }
}

interface ResultRecord {
  readonly path: string;
  /** Null if the record is damaged, has a newer format, cannot be read, or names another device than its file. */
  readonly result: Validation | null;
  readonly newer?: NewerFormat;
}

function historyName({ run }: Validation): string {
  return join('history', run.replace(/\W/g, '_').slice(0, 64));
}

function contentOf(path: string): Promise<string> {
  return readPart(path, 'head', maxFileBytes).then(
    ({ text: whole, cut }) => (cut ? '' : whole),
    () => '',
  );
}

async function readRecord(path: string): Promise<ResultRecord> {
  const content = await contentOf(path);
  try {
    const result = parsed(resultSchema, path, content);
    return { path, result: result && recordNames(result).includes(nameOf(path)) ? result : null };
  } catch (error) {
    if (!(error instanceof NewerFormat)) throw error;
    return { path, result: null, newer: error };
  }
}

function nameOf(path: string): string {
  return basename(path, '.json');
}

/** Returns the error for a `run` that shows that a watchdog was tested, but no longer which one. */
export function damagedRun(path: string): HoldfastError {
  const sentence = `${path} is damaged, so it is unknown which watchdog was validated and with what result: remove the file and validate each watchdog again`;
  return new HoldfastError('HF_STORE', sentence);
}

async function namesIn(directory: string): Promise<readonly string[]> {
  try {
    return await readdir(directory);
  } catch (error) {
    if (isMissing(error)) return [];
    throw storeError('read', directory, error);
  }
}

function isMissing(error: unknown): boolean {
  return ['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '');
}

async function stored<T>(directory: string, write: () => Promise<T>): Promise<T> {
  try {
    return await write();
  } catch (error) {
    if (error instanceof HoldfastError) throw error;
    throw storeError('write', directory, error);
  }
}
