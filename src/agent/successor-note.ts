/** What an agent tells the next one of the same boot. */

import { isDeepStrictEqual } from 'node:util';
import type { LocalNode } from '../core/node/local-node.js';
import { holdToPassOn } from '../core/node/quorum-device/succession.js';
import type { NoteContent, SuccessorNote } from '../ports/successor-note.js';

export class Succession {
  readonly #note: SuccessorNote | undefined;
  #content: NoteContent;

  constructor(note: SuccessorNote | undefined, bootId: string) {
    const earlier = note?.read();
    this.#note = note;
    this.#content = earlier?.bootId === bootId ? earlier : { bootId, grants: [] };
  }

  /** Returns what the previous agent has left. Call it once, first. */
  take() {
    const { grants, wasIdle = false, awaitsReboot = false, isRunning = false, hold } = this.#content;
    // This agent may start resources, and then crash without leaving a note of its own.
    this.#write({ ...this.#content, wasIdle: false, isRunning: true });
    return {
      earlierGrantMs: new Map(grants),
      awaitedReboot: awaitsReboot,
      wasIdle,
      hasCrashed: isRunning,
      ...(hold && { inheritedHold: hold }),
    };
  }

  /** Must be called after each step and before its effects: one of them may tell the others that the hold is given up. */
  followHold(node: LocalNode): void {
    const hold = holdToPassOn(node) ?? undefined;
    if (hold === this.#content.hold || isDeepStrictEqual(hold, this.#content.hold)) return;
    const { hold: _former, ...rest } = this.#content;
    this.#write({ ...rest, ...(hold && { hold }) });
  }

  leave({ options, cluster }: LocalNode, wasIdle: boolean): void {
    const grants = new Map([...(options.earlierGrantMs ?? []), ...(cluster?.grants.lastGrantMs ?? [])]);
    const awaitsReboot = options.awaitedReboot === true || cluster?.fencedBoot.phase === 'awaiting-reboot';
    this.#write({ ...this.#content, grants: [...grants], wasIdle, awaitsReboot, isRunning: false });
  }

  #write(content: NoteContent): void {
    this.#content = content;
    this.#note?.write(content);
  }
}
