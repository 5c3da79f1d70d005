/** The settings that DRBD needs if Holdfast is to keep its promises. See `flaw` and `hazard` in ports/drbd.ts. */

import { type Problem, problem } from '../../core/problem.js';
import { list } from '../../core/text.js';
import { optionOf, type Section, settingOf, volumesOf } from './config.js';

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
  neverAtBoot,
];

/** DRBD 9 has at most this many nodes. */
const mostNodes = 32;

/** Only the hosts with a disk vote, and a number has to be more than half of them. @param most the highest that will do */
function quorumOf(disks: number, most: number, ...words: readonly string[]): Requirement {
  const numbers = Array.from({ length: most }, (_, at) => at + 1).filter((number) => 2 * number > disks);
  return { group: 'options', name: 'quorum', values: [...words, ...numbers.map(String)] };
}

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

/** The DRBD resource that is judged. */
export interface Subject {
  readonly name: string;
  readonly isVersion9: boolean;
  readonly isOfLinstor: boolean;
  readonly scopes: Scopes;
  /** Its sections `on` and `floating`. */
  readonly hosts: readonly Section[];
}

export function flawOf(subject: Subject): Problem | null {
  const quorum = quorumOf(Math.max(...diskCountsOf(subject)), mostNodes, 'majority', 'all');
  return breachOf(subject, subject.isVersion9 ? [...ofVersion9, quorum] : ofVersion8, 'could lose data in a failover');
}

/** For each volume, the number of hosts that have a disk. */
function diskCountsOf({ hosts }: Subject): number[] {
  const volumes = hosts.flatMap(volumesOf);
  const diskless = volumes.filter((volume) => optionOf(volume, 'disk')?.[0] === 'none');
  return volumes.map(({ words }) => hosts.length - diskless.filter((each) => each.words[1] === words[1]).length);
}

export function hazardOf(subject: Subject): Problem | null {
  const { name, isVersion9, isOfLinstor, hosts } = subject;
  const resource = `the DRBD resource ${name}`;
  if (isVersion9) {
    const harm = 'loses its quorum when any node fails';
    const disks = Math.min(...diskCountsOf(subject));
    const where = isOfLinstor ? ' in LINSTOR' : '';
    if (disks < 2) return problem(`${resource} has a disk on only one node`, `give a second node a disk${where}`);
    if (hosts.length < 3) return problem(`${resource} ${harm}`, `add a third, diskless DRBD node${where}`);
    // A diskless node breaks a tie, but does not make up for a number that a clean shutdown leaves unmet.
    return breachOf(subject, [quorumOf(disks, disks - 1, 'majority')], harm);
  }
  if (hosts.some(({ words: [kind] }) => kind === 'floating')) {
    const cause = `${resource} is floating, so drbdadm ignores it while its address is down`;
    return problem(cause, "name its hosts with 'on' in its file on every node");
  }
  return (
    breachOf(subject, keepsBothReplicas, 'could overwrite a replica after a split brain') ??
    breachOf(subject, [waitsForHandler], 'could stay frozen after a long loss of quorum')
  );
}

/** @param harm what follows, as a predicate */
function breachOf({ name, isOfLinstor, scopes }: Subject, all: readonly Requirement[], harm: string): Problem | null {
  const { written, running } = scopes;
  const unmetIn = (volumes: Scopes['written'], rows: readonly Requirement[]): Requirement[] =>
    rows.filter((row) => volumes.some((each) => !isMet(row, settingOf(each, row.group, row.name) ?? row.default)));
  const adjust = `run 'drbdadm adjust ${name}'`;
  const unmet = unmetIn(written, all);
  if (unmet.length > 0 && isOfLinstor && !unmet.some(({ isOfFile }) => isOfFile)) {
    const commands = unmet.map((row) => linstorCommand(name, row.group, row.name, row.values[0] ?? ''));
    return problem(`the DRBD resource ${name} ${harm}`, `run ${list(commands)}`);
  }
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

/** Returns the command that sets an option of `net` or `options`, in quotes. */
export function linstorCommand(resource: string, group: string, option: string, value: string): string {
  const key = `DrbdOptions/${group === 'net' ? 'Net' : 'Resource'}/${option}`;
  return `'linstor resource-definition set-property ${resource} ${key} ${value}'`;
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
