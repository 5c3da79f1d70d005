/** The incidents of one simulated node. Its file survives restarts, its memory does not. */

import { type BookOptions, IncidentBook } from '../../incidents/book.js';
import type { SimNodeOptions } from './options.js';

export class SimIncidents {
  readonly lines: string[] = [];
  #book: IncidentBook | null = null;
  readonly #ownResets: BookOptions['ownResets'];

  constructor(ownResets: BookOptions['ownResets'] = () => []) {
    this.#ownResets = ownResets;
  }

  readonly open: NonNullable<SimNodeOptions['incidents']> = (clock) => {
    const store = {
      load: async () => this.lines,
      append: async (lines: readonly string[]) => void this.lines.push(...lines),
      replace: async (lines: readonly string[]) => void this.lines.splice(0, this.lines.length, ...lines),
    };
    const log = {
      warn: (_detail: object, text: string) => {
        throw new Error(text);
      },
    };
    this.#book = new IncidentBook({ store, clock, log, ownResets: this.#ownResets }, [...this.lines]);
    return this.#book;
  };

  /** That of its last agent; null if none has started yet. */
  get lastBook(): IncidentBook | null {
    return this.#book;
  }
}
