import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, rmSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { HostStorageWatch, type StorageWatchOptions } from '../../../src/host/health/storage-watch.js';
import { createHostClock } from '../../../src/host/os/machine.js';
import { loadNative } from '../../../src/host/os/native.js';
import type { CommandRunner, ProcessEnd } from '../../../src/host/os/process.js';
import { networkDiskName } from '../../../src/host/storage/network-disks.js';
import { HangingStorage, needsFuse } from '../../fixtures/host/hanging-storage.js';
import { diskDirectory, until } from '../../fixtures/host/heartbeat-disks.js';
import { noAnswer } from '../../fixtures/host/storage-host.js';
import { ProbeProgram, probeProgram } from '../../fixtures/host/storage-programs.js';
import { needsRoot } from '../../fixtures/needs-root.js';
import { patienceMs } from '../../fixtures/patience.js';

const clock = createHostClock(loadNative());
const intervalMs = 50;

function watchOf(t: Test, options: Pick<StorageWatchOptions, 'socket' | 'root'> & Partial<StorageWatchOptions>) {
  const watch = new HostStorageWatch({ clock, intervalMs, ...options });
  t.teardown(() => watch.close());
  return {
    watch,
    of: (path: string) => watch.conditions().get(path),
    /** Returns whether the storage answers a read that is issued from now on. */
    answers(path: string): Promise<boolean> {
      const nowMs = clock.bootMs();
      return until(() => (watch.conditions().get(path)?.answeredMs ?? 0) > nowMs);
    },
  };
}

// ---- the program

/** Returns the answers of holdfast-probe to these paths, without its greeting. */
function ask(...paths: readonly string[]): string[] {
  const { stdout } = spawnSync(probeProgram, { input: `${paths.join('\n')}\n`, encoding: 'utf8', timeout: patienceMs });
  return stdout.trim().split('\n').slice(1);
}

t.test('a file and a directory with one show that their storage answers', async (t) => {
  const directory = diskDirectory(t);
  const place = (name: string) => join(directory, name);
  writeFileSync(place('a disk'), 'data'.repeat(10_000));
  t.match(ask(place('a disk'), directory), [/^read \d+$/, /^read \d+$/]);
  mkdirSync(place('empty'));
  writeFileSync(place('empty/file'), '');
  writeFileSync(place('hole'), '');
  truncateSync(place('hole'), 1 << 20);
  t.match(
    ask(place('empty'), place('empty/file'), place('hole')),
    [/^cached \d+$/, /^cached \d+$/, /^cached \d+$/],
    'this needs no read from a disk',
  );
});

t.test('the data in a sparse file is found', async (t) => {
  const file = join(diskDirectory(t), 'sparse');
  execFileSync('dd', [
    'if=/dev/urandom',
    `of=${file}`,
    'bs=4096',
    'count=1',
    'seek=1000000',
    'conv=fsync',
    'status=none',
  ]);
  t.match(ask(file), [/^read /]);
});

t.test('a path with a zero byte is refused', async (t) => {
  const directory = diskDirectory(t);
  writeFileSync(join(directory, 'a'), 'data');
  t.strictSame(ask(`${directory}\0x`), ['EINVAL']);
});

t.test('where root is denied access, the disk is read as its owner', needsRoot, async (t) => {
  const directory = diskDirectory(t);
  const script = 'chmod 755 .; mkdir -m 700 qemu; echo data >qemu/disk; chmod 600 qemu/disk; chown -R 4711 qemu';
  execFileSync('sh', ['-ec', script], { cwd: directory });
  const askWith = (capabilities: string) =>
    execFileSync('setpriv', [`--bounding-set=${capabilities}`, probeProgram], { input: `${directory}/qemu/disk\n` });
  t.match(String(askWith('-all')), /\nEACCES\n/);
  t.match(String(askWith('-all,+setuid,+setgid')), /\nread /);
});

