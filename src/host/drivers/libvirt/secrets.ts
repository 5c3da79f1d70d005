/** Finds libvirt's secrets by their files, because libvirt does not reveal private ones, and may hang with the storage. */

import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { plainText } from '../../os/xml.js';
import { childOf, type Secret } from './domain.js';
import { readXml } from './elements.js';

export const secretsDirectory = '/etc/libvirt/secrets';

export interface StoredSecret {
  readonly uuid: string;
  /** Empty if it has no value. Their suffix names the encoding. */
  readonly valueFiles: readonly string[];
}

/** Returns null for a secret that is missing or ephemeral. @param root prefix of /etc, for tests */
export async function findSecret(secret: Secret, root: string): Promise<StoredSecret | null> {
  const directory = join(root, secretsDirectory);
  const files = await readdir(directory).catch((): string[] => []);
  for (const file of files) {
    const [, uuid] = /^([0-9a-f-]{36})\.xml$/.exec(file) ?? [];
    if (uuid === undefined || !(await isMeant(secret, uuid, join(directory, file)))) continue;
    const values = files.filter((other) => other !== file && other.startsWith(uuid));
    return { uuid, valueFiles: values.map((name) => join(directory, name)) };
  }
  return null;
}

async function isMeant(secret: Secret, uuid: string, file: string): Promise<boolean> {
  if ('uuid' in secret) return secret.uuid === uuid;
  const usage = childOf(await readXml(file), 'usage');
  return (
    usage?.attributes.get('type') === secret.type && usage.children.some((name) => plainText(name) === secret.usage)
  );
}
