/**
 * Changes corosync.conf and the key on all nodes while corosync runs. Each step installs the files everywhere, reloads
 * once, and waits until every node confirms it. The same steps lead back after a failure or an interruption.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { HoldfastError } from '../../core/errors.js';
import { list } from '../../core/text.js';
import { type ConfNode, portOf, withVersion } from '../../host/corosync/conf.js';
import { linkSteps, linksIn, stepBetween, withoutPacing, withPacing } from '../../host/corosync/edits.js';
import type { MemberState } from '../../host/corosync/member.js';
import { decodeToken, type Installation } from '../../host/corosync/setup.js';
import { parseSections } from '../../host/corosync/syntax.js';

export type Files = Pick<Installation, 'conf' | 'key'>;

export interface Member extends Pick<ConfNode, 'nodeId' | 'name'> {
  /** Both reject with a HoldfastError that names the node. */
  inspect(names?: readonly string[]): Promise<MemberState>;
  install(files: Files): Promise<void>;
}

export interface Cluster {
  readonly members: readonly Member[];
  /** Makes corosync reload its files on all nodes in the ring. */
  reload(): Promise<void>;
  progress(text: string): void;
  readonly times: { readonly confirmMs: number; readonly pollMs: number };
}

export interface Surveyed {
  readonly member: Member;
  readonly state: MemberState;
  readonly files: Files;
}

export interface Step {
  readonly files: Files;
  /** These links have to connect all nodes before the next step. */
  readonly added: readonly number[];
  /** Such as `adding link 1`. */
  readonly what: string;
}

/** Rejects with the first failure, but only when all have ended. */
async function onAll<Item, Result>(items: readonly Item[], work: (item: Item) => Promise<Result>): Promise<Result[]> {
  const results = await Promise.allSettled(items.map(work));
  return results.map((result) => {
    if (result.status === 'rejected') throw result.reason;
    return result.value;
  });
}

export function survey({ members }: Cluster, names: readonly string[] = []): Promise<Surveyed[]> {
  return onAll(members, async (member) => {
    const state = await member.inspect(names);
    return { member, state, files: decodeToken(state.files) };
  });
}

export function isSameKey(a: Files, b: Files): boolean {
  return Buffer.from(a.key ?? '').equals(Buffer.from(b.key ?? ''));
}

export function isSameFiles(a: Files, b: Files): boolean {
  return a.conf.text === b.conf.text && isSameKey(a, b);
}

function interrupted(): HoldfastError {
  return new HoldfastError('HF_CONFLICT', 'interrupted');
}

export class Rollout {
  readonly #cluster: Cluster;
  /** What each node has on its disk. */
  #surveyed: readonly Surveyed[];
  /** The files that corosync was last told to load. */
  #loaded: Files;
  readonly #ringIds: readonly number[];

  readonly #announce: (files: Files) => Promise<void>;

  /**
   * @param own the state of this node, whose files corosync is taken to use
   * @param announce is called before any node gets new files
   */
  constructor(
    cluster: Cluster,
    surveyed: readonly Surveyed[],
    own: Surveyed,
    announce: (files: Files) => Promise<void>,
  ) {
    this.#announce = announce;
    this.#cluster = cluster;
    this.#surveyed = surveyed;
    this.#loaded = own.files;
    this.#ringIds = own.state.ring?.versions.map(([nodeId]) => nodeId) ?? [];
  }

  get version(): number {
    return this.#loaded.conf.version;
  }

