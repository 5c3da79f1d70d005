/** Reads the manual, and updates the parts that come from the program. */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import type { Test } from 'tap';

const folder = new URL('../../../src/man/', import.meta.url);

/**
 * Checks that `update` changes no page. `npm run manual` writes its result into the pages instead.
 * @param essence what has to be equal
 */
export function checkPages(
  t: Test,
  update: (text: string, file: string) => string,
  essence = (text: string): string => text,
): void {
  for (const file of readdirSync(folder)) {
    const text = readFileSync(new URL(file, folder), 'utf8');
    const wanted = update(text, file);
    if (process.env.TAP_SNAPSHOT !== '1')
      t.equal(essence(text), essence(wanted), `${file} is current; if not, run 'npm run manual'`);
    else if (wanted !== text) writeFileSync(new URL(file, folder), wanted);
  }
}

/** Fills each part that `pattern` finds. Its groups are the opening, the part's name, and the closing. */
export function fill(
  t: Test,
  pattern: RegExp,
  parts: Readonly<Record<string, string>>,
  essence?: (text: string) => string,
): void {
  const shown = new Set<string>();
  const filled = (_: string, opening: string, name: string, closing: string): string => {
    shown.add(name);
    return `${opening}${parts[name] ?? ''}${closing}`;
  };
  checkPages(t, (text) => text.replace(pattern, filled), essence);
  t.same([...shown].sort(), Object.keys(parts).sort(), 'the manual has each part, and no other');
}
