/**
 * The watchdog port over all devices that an agent uses. Each has a keeper of its own, so a slow one delays no other.
 *
 * Invariants:
 * - `arm` succeeds only if a trusted device is armed, and resets the node no later than the budget assumes.
 * - While resources may run, a device is released only after another one is armed.
 * - A device that is neither open nor inherited is opened only to arm it.
 */

import { HoldfastError } from '../../core/errors.js';
import type { Problem } from '../../core/problem.js';
import type { ArmOptions, Protection, SecondaryWatchdog, Watchdog, WatchdogInfo } from '../../ports/watchdog.js';
import type { KeeperEvent, KeeperWatchdog, KeeperWatchdogStats } from './keeper.js';

export interface Member {
  readonly keeper: KeeperWatchdog;
  readonly info: WatchdogInfo;
}

export interface SetOptions {
  /** The budget is derived from it. */
  readonly primary: Member;
  /** The protection and its caveat while all devices work. */
  readonly protection: Protection;
  readonly caveat: Problem | null;
  /** Provides softdog when the primary watchdog cannot be armed. Resolves with null if softdog cannot be trusted. */
  readonly fallback?: () => Promise<Member | null>;
  readonly secondary?: Member & { readonly timeoutS: number };
  /** The devices that an earlier agent has left counting, whether this one uses them or not. */
  readonly inherited: readonly Member[];
  readonly warn: (text: string) => void;
}

/** What protects the node now. */
export interface SetStatus {
  readonly info: WatchdogInfo;
  readonly protection: Protection;
  readonly caveat: Problem | null;
  readonly secondary: SecondaryWatchdog | null;
}

export class WatchdogSet implements Watchdog {
  readonly #options: SetOptions;
  readonly #keepers = new Set<KeeperWatchdog>();
  readonly #inherited: Set<KeeperWatchdog>;
  readonly #listeners = new Set<(event: KeeperEvent, device: string) => void>();
  /** The one on which self-fencing relies. */
  #current: Member;
  /** Why the hardware could not be armed the last time; null if it could. */
  #failure: Problem | null = null;
  /** The work on the secondary watchdog, for which `arm` does not wait. Never rejects. */
  #secondaryWork: Promise<void> = Promise.resolve();
  #isSecondaryArmed = false;

  constructor(options: SetOptions) {
    const { primary, secondary, inherited } = options;
    this.#options = options;
    this.#current = primary;
    this.#inherited = new Set(inherited.map(({ keeper }) => keeper));
    for (const member of [primary, ...inherited, ...(secondary ? [secondary] : [])]) this.#add(member);
  }

