/** The archive of a report, as tar(1) reads it. */

import { spawnSync } from 'node:child_process';
import t from 'tap';
import { archiveOf } from '../../../src/cli/report/archive.js';

function tar(files: Readonly<Record<string, string>>, ...args: readonly string[]) {
  const input = archiveOf(new Map(Object.entries(files)), Date.UTC(2027, 0, 2, 3, 4));
  const { status, stdout, stderr } = spawnSync('tar', ['-zf', '-', ...args], { input, encoding: 'utf8' });
  return { status, stdout, stderr };
}

t.test('only root may read the files, and an empty one is a file too', async (t) => {
  const { stdout } = tar({ 'r/a.txt': 'é', 'r/empty.txt': '' }, '-tv', '--utc', '--numeric-owner');
  t.same(stdout.trim().replace(/ +/g, ' ').split('\n'), [
    '-rw------- 0/0 2 2027-01-02 03:04 r/a.txt',
    '-rw------- 0/0 0 2027-01-02 03:04 r/empty.txt',
  ]);
});

t.test('tar finds the end of an archive whose files fill, or nearly fill, a record', async (t) => {
  for (const blocks of [17, 18, 19]) {
    const text = 'x'.repeat(blocks * 512);
    t.same(tar({ a: text }, '-xO'), { status: 0, stdout: text, stderr: '' }, `${blocks} blocks`);
  }
});
