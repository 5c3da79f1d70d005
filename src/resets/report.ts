/** A reset of this node, as it is stored on disk and as GET /v1/resets returns it. */

import { z } from 'zod';
import type { Problem } from '../core/problem.js';
import { problem } from '../core/problem.js';
import { localTime } from '../host/os/local-time.js';

export const resetLimits = {
  /** Resets kept in the history. */
  resets: 50,
  /** Lines kept of the log of the boot that ended. */
  logLines: 20,
  /** Characters kept of any text that comes from a log or another program. */
  textCharacters: 300,
} as const;

/** Wall-clock milliseconds that a Date can hold. */
export const instantSchema = z.int().min(0).max(8.64e15);

const causeSchema = z.enum([
  /** The lease expired, so the agent reset the node. Check corosync and the network. */
  'self-fenced',
  /** The watchdog was no longer petted although the lease was valid. Check the agent, the kernel and the device. */
  'watchdog-fired',
  'kernel-panic',
  /** A clean reboot or power-off. */
  'shutdown',
  /** `holdfast watchdog validate` reset the node on purpose. */
  'validation',
  /** This node's fence devices powered it off, because the other nodes had lost it. */
  'switched-off',
  /** No trace of the cause was left, as after a power failure. */
  'unknown',
]);

export type ResetCause = z.infer<typeof causeSchema>;

const logLineSchema = z.object({ atMs: instantSchema, text: z.string() }).readonly();

export type LogLine = z.infer<typeof logLineSchema>;

const evidenceSchema = z
  .object({ source: z.enum(['agent', 'watchdog', 'kernel', 'journal', 'peers']), text: z.string() })
  .readonly();

/** What one source says about a reset, for operators. */
export type Evidence = z.infer<typeof evidenceSchema>;

export const resetSchema = z
  .object({
    cause: causeSchema,
    /** The cause as a clause, with its details. */
    summary: z.string(),
    /** A shorter clause for its incident, such as why the node fenced itself. Released versions stored only the summary. */
    reason: z.exactOptional(z.string()),
    /** The other nodes have heard that boot run resources after they had declared it fenced. */
    hasOutlivedFencing: z.exactOptional(z.literal(true)),
    evidence: z.array(evidenceSchema).readonly(),
    /** End of the log of the boot that ended. */
    lastLines: z.array(logLineSchema).readonly(),
    /** Id of the boot that ended, or only the kernel's part of it (boot-id.ts); null if it is not known. */
    endedBootId: z.string().nullable(),
    /** Id of the boot in which the reset was examined. */
    bootId: z.string(),
    /** Newest sign of life from the boot that ended; null if there is none. */
    lastSeenMs: instantSchema.nullable(),
    /** Start of the kernel in the boot `bootId`. */
    bootedMs: instantSchema,
    acknowledgedMs: instantSchema.nullable(),
    /** The incident about it, while that is not acknowledged. It is not stored. */
    incidentId: z.exactOptional(z.string()),
  })
  .readonly();

export type ResetReport = z.infer<typeof resetSchema>;

export interface ResetsReport {
  /** Newest first. */
  readonly resets: readonly ResetReport[];
  /** One sentence if earlier resets are lost or new ones cannot be stored, otherwise null. */
  readonly problem: string | null;
  /** The agent is still reading the logs of the last boot, so the newest reset may be missing. */
  readonly examining: boolean;
}

/** Whether the reset was intended, and so needs no investigation. */
export function isIntended({ cause }: ResetReport): boolean {
  return cause === 'shutdown' || cause === 'validation';
}

/** Status warnings for the unacknowledged resets, newest first. */
export function resetWarnings(resets: readonly ResetReport[]): readonly (Problem & { readonly incidentId?: string })[] {
  const [newest, ...earlier] = resets;
  if (newest === undefined) return [];
  const when = newest.lastSeenMs === null ? '' : ` after ${localTime(newest.lastSeenMs)}`;
  const more = earlier.length === 0 ? '' : ` (and ${earlier.length} more before that)`;
  const fault = `this node was reset${when}${more}: ${newest.summary}`;
  const incidentId = resets.every((each) => each.incidentId !== undefined) ? newest.incidentId : undefined;
  const command = incidentId === undefined ? 'why' : 'incidents';
  const remedy = `'holdfast why' shows the evidence, and 'holdfast ${command} --ack' dismisses this warning`;
  return [{ ...problem(fault, remedy), ...(incidentId === undefined ? {} : { incidentId }) }];
}

/** Makes foreign text safe to store and print: one line of bounded length without control characters. */
export function oneLine(text: string): string {
  const clean = text.replace(/\p{C}+/gu, ' ').trim();
  return clean.length <= resetLimits.textCharacters ? clean : `${clean.slice(0, resetLimits.textCharacters - 3)}...`;
}
