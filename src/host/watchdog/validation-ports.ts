/**
 * The ports of a validation: the device, the operator's terminal, and the witness that records the death of the
 * validating process.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { write } from 'node:fs';
import { HoldfastError } from '../../core/errors.js';
import { errnoName, loadNative, type NativeDevice, type NativeDeviceInfo, type WatchdogNative } from '../os/native.js';
import { checkTimeout, checkWatchdogOptions, type WatchdogOptions } from './arguments.js';
import { openCause, readKernelWatchdog } from './devices.js';
import { maxBootMs } from './reset-time.js';
import type { Step } from './validation-record.js';

/** CLOCK_BOOTTIME milliseconds before and after a pet. */
export interface PetTimes {
  readonly startMs: number;
  readonly endMs: number;
}

/**
 * A watchdog without a keeper and without a lease. Synchronous calls block until the driver has answered. All except
 * `setTimeout` throw HF_WATCHDOG if the driver refuses.
 */
export interface ValidationDevice {
  /** Opens the device, which starts most watchdogs, but does not pet it. */
  open(): Promise<void>;
  describe(): NativeDeviceInfo;
  /** Sets the timeout, which also pets. Returns the timeout that the driver has set, or null if it refuses. */
  setTimeout(seconds: number): number | null;
  /** Pets for the first time, by a write, because some drivers only start then. */
  start(): PetTimes;
  pet(): PetTimes;
  /** Closes the device with a magic close. Some watchdogs keep counting regardless. */
  disarm(): void;
  /** Returns whether the watchdog is counting, or null if its driver does not report that. */
  isCounting(): Promise<boolean | null>;
}

/** @throws HF_ARGUMENT, HF_ADDON */
export function createValidationDevice(
  options: WatchdogOptions,
  native: Pick<WatchdogNative, 'Device' | 'queryEmulator'> = loadNative(),
): ValidationDevice {
  const { path, emulated } = checkWatchdogOptions(options);
  const device = new native.Device(emulated, path);
  const check = (action: string, error: number): void => {
    if (error === 0) return;
    throw new HoldfastError('HF_WATCHDOG', `cannot ${action} ${path} (${errnoName(error)}): check the kernel log`);
  };
  return {
    open: async () => {
      const error = device.open();
      if (error === 0) return;
      const cause = await openCause({ path, emulated }, errnoName(error));
      throw new HoldfastError('HF_WATCHDOG', `cannot open ${path}: ${cause}`);
    },
    describe: () => describe(device, check),
    setTimeout: (seconds) => {
      const { error, timeoutS } = device.setTimeout(checkTimeout(seconds));
      return error === 0 ? timeoutS : null;
    },
    start: () => timed('start', device.start(), check),
    pet: () => timed('pet', device.pet(), check),
    disarm: () => check('disarm', device.disarm()),
    isCounting: () => (emulated ? isEmulatorCounting(path, native) : isKernelCounting(path)),
  };
}

type Check = (action: string, error: number) => void;

function describe(device: NativeDevice, check: Check): NativeDeviceInfo {
  const info = device.describe();
  if (typeof info !== 'number') return info;
  check('read', info);
  throw new HoldfastError('HF_WATCHDOG', 'the watchdog returned neither its state nor an error');
}

function timed(action: string, { error, ...times }: ReturnType<NativeDevice['pet']>, check: Check): PetTimes {
  check(action, error);
  return times;
}

async function isEmulatorCounting(
  path: string,
  native: Pick<WatchdogNative, 'queryEmulator'>,
): Promise<boolean | null> {
  const state = await native.queryEmulator(path);
  return typeof state === 'number' ? null : state.active;
}

async function isKernelCounting(path: string): Promise<boolean | null> {
  const { inSysfs, active } = await readKernelWatchdog(path);
  return inSysfs ? active : null;
}

