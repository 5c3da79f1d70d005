/**
 * The watchdog port, implemented by the keeper: a native thread, and the only one that touches the open device.
 *
 * - While the lease is valid, the keeper pets the device. JavaScript can only extend the lease.
 * - When the lease expires, the keeper never pets again and resets the node. If that fails, the watchdog does it.
 * - If the agent dies while the watchdog is armed, the kernel closes the device, which pets it once more. The watchdog
 *   then resets the node one period later, unless a new agent has obtained a lease and pets by then.
 *
 * Both kernel devices and the lab emulator are driven in this way. native/README.md describes the thread.
 */

import { HoldfastError } from '../../core/errors.js';
import { parkedTimeoutS } from '../../core/fencing/budget.js';
import type { ArmOptions, KeeperStats, Watchdog, WatchdogInfo } from '../../ports/watchdog.js';
import {
  errnoName,
  loadNative,
  type NativeKeeper,
  type NativeLateness,
  type NativeResult,
  type WatchdogNative,
} from '../os/native.js';
import {
  type CheckedWatchdogOptions,
  checkArmOptions,
  checkInstant,
  checkLease,
  checkReason,
  checkTimeout,
  checkWatchdogOptions,
  type WatchdogOptions,
} from './arguments.js';
import { type KernelWatchdogState, openCause, readKernelWatchdog, refusalOnceOpen, refusalToArm } from './devices.js';
import { alarmOnlyProblem } from './drivers.js';

export type { WatchdogOptions } from './arguments.js';

export type KeeperEvent =
  /**
   * The lease has expired, or a reset was requested. The keeper will never pet again, and requests a reset every
   * second.
   */
  | { readonly type: 'expired' }
  /** A pet failed after one that worked. The keeper keeps trying. `error` is the name of the errno. */
  | { readonly type: 'pet-failed'; readonly error: string }
  /** A pet worked after one that failed. */
  | { readonly type: 'pet-works' }
  /** The device could not be stopped. Nothing runs here, so it is petted without a lease. */
  | { readonly type: 'parked'; readonly why: string; readonly timeoutS: number }
  /** The keeper could not reset the node, so the watchdog has to do it. */
  | { readonly type: 'reset-failed'; readonly error: string };

export interface KeeperWatchdogStats extends KeeperStats {
  readonly resetRequests: number;
  /** Name of the errno of the last pet that failed; null if none did. */
  readonly petError: string | null;
  /** Name of the errno of the last reset request that failed; null if none did. */
  readonly resetError: string | null;
}

export interface KeeperWatchdog extends Watchdog {
  /**
   * Opens the device without petting it or setting its timeout. From then on the death of this process pets the device,
   * so a node without a lease must not call this.
   */
  adopt(): Promise<void>;
  /**
   * Pets the device without a lease until it is released, so it fires only if this process or the kernel stops. It may
   * keep a longer timeout. If this fails, the device may be counting, and has to be released.
   */
  armAsSecondary(timeoutS: number): Promise<void>;
  stats(): KeeperWatchdogStats;
  /** Returns how late pets began, and how late the device had accepted them. */
  lateness(): { readonly begun: Lateness; readonly done: Lateness };
  /** Calls `listener` for each event until the returned function is called. */
  onEvent(listener: (event: KeeperEvent) => void): () => void;
}

/** Called before each arming. Returns a sentence that says why the watchdog must not be armed now, or null. */
export type Refusal = () => Promise<string | null>;

/**
 * Creates a watchdog and starts its keeper, but does not open the device. The keeper outlives this object: if the
 * object is garbage collected while the device is armed, the keeper pets until the lease expires and then resets the
 * node.
 * @throws HF_ARGUMENT, HF_ADDON, or HF_WATCHDOG if the keeper's thread cannot be started
 */
export function createWatchdog(
  options: WatchdogOptions,
  native: WatchdogNative = loadNative(),
  refusal: Refusal = async () => null,
): KeeperWatchdog {
  return new NativeWatchdog(checkWatchdogOptions(options), native, refusal);
}

/** The names of `KeeperState`, `Extension` and the kNotice bits of native/addon/watchdog/keeper.h, in the same order. */
const states = ['idle', 'open', 'armed', 'failed', 'expired', 'parked', 'gone'] as const;
const extensions = ['extended', 'ignored', 'too-far', 'not-armed', 'expired'] as const;
const notices = { result: 1, expired: 2, petFailed: 4, petWorks: 8, resetFailed: 16 } as const;

