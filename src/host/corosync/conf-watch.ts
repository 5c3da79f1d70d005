/** Follows this node's corosync.conf, so that the nodes can compare theirs. Corosync only does that when it starts. */

import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { ConfSummary } from '../../core/protocol/messages.js';
import { type ConfNode, isDebianDefault, parseConf } from './conf.js';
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

export interface WatchedConf {
  /** Null if it cannot be read. */
  readonly summary: ConfSummary | null;
  /** The file is missing, or Debian's sample. */
  readonly hasNoCluster: boolean;
}

/** Returns a function that returns what the file was when it was last read, and has it read again. */
export function watchConf(path = confPath()): () => WatchedConf {
  let [conf, isReading]: [WatchedConf, boolean] = [{ summary: null, hasNoCluster: false }, false];
  let known: Buffer | null = null;
  const read = async (): Promise<void> => {
    isReading = true;
    try {
      const bytes = await readFile(path);
      if (known === null || !bytes.equals(known)) {
        const text = decodeConf(bytes);
        conf = { summary: summaryOf(text), hasNoCluster: isDebianDefault(parseConf(text)) };
      }
      known = bytes;
    } catch (error) {
      [conf, known] = [{ summary: null, hasNoCluster: (error as NodeJS.ErrnoException).code === 'ENOENT' }, null];
    }
    isReading = false;
  };
  void read();
  return () => {
    if (!isReading) void read();
    return conf;
  };
}