/**
 * The witness script. Its arguments are the record, the line to append, and the root of cgroup v2.
 *
 * First it moves to the root cgroup, if it may. Otherwise whatever kills the validation's cgroup (memory.oom.group,
 * cgroup.kill, systemd's KillMode) would kill the witness too. Then it waits for a word on its input. If the input ends
 * without one, the validation was killed, and the witness appends the line. It retries for half an hour until the line
 * is on disk; after that, a reset is no longer attributed to the watchdog. The line starts with a line break, because
 * the last step in the record may be incomplete.
 */
const script = `[ -e "$3" ] && echo $$ >"$3"
read -r word && exit
tries=0
while [ -e "$1" ] && [ $tries -lt ${maxBootMs / 1_000 + 10} ]; do
  printf '\\n%s\\n' "$2" >>"$1" && sync "$1" && exit
  tries=$((tries + 1))
  sleep 1
done`;

/**
 * A second process that records it if the validation is killed after the last pet. The kernel then closes the device,
 * which pets or stops the watchdog, so a later reset does not show the watchdog's timing. Without that record, the next
 * boot would mistake the end of the signs of life for the reset.
 */
export class ValidationWitness {
  readonly #path: string;
  readonly #shell: string;
  readonly #cgroup: string;
  #process: ChildProcess | null = null;

  /** @param path of the record; only tests set the other parameters */
  constructor(path: string, shell = 'sh', cgroup = '/sys/fs/cgroup/cgroup.procs') {
    this.#path = path;
    this.#shell = shell;
    this.#cgroup = cgroup;
  }

  /** Resolves when the witness is running. @throws HF_STORE if it cannot be started */
  async start(): Promise<void> {
    const step: Step = { step: 'interrupted', reason: 'its command was killed after the last pet' };
    const words = [this.#path, JSON.stringify(step), this.#cgroup];
    const witness = spawn(this.#shell, ['-c', script, 'sh', ...words], {
      // A signal to the process group of the validation must not reach the witness.
      detached: true,
      stdio: ['pipe', 'ignore', 'ignore'],
    });
    witness.stdin.on('error', () => undefined);
    try {
      await once(witness, 'spawn');
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      const sentence = `cannot start ${this.#shell}, which would record the death of this command (${code ?? message}): raise the limits on processes and memory`;
      throw new HoldfastError('HF_STORE', sentence, { cause: error });
    }
    witness.on('error', () => undefined);
    witness.unref();
    this.#process = witness;
  }

  /** Ends the witness without recording anything. */
  release(): void {
    this.#process?.stdin?.end('done\n');
    this.#process = null;
  }
}

/** Writes text without blocking, and calls `done` when it is written or has failed. */
export type BackgroundWrite = (text: string, done: () => void) => void;

const toStandardError: BackgroundWrite = (text, done) => write(2, text, () => done());

const maxWaitingCharacters = 4_096;

/**
 * Messages for the operator. Writing them may block, for instance on a terminal that is stopped by Ctrl-S or on a
 * serial console. That must not delay the signs of life, so the messages are written in the background.
 */
export class ValidationOutput {
  readonly #write: BackgroundWrite;
  #waiting = '';
  #isWriting = false;
  #onFlushed: () => void = () => undefined;

  /** @param backgroundWrite only tests set it */
  constructor(backgroundWrite: BackgroundWrite = toStandardError) {
    this.#write = backgroundWrite;
  }

  /** Writes a line. While the output blocks, some lines are kept and the others are dropped. */
  say(text: string): void {
    if (this.#waiting.length < maxWaitingCharacters) this.#waiting += `${text}\n`;
    if (!this.#isWriting) this.#writeNext();
  }

  /** Resolves when everything is written. */
  flushed(): Promise<void> {
    return new Promise((resolve) => {
      this.#onFlushed = resolve;
      if (!this.#isWriting) resolve();
    });
  }

  /** Keeps at most one write in flight, because each occupies one of the few threads that also store signs of life. */
  #writeNext(): void {
    const text = this.#waiting;
    this.#waiting = '';
    this.#isWriting = text !== '';
    if (this.#isWriting) this.#write(text, () => this.#writeNext());
    else this.#onFlushed();
  }
}