const parkedPetMs = 10_000;
const secondaryPetMs = 1_000;

/** The worst case. */
const unmeasuredKappa = 2;

/** `effectiveMs` is the longest time from the last pet to the reset. */
type CommandOptions = ArmOptions & { readonly effectiveMs: number };

class NativeWatchdog implements KeeperWatchdog {
  readonly #options: CheckedWatchdogOptions;
  readonly #native: WatchdogNative;
  readonly #refusal: Refusal;
  readonly #keeper: NativeKeeper;
  readonly #commands: KeeperCommands;
  readonly #listeners = new Set<(event: KeeperEvent) => void>();
  /** An earlier agent may have left the device counting. */
  #wasArmed: boolean;
  /** As it was first seen in sysfs. */
  #identity: string | undefined;
  /** Calls of `arm` and `release` that have not finished. */
  #unfinished = 0;
  #lastTurn: Promise<void> = Promise.resolve();

  constructor(options: CheckedWatchdogOptions, native: WatchdogNative, refusal: Refusal) {
    this.#options = options;
    this.#wasArmed = options.wasArmed;
    this.#native = native;
    this.#refusal = refusal;
    try {
      this.#keeper = new native.Keeper(
        options.emulated,
        options.path,
        (bits, result) => this.#ring(bits, result),
        options.storeName,
      );
    } catch (error) {
      const errno = Number((error as { errno?: number }).errno ?? 0);
      throw new HoldfastError(
        'HF_WATCHDOG',
        `cannot start the keeper's thread (${errnoName(errno)}): raise the limits on threads and memory`,
        { cause: error },
      );
    }
    this.#commands = new KeeperCommands(this.#keeper);
  }

  inspect(): Promise<WatchdogInfo> {
    return this.#options.emulated ? this.#inspectEmulator() : this.#inspectKernel();
  }

  async adopt(): Promise<void> {
    await this.#run('adopt');
  }

  /**
   * See the port. If arming fails after the device was opened, the device stays open and may be counting without being
   * petted. Arm it again or release it.
   */
  arm(options: ArmOptions): Promise<void> {
    return this.#inTurn(() => this.#arm(options));
  }

  async #arm(options: ArmOptions): Promise<void> {
    const { path, emulated } = this.#options;
    const why = await this.#refusal();
    if (why !== null) throw new HoldfastError('HF_WATCHDOG', `cannot arm ${path}: ${why}`);
    const checked = checkArmOptions(options, this.#native.boottimeMs());
    const state = emulated ? null : await readKernelWatchdog(path);
    const refusal = state && (this.#whyOther(state) ?? refusalToArm(path, state));
    if (refusal !== null) throw new HoldfastError('HF_WATCHDOG', refusal);
    const effectiveMs = checked.timeoutS * (await this.#kappa()) * 1_000;
    const { info } = await this.#run('arm', { ...checked, effectiveMs });
    const lateRefusal = state && (alarmOnlyProblem(path, info) ?? refusalOnceOpen(path, state, info.options));
    if (lateRefusal === null) return;
    await this.#run('release');
    throw new HoldfastError('HF_WATCHDOG', lateRefusal);
  }

  /** When a driver is unloaded, another one may get its number, and must not get its verdict. */
  #whyOther({ identity }: KernelWatchdogState): string | null {
    if (this.#identity === undefined || this.#identity === identity) return null;
    return `cannot arm ${this.#options.path}, because it is now ${identity}, and no longer ${this.#identity}: restart the agent`;
  }

  armAsSecondary(timeoutS: number): Promise<void> {
    const options = { ...noOptions, timeoutS: checkTimeout(timeoutS), petIntervalMs: secondaryPetMs };
    return this.#inTurn(async () => {
      const { path } = this.#options;
      const { info } = await this.#run('arm secondary', options);
      const tooShort = `cannot arm ${path}: the driver keeps a timeout of ${info.timeoutS} s instead of ${timeoutS} s`;
      // Drivers round down to their ticks.
      const refusal = alarmOnlyProblem(path, info) ?? (info.timeoutS < timeoutS - 1 ? tooShort : null);
      if (refusal !== null) throw new HoldfastError('HF_WATCHDOG', refusal);
    });
  }

  async #kappa(): Promise<number> {
    const { kappa, emulated } = this.#options;
    return kappa ?? (emulated ? (await this.inspect()).kappa : unmeasuredKappa);
  }

  /** See the port. If the lease has already expired this does nothing, because the node is being reset. */
  extend(leaseDeadlineMs: number, leaseMs: number): void {
    const deadlineMs = checkInstant('leaseDeadlineMs', leaseDeadlineMs);
    const outcome = extensions[this.#keeper.extend(deadlineMs, checkLease(leaseMs))];
    if (outcome === 'too-far') {
      throw new HoldfastError('HF_ARGUMENT', 'leaseDeadlineMs must be at most leaseMs ahead of now');
    }
    if (outcome === 'not-armed') {
      throw new HoldfastError('HF_WATCHDOG', `cannot extend the lease on ${this.#options.path}: it is not armed`);
    }
  }

  release(): Promise<void> {
    return this.#inTurn(() => this.#release());
  }

  async #release(): Promise<void> {
    const isOpen = this.stats().state !== 'idle';
    const { active, nowayout, maxTimeoutS } = await this.inspect().catch((error) => {
      // The device is gone. Even so, its lease must not outlast this call.
      if (isOpen && error instanceof HoldfastError) return { active: true, nowayout: false, maxTimeoutS: 0 };
      throw error;
    });
    if (!isOpen && !active) return;
    this.#wasArmed = false;
    const problem = nowayout ? 'its driver has nowayout set' : await this.#disarm();
    if (problem !== null) await this.#park(maxTimeoutS, problem);
  }

  /** Returns why the device keeps counting, or null if it has stopped. */
  async #disarm(): Promise<string | null> {
    try {
      await this.adopt();
      await this.#run('release');
    } catch (error) {
      if (error instanceof HoldfastError) return error.message;
      throw error;
    }
    return (await this.inspect()).active ? 'it keeps counting after magic close' : null;
  }

  /**
   * Gives a device that cannot be stopped a long timeout, and pets it without a lease. Nothing runs here, so nothing
   * may reset this node.
   */
  async #park(maxTimeoutS: number, why: string): Promise<void> {
    const timeoutS = parkedTimeoutS(maxTimeoutS);
    const petIntervalMs = Math.min(parkedPetMs, Math.floor((timeoutS * 1_000) / 3));
    await this.#run('park', { timeoutS, petIntervalMs, leaseDeadlineMs: 0, leaseMs: 0, effectiveMs: 0 });
    this.#emit({ type: 'parked', why, timeoutS });
  }

  handOver(timeoutS: number): Promise<void> {
    const options = { ...noOptions, timeoutS: checkTimeout(timeoutS) };
    return this.#inTurn(async () => void (await this.#run('hand over', options)));
  }

  retime(timeoutS: number): Promise<void> {
    const options = { ...noOptions, timeoutS: checkTimeout(timeoutS) };
    return this.#inTurn(async () => void (await this.#run('retime', options)));
  }

  reset(reason: string): void {
    this.#keeper.reset(checkReason(reason));
  }

  stats(): KeeperWatchdogStats {
    const { state, petError, resetError, ...numbers } = this.#keeper.stats();
    return {
      ...numbers,
      state: states[state] ?? 'failed',
      petError: petError === 0 ? null : errnoName(petError),
      resetError: resetError === 0 ? null : errnoName(resetError),
    };
  }

  lateness(): { readonly begun: Lateness; readonly done: Lateness } {
    const { begun, done } = this.#keeper.lateness();
    return { begun: new Lateness(begun), done: new Lateness(done) };
  }

  onEvent(listener: (event: KeeperEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Serialises `arm` and `release`. Each has several steps, and a slow release must not disarm a device that was armed
   * after the release was requested.
   */
  async #inTurn(run: () => Promise<void>): Promise<void> {
    if (this.#unfinished >= maxWaiting) throw tooManyWait();
    this.#unfinished++;
    const done = this.#lastTurn.then(run);
    this.#lastTurn = done.catch(() => undefined).finally(() => this.#unfinished--);
    await done;
  }

  async #run(command: CommandName, options?: CommandOptions): Promise<NativeResult> {
    const result = await this.#commands.run(command, options);
    if (result.error === 0) return result;
    const { path, emulated } = this.#options;
    throw await watchdogError({ path, emulated, command, result, options });
  }

  async #inspectEmulator(): Promise<WatchdogInfo> {
    const { path, validated } = this.#options;
    const state = await this.#native.queryEmulator(path);
    if (typeof state === 'number') {
      throw new HoldfastError(
        'HF_WATCHDOG',
        `cannot read ${path}: the emulator does not answer (${errnoName(state)}): start watchdog-emulator with --socket ${path}`,
      );
    }
    const reported = state.kappa === 1 ? 1 : 2;
    return { ...state, device: path, kind: 'emulated', kappa: this.#options.kappa ?? reported, validated };
  }

  async #inspectKernel(): Promise<WatchdogInfo> {
    const { path, kappa = unmeasuredKappa, validated } = this.#options;
    const {
      inSysfs,
      driver: _,
      pretimeoutS: __,
      timeLeftS: ___,
      stopsOnClose: ____,
      ...state
    } = await readKernelWatchdog(path);
    this.#identity ??= state.identity;
    // A legacy driver has no entry in sysfs, so nothing there shows whether it is counting.
    const active = state.active || (!inSysfs && this.#wasArmed);
    const device = { ...state, active, device: path, kind: 'kernel', kappa, validated } as const;
    if (inSysfs || this.stats().state === 'idle') return device;
    // While the keeper has the device open, it can ask the driver.
    const { identity, timeoutS, bootStatus } = (await this.#run('describe')).info;
    return { ...device, identity, timeoutS, bootStatus, active: true };
  }

  #ring(bits: number, result: NativeResult | undefined): void {
    const { petError, resetError } = this.stats();
    if (bits & notices.petFailed) this.#emit({ type: 'pet-failed', error: petError ?? 'unknown' });
    if (bits & notices.petWorks) this.#emit({ type: 'pet-works' });
    if (bits & notices.expired) this.#emit({ type: 'expired' });
    if (bits & notices.resetFailed) this.#emit({ type: 'reset-failed', error: resetError ?? 'unknown' });
    if (result) this.#commands.done(result);
  }

  #emit(event: KeeperEvent): void {
    for (const listener of this.#listeners) listener(event);
  }
}

