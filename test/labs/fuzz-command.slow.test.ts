/** `npm run fuzz` refuses what would cost plans or mislead, before it runs any. */

import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { root } from '../../scripts/labs/command.js';

const main = join(root, 'dist/scripts/labs/fuzz/main.js');

t.test('bad options are refused with their remedy', async (t) => {
  const missing = join(t.testdir(), 'missing');
  for (const [args, message] of [
    [['--from', missing, '--update'], /would replace the corpus .*: copy them to test\/schedules\/corpus/],
    [['--from', missing], /missing does not exist: name a plan/],
  ] as const) {
    const { status, stderr } = spawnSync(process.execPath, [main, ...args], { encoding: 'utf8' });
    t.equal(status, 2);
    t.match(stderr, message);
  }
});
