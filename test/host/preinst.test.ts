/** The script by which the package refuses an upgrade that would mix agents which cannot work together. */

import { spawnSync } from 'node:child_process';
import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { oldestVersion, releaseOf } from '../../src/core/versions.js';
import { packageFile } from '../../src/host/package-files.js';
import { healthyReport } from '../fixtures/agent/fake-agent-control.js';

/** @param status the answer of the installed agent; null if it gives none */
function preinst(t: Test, action: string, status: object | null, isActive = status !== null) {
  const directory = t.testdir({
    holdfast:
      status === null ? '#!/bin/sh\nexit 5\n' : `#!/bin/sh\ncat <<'END'\n${JSON.stringify(status, null, 2)}\nEND\n`,
    systemctl: `#!/bin/sh\nexit ${isActive ? 0 : 3}\n`,
  });
  for (const name of ['holdfast', 'systemctl']) chmodSync(join(directory, name), 0o755);
  const env = { PATH: `${directory}:${process.env.PATH}` };
  return spawnSync('sh', [packageFile('src/package/preinst'), action, '0.5.0', '0.6.0'], { env, encoding: 'utf8' });
}

const withVersion = (cluster: number) => ({ ...healthyReport, versions: { protocol: oldestVersion, cluster } });
const { versions: _, ...withoutVersion } = healthyReport;

for (const [name, status] of [
  ['an unfinished upgrade', withVersion(oldestVersion - 1)],
  ['an agent of 0.1.0', withoutVersion],
] as const) {
  t.test(`it refuses ${name}, and names both ways`, async (t) => {
    const stderr = new RegExp(
      `nothing was changed.*${releaseOf(oldestVersion)}.*holdfast upgrade finish.*holdfast disarm`,
      's',
    );
    t.match(preinst(t, 'upgrade', status), { status: 1, stderr });
  });
}

for (const [name, action, status] of [
  ['the oldest cluster version', 'upgrade', withVersion(oldestVersion)],
  ['a stopped agent', 'upgrade', null],
  ['a node that has never been in a cluster', 'upgrade', { ...withVersion(1), epoch: 0, commitIndex: 0 }],
  ['a first installation', 'install', withoutVersion],
] as const) {
  t.test(`it accepts ${name}`, async (t) => {
    const { status: code, stderr } = preinst(t, action, status);
    t.same([code, stderr], [0, '']);
  });
}