/** `CommandType` of native/addon/watchdog/keeper.h. */
const commandTypes = {
  adopt: 1,
  arm: 2,
  release: 3,
  describe: 4,
  park: 6,
  'arm secondary': 6,
  'hand over': 7,
  retime: 8,
} as const;

type CommandName = keyof typeof commandTypes;

const noOptions: CommandOptions = { timeoutS: 0, petIntervalMs: 0, leaseDeadlineMs: 0, leaseMs: 0, effectiveMs: 0 };

/** Limit on waiting callers. More than a few means that the device hangs. */
const maxWaiting = 8;

function tooManyWait(): HoldfastError {
  return new HoldfastError(
    'HF_BUSY',
    'the watchdog does not answer, and too many commands are queued for it: try again later',
  );
}

interface Waiting {
  readonly name: CommandName;
  readonly options: CommandOptions | undefined;
  readonly resolve: (result: NativeResult) => void;
  readonly reject: (error: HoldfastError) => void;
}

/** Queues commands for the keeper's thread, which takes one at a time. */
export class KeeperCommands {
  readonly #keeper: NativeKeeper;
  readonly #waiting: Waiting[] = [];

  constructor(keeper: NativeKeeper) {
    this.#keeper = keeper;
  }

  /**
   * Resolves with the keeper's result, which may be an error. Rejects with HF_BUSY if too many commands are waiting.
   */
  run(name: CommandName, options?: CommandOptions): Promise<NativeResult> {
    return new Promise((resolve, reject) => {
      if (this.#waiting.length >= maxWaiting) {
        reject(tooManyWait());
        return;
      }
      this.#waiting.push({ name, options, resolve, reject });
      if (this.#waiting.length === 1) this.#post();
    });
  }

  /** Called with the result of the first command in the queue. */
  done(result: NativeResult): void {
    const first = this.#waiting.shift();
    if (this.#waiting.length > 0) this.#post();
    first?.resolve(result);
  }

  #post(): void {
    const [first] = this.#waiting;
    if (first === undefined) return;
    const { timeoutS, petIntervalMs, leaseDeadlineMs, leaseMs, effectiveMs } = first.options ?? noOptions;
    const type = commandTypes[first.name];
    if (this.#keeper.post(type, timeoutS, petIntervalMs, leaseDeadlineMs, leaseMs, effectiveMs)) return;
    // The keeper will not accept the other commands either, so none of them may wait for an answer.
    for (const { reject } of this.#waiting.splice(0)) {
      reject(new HoldfastError('HF_WATCHDOG', 'the keeper accepts no commands, because this Node thread is exiting'));
    }
  }
}

/** `Step` of native/addon/watchdog/keeper.h, in the same order. */
const steps = ['none', 'state', 'lease', 'open', 'timeout', 'rounded', 'start', 'disarm'] as const;

interface Failure {
  readonly path: string;
  readonly emulated: boolean;
  readonly command: CommandName;
  readonly result: NativeResult;
  readonly options: ArmOptions | undefined;
}

const verbs = {
  adopt: 'open',
  arm: 'arm',
  'arm secondary': 'arm',
  release: 'disarm',
  describe: 'read',
  park: 'give a long timeout to',
  'hand over': 'hand over',
  retime: 'change the timeout of',
} as const;

/** Returns the error for a command that failed. */
async function watchdogError(failure: Failure): Promise<HoldfastError> {
  return new HoldfastError('HF_WATCHDOG', `cannot ${verbs[failure.command]} ${failure.path}: ${await cause(failure)}`);
}

async function cause(failure: Failure): Promise<string> {
  const name = errnoName(failure.result.error);
  const { timeoutS } = failure.options ?? {};
  const remedy = 'change the fence bound, from which the timeout is derived, or choose another device';
  if (steps[failure.result.step] === 'disarm' && name === 'EPIPE' && !failure.emulated)
    return "systemd, which keeps it open, accepts no message: check that 'systemctl status' answers";
  switch (steps[failure.result.step]) {
    case 'state':
      if (name === 'EINVAL') return 'it is not armed';
      return name === 'EALREADY'
        ? 'it is already armed: release it first'
        : 'its lease has expired, and this node is being reset';
    case 'lease':
      return 'the lease expired before the first pet: get a new lease and arm again';
    case 'open':
      return openCause(failure, name);
    case 'timeout':
      return `the driver refuses a timeout of ${timeoutS} s (${name}): ${remedy}`;
    case 'rounded':
      return `the driver changes a timeout of ${timeoutS} s to ${failure.result.info.timeoutS} s: ${remedy}`;
    default:
      return `${name}: check the kernel log, or choose another device`;
  }
}

/** Number of buckets per doubling in native/addon/watchdog/lateness.h. */
const stepsPerOctave = 8;

/** Reads the histogram of native/addon/watchdog/lateness.h, which counts how late pets were. */
export class Lateness {
  readonly #counts: Float64Array;
  /** The exact maximum, milliseconds. */
  readonly worstMs: number;

  constructor({ counts, worstMs }: NativeLateness) {
    this.#counts = counts;
    this.worstMs = worstMs;
  }

  /** Number of pets that were counted. */
  get pets(): number {
    return this.#counts.reduce((sum, count) => sum + count, 0);
  }

  /**
   * Returns a quantile in milliseconds, for instance the median for `part` 0.5; 0 if there were no pets. The result is
   * the upper limit of a bucket, so it is up to an eighth too high, but never above the maximum.
   */
  quantileMs(part: number): number {
    const wanted = this.pets * part;
    let seen = 0;
    for (const [bucket, count] of this.#counts.entries()) {
      seen += count;
      if (count > 0 && seen >= wanted) return Math.min(upperLimitMs(bucket), this.worstMs);
    }
    return 0;
  }
}

function upperLimitMs(bucket: number): number {
  const octave = Math.floor((bucket - 1) / stepsPerOctave);
  const step = (bucket - 1) % stepsPerOctave;
  return bucket === 0 ? 0.001 : (2 ** octave * (1 + (step + 1) / stepsPerOctave)) / 1_000;
}
