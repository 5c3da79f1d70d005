/**
 * `npm run mutants [-- NAME...]`: plants each bug of test/mutants/bugs.ts in a copy of the source, and checks that
 * random faults in the simulator find it within two minutes of CPU time. Then replays each schedule of
 * test/mutants/regressions.ts without its fix. Exits with 1 if a bug survives or cannot be planted.
 */

import { execFile } from 'node:child_process';
import { cp, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { bugs } from '../../test/mutants/bugs.js';
import { type Bug, plant } from '../../test/mutants/plant.js';
import { regressions } from '../../test/mutants/regressions.js';
import { root } from './command.js';

const run = promisify(execFile);
const limitS = 120;

/** The output of test/mutants/hunt.ts. */
interface Find {
  readonly seed: number;
  readonly cpuS: number;
  readonly violation: { readonly rule: string; readonly text: string } | null;
}

interface Mutant extends Bug {
  /** The file of the schedule that has to find it. Absent: random faults have to. */
  readonly schedule?: string;
}

async function copySource(): Promise<string> {
  const copy = await mkdtemp(join(tmpdir(), 'holdfast-mutant-'));
  await cp(join(root, 'src'), join(copy, 'src'), { recursive: true });
  await cp(join(root, 'test', 'mutants'), join(copy, 'test', 'mutants'), { recursive: true });
  await symlink(join(root, 'node_modules'), join(copy, 'node_modules'));
  return copy;
}

/** Bundles the hunt with the bug in the source, or without a bug. Returns the directory of hunt.mjs. */
async function buildHunt(bug: Bug | null): Promise<string> {
  const copy = await copySource();
  try {
    for (const change of bug === null ? [] : [bug, bug.also ?? []].flat()) {
      const file = join(copy, change.file);
      await writeFile(file, plant(change, await readFile(file, 'utf8')));
    }
    await build({
      entryPoints: [join(copy, 'test', 'mutants', 'hunt.ts')],
      outfile: join(copy, 'hunt.mjs'),
      bundle: true,
      platform: 'node',
      format: 'esm',
      target: 'node20',
      logLevel: 'error',
      banner: { js: "import { createRequire } from 'node:module';\nconst require = createRequire(import.meta.url);" },
    });
    return copy;
  } catch (error) {
    await rm(copy, { recursive: true, force: true });
    throw error;
  }
}

async function hunt(copy: string, seconds: number, firstSeed: number, bug: Mutant): Promise<Find> {
  const needs = bug.schedule ?? bug.needs;
  const args = [join(copy, 'hunt.mjs'), String(seconds), String(firstSeed)];
  const { stdout } = await run(process.execPath, needs === undefined ? args : [...args, needs]);
  return JSON.parse(stdout);
}

/** A seed that breaks a rule without the bug, too, has not found it. */
async function huntBug(copy: string, unchanged: string, bug: Mutant): Promise<Find> {
  // The tests show that a schedule passes without the bug.
  if (bug.schedule !== undefined) return hunt(copy, 0, 1, bug);
  let last: Find = { seed: 0, cpuS: 0, violation: null };
  while (last.cpuS < limitS) {
    const find = await hunt(copy, limitS - last.cpuS, last.seed + 1, bug);
    last = { ...find, cpuS: last.cpuS + find.cpuS };
    if (find.violation === null || (await hunt(unchanged, 0, find.seed, bug)).violation === null) return last;
  }
  return { ...last, violation: null };
}

/** Returns whether the faults find the bug. `unchanged` is the directory of a hunt without a bug. */
async function isFound(id: string, bug: Mutant, unchanged: string): Promise<boolean> {
  const name = id.padEnd(26);
  let copy: string | null = null;
  try {
    copy = await buildHunt(bug);
    const { seed, cpuS, violation } = await huntBug(copy, unchanged, bug);
    const time = `${cpuS.toFixed(1)} s`.padStart(7);
    const [tried, finder] =
      bug.schedule === undefined
        ? [`${seed} seeds`, `seed ${String(seed).padStart(5)}`]
        : ['its schedule', 'schedule  '];
    if (violation === null) console.log(`${name} SURVIVES ${tried}, ${time}`);
    else console.log(`${name} ${finder} ${time}  ${violation.rule}: ${violation.text.split('\n', 1)[0]}`);
    return violation !== null;
  } catch (error) {
    const { stdout, message } = error as { readonly stdout?: string; readonly message: string };
    console.log(`${name} CANNOT BE TRIED: ${(stdout || message).trim().split('\n', 1)[0]}`);
    return false;
  } finally {
    if (copy !== null) await rm(copy, { recursive: true, force: true });
  }
}

const unfixed = Object.entries(regressions).map(([name, { title, ...changes }]): [string, Mutant] => [
  name,
  {
    ...changes,
    flaw: `Without the fix for: ${title}.`,
    schedule: join(root, 'test', 'fixtures', 'sim', `${name}.json`),
  },
]);
const all = [...Object.entries(bugs), ...unfixed];
const wanted = process.argv.slice(2);
const chosen = all.filter(([id]) => wanted.length === 0 || wanted.some((name) => id.startsWith(name)));
if (chosen.length === 0) {
  console.error(`no planted bug is called ${wanted.join(' or ')}: use ${all.map(([id]) => id).join(', ')}`);
  process.exit(1);
}
const unchanged = await buildHunt(null);
let survivors = 0;
for (const [id, bug] of chosen) {
  console.log(`# ${bug.flaw}`);
  if (!(await isFound(id, bug, unchanged))) survivors++;
}
await rm(unchanged, { recursive: true, force: true });
console.log(`${chosen.length - survivors} of ${chosen.length} planted bugs found`);
process.exitCode = survivors === 0 ? 0 : 1;
