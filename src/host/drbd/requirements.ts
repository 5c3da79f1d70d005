/** The settings without which DRBD can lose acknowledged writes in a failover. */

import { type Problem, problem } from '../../core/problem.js';
import { list } from '../../core/text.js';
import { type Section, settingOf } from './config.js';

/** Where the package installs src/package/drbd-fence-peer. */
export const fencePeerHandler = '/usr/lib/holdfast/drbd-fence-peer';

interface Requirement {
  readonly group: string;
  readonly name: string;
  /** The first one is recommended. Empty: the option must be absent. */
  readonly values: readonly string[];
  readonly default?: string;
  /** Only drbdadm knows it, and the kernel does not. */
  readonly isOfFile?: true;
}

const synchronous: Requirement = { group: 'net', name: 'protocol', values: ['C'], default: 'C' };
const neverAtBoot: Requirement = { group: 'startup', name: 'become-primary-on', values: [], isOfFile: true };

/** Holdfast promotes DRBD 8.4. With `resource-only`, a primary would keep writing while the handler waits. */
const ofVersion8: readonly Requirement[] = [
  synchronous,
  { group: 'net', name: 'allow-two-primaries', values: ['no'], default: 'no' },
  { group: 'disk', name: 'fencing', values: ['resource-and-stonith'] },
  { group: 'handlers', name: 'fence-peer', values: [fencePeerHandler], isOfFile: true },
  neverAtBoot,
];

/** DRBD 9 promotes itself when its device is opened, and only its quorum keeps a stale replica from that. */
const ofVersion9: readonly Requirement[] = [
  synchronous,
  { group: 'options', name: 'auto-promote', values: ['yes'], default: 'yes' },
  { group: 'options', name: 'quorum', values: ['majority', 'all'] },
  neverAtBoot,
];

/** For each volume, the sections in which its options may stand, the innermost first. */
export type Scopes = readonly (readonly (Section | undefined)[])[];

/** @param running empty if the resource is not up */
export function flawOf(name: string, isVersion9: boolean, written: Scopes, running: Scopes): Problem | null {
  const all = isVersion9 ? ofVersion9 : ofVersion8;
  const unmetIn = (scopes: Scopes, rows: readonly Requirement[]): Requirement[] =>
    rows.filter((row) => scopes.some((each) => !isMet(row, settingOf(each, row.group, row.name) ?? row.default)));
  const adjust = `run 'drbdadm adjust ${name}'`;
  const unmet = unmetIn(written, all);
  if (unmet.length > 0) {
    const remedy = `in its file on every node, ${edits(unmet)}, then ${adjust}`;
    return problem(`the DRBD resource ${name} could lose data in a failover`, remedy);
  }
  const pending = unmetIn(
    running,
    all.filter(({ isOfFile }) => !isOfFile),
  );
  if (pending.length === 0) return null;
  return problem(
    `the DRBD resource ${name} does not use its configured ${list(pending.map((row) => row.name))}`,
    adjust,
  );
}

function isMet({ values }: Requirement, value: string | undefined): boolean {
  return value === undefined ? values.length === 0 : values.includes(value);
}

function edits(unmet: readonly Requirement[]): string {
  const lines = unmet.flatMap(({ group, name, values: [value] }) =>
    value === undefined ? [] : `${group} { ${name} ${value.startsWith('/') ? `"${value}"` : value}; }`,
  );
  const removed = unmet.flatMap(({ name, values }) => (values.length === 0 ? `remove ${name}` : []));
  return [...(lines.length === 0 ? [] : [`set '${lines.join(' ')}'`]), ...removed].join(' and ');
}
