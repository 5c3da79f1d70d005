/** Injects the faults of a plan: most by the clock, some within milliseconds of a step of the protocol or a mark. */

import type { Message } from '../../core/protocol/messages.js';
import type { Fault, TimedFault } from '../faults.js';
import type { World } from '../world/world.js';

export class Triggers {
  readonly #world: World;
  readonly #inject: (fault: Fault) => void;
  #armed: TimedFault[] = [];
  #isOver = false;

  constructor(world: World, faults: readonly TimedFault[], inject: (fault: Fault) => void) {
    this.#world = world;
    this.#inject = inject;
    for (const timed of faults) {
      world.at(timed.atMs, () => (timed.trigger === undefined ? inject(timed.fault) : this.#armed.push(timed)));
    }
  }

  noteMessage(message: Message): void {
    if (this.#armed.length === 0) return;
    if (message.type === 'start-view') this.noteStep(message.type);
    for (const { command } of message.type === 'append' ? message.entries : [])
      this.noteStep(command.type === 'service-state' && command.state === 'started' ? 'assignment' : command.type);
  }

  /** @param step a `ProtocolStep` or a `Mark`; anything else triggers nothing */
  noteStep(step: string): void {
    if (this.#armed.length === 0) return;
    const due = this.#armed.filter(({ trigger }) => trigger?.step === step);
    this.#armed = this.#armed.filter((timed) => !due.includes(timed));
    for (const { fault, trigger } of due) {
      this.#world.after(trigger?.delayMs ?? 0, () => this.#isOver || this.#inject(fault));
    }
  }

  disarm(): void {
    this.#isOver = true;
  }
}