  /** Gives all nodes this node's files, unless they have and use them. Returns whether that has changed anything. */
  async equalize(ended?: AbortSignal): Promise<boolean> {
    const { conf, key } = this.#loaded;
    const files = { key, conf: withoutPacing(conf) };
    if (this.#surveyed.every((each) => isSameFiles(each.files, files)) && this.#lagging([]).length === 0) return false;
    // Corosync does not tell which key it uses, and a change that was killed may have installed one without a reload.
    if (files.conf.text !== conf.text || this.#surveyed.some((each) => !isSameKey(each.files, files)))
      await this.#step({ key, conf: withPacing(conf) }, [], "giving all nodes this node's key", ended);
    await this.#step(files, [], "giving all nodes this node's files", ended);
    return true;
  }

  /** Leads from the loaded files to these, with a higher `config_version`. */
  async convergeOn(target: Files, ended?: AbortSignal): Promise<void> {
    for (const { files, added, what } of this.stepsTo(target)) await this.#step(files, added, what, ended);
  }

  /** Returns the steps that `convergeOn` would take now. */
  stepsTo(target: Files): Step[] {
    if (isSameKey(target, this.#loaded)) return this.#confSteps(this.#loaded, target);
    const files = { key: target.key, conf: withPacing(this.#loaded.conf) };
    return [{ files, added: [], what: 'installing the key on all nodes' }, ...this.#confSteps(files, target)];
  }

  /** @param start has the links of the loaded files, and the key of `target` */
  #confSteps(start: Files, target: Files): Step[] {
    const addressesOf = ({ conf }: Files): string => JSON.stringify(conf.nodes.map(({ addresses }) => addresses));
    const isRelinked = addressesOf(target) !== addressesOf(start) || this.#hasOtherLinks(target);
    const steps = isRelinked ? linkSteps(linksIn(start.conf), linksIn(target.conf), this.#workingLinks()) : [];
    if (steps.length === 0) {
      const { conf, key } = target;
      const isReached =
        isSameFiles({ key, conf: withVersion(conf, this.version) }, start) || isSameFiles(target, start);
      return isReached ? [] : [{ files: target, added: [], what: 'installing the files on all nodes' }];
    }
    return steps.map(({ links, added }, at) => {
      const isLast = at === steps.length - 1;
      const files = isLast ? target : { ...start, conf: stepBetween(start.conf, target.conf, links) };
      const gone = [...(steps[at - 1]?.links ?? linksIn(start.conf)).keys()].filter((link) => !links.has(link));
      const what =
        added.length > 0 ? `adding link ${list(added.map(String))}` : `removing link ${list(gone.map(String))}`;
      return { files, added, what };
    });
  }

  /** Two files may have the same addresses under other link numbers. */
  #hasOtherLinks({ conf }: Files): boolean {
    const numbers = (text: string): string =>
      [...new Set(text.match(/^\s*ring\d_addr/gm)?.map((key) => key.trim()))].sort().join();
    return numbers(conf.text) !== numbers(this.#loaded.conf.text);
  }

  #inRing(): Surveyed[] {
    return this.#surveyed.filter(({ member }) => this.#ringIds.includes(member.nodeId));
  }

  #workingLinks(): number[] {
    const links = [...linksIn(this.#loaded.conf).keys()];
    return links.filter((link) => this.#inRing().every(({ state }) => state.ring?.links.includes(link)));
  }

  /** Returns the nodes that do not use the loaded files in the whole ring, or lack one of these links. */
  #lagging(links: readonly number[]): Surveyed[] {
    return this.#inRing().filter(({ state: { ring } }) => {
      const versions = new Map(ring?.versions);
      const isCurrent =
        versions.get(ring?.selfId ?? 0) === this.version && this.#ringIds.every((id) => versions.has(id));
      return !isCurrent || !links.every((link) => ring?.links.includes(link));
    });
  }

  async #step(wanted: Files, added: readonly number[], what: string, ended?: AbortSignal): Promise<void> {
    if (ended?.aborted) throw interrupted();
    const cluster = this.#cluster;
    cluster.progress(what);
    const versions = this.#surveyed.flatMap(({ files, state }) => [
      files.conf.version,
      ...new Map(state.ring?.versions).values(),
    ]);
    const files = { key: wanted.key, conf: withVersion(wanted.conf, Math.max(this.version, ...versions) + 1) };
    await this.#announce(files);
    try {
      await onAll(cluster.members, (member) => member.install(files));
      if (ended?.aborted) throw interrupted();
    } catch (error) {
      await this.#takeBack();
      throw error;
    }
    const refusal = await cluster.reload().then(
      () => null,
      (error: Error) => error,
    );
    if (refusal !== null && (await this.#isUnused(files))) {
      await this.#takeBack();
      throw refusal;
    }
    this.#loaded = files;
    this.#surveyed = this.#surveyed.map((each) => ({ ...each, files }));
    if (refusal !== null) throw refusal;
    await this.#confirm(added, ended);
  }

  /** True if corosync is known to have loaded these files on no node. */
  async #isUnused({ conf }: Files): Promise<boolean> {
    const now = await survey(this.#cluster).catch(() => null);
    return now?.every(({ state }) => !state.ring?.versions.some(([, version]) => version === conf.version)) === true;
  }

  /** Corosync has not read the new files, so each node gets its previous ones back. One that failed may have either. */
  async #takeBack(): Promise<void> {
    const restore = ({ member, files }: Surveyed) =>
      member
        .install(files)
        .catch((error: Error) => this.#cluster.progress(`${error.message}; then run 'holdfast cluster sync'`));
    await onAll(this.#surveyed, restore);
  }

  async #confirm(added: readonly number[], ended?: AbortSignal): Promise<void> {
    const { confirmMs, pollMs } = this.#cluster.times;
    for (const endMs = performance.now() + confirmMs; ; await sleep(pollMs)) {
      this.#surveyed = await survey(this.#cluster);
      if (ended?.aborted) throw interrupted();
      const lagging = this.#lagging(added).map(({ member }) => member.name);
      if (lagging.length === 0) return;
      if (performance.now() < endMs) continue;
      const [link] = added;
      const cause =
        link === undefined || this.#lagging([]).length > 0
          ? `corosync on ${list(lagging)} does not use the new files in a ring of all nodes (see 'journalctl -u corosync' there)`
          : `link ${link} does not connect ${list(lagging)} to all other nodes (check the addresses, and open UDP port ${portOf(parseSections(this.#loaded.conf.text), link)})`;
      throw new HoldfastError('HF_COROSYNC', cause);
    }
  }
}
