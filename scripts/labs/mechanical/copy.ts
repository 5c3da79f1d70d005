/** A temporary copy of the checkout, whose build has the mutants. */

import { cp, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { root } from '../command.js';
import { type Mutant, plant } from './mutants.js';

export async function copyWithMutants(copy: string, mutants: readonly Mutant[]): Promise<void> {
  await cp(join(root, 'dist'), join(copy, 'dist'), { recursive: true });
  for (const name of await readdir(root)) {
    if (name !== 'dist' && !name.startsWith('.')) await symlink(join(root, name), join(copy, name));
  }
  for (const file of new Set(mutants.map((mutant) => mutant.file))) {
    const own = mutants.filter((mutant) => mutant.file === file);
    const code = await plant(file, await readFile(join(root, file), 'utf8'), own);
    await writeFile(join(copy, 'dist', file.replace(/\.ts$/, '.js')), code);
  }
}
