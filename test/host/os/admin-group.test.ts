import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { AdminGroup } from '../../../src/host/os/admin-group.js';

/** `getent` as it answers for a directory. Each call runs the script. */
function directory(t: Test, script: string): string {
  const path = t.testdir();
  const { PATH } = process.env;
  t.teardown(() => {
    process.env.PATH = PATH;
  });
  process.env.PATH = `${path}:${PATH}`;
  writeFileSync(join(path, 'getent'), `#!/bin/sh\ncd ${path}; printf "%s\\n" "$*" >>asked\n${script}\n`, {
    mode: 0o755,
  });
  return path;
}

function logged() {
  const lines: string[] = [];
  const note = (_detail: object, text: string): void => void lines.push(text);
  return { lines, log: { info: note, error: note } };
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await sleep(5);
}

t.test('a local group is known at once', async (t) => {
  const { log, lines } = logged();
  t.equal(new AdminGroup('root', { log }).gid, 0);
  t.equal(new AdminGroup(null, { log }).gid, undefined);
  t.same(lines, []);
});

t.test('a group in a directory is found as soon as that answers, and is not looked up again', async (t) => {
  const members = 'u'.repeat(200_000);
  const path = directory(t, `[ $(wc -l <asked) -lt 3 ] && exit 2; echo 'EXAMPLE\\admins:*:10005:${members}'`);
  const { log, lines } = logged();
  const group = new AdminGroup('EXAMPLE\\admins', { log, pauseMs: 1 });
  t.equal(group.gid, undefined, 'only root may make changes, and nothing waits');
  await until(() => group.gid !== undefined);
  t.equal(group.gid, 10_005);
  await sleep(20);
  t.same(readFileSync(join(path, 'asked'), 'utf8').trim().split('\n'), Array(3).fill('group EXAMPLE\\admins'));
  t.match(lines, [
    /^only root may make changes until the group EXAMPLE\\admins is found$/,
    /^only root may make changes for now: adminGroup is 'EXAMPLE\\admins', but there is no such group: create it/,
    /^members of the group EXAMPLE\\admins may/,
  ]);
});

t.test('an answer without a number grants no rights, least of all to group 0', async (t) => {
  const path = directory(t, "[ -e fixed ] && echo 'ops:*:7:' && exit; echo 'ops:*::'; echo 'ops:*:x1:'");
  const group = new AdminGroup('no-such-group', { ...logged(), pauseMs: 1 });
  await until(() => readFileSync(join(path, 'asked'), { encoding: 'utf8', flag: 'a+' }).split('\n').length > 2);
  t.equal(group.gid, undefined);
  // The search has to end before its directory is removed.
  writeFileSync(join(path, 'fixed'), '');
  await until(() => group.gid === 7);
});
