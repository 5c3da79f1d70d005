/**
 * DRBD on this host. Its tools need privileges, so they run outside the agent's sandbox. None of these calls needs the peer
 * or the replication address, and a demotion needs no configuration either.
 */

import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { type Problem, problem } from '../../core/problem.js';
import { list } from '../../core/text.js';
import { type Drbd, type DrbdResource, worstOf } from '../../ports/drbd.js';
import type { CommandRunner, ProcessOutput } from '../os/process.js';
import { runProgram } from '../os/programs.js';
import { Inspections } from '../storage/inspections.js';
import { releaseVolumesOn } from '../storage/kinds/lvm.js';
import { dumpCommand, parseSettings, type Settings, showCommand } from './settings.js';
import { down, type KernelState, parseProc } from './states.js';

/** drbdsetup would load the module, which is not for a check to do. Without it, nothing is up. */
const dump = `command -v drbdadm >/dev/null || exit 0
${dumpCommand} || exit
printf '\\0'
[ ! -e "$0" ] || ${showCommand}`;
const dumpMs = 30_000;
/** A promotion calls the handler up to four times, and each call waits ten seconds for a commit. */
const changeMs = 90_000;
const settingsLastMs = 60_000;
const retryMs = 3_000;
const longestMessage = 240;

export class HostDrbd implements Drbd {
  readonly #run: CommandRunner;
  readonly #inspections: Inspections;
  readonly #root: string;
  #settings: readonly Settings[] | null = null;
  /** When the load that found them began. */
  #settingsMs = Number.NEGATIVE_INFINITY;
  #loading: Promise<unknown> | null = null;
  #loadedMs = Number.NEGATIVE_INFINITY;
  /** The minors that were up at the last read. */
  #minors = '';

  /** @param root prefix of /etc, /proc and /sys, for tests */
  constructor(run: CommandRunner, root = '/') {
    this.#run = run;
    this.#inspections = new Inspections(run);
    this.#root = root;
  }

  isLoaded(): boolean {
    return existsSync(join(this.#root, 'proc/drbd'));
  }

  async read(isFresh = false): Promise<readonly DrbdResource[]> {
    if (isFresh) await this.#load();
    else if (this.#settings === null) await this.#refresh();
    const { states } = await this.#proc();
    const minors = [...states.keys()].join();
    // The handler must not wait for this.
    if (minors !== this.#minors || performance.now() - this.#loadedMs > settingsLastMs)
      this.#refresh().catch(() => undefined);
    this.#minors = minors;
    return (this.#settings ?? []).map(({ minors: own, isOfLinstor: _, ...settings }) => ({
      ...settings,
      state: worstOf(own.map((minor) => states.get(minor) ?? down)),
    }));
  }

  async promote(name: string, isForced: boolean): Promise<string | null> {
    const end = await this.#tool(
      'drbd:primary',
      'drbdadm',
      ['primary', ...(isForced ? ['--force'] : []), name],
      changeMs,
    );
    return 'failure' in end ? end.failure : null;
  }

  /** What has used the device has stopped by now, but the logical volumes on it may still be active. */
  async demote(name: string): Promise<string | null> {
    const minors = this.#settings?.find((each) => each.name === name)?.minors;
    if (minors === undefined) return `DRBD has no resource ${name} on this node`;
    const devices = minors.map((minor) => `drbd${minor}`);
    const active = await releaseVolumesOn({ inspections: this.#inspections, root: this.#root }, devices);
    const failures: string[] = [];
    // A volume that is not up cannot be demoted. If that is unknown, drbdsetup decides.
    const kernel = await this.#proc().catch(() => null);
    for (const minor of minors.filter((each) => kernel?.states.has(each) ?? true)) {
      const end = await this.#tool('drbd:secondary', 'drbdsetup', ['secondary', String(minor)], changeMs);
      if ('failure' in end) failures.push(end.failure);
    }
    const [failure = null] = failures;
    if (failure === null || active.length === 0) return failure;
    return problem(failure, `close ${list(active)}, and deactivate it with 'lvchange -an' or LVM-activate`).text;
  }

  #refresh(): Promise<unknown> {
    const end = (): void => {
      this.#loading = null;
    };
    if (this.#loading !== null) return this.#loading;
    this.#loading = this.#load();
    // Until then, reads get the same error, and do not start the tools again.
    this.#loading.then(end, () => setTimeout(end, retryMs).unref());
    return this.#loading;
  }

  async #load(): Promise<void> {
    const begunMs = performance.now();
    this.#loadedMs = begunMs;
    const end = await this.#tool('drbd:settings', 'sh', ['-c', dump, join(this.#root, 'proc/drbd')], dumpMs);
    if ('failure' in end) {
      throw new HoldfastError('HF_BUSY', `DRBD's settings cannot be read (${end.failure}): see '${dumpCommand}'`);
    }
    const [written = '', shown = ''] = end.stdout.split('\0');
    const settings = parseSettings(written, shown, (await this.#proc()).isVersion9);
    // A fresh read may have overtaken this one.
    if (begunMs < this.#settingsMs) return;
    this.#settingsMs = begunMs;
    // LINSTOR brings up its resources by itself.
    this.#settings = settings.map((each) =>
      each.isOfLinstor ? each : { ...each, remarks: [...this.#bootRemarks(each.name), ...each.remarks] },
    );
  }

  #bootRemarks(name: string): Problem[] {
    const isEnabled = (unit: string): boolean =>
      existsSync(join(this.#root, 'etc/systemd/system/multi-user.target.wants', unit));
    const unit = `drbd@${unitInstanceOf(name)}.target`;
    const enable = `run 'systemctl enable --now ${unit.includes('\\') ? `"${unit}"` : unit}'`;
    if (isEnabled('drbd.service')) {
      const cause = 'drbd.service may take DRBD down before Holdfast has stopped what uses it';
      return [problem(cause, `disable it, and ${enable}`)];
    }
    return isEnabled(unit) ? [] : [problem(`the DRBD resource ${name} is not started at boot`, enable)];
  }

  async #proc(): Promise<KernelState> {
    const text = await readFile(join(this.#root, 'proc/drbd'), 'latin1').catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return null;
      throw new HoldfastError('HF_BUSY', `/proc/drbd cannot be read (${error.code}): try again`);
    });
    return parseProc(text);
  }

  async #tool(name: string, file: string, args: readonly string[], timeoutMs: number) {
    const { failure, truncated, stdout } = await runProgram(
      { name, file, args, timeoutMs, keepBytes: 4 * 2 ** 20, explain },
      this.#run,
    );
    if (failure !== null) return { failure };
    return truncated ? { failure: 'its output is too long' } : { stdout };
  }
}

/** The cause may be on any line. */
function explain({ stderr }: ProcessOutput): string {
  return stderr.trim().replace(/\s+/g, ' ').slice(0, longestMessage);
}

/** Escapes a name as systemd-escape(1) does. The unit passes it to drbdadm unescaped, where a bare hyphen is a slash. */
function unitInstanceOf(name: string): string {
  return name.replace(/^\.|[^\w:.]/g, (each) => `\\x${each.charCodeAt(0).toString(16)}`);
}
