/** DRBD on this host. Its tools need privileges, so they run outside the agent's sandbox. */

import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { type Problem, problem } from '../../core/problem.js';
import { type Drbd, type DrbdResource, drbdPathOf, worstOf } from '../../ports/drbd.js';
import type { CommandRunner } from '../os/process.js';
import { minorOf, optionOf, parseSections, type Section, sectionsOf, settingOf, volumesOf } from './config.js';
import { fencePeerHandler, flawOf } from './requirements.js';
import { down, majorVersionIn, parseStates } from './states.js';

type Settings = Omit<DrbdResource, 'state'> & { readonly minors: readonly number[] };

/** drbdsetup would load the module, which is not for a check to do. Without it, nothing is up. */
const dump = `command -v drbdadm >/dev/null || exit 0
drbdadm dump || exit
echo 'running {'
[ ! -e "$0" ] || drbdsetup show || exit
echo '}'`;
const dumpMs = 30_000;
/** A promotion calls the handler up to four times, and each call waits ten seconds for a commit. */
const changeMs = 90_000;
const settingsLastMs = 60_000;
const retryMs = 3_000;

export class HostDrbd implements Drbd {
  readonly #run: CommandRunner;
  readonly #root: string;
  readonly #host: string;
  #settings: readonly Settings[] | null = null;
  /** When the load that found them began. */
  #settingsMs = Number.NEGATIVE_INFINITY;
  #loading: Promise<unknown> | null = null;
  #loadedMs = Number.NEGATIVE_INFINITY;
  /** The minors that were up at the last read. */
  #minors = '';

  /** @param root prefix of /etc and /proc, for tests */
  constructor(run: CommandRunner, root = '/', host = hostname()) {
    this.#run = run;
    this.#root = root;
    this.#host = host;
  }

