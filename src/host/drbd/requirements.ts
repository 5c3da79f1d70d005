/** The settings that DRBD needs if Holdfast is to keep its promises. See `flaw` and `hazard` in ports/drbd.ts. */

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

const synchronous: Requirement = { group: 'net', name: 'protocol', values: ['C', 'c'], default: 'C' };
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

/**
 * With any other policy, DRBD resolves a split brain by overwriting a replica, which may be the one that an operator has
 * accepted.
 */
const keepsBothReplicas = ['after-sb-0pri', 'after-sb-1pri', 'after-sb-2pri', 'rr-conflict'].map(
  (name): Requirement => ({ group: 'net', name, values: ['disconnect'], default: 'disconnect' }),
);

/**
 * After this time drbdadm kills the handler, and DRBD never calls it again. The dump leaves out the value 600, and prints the
 * 0 that applies if the file has none.
 */
const waitsForHandler: Requirement = {
  group: 'global',
  name: 'cmd-timeout-long',
  values: ['0'],
  default: '600',
  isOfFile: true,
};

/** For each volume, the sections in which its options may stand, the innermost first. */
export interface Scopes {
  readonly written: readonly (readonly (Section | undefined)[])[];
  /** Empty if the resource is not up. */
  readonly running: readonly (readonly (Section | undefined)[])[];
}

export function flawOf(name: string, isVersion9: boolean, scopes: Scopes): Problem | null {
  return breachOf(name, isVersion9 ? ofVersion9 : ofVersion8, scopes, 'could lose data in a failover');
}

/** @param hosts its sections `on` and `floating` */
export function hazardOf(name: string, isVersion9: boolean, scopes: Scopes, hosts: readonly Section[]): Problem | null {
  const resource = `the DRBD resource ${name}`;
  if (isVersion9) {
    const harm = 'loses its quorum when any node fails';
    if (hosts.length < 3) return problem(`${resource} ${harm}`, 'add a third, diskless DRBD node');
    return breachOf(name, [{ group: 'options', name: 'quorum', values: ['majority'] }], scopes, harm);
  }
  if (hosts.some(({ words: [kind] }) => kind === 'floating')) {
    const cause = `${resource} is floating, so drbdadm ignores it while its address is down`;
    return problem(cause, "name its hosts with 'on' in its file on every node");
  }
  return (
    breachOf(name, keepsBothReplicas, scopes, 'could overwrite a replica after a split brain') ??
    breachOf(name, [waitsForHandler], scopes, 'could stay frozen after a long loss of quorum')
  );
}

/** @param harm what follows, as a predicate */
function breachOf(
  name: string,
  all: readonly Requirement[],
  { written, running }: Scopes,
  harm: string,
): Problem | null {
  const unmetIn = (scopes: Scopes['written'], rows: readonly Requirement[]): Requirement[] =>
    rows.filter((row) => scopes.some((each) => !isMet(row, settingOf(each, row.group, row.name) ?? row.default)));
  const adjust = `run 'drbdadm adjust ${name}'`;
  const unmet = unmetIn(written, all);
  if (unmet.length > 0) {
    const file = unmet.includes(waitsForHandler) ? 'global_common.conf' : 'its file';
    return problem(`the DRBD resource ${name} ${harm}`, `in ${file} on every node, ${edits(unmet)}, then ${adjust}`);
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
