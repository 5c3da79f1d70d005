/** Scripts that were written for the last release keep working. scripts/labs/upgrades/README.md says how it is recorded. */

import { readFileSync } from 'node:fs';
import t from 'tap';
import { root } from '../../scripts/labs/command.js';
import { namesIn, surfaceFile, surfaceOf } from '../../scripts/labs/upgrades/surface.js';

t.test('no command, option, code, route, field, key, event or metric of the last release has gone', async (t) => {
  const released = namesIn(readFileSync(surfaceFile, 'utf8'));
  const current = new Set(namesIn(await surfaceOf(root)));
  t.ok(released.length > 0, 'the release is recorded');
  const gone = released.filter((name) => !current.has(name));
  t.strictSame(gone, []);
});
