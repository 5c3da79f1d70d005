import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { IncidentFile } from '../../../src/host/store/incident-file.js';

t.test('lines are kept in order, and an interrupted write damages only itself', async (t) => {
  const directory = join(t.testdir(), 'state');
  const file = new IncidentFile(directory);
  t.strictSame(await file.load(), []);
  await file.append(['a']);
  await file.append(['b', 'c']);
  const path = join(directory, 'incidents');
  t.match(readFileSync(path, 'utf8'), /^holdfast-incidents-1\na\n# \w{8}\nb\n# \w{8}\nc\n# \w{8}\n$/);
  writeFileSync(path, 'holdfast-incidents-1\na\nb\nhalf');
  const next = new IncidentFile(directory);
  await next.load();
  await next.append(['d']);
  t.strictSame(await new IncidentFile(directory).load(), ['a', 'b', 'half', 'd']);
  await next.replace(['e']);
  t.strictSame(await new IncidentFile(directory).load(), ['e']);
});

t.test('a changed line costs only itself', async (t) => {
  const directory = t.testdir();
  await new IncidentFile(directory).append(['one', 'two', 'three']);
  const path = join(directory, 'incidents');
  writeFileSync(path, readFileSync(path, 'utf8').replace('two', 'tw0'));
  t.strictSame(await new IncidentFile(directory).load(), ['one', 'three']);
});

t.test('a file in another format is kept', async (t) => {
  const directory = t.testdir({ incidents: 'something else\nx\n' });
  await t.rejects(new IncidentFile(directory).load(), { code: 'HF_STORE', message: /not in the format/ });
  t.ok(existsSync(join(directory, 'incidents.old')));
});
