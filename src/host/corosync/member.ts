/** What one member of a cluster does for a change of all nodes' files: it reports its state, and installs files. */

import { lookup } from 'node:dns/promises';
import { hostname, networkInterfaces } from 'node:os';
import * as z from 'zod';
import { HoldfastError } from '../../core/errors.js';
import { readRing } from './ring.js';
import { encodeToken, type Installation, readClusterFiles, writeClusterFiles } from './setup.js';

/** It travels between nodes that may run different releases, so unknown fields are ignored. */
export const memberState = z.object({
  /** Its corosync.conf and key, as a token. */
  files: z.string(),
  hostname: z.string(),
  addresses: z.array(z.string()),
  /** The names that it was asked about, and cannot resolve. */
  unresolved: z.array(z.string()),
  /** Those that resolve to one of its addresses. */
  ownNames: z.array(z.string()).default([]),
  /** Null if corosync is not running. */
  ring: z
    .object({
      selfId: z.number(),
      /** Node ids with the version of the configuration that each uses. */
      versions: z.array(z.tuple([z.number(), z.number()])),
      /** The links on which it reaches all other members of the ring. */
      links: z.array(z.number()),
    })
    .nullable(),
});
export type MemberState = z.output<typeof memberState>;

function notInCluster(): HoldfastError {
  return new HoldfastError('HF_NOT_FOUND', "this host is not in a cluster: run 'holdfast cluster join' with a token");
}

export async function inspectMember(names: readonly string[]): Promise<MemberState> {
  const { conf, key } = await readClusterFiles();
  if (conf === null) throw notInCluster();
  const ring = await readRing();
  const others = [...(ring?.versions.keys() ?? [])].filter((nodeId) => nodeId !== ring?.selfId);
  const works = (link: number): boolean => others.every((nodeId) => ring?.links.get(nodeId)?.[link] === true);
  const addresses = Object.values(networkInterfaces()).flatMap((all) => (all ?? []).map(({ address }) => address));
  const found = await Promise.all(names.map((name) => lookup(name, { all: true }).catch(() => [])));
  return {
    files: encodeToken({ conf, key, with: [] }),
    hostname: hostname(),
    addresses,
    unresolved: names.filter((_, at) => found[at]?.length === 0),
    ownNames: names.filter((_, at) => found[at]?.some(({ address }) => addresses.includes(address))),
    ring: ring && { selfId: ring.selfId, versions: [...ring.versions], links: [0, 1, 2, 3, 4, 5, 6, 7].filter(works) },
  };
}

/** Corosync uses the files after its next reload. @throws HF_NOT_FOUND, HF_EXISTS, HF_COROSYNC, HF_STORE */
export async function installFiles(next: Installation): Promise<void> {
  const { conf } = await readClusterFiles();
  if (conf === null) throw notInCluster();
  if (conf.clusterName !== next.conf.clusterName)
    throw new HoldfastError(
      'HF_EXISTS',
      `this host belongs to another cluster, ${conf.clusterName}: check its address`,
    );
  await writeClusterFiles(next);
}
