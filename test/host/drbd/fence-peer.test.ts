/** The handler's exit code decides whether DRBD writes without its peer. */

import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { packageFile } from '../../../src/host/package-files.js';
import { patienceMs } from '../../fixtures/patience.js';

/** @param exits those of `holdfast`, call by call */
function handler(t: Test, resourceState: string, exits: readonly number[]) {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-handler-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const programs = {
    holdfast: `echo "$*" >>calls; exit $(echo ${exits.join(' ')} | cut -d ' ' -f "$(wc -l <calls)")`,
    drbdsetup: `echo 'exists resource name:r0 ${resourceState}'; echo 'exists -'`,
    logger: ':',
    sleep: ':',
  };
  for (const [name, script] of Object.entries(programs))
    writeFileSync(join(directory, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const env = { DRBD_RESOURCE: 'r0', HOLDFAST_HANDLER_PATH: `${directory}:/usr/bin:/bin` };
  const { status } = spawnSync(packageFile('src/package/drbd-fence-peer'), {
    cwd: directory,
    env,
    timeout: patienceMs,
  });
  return { status, calls: readFileSync(join(directory, 'calls'), 'utf8').trim().split('\n') };
}

t.test('a commit lets DRBD go on', async (t) => {
  t.strictSame(handler(t, 'role:Secondary suspended:no', [0]), { status: 5, calls: ['drbd fence-peer -- r0'] });
});

t.test('no failure of the command reads as a permission', async (t) => {
  for (const exit of [1, 2, 3, 4, 5, 6, 7, 127])
    t.match(handler(t, 'role:Secondary suspended:no', [exit]), { status: 1, calls: { length: 1 } });
});

t.test('for a frozen primary it keeps asking, until the link is back', async (t) => {
  t.match(handler(t, 'role:Primary suspended:fencing', [5, 3, 4, 0]), { status: 5, calls: { length: 4 } });
  t.match(handler(t, 'role:Primary suspended:no', [5, 0]), { status: 1, calls: { length: 1 } });
});
