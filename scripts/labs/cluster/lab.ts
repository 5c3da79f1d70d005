/** A lab cluster: nodes in namespaces of this host, driven through `scripts/lab` and the agents' sockets. */

import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { root } from '../command.js';
import { Cluster } from '../runner/cluster.js';

const script = join(root, 'scripts', 'lab');
/** The longest usual command validates a fence device, which takes an idle host 80 s. */
const commandMs = 300_000;

/** The numbers of the nodes in a cluster of the usual size. Node 1 is called node1. */
export const machines = [1, 2, 3] as const;

export interface Outcome {
  /** The exit code; the signal's name if a signal ended the command. */
  readonly code: number | string;
  readonly out: string;
  readonly err: string;
}

export class Lab extends Cluster {
  /** The directory LAB of `scripts/lab`. */
  readonly dir: string;
  readonly env: NodeJS.ProcessEnv;
  readonly #name: string;
  readonly #parent: string;
  /** Removes the lab if this process ends without `down`, as it does when it is killed. */
  readonly #guard: ChildProcess;

  /**
   * @param name the first part of the names of its temporary directories
   * @param settings the settings of `scripts/lab`, such as BOUND
   * @param place the directory in which it makes its own
   */
  constructor(
    name: string,
    settings: Readonly<Record<string, string>> = {},
    size: number = machines.length,
    place = tmpdir(),
  ) {
    super(size, settings.QDEVICE ? 1 : 0);
    this.#name = name;
    this.#parent = mkdtempSync(join(place, `${name}-`));
    this.dir = join(this.#parent, 'lab');
    this.env = { PATH: process.env.PATH, HOME: process.env.HOME, LAB: this.dir, ...settings };
    const guard = ['-c', 'read -r _; "$0" down; rm -rf --one-file-system "$1"', script, this.#parent];
    this.#guard = spawn('sh', guard, { env: this.env, detached: true, stdio: ['pipe', 'ignore', 'ignore'] });
    this.#guard.unref();
  }

  /** Starts the nodes and waits until their agents form a cluster. */
  async up(): Promise<void> {
    await this.run('up', this.machines.length);
    await this.untilWhole();
  }

  /** Ends and removes everything that belongs to the lab, even while other commands still run on it. */
  down(): void {
    // In its own session, or a second signal to this process group could end it and leave the nodes running.
    spawnSync('setsid', ['--wait', script, 'down'], { env: this.env, stdio: 'ignore', timeout: commandMs });
    rmSync(this.#parent, { recursive: true, force: true });
    this.#guard.kill();
  }

  halt(): Promise<unknown> {
    return this.try('down');
  }

  /** Copies all logs to a new temporary directory and returns its path. */
  saveLogs(): string {
    const to = mkdtempSync(join(tmpdir(), `${this.#name}-logs-`));
    if (!existsSync(this.dir)) return to; // `scripts/lab up` removes everything if it fails
    for (const path of readdirSync(this.dir, { recursive: true, encoding: 'utf8' })) {
      if (/^(n\d+\/|shared\/)?\w+\.(log|err)$/.test(path)) cpSync(join(this.dir, path), join(to, path));
    }
    return to;
  }

  /** The path of a file that belongs to a node. */
  path(node: number, name: string): string {
    return join(this.dir, `n${node}`, name);
  }

  /** The path of a file in the directory that all nodes see. */
  shared(name = ''): string {
    return join(this.dir, 'shared', name);
  }

  /** The pid that a node's PID 1 has on this host, which is a new one after each boot; null while the node is off. */
  pidOf(node: number): number | null {
    try {
      return Number.parseInt(readFileSync(this.path(node, 'machine.proc'), 'utf8'), 10);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
      throw error;
    }
  }

  /** Like `pidOf`, for a node that must be powered on. */
  runningPidOf(node: number): number {
    const pid = this.pidOf(node);
    if (pid === null) throw new Error(`node${node} was powered off or reset`);
    return pid;
  }

  protected override socketOf(node: number): string {
    return this.path(node, 'run/holdfast.sock');
  }

  // --- nodes

  shell(node: number, script: string): Promise<string> {
    return this.run('in', node, 'sh', '-ec', script);
  }

  async powerOff(...nodes: readonly number[]): Promise<void> {
    await this.run('power-off', ...nodes);
  }

  async boot(...nodes: readonly number[]): Promise<void> {
    const off = nodes.filter((node) => this.pidOf(node) === null);
    if (off.length > 0) await this.run('boot', ...off);
  }

  async reboot(node: number): Promise<void> {
    await this.run('reboot', node);
  }

  async cut(node: number): Promise<void> {
    await this.run('cut', node);
  }

  async isolate(node: number): Promise<void> {
    await this.run('unlink', ...this.othersOf(node).map((other) => `${node} ${other}`));
  }

  async heal(): Promise<void> {
    await this.run('heal');
  }

  // --- scripts/lab

  /** Runs `scripts/lab` and returns what it printed. Rejects with its error if it fails. */
  async run(...args: readonly (string | number)[]): Promise<string> {
    const { code, out, err } = await this.try(...args);
    if (code === 0) return out;
    throw new Error(`scripts/lab ${args.join(' ')}: ${err || `ended with ${code}`}`);
  }

  /** Runs `scripts/lab` and resolves however it ends. */
  try(...args: readonly (string | number)[]): Promise<Outcome> {
    return this.tryWithin(commandMs, ...args);
  }

  /** The same as `try`, for a command that may take longer than usual. */
  tryWithin(limitMs: number, ...args: readonly (string | number)[]): Promise<Outcome> {
    return new Promise((resolve) => {
      execFile(script, args.map(String), { env: this.env, timeout: limitMs }, (error, stdout, stderr) => {
        const code = error === null ? 0 : (error.code ?? error.signal ?? 'an unknown error');
        resolve({ code, out: stdout.trim(), err: stderr.trim() });
      });
    });
  }

  /** Starts a program of Node in the client's network. It has to end when its standard input does. */
  client(program: string, ...args: readonly string[]): ChildProcess {
    const stdio = ['pipe', 'ignore', 'inherit'] as const;
    return spawn(script, ['client', process.execPath, program, ...args], { env: this.env, stdio: [...stdio] });
  }
}
