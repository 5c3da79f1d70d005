/**
 * `npm run bench:keeper`: measures how late the watchdog keeper pets while this host is under load, how much CPU time
 * it takes, and that it allocates no memory.
 */

import { type ChildProcess, fork, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createConnection, type Socket } from 'node:net';
import { cpus, freemem, release, tmpdir, totalmem } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { serverLimits } from '../../../src/api/agent-access.js';
import { chosenNames, endOnSignals, readOptions, root, until } from '../command.js';
import type { LatenessFigures, PetterFigures } from './petter.js';

const loadNames = ['idle', 'cpu', 'memory', 'javascript', 'clients'] as const;
type Load = (typeof loadNames)[number];

const program = (name: string) => fileURLToPath(new URL(name, import.meta.url));
const source = (name: string) => join(root, 'scripts', 'labs', 'keeper', name);
const emulatorProgram = join(root, 'build', 'Release', 'watchdog-emulator');
const keeperThread = 'hf-keeper';
/** The shortest interval that the keeper accepts: the more pets, the more exact the quantiles. */
const petIntervalMs = 50;
const askingClients = 1_000;
const countClientsMs = 500;
/** The lateness that the design promises where the kernel grants SCHED_FIFO. */
const aims = { p999Ms: 1, maxMs: 10 };
const pageBytes = 4_096;
/** Rare enough that an idle computer stays idle. */
const witnessPeriodMs = 25;
/** The time for which the load runs before anything is measured. */
const settleMs = 1_000;
const answerLimitMs = 30_000;
const hasRealtime = spawnSync('chrt', ['--fifo', '30', 'true'], { stdio: 'ignore' }).status === 0;
/** SCHED_FIFO in sched(7). */
const schedFifo = 1;
/** Pids are only comparable within one namespace. */
const pidNamespace = readlinkSync('/proc/self/ns/pid').replace(/\D/g, '');
/** The processes of a bench that is killed die with it. */
const withMe = ['--pdeathsig', 'KILL'];

const usage = `usage: npm run bench:keeper -- [--minutes M] [--only LOAD,...] [--json]

Measures how late the keeper pets under load, how much CPU time it takes, and whether it allocates memory. The watchdog
is emulated; the keeper's thread is the real one. Exits with 1 if a run missed an aim, a pet failed or the keeper allocated
memory, and with 2 if a run measured nothing.
  --minutes M   the time for each load, 0.01 to 50 (10)
  --only LOAD   only these loads: ${loadNames.join(', ')}
  --json        prints every figure as JSON at the end`;

const options = readOptions(
  'bench:keeper',
  usage,
  { minutes: { type: 'string' }, only: { type: 'string', multiple: true }, json: { type: 'boolean' } },
  (values) => {
    const minutes = Number(values.minutes ?? 10);
    // The petter's lease lasts an hour.
    if (!(minutes >= 0.01 && minutes <= 50)) {
      throw new Error(`--minutes is '${values.minutes}', but must be from 0.01 to 50`);
    }
    return { minutes, loads: chosenNames('--only', values.only ?? [], loadNames), json: values.json === true };
  },
);

interface Costs {
  readonly stolenMs: number;
  readonly cpuMs: number;
  readonly realtime: boolean;
  readonly allocations: number;
  readonly allocationsElsewhere: number;
}

type Result = ReturnType<typeof difference> & {
  readonly load: Load;
  /** Under the load `clients`: how many connections the socket kept most of the time. */
  readonly keptClients: number | null;
  /** The longest delay of a thread that only wakes up; null if the kernel grants no SCHED_FIFO. */
  readonly machineMaxMs: number | null;
};

