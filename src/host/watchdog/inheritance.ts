/** Tells the watchdogs that an earlier agent of this boot has left counting from those of other programs. It opens none. */

import { readlink } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { type Problem, problem } from '../../core/problem.js';
import { defaultStoreName } from './arguments.js';
import { heldByAnother, type KnownWatchdog } from './choice.js';

/** The first descriptor that systemd passes (sd_listen_fds(3)). */
const firstPassed = 3;

export class Inheritance {
  /** The names of the descriptors that systemd has kept open, by device. */
  readonly #passed: ReadonlyMap<string, string>;
  readonly #wasInUse: boolean;
  readonly #isSupervised: boolean;

  private constructor(passed: ReadonlyMap<string, string>, wasInUse: boolean, isSupervised: boolean) {
    this.#passed = passed;
    this.#wasInUse = wasInUse || passed.size > 0;
    this.#isSupervised = isSupervised;
  }

  /**
   * @param wasInUse the notes of an earlier agent say that it had a watchdog open
   * @param root prefix of /proc, for tests
   */
  static async read(wasInUse: boolean, environment = process.env, root = '/'): Promise<Inheritance> {
    const names = environment.LISTEN_PID === String(process.pid) ? environment.LISTEN_FDNAMES?.split(':') : undefined;
    const passed = new Map<string, string>();
    for (const [position, name] of (names ?? []).entries()) {
      const target = await readlink(join(root, '/proc/self/fd', String(firstPassed + position))).catch(() => '');
      if (/^\/dev\/watchdog\d*$/.test(target)) passed.set(target, name);
    }
    return new Inheritance(passed, wasInUse, environment.NOTIFY_SOCKET !== undefined);
  }

  #passedName(device: string): string | undefined {
    return this.#passed.get(device) ?? (device === '/dev/watchdog0' ? this.#passed.get('/dev/watchdog') : undefined);
  }

  isPassed(device: string): boolean {
    return this.#passedName(device) !== undefined;
  }

  /** Returns a name for systemd's store that no other device has. */
  storeNameOf(device: string, isPrimary: boolean): string {
    const isDefaultFree = isPrimary && ![...this.#passed.values()].includes(defaultStoreName);
    return this.#passedName(device) ?? (isDefaultFree ? defaultStoreName : `dev-${basename(device)}`);
  }

  /**
   * The sandbox hides the holder. But under systemd, a watchdog that an agent has armed is passed to the next one. In
   * doubt it is not taken: opening it then fails, whereas leaving the agent's own one alone would reset the node.
   */
  readonly whyTaken = (watchdog: KnownWatchdog): Problem | null => {
    const { device, active } = watchdog;
    if (this.isPassed(device)) return null;
    const isForeign = active && this.#isSupervised && !this.#wasInUse;
    const remedy = "'holdfast watchdog list' shows which, and how to free it; then restart holdfast";
    return heldByAnother(watchdog) ?? (isForeign ? problem(`another program has armed ${device}`, remedy) : null);
  };

  /** True if an earlier agent may have armed it, whether or not this one chooses it. */
  isLeftCounting(watchdog: KnownWatchdog): boolean {
    return this.isPassed(watchdog.device) || (watchdog.active && this.#wasInUse && this.whyTaken(watchdog) === null);
  }
}
