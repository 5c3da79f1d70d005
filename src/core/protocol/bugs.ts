/**
 * Contains exceptions, so that a bug stops only the work that it concerns and costs no lease. Heartbeats carry the
 * recent ones, so every status shows them.
 */

import { type Effect, notice } from './effects.js';
import type { BugReport } from './messages.js';

interface Containment {
  /** Completes "a bug in …". */
  readonly name: string;
  readonly consequence: string;
  /** Only a new agent repairs this part. It is started once this one has run for so long, which limits a restart loop. */
  readonly restartAfterMs?: number;
}

const containments = {
  manager: { name: 'the manager', consequence: 'the decisions concerned are skipped' },
  command: { name: 'the handling of a command', consequence: 'that command is refused' },
  entry: {
    name: 'applying a committed entry',
    consequence: 'it starts and stops nothing until its log is past that entry',
  },
  driver: { name: 'a resource driver', consequence: 'the operation is retried' },
  'fence-devices': { name: 'the use of fence devices', consequence: 'a failover may have to wait for the watchdog' },
  reporting: { name: 'monitoring or reporting', consequence: 'its reports may be incomplete' },
  lrm: {
    name: 'the local resource manager',
    consequence: 'its resources are not managed until the agent has restarted itself',
    restartAfterMs: 20_000,
  },
  background: { name: 'a background task', consequence: 'the agent restarts itself', restartAfterMs: 600_000 },
  core: {
    name: 'the core of the agent',
    consequence: 'it only renews leases until the agent has restarted itself',
    restartAfterMs: 60_000,
  },
  'lease-only': { name: 'a task beside the renewal of leases', consequence: 'that task is skipped' },
  agent: { name: 'the agent', consequence: 'it has restarted itself' },
} as const satisfies Record<string, Containment>;

export type BugPart = keyof typeof containments;

/** A newer agent may report a part that this one does not know. */
export function containmentOf(part: string): Containment {
  const known = Object.entries<Containment>(containments).find(([name]) => name === part);
  return known?.[1] ?? { name: part, consequence: 'that part may not work' };
}

/** Called where the work of a part begins. The simulator throws from it. */
export type Failpoint = (part: BugPart, subject: string) => void;

export interface Bugs {
  /** By part and subject, with the time of the last exception. */
  readonly recent: Map<string, { readonly report: BugReport; atMs: number }>;
  /** The parts that only a restart repairs, each with its exception. */
  readonly broken: Map<BugPart, BugReport>;
  /** Notices of exceptions in code that has no effects at hand. The next step returns them. */
  readonly notices: Effect[];
  readonly failpoint: Failpoint | undefined;
}

export const bugLimits = { reports: 64, perPart: 4, characters: 256, stackCharacters: 2_048 } as const;
/** A bug is reported for this long after its last exception. All skipped work is retried sooner. */
const reportedMs = 120_000;

export function newBugs(failpoint?: Failpoint): Bugs {
  return { recent: new Map(), broken: new Map(), notices: [], failpoint };
}

export interface BugContext {
  readonly bugs: Bugs;
  readonly nowMs: number;
  readonly effects: Effect[];
}

/** Returns false if `run` has thrown. The caller must not rely on anything that it may have left half done. */
export function contain<C extends BugContext>(
  context: C,
  part: BugPart,
  subject: string,
  run: (context: C) => void,
): boolean {
  try {
    context.bugs.failpoint?.(part, subject);
    run(context);
    return true;
  } catch (error) {
    noteBug(context, part, subject, error);
    return false;
  }
}

/** @param subject the resource, the command or the task concerned; empty for the whole part */
export function noteBug({ bugs, nowMs, effects }: BugContext, part: BugPart, subject: string, thrown: unknown): void {
  const error = thrown instanceof Error ? thrown : new Error(String(thrown));
  const report = { part, subject, message: error.message.slice(0, bugLimits.characters) };
  if (containmentOf(part).restartAfterMs !== undefined && !bugs.broken.has(part)) bugs.broken.set(part, report);
  const key = `${part} ${subject}`;
  const known = bugs.recent.get(key);
  if (known !== undefined) known.atMs = nowMs;
  // One bug may hit thousands of resources, and must neither flood the journal nor hide the bugs of other parts.
  if (
    known !== undefined ||
    [...bugs.recent.values()].filter((each) => each.report.part === part).length >= bugLimits.perPart
  )
    return;
  bugs.recent.set(key, { report, atMs: nowMs });
  const stack = (error.stack ?? '').slice(0, bugLimits.stackCharacters);
  notice(effects, 'cluster', 'error', describeBug('this node', report), { bug: part, exception: error.name, stack });
}

export function hasThrown({ recent }: Bugs, part: BugPart, subject: string): boolean {
  return recent.has(`${part} ${subject}`);
}

export function describeBug(nodeName: string, { part, subject, message }: BugReport): string {
  const { name, consequence } = containmentOf(part);
  return `${nodeName} has hit a bug in ${name} (${subject === '' ? '' : `${subject}: `}${message}), so ${consequence}`;
}

export function expireBugs({ recent }: Bugs, isLogHalted: boolean, nowMs: number): void {
  for (const [key, { report, atMs }] of recent)
    if (
      report.part === 'entry'
        ? !isLogHalted
        : nowMs - atMs > reportedMs && containmentOf(report.part).restartAfterMs === undefined
    )
      recent.delete(key);
}

export function reportsOfBugs({ recent }: Bugs): BugReport[] {
  return [...recent.values()].map(({ report }) => report);
}
