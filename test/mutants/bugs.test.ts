/** Whether a bug still fits into the source is left to `npm run mutants`, so that a rename passes here. */

import { readdirSync } from 'node:fs';
import t from 'tap';
import { packageFile } from '../../src/host/package-files.js';
import { bugs } from './bugs.js';
import { changesOf } from './plant.js';
import { regressions } from './regressions.js';
import { replays } from './replays.js';

t.test('no bug is planted in the simulator', async (t) => {
  const changes = [...Object.values(bugs), ...Object.values(regressions)].flatMap(changesOf);
  t.notOk(changes.find(({ file }) => file.startsWith('src/sim/')));
});

t.test('every stored schedule has one row, and every row a schedule', async (t) => {
  for (const [folder, tables] of Object.entries({ bugs: [bugs], regressions: [regressions, replays] })) {
    const listed = tables.flatMap((table) => Object.keys(table)).map((name) => `${name}.json`);
    t.strictSame(readdirSync(packageFile(`test/schedules/${folder}`)).sort(), listed.sort(), folder);
  }
});
