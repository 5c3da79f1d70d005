/**
 * Reads /etc/pve as a whole, and changes it. That directory proves nothing by itself:
 *
 * - While pmxcfs restarts, it is empty. So a snapshot counts only if `.version` was the same before and after.
 * - A node that returns shows old files for a while. Only a write that succeeds proves that it has caught up.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import * as z from 'zod';
import { HoldfastError } from '../../core/errors.js';
import { type Problem, problem } from '../../core/problem.js';
import { parseDatacenter } from '../formats/datacenter.js';
import { decodeLines } from '../formats/directory.js';
import { guestFile, isGuest, parseGuest } from '../formats/guests.js';
import { parseGroups, parseResources, parseRules } from '../formats/ha-files.js';
import { jsonIn, parseManagerStatus } from '../formats/manager-status.js';
import { parseReplicas, parseStorages } from '../formats/storage.js';
import type { Preconditions } from '../preconditions/preconditions.js';
import type { FileAccess, FileContent, FileContents, FileRequest } from './protocol.js';
import { agentLock, configurationLock, type Guest, keptPolicies, paths, type Snapshot } from './snapshot.js';

const versionSchema = z.looseObject({ starttime: z.number() });
const membersSchema = z.object({
  nodename: z.string(),
  nodelist: z.record(z.string(), z.object({ online: z.coerce.boolean() })).default({}),
});
const guestListSchema = z.object({
  ids: z.record(z.string(), z.object({ node: z.string(), type: z.string(), version: z.number() })).default({}),
});

const fileNames = ['.members', '.vmlist', ...Object.values(paths)];
/** /etc/pve fails for some seconds whenever the membership changes. */
const toleratedMs = 15_000;
const lockWaitMs = 3_000;

/** The files have changed while they were read. */
class TornRead extends Error {}

type Answers = Pick<Preconditions, 'of' | 'droppedRules'>;
const noAnswers: Answers = { of: () => null, droppedRules: () => null };

export class ClusterFiles {
  readonly #access: FileAccess;
  readonly #managedSids: () => readonly string[];
  readonly #answers: Answers;
  #latest: Snapshot | null = null;
  #nodeName = '';
  #nodes: readonly string[] = [];
  /** Parsing is repeated only for a file that has changed. */
  readonly #parsed = new Map<string, { readonly text: string; readonly value: unknown }>();
  #guestFiles = new Map<string, FileContent & { readonly version: string }>();
  readonly #failures = new Map<'read' | 'written', { readonly sinceMs: number; readonly error: string }>();

  /** @param managedSids the resources in the log, whose files are needed even if resources.cfg no longer lists them */
  constructor(access: FileAccess, managedSids: () => readonly string[], answers = noAnswers) {
    this.#answers = answers;
    this.#access = access;
    this.#managedSids = managedSids;
  }

  /** The last snapshot, however old; null before the first. */
  get latest(): Snapshot | null {
    return this.#latest;
  }

  /** The last attempt to read has failed. */
  get isFailing(): boolean {
    return this.#failures.has('read');
  }

  /** A lasting failure, as a clause about this node; null if there is none. */
  get fault(): Problem | null {
    for (const [what, { sinceMs, error }] of [...this.#failures].sort()) {
      if (performance.now() - sinceMs < toleratedMs) continue;
      const cause = `/etc/pve cannot be ${what} (${error}), so no guest can start or migrate there`;
      return problem(cause, "check 'pvecm status' and 'systemctl status pve-cluster' there");
    }
    return null;
  }

  /** Reads the files as this node has them, which may be outdated. Rejects with HF_BUSY, like all methods here. */
  read(): Promise<Snapshot> {
    const again = (error: unknown): Promise<Snapshot> =>
      error instanceof TornRead ? this.#read() : Promise.reject(error);
    return this.#tracked('read', () => this.#read().catch(again).catch(again));
  }

  /** Reads the files as a quorum had them a moment ago. Every decision that changes something starts from this. */
  async readCurrent(): Promise<Snapshot> {
    if (this.#latest === null) await this.read();
    const path = `nodes/${this.#nodeName}/holdfast-barrier`;
    await this.change({ type: 'write', path, text: '' });
    await this.change({ type: 'remove', path });
    return this.read();
  }

  async change(request: Exclude<FileRequest, { type: 'read' | 'lock' | 'unlock' }>): Promise<void> {
    await this.#tracked('written', () => this.#access(request));
  }

  /** Forgets a failed write, if nothing has to be written any more. */
  endWrites(): void {
    this.#failures.delete('written');
  }

  /** Runs `work` under the lock of the HA configuration, with the content of the files that it guards. */
  async whileLocked(work: (texts: { commands: string; resources: string }) => Promise<void>): Promise<void> {
    for (const untilMs = performance.now() + lockWaitMs; ; await sleep(100)) {
      const error = await this.#access({ type: 'lock', path: configurationLock }).then(
        () => null,
        (failure: Error) => failure,
      );
      if (error === null) break;
      if (performance.now() >= untilMs) throw notLocked(error);
    }
    try {
      const read = () => this.#readTogether([paths.commands, paths.resources]);
      const { files } = await this.#tracked('read', read);
      await work({ commands: files[0]?.text ?? '', resources: files[1]?.text ?? '' });
    } finally {
      // A server that cannot unlock now does so when it exits.
      await this.#access({ type: 'unlock' }).catch(() => undefined);
    }
  }

  async #tracked<Result>(what: 'read' | 'written', work: () => Promise<Result>): Promise<Result> {
    const beganMs = performance.now();
    try {
      const result = await work();
      this.#failures.delete(what);
      return result;
    } catch (error) {
      const sinceMs = this.#failures.get(what)?.sinceMs ?? beganMs;
      this.#failures.set(what, { sinceMs, error: (error as Error).message });
      throw unavailable(what, error as Error);
    }
  }

