import { readdirSync, readFileSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { publish } from '../../../src/host/os/files.js';

t.test('a published file is world-readable, whatever the umask is', async (t) => {
  const path = join(t.testdir(), 'a.prom');
  const before = process.umask(0o077);
  t.teardown(() => process.umask(before));
  for (const text of ['first\n', 'second\n']) {
    await publish(path, text);
    t.equal(readFileSync(path, 'utf8'), text);
    t.equal(statSync(path).mode & 0o777, 0o644);
  }
});

t.test('a link at the path of the temporary file is not followed', async (t) => {
  const directory = t.testdir({ precious: 'text' });
  symlinkSync(join(directory, 'precious'), join(directory, 'a.prom.new'));
  await publish(join(directory, 'a.prom'), 'new');
  t.equal(readFileSync(join(directory, 'precious'), 'utf8'), 'text');
  t.strictSame(readdirSync(directory).sort(), ['a.prom', 'precious']);
});
