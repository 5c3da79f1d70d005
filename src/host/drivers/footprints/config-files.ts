/** Compares configuration files between nodes by their digests. Holdfast copies none, and records none of their content. */

import { createHash } from 'node:crypto';
import { dirname } from 'node:path';
import type { Trait } from '../../../core/state/footprint.js';
import type { Difference } from '../../../ports/observer.js';
import { BatchesByMount } from './batch.js';
import type { Scripts } from './scripts.js';

/** By path. */
type Digests = ReadonlyMap<string, string>;

/** Backups, and the keys that a package makes for each host, are left out. Links are followed, as the program would. */
const script = String.raw`find -L "$@" -maxdepth 5 \( -name .git -o -name node_modules \) -prune -o -type f -size -257k \
  ! -name '*~' ! -name '*.sw?' ! -name '*.bak' ! -name '*.old' ! -name '*.orig' ! -name '*.dpkg-*' ! -name '*.ucf-*' \
  ! -name rndc.key ! -name 'ssh_host_*' ! -name debian.cnf -print0 | head -z -n 20000 | xargs -0r sha256sum -z`;

/** Of a directory with more files, only the sum is recorded. */
const mostFiles = 64;
/** Enough to tell two files apart. */
const digestLength = 12;
/** All known files are read together when their digests are this old. That is a little less than two rounds of observations. */
const freshMs = 230_000;
const unusedMs = 900_000;

export class ConfigFiles {
  readonly #batch: BatchesByMount<string, void>;
  /** By a file, or a directory with its final slash. */
  readonly #known = new Map<string, { readonly digests: Digests; readonly readMs: number; askedMs: number }>();
  #allReadMs = Number.NEGATIVE_INFINITY;

  constructor(scripts: Scripts) {
    this.#batch = new BatchesByMount(async (roots, mountPoint) => {
      const readMs = performance.now();
      const found = new Map(roots.map((root) => [root, new Map<string, string>()]));
      for (const [, digest = '', file = ''] of (await scripts.run('files', script, roots, mountPoint)).matchAll(
        /(\w+) .([^\0]*)\0/g,
      ))
        for (const root of rootsAbove(file)) found.get(root)?.set(file, digest.slice(0, digestLength));
      for (const [root, digests] of found)
        this.#known.set(root, { digests, readMs, askedMs: this.#known.get(root)?.askedMs ?? readMs });
    });
  }

  /** @param roots files, and directories with a final slash */
  async traitsOf(roots: readonly string[], isFresh: boolean): Promise<Trait[]> {
    const all = await this.#read(roots, isFresh);
    return all.flatMap(([root, digests]) => {
      const files = digests.size > mostFiles ? [] : [...digests];
      const entries = root.endsWith('/') ? [[root, sumOf(digests)] as const, ...files] : files;
      return entries.map(([name, value]) => ({ kind: 'file', name, value }) as const);
    });
  }

  /** A file that only this node has is a difference with an empty value. */
  async differencesFrom(traits: readonly Trait[], isFresh: boolean): Promise<Difference[]> {
    const recorded = new Map(traits.flatMap(({ kind, name, value }) => (kind === 'file' ? [[name, value]] : [])));
    const isTop = (name: string) =>
      rootsAbove(name.replace(/\/$/, '')).every((each) => each === name || !recorded.has(each));
    const differing = (name: string, found: string | undefined): Difference[] =>
      found === recorded.get(name)
        ? []
        : [{ trait: { kind: 'file', name, value: recorded.get(name) ?? '' }, found: found ?? null }];
    return (await this.#read([...recorded.keys()].filter(isTop), isFresh)).flatMap(([root, digests]) => {
      if (!root.endsWith('/')) return differing(root, digests.get(root));
      const whole = differing(root, sumOf(digests));
      const names = [...recorded.keys()].filter((name) => name.startsWith(root) && !name.endsWith('/'));
      if (whole.length === 0 || (names.length === 0 && recorded.get(root) !== sumOf(new Map()))) return whole;
      return [...new Set([...names, ...digests.keys()])].flatMap((name) => differing(name, digests.get(name)));
    });
  }

  async #read(roots: readonly string[], isFresh: boolean): Promise<(readonly [root: string, digests: Digests])[]> {
    const nowMs = performance.now();
    const isStale = (root: string) => nowMs - (this.#known.get(root)?.readMs ?? Number.NEGATIVE_INFINITY) > freshMs;
    if (nowMs - this.#allReadMs > freshMs && roots.some(isStale)) this.#readAll(nowMs);
    await Promise.all(roots.filter((root) => isFresh || isStale(root)).map((root) => this.#batch.ask(root, root)));
    return roots.map((root) => {
      const known = this.#known.get(root);
      if (known !== undefined) known.askedMs = nowMs;
      return [root, known?.digests ?? new Map()];
    });
  }

  /** Whoever needs a file that cannot be read asks for it again, and gets the error then. */
  #readAll(nowMs: number): void {
    this.#allReadMs = nowMs;
    for (const [root, { askedMs }] of this.#known) {
      if (nowMs - askedMs > unusedMs) this.#known.delete(root);
      else this.#batch.ask(root, root).catch(() => undefined);
    }
  }
}

/** Returns the file itself, and each directory above it with a final slash. */
function rootsAbove(file: string): string[] {
  const roots = [file];
  for (let above = dirname(file); above !== '/' && above !== '.'; above = dirname(above)) roots.push(`${above}/`);
  return roots;
}

function sumOf(digests: Digests): string {
  if (digests.size === 0) return 'none';
  const lines = [...digests].map((pair) => pair.join(' ')).sort();
  return createHash('sha256').update(lines.join('\0')).digest('hex').slice(0, digestLength);
}
