/**
 * Makes this machine a member of a corosync cluster, or changes the configuration of a member. Either corosync works with
 * the new files at the end, or the old ones are back.
 */

import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { existsSync } from 'node:fs';
import { readFile, rm, stat } from 'node:fs/promises';
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { deflateSync, inflateSync } from 'node:zlib';
import { z } from 'zod';
import { HoldfastError } from '../../core/errors.js';
import { list } from '../../core/text.js';
import { storeError, writeDurably } from '../os/files.js';
import { NewerFormat, parseStored } from '../store/stored-format.js';
import { type ConfNode, type CorosyncConf, isDebianDefault, parseConf, withIds } from './conf.js';
import { isSame } from './pulse-socket.js';
import { runTool } from './service.js';
import { decodeConf, encodeConf } from './syntax.js';

// ---- the files ----

export interface ClusterFiles {
  /** Null if there is none, or only the one that Debian installs. */
  readonly conf: CorosyncConf | null;
  /** The key with which corosync encrypts; null if there is none. */
  readonly key: Uint8Array | null;
}

const defaultDirectory = '/etc/corosync';

/** @throws HF_STORE, HF_COROSYNC */
export async function readClusterFiles(directory = defaultDirectory): Promise<ClusterFiles> {
  const bytes = await readIfThere(join(directory, 'corosync.conf'));
  const conf = bytes && (await findIds(parseConf(decodeConf(bytes))));
  return { conf: conf && !isDebianDefault(conf) ? conf : null, key: await readIfThere(join(directory, 'authkey')) };
}

/** Corosync makes the id of a node that has none from its IPv4 address. */
export function findIds(conf: CorosyncConf): Promise<CorosyncConf> {
  return withIds(conf, (host) =>
    lookup(host, { family: 4 }).then(
      ({ address }) => address,
      () => host,
    ),
  );
}

async function readIfThere(path: string): Promise<Buffer | null> {
  return readFile(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return null;
    throw storeError('read', path, error);
  });
}

/** @param mode for a new file; an old one keeps its own */
async function replace(path: string, content: Uint8Array | null, mode: number): Promise<void> {
  try {
    const before = await stat(path).catch(() => ({ mode }));
    if (content === null) await rm(path, { force: true });
    else await writeDurably(path, () => content, before.mode & 0o777);
  } catch (error) {
    throw storeError('write', path, error);
  }
}

/** Proxmox VE replaces corosync.conf with its own copy, so a change here would be lost. @throws HF_CONFLICT */
export function refuseProxmox(command: string, root = '/'): void {
  if (!existsSync(join(root, 'usr/bin/pvecm'))) return;
  throw new HoldfastError('HF_CONFLICT', `Proxmox VE manages corosync.conf on this machine: use '${command}' instead`);
}

// ---- the running corosync ----

/** The ring as corosync on this machine sees it. */
export interface Ring {
  readonly quorate: boolean;
  readonly votes: number;
  readonly expectedVotes: number;
  readonly quorumVotes: number;
  readonly selfId: number;
  /** The nodes in the ring, with the version of the configuration that each one uses. */
  readonly versions: ReadonlyMap<number, number>;
  /** For each other node, which of its links work. */
  readonly links: ReadonlyMap<number, readonly boolean[]>;
}

const byHand = "look at 'systemctl status corosync'";

