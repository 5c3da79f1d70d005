/** Lists the mutants that Stryker's operators make of a source file, samples them, and plants the sample. */

import { createHash } from 'node:crypto';
import { basename } from 'node:path';
import { Instrumenter, type InstrumenterOptions } from '@stryker-mutator/instrumenter';
import { transform } from 'esbuild';

interface Position {
  /** From 0, as is the column. */
  readonly line: number;
  readonly column: number;
}

export interface Mutant {
  /** Does not depend on the position, so that a mutant keeps its name and its rank while other code changes. */
  readonly name: string;
  readonly file: string;
  readonly location: { readonly start: Position; readonly end: Position };
  readonly original: string;
  readonly replacement: string;
}

/** Most strings are sentences, and the compiler checks the others. */
const excludedMutations = ['StringLiteral', 'Regex'];
const options: InstrumenterOptions = { plugins: null, excludedMutations, ignorers: [] };
type Logger = ConstructorParameters<typeof Instrumenter>[0];
const instrumenter = new Instrumenter(new Proxy({} as Logger, { get: () => () => false }));

function hash(...parts: readonly unknown[]): string {
  return createHash('sha256').update(JSON.stringify(parts)).digest('hex');
}

export async function mutantsOf(file: string, source: string): Promise<Mutant[]> {
  // Stryker lists an ignored mutant without planting it, which is many times faster.
  const { mutants } = await instrumenter.instrument([{ name: file, content: source, mutate: true }], {
    ...options,
    ignorers: [{ shouldIgnore: () => 'only listed' }],
  });
  const lineStarts = [0, ...[...source.matchAll(/\n/g)].map(({ index }) => index + 1)];
  const offsetOf = ({ line, column }: Position): number => (lineStarts[line] ?? 0) + column;
  const occurrences = new Map<string, number>();
  return mutants
    .filter(({ mutatorName }) => !excludedMutations.includes(mutatorName))
    .map(({ location, replacement }) => {
      const original = source.slice(offsetOf(location.start), offsetOf(location.end));
      const change = hash(file, original, replacement);
      const occurrence = occurrences.get(change) ?? 0;
      occurrences.set(change, occurrence + 1);
      const name = `${basename(file, '.ts')}-${hash(change, occurrence).slice(0, 8)}`;
      return { name, file, location, original, replacement };
    });
}

export function sample(mutants: readonly Mutant[], seed: number, count: number): Mutant[] {
  const ranked = mutants.map((mutant) => ({ mutant, rank: hash(seed, mutant.name) }));
  ranked.sort((a, b) => (a.rank < b.rank ? -1 : 1));
  const chosen = new Set(ranked.slice(0, count).map(({ mutant }) => mutant));
  return mutants.filter((mutant) => chosen.has(mutant));
}

/** Compiles a file so that each of `mutants` takes effect while `globalThis.isMutantActive(name)` is true. */
export async function plant(file: string, source: string, mutants: readonly Mutant[]): Promise<string> {
  const mutate = mutants.map(({ location }) => location);
  const planted = await instrumenter.instrument([{ name: file, content: source, mutate }], options);
  const keyOf = ({ location: { start, end }, replacement }: Pick<Mutant, 'location' | 'replacement'>): string =>
    [start.line, start.column, end.line, end.column, replacement].join();
  const names = new Map(mutants.map((mutant) => [keyOf(mutant), mutant.name]));
  const switches = new Map(planted.mutants.map((mutant) => [mutant.id, names.get(keyOf(mutant))]));
  // Stryker's own switch activates one mutant at a time, and it also plants those that lie inside the chosen ones.
  const switched = (planted.files[0]?.content ?? '')
    .replace(/\bstryCov_\w+\("[^)]*\)/g, 'void 0')
    .replace(/\bstryMutAct_\w+\("(\d+)"\)/g, (_, id: string) => {
      const name = switches.get(id);
      return name === undefined ? 'false' : `globalThis.isMutantActive?.('${name}')`;
    });
  const missing = mutants.find(({ name }) => !switched.includes(`'${name}'`));
  if (missing !== undefined) throw new Error(`Stryker has not planted ${missing.name} in ${file}`);
  return (await transform(switched, { loader: 'ts', format: 'esm', target: 'es2023' })).code;
}
