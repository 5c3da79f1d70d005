/** Reads corosync's configuration, and queries its tools about this node. This works without the agent. */

import { dirname, join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import type { Problem } from '../../core/problem.js';
import { type CorosyncConf, parseConf } from '../../host/corosync/conf.js';
import { readPart } from '../../host/os/files.js';
import { runProgram } from '../../host/os/programs.js';

export interface CorosyncFacts {
  /** Null if corosync.conf is missing or invalid. */
  readonly corosyncConf: CorosyncConf | null;
  /** Why corosync would not start again; null if corosync.conf is valid or missing. */
  readonly confProblem: Problem | null;
  /** The output of `corosync-cfgtool -n`; null if corosync does not answer. */
  readonly neighbours: string | null;
}

/** Enough for the nodes and links of the largest cluster. */
const maxOutputBytes = 262_144;

export async function readCorosyncConf() {
  // Corosync itself uses this variable.
  const confPath = process.env.COROSYNC_MAIN_CONFIG_FILE ?? '/etc/corosync/corosync.conf';
  const found = await readPart(confPath, 'head', maxOutputBytes).then(
    ({ text }) => corosyncConfiguration(text),
    () => ({ corosyncConf: null, confProblem: null }),
  );
  return { ...found, confPath };
}

export async function corosyncFacts(): Promise<
  CorosyncFacts & { readonly confPath: string; readonly keyPath: string }
> {
  const { corosyncConf, confProblem, confPath } = await readCorosyncConf();
  const keyPath = corosyncConf?.keyFile ?? join(dirname(confPath), 'authkey');
  return { corosyncConf, confProblem, neighbours: await outputOf('corosync-cfgtool', '-n'), confPath, keyPath };
}

function corosyncConfiguration(text: string): Pick<CorosyncFacts, 'corosyncConf' | 'confProblem'> {
  try {
    return { corosyncConf: parseConf(text), confProblem: null };
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    return { corosyncConf: null, confProblem: error.problem };
  }
}

/**
 * Reads the output of `corosync-cfgtool -n`, which lists only reachable nodes. So a broken link is down while another one
 * works. Returns null if a line is not understood.
 */
export function parseNeighbours(output: string): { readonly reachable: number; readonly broken: string[] } | null {
  const [first = '', ...lines] = output.split('\n').filter((line) => line.trim() !== '');
  if (!/^Local node ID \d+, transport \w+$/.test(first)) return null;
  const links = lines.filter((line) => !/^nodeid: \d+ reachable\b/.test(line));
  const broken: string[] = [];
  for (const line of links) {
    const [, ends, state] = /^\s*LINK: \d \w* \((\S+)\) (enabled connected|enabled|disabled)\b/.exec(line) ?? [];
    if (ends === undefined) return null;
    if (state === 'enabled') broken.push(ends.includes('->') ? `from ${ends.replace('->', ' to ')}` : `to ${ends}`);
  }
  return { reachable: lines.length - links.length, broken };
}

/** Returns the addresses of all links, of this node and of others. */
export function linkAddresses({ corosyncConf, neighbours }: CorosyncFacts): string[] {
  // The configuration may have host names instead.
  const present = [...(neighbours ?? '').matchAll(/\((\S+)->/g)].map(([, own = '']) => own);
  return [...new Set([...present, ...(corosyncConf?.nodes ?? []).flatMap(({ addresses }) => addresses)])];
}

/** Returns a program's output; null if it fails, is missing, or times out. */
export async function outputOf(file: string, ...args: readonly string[]): Promise<string | null> {
  const { failure, stdout } = await runProgram({ file, args, timeoutMs: 15_000, keepBytes: maxOutputBytes });
  return failure === null ? stdout.trim() : null;
}
