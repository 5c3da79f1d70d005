/** A bug to plant in the product. */
export interface Bug extends Change {
  /** What is wrong with the source once the bug is in it. */
  readonly flaw: string;
  /** Two parts of the source may prevent the same harm. Then a bug shows only if both are wrong. */
  readonly also?: Change;
}

export interface Change {
  readonly file: string;
  /** Occurs exactly once in the file, inside a function, so that it can be switched at run time. */
  readonly code: string;
  readonly replacement: string;
}

export function changesOf(bug: Omit<Bug, 'flaw'>): Change[] {
  return bug.also === undefined ? [bug] : [bug, bug.also];
}

/** Where the code to replace begins. Throws unless it occurs in the text exactly once. */
export function offsetOf({ file, code }: Change, text: string): number {
  const parts = text.split(code);
  if (parts.length !== 2)
    throw new Error(`${file} has this code ${parts.length - 1} times instead of once: ${code.trim()}`);
  return text.indexOf(code);
}