  async read(isFresh = false): Promise<readonly DrbdResource[]> {
    if (isFresh) await this.#load();
    else if (this.#settings === null) await this.#refresh();
    const states = parseStates(await this.#proc());
    const minors = [...states.keys()].join();
    // The handler must not wait for this.
    if (minors !== this.#minors || performance.now() - this.#loadedMs > settingsLastMs)
      this.#refresh().catch(() => undefined);
    this.#minors = minors;
    return (this.#settings ?? []).map(({ minors: own, ...settings }) => ({
      ...settings,
      state: worstOf(own.map((minor) => states.get(minor) ?? down)),
    }));
  }

  promote(name: string, isForced: boolean): Promise<string | null> {
    return this.#change('primary', name, isForced ? ['--force'] : []);
  }

  demote(name: string): Promise<string | null> {
    return this.#change('secondary', name, []);
  }

  async #change(role: string, name: string, options: readonly string[]): Promise<string | null> {
    const end = await this.#tool(`drbd:${role}`, 'drbdadm', [role, ...options, name], changeMs);
    return 'failure' in end ? end.failure : null;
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
      throw new HoldfastError('HF_BUSY', `DRBD's settings cannot be read (${end.failure}): see 'drbdadm dump'`);
    }
    const all = parseSections(end.stdout);
    const isVersion9 = (majorVersionIn(await this.#proc()) ?? 8) >= 9;
    // A fresh read may have overtaken this one.
    if (begunMs < this.#settingsMs) return;
    this.#settingsMs = begunMs;
    this.#settings = sectionsOf(all, 'resource').flatMap((each) => this.#settingsOf(each, all, isVersion9) ?? []);
  }

  /** Returns null if this host has no replica of it. */
  #settingsOf(resource: Section, all: Section, isVersion9: boolean): Settings | null {
    const [, name = ''] = resource.words;
    const [common] = sectionsOf(all, 'common');
    const hosts = sectionsOf(resource, 'on', 'floating');
    const up = sectionsOf(sectionsOf(all, 'running')[0], 'resource').find(({ words }) => words[1] === name);
    const [upHost] = sectionsOf(up, '_this_host');
    // A floating host has no name, but shows by its address once the resource is up.
    const isThis = (each: Section): boolean =>
      each.words.includes(this.#host) || addressOf(each) === optionOf(upHost, 'address')?.at(-1);
    const host = hosts.find(isThis);
    if (host === undefined) return null;
    const volumes = volumesOf(host);
    const written = volumes.map((volume) => [volume, host, resource, common]);
    const running = sectionsOf(upHost, 'volume').flatMap((volume) =>
      // A volume without a disk has no disk options.
      optionOf(volume, 'meta-disk') === undefined ? [] : [[volume, ...sectionsOf(up, 'connection'), up]],
    );
    const allowsTwo = settingOf([resource, common], 'net', 'allow-two-primaries') === 'yes';
    return {
      name,
      minors: volumes.map(minorOf),
      devices: [drbdPathOf(name), ...volumes.flatMap((volume) => pathsOf(name, volume))],
      pair: hosts.map(addressOf).sort().join(' '),
      isShared: isVersion9,
      hasHandler: settingOf([resource, common], 'handlers', 'fence-peer') === fencePeerHandler,
      flaw: flawOf(name, isVersion9, written, running),
      remarks: [...this.#bootRemarks(name), ...(isVersion9 && !allowsTwo ? [cannotMigrate(name)] : [])],
    };
  }

  #bootRemarks(name: string): Problem[] {
    const isEnabled = (unit: string): boolean =>
      existsSync(join(this.#root, 'etc/systemd/system/multi-user.target.wants', unit));
    const enable = `run 'systemctl enable --now drbd@${name}.target'`;
    if (isEnabled('drbd.service')) {
      const cause = 'drbd.service may take DRBD down before Holdfast has stopped what uses it';
      return [problem(cause, `disable it, and ${enable}`)];
    }
    return isEnabled(`drbd@${name}.target`)
      ? []
      : [problem(`the DRBD resource ${name} is not started at boot`, enable)];
  }

  /** Empty if the module is not loaded. */
  #proc(): Promise<string> {
    return readFile(join(this.#root, 'proc/drbd'), 'latin1').catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return '';
      throw new HoldfastError('HF_BUSY', `/proc/drbd cannot be read (${error.code}): try again`);
    });
  }

  async #tool(name: string, file: string, args: readonly string[], timeoutMs: number) {
    const environment = { PATH: `${process.env.PATH ?? ''}:/usr/sbin:/sbin`, LC_ALL: 'C' };
    const limits = { timeoutMs, killGraceMs: 1_000, keepBytes: 4 * 2 ** 20 };
    const end = await this.#run(name, { file, args, environment, ...limits });
    if (end.kind === 'exit' && end.status === 0) return { stdout: end.stdout };
    const [said = ''] = end.stderr.trim().split('\n');
    return { failure: said || ('code' in end ? end.code : `it ended with ${'status' in end ? end.status : end.kind}`) };
  }
}

function addressOf(host: Section): string {
  return (optionOf(host, 'address') ?? host.words).at(-1) ?? '';
}

/** The device, and the links that udev makes to it. */
function pathsOf(name: string, volume: Section): string[] {
  const [device = ''] = optionOf(volume, 'device') ?? [];
  const [disk = ''] = optionOf(volume, 'disk') ?? [];
  return [
    `/dev/drbd${minorOf(volume)}`,
    `${drbdPathOf(name)}/${volume.words[1]}`,
    ...(device.startsWith('/dev/') ? [device] : []),
    ...(disk.startsWith('/dev/') ? [disk.replace('/dev/', '/dev/drbd/by-disk/')] : []),
  ];
}

function cannotMigrate(name: string): Problem {
  const cause = `a live migration fails, because the DRBD resource ${name} allows only one primary`;
  return problem(cause, "set 'net { allow-two-primaries yes; }', or use 'holdfast relocate'");
}
