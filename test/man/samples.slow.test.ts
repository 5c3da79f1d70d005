/**
 * Compares the sample output in holdfast-troubleshooting(7) with what the commands print. With TAP_SNAPSHOT=1, it writes
 * their output into the page instead. Read the text around a sample that has changed.
 */

import { readFileSync, writeFileSync } from 'node:fs';
import t from 'tap';
import { samples } from './samples.js';

Object.assign(process.env, { TZ: 'UTC', NO_COLOR: '1' });

const page = new URL('../../../src/man/holdfast-troubleshooting.7.md', import.meta.url);
/** A sample is a block of text with a name after its language. */
const block = /(```text ([\w-]+)\n)(.*?)```/gs;

/** Times and log indexes shift with any change to the simulator, and column widths with them. The names of nodes count. */
const wordsOf = (text: string): string => text.replace(/\b\d+\b/g, '#').replace(/\s+/g, ' ');

t.test('holdfast-troubleshooting(7) shows what the commands print', async (t) => {
  const actual = await samples();
  if (process.env.TAP_SNAPSHOT === '1') {
    const text = readFileSync(page, 'utf8');
    writeFileSync(
      page,
      text.replace(block, (_, start, name) => `${start}${actual[name]}\`\`\``),
    );
  }
  const shown = [...readFileSync(page, 'utf8').matchAll(block)];
  t.same(shown.map(([, , name]) => name).sort(), Object.keys(actual).sort(), 'the page has each sample');
  for (const [, , name = '', text = ''] of shown) t.equal(wordsOf(text), wordsOf(actual[name] ?? ''), name);
});