/** Returns null if corosync does not run. @throws HF_COROSYNC if it does not answer */
export async function readRing(): Promise<Ring | null> {
  const keys = new Map<string, string>();
  for (const map of ['icmap', 'stats']) {
    const printed = await runTool(['corosync-cmapctl', '-m', map], byHand, [0, 1]);
    for (const [, key = '', value = ''] of printed.matchAll(/^(\S+) \(\w+\) = (.*)$/gm)) keys.set(key, value);
  }
  // It exits with 2 if there is no quorum, and with 1 if corosync does not run.
  const quorum = await runTool(['corosync-quorumtool', '-s'], byHand, [0, 1, 2]);
  const numberOf = (name: string) => Number(new RegExp(`^${name}: +(\\d+)`, 'm').exec(quorum)?.[1] ?? 0);
  if (keys.size === 0 || quorum === '') return null;
  const versions = new Map<number, number>();
  const links = new Map<number, boolean[]>();
  const selfId = numberOf('Node ID');
  for (const [key, value] of keys) {
    const [, member] = /^runtime\.members\.(\d+)\.status$/.exec(key) ?? [];
    if (member !== undefined && value === 'joined') {
      versions.set(Number(member), Number(keys.get(`runtime.members.${member}.config_version`)));
    }
    const [, node, link] = /^stats\.knet\.node(\d+)\.link(\d+)\.connected$/.exec(key) ?? [];
    if (node === undefined || Number(node) === selfId || keys.get(key.replace('connected', 'enabled')) !== '1')
      continue;
    const states = links.get(Number(node)) ?? [];
    states[Number(link)] = value === '1';
    links.set(Number(node), states);
  }
  return {
    quorate: /^Quorate: +Yes/m.test(quorum),
    votes: numberOf('Total votes'),
    expectedVotes: numberOf('Expected votes'),
    quorumVotes: numberOf('Quorum'),
    ...{ selfId, versions, links },
  };
}

export interface Installation extends ClusterFiles {
  readonly conf: CorosyncConf;
  /** The nodes in the ring when the configuration was made. A new node has to reach all of them. */
  readonly with: readonly number[];
}

const formationMs = 60_000;
const lookMs = 250;

/**
 * Writes the files and has corosync use them.
 * @param isMember corosync goes on running, and only reads its configuration again
 * @param ended ends the wait; the old files are then put back
 */
export async function install(
  next: Installation,
  isMember: boolean,
  ended: AbortSignal,
  directory = defaultDirectory,
): Promise<Ring> {
  const path = { conf: join(directory, 'corosync.conf'), key: join(directory, 'authkey') };
  const before = { conf: await readIfThere(path.conf), key: await readIfThere(path.key) };
  const wasRunning = (await readRing()) !== null;
  const load = async () => {
    if (isMember && wasRunning) await runTool(['corosync-cfgtool', '-R'], byHand);
    else await runTool(['systemctl', 'restart', 'corosync'], byHand);
  };
  const write = async (conf: Uint8Array | null, key: Uint8Array | null) => {
    await replace(path.key, key, 0o400);
    await replace(path.conf, conf, 0o644);
  };
  try {
    await write(encodeConf(next.conf.text), next.key);
    await runTool(['corosync', '-t', '-c', path.conf], 'correct corosync.conf on the node that has made this change');
    await load();
    const ring = await formed(isMember ? { ...next, with: [] } : next, ended);
    if (!isMember) await runTool(['systemctl', 'enable', 'corosync'], byHand);
    return ring;
  } catch (error) {
    await write(before.conf, before.key);
    // The first error says more than a second one.
    await (wasRunning ? load() : runTool(['systemctl', 'stop', 'corosync'], byHand)).catch(() => undefined);
    throw error;
  }
}

async function formed(next: Installation, ended: AbortSignal): Promise<Ring> {
  const startMs = performance.now();
  for (;;) {
    const ring = await readRing();
    if (ring !== null && isFormed(ring, next)) return ring;
    if (ended.aborted) throw interrupted();
    if (performance.now() - startMs > formationMs) {
      const missing = next.conf.nodes.filter(({ nodeId }) => next.with.includes(nodeId) && !ring?.versions.has(nodeId));
      const what =
        missing.length === 0
          ? 'does not use its new configuration'
          : `does not reach ${list(missing.map(({ name }) => name))}`;
      const message = `corosync ${what} after ${formationMs / 1_000} s, so the old files are back: ${byHand}`;
      throw new HoldfastError('HF_COROSYNC', message);
    }
    await sleep(lookMs);
  }
}

/** Returns whether corosync on this machine uses the configuration, and is in the ring with the nodes that it needs. */
export function isFormed({ versions, selfId }: Ring, { conf, with: others }: Installation): boolean {
  return versions.get(selfId) === conf.version && others.every((id) => versions.has(id));
}

function interrupted(): HoldfastError {
  return new HoldfastError('HF_CONFLICT', 'interrupted: everything is as it was; repeat the command');
}

// ---- the addresses of this machine ----

