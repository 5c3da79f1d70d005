/** The file with the values of a configuration's secrets: one key for each. */

import { existsSync } from 'node:fs';
import { open, realpath, rename, rm, stat } from 'node:fs/promises';
import type { Secrets } from '../../control/configuration/references.js';
import { HoldfastError } from '../../core/errors.js';
import { TomlFile } from './toml-file.js';
import { secretsText } from './toml-writer.js';

/** @throws HF_ARGUMENT */
export async function readSecretsFile(path: string): Promise<Secrets> {
  const file = await TomlFile.read(path);
  const entries = Object.entries(file.content).map(([name, value]): [string, string] => {
    if (typeof value === 'string') return [name, value];
    const text = `${file.placeOf([name])}: a secret must be written "NAME" = "VALUE", with both pairs of quotes`;
    throw new HoldfastError('HF_ARGUMENT', text);
  });
  return Object.fromEntries(entries);
}

/** Keeps the other secrets in an existing file: it may be their only copy. @throws HF_ARGUMENT, HF_OUTPUT */
export async function writeSecretsFile(path: string, secrets: Secrets): Promise<void> {
  const exists = existsSync(path);
  if (path === '-' || (exists && !(await stat(path)).isFile()))
    throw new HoldfastError(
      'HF_ARGUMENT',
      `${path} is not a regular file: name a file for the secrets, or use --with-secrets`,
    );
  const text = secretsText({ ...(exists && (await readSecretsFile(path))), ...secrets });
  try {
    await replace(exists ? await realpath(path) : path, text);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    throw new HoldfastError(
      'HF_OUTPUT',
      `the secrets cannot be written to ${path} (${code ?? message}): choose another file`,
    );
  }
}

/** Others may be able to write to the directory, so the temporary file must be a new one. */
async function replace(path: string, text: string): Promise<void> {
  const temporary = `${path}.${process.pid}`;
  const file = await open(temporary, 'wx', 0o600);
  try {
    await file.writeFile(text);
    await file.sync();
  } finally {
    await file.close();
  }
  await rename(temporary, path).finally(() => rm(temporary, { force: true }));
}
