/** A daemon without corosync and without a watchdog, and what stops it. */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { parseMetrics } from '../fixtures/agent/prometheus-text.js';
import { patienceMs } from '../fixtures/patience.js';

const daemon = fileURLToPath(new URL('../../src/daemon/holdfastd.js', import.meta.url));

/** The daemon waits 4 s for its watchdog and corosync when it stops. */
const endLimitMs = 10_000;

function start(t: Test, socketIn = '.') {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-'));
  const config = join(directory, 'holdfast.conf');
  const lines = [
    `stateDir = "${directory}/state"`,
    `socket = "${directory}/${socketIn}/socket"`,
    'adminGroup = "no-such-group"',
    `metricsFile = "${directory}/${socketIn}/metrics.prom"`,
    '[watchdog]',
    // It must not fall back to this host's softdog.
    'requireValidation = true',
    `device = "${directory}/none"`,
  ];
  writeFileSync(config, lines.join('\n'));
  const child = spawn(process.execPath, [daemon, '--config', config], { stdio: ['ignore', 'pipe', 'inherit'] });
  t.teardown(() => {
    child.kill('SIGKILL');
    rmSync(directory, { recursive: true, force: true });
  });
  const said: string[] = [];
  createInterface(child.stdout).on('line', (line) => said.push(line));
  return { child, said, directory, stateDir: join(directory, 'state') };
}

async function until(condition: () => boolean): Promise<boolean> {
  for (let ms = 0; ms < patienceMs && !condition(); ms += 20) await sleep(20);
  return condition();
}

async function stopped(child: ChildProcess): Promise<unknown> {
  const ended = once(child, 'exit').then(([code]) => code);
  child.kill('SIGTERM');
  return Promise.race([ended, sleep(endLimitMs, 'still running', { ref: false })]);
}

t.test('SIGHUP is ignored and logged', async (t) => {
  const { child, said } = start(t);
  t.ok(await until(() => said.some((line) => line.includes('holdfastd') && line.includes('is starting'))));
  child.kill('SIGHUP');
  t.ok(await until(() => said.some((line) => line.includes('SIGHUP is ignored'))));
  t.equal(await stopped(child), 0, 'SIGTERM stops it');
});

t.test('the daemon exits although a write never returns', async (t) => {
  const { child, stateDir } = start(t);
  const notes = join(stateDir, 'resets', 'boot.json');
  t.ok(await until(() => existsSync(notes)));
  // Opening a FIFO waits for a reader.
  while (spawnSync('mkfifo', [`${notes}.new`]).status !== 0) await sleep(20);
  await stopped(child);
  t.equal(child.signalCode, 'SIGTERM');
});

t.test('the daemon survives the loss of its terminal', async (t) => {
  const { child, said } = start(t);
  t.ok(await until(() => said.some((line) => line.includes('is starting'))));
  child.stdout.destroy();
  child.kill('SIGHUP');
  await sleep(500);
  t.strictSame([child.exitCode, child.signalCode], [null, null]);
  t.equal(await stopped(child), 0);
});

t.test(
  'the daemon stops after a new validation, if nothing is armed, so that its restart takes it into account',
  async (t) => {
    const { child, said, stateDir } = start(t);
    t.ok(await until(() => said.some((line) => line.includes('is starting'))));
    const ended = once(child, 'exit').then(([code]) => code);
    mkdirSync(join(stateDir, 'watchdog'), { recursive: true });
    writeFileSync(join(stateDir, 'watchdog', 'watchdog0.json'), 'whatever it says');
    // The daemon polls for new validations every 5 s.
    t.equal(await Promise.race([ended, sleep(5_000 + endLimitMs, 'still running', { ref: false })]), 70);
    t.match(
      said.find((line) => line.includes('validation records have changed')),
      /holdfastd is stopping, so that its supervisor restarts it/,
    );
  },
);

t.test('the daemon writes its metrics to a file', async (t) => {
  const { child, directory } = start(t);
  const file = join(directory, 'metrics.prom');
  t.ok(await until(() => existsSync(file)));
  t.match(parseMetrics(readFileSync(file, 'utf8')).get('holdfast_protected')?.samples, [{ value: 0 }]);
  t.equal(await stopped(child), 0);
});

t.test('the daemon works without its socket, and opens it as soon as it can', async (t) => {
  // The configuration file is where the directory of the socket should be.
  const { child, said, directory } = start(t, 'holdfast.conf');
  t.ok(await until(() => said.some((line) => line.includes('is starting'))));
  t.ok(said.some((line) => line.includes('keeps running without its socket: cannot listen on')));
  t.ok(said.some((line) => line.includes('only root may make changes')));
  t.ok(await until(() => said.some((line) => line.includes('the metrics cannot be written (ENOTDIR'))));
  rmSync(join(directory, 'holdfast.conf'));
  // It retries every 5 s.
  t.ok(await until(() => existsSync(join(directory, 'holdfast.conf', 'socket'))));
  t.equal(await stopped(child), 0);
});
