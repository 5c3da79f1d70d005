/** Bundles the simulator from its source, with a counter on each branch of the core and the checker, and a switch on each planted bug. */

import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { build } from 'esbuild';
import { type Bug, changesOf } from '../../../../test/mutants/plant.js';
import { root } from '../../command.js';
import { type Counted, withCounters } from './counters.js';
import { type SwitchedChange, withSwitches } from './switches.js';

export interface CountedFile extends Omit<Counted, 'text'> {
  /** Relative to the checkout. */
  readonly path: string;
  /** The index of its first counter. */
  readonly first: number;
}

export interface Build {
  /** worker.ts with all that it imports, as a script. */
  readonly script: string;
  /** Every counted file, imported or not. Lines are those of the source only in a build without bugs. */
  readonly files: readonly CountedFile[];
}

/** A rare branch of the checker is a promise that was nearly broken, so it guides the search too. */
const countedFolders = ['src/core', 'src/sim/invariants'];

/**
 * A run names the bugs that it switches on by their index in `bugs`.
 * @param isCounted false if no search needs the counters, which slow every run down
 */
export async function buildSimulator(bugs: readonly Omit<Bug, 'flaw'>[] = [], isCounted = true): Promise<Build> {
  const changes = bugs.flatMap((each, bug) => changesOf(each).map((change): SwitchedChange => ({ ...change, bug })));
  const read = (path: string): string => {
    const text = readFileSync(join(root, path), 'utf8');
    const inFile = changes.filter(({ file }) => file === path);
    return inFile.length === 0 ? text : withSwitches(text, inFile);
  };
  const texts = new Map(changes.map(({ file }) => [file, '']));
  for (const path of texts.keys()) texts.set(path, read(path));
  const files: CountedFile[] = [];
  let counters = 0;
  for (const path of isCounted ? countedFolders.flatMap(filesIn) : []) {
    const { text, ...counted } = withCounters(texts.get(path) ?? read(path), counters);
    texts.set(path, text);
    files.push({ path, first: counters, ...counted });
    counters += counted.branchLines.length;
  }
  const { outputFiles } = await build({
    entryPoints: [join(root, 'scripts/labs/fuzz/worker.ts')],
    bundle: true,
    write: false,
    platform: 'node',
    format: 'iife',
    target: 'node20',
    logLevel: 'silent',
    banner: {
      js: `'use strict'; const branchHits = new Uint32Array(${counters}), plantedBugs = new Uint8Array(${bugs.length});`,
    },
    plugins: [
      {
        name: 'changed sources',
        setup: (bundler) =>
          bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => {
            const contents = texts.get(relative(root, path));
            return contents === undefined ? undefined : { contents, loader: 'ts' };
          }),
      },
    ],
  });
  return { script: outputFiles.map(({ text }) => text).join(''), files };
}

function filesIn(folder: string): string[] {
  const names = readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' });
  return names.flatMap((name) => (name.endsWith('.ts') ? `${folder}/${name}` : [])).sort();
}
