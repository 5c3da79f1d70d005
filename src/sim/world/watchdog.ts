/** The watchdog device of a simulated node, and the keeper thread that pets it. */

import { HoldfastError } from '../../core/errors.js';
import type { ArmOptions, KeeperStats, Watchdog, WatchdogInfo } from '../../ports/watchdog.js';
import type { Random, Scheduler, SimEvent, VirtualClock } from './time.js';

export interface DeviceFacts {
  /** The device resets the node after this many timeouts without a pet. */
  readonly kappa: number;
  /** The kappa that is reported to agents. */
  readonly isKappaLogged: number;
  readonly minTimeoutS: number;
  readonly maxTimeoutS: number;
  /** The device can never be stopped once it has been started. */
  readonly nowayout: boolean;
}

/**
 * `open`: the device cannot be opened. `timeout`: it refuses every timeout. `pets`: it ignores pets. `release`: it
 * keeps counting when it is released. `gone`: it was removed, and is no longer counting.
 */
export type WatchdogFault = 'open' | 'timeout' | 'pets' | 'release' | 'gone';

/** Timeout of a device that was opened and given no timeout. */
const defaultTimeoutS = 30;
/** As in native/addon/watchdog/keeper.cc. */
const resetTimeMs = 2_000;
/** As in host/watchdog/keeper.ts. */
const parkedTimeoutS = 600;
const parkedPetMs = 10_000;

/** The watchdog device of one node. It resets the node kappa times the timeout after the last pet. */
export class SimWatchdogDevice {
  readonly facts: DeviceFacts;
  /** Time of the last pet, meaningless while the device is not running. */
  petMs = 0;
  /** The device counts down. */
  isRunning = false;
  /** It was given a timeout since it was started. */
  #hasTimeout = false;
  #isParked = false;
  timeoutS = defaultTimeoutS;
  #fault: WatchdogFault | null = null;
  /** The last attempt to arm it failed because of the fault. */
  hasRefused = false;
  readonly #timeline: Scheduler;
  readonly #fires: () => void;
  #expiry: SimEvent | null = null;

  constructor(timeline: Scheduler, facts: DeviceFacts, fires: () => void) {
    this.#timeline = timeline;
    this.facts = facts;
    this.#fires = fires;
  }

  get effectiveMs(): number {
    return this.timeoutS * this.facts.kappa * 1_000;
  }

  /** Null: the device works. */
  get trouble(): WatchdogFault | null {
    return this.#fault;
  }

  set trouble(fault: WatchdogFault | null) {
    this.#fault = fault;
    if (fault === 'gone') this.stop();
  }

  /** Opening a device starts it. */
  open(): void {
    if (!this.isRunning) this.pet();
  }

  /** Also a pet. */
  setTimeout(seconds: number): void {
    this.timeoutS = seconds;
    this.#hasTimeout = true;
    this.#isParked = false;
    this.pet();
  }

  /** A device that was opened and then refused its timeout also counts down, but protects nothing. */
  get isArmed(): boolean {
    return this.isRunning && this.#hasTimeout;
  }

  /** It counts down slowly, because it could not be stopped. */
  get isParked(): boolean {
    return this.isRunning && this.#isParked;
  }

  pet(): void {
    this.isRunning = true;
    this.petMs = this.#timeline.nowMs;
    this.#expect();
  }

  /** The device gets a long timeout, because it cannot be stopped. It protects nothing any more. */
  park(): void {
    const { maxTimeoutS } = this.facts;
    this.setTimeout(maxTimeoutS === 0 ? parkedTimeoutS : Math.min(parkedTimeoutS, maxTimeoutS));
    this.#hasTimeout = false;
    this.#isParked = true;
  }

  /** The device stops by magic close, by a power loss, or because it has fired. */
  stop(): void {
    this.isRunning = false;
    this.#isParked = false;
    this.#hasTimeout = false;
    this.timeoutS = defaultTimeoutS;
  }

  /** One event serves many pets: when it is due, it checks whether there was a later pet. */
  #expect(): void {
    const atMs = this.petMs + this.effectiveMs;
    if (this.#expiry !== null && this.#expiry.run !== null && this.#expiry.atMs <= atMs) return;
    if (this.#expiry !== null) this.#timeline.cancel(this.#expiry);
    this.#expiry = this.#timeline.at(atMs, () => {
      this.#expiry = null;
      if (!this.isRunning) return;
      if (this.#timeline.nowMs >= this.petMs + this.effectiveMs) this.#fires();
      else this.#expect();
    });
  }
}

