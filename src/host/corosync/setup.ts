/**
 * Joins this node to a corosync cluster, or changes the configuration of a member. In the end either corosync works
 * with the new files, or the old ones are restored.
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
import { byHand, type Ring, readRing } from './ring.js';
import { runTool, systemctl } from './service.js';
import { decodeConf, encodeConf } from './syntax.js';

// ---- the files ----

export interface ClusterFiles {
  /** Null if there is none, or only Debian's stock file. */
  readonly conf: CorosyncConf | null;
  /** Corosync's encryption key; null if there is none. */
  readonly key: Uint8Array | null;
}

const defaultDirectory = '/etc/corosync';

/** @throws HF_STORE, HF_COROSYNC */
export async function readClusterFiles(directory = defaultDirectory): Promise<ClusterFiles> {
  const bytes = await readIfThere(join(directory, 'corosync.conf'));
  const conf = bytes && (await findIds(parseConf(decodeConf(bytes))));
  return { conf: conf && !isDebianDefault(conf) ? conf : null, key: await readIfThere(join(directory, 'authkey')) };
}

/** Corosync derives a missing node id from the node's IPv4 address. */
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

/** @throws HF_COROSYNC with that remedy if this node's corosync rejects the configuration; HF_STORE */
export async function testConf(conf: CorosyncConf, remedy: string, directory = defaultDirectory): Promise<void> {
  const trial = join(directory, `corosync.conf.${process.pid}`);
  try {
    await replace(trial, encodeConf(conf.text), 0o600);
    await runTool(['corosync', '-t', '-c', trial], remedy);
  } finally {
    await rm(trial, { force: true });
  }
}

/** Replaces the files, unless corosync rejects the configuration. @throws HF_COROSYNC, HF_STORE */
export async function writeClusterFiles({ conf, key }: Installation, directory = defaultDirectory): Promise<void> {
  const path = join(directory, 'corosync.conf');
  await testConf(conf, 'correct corosync.conf on the node that made this change', directory);
  await replace(join(directory, 'authkey'), key, 0o400);
  await replace(path, encodeConf(conf.text), 0o644);
}

/** Proxmox VE replaces corosync.conf with its own copy, so a change here would be lost. @throws HF_CONFLICT */
export function refuseProxmox(command: string, root = '/'): void {
  if (!existsSync(join(root, 'usr/bin/pvecm'))) return;
  throw new HoldfastError('HF_CONFLICT', `Proxmox VE manages corosync.conf on this node: use '${command}' instead`);
}

// ---- the running corosync ----

export interface Installation extends ClusterFiles {
  readonly conf: CorosyncConf;
  /** The nodes that were in the ring when the configuration was generated. A new node must reach all of them. */
  readonly with: readonly number[];
}

const formationMs = 60_000;
const pollMs = 250;

/**
 * Writes the files and makes corosync use them.
 * @param isMember corosync keeps running, and only reloads its configuration
 * @param ended aborts the wait; the old files are then restored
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
    else await systemctl(['restart', 'corosync'], byHand);
  };
  const write = async (conf: Uint8Array | null, key: Uint8Array | null) => {
    await replace(path.key, key, 0o400);
    await replace(path.conf, conf, 0o644);
  };
  try {
    await write(encodeConf(next.conf.text), next.key);
    await runTool(['corosync', '-t', '-c', path.conf], 'correct corosync.conf on the node that made this change');
    await load();
    const ring = await formed(isMember ? { ...next, with: [] } : next, ended);
    if (!isMember) await systemctl(['enable', 'corosync'], byHand);
    return ring;
  } catch (error) {
    await write(before.conf, before.key);
    // The first error is more informative than a second one.
    await (wasRunning ? load() : systemctl(['stop', 'corosync'], byHand)).catch(() => undefined);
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
          ? 'is not using its new configuration'
          : `cannot reach ${list(missing.map(({ name }) => name))}`;
      const message = `corosync ${what} after ${formationMs / 1_000} s, so the old files were restored: ${byHand}`;
      throw new HoldfastError('HF_COROSYNC', message);
    }
    await sleep(pollMs);
  }
}

/** Returns whether the local corosync uses the configuration, and is in a ring with the required nodes. */
export function isFormed({ versions, selfId }: Ring, { conf, with: others }: Installation): boolean {
  return versions.get(selfId) === conf.version && others.every((id) => versions.has(id));
}

function interrupted(): HoldfastError {
  return new HoldfastError('HF_CONFLICT', 'interrupted, and nothing was changed: run the command again');
}

// ---- this node's addresses ----

/** Returns the node whose first address is local, or undefined. */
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
    throw new HoldfastError('HF_COROSYNC', `cannot resolve ${first}, which corosync.conf lists: add it to /etc/hosts`);
  });
  return found.address;
}

const hearMs = 30_000;

/**
 * Waits for packets from the given nodes on the local corosync port, so corosync must not be running here yet. They
 * start sending as soon as this node is in their node list. If only some of them knew it, the ring could not form, and
 * corosync would stop delivering messages in the whole cluster.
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
      const message = `UDP port ${conf.port} of ${address} cannot be used (${code}): stop corosync, or whatever else is using the port`;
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
  const remedy = `open UDP port ${conf.port}, and run 'holdfast cluster join' with this token there first; if a node is down, run 'holdfast cluster add' again for a new token`;
  const message = `no packets arrive from ${list([...silent.values()])}, so this node has not joined: ${remedy}`;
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

/** Encodes everything that another node needs, including the key, as one word. */
export function encodeToken({ conf, key, with: others }: Installation): string {
  // Format 1 has no number.
  const content = { conf: conf.text, key: key && Buffer.from(key).toString('base64'), with: others };
  return prefix + deflateSync(JSON.stringify(content), { level: 9 }).toString('base64url');
}

/** @throws HF_ARGUMENT, HF_COROSYNC */
export function decodeToken(typed: string): Installation {
  // A terminal may have wrapped the line.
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
    const message = "the token is incomplete: copy everything that 'holdfast cluster' printed";
    throw new HoldfastError('HF_ARGUMENT', message);
  }
}
