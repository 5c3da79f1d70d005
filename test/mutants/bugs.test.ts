import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { withSwitches } from '../../scripts/labs/fuzz/instrument/switches.js';
import { packageFile } from '../../src/host/package-files.js';
import { bugs } from './bugs.js';
import { regressions } from './regressions.js';

t.test('every planted bug still fits into the source', (t) => {
  for (const [id, bug] of [...Object.entries(bugs), ...Object.entries(regressions)]) {
    for (const change of [bug, bug.also ?? []].flat()) {
      const file = fileURLToPath(new URL(`../../../${change.file}`, import.meta.url));
      const text = readFileSync(file, 'utf8');
      t.doesNotThrow(() => withSwitches(text, [{ ...change, bug: 0 }]), id);
    }
  }
  t.end();
});

t.test('every stored schedule has a fix to take out', (t) => {
  const files = readdirSync(packageFile('test/schedules/regressions'));
  const listed = Object.keys(regressions).map((name) => `${name}.json`);
  t.strictSame(files.sort(), listed.sort());
  t.end();
});