t.test('a path that leads elsewhere, or to no storage, is not opened', async (t) => {
  const directory = diskDirectory(t);
  const place = (name: string) => join(directory, name);
  mkdirSync(place('disks'));
  writeFileSync(place('disks/a'), 'data');
  symlinkSync('disks', place('near'));
  symlinkSync('/srv/far', place('far'));
  execFileSync('mkfifo', [place('fifo')]);
  t.strictSame(ask(place('near/a'), place('far'), place('fifo'), '/dev/null', place('gone')), [
    `link ${place('disks/a')}`,
    'link /srv/far',
    'ENOTBLK',
    'ENOTBLK',
    'ENOENT',
  ]);
});

t.test('a file system without direct I/O proves less', needsRoot, async (t) => {
  const script = 'mount -t ramfs none "$1"; echo data >"$1/file"; echo "$1/file" | "$2"';
  const args = ['--mount', '--propagation', 'private', 'sh', '-ec', script, 'sh', diskDirectory(t), probeProgram];
  t.match(execFileSync('unshare', args, { encoding: 'utf8' }), /^ready\ncached \d+\n$/);
});

t.test('hung storage blocks nothing, and its recovery is seen at once', needsFuse, async (t) => {
  const storage = new HangingStorage(t);
  const program = new ProbeProgram(t, storage);
  const [sick, well] = [join(program.hanging, 'disk.img'), join(diskDirectory(t), 'disk.img')];
  writeFileSync(well, 'data');
  const first = watchOf(t, program);
  first.watch.watch([sick, well]);
  t.ok(await first.answers(sick));
  t.ok(await until(() => new Set(storage.reads).size > 5), 'no cache answers, and each read is at another place');

  storage.hang();
  t.ok(await until(() => storage.waiting === 1));
  const { answeredMs } = first.of(sick) ?? {};
  t.ok(await first.answers(well));
  first.watch.watch([well]);
  t.ok(await until(() => first.of(sick) === undefined));
  first.watch.watch([sick, well]);
  t.ok(await until(() => first.of(sick) !== undefined));
  t.ok(await first.answers(well));
  t.match(first.of(sick), { answeredMs, watchedMs: Number, error: null });
  t.equal(storage.waiting, 1, 'no second process follows the hung one');

  first.watch.close();
  const next = watchOf(t, program);
  next.watch.watch([sick, well]);
  t.ok(await next.answers(well), 'the next agent is served');
  t.ok(await until(() => storage.waiting === 2));
  t.match(next.of(sick), { answeredMs: null, watchedMs: Number, error: null });
  t.equal(program.processes, 3);

  storage.recover();
  t.ok(await next.answers(sick));
  t.ok(await until(() => program.processes === 2), 'the process of the earlier agent ends');
});

// ---- which storage is read

const mountinfo = `26 1 254:0 / / rw - ext4 /dev/vda rw
60 26 0:50 / /srv/disks rw - nfs4 nas:/disks rw
61 60 0:51 / /srv/disks/the\\040fast\\040ones rw - nfs4 nas:/fast rw
`;

/** A fake holdfast-probe, on a node with these mounts. */
class FakeProgram {
  readonly socket: string;
  readonly root: string;
  /** The paths that each connection was asked about. */
  readonly asked: string[][] = [];
  /** An empty text is no answer. */
  answer: (path: string) => string = () => 'read 1';
  greeting = 'ready\n';
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();

  constructor(t: Test) {
    this.root = diskDirectory(t);
    this.socket = join(this.root, 'socket');
    mkdirSync(join(this.root, 'proc/self'), { recursive: true });
    this.mount(mountinfo);
    this.#server = createServer((socket) => this.#serve(socket)).listen(this.socket);
    t.teardown(() => {
      this.#server.close();
      this.disconnect();
    });
  }

  mount(text: string): void {
    writeFileSync(join(this.root, 'proc/self/mountinfo'), text);
  }