/** Returns the node whose first address belongs to this machine, or undefined. */
export async function findSelf<Node extends Pick<ConfNode, 'addresses'>>(
  nodes: readonly Node[],
): Promise<Node | undefined> {
  const own = Object.values(networkInterfaces()).flatMap((all) => (all ?? []).map(({ address }) => address));
  for (const node of nodes) {
    const address = await resolve(node);
    if (own.some((each) => isSame(each, address))) return node;
  }
  return undefined;
}

async function resolve({ addresses: [first = ''] }: Pick<ConfNode, 'addresses'>): Promise<string> {
  if (isIP(first) !== 0) return first;
  const found = await lookup(first).catch(() => {
    throw new HoldfastError('HF_COROSYNC', `the address of ${first} in corosync.conf is unknown: add it to /etc/hosts`);
  });
  return found.address;
}

const hearMs = 30_000;

/**
 * Waits until the given nodes send to the port of corosync on this machine, which must not run corosync yet. They do so
 * as soon as they have it in their list. If some knew it and others did not, the ring could not form, and corosync would
 * deliver nothing in the whole cluster.
 * @throws HF_COROSYNC
 */
export async function hear(self: ConfNode, conf: CorosyncConf, ids: readonly number[], ended: AbortSignal) {
  const silent = new Map<string, string>();
  for (const node of conf.nodes)
    if (node.nodeId !== self.nodeId && ids.includes(node.nodeId)) silent.set(await resolve(node), node.name);
  if (silent.size === 0) return;
  const address = await resolve(self);
  const socket = createSocket({ type: isIP(address) === 6 ? 'udp6' : 'udp4' });
  const heard = new Promise<void>((done, failed) => {
    socket.on('error', ({ code }: NodeJS.ErrnoException) => {
      const message = `UDP port ${conf.port} of ${address} cannot be used (${code}): stop corosync, or what else has the port`;
      failed(new HoldfastError('HF_COROSYNC', message));
    });
    socket.on('message', (_data, sender) => {
      for (const each of silent.keys()) if (isSame(each, sender.address)) silent.delete(each);
      if (silent.size === 0) done();
    });
    socket.bind(conf.port, address);
  });
  try {
    await Promise.race([heard, sleep(hearMs, undefined, { signal: ended }).catch(() => Promise.reject(interrupted()))]);
  } finally {
    socket.close();
  }
  if (silent.size === 0) return;
  const remedy = `open UDP port ${conf.port}, and run 'holdfast cluster join' with this token there first; if a node is off, repeat 'holdfast cluster add' for a new token`;
  const message = `nothing comes from ${list([...silent.values()])}, so this machine has not joined: ${remedy}`;
  throw new HoldfastError('HF_COROSYNC', message);
}

// ---- the token ----

const prefix = 'holdfast-';
const maxTokenBytes = 262_144;
const tokenSchema = z.strictObject({
  conf: z.string(),
  key: z.base64().nullable(),
  with: z.array(z.int().positive()),
});

/** Returns all that another machine needs, the key among it, as one word. */
export function encodeToken({ conf, key, with: others }: Installation): string {
  // Format 1 is written without its number, because version 0.1.0 rejects an unknown field in a token.
  const content = { conf: conf.text, key: key && Buffer.from(key).toString('base64'), with: others };
  return prefix + deflateSync(JSON.stringify(content), { level: 9 }).toString('base64url');
}

/** @throws HF_ARGUMENT, HF_COROSYNC */
export function decodeToken(typed: string): Installation {
  // A terminal may have broken the line.
  const token = typed.replace(/\s/g, '');
  try {
    if (!token.startsWith(prefix) || token.length > maxTokenBytes) throw new Error('no token');
    const packed = Buffer.from(token.slice(prefix.length), 'base64url');
    const text = inflateSync(packed, { maxOutputLength: maxTokenBytes }).toString('utf8');
    const content = tokenSchema.parse(parseStored('this token', text));
    return {
      ...content,
      conf: parseConf(content.conf),
      key: content.key === null ? null : Buffer.from(content.key, 'base64'),
    };
  } catch (error) {
    if (error instanceof NewerFormat) throw new HoldfastError('HF_ARGUMENT', error.message);
    const message = "this is not a whole token: copy all of what 'holdfast cluster' has printed";
    throw new HoldfastError('HF_ARGUMENT', message);
  }
}
