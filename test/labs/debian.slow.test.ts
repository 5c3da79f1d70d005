/** The versions of Debian: the options that choose one for a lab, and what the oldest one's Node.js lacks. */

import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { root } from '../../scripts/labs/command.js';
import { debianVersion } from '../../scripts/labs/images.js';

t.test('nodes have Debian 12 or 13', async (t) => {
  t.equal(debianVersion(), 12);
  t.equal(debianVersion('12'), 12);
  t.equal(debianVersion('13'), 13);
  for (const text of ['', '1', '13.0', 'trixie', 'toString']) {
    t.throws(() => debianVersion(text), { message: `--debian is '${text}': use 12 or 13` });
  }
});

t.test('a wrong version ends the command before it builds anything', async (t) => {
  for (const name of ['guests', 'nodes']) {
    const program = join(root, 'dist/scripts/labs', name, 'main.js');
    const { status, stdout, stderr } = spawnSync(process.execPath, [program, '--debian', '11'], { encoding: 'utf8' });
    t.same([status, stdout, stderr], [2, '', `${name}: --debian is '11': use 12 or 13\n`]);
  }
});

t.test("the programs use no method of arrays that Debian 12's Node.js lacks", async (t) => {
  // The compiler refuses all that is newer than these. Only the browser runs the page's .tsx files.
  const args = ['-rnE', '--include=*.ts', String.raw`\.(toReversed|toSorted|toSpliced|with)\(`, 'src'];
  const { status, stdout } = spawnSync('grep', args, { cwd: root, encoding: 'utf8' });
  t.same([status, stdout], [1, '']);
});