/** One load: a process that stands for the machine, the watchdog emulator, the petter, and what makes the load. */
class Run {
  readonly #folder = mkdtempSync(join(tmpdir(), `holdfast-bench-${pidNamespace}-${process.pid}-`));
  readonly #processes: ChildProcess[] = [];
  readonly #clients: Socket[] = [];
  #timer: NodeJS.Timeout | undefined;
  #break: (error: Error) => void = () => undefined;
  /** Rejects when a process ends that has to live as long as the run. */
  readonly #broken = new Promise<never>((_, reject) => {
    this.#break = reject;
  });

  measure(load: Load, minutes: number): Promise<Result> {
    return Promise.race([this.#measure(load, minutes), this.#broken]);
  }

  async #measure(load: Load, minutes: number): Promise<Result> {
    const counter = this.#compile('allocations', ['-shared', '-fPIC', `-DTHREAD="${keeperThread}"`]);
    const beginWitness = this.#startWitnesses(this.#compile('witness'));
    const socket = join(this.#folder, 'socket');
    const petter = await this.#startPetter(counter, [await this.#startEmulator(), socket, String(petIntervalMs), load]);
    this.#startLoad(load);
    if (load === 'clients') await this.#startClients(socket);
    await sleep(settleMs);
    // All figures are differences between these two moments.
    const countClients = load === 'clients' ? countConnections(socket) : () => null;
    const endWitness = beginWitness();
    const before = { ...this.#costs(petter), ...(await ask(petter, 'arm')) };
    await sleep(minutes * 60_000);
    const after = { ...(await ask(petter, 'figures')), ...this.#costs(petter) };
    return { load, keptClients: countClients(), ...difference(before, after), machineMaxMs: await endWitness() };
  }

  #startLoad(load: Load): void {
    const start = (...args: readonly string[]) => this.#spawn(process.execPath, [program('load.js'), ...args]);
    if (load === 'cpu') for (let i = 0; i < 3 * cpus().length; i++) start('cpu');
    if (load === 'memory') start('memory', String(Math.floor((freemem() / 2 ** 20) * 0.8)));
  }

  #spawn(command: string, args: readonly string[]): ChildProcess {
    const child = spawn('setpriv', [...withMe, command, ...args], { stdio: ['ignore', 'ignore', 'inherit'] });
    this.#need(child, [command, ...args].join(' '));
    return child;
  }

  #need(child: ChildProcess, name: string): void {
    this.#processes.push(child);
    child.once('error', this.#break);
    child.once('exit', (code, signal) =>
      this.#break(new Error(`nothing was measured, because '${name}' has ended (${signal ?? `code ${code}`})`)),
    );
  }

  async #startEmulator(): Promise<string> {
    const socket = join(this.#folder, 'watchdog');
    const pidFile = join(this.#folder, 'machine.pid');
    writeFileSync(pidFile, `${this.#spawn('sleep', ['infinity']).pid}\n`);
    const args = ['--socket', socket, '--machine-pid-file', pidFile];
    // The emulator stands for hardware, which no load makes slower.
    if (hasRealtime) this.#spawn('chrt', ['--fifo', '30', emulatorProgram, ...args]);
    else this.#spawn(emulatorProgram, args);
    await until('the watchdog emulator to listen', () => existsSync(socket), 10_000);
    return socket;
  }

  async #startPetter(counter: string, args: readonly string[]): Promise<ChildProcess> {
    const allocations = join(this.#folder, 'allocations');
    writeFileSync(allocations, Buffer.alloc(pageBytes));
    const env = { ...process.env, LD_PRELOAD: counter, ALLOCATIONS: allocations };
    const execArgv = [...withMe, process.execPath];
    const petter = fork(program('petter.js'), [...args], { env, execPath: 'setpriv', execArgv });
    this.#need(petter, 'petter.js');
    await messageOf(petter);
    return petter;
  }

  /**
   * Starts a thread on each processor that does nothing but wake up. The returned function begins the measurement, and
   * the function that this one returns ends it and resolves to the longest delay.
   */
  #startWitnesses(file: string): () => () => Promise<number | null> {
    const witnesses = cpus().map((_, cpu) =>
      spawn(file, [String(cpu), String(witnessPeriodMs)], { stdio: ['pipe', 'pipe', 'inherit'] }),
    );
    this.#processes.push(...witnesses);
    const outputs = witnesses.map((witness) => text(witness.stdout));
    for (const { stdin } of witnesses) stdin.on('error', () => undefined);
    return () => {
      for (const { stdin } of witnesses) stdin.write('\n');
      return async () => {
        for (const { stdin } of witnesses) stdin.end();
        const lateMs = (await Promise.all(outputs)).map(Number);
        return lateMs.includes(0) ? null : Math.max(...lateMs);
      };
    };
  }

  #compile(name: string, flags: readonly string[] = []): string {
    const file = join(this.#folder, `${name}.program`);
    const built = spawnSync('g++', ['-std=c++17', '-O2', ...flags, '-o', file, source(`${name}.cc`)]);
    if (built.status !== 0) throw new Error(`g++ cannot compile ${name}.cc: ${built.stderr}`);
    return file;
  }

  /** Keeps as many clients connected as the socket allows. Each sends half a request and then nothing. */
  async #startClients(path: string): Promise<void> {
    for (let number = 1; number <= askingClients; number++) {
      this.#clients.push(stuckClient(path));
      if (number % 50 === 0) await sleep(20);
    }
    // A client that is turned away tries again, so that their number stays the same.
    this.#timer = setInterval(() => {
      for (const [i, client] of this.#clients.entries()) if (client.destroyed) this.#clients[i] = stuckClient(path);
    }, 200);
  }

  #costs({ pid }: ChildProcess): Costs {
    const tasks = `/proc/${pid}/task`;
    const read = (id: string, file: string) => readFileSync(join(tasks, id, file), 'utf8').trim();
    const keeper = readdirSync(tasks).find((id) => read(id, 'comm') === keeperThread);
    if (keeper === undefined) throw new Error(`the petter has no thread '${keeperThread}'`);
    const [cpuNs] = read(keeper, 'schedstat').split(' ');
    // proc(5) numbers the fields from 1, and the third is the first one behind the name.
    const policy = read(keeper, 'stat').split(') ').at(-1)?.split(' ')[41 - 3];
    const counts = readFileSync(join(this.#folder, 'allocations'));
    return {
      stolenMs: stolenMs(),
      cpuMs: Number(cpuNs) / 1e6,
      realtime: Number(policy) === schedFifo,
      allocations: Number(counts.readBigUInt64LE(0)),
      allocationsElsewhere: Number(counts.readBigUInt64LE(8)),
    };
  }

  end(): void {
    clearInterval(this.#timer);
    for (const client of this.#clients) client.destroy();
    for (const child of this.#processes) child.kill('SIGKILL');
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

function stuckClient(path: string): Socket {
  const client = createConnection(path, () => client.write('GET /v1/status HTT'));
  // Without reading it would never notice that it was turned away.
  return client.on('error', () => undefined).resume();
}

/** The time that a hypervisor has taken from all processors together: /proc/stat, proc(5), in ticks of 10 ms. */
function stolenMs(): number {
  const fields = readFileSync('/proc/stat', 'utf8').split(/\s+/);
  return Number(fields[8]) * 10;
}

/**
 * Counts the socket's accepted connections again and again. The returned function ends that and returns the median. The
 * server turns stuck clients out together when their time is up, and then there are few for a moment.
 */
function countConnections(path: string): () => number {
  const counts: number[] = [];
  const count = () => counts.push(acceptedOn(path));
  const timer = setInterval(count, countClientsMs);
  count();
  return () => {
    clearInterval(timer);
    const kept = counts.sort((a, b) => a - b)[Math.floor(counts.length / 2)] ?? 0;
    if (kept >= serverLimits.served) return kept;
    throw new Error(`nothing was measured, because the socket kept only ${kept} of ${serverLimits.served} clients`);
  };
}

/** In /proc/net/unix state 03 is an accepted connection, and 02 one that waits to be accepted. */
function acceptedOn(path: string): number {
  const lines = readFileSync('/proc/net/unix', 'utf8').split('\n');
  return lines.filter((line) => line.endsWith(` ${path}`) && line.split(/\s+/)[5] === '03').length;
}

/** Removes the directories of benches that were killed. */
function removeAbandoned(): void {
  for (const name of readdirSync(tmpdir())) {
    const [, space, pid] = /^holdfast-bench-(\d+)-(\d+)-\w{6}$/.exec(name) ?? [];
    if (space !== pidNamespace || existsSync(`/proc/${pid}`)) continue;
    const folder = join(tmpdir(), name);
    const found = lstatSync(folder, { throwIfNoEntry: false });
    if (found?.isDirectory() && found.uid === process.getuid?.()) rmSync(folder, { recursive: true, force: true });
  }
}

async function messageOf(petter: ChildProcess): Promise<unknown> {
  const message = once(petter, 'message', { signal: AbortSignal.timeout(answerLimitMs) });
  const [value] = await message.catch(() => {
    throw new Error(`the petter did not answer within ${answerLimitMs / 1_000} s`);
  });
  return value;
}

async function ask(petter: ChildProcess, message: 'arm' | 'figures'): Promise<PetterFigures> {
  petter.send(message);
  return (await messageOf(petter)) as PetterFigures;
}

function difference(before: PetterFigures & Costs, after: PetterFigures & Costs) {
  const overMs = after.bootMs - before.bootMs;
  const { begun, done, pets, failedPets, realtime, memoryLocked } = after;
  const allocationsElsewhere = after.allocationsElsewhere - before.allocationsElsewhere;
  if (allocationsElsewhere === 0) {
    throw new Error('nothing was measured, because not even the allocations of the other threads were counted');
  }
  // Only the beginning counts: the rest is the emulator's, and a kernel driver takes a pet in microseconds.
  const isHeld = realtime && begun.p999Ms <= aims.p999Ms && begun.maxMs <= aims.maxMs;
  return {
    ...{ pets, failedPets, begun, done, realtime, memoryLocked, allocationsElsewhere },
    // The first pet belongs to the arming and was not planned.
    missed: begun.planned - (pets - 1) - failedPets,
    wakeupsPerS: ((after.wakeups - before.wakeups) * 1_000) / overMs,
    cpuPercent: ((after.cpuMs - before.cpuMs) * 100) / overMs,
    allocations: after.allocations - before.allocations,
    stolenMs: after.stolenMs - before.stolenMs,
    /** Null where the kernel grants no SCHED_FIFO. */
    held: hasRealtime ? isHeld : null,
  };
}

// --- the table

const legend = `held: pets began at most ${aims.p999Ms} ms late at p99.9 (of 1000 pets or more) and at most ${aims.maxMs} ms late, with SCHED_FIFO
missed: pets that were due while a late one kept them waiting
allocations: of the keeper, which must make none; elsewhere: of the other threads, to show that the counting works
machine max: how late a thread woke that does nothing else; stolen: what a hypervisor took from all processors
Ctrl-C ends the bench.`;

/** The columns after those for lateness, with their widths. */
const otherColumns = [
  ['pets', 9],
  ['missed', 8],
  ['wakeups/s', 11],
  ['CPU %', 8],
  ['allocations', 13],
  ['elsewhere', 11],
  ['machine max', 13],
  ['stolen', 11],
] as const;

function row(cells: readonly string[]): string {
  return otherColumns.map(([, width], i) => (cells[i] ?? '').padStart(width)).join('');
}

function heads(): string {
  const above = `${''.padEnd(12)}${'late to begin'.padStart(36)}${'late to end (emulator)'.padStart(36)}`;
  const late = ['p50', 'p99.9', 'max'].map((name) => name.padStart(12)).join('');
  return `${above}\n${'load'.padEnd(12)}${late}${late}${row(otherColumns.map(([name]) => name))}`;
}

/** One line for a run, and a second one for the load `clients`. */
function lines(run: Result): string {
  const ms = (value: number) => `${value.toFixed(3)} ms`;
  const late = ({ p50Ms, p999Ms, maxMs }: LatenessFigures) =>
    [p50Ms, p999Ms, maxMs].map((value) => ms(value).padStart(12)).join('');
  const rest = row([
    String(run.pets),
    String(run.missed),
    run.wakeupsPerS.toFixed(1),
    run.cpuPercent.toFixed(2),
    String(run.allocations),
    String(run.allocationsElsewhere),
    run.machineMaxMs === null ? '' : ms(run.machineMaxMs),
    `${run.stolenMs} ms`,
  ]);
  const line = `${run.load.padEnd(12)}${late(run.begun)}${late(run.done)}${rest}  ${verdict(run)}`;
  if (run.keptClients === null) return line;
  return `${line}\n${''.padEnd(12)}${askingClients} clients asked, and the socket kept ${run.keptClients} of them at a time`;
}

function verdict({ held, realtime }: Result): string {
  if (held === null) return 'no SCHED_FIFO';
  if (held) return 'held';
  return realtime ? 'MISSED' : 'MISSED: the keeper has no SCHED_FIFO';
}

/** Shows on a terminal how long the run still takes. The returned function removes that line. */
function showProgress(load: Load): () => void {
  if (options.json || !process.stderr.isTTY) return () => undefined;
  const startMs = performance.now();
  const show = () => {
    const leftS = Math.max(0, Math.ceil(options.minutes * 60 - (performance.now() - startMs) / 1_000));
    process.stderr.write(`\r${load} ... ${leftS} s \x1b[K`);
  };
  show();
  const timer = setInterval(show, 1_000);
  return () => {
    clearInterval(timer);
    process.stderr.write('\r\x1b[K');
  };
}

let current: Run | null = null;
endOnSignals(() => current?.end());

async function measureAll(): Promise<Result[]> {
  const { loads, minutes, json } = options;
  const print = (line: string) => process.stdout.write(`${line}\n`);
  const computer = `${cpus()[0]?.model} x ${cpus().length}, ${Math.round(totalmem() / 2 ** 30)} GiB`;
  const machine = `${computer}, Linux ${release()}, Node ${process.version}`;
  if (!json)
    print(`${machine}; a pet every ${petIntervalMs} ms, ${minutes} min for each load\n${legend}\n\n${heads()}`);
  removeAbandoned();
  const runs: Result[] = [];
  for (const load of loads) {
    const endProgress = showProgress(load);
    current = new Run();
    try {
      runs.push(await current.measure(load, minutes));
    } finally {
      current.end();
      endProgress();
    }
    if (!json) print(lines(runs.at(-1) as Result));
  }
  if (json) print(JSON.stringify({ machine, minutes, petIntervalMs, runs }, null, 2));
  return runs;
}

measureAll().then(
  (runs) => {
    const failed = runs.some(({ held, failedPets, allocations }) => held === false || failedPets + allocations > 0);
    process.exit(failed ? 1 : 0);
  },
  (error: Error) => {
    process.stderr.write(`bench:keeper: ${error.message}\n`);
    process.exit(2);
  },
);
