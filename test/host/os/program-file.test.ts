/** An earlier result must not hide that a program has changed. */

import { chmodSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { findProgram } from '../../../src/host/os/program-file.js';

t.test('a known program is refused once it is not executable, or gone', async (t) => {
  const path = join(t.testdir(), 'agent');
  writeFileSync(path, '', { mode: 0o755 });
  const known = await findProgram(path);
  t.same(await findProgram(path, known), known);
  chmodSync(path, 0o644);
  await t.rejects(findProgram(path, known), { code: 'EACCES' });
  rmSync(path);
  await t.rejects(findProgram(path, known), { code: 'ENOENT' });
});
