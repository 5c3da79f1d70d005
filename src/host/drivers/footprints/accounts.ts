/** Compares the ids of users and groups between nodes. Debian assigns them in the order of installation. */

import type { Trait } from '../../../core/state/footprint.js';
import type { Difference } from '../../../ports/observer.js';
import type { CommandRunner } from '../../os/process.js';
import { runProgram } from '../../os/programs.js';

const databases: Readonly<Partial<Record<Trait['kind'], string>>> = { user: 'passwd', group: 'group' };
/** The exit status of getent(1) for a name that does not exist. */
const notFound = 2;
const answerMs = 20_000;

/** Rejects if the directory of users does not answer. */
export async function accountDifferences(traits: readonly Trait[], run?: CommandRunner): Promise<Difference[]> {
  const compare = async (trait: Trait): Promise<Difference[]> => {
    const database = databases[trait.kind];
    if (database === undefined) return [];
    const call = { name: 'getent', file: 'getent', args: ['--', database, trait.name], timeoutMs: answerMs };
    const end = await runProgram({ ...call, keepBytes: 1024 * 1024 }, run);
    if (end.kind === 'exit' && end.status === notFound) return [{ trait, found: null }];
    if (end.failure !== null) throw new Error(`cannot look up the ${trait.kind} ${trait.name} (${end.failure})`);
    const found = end.stdout.split(':')[2] ?? null;
    return found === trait.value ? [] : [{ trait, found }];
  };
  return (await Promise.all(traits.map(compare))).flat();
}
