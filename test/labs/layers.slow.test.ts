/** The check of the imports in src/, on small trees with one fault each. */

import { spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';

const script = fileURLToPath(new URL('../../../scripts/layers.mjs', import.meta.url));

t.test('an import that a layer may not have, and a circle, are refused with the rule', (t) => {
  const check = (name: string, files: Readonly<Record<string, string>>) => {
    const root = t.testdir();
    for (const [file, text] of Object.entries(files)) {
      const path = join(root, name, 'src', file);
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, text);
    }
    const { status, stderr } = spawnSync(process.execPath, [script, join(root, name)], { encoding: 'utf8' });
    return { status, stderr };
  };
  const good = { 'core/names.ts': 'export const a = 1;', 'core/links/a.ts': "import { a } from '../names.js';" };
  t.same(check('good', good), { status: 0, stderr: '' });
  t.match(check('package', { ...good, 'core/links/b.ts': "import { z } from 'zod';" }), {
    status: 1,
    stderr:
      /^layers: src\/core\/links\/b\.ts imports 'zod': core\/links\/ may import neither packages nor modules of Node/,
  });
  t.match(
    check('node', { ...good, 'core/b.ts': "export const a = /[']/;\nexport * as path from 'node:path';" }).stderr,
    /core\/ may import neither/,
  );
  t.match(check('new', { ...good, 'core/new/b.ts': "import 'node:fs';" }).stderr, /core\/new\/ may import neither/);
  t.match(check('up', { ...good, 'core/links/b.ts': "import type { M } from '../manager/round.js';" }), {
    status: 1,
    stderr: /b\.ts imports '\.\.\/manager\/round\.js': core\/links\/ may only import core, core\/state /,
  });
  const circle = {
    'cli/a.ts': "import './b.js';",
    'cli/b.ts': "void import('./c.js');",
    'cli/c.ts': "import './a.js';",
  };
  t.match(check('circle', { ...good, ...circle }), {
    status: 1,
    stderr: /src\/cli\/a\.ts -> src\/cli\/b\.ts -> src\/cli\/c\.ts -> src\/cli\/a\.ts: files may not import each other/,
  });
  t.end();
});
