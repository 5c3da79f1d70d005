/** One QEMU guest: starts it, runs commands in it, and records what happens to it. */

import { type ChildProcess, spawn } from 'node:child_process';
import { EventEmitter } from 'node:events';
import { createWriteStream, type WriteStream } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { messageOf } from '../command.js';
import { monotonicMs } from '../host.js';
import type { Call } from './checker.js';
import { Control, GuestClock, openLineSocket, type QemuEvent, Qmp } from './ports.js';

/** Something that was seen of a guest, with the host's time. */
export type Seen =
  | Reset
  | Traced
  | Witnessed
  /** A line that the guest wrote to its console or its control port. */
  | { readonly kind: 'console' | 'control'; readonly atMs: number; readonly line: string }
  /** QEMU reports that the watchdog has fired. */
  | { readonly kind: 'watchdog'; readonly atMs: number }
  /** Any other event of QEMU. */
  | { readonly kind: 'event'; readonly atMs: number; readonly name: string; readonly data: object };

/** The guest stands still and is about to be reset. */
export interface Reset {
  readonly kind: 'reset';
  readonly atMs: number;
  readonly by: 'guest' | 'lab';
  /** The time at which QEMU reported that the watchdog has fired; null if it did not. */
  readonly reportedMs: number | null;
}

/** A call of a function of the watchdog driver, from the kernel's trace. */
export interface Traced extends Call {
  readonly kind: 'pet' | 'close';
  readonly name: string;
  readonly program: string;
  readonly thread: number;
}

/** The witness resource runs here. */
export interface Witnessed {
  readonly kind: 'runs';
  readonly atMs: number;
  /** Counts from 1 since the resource was started. */
  readonly count: number;
}

/** The guest takes commands. */
export const isReady = (each: Seen) => each.kind === 'control' && each.line === '0 = 0';
/** A kernel has booted, and its loader runs. */
export const isBoot = (each: Seen) => each.kind === 'console' && each.line.includes('LAB loader runs');
export const isReset = (each: Seen): each is Reset => each.kind === 'reset';
export const isPet = (each: Seen): each is Traced => each.kind === 'pet';
export const isClose = (each: Seen): each is Traced => each.kind === 'close';
export const isRun = (each: Seen): each is Witnessed => each.kind === 'runs';
/** A script of the guest cannot do its part. */
const isLabFailure = (each: Seen) => each.kind === 'console' && each.line.includes('LAB FAILED');

/** Guards commands that need the agent. Without it the CLI would keep an emulated processor busy for nothing. */
export const agentIsThere = '[ -S /run/holdfast/holdfast.sock ]';

const startMs = 120_000;
const commandMs = 90_000;
const askMs = 100;
const endMs = 3_000;
/** More than a lab of an hour sees of one guest. */
const maxSeen = 200_000;

const portNames = ['console', 'control', 'observer', 'witness'] as const;
type PortName = (typeof portNames)[number];
/** The path of each port's socket. */
export type Sockets = Readonly<Record<PortName | 'qmp', string>>;

export class Guest extends EventEmitter<{ readonly seen: [Seen]; readonly over: [] }> {
  readonly seen: Seen[] = [];
  readonly #directory: string;
  readonly #log: WriteStream;
  readonly #ports = new Map<PortName, Socket>();
  readonly #clock = new GuestClock();
  readonly #startedMs = monotonicMs();
  readonly #qmp = new Qmp((event) => this.#onEvent(event));
  readonly #control = new Control((text) => this.#ports.get('control')?.write(text));
  #process: ChildProcess | null = null;
  #ended = Promise.resolve();
  #asking: NodeJS.Timeout | undefined;
  #catchesResets = false;
  /** While the lab resets the guest, the boot that is ending may still answer for a moment. */
  #isBeingReset = false;
  #reportedMs: number | null = null;

  /** @param directory belongs to this guest alone, for its sockets and its log */
  constructor(
    readonly name: string,
    directory: string,
  ) {
    super();
    this.setMaxListeners(0);
    this.#directory = directory;
    this.#log = createWriteStream(join(directory, 'guest.log'), { flags: 'a' });
  }

  /** Starts QEMU with the arguments for these sockets. Leaves nothing running if it rejects. */
  async start(argumentsFor: (sockets: Sockets) => readonly string[]): Promise<void> {
    try {
      await this.#start(argumentsFor);
    } catch (error) {
      await this.stop();
      throw error;
    }
  }

