/** One process of a guest: a QEMU with its QMP monitor, or a container. */

import { randomUUID } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { type GuestHabits, log } from './cluster.js';
import { lockIn } from './formats.js';
import type { Host } from './host.js';
import { NodeProcess } from './node-process.js';
import { type GuestFile, guestPath } from './tree.js';

/** The statuses in which a guest owns its disks. */
export type LiveStatus = 'running' | 'paused' | 'io-error' | 'guest-panicked';
export type Status = LiveStatus | 'prelaunch' | 'inmigrate' | 'postmigrate' | 'shutdown';

/** The time during which one process executed the guest. */
export interface Run {
  readonly node: number;
  /** New at each boot of the guest, and kept by a live migration. */
  readonly memory: string;
  /** `killed` includes a crash, a forced stop and the node's power loss. Null while it executes. */
  end: 'shutdown' | 'migrated' | 'killed' | null;
}

const qmeventdMs = 300;

export class Guest {
  status: Status;
  memory: string = randomUUID();
  readonly runs: Run[];
  readonly process: NodeProcess;
  #run: Run | null = null;
  #client = '0';
  #input = '';
  #isNegotiated = false;
  readonly #awaitingLock: (() => void)[] = [];

  /** @param runs those of all processes of this guest */
  constructor(
    readonly host: Host,
    readonly file: Pick<GuestFile, 'id' | 'type'>,
    status: 'prelaunch' | 'inmigrate',
    runs: Run[],
  ) {
    this.status = status;
    this.runs = runs;
    const kind = file.type === 'qemu' ? 'vm' : 'ct';
    this.process = new NodeProcess(host, kind, file.id, (event, text) => this.#take(event, text));
  }

  get habits(): GuestHabits {
    return this.host.cluster.guestHabits.get(this.file.id) ?? {};
  }

  get executes(): boolean {
    return this.#run !== null;
  }

  async resume(): Promise<void> {
    if (this.process.isGone) return;
    this.status = 'running';
    this.#emit('RESUME');
    if (this.#run !== null) return;
    this.#run = { node: this.host.node, memory: this.memory, end: null };
    this.runs.push(this.#run);
    this.host.cluster.noteWrites(this.file.id, this.host.node);
    this.#record('start');
    await this.#switchLock('lock');
  }

  /** Stops executing and releases the disks. The process stays. */
  async halt(status: 'postmigrate' | 'shutdown'): Promise<void> {
    this.status = status;
    this.#emit(status === 'shutdown' ? 'SHUTDOWN' : 'STOP');
    this.#endRun(status === 'shutdown' ? 'shutdown' : 'migrated');
    await this.#switchLock('unlock');
  }

  /** Presses the power button. */
  async powerDown(): Promise<void> {
    this.#emit('POWERDOWN');
    if (this.habits.ignoresAcpi || this.status !== 'running') return;
    await sleep(this.habits.shutdownMs ?? 500);
    if (this.status !== 'running' || this.process.isGone) return;
    await this.halt('shutdown');
    if (this.file.type === 'qemu') {
      do await sleep(qmeventdMs);
      while (!this.process.isGone && (this.host.habits.qmeventdIsDead || this.#isInBackup()));
    }
    // A start during the backup may have revived it.
    if (!this.executes) this.process.send('exit');
  }

  #isInBackup(): boolean {
    return lockIn(this.host.view.read(guestPath(this.file, this.host.node)) ?? '') === 'backup';
  }

  #switchLock(verb: 'lock' | 'unlock'): Promise<void> {
    this.process.send(verb);
    return this.process.isGone ? Promise.resolve() : new Promise((resolve) => this.#awaitingLock.push(resolve));
  }

  #take(event: string, text: string): void {
    if (event === 'refused') {
      this.#record('refused');
      this.host.cluster.violations.add(`guest ${this.file.id} was started on ${this.host.name} while it ran elsewhere`);
    }
    if (['locked', 'refused', 'unlocked'].includes(event)) this.#awaitingLock.shift()?.();
    else if (event === 'term') this.process.send('exit');
    else if (event === 'data') this.#parse(text);
    else if (event === 'client') {
      [this.#client, this.#input, this.#isNegotiated] = [text, '', false];
      this.#say({ QMP: { version: { qemu: { major: 10, minor: 1, micro: 0 }, package: '' }, capabilities: [] } });
    } else if (event === 'gone') {
      this.#endRun('killed');
      for (const resolve of this.#awaitingLock.splice(0)) resolve();
    }
  }

  /** QMP is a stream of JSON objects, with or without line breaks. */
  #parse(text: string): void {
    for (const part of text.split(/(?<=})/)) {
      this.#input += part;
      let request: { execute?: string; id?: unknown };
      try {
        request = JSON.parse(this.#input) ?? {};
      } catch {
        continue;
      }
      this.#input = '';
      if (!this.habits.qmpIsSilent) this.#say({ ...this.#execute(request.execute), id: request.id });
    }
  }

  #execute(command: string | undefined): object {
    const error = (kind: string, desc: string) => ({ error: { class: kind, desc } });
    if (!this.#isNegotiated) {
      this.#isNegotiated = command === 'qmp_capabilities';
      return this.#isNegotiated ? { return: {} } : error('CommandNotFound', 'Expecting capabilities negotiation');
    }
    switch (command) {
      case 'query-status':
        return { return: { status: this.status, running: this.status === 'running' } };
      case 'system_powerdown':
        void this.powerDown();
        break;
      case 'cont':
        if (this.status === 'shutdown' || this.status === 'guest-panicked') {
          return error('GenericError', 'Resetting the Virtual Machine is required');
        }
        if (this.status !== 'inmigrate') void this.resume();
        break;
      case 'stop':
        if (this.status !== 'running') break;
        this.status = 'paused';
        this.#emit('STOP');
        break;
      case 'quit':
        setImmediate(() => this.process.send('exit'));
        break;
      default:
        return error('CommandNotFound', `The command ${command} has not been found`);
    }
    return { return: {} };
  }

  #emit(event: string): void {
    const timestamp = { seconds: Math.floor(Date.now() / 1_000), microseconds: 0 };
    if (this.#isNegotiated) this.#say({ timestamp, event });
  }

  #say(message: object): void {
    if (this.file.type === 'lxc' || this.habits.qmpIsSilent) return;
    this.process.send(`send ${this.#client} ${JSON.stringify(message)}`);
  }

  #endRun(end: NonNullable<Run['end']>): void {
    if (this.#run === null) return;
    this.#run.end = end;
    this.#run = null;
    this.#record(end);
  }

  #record(event: string): void {
    const record = { at: new Date(), id: this.file.id, node: this.host.name, event, memory: this.memory };
    appendFileSync(`${this.host.cluster.dir}/shared/guests.log`, `${JSON.stringify(record)}\n`);
    log(`guest ${this.file.id} on ${this.host.name}: ${event}`);
  }
}

/** The processes of all guests on all nodes. */
export class Guests {
  readonly #all: Guest[] = [];
  readonly #runs = new Map<number, Run[]>();

  async launch(host: Host, file: Guest['file'], status: 'prelaunch' | 'inmigrate'): Promise<Guest> {
    const guest = new Guest(host, file, status, this.runs(file.id));
    this.#all.push(guest);
    await guest.process.started;
    return guest;
  }

  of(id: number): Guest[] {
    return this.#all.filter(({ file, process }) => file.id === id && !process.isGone);
  }

  on(host: Host, id: number): Guest | undefined {
    return this.of(id).find((guest) => guest.host === host);
  }

  runs(id: number): Run[] {
    const runs = this.#runs.get(id) ?? [];
    this.#runs.set(id, runs);
    return runs;
  }
}
