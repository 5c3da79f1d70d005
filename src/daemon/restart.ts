/** Replaces an agent that cannot continue. The resources keep running, and its supervisor starts the next one. */

import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { z } from 'zod';
import type { Agent } from '../agent/agent.js';
import type { SuccessorNote } from '../ports/successor-note.js';

/** The agent waits this long for corosync, and then for the watchdog. The keeper pets it meanwhile. */
const stepMs = 2_000;

const noteIn = (runtimeDirectory: string): string => join(runtimeDirectory, 'last-failure');

/** Never rejects, whatever state the agent is in. */
export async function handOverAfterFailure(agent: Agent): Promise<void> {
  await Promise.race([agent.stop(), sleep(stepMs)]).catch(() => undefined);
  await Promise.race([agent.handOver(), sleep(stepMs)]).catch(() => undefined);
}

/** Leaves the reason to the next agent, which reports it. The directory is in memory, so no disk can delay this. */
export function noteFailure(runtimeDirectory: string, reason: string): void {
  try {
    writeFileSync(noteIn(runtimeDirectory), reason, { mode: 0o600 });
  } catch {
    // The journal has it too.
  }
}

/**
 * Reports why the previous agent has failed, and from now on the exceptions that nothing catches. Those cannot have
 * interrupted the core, since `dispatch` catches its own.
 */
export function reportBugs(agent: Agent, runtimeDirectory: string): void {
  process.on('uncaughtException', (error) => agent.noteBug('background', '', error));
  try {
    const reason = readFileSync(noteIn(runtimeDirectory), 'utf8');
    rmSync(noteIn(runtimeDirectory));
    agent.noteBug('agent', '', reason);
  } catch {
    // It has not failed.
  }
}

const noteSchema = z.object({
  bootId: z.string(),
  grants: z.array(z.tuple([z.int(), z.int()])),
  wasIdle: z.exactOptional(z.boolean()),
  isRunning: z.exactOptional(z.boolean()),
  awaitsReboot: z.exactOptional(z.boolean()),
  hold: z.exactOptional(
    z.object({
      provedMs: z.int(),
      unbrokenEpoch: z.int(),
      confirmed: z.array(z.tuple([z.int(), z.int()])),
      connectionId: z.exactOptional(z.string().nullable()),
    }),
  ),
});

export function successorNoteIn(runtimeDirectory: string): SuccessorNote {
  const path = join(runtimeDirectory, 'last-grants');
  return {
    read() {
      try {
        return noteSchema.parse(JSON.parse(readFileSync(path, 'utf8')));
      } catch {
        return null;
      }
    },
    write(content) {
      try {
        writeFileSync(path, JSON.stringify(content), { mode: 0o600 });
      } catch {
        // The next agent grants less.
      }
    },
  };
}
