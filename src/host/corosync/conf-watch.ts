/** Follows this node's corosync.conf, so that the nodes can compare theirs. Corosync only does that when it starts. */

import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { ConfSummary } from '../../core/protocol/messages.js';
import { type ConfNode, parseConf } from './conf.js';
import { decodeConf, parseSections, type Section } from './syntax.js';

const sharedPath = /^(totem|nodelist|quorum)\./;
/** These may differ between the nodes. */
const localPaths: ReadonlySet<string> = new Set(['totem.keyfile', 'totem.interface.bindnetaddr']);

function confPath(): string {
  return process.env.COROSYNC_MAIN_CONFIG_FILE ?? '/etc/corosync/corosync.conf';
}

/** Returns none if the file cannot be read. */
export function configuredNodes(): Promise<readonly ConfNode[]> {
  return readFile(confPath())
    .then((bytes) => parseConf(decodeConf(bytes)).nodes)
    .catch(() => []);
}

function sharedSettings({ parts }: Section): string[] {
  const texts = parts.flatMap((part) => {
    if ('parts' in part) return sharedPath.test(`${part.path}.`) ? `{${sharedSettings(part).join()}}` : [];
    return 'value' in part && sharedPath.test(part.path) && !localPaths.has(part.path)
      ? `${part.path}=${part.value}`
      : [];
  });
  return texts.sort();
}

/** Comments, layout, order and the settings for logging do not count. @throws HF_COROSYNC */
export function summaryOf(text: string): ConfSummary {
  const digest = createHash('sha256')
    .update(sharedSettings(parseSections(text)).join())
    .digest('hex');
  return { version: parseConf(text).version, digest: digest.slice(0, 16) };
}

/** Returns a function that returns the latest summary, null if there is none, and has the file read again. */
export function watchConf(path = confPath()): () => ConfSummary | null {
  let [summary, isReading]: [ConfSummary | null, boolean] = [null, false];
  let known: Buffer | null = null;
  const read = async (): Promise<void> => {
    isReading = true;
    try {
      const bytes = await readFile(path);
      if (known === null || !bytes.equals(known)) summary = summaryOf(decodeConf(bytes));
      known = bytes;
    } catch {
      [summary, known] = [null, null];
    }
    isReading = false;
  };
  void read();
  return () => {
    if (!isReading) void read();
    return summary;
  };
}
