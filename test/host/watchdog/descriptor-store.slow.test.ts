/** A watchdog that systemd still has open keeps counting, so the keeper must learn of every message that did not arrive. */

import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';

t.test('a watchdog is disarmed only after systemd has confirmed that it has closed it', async (t) => {
  const program = join(t.testdir(), 'disarm');
  const sources = ['kernel_device', 'descriptor_store'].map((name) => `native/addon/watchdog/${name}.cc`);
  const cwd = fileURLToPath(new URL('../../../..', import.meta.url));
  execFileSync('g++', ['-std=c++17', '-pthread', '-o', program, 'test/fixtures/host/disarm.cc', ...sources], { cwd });
  const errorWith = (room: string): string => execFileSync(program, [room], { encoding: 'utf8' }).trim();
  t.equal(errorWith('all'), 'EBADF', 'systemd answers, so the device is written to');
  t.equal(errorWith('0'), 'EPIPE', 'its queue is full');
  t.equal(errorWith('1'), 'EPIPE', 'only the barrier does not fit');
  t.equal(errorWith('2'), 'ETIMEDOUT', 'it reads nothing');
  t.equal(errorWith('gone'), 'EPIPE');
});