  async #start(argumentsFor: (sockets: Sockets) => readonly string[]): Promise<void> {
    const path = (name: string) => join(this.#directory, name);
    const sockets = Object.fromEntries([...portNames, 'qmp'].map((name) => [name, path(name)])) as Sockets;
    // A guest that has to wait for a processor cannot restart its agent in time, so it goes before other programs. It
    // dies with this process.
    const command = ['--pdeathsig', 'KILL', 'nice', '-n', '-5', 'qemu-system-x86_64', ...argumentsFor(sockets)];
    // With autogroups the kernel divides the processors among sessions, and all guests in one would get a single share.
    const child = spawn('setpriv', command, { detached: true, stdio: ['ignore', 'ignore', 'pipe'] });
    this.#process = child;
    child.stderr.on('data', (text) => this.#note('qemu', String(text).trim()));
    this.#ended = new Promise((resolve) => child.once('exit', () => resolve()));
    child.once('error', (error) => this.#note('qemu', error.message));
    const options = { limitMs: startMs, isAlive: () => this.isRunning() };
    for (const name of portNames) {
      this.#ports.set(name, await openLineSocket(sockets[name], (line) => this.#take(name, line), options));
    }
    await this.#qmp.open(sockets.qmp, options);
    const ask = () => this.#ports.get('observer')?.write(`${this.#clock.ask(monotonicMs())}\n`);
    this.#asking = setInterval(ask, askMs);
  }

  isRunning(): boolean {
    const child = this.#process;
    return child?.pid !== undefined && child.exitCode === null && child.signalCode === null;
  }

  /** Runs a shell command in the guest and returns its output. */
  sh(command: string, limitMs = commandMs): Promise<string> {
    return this.#control.run(command, limitMs);
  }

  /** Presses the reset button. */
  reset(): void {
    this.#onReset('lab', monotonicMs());
  }

  /** Returns what was seen since `sinceMs` and matches. */
  find<S extends Seen>(sinceMs: number, matches: (each: Seen) => each is S): S[];
  find(sinceMs: number, matches: (each: Seen) => boolean): Seen[];
  find(sinceMs: number, matches: (each: Seen) => boolean): Seen[] {
    return this.seen.filter((each) => each.atMs >= sinceMs && matches(each));
  }

  /**
   * Returns the first thing since `sinceMs` that matches, whether it was seen already or will be within `limitMs`.
   * Rejects at once if a script of the guest fails.
   */
  until<S extends Seen>(what: string, sinceMs: number, matches: (each: Seen) => each is S, limitMs: number): Promise<S>;
  until(what: string, sinceMs: number, matches: (each: Seen) => boolean, limitMs: number): Promise<Seen>;
  until(what: string, sinceMs: number, matches: (each: Seen) => boolean, limitMs: number): Promise<Seen> {
    const isWanted = (each: Seen) => each.atMs >= sinceMs && (isLabFailure(each) || matches(each));
    return new Promise((resolve, reject) => {
      const end = () => {
        clearTimeout(late);
        this.off('seen', look);
        this.off('over', over);
      };
      const look = (each: Seen) => {
        if (!isWanted(each)) return;
        end();
        if (!isLabFailure(each)) resolve(each);
        else reject(new Error(`${this.name}: ${'line' in each ? each.line : ''}, before ${what}`));
      };
      const over = () => {
        end();
        reject(new Error(`${this.name}: QEMU ended before ${what}`));
      };
      const late = setTimeout(() => {
        end();
        reject(new Error(`${this.name}: no ${what} within ${limitMs} ms`));
      }, limitMs);
      this.on('seen', look);
      this.once('over', over);
      const known = this.seen.find(isWanted);
      if (known !== undefined) look(known);
    });
  }

  async stop(): Promise<void> {
    clearInterval(this.#asking);
    this.#control.abandon('the guest is being stopped');
    if (this.isRunning()) {
      this.#process?.kill('SIGTERM');
      const late = setTimeout(() => this.#process?.kill('SIGKILL'), endMs);
      await this.#ended;
      clearTimeout(late);
    }
    this.#qmp.close();
    for (const socket of this.#ports.values()) socket.destroy();
    this.emit('over');
    await new Promise<void>((resolve) => this.#log.end(resolve));
  }

  /** Ends QEMU without waiting, because the lab itself is ending. */
  kill(): void {
    if (this.isRunning()) this.#process?.kill('SIGKILL');
  }

  // --- resets

  #onEvent({ name, atMs, data }: QemuEvent): void {
    if (name === 'WATCHDOG') {
      this.#reportedMs = atMs;
      this.#see({ kind: 'watchdog', atMs });
    } else if (name === 'SHUTDOWN' && data.reason === 'guest-reset') this.#onReset('guest', atMs);
    else this.#see({ kind: 'event', name, atMs, data });
  }

  /**
   * QEMU was told to stop the guest instead of resetting it. So the event has the time of the reset, and not a time a
   * second later, when QEMU has loaded the memory again.
   */
  #onReset(by: Reset['by'], atMs: number): void {
    this.#see({ kind: 'reset', by, atMs, reportedMs: this.#reportedMs });
    this.#reportedMs = null;
    this.#catchesResets = false;
    this.#isBeingReset = true;
    this.#control.abandon(`${this.name} was reset`);
    this.#advance().catch((error) => this.#note('qemu', messageOf(error)));
  }

  async #advance(): Promise<void> {
    await this.#qmp.send('stop');
    // From here on only the next boot can answer.
    this.#clock.restart();
    this.#isBeingReset = false;
    await this.#qmp.send('set-action', { reboot: 'reset' });
    await this.#qmp.send('system_reset');
    await this.#qmp.send('cont');
  }

  /**
   * Begins to catch resets. Before the guest is up that would be wrong, since its firmware resets it about ten times.
   */
  #catchResets(): void {
    if (this.#catchesResets) return;
    this.#catchesResets = true;
    const catching = this.#qmp.send('set-action', { reboot: 'shutdown' });
    catching.catch((error) => this.#note('qemu', messageOf(error)));
  }

  // --- lines from the guest

  #take(port: PortName, line: string): void {
    if (port === 'control') this.#control.take(line);
    if (port === 'observer') this.#observe(line);
    else if (port === 'witness') this.#hear(line);
    else this.#see({ kind: port, line, atMs: monotonicMs() });
  }

  #hear(line: string): void {
    // A reset can cut a line off.
    const [, count] = /^runs (\d+)$/.exec(line) ?? [];
    if (count !== undefined) this.#see({ kind: 'runs', count: Number(count), atMs: monotonicMs() });
  }

  #observe(line: string): void {
    if (this.#isBeingReset) return;
    const [, question = '', bootNs] = /^clock (\d+) (\d+)$/.exec(line) ?? [];
    if (bootNs !== undefined) {
      // A late answer from an earlier boot does not prove that this boot is past its firmware.
      if (this.#clock.answered(question, Number(bootNs) / 1e6, monotonicMs())) this.#catchResets();
      return;
    }
    // `trace holdfastd-231 [000] ..... 12.345678: pet_softdog_ping: (softdog_ping+0x0/0x30 [softdog])`
    const pattern = /^trace\s+(.+)-(\d+)\s+\[\d+\]\s+\S+\s+(\d+\.\d+): (pet|close)_(\w+): /;
    const [, program = '', thread, seconds, kind, name = ''] = pattern.exec(line) ?? [];
    if (kind !== 'pet' && kind !== 'close') {
      this.#note('observer', line);
      return;
    }
    const time = this.#clock.toHost(Number(seconds) * 1e3);
    if (time !== null) this.#see({ kind, program, thread: Number(thread), name, ...time });
  }

  #see(each: Seen): void {
    this.seen.push(each);
    if (this.seen.length > maxSeen) this.seen.splice(0, maxSeen / 10);
    if (each.kind !== 'runs') this.#note(each.kind, describe(each), each.atMs);
    this.emit('seen', each);
  }

  #note(kind: string, text: string, atMs = monotonicMs()): void {
    this.#log.write(`${((atMs - this.#startedMs) / 1_000).toFixed(3)} ${kind} ${text}\n`);
  }
}

function describe(each: Seen): string {
  switch (each.kind) {
    case 'event':
      return `${each.name} ${JSON.stringify(each.data)}`;
    case 'reset':
      return `by ${each.by}`;
    case 'pet':
    case 'close':
      return `${each.name} by ${each.program}`;
    case 'console':
    case 'control':
      return each.line;
    default:
      return '';
  }
}
