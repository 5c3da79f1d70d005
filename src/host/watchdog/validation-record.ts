/**
 * The records of watchdog validations, in the directory `stateDir/watchdog`:
 *
 * - `run` belongs to the validation that has no verdict yet. It holds one line of JSON for each step. Each step is on
 *   disk before the validation continues, so that the next boot can see how far it got.
 * - `watchdog0.json` and so on hold the verdict of the last validation of each device.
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
import { mkdir, readdir, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { z } from 'zod';
import { HoldfastError } from '../../core/errors.js';
import { readAttribute, readPart, storeError, writeDurably } from '../os/files.js';
import { NewerFormat, nullUnlessNewer, parseStored, withFormat } from '../store/stored-format.js';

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
};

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
  verdict: z.enum(['resets', 'did-not-reset', 'unfinished']),
  /** For `resets`, the reset came this many timeouts after the last pet, plus less than 2 s. Otherwise null. */
  kappa: z.union([z.literal(1), z.literal(2)]).nullable(),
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

/** The result of a validation. */
export type Validation = Readonly<z.infer<typeof resultSchema>>;

/** A watchdog as it is now, to be compared with a validation. */
export interface Subject extends Board {
  readonly device: string;
  readonly driver: string | null;
  /** `unknown` for a legacy driver. */
  readonly identity: string;
}

/** Returns a clause that says why a validation does not count for a watchdog as it is now, or null if it counts. */
export function mismatch(validation: Validation, now: Subject): string | null {
  const doneWith = (what: string, then: string | null) => `it was done with the ${what} ${then ?? 'unknown'}`;
  const { device, driver, identity, board, machine, firmware } = validation;
  if (device !== now.device) return doneWith('device', device);
  if (driver !== now.driver) return doneWith('driver', driver);
  if (now.identity !== 'unknown' && identity.trim() !== now.identity.trim()) return doneWith('identity', identity);
  if (board !== now.board) return doneWith('board', board);
  if (machine !== now.machine) return 'it was done on another host of the same model, with different serial numbers';
  if (firmware === now.firmware) return null;
  return `${doneWith('firmware', firmware)}, but this node now has ${now.firmware ?? 'an unknown one'}`;
}

/** Names of the kernel's watchdogs. Other files, such as copies of a record, are ignored. */
const recordName = /^watchdog\d{0,2}\.json$/;

/**
 * Enough for a validation with a timeout of one minute. `run` has this length from the beginning, because then each
 * step needs only one write: the file system does not have to store a new length.
 */
const runFileBytes = 131_072;
/** Includes room for longer timeouts, and for the witness, which appends its line at the end. */
const maxFileBytes = 2 * runFileBytes;

export interface ValidationRecords {
  readonly results: readonly Validation[];
  /** Devices whose record is damaged or cannot be read, with the path of the record. */
  readonly damaged: ReadonlyMap<string, string>;
  /** Devices whose record has a newer format, with the error that says so. */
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

  async records(): Promise<ValidationRecords> {
    const names = (await namesIn(this.#directory)).filter((name) => recordName.test(name));
    const records = await Promise.all(names.map((name) => readRecord(join(this.#directory, name))));
    const damaged = records.filter(({ result, newer }) => result === null && newer === undefined);
    return {
      results: records.flatMap(({ result }) => (result === null ? [] : [result])),
      damaged: new Map(damaged.map(({ path }) => [deviceOf(path), path])),
      newer: new Map(records.flatMap(({ path, newer }) => (newer === undefined ? [] : [[deviceOf(path), newer]]))),
    };
  }

  async results(): Promise<readonly Validation[]> {
    return (await this.records()).results;
  }

  async writeResult(result: Validation): Promise<void> {
    await stored(this.#directory, async () => {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      const path = join(this.#directory, `${basename(result.device)}.json`);
      const { newer } = await readRecord(path);
      if (newer !== undefined) throw newer;
      await writeDurably(path, () => `${JSON.stringify(withFormat(result), null, 2)}\n`);
    });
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

async function readRecord(path: string): Promise<ResultRecord> {
  const content = await readPart(path, 'head', maxFileBytes).then(
    ({ text: whole, cut }) => (cut ? '' : whole),
    () => '',
  );
  try {
    const result = parsed(resultSchema, path, content);
    return { path, result: result?.device === deviceOf(path) ? result : null };
  } catch (error) {
    if (!(error instanceof NewerFormat)) throw error;
    return { path, result: null, newer: error };
  }
}

function deviceOf(path: string): string {
  return `/dev/${basename(path, '.json')}`;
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

/** The polling interval for the records. The operator expects the agent to pick up the result of a validation soon. */
const pollMs = 5_000;

/**
 * Detects that a verdict was written or removed after the agent read the records. The agent chose its watchdog from
 * those records, so it must no longer arm it, and has to be restarted.
 */
export class ValidationChanges {
  readonly #directory: string;
  readonly #atStart: string;

  private constructor(directory: string, atStart: string) {
    this.#directory = directory;
    this.#atStart = atStart;
  }

  /** Must be called before the records are read, so that no change is missed. */
  static async open(stateDir: string): Promise<ValidationChanges> {
    const directory = join(stateDir, 'watchdog');
    return new ValidationChanges(directory, await stampOf(directory));
  }

  /** Returns a sentence if the records have changed, else null. Never rejects. */
  async problem(): Promise<string | null> {
    if ((await stampOf(this.#directory)) === this.#atStart) return null;
    return `the validation records in ${this.#directory} have changed since this agent started: restart the agent`;
  }

  /** Checks every few seconds while `mayNotify` returns true. Calls `notify` once, when the records have changed. */
  watch(mayNotify: () => boolean, notify: (problem: string) => void, everyMs = pollMs): void {
    const poll = async (): Promise<void> => {
      const problem = mayNotify() ? await this.problem() : null;
      if (problem !== null && mayNotify()) notify(problem);
      else setTimeout(poll, everyMs).unref();
    };
    setTimeout(poll, everyMs).unref();
  }
}

/** Returns a text that changes with each record, because records are replaced and never rewritten. Never rejects. */
async function stampOf(directory: string): Promise<string> {
  try {
    const names = (await readdir(directory)).filter((name) => name.endsWith('.json')).sort();
    const stamps = names.map(async (name) => {
      const { ino, ctimeNs } = await stat(join(directory, name), { bigint: true });
      return `${name} ${ino} ${ctimeNs}`;
    });
    return (await Promise.all(stamps)).join('\n');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return code === 'ENOENT' ? '' : String(code);
  }
}
