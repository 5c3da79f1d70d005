/**
 * Reads the state of the local corosync from its tools. Callers restart a corosync that is not running, so only a failure to
 * connect counts as that. `scripts/record-corosync` records the output for the tests.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { HoldfastError } from '../../core/errors.js';
import { endOfTool } from './service.js';

/** The ring as the local corosync sees it. */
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

/** Corosync may start or stop between two tools. */
const attempts = 4;
const pauseMs = 250;

/** Returns null if corosync is not running. @throws HF_COROSYNC if it does not answer, or its answer is not understood */
export async function readRing(): Promise<Ring | null> {
  for (let attempt = 1; ; attempt++, await sleep(pauseMs)) {
    const ring = await askTools();
    if (typeof ring !== 'string') return ring;
    if (attempt === attempts)
      throw new HoldfastError('HF_COROSYNC', `the state of corosync is unknown, because ${ring}: ${byHand}`);
  }
}

export const byHand = "see 'systemctl status corosync'";

/** Returns a clause if there is no usable answer. */
async function askTools(): Promise<Ring | null | string> {
  const keys = new Map<string, string>();
  for (const map of ['icmap', 'stats']) {
    const command = ['corosync-cmapctl', '-m', map];
    const end = await endOfTool(command, byHand, [0, 1]);
    // The exit status is the same for every error, and this code is that of a failed connection.
    if (end.status === 1 && /\bCS_ERR_LIBRARY\b/.test(end.stderr) && keys.size === 0) return null;
    const found = end.status === 0 ? [...end.stdout.matchAll(/^(\S+) \(\w+\) = (.*)$/gm)] : [];
    if (found.length === 0) return whyUnusable(command, end);
    for (const [, key = '', value = ''] of found) keys.set(key, value);
  }
  // It exits with 2 if there is no quorum.
  const command = ['corosync-quorumtool', '-s'];
  const end = await endOfTool(command, byHand, [0, 1, 2]);
  const quorum = end.status === 1 ? null : quorumIn(end.stdout);
  if (quorum === null) return whyUnusable(command, end);
  const versions = versionsIn(keys);
  const isUnderstood = versions.has(quorum.selfId) && [...versions.values()].every(Number.isInteger);
  return isUnderstood
    ? { ...quorum, versions, links: linksIn(keys, quorum.selfId) }
    : "the members that 'corosync-cmapctl' lists are not understood";
}

function whyUnusable(command: readonly string[], { status, stderr }: { status: number; stderr: string }): string {
  const what = `'${command.join(' ')}'`;
  return status === 1 ? `${what} failed (${stderr.trim().slice(-1_024)})` : `the output of ${what} is not understood`;
}

function quorumIn(output: string): Omit<Ring, 'versions' | 'links'> | null {
  const numberOf = (name: string): number => Number(new RegExp(`^${name}: +(\\d+)\\s`, 'm').exec(output)?.[1]);
  const numbers = {
    votes: numberOf('Total votes'),
    expectedVotes: numberOf('Expected votes'),
    quorumVotes: numberOf('Quorum'),
    selfId: numberOf('Node ID'),
  };
  const [, quorate] = /^Quorate: +(Yes|No)$/m.exec(output) ?? [];
  if (quorate === undefined || !Object.values(numbers).every(Number.isInteger)) return null;
  return { quorate: quorate === 'Yes', ...numbers };
}

function versionsIn(keys: ReadonlyMap<string, string>): Map<number, number> {
  const versions = new Map<number, number>();
  for (const [key, value] of keys) {
    const [, member] = /^runtime\.members\.(\d+)\.status$/.exec(key) ?? [];
    if (member !== undefined && value === 'joined')
      versions.set(Number(member), Number(keys.get(`runtime.members.${member}.config_version`)));
  }
  return versions;
}

/** Empty for a transport other than knet. */
function linksIn(keys: ReadonlyMap<string, string>, selfId: number): Map<number, boolean[]> {
  const links = new Map<number, boolean[]>();
  for (const [key, value] of keys) {
    const [, node, link] = /^stats\.knet\.node(\d+)\.link(\d+)\.connected$/.exec(key) ?? [];
    if (node === undefined || Number(node) === selfId || keys.get(key.replace('connected', 'enabled')) === '0')
      continue;
    const states = links.get(Number(node)) ?? [];
    states[Number(link)] = value === '1';
    links.set(Number(node), states);
  }
  return links;
}
