import type { OutageName } from '../../src/sim/fuzz/outages.js';

/** A bug to plant in the source. */
export interface Bug extends Change {
  /** What is wrong with the source once the bug is in it. */
  readonly flaw: string;
  /** Two parts of the source may prevent the same harm. Then a bug shows only if both are wrong. */
  readonly also?: Change;
  /**
   * It shows so rarely that every seed of the hunt needs this feature, this outage, or a storm of faults in a plain
   * cluster. After `with` comes a word that one of the faults has to contain.
   */
  readonly needs?:
    | 'fence-devices'
    | 'supplies'
    | 'drbd'
    | 'two-nodes'
    | 'storms'
    | 'stack'
    | 'busy'
    | 'large'
    | OutageName
    | `${'storms' | 'supplies' | 'two-nodes'} with ${string}`;
}

export interface Change {
  readonly file: string;
  /** Occurs exactly once in the file. */
  readonly code: string;
  readonly replacement: string;
}

/** Where the code to replace begins. Throws unless it occurs in the text exactly once. */
export function offsetOf({ file, code }: Change, text: string): number {
  const parts = text.split(code);
  if (parts.length !== 2)
    throw new Error(`${file} has this code ${parts.length - 1} times instead of once: ${code.trim()}`);
  return text.indexOf(code);
}

/** The text of the changed file. */
export function plant(change: Change, text: string): string {
  const offset = offsetOf(change, text);
  return text.slice(0, offset) + change.replacement + text.slice(offset + change.code.length);
}
