/**
 * Stands between the driver and the bus, and repeats libvirt's answers about a running VM while nothing has changed it. A
 * call costs five processes some milliseconds, and a look at a file next to nothing.
 *
 * libvirt replaces a VM's definition or status file before the call that has changed it returns, so files that are the same
 * prove the same answer, even if an event was lost. In case a write has failed, an event, a command, an error and old age
 * each discard the answers too. The state and the job of a VM are always asked of libvirt.
 */

import { lstat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Bus, Call, Watch } from '../dbus/bus.js';
import { qemuStateDirectory } from '../running-guests.js';
import { pathUuid } from './libvirt.js';

interface Known {
  readonly name: string;
  /** Differs for each `Known`. */
  readonly serial: number;
  readonly expiresMs: number;
  readonly answers: Map<string, { readonly stamp: string; readonly values: readonly unknown[] }>;
}

const keptMs = 600_000;
const definitionsDirectory = 'etc/libvirt/qemu';
const repeatable: ReadonlySet<string> = new Set(['DomainLookupByUUID', 'GetXMLDesc', 'Get']);
const otherQueries: ReadonlySet<string> = new Set(['GetJobStats', 'ListDomainSnapshots', 'HasManagedSaveImage']);
/** VIR_DOMAIN_RUNNING. */
const running = 1;

export class UnchangedVms implements Pick<Bus, 'call' | 'watch'> {
  readonly #bus: Pick<Bus, 'call' | 'watch'>;
  readonly #root: string;
  readonly #nowMs: () => number;
  /** By UUID. A VM becomes known when libvirt has returned its XML, which names its files. */
  readonly #known = new Map<string, Known>();
  #serial = 0;

  /** @param root prefix of /etc and /run, for tests */
  constructor(bus: Pick<Bus, 'call' | 'watch'>, root = '/', nowMs = () => performance.now()) {
    this.#bus = bus;
    this.#root = root;
    this.#nowMs = nowMs;
  }

  /** Returns a text that is the same until something changes the VM; null unless it is known and has a status file. */
  async stampOf(uuid: string, hasAutostart = false): Promise<string | null> {
    const known = this.#known.get(uuid);
    if (known === undefined) return null;
    const directories = [qemuStateDirectory, definitionsDirectory];
    if (hasAutostart) directories.push(`${definitionsDirectory}/autostart`);
    const files = directories.map((directory) => versionOf(join(this.#root, directory, `${known.name}.xml`)));
    const versions = await Promise.all(files).catch(() => [null]);
    if (versions[0] === null || this.#nowMs() >= known.expiresMs) this.#known.delete(uuid);
    return this.#known.get(uuid) === known ? [known.serial, ...versions].join() : null;
  }

  async call(call: Call): Promise<readonly unknown[]> {
    const { member, path, body = [] } = call;
    const uuid = member === 'DomainLookupByUUID' ? String(body[0]) : pathUuid(path);
    if (uuid === null) return this.#bus.call(call);
    const question = [member, ...body].join();
    // The stamp comes first, so that a change during the call makes the answer stale.
    const stamp = repeatable.has(member) ? await this.stampOf(uuid, body.includes('Autostart')) : null;
    const last = this.#known.get(uuid)?.answers.get(question);
    if (stamp !== null && last?.stamp === stamp) return last.values;
    const values = await this.#bus.call(call).catch((error: unknown) => {
      this.#known.delete(uuid);
      throw error;
    });
    if (member === 'GetXMLDesc') this.#learn(uuid, String(values[0]));
    if (stamp !== null) this.#known.get(uuid)?.answers.set(question, { stamp, values });
    const isRunning = member === 'GetState' && (values[0] as readonly unknown[])[0] === running;
    if (!repeatable.has(member) && !otherQueries.has(member) && !isRunning) this.#known.delete(uuid);
    return values;
  }

  watch(watch: Watch): void {
    this.#bus.watch({
      ...watch,
      onSignal: (member, body, path) => {
        this.#known.delete(pathUuid(String(body[0])) ?? '');
        watch.onSignal(member, body, path);
      },
      onRenewed: () => {
        this.#known.clear();
        watch.onRenewed();
      },
    });
  }

  #learn(uuid: string, xml: string): void {
    // A name with an entity is not that of its files.
    const [, name] = /<name>([^<]*)<\/name>/.exec(xml) ?? [];
    if (name === undefined || name.includes('&')) this.#known.delete(uuid);
    else if (this.#known.get(uuid)?.name !== name)
      this.#known.set(uuid, { name, serial: ++this.#serial, expiresMs: this.#nowMs() + keptMs, answers: new Map() });
  }
}

/** Returns null if there is no such file. Rejects if that is unknown. */
function versionOf(file: string): Promise<string | null> {
  return lstat(file).then(
    ({ ino, ctimeMs }) => `${ino} ${ctimeMs}`,
    (error: NodeJS.ErrnoException) => (error.code === 'ENOENT' ? null : Promise.reject(error)),
  );
}