  async #readTogether(names: readonly string[]): Promise<{ readonly files: FileContents; readonly started: number }> {
    const all = await this.#access({ type: 'read', paths: ['.version', ...names, '.version'] });
    const [before, after] = [all[0], all.at(-1)].map((file) => versionSchema.safeParse(jsonIn(file?.text ?? '')).data);
    if (before === undefined || after === undefined) throw new Error('pmxcfs is not mounted');
    const isTorn = ['starttime', 'vmlist', ...names].some(
      (name) => name !== paths.managerStatus && before[name] !== after[name],
    );
    if (isTorn) throw new TornRead('it keeps changing');
    return { files: all.slice(1, -1), started: before.starttime };
  }

  async #read(): Promise<Snapshot> {
    const nodes = this.#nodes;
    const names = [...fileNames, ...nodes.map(agentLock)];
    const { files, started } = await this.#readTogether(names);
    const exists = (name: string): boolean => files[names.indexOf(name)] != null;
    const parse = <Value>(name: string, parser: (text: string, name: string) => Value): Value =>
      this.#parse(name, files[names.indexOf(name)]?.text ?? '', parser);
    const members = parse('.members', (text) => membersSchema.safeParse(jsonIn(text)).data);
    const guestList = parse('.vmlist', (text) => guestListSchema.safeParse(jsonIn(text)).data);
    if (members === undefined || guestList === undefined)
      throw new TornRead('its lists of nodes and guests are damaged');
    this.#nodeName = members.nodename;
    this.#nodes = Object.keys(members.nodelist);
    if (this.#nodes.some((node) => !nodes.includes(node))) return this.#read();

    const resources = parse(paths.resources, (text, name) => parseResources(text, name, 'ignore'));
    const sids = new Set([...resources.resources.map(({ sid }) => sid), ...this.#managedSids()].filter(isGuest));
    const replicas = parse(paths.replication, parseReplicas);
    const listed = [...sids].flatMap((sid) => {
      const [type, id = ''] = sid.split(':');
      const entry = guestList.ids[id];
      if (entry?.type !== (type === 'vm' ? 'qemu' : 'lxc')) return [];
      const { node, version } = entry;
      return [{ sid, node, version: `${started} ${node} ${version}`, replicas: replicas.get(id) ?? [] }];
    });
    const guests = await this.#readGuests(listed);
    const basis = {
      nodes: this.#nodes,
      rules: parse(paths.rules, parseRules),
      storages: parse(paths.storage, parseStorages),
    };
    this.#latest = {
      ...basis,
      droppedRules: this.#answers.droppedRules(basis),
      isTakenOver: exists(paths.switch),
      hasKeptPolicies: parse(paths.switch, (text) => text.split('\n').includes(keptPolicies)),
      isLockedOut: exists(paths.managerLock),
      lockedOutNodes: new Set(nodes.filter((node) => exists(agentLock(node)))),
      onlineNodes: new Set(this.#nodes.filter((node) => members.nodelist[node]?.online)),
      resources,
      groups: parse(paths.groups, parseGroups),
      datacenter: parse(paths.datacenter, parseDatacenter),
      hasCommands: parse(paths.commands, (text) => text !== ''),
      managerStatus: parse(paths.managerStatus, parseManagerStatus),
      guests,
    };
    return this.#latest;
  }

  async #readGuests(
    listed: readonly (Pick<Guest, 'sid' | 'node' | 'replicas'> & { readonly version: string })[],
  ): Promise<ReadonlyMap<string, Guest>> {
    const known = this.#guestFiles;
    const changed = listed.filter(({ sid, version }) => known.get(sid)?.version !== version);
    const names = changed.map(({ sid, node }) => guestFile(sid, node));
    const files = names.length === 0 ? [] : await this.#access({ type: 'read', paths: names });
    const read = new Map(changed.map(({ sid }, at) => [sid, files[at]]));
    const current = new Map<string, FileContent & { readonly version: string }>();
    const guests = listed.map(({ version, ...place }): [string, Guest] => {
      const { sid } = place;
      const file = read.has(sid) ? read.get(sid) : known.get(sid);
      if (file == null) throw new TornRead(`the file of ${sid} is missing`);
      current.set(sid, { ...file, version });
      const config = this.#parse(sid, file.text, (text) => parseGuest(sid, text));
      return [
        sid,
        { ...place, ...config, text: file.text, modifiedMs: file.modifiedMs, preconditions: this.#answers.of(sid) },
      ];
    });
    for (const sid of known.keys()) if (!current.has(sid)) this.#parsed.delete(sid);
    this.#guestFiles = current;
    return new Map(guests);
  }

  #parse<Value>(name: string, text: string, parser: (text: string, name: string) => Value): Value {
    const known = this.#parsed.get(name);
    // Each name has one parser.
    if (known?.text === text) return known.value as Value;
    const value = parser(decodeLines(Buffer.from(text, 'latin1')), name);
    this.#parsed.set(name, { text, value });
    return value;
  }
}

function notLocked({ message }: Error): HoldfastError {
  const cause = `the lock /etc/pve/${configurationLock} cannot be taken (${message})`;
  return new HoldfastError('HF_BUSY', problem(cause, 'if its holder has died, it expires within two minutes'));
}

function unavailable(what: string, { message }: Error): HoldfastError {
  const remedy = "check 'pvecm status' and 'systemctl status pve-cluster'";
  return new HoldfastError('HF_BUSY', problem(`/etc/pve cannot be ${what} (${message})`, remedy));
}
