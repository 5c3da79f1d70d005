/** Finds the files that were written lately. A process that opens a file only for a moment shows in no other way. */

import { BatchesByMount } from './batch.js';
import { dataPathOf } from './data-paths.js';
import type { Scripts } from './scripts.js';

export interface DirectoryWrites {
  /** The uid of the directory. */
  readonly owner: string;
  /** The uids of the data files that have changed. */
  readonly writers: ReadonlySet<string>;
}

interface Entry {
  readonly isTop: boolean;
  readonly uid: string;
  readonly changedS: number;
  readonly path: string;
}

/** The first word is the time. Programs keep their code in the directories that are skipped. */
const script = String.raw`since=$1; shift
find -H "$@" -maxdepth 0 -type d -printf '%H\0%d %U 0 %p\0'
find -H "$@" -mindepth 1 -maxdepth 3 -xdev \( -name '.*' -o -name node_modules -o -name venv \) -prune \
  -o -type f -newermt "@$since" -printf '%H\0%d %U %T@ %p\0' | head -z -n 100000`;

export class RecentWrites {
  readonly #batch: BatchesByMount<
    { readonly directory: string; readonly sinceS: number },
    ReadonlyMap<string, Entry[]>
  >;

  constructor(scripts: Scripts) {
    this.#batch = new BatchesByMount(async (questions, mountPoint) => {
      const sinceS = Math.floor(questions.reduce((least, each) => Math.min(least, each.sinceS), Date.now() / 1_000));
      const directories = new Set(questions.map(({ directory }) => directory));
      return parse(await scripts.run('directories', script, [String(sinceS), ...directories], mountPoint));
    });
  }

  /** Resolves with null if there is no such directory. @param sinceS by the wall clock */
  async in(directory: string, sinceS: number): Promise<DirectoryWrites | null> {
    const entries = (await this.#batch.ask(directory, { directory, sinceS })).get(directory) ?? [];
    const owner = entries.find(({ isTop }) => isTop)?.uid;
    const changed = entries.filter(({ isTop, changedS, path }) => !isTop && changedS >= sinceS && dataPathOf(path));
    return owner === undefined ? null : { owner, writers: new Set(changed.map(({ uid }) => uid)) };
  }
}

function parse(output: string): Map<string, Entry[]> {
  const all = new Map<string, Entry[]>();
  for (const [, top = '', depth, uid = '', time, path = ''] of output.matchAll(
    /([^\0]*)\0(\d+) (\d+) (\S+) ([^\0]*)\0/g,
  )) {
    const entries = all.get(top) ?? [];
    entries.push({ isTop: depth === '0', uid, changedS: Number(time), path });
    all.set(top, entries);
  }
  return all;
}
