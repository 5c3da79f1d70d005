/** Compares the sample output in the manual with what the commands print. Read the text around a sample that has changed. */

import t from 'tap';
import { fill } from './pages.js';
import { samples } from './samples.js';

Object.assign(process.env, { TZ: 'UTC', NO_COLOR: '1' });

/** A sample is a block of text with a name after its language. */
const block = /(```text ([\w-]+)\n).*?(```)/gs;

/** Times and log indexes shift with any change to the simulator, and column widths with them. The names of nodes count. */
const wordsOf = (text: string): string => text.replace(/\b\d+\b/g, '#').replace(/ +/g, ' ');

t.test('the manual shows what the commands print', async (t) => fill(t, block, await samples(), wordsOf));