export interface KeeperSurroundings {
  readonly timeline: Scheduler;
  readonly random: Random;
  readonly clock: VirtualClock;
  readonly device: SimWatchdogDevice;
  /** False while the process is stopped by a signal, and after its death. */
  readonly mayRun: () => boolean;
  /** Runs a callback in the agent's event loop. */
  readonly deliver: (run: () => void) => void;
  /** Asks the kernel for a reset. False: nothing happens, and the watchdog has to reset the node. */
  readonly requestReset: (reason: string) => boolean;
  /** Called when the keeper has stopped petting for good. */
  readonly onExpired: () => void;
  readonly onRelease: () => void;
}

/** Time until a command reaches the keeper thread, milliseconds. */
const commandMs = [0.2, 20] as const;

/**
 * The thread sleeps for at least this long, milliseconds. Otherwise rounding errors could keep waking it at the same
 * instant.
 */
const shortestSleepMs = 0.01;

/** The keeper thread of one agent. Behaves as native/addon/watchdog/keeper.cc does, in virtual time. */
export class SimKeeper implements Watchdog {
  readonly #world: KeeperSurroundings;
  #state: KeeperStats['state'] = 'idle';
  #deadlineMs = 0;
  #petIntervalMs = 0;
  #nextPetMs = 0;
  #lastPetMs = 0;
  #pets = 0;
  #wake: SimEvent | null = null;
  /** How long the thread will stall between its next check of the lease and the pet. */
  #stallMs = 0;
  #stalled = false;
  #worstLatenessMs = 0;
  #effectiveMs = 0;
  /** False once the device was removed, until it is armed again. */
  #reachesDevice = false;
  #resetReason: string | null = null;
  /** The native keeper takes one command at a time, in order. */
  readonly #commands: (() => void)[] = [];
  #dead = false;

  constructor(world: KeeperSurroundings) {
    this.#world = world;
  }

  // ---- the port ----

  async inspect(): Promise<WatchdogInfo> {
    const { device } = this.#world;
    const { isKappaLogged, minTimeoutS, maxTimeoutS } = device.facts;
    const facts = { minTimeoutS, maxTimeoutS, kappa: isKappaLogged, nowayout: false, bootStatus: 0, validated: true };
    const state = { active: device.isRunning, timeoutS: device.timeoutS };
    return { device: '/dev/watchdog0', kind: 'kernel', identity: 'simulated', ...facts, ...state };
  }

  arm(options: ArmOptions): Promise<void> {
    return this.#command(() => this.#arm(options));
  }

