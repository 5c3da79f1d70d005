/** `scripts/lab` leaves nothing behind when it fails, and never removes what is not a lab. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import type { Lab } from '../../scripts/labs/cluster/lab.js';
import { root } from '../../scripts/labs/command.js';
import { answers, labFor } from '../fixtures/labs/lab-cluster.js';
import { needsRoot } from '../fixtures/needs-root.js';
import { eventually } from '../fixtures/patience.js';

const script = join(root, 'scripts', 'lab');

function processesOf(lab: Pick<Lab, 'dir'>): string[] {
  return readdirSync('/proc').filter((pid) => {
    try {
      return readFileSync(`/proc/${pid}/environ`, 'utf8').includes(`HOLDFAST_LAB_OF=${lab.dir}\0`);
    } catch {
      return false;
    }
  });
}

t.test('an interrupted up leaves nothing', needsRoot, async (t) => {
  const lab = labFor(t);
  for (const delayMs of [20, 60, 120, 200, 300]) {
    const child = spawn(script, ['up', '2'], { env: lab.env, stdio: 'ignore' });
    const ended = new Promise<number | null>((resolve) => child.on('exit', resolve));
    await sleep(delayMs);
    child.kill('SIGINT');
    // About one of 100 interruptions is lost in bash, between two commands. A user presses Ctrl-C again.
    const again = setInterval(() => child.kill('SIGINT'), 200);
    t.not(await ended, 0, `interrupted after ${delayMs} ms`);
    clearInterval(again);
    t.strictSame(processesOf(lab), [], 'no process');
    t.notOk(existsSync(lab.dir), 'no directory');
  }
});

t.test('an up that fails half-way cleans up after itself', needsRoot, async (t) => {
  const lab = labFor(t, { EXTRA_TOTEM: 'nonsense', TIMEOUT: '1' });
  const { code, err } = await lab.try('up', 1);
  t.equal(code, 1);
  t.match(err, /^lab: node 1 is not quorate with 1 votes after 1 s$/);
  t.strictSame(processesOf(lab), []);
  t.notOk(existsSync(lab.dir));
});

t.test('down finds all processes even if the directory is gone', needsRoot, async (t) => {
  const lab = labFor(t);
  await lab.run('up', 1);
  t.not(processesOf(lab).length, 0);
  rmSync(lab.dir, { recursive: true });
  await lab.run('down');
  t.strictSame(processesOf(lab), []);
});

t.test('a lab ends with a process that is killed', needsRoot, async (t) => {
  const program = `import { Lab } from '${root}dist/scripts/labs/cluster/lab.js';
    const lab = new Lab('holdfast-test', { NOAGENT: '1' });
    await lab.run('up', 1);
    console.log(lab.dir);
    process.stdin.resume();`;
  const owner = spawn(process.execPath, ['--input-type=module', '-e', program], { stdio: ['pipe', 'pipe', 'inherit'] });
  const dir = String(await once(owner.stdout, 'data')).trim();
  labFor(t, { LAB: dir }); // its teardown cleans up after a failure
  t.not(processesOf({ dir }).length, 0);
  owner.kill('SIGKILL');
  await eventually('its directory to be removed', () => !existsSync(dirname(dir)));
  t.strictSame(processesOf({ dir }), []);
});

t.test('a directory that is not a lab is left alone', needsRoot, async (t) => {
  const lab = labFor(t);
  mkdirSync(lab.dir);
  writeFileSync(join(lab.dir, 'thesis'), 'years of work');
  t.match((await lab.try('up', 1)).err, /exists and is not a lab/);
  t.match((await lab.try('down')).err, /is not a lab: nothing was removed/);
  t.equal(readFileSync(join(lab.dir, 'thesis'), 'utf8'), 'years of work');
  for (const [dir, reason] of [
    ['/tmp', /cannot be/],
    ['/dev/shm/x', /cannot be/],
    [`/${'x'.repeat(70)}`, /too long/],
  ] as const) {
    const elsewhere = labFor(t, { LAB: dir });
    t.match((await elsewhere.try('up', 1)).err, reason);
  }
});

t.test('two labs at the same time are separate', needsRoot, async (t) => {
  const [one, other] = [labFor(t), labFor(t)];
  await one.run('up', 1);
  await other.run('up', 2);
  await one.run('down');
  await other.run('wait', 2);
  t.ok(await answers(other, 1, 'node2'));
});

t.test('settings are checked', needsRoot, async (t) => {
  const wrong = { TOKEN: '1s', BOUND: '-1', BOOT_DELAY_MS: '5', KAPPA: '3', DISK_KB: 'x' };
  for (const [name, value] of Object.entries(wrong)) {
    const lab = labFor(t, { [name]: value });
    const { code, err } = await lab.try('up', 1);
    t.ok(code === 1 && err.startsWith(`lab: ${name} is `), err);
    t.notOk(existsSync(lab.dir));
  }
});
