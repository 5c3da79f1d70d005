/** What an agent tells the next one of the same boot. */

import type { LocalNode } from '../core/node/local-node.js';
import type { SuccessorNote } from '../ports/successor-note.js';

export function takeNote(note: SuccessorNote | undefined, bootId: string) {
  const read = note?.read();
  const earlier = read?.bootId === bootId ? read : undefined;
  const { grants = [], wasIdle = false, awaitsReboot = false } = earlier ?? {};
  // This agent may start resources, and then crash without leaving a note of its own.
  if (earlier !== undefined && wasIdle) note?.write({ ...earlier, wasIdle: false });
  return { earlierGrantMs: new Map(grants), awaitedReboot: awaitsReboot, wasIdle };
}

export function leaveNote(note: SuccessorNote | undefined, { options, cluster }: LocalNode, wasIdle: boolean): void {
  const grants = new Map([...(options.earlierGrantMs ?? []), ...(cluster?.grants.lastGrantMs ?? [])]);
  const awaitsReboot = options.awaitedReboot === true || cluster?.fencedBoot.phase === 'awaiting-reboot';
  note?.write({ bootId: options.bootId, grants: [...grants], wasIdle, awaitsReboot });
}