  extend(leaseDeadlineMs: number, leaseMs: number): void {
    if (this.#state === 'expired') return;
    if (this.#state !== 'armed') throw new HoldfastError('HF_WATCHDOG', 'cannot extend the lease: it is not armed');
    const nowMs = this.#world.clock.exactMs();
    if (leaseDeadlineMs > nowMs + leaseMs) {
      throw new HoldfastError('HF_ARGUMENT', 'leaseDeadlineMs must not be further ahead of now than leaseMs');
    }
    // A deadline that has passed is final, even if the thread has not noticed yet.
    if (this.#deadlineMs > nowMs) this.#deadlineMs = Math.max(this.#deadlineMs, leaseDeadlineMs);
  }

  release(): Promise<void> {
    return this.#command(() => this.#release());
  }

  handOver(timeoutS: number): Promise<void> {
    return this.#command(() => {
      const { device, clock, timeline } = this.#world;
      if (this.#state !== 'armed' || this.#hasOutlived) throw failed('it is not armed');
      if (this.#deadlineMs <= clock.exactMs()) {
        this.#expire('lease expired');
        throw failed('its lease has expired');
      }
      const longestMs = timeoutS * device.facts.kappa * 1_000;
      if (clock.exactMs() + 2 * longestMs > this.#deadlineMs + 2 * this.#effectiveMs)
        throw failed('the lease is too short');
      if (device.trouble !== null) throw failed('it refuses the timeout');
      device.setTimeout(timeoutS);
      if (this.#wake !== null) timeline.cancel(this.#wake);
      this.#state = 'open';
    });
  }

  retime(timeoutS: number): Promise<void> {
    return this.#command(() => {
      const { device, clock } = this.#world;
      if (this.#state !== 'armed' || this.#hasOutlived) throw failed('it is not armed');
      if (this.#deadlineMs <= clock.exactMs()) {
        this.#expire('lease expired');
        throw failed('its lease has expired');
      }
      if (device.trouble !== null || !this.#reachesDevice) throw failed('it refuses the timeout');
      device.setTimeout(timeoutS);
      this.#effectiveMs = device.effectiveMs;
      this.#lastPetMs = clock.exactMs();
    });
  }

  reset(reason: string): void {
    this.#resetReason ??= reason;
    if (this.#world.mayRun() && !this.#stalled) this.#expire(this.#resetReason);
  }

  stats(): KeeperStats {
    return {
      state: this.#hasOutlived ? 'gone' : this.#state,
      leaseDeadlineMs: this.#deadlineMs,
      lastPetMs: this.#lastPetMs,
      pets: this.#pets,
      failedPets: 0,
      wakeups: this.#pets,
      worstLatenessMs: this.#worstLatenessMs,
      realtime: true,
      memoryLocked: true,
    };
  }

  // ---- faults ----

  /** Stalls the thread for this long between its next check of the lease and the pet. Does nothing if it does not pet. */
  stallBeforePet(whileMs: number): void {
    if (this.#state === 'armed' || this.#state === 'parked') this.#stallMs = whileMs;
  }

  /** The process continues after SIGSTOP. */
  advance(): void {
    if (this.#state === 'armed' && !this.#stalled) this.#tick();
  }

  /** The process dies. The kernel closes the device, which pets the watchdog once more. */
  die(): void {
    if (this.#isOpen() && this.#world.device.isRunning) this.#world.device.pet();
    this.#state = 'idle';
    this.#dead = true;
    if (this.#wake !== null) this.#world.timeline.cancel(this.#wake);
  }

  get holdsDevice(): boolean {
    return this.#isOpen();
  }

  // ---- the thread ----

  get #hasOutlived(): boolean {
    return this.#state === 'armed' && this.#world.clock.exactMs() > this.#lastPetMs + this.#effectiveMs + resetTimeMs;
  }

  #isOpen(): boolean {
    return this.#state !== 'idle';
  }

  /** Makes the thread carry out a command some time later. The promise is settled after that, in the event loop. */
  #command(run: () => void): Promise<void> {
    const { timeline, deliver } = this.#world;
    return new Promise((resolve, reject) => {
      const attempt = (): void => {
        if (this.#dead) return;
        if (this.#stalled || !this.#world.mayRun()) {
          timeline.after(50, attempt);
          return;
        }
        try {
          run();
          deliver(resolve);
        } catch (error) {
          deliver(() => reject(error));
        }
        this.#commands.shift();
        this.#beginCommand();
      };
      this.#commands.push(attempt);
      if (this.#commands.length === 1) this.#beginCommand();
    });
  }

  #beginCommand(): void {
    const { timeline, random } = this.#world;
    const [first] = this.#commands;
    if (first !== undefined) timeline.after(random.within(commandMs), first);
  }

  #arm({ timeoutS, petIntervalMs, leaseDeadlineMs, leaseMs }: ArmOptions): void {
    const { clock, device } = this.#world;
    const nowMs = clock.exactMs();
    const isAgain = this.#hasOutlived;
    if (this.#state === 'armed' && !isAgain) throw failed('it is already armed');
    if (this.#state === 'expired') throw failed('its lease has expired');
    if (leaseDeadlineMs <= nowMs || leaseDeadlineMs > nowMs + leaseMs) throw failed('the lease is over');
    const { minTimeoutS, maxTimeoutS } = device.facts;
    device.hasRefused = device.trouble !== null && device.trouble !== 'release';
    if (device.trouble === 'open') throw failed('another process has it open (EBUSY)');
    if (device.trouble === 'gone') throw failed('there is no device');
    device.open();
    if (!isAgain) this.#state = 'open';
    if (device.trouble === 'timeout') throw failed('it refuses the timeout');
    if (timeoutS < minTimeoutS || (maxTimeoutS > 0 && timeoutS > maxTimeoutS)) throw failed('it rounds the timeout');
    device.setTimeout(timeoutS);
    this.#deadlineMs = isAgain ? Math.max(this.#deadlineMs, leaseDeadlineMs) : leaseDeadlineMs;
    this.#petIntervalMs = petIntervalMs;
    this.#effectiveMs = device.effectiveMs;
    this.#reachesDevice = true;
    // A stall that found no pet before the release is over. It must not strike at some much later time.
    this.#stallMs = 0;
    if (this.#wake !== null) this.#world.timeline.cancel(this.#wake);
    this.#state = 'armed';
    this.#lastPetMs = nowMs;
    this.#pet();
    this.#nextPetMs = nowMs + petIntervalMs;
    this.#sleep();
  }

  #release(): void {
    const { clock, device, onRelease } = this.#world;
    if (this.#state === 'expired') throw failed('its lease has expired');
    if (this.#state === 'armed' && this.#deadlineMs <= clock.exactMs()) {
      this.#expire('lease expired');
      throw failed('its lease has expired');
    }
    if (device.isArmed) onRelease();
    if (this.#wake !== null) this.#world.timeline.cancel(this.#wake);
    if (device.isRunning && (device.facts.nowayout || device.trouble === 'release')) {
      device.park();
      this.#state = 'parked';
      this.#deadlineMs = Number.POSITIVE_INFINITY;
      this.#petIntervalMs = parkedPetMs;
      this.#nextPetMs = clock.exactMs() + parkedPetMs;
      this.#sleep();
      return;
    }
    device.stop();
    this.#state = 'idle';
    this.#deadlineMs = 0;
  }

  #sleep(): void {
    const { timeline, clock } = this.#world;
    const wakeMs = Math.min(this.#nextPetMs, this.#deadlineMs);
    this.#wake = timeline.after(clock.trueMs(Math.max(shortestSleepMs, wakeMs - clock.exactMs())), () => this.#tick());
  }

  #tick(): void {
    if (!this.#world.mayRun() || (this.#state !== 'armed' && this.#state !== 'parked')) return;
    const nowMs = this.#world.clock.exactMs();
    if (this.#resetReason !== null) this.#expire(this.#resetReason);
    else if (this.#deadlineMs <= nowMs) this.#expire('lease expired');
    // Rounding between this clock and true time may lose half a millisecond.
    else if (nowMs < this.#nextPetMs - 0.5) this.#sleep();
    else if (this.#stallMs > 0) this.#stall();
    else this.#petAndSleep();
  }

  #stall(): void {
    const { timeline, mayRun } = this.#world;
    this.#stalled = true;
    this.#worstLatenessMs = Math.max(this.#worstLatenessMs, this.#stallMs);
    const petLate = (): void => {
      if (this.#state !== 'armed' && this.#state !== 'parked') return;
      if (!mayRun()) {
        timeline.after(50, petLate);
        return;
      }
      this.#stalled = false;
      this.#petAndSleep();
    };
    timeline.after(this.#stallMs, petLate);
    this.#stallMs = 0;
  }

  #petAndSleep(): void {
    this.#pet();
    const nowMs = this.#world.clock.exactMs();
    const planned = this.#nextPetMs + this.#petIntervalMs;
    this.#nextPetMs = planned > nowMs ? planned : nowMs + this.#petIntervalMs;
    this.#sleep();
  }

  #pet(): void {
    const { device } = this.#world;
    if (device.trouble === 'gone') this.#reachesDevice = false;
    if (this.#hasOutlived || !this.#reachesDevice) return;
    if (device.trouble !== 'pets') device.pet();
    this.#lastPetMs = this.#world.clock.exactMs();
    this.#pets++;
  }

  #expire(reason: string): void {
    const { device, requestReset, deliver, onExpired } = this.#world;
    if (this.#state === 'expired') return;
    this.#state = 'expired';
    if (device.trouble !== 'gone') device.open();
    if (!requestReset(reason)) deliver(onExpired);
  }
}

function failed(why: string): HoldfastError {
  return new HoldfastError('HF_WATCHDOG', `cannot use the simulated watchdog: ${why}`);
}
