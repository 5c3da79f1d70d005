import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import type { CommandRunner } from '../../../src/host/os/process.js';
import { UserNames } from '../../../src/host/os/user-names.js';

t.test('names come from the file, or later from the directory', async (t) => {
  const file = join(t.testdir(), 'passwd');
  writeFileSync(file, 'root:x:0:0:root:/root:/bin/sh\nalice:x:1000:1000::/:/bin/sh\n');
  const asked: unknown[] = [];
  const run: CommandRunner = async (_name, { args }) => {
    asked.push(args.at(-1));
    return {
      outcome: 'exited',
      code: 0,
      signal: null,
      stdout: 'bob@example.org\n',
      stderr: '',
      leftovers: false,
    } as never;
  };
  const names = new UserNames(run, file);
  t.strictSame([names.nameOf(0), names.nameOf(1_000)], ['root', 'alice']);
  t.equal(names.nameOf(2_000), 'uid 2000', 'the caller does not wait for the directory');
  names.nameOf(2_000);
  await new Promise(setImmediate);
  t.equal(names.nameOf(2_000), 'bob@example.org');
  t.strictSame(asked, ['2000'], 'it is asked once');
});
