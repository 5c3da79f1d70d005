/** Whatever the store has acknowledged survives a power loss that drops what was not synced. */

import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { ModelDisk } from '../../fixtures/host/power-loss/model.js';
import { tellStoreStory, type Verdict } from '../../fixtures/host/power-loss/store-story.js';

/** In memory if possible, where the thousands of syncs cost nothing. */
function scratchOf(t: Test): string {
  const scratch = mkdtempSync(join(existsSync('/dev/shm') ? '/dev/shm' : tmpdir(), 'holdfast-power-loss-'));
  t.teardown(() => rmSync(scratch, { recursive: true }));
  return scratch;
}

function judge(t: Test, { calls, examined, flaws }: Verdict): void {
  t.strictSame(flaws, []);
  t.ok(calls > 100 && examined > calls, `${examined} power losses after ${calls} calls`);
}

t.test('on a file system that promises only what POSIX does', async (t) => {
  judge(t, await tellStoreStory(new ModelDisk(scratchOf(t))));
});

const canMount = process.getuid?.() === 0 && ['mkfs.ext4 -V', 'losetup -f', 'unshare --mount true'].every(succeeds);

function succeeds(command: string): boolean {
  const [program = '', ...words] = command.split(' ');
  return spawnSync(program, words).status === 0;
}

t.test('on ext4', canMount ? {} : { skip: 'this needs root, mkfs.ext4 and a loop device' }, async (t) => {
  const program = fileURLToPath(new URL('../../fixtures/host/power-loss/ext4.js', import.meta.url));
  const words = ['--mount', '--propagation', 'private', process.execPath, program, scratchOf(t)];
  judge(t, JSON.parse(execFileSync('unshare', words, { encoding: 'utf8' })));
});