  /** Adds a block device with attributes in sysfs, and a link to it. */
  device(name: string, attributes: Readonly<Record<string, string>> = {}, link?: string): void {
    const write = (path: string, text: string) => {
      mkdirSync(dirname(join(this.root, path)), { recursive: true });
      writeFileSync(join(this.root, path), text);
    };
    write(`dev/${name}`, '');
    for (const [path, text] of Object.entries({ dev: '8:0', ...attributes })) {
      write(path.startsWith('/') ? path : `sys/class/block/${name}/${path}`, text);
    }
    if (link === undefined) return;
    mkdirSync(dirname(join(this.root, link)), { recursive: true });
    symlinkSync(join(this.root, 'dev', name), join(this.root, link));
  }

  disconnect(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  /** The connections that are open. */
  get connections(): number {
    return this.#sockets.size;
  }

  #serve(socket: Socket): void {
    const asked: string[] = [];
    this.asked.push(asked);
    this.#sockets.add(socket);
    socket.on('close', () => this.#sockets.delete(socket));
    socket.on('error', () => undefined);
    socket.write(this.greeting);
    socket.on('data', (data) => {
      const path = data.toString().trim();
      asked.push(path);
      const answer = this.answer(path);
      if (answer === '') return;
      // It may come in pieces.
      socket.write(answer.slice(0, 3));
      setTimeout(() => socket.write(`${answer.slice(3)}\n`), 1);
    });
  }
}

t.test('paths on the same mount share a process, and each device has its own', async (t) => {
  const program = new FakeProgram(t);
  const { watch, answers } = watchOf(t, program);
  for (const name of ['sda', 'sdb']) program.device(name);
  const groups = [
    ['/srv/disks/a', '/srv//disks/b/', '/srv/disks'],
    ['/srv/disks/the fast ones/a', '/srv/disks/the fast ones/b'],
    ['/srv/disks2/a', '/var/a'],
    ['/dev/sda'],
    ['/dev/sdb'],
  ];
  watch.watch([...groups.flat(), 'pool/image', '/srv/two\nlines']);
  for (const path of groups.flat()) t.ok(await answers(path), path);
  t.equal(program.connections, groups.length);
  t.strictSame(watch.leftOut, ['pool/image', '/srv/two\nlines']);
  watch.watch(['/var/a']);
  t.ok(await until(() => program.connections === 1), 'who is not needed any more ends');
});

t.test('a path with a link belongs to the storage of its target, also when that changes', async (t) => {
  const program = new FakeProgram(t);
  const { watch, of } = watchOf(t, program);
  let place = '/srv/disks/a';
  const silent = ['/srv/disks/a', '/srv/disks/the fast ones/a'];
  program.answer = (path) => (path === '/var/disks/a' ? `link ${place}` : silent.includes(path) ? '' : 'read 1');
  watch.watch(['/var/disks/a', '/var/b']);
  const leadsTo = (storage: string) => {
    return until(() => of('/var/disks/a')?.answeredMs === null && program.asked.at(-1)?.[0] === storage);
  };
  t.ok(await leadsTo('/srv/disks/a'));
  t.type(of('/var/b')?.answeredMs, 'number');
  place = '/srv/disks/the fast ones/a';
  t.ok(await leadsTo('/srv/disks/the fast ones/a'));
  for (let i = 0; i < 10; i++) {
    await sleep(intervalMs / 2);
    t.equal(of('/var/disks/a')?.answeredMs, null, 'it does not waver');
  }
  program.answer = () => 'read 1';
  t.ok(await until(() => (of('/var/disks/a')?.answeredMs ?? null) !== null));
});

t.test('a file that is gone says nothing about the others', async (t) => {
  const program = new FakeProgram(t);
  const { watch, of, answers } = watchOf(t, { ...program, intervalMs: 500 });
  const errors = new Set<string | null | undefined>();
  program.answer = (path) => {
    errors.add(of('/var/a')?.error);
    return path.endsWith('gone') ? 'ENOENT' : 'read 1';
  };
  const others = Array.from({ length: 100 }, (_, i) => `/var/${i} is gone`);
  watch.watch(['/srv/disks/gone', '/var/gone', '/var/a', ...others]);
  t.ok(await answers('/var/a'));
  t.ok(await answers('/var/a'), 'it need not wait for its turn');
  const questions = () => program.asked.flat().length;
  const before = questions();
  t.ok(await answers('/var/a'));
  t.ok(questions() < before + others.length / 2, 'the file that worked is asked about before all that may be gone');
  t.strictSame([...errors].filter(Boolean), [], 'nor is there an error in between');
  t.ok(await until(() => of('/srv/disks/gone')?.isAbsent === true));
  t.equal(of('/srv/disks/gone')?.error, null, 'nor is it a fault of its storage');
  t.ok(await answers('/var/gone'));
});

t.test('storage that fails, refuses this node or is read-only does not count as working', async (t) => {
  const program = new FakeProgram(t);
  const { watch, of, answers } = watchOf(t, program);
  watch.watch(['/var/a', '/var/blank']);
  const fails = async (error: string, answer: FakeProgram['answer']): Promise<void> => {
    program.answer = answer;
    t.ok(await until(() => of('/var/a')?.error === error), error);
    const { answeredMs } = of('/var/a') ?? {};
    const questions = program.asked.flat().length;
    t.ok(await until(() => program.asked.flat().length > questions + 6));
    t.strictSame({ ...of('/var/a'), watchedMs: 0 }, { place: '/', answeredMs, watchedMs: 0, error });
  };
  t.ok(await answers('/var/a'));
  await fails('EIO', () => 'EIO');
  await fails('EACCES', () => 'EACCES');
  await fails('ESTALE', (path) => (path === '/var/blank' ? 'cached 0' : 'ESTALE'));
  for (const options of ['ro', 'rw,emergency_ro']) {
    program.mount(mountinfo);
    program.answer = () => 'cached 1';
    t.ok(await answers('/var/a'), 'a cache is enough if nothing fails');
    program.mount(mountinfo.replace('/dev/vda rw', `/dev/vda ${options}`));
    await fails('EROFS', () => 'read 1');
  }
});

t.test("a refusal from the start may be the storage monitor's own fault", async (t) => {
  const program = new FakeProgram(t);
  const { watch, of } = watchOf(t, program);
  program.answer = () => 'EACCES';
  watch.watch(['/var/a']);
  t.ok(await until(() => of('/var/a')?.refusal !== undefined));
  t.match(of('/var/a'), { answeredMs: null, error: 'EACCES' });
});

function volume(program: FakeProgram, i: number, disk: string): string {
  const path = `/dev/my-san/vm-${i}`;
  program.device(`dm-${i}`, { 'dm/uuid': `LVM-${i}`, 'dm/name': `my--san-vm--${i}`, [`slaves/${disk}`]: '' }, path);
  return path;
}

t.test('logical volumes on the same disks share a process', async (t) => {
  const program = new FakeProgram(t);
  const { watch, of, answers } = watchOf(t, program);
  const paths = Array.from({ length: 100 }, (_, i) => volume(program, i, i === 99 ? 'sdb' : 'sda'));
  program.answer = (path) => (path === paths[99] ? '' : 'read 1');
  watch.watch([...paths, '/dev/my-san/not-activated']);
  t.ok((await answers('/dev/my-san/vm-98')) && (await answers('/dev/my-san/vm-98')), 'the other disk hangs alone');
  t.strictSame([watch.leftOut, program.connections], [[], 2]);
  t.match(of('/dev/my-san/vm-99'), { place: '/dev/my-san', answeredMs: null });
  t.match(of('/dev/my-san/not-activated'), { isAbsent: true });
});

t.test('a device that vanishes is a fault only where a VM uses it', async (t) => {
  const program = new FakeProgram(t);
  const { watch, of, answers } = watchOf(t, program);
  const path = volume(program, 1, 'sda');
  let isInUse = true;
  watch.watch([path], () => isInUse);
  t.ok(await answers(path));
  rmSync(join(program.root, path));
  program.answer = () => 'ENOENT';
  t.ok(await until(() => of(path)?.error === 'ENOENT'));
  t.equal(of(path)?.place, '/dev/my-san');
  isInUse = false;
  t.ok(await until(() => of(path)?.isAbsent === true));
});

t.test('an RBD image with an exclusive lock, and DRBD, are read only where their VM runs', async (t) => {
  const program = new FakeProgram(t);
  const { watch, of, answers } = watchOf(t, program);
  program.device('rbd0', { '/sys/bus/rbd/devices/0/features': '0x000000000000003d' }, '/dev/rbd/vms/locked');
  program.device('rbd1', { '/sys/bus/rbd/devices/1/features': '0x0000000000000001' }, '/dev/rbd/vms/shared');
  program.device('drbd0');
  const exclusive = ['/dev/rbd/vms/locked', '/dev/drbd0', volume(program, 1, 'rbd0')];
  let isInUse = false;
  watch.watch([...exclusive, '/dev/rbd/vms/shared'], () => isInUse);
  t.ok((await answers('/dev/rbd/vms/shared')) && (await answers('/dev/rbd/vms/shared')));
  t.strictSame([...new Set(program.asked.flat())], ['/dev/rbd/vms/shared']);
  isInUse = true;
  t.ok(await until(() => exclusive.every((path) => program.asked.flat().includes(path))));

  program.answer = (path) => (path === '/dev/drbd0' ? '' : 'read 1');
  const reads = () => program.asked.flat().filter((path) => path === '/dev/drbd0').length;
  const before = reads();
  t.ok(await until(() => reads() > before));
  isInUse = false;
  t.ok(await until(() => of('/dev/rbd/vms/locked')?.isAbsent === true));
  t.equal(of('/dev/drbd0')?.isAbsent, undefined, 'a read that hangs still counts while the VM is being stopped');
});

t.test('network disks are opened by qemu-io, one at a time for each pool', async (t) => {
  const program = new FakeProgram(t);
  const output = { stdout: '', stderr: 'qemu-io: no way\n', truncated: false };
  let end: ProcessEnd = { kind: 'exit', status: 1 };
  const calls: (readonly string[])[] = [];
  const run: CommandRunner = async (_, { args }) => {
    calls.push(args);
    return { ...end, ...output };
  };
  const { watch, of, answers } = watchOf(t, { socket: program.socket, root: program.root, run });
  const disk = networkDiskName({
    place: 'rbd://mon/vms',
    options: { driver: 'rbd', image: 'a' },
    secretFile: '/k',
    mayRead: false,
  });
  watch.watch([disk]);
  t.ok(await until(() => of(disk)?.refusal === 'qemu-io: no way'));
  const image = 'json:{"driver":"raw","file":{"driver":"rbd","image":"a"}}';
  t.strictSame(calls[0], ['--object', 'secret,id=secret0,format=base64,file=/k', '-r', '-c', 'length', image]);
  end = { kind: 'exit', status: 0 };
  t.ok(await answers(disk));
  end = { kind: 'exit', status: 1 };
  t.ok(await until(() => of(disk)?.error === 'EIO'));
  t.equal(of(disk)?.refusal, undefined, 'it has worked before');
  end = { kind: 'timeout', survivors: [] };
  t.ok(await until(() => of(disk)?.error === null));
  t.ok((of(disk)?.answeredMs ?? 0) < clock.bootMs() - intervalMs / 2, 'it hangs');
  end = { kind: 'exit', status: 127 };
  t.ok(await until(() => of(disk)?.watchedMs === null), 'without qemu-io, it is unknown');
});

t.test('a network disk that has never answered is a fault, also for a new agent', async (t) => {
  const { socket, root } = new FakeProgram(t);
  let reads = 0;
  const run: CommandRunner = async () => {
    reads++;
    return noAnswer;
  };
  const { watch, of } = watchOf(t, { socket, root, run });
  const disk = networkDiskName({
    place: 'rbd://mon/vms',
    options: { driver: 'rbd' },
    secretFile: null,
    mayRead: false,
  });
  watch.watch([disk]);
  t.ok(await until(() => reads > 1));
  t.matchOnly(of(disk), { place: 'rbd://mon/vms', answeredMs: null, watchedMs: Number, error: null });
});

t.test('a closed connection is reopened after a delay', async (t) => {
  const program = new FakeProgram(t);
  const { watch, of, answers } = watchOf(t, program);
  watch.watch(['/var/a']);
  t.ok(await answers('/var/a'));
  program.greeting = '';
  program.disconnect();
  t.ok(await until(() => program.asked.length === 2));
  t.match(of('/var/a'), { watchedMs: null, error: /^connect / }, 'systemd has not started the next process');
  program.greeting = 'ready\n';
  program.disconnect();
  const nowMs = clock.bootMs();
  t.ok(await answers('/var/a'));
  t.ok((of('/var/a')?.watchedMs ?? 0) >= nowMs, 'it was not monitored in between');
  t.equal(of('/var/a')?.error, null);

  const lost = watchOf(t, { socket: join(program.root, 'missing'), root: program.root });
  lost.watch.watch(['/var/a']);
  t.ok(await until(() => lost.of('/var/a')?.error === 'connect ENOENT'));
  t.equal(lost.of('/var/a')?.watchedMs, null);
});

t.test('storage that was replaced is read, although the old one hangs', async (t) => {
  const program = new FakeProgram(t);
  const { watch, of, answers } = watchOf(t, program);
  program.answer = () => '';
  watch.watch(['/srv/disks/a']);
  t.ok(await until(() => program.asked[0]?.length === 1));
  program.answer = () => 'read 1';
  program.mount(mountinfo.replace('0:50', '0:58'));
  t.ok(await answers('/srv/disks/a'));
  t.equal(program.asked.length, 2);
  t.equal(of('/srv/disks/a')?.error, null);
});

t.test('there is a limit, and storage beyond it is reported', async (t) => {
  const program = new FakeProgram(t);
  const { watch, answers } = watchOf(t, program);
  const paths = Array.from({ length: 70 }, (_, i) => `/dev/sd${i}`);
  for (const path of paths) program.device(path.slice('/dev/'.length));
  watch.watch(paths);
  t.ok(await answers('/dev/sd63'));
  t.strictSame(watch.leftOut, paths.slice(64));
  t.equal(watch.conditions().size, 64);
  t.equal(program.connections, 64);
  watch.watch(paths.slice(10));
  t.ok(await answers('/dev/sd69'));
  t.strictSame(watch.leftOut, []);
});

t.test('time in which the node is stalled does not count as monitored', async (t) => {
  const program = new FakeProgram(t);
  program.answer = () => '';
  let sleptMs = 0;
  const { watch, of } = watchOf(t, { ...program, clock: { bootMs: () => clock.bootMs() + sleptMs } });
  watch.watch(['/var/a']);
  t.ok(await until(() => program.asked[0]?.length === 1));
  const silentMs = () => clock.bootMs() + sleptMs - (of('/var/a')?.watchedMs ?? 0);
  sleptMs = 3_600_000;
  t.ok(silentMs() < 60_000);
  await sleep(4 * intervalMs);
  t.ok(silentMs() < 60_000, 'also after it has polled');
  t.strictSame(program.asked, [['/var/a']], 'one question is enough');
});
