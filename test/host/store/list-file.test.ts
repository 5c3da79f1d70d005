import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { z } from 'zod';
import { openListFile } from '../../../src/host/store/list-file.js';
import { eventually } from '../../fixtures/patience.js';

t.test('a list outlasts its agent, and a damaged one counts as empty', async (t) => {
  const path = join(t.testdir(), 'list.json');
  const warnings: string[] = [];
  const open = () => openListFile(path, z.number(), (text) => void warnings.push(text));
  const list = await open();
  for (const items of [[1], [1, 2], [2, 3]]) list.replace(items);
  await eventually('the write', async () => (await open()).items.join() === '2,3');
  t.same(warnings, []);
  writeFileSync(path, '{"items": [1, "');
  t.same([(await open()).items, warnings.length], [[], 1]);
});

t.test('the file of a newer version is left alone', async (t) => {
  const newer = '{"format": 2, "items": [{}]}';
  const path = join(t.testdir({ 'list.json': newer }), 'list.json');
  const list = await openListFile(path, z.number(), (text) => t.match(text, 'newer'));
  list.replace([1]);
  await new Promise((resolve) => setTimeout(resolve, 200));
  t.same([list.items, readFileSync(path, 'utf8')], [[1], newer]);
});