  #add({ keeper, info }: Member): void {
    if (this.#keepers.has(keeper)) return;
    this.#keepers.add(keeper);
    keeper.onEvent((event) => {
      // The secondary watchdog has no lease of its own.
      if (event.type === 'expired') this.reset('lease expired');
      if (keeper === this.#options.secondary?.keeper) this.#followSecondary(event, info);
      for (const listener of this.#listeners) listener(event, info.device);
    });
  }

  #followSecondary(event: KeeperEvent, { device }: WatchdogInfo): void {
    if (event.type === 'pet-failed') this.#failure = { text: `${device} cannot be petted (${event.error})` };
    if (event.type === 'pet-works') this.#failure = null;
  }

  onEvent(listener: (event: KeeperEvent, device: string) => void): void {
    this.#listeners.add(listener);
  }

  protection(): Protection {
    return this.#failure === null ? this.#options.protection : 'protected (not by hardware)';
  }

  status(): SetStatus {
    const info = this.#options.secondary?.info;
    const isArmed = this.#isSecondaryArmed && this.#failure === null;
    return {
      info: this.#current.info,
      protection: this.protection(),
      caveat: this.#failure ?? this.#options.caveat,
      secondary: info === undefined ? null : { device: info.device, identity: info.identity, isArmed },
    };
  }

  /** Tries the primary watchdog each time, so a node returns to it once it works again. */
  async arm(options: ArmOptions): Promise<void> {
    const { primary, secondary, fallback } = this.#options;
    try {
      await primary.keeper.arm(options);
      if (!secondary) this.#failure = null;
      this.#current = primary;
    } catch (error) {
      const softdog = error instanceof HoldfastError && (await fallback?.());
      if (!softdog) throw error;
      this.#add(softdog);
      await softdog.keeper.arm({ ...options, timeoutS: this.#timeoutOf(softdog, options.timeoutS) });
      this.#current = softdog;
      this.#noteFailure(error);
    }
    for (const keeper of this.#keepers)
      if (keeper !== this.#current.keeper && keeper !== secondary?.keeper) this.#releaseSpare(keeper);
    if (secondary) this.#secondaryWork = this.#secondaryWork.then(() => this.#armSecondary(secondary));
  }

  async #armSecondary({ keeper, timeoutS }: NonNullable<SetOptions['secondary']>): Promise<void> {
    try {
      const before = this.#failure;
      await keeper.armAsSecondary(timeoutS);
      this.#isSecondaryArmed = true;
      if (this.#failure === before) this.#failure = null;
    } catch (error) {
      this.#noteFailure(error as Error);
      await this.#releaseSpare(keeper);
    }
  }

  #noteFailure({ message: text }: Error): void {
    if (text !== this.#failure?.text) this.#options.warn(`only softdog protects this node: ${text}`);
    this.#failure = { text };
  }

  /** Returns the timeout with which this device resets the node as soon as the primary one would. */
  #timeoutOf({ info }: Member, timeoutS: number): number {
    return Math.floor((timeoutS * this.#options.primary.info.kappa) / info.kappa);
  }

  /** A device that is being replaced enforces the lease until it is released. */
  extend(leaseDeadlineMs: number, leaseMs: number): void {
    this.#current.keeper.extend(leaseDeadlineMs, leaseMs);
    for (const keeper of this.#keepers) {
      if (keeper === this.#current.keeper || !['armed', 'failed', 'gone'].includes(keeper.stats().state)) continue;
      try {
        keeper.extend(leaseDeadlineMs, leaseMs);
      } catch {
        // Its thread has just released it.
      }
    }
  }

  async release(): Promise<void> {
    const { keeper: current } = this.#current;
    const spares = [...this.#keepers].filter((each) => each !== current && each !== this.#options.secondary?.keeper);
    const others = Promise.all([this.#releaseSecondary(), ...spares.map((keeper) => this.#releaseSpare(keeper))]);
    try {
      await this.#release(current);
    } catch (error) {
      // Hardware that cannot even be opened was not inherited after all.
      if (current.stats().state !== 'idle' || !(await this.#options.fallback?.())) throw error;
      this.#inherited.delete(current);
      this.#noteFailure(error as Error);
    } finally {
      await others;
    }
  }

  async #release(keeper: KeeperWatchdog): Promise<void> {
    if (this.#inherited.has(keeper) || keeper.stats().state !== 'idle') await keeper.release();
    this.#inherited.delete(keeper);
  }

  /** Never rejects. A device that cannot be opened was not inherited after all: another program has it. */
  async #releaseSpare(keeper: KeeperWatchdog): Promise<void> {
    await this.#release(keeper).catch(({ message }: Error) => {
      if (keeper.stats().state !== 'idle') this.#options.warn(message);
    });
    this.#inherited.delete(keeper);
  }

  #releaseSecondary(): Promise<void> {
    const { secondary } = this.#options;
    this.#secondaryWork = this.#secondaryWork.then(async () => {
      if (secondary) await this.#releaseSpare(secondary.keeper);
      this.#isSecondaryArmed = false;
    });
    return this.#secondaryWork;
  }

  /** The secondary watchdog is released, because the next agent may be slow, or may not know it. */
  async handOver(timeoutS: number): Promise<void> {
    const released = this.#releaseSecondary();
    await this.#current.keeper.handOver(this.#timeoutOf(this.#current, timeoutS));
    await released;
  }

  retime(timeoutS: number): Promise<void> {
    return this.#current.keeper.retime(this.#timeoutOf(this.#current, timeoutS));
  }

  reset(reason: string): void {
    this.#current.keeper.reset(reason);
    for (const keeper of this.#keepers) if (keeper.stats().state !== 'idle') keeper.reset(reason);
  }

  inspect(): Promise<WatchdogInfo> {
    return this.#shown().inspect();
  }

  stats(): KeeperWatchdogStats {
    const stats = this.#shown().stats();
    // Unlike a parked device, the secondary watchdog leaves no time for an agent that will not pet it.
    return stats.state === 'parked' && this.#isSecondaryArmed ? { ...stats, state: 'open' } : stats;
  }

  /** The set is idle only if all its devices are. */
  #shown(): KeeperWatchdog {
    const { keeper } = this.#current;
    if (this.#keepers.size === 1) return keeper;
    return [keeper, ...this.#keepers].find((each) => each.stats().state !== 'idle') ?? keeper;
  }
}
