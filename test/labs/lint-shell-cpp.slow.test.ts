/** The linters of shell and C++, with this repository's settings, on small trees. */

import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { root } from '../../scripts/labs/command.js';

const faults = {
  'no-extension': '#!/bin/sh\nrm $1\n',
  sourced: '# A library.\n# shellcheck shell=sh\nrm $1\n',
  'layout.h': 'int  Spaced();\n',
  'division.cc': 'double Half(int whole) { return 1.0 * (whole / 2); }\n',
};

function lint(t: Test, exempt: readonly string[]) {
  const settings = ['.clang-format', '.clang-tidy', '.gitignore'].map((file) => [file, readFileSync(join(root, file))]);
  const tree = t.testdir({
    ...Object.fromEntries(settings),
    ...faults,
    build: faults,
    scripts: { 'lint-exempt.txt': exempt.join('\n') },
  });
  return spawnSync(process.execPath, [join(root, 'scripts/lint-shell-cpp.mjs'), tree], { encoding: 'utf8' });
}

for (const file of Object.keys(faults))
  t.test(`a fault in ${file} fails`, async (t) => {
    const others = Object.keys(faults).filter((each) => each !== file);
    t.match(lint(t, others), { status: 1, stderr: new RegExp(`${file}:\\d+:\\d+: `) });
  });

t.test('exempt and built files are not checked', async (t) => {
  t.match(lint(t, Object.keys(faults)), { status: 0, stderr: /^$/ });
});

t.test('an exemption does not outlast its file', async (t) => {
  t.match(lint(t, [...Object.keys(faults), 'old.sh']), { status: 1, stderr: /old\.sh is gone/ });
});
