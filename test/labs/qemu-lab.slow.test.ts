/** The watchdog lab builds its images once and ends cleanly. Small programs stand in for apt and the compiler. */

import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { root } from '../../scripts/labs/command.js';
import { isAlive } from '../fixtures/host/live-process.js';
import { eventually } from '../fixtures/patience.js';

const packages = 'qemu-system-x86 mmdebstrap squashfs-tools kmod e2fsprogs xz-utils zstd g++ busybox-static';
/** The directory is the last argument but one. */
const mmdebstrap = `mkdir -p "\${@: -2:1}" && cd "\${@: -2:1}" && mkdir -p boot lib/modules/1 && cp "$FAKES/vmlinuz" boot/vmlinuz-1 &&
  touch lib/modules/1/modules.{builtin,order,builtin.modinfo}`;
const programs = {
  'dpkg-query': `printf 'ii  %s\\n' ${packages}`,
  'qemu-system-x86_64': ':',
  'apt-get': ':',
  depmod: ':',
  busybox: ':',
  modprobe: ':',
  mmdebstrap,
  mksquashfs: ': >"$2"',
  'g++': `case $1 in --version) echo 'g++ 12' ;; *) : >"$(sed 's/.* -o \\([^ ]*\\).*/\\1/' <<<"$*")" ;; esac`,
};
const workshop = `
export class Hub {}
export const chooseAccelerator = async () => ({ accelerator: 'tcg', reason: 'this is a test' });
export class Workshop {
  async start() { throw new Error('everything was built'); }
  saveLogs() { return null; }
  close() {}
}`;

/** The smallest bzImage that can be unpacked. */
function kernelImage(): Buffer {
  const payload = execFileSync('xz', ['--stdout'], { input: '\x7fELF' });
  const head = Buffer.alloc(1024);
  head.writeUInt8(1, 0x1f1);
  head.writeUInt32LE(payload.length, 0x24c);
  return Buffer.concat([head, payload]);
}

class Machine {
  readonly #dir = mkdtempSync(join(tmpdir(), 'qemu-lab-'));
  readonly #started: ChildProcess[] = [];

  constructor(t: { teardown(end: () => void): void }) {
    t.teardown(() => {
      for (const child of this.#started) child.kill('SIGKILL');
      rmSync(this.#dir, { recursive: true, maxRetries: 20, retryDelay: 200 });
    });
    for (const name of ['bin', 'tmp', 'fakes', 'dist']) mkdirSync(this.path(name));
    const guest = 'scripts/labs/qemu/guest';
    cpSync(join(root, guest), this.path(guest), { recursive: true });
    cpSync(join(root, 'dist/scripts'), this.path('dist/scripts'), { recursive: true });
    cpSync(join(root, 'package.json'), this.path('package.json'));
    symlinkSync(join(root, 'dist/src'), this.path('dist/src'));
    writeFileSync(this.path('dist/scripts/labs/qemu/workshop.js'), workshop);
    writeFileSync(this.path('fakes/vmlinuz'), kernelImage());
    for (const [name, body] of Object.entries(programs)) this.program(name, body);
  }

  path(name: string): string {
    return join(this.#dir, name);
  }

  program(name: string, body: string): void {
    writeFileSync(this.path(`bin/${name}`), `#!/bin/bash\n${body}\n`, { mode: 0o755 });
  }

  start(): ChildProcess {
    const env = {
      ...process.env,
      PATH: `${this.path('bin')}:${process.env.PATH}`,
      HOLDFAST_LABS_CACHE: this.path('cache'),
      TMPDIR: this.path('tmp'),
      FAKES: this.path('fakes'),
    };
    const args = [this.path('dist/scripts/labs/qemu/main.js'), '--only', 'softdog/agent-killed'];
    const child = spawn(process.execPath, args, { env, stdio: ['ignore', 'pipe', 'pipe'] });
    this.#started.push(child);
    return child;
  }

  run(): Promise<{ readonly code: number | null; readonly said: string }> {
    return ended(this.start());
  }
}

function ended(child: ChildProcess): Promise<{ readonly code: number | null; readonly said: string }> {
  let said = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream?.on('data', (text) => {
      said += text;
    });
  }
  return new Promise((resolve) => child.on('close', (code) => resolve({ code, said })));
}

t.test('everything is built once, even by two labs at the same time', async (t) => {
  const machine = new Machine(t);
  const both = await Promise.all([machine.run(), machine.run()]);
  const said = both.map((each) => each.said).join('');
  t.equal(said.match(/building /g)?.length, 4, said);
  for (const name of ['apt-get', 'mmdebstrap']) machine.program(name, 'exit 100');
  const again = await machine.run();
  t.match(again.said, /everything was built/);
  t.notMatch(again.said, /building /);
});

t.test('a host that can run no guests is not a failure', async (t) => {
  const machine = new Machine(t);
  machine.program('dpkg-query', ':');
  machine.program('apt-get', `echo 'E: no network' >&2; exit 100`);
  const { code, said } = await machine.run();
  t.equal(code, 77, said);
  t.match(said, /this host can run no guests: apt-get install failed: E: no network\n$/);
  machine.program('dpkg-query', programs['dpkg-query']);
  machine.program('mmdebstrap', 'exit 1');
  t.equal((await machine.run()).code, 77, 'Debian cannot be fetched');
  machine.program('qemu-system-x86_64', 'exit 1');
  t.equal((await machine.run()).code, 77, 'QEMU does not run');
});

t.test('a defect of the lab is a failure', async (t) => {
  const machine = new Machine(t);
  machine.program('g++', `[ $1 = --version ] && exit; echo 'witness.cc:1: error' >&2; exit 1`);
  const { code, said } = await machine.run();
  t.equal(code, 1);
  t.match(said, /witness\.cc:1: error/);
});

t.test('what the lab has started ends with it, and half a build is never used', async (t) => {
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    const machine = new Machine(t);
    const pids = machine.path('fakes/pids');
    machine.program('g++', `[ $1 = --version ] && exit; sleep 600 & echo $$ $! >"$FAKES/pids"; wait`);
    const lab = machine.start();
    const end = ended(lab);
    await eventually('a compiler to run', () => existsSync(pids) && readFileSync(pids, 'utf8') !== '');
    const both = readFileSync(pids, 'utf8').trim().split(' ').map(Number);
    lab.kill(signal);
    t.equal((await end).code, signal === 'SIGTERM' ? 143 : null);
    await eventually(`the compiler to end after ${signal}`, () => !both.some(isAlive));
    machine.program('g++', programs['g++']);
    t.match((await machine.run()).said, /building programs/);
    t.notMatch(readdirSync(machine.path('cache')).join(' '), /\.new/);
  }
});
