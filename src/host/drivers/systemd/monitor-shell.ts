/** A shell in a transient service, which runs one program after another. See monitor-services.ts. */

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { type ProcessOutput, type ProcessRequest, throttle } from '../../os/process.js';
import { programEnvironment } from '../../os/programs.js';
import { within } from '../../os/within.js';
import { quietProperty, serviceOptions } from './transient-services.js';

/**
 * Defines how the shell reports: with the marker on both outputs. Unless it is known to be alone in its control group, it
 * then exits, so that a later timeout cannot kill what a program has left running.
 */
const prologue = `
while IFS= read -r line; do case $line in 0::*) group=\${line#0::} ;; esac; done </proc/self/cgroup
is_alone() { { read -r line && ! read -r line; } <"/sys/fs/cgroup$group/cgroup.procs"; } 2>/dev/null
report() { echo "$marker $1 $2"; echo "$marker" >&2; }
finish() { : >"$note"; if is_alone; then report "$1" more; else report "$1" last; exit; fi; }
`;

const quoted = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

export type ShellEnd = (ProcessOutput & { readonly status: number }) | 'gone' | undefined;

export class MonitorShell {
  readonly #client: ChildProcessWithoutNullStreams;
  readonly #marker = randomUUID();
  readonly #output = { stdout: '', stderr: '' };
  #keptCharacters = 1_024;
  #readCharacters = 0;
  #onEnd: (end: ShellEnd) => void = () => undefined;
  #isUsable = true;

  /** @param note a file that names the running program, and is empty between two */
  constructor(
    readonly unit: string,
    readonly note: string,
  ) {
    // The job of a oneshot service would keep a boot from finishing.
    const options = [
      ...serviceOptions(unit, 'exec', ['KillMode=process', quietProperty]),
      '--description=Holdfast: monitors',
    ];
    this.#client = spawn('systemd-run', [...options, '--', '/bin/sh', '-s'], { env: programEnvironment(), cwd: '/' });
    const lose = () => {
      this.#isUsable = false;
    };
    // The shell may outlive `systemd-run`, for instance when D-Bus is restarted.
    this.#client.on('error', lose).on('exit', lose).stdin.on('error', lose);
    for (const name of ['stdout', 'stderr'] as const)
      this.#client[name].setEncoding('utf8').on('data', (text: string) => this.#read(name, text));
    this.#client.stdout.on('close', () => this.#onEnd('gone'));
  }

  get isUsable(): boolean {
    return this.#isUsable;
  }

  /** Returns true once the shell runs. Until then it gets no program, which it might start after the timeout. */
  async start(limitMs: number): Promise<boolean> {
    const script = `marker=${this.#marker} note=${quoted(this.note)}${prologue}finish 0`;
    return typeof (await this.#send(script, limitMs)) === 'object';
  }

  /** Resolves with undefined after the timeout. The environment may have passwords, so it is in no command line. */
  run(name: string, { file, args, environment, timeoutMs, keepBytes }: ProcessRequest): Promise<ShellEnd> {
    this.#keptCharacters = keepBytes;
    const exports = Object.entries(environment).map(([key, value]) => `export ${key}=${quoted(value)}; `);
    const program = `(${exports.join('')}exec ${[file, ...args].map(quoted).join(' ')}) </dev/null`;
    return this.#send(`echo ${quoted(`${name} ${timeoutMs}`)} >"$note" || exit; ${program}; finish $?`, timeoutMs);
  }

  /** The shell ends when its program has. */
  close(): void {
    this.#isUsable = false;
    for (const stream of [this.#client.stdin, this.#client.stdout, this.#client.stderr]) stream.destroy();
    this.#client.kill();
  }

  /** What the running program has written so far. */
  get output(): ProcessOutput {
    const [stdout = '', stderr = ''] = Object.values(this.#output).map((text) => text.split(this.#marker)[0]);
    return { stdout, stderr, truncated: this.#readCharacters > this.#keptCharacters };
  }

  #send(script: string, limitMs: number): Promise<ShellEnd> {
    Object.assign(this.#output, { stdout: '', stderr: '' });
    this.#readCharacters = 0;
    const end = new Promise<ShellEnd>((resolve) => {
      this.#onEnd = resolve;
    });
    this.#client.stdin.write(`${script}\n`);
    return within(limitMs, end);
  }

  #read(name: 'stdout' | 'stderr', text: string): void {
    const output = this.#output;
    this.#readCharacters += text.length;
    if (this.#readCharacters > throttle.afterBytes) {
      this.#client[name].pause();
      setTimeout(() => this.#client[name].resume(), throttle.pauseMs);
    }
    // What a leftover process writes after the report must not push the report out.
    const all = output[name] + text;
    const at = all.indexOf(this.#marker);
    const endsAt = at < 0 ? all.length : at;
    output[name] = all.slice(Math.max(0, endsAt - this.#keptCharacters), endsAt + 2 * this.#marker.length);
    const [, status, next] = new RegExp(`${this.#marker} (\\d+) (more|last)\\n`).exec(output.stdout) ?? [];
    if (status === undefined || !output.stderr.includes(`${this.#marker}\n`)) return;
    if (next === 'last') this.#isUsable = false;
    this.#onEnd({ ...this.output, status: Number(status) });
  }
}
