/** Runs the hooks of a rolling reboot as root, outside the agent's sandbox, and reboots through systemd. */

import { mkdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { type Problem, problem } from '../../core/problem.js';
import { type HookName, type HookRun, hookNames, type RebootHost } from '../../ports/rolling-reboot.js';
import { startTarget } from '../os/power-off.js';
import type { CommandRunner } from '../os/process.js';
import { RepeatedPrograms, runProgram } from '../os/programs.js';
import { packageFile } from '../package-files.js';
import { whyRebootIsNeeded } from './need.js';
import { type FoundProgram, programsOf } from './programs.js';

export interface RebootHostOptions {
  /** It has a directory for each hook. */
  readonly configDirectory: string;
  /** For the output and the result of each program. They outlast the reboot, so that they can be read after it. */
  readonly logDirectory: string;
  readonly run: CommandRunner;
  readonly testMigrationLinks: () => Promise<unknown>;
  /** Where `/boot`, `/proc`, `/run` and `/var/lib/ceph` are looked for. */
  readonly root?: string;
  readonly okToStopMs?: number;
}

/** Killing a package manager would do harm. The manager pauses the run long before this. */
const unlimitedMs = 20 * 86_400_000;

/**
 * Runs a program once, although the agent may be restarted meanwhile, even by that program. So its output goes to a file and
 * not to a pipe. The next agent runs this script again, which waits for the lock and then finds the result.
 * Its arguments are the stem of the files, the key, the attempt and the program.
 */
const once = `
exec 9>>"$(dirname "$1")/lock" && flock 9 || exit
[ ! -s "$1.result" ] || read -r key attempt status <"$1.result"
if [ "$key" != "$2" ] || { [ "$status" != 0 ] && [ "$attempt" != "$3" ]; }; then
  "$4" </dev/null >"$1.log" 2>&1 9>&-
  status=$?
  echo "$2 $3 $status" >"$1.result" || exit
fi
exit "$status"`;

export class HostReboot implements RebootHost {
  readonly #options: Required<RebootHostOptions>;
  readonly #repeated: RepeatedPrograms;

  constructor({ root = '/', okToStopMs = 60_000, ...options }: RebootHostOptions) {
    this.#options = { root, okToStopMs, ...options };
    this.#repeated = new RepeatedPrograms(options.run);
  }

  need(): Promise<string | null> {
    return whyRebootIsNeeded(this.#options.root);
  }

  async programs(): Promise<FoundProgram[]> {
    return (await Promise.all(hookNames.map((hook) => this.#programsOf(hook)))).flat();
  }

  async #programsOf(hook: HookName): Promise<FoundProgram[]> {
    const { configDirectory, root } = this.#options;
    const hasCeph = (await stat(join(root, 'var/lib/ceph')).catch(() => null)) !== null;
    const builtIn = new Map(hasCeph ? [['05-ceph', packageFile('src/package/ceph-hook')]] : []);
    // The cluster itself knows the replicas of DRBD 8.4.
    const drbd = hook === 'ok-to-stop' ? await readFile(join(root, 'proc/drbd'), 'latin1').catch(() => '') : '';
    if (drbd.startsWith('version: 9.')) builtIn.set('05-drbd', packageFile('src/package/drbd-hook'));
    return programsOf(hook, configDirectory, builtIn);
  }

  readonly askOkToStop = async (node: string): Promise<Problem | null> => {
    for (const { name, file, fault } of await this.#programsOf('ok-to-stop')) {
      if (fault !== null) return fault;
      const call = { name: 'ok-to-stop', file, args: [], timeoutMs: this.#options.okToStopMs, endsGroup: true };
      const reason = await this.#repeated
        // Every user sees the reason, so only what the program prints for that purpose becomes part of it.
        .run(file, { ...call, environment: environmentOf('ok-to-stop', node), explain: () => '' })
        .then(({ kind, failure, stdout }) => failure && ((kind === 'exit' && lastLineOf(stdout)) || failure))
        .catch(() => 'it cannot be run now');
      if (reason !== null) return problem(`its ok-to-stop hook ${name} says no (${reason})`);
    }
    return null;
  };

  async runHook(run: HookRun): Promise<Problem | null> {
    for (const program of await this.#programsOf(run.hook)) {
      if (run.signal.aborted) return problem(`the ${run.hook} hooks of ${run.node} were interrupted`);
      const failure =
        program.fault ??
        (await this.#runOnce(program, run).catch((error: Error) =>
          problem(`${program.file} cannot be run (${error.message})`),
        ));
      if (failure !== null) return { ...failure, text: `on ${run.node}, ${failure.text}` };
    }
    return null;
  }

  async #runOnce(
    { name, file }: FoundProgram,
    { hook, node, key, attempt, onProgram }: HookRun,
  ): Promise<Problem | null> {
    const { logDirectory, run } = this.#options;
    await mkdir(logDirectory, { recursive: true, mode: 0o700 });
    const stem = join(logDirectory, `${hook}.${name}`);
    onProgram(name);
    const args = ['-c', once, 'sh', stem, key, attempt, file];
    const call = { name: hook, file: '/bin/sh', args, timeoutMs: unlimitedMs, environment: environmentOf(hook, node) };
    // The output may contain secrets, and every user sees the failure.
    const { failure } = await runProgram(call, run);
    return failure === null
      ? null
      : problem(`the ${hook} hook ${name} has failed (${failure})`, `see ${stem}.log there`);
  }

  hooksEnded(): Promise<unknown> {
    const { logDirectory, run } = this.#options;
    // It fails at once if the directory does not exist, and then no program has ever run.
    const call = { name: 'hooks', file: 'flock', args: [join(logDirectory, 'lock'), 'true'], timeoutMs: unlimitedMs };
    return runProgram(call, run).catch(() => undefined);
  }

  testMigrationLinks(): Promise<unknown> {
    return this.#options.testMigrationLinks().catch(() => undefined);
  }

  async reboot(): Promise<Problem | null> {
    const failure = await startTarget('reboot.target');
    return failure === null
      ? null
      : problem(`systemd does not reboot the node (${failure})`, "run 'systemctl reboot' there");
  }
}

function environmentOf(hook: HookName, node: string): Record<string, string> {
  return { HOLDFAST_HOOK: hook, HOLDFAST_NODE: node, HOME: '/root', DEBIAN_FRONTEND: 'noninteractive' };
}

function lastLineOf(output: string): string {
  return output.trim().split('\n').at(-1)?.trim().slice(0, 200) ?? '';
}
