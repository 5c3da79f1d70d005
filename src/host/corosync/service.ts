/**
 * Stops and starts corosync with the configured commands, by default through systemd. A file records that corosync is
 * stopped, because the node may be reset in the meantime.
 */

import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { HoldfastError } from '../../core/errors.js';
import type { AsideMemory } from '../../core/node/local-node.js';
import type { CorosyncService } from '../../ports/corosync-service.js';
import { count, shortText } from '../../wire/schema.js';
import type { CorosyncCommands } from '../config.js';
import { makeDirectory, storeError, writeDurably } from '../os/files.js';
import type { ProcessOutput } from '../os/process.js';
import { runProgram } from '../os/programs.js';
import { nullUnlessNewer, parseStored } from '../store/stored-format.js';

const answerMs = 15_000;
/** systemd gives a service 90 s to stop and 90 s to start, and then says what has failed. */
const jobMs = 200_000;
/** Enough for the output of `corosync-cmapctl` on the largest cluster. */
const maxOutputBytes = 1_048_576;
const maxNodes = 384;

const memorySchema: z.ZodType<AsideMemory> = z.strictObject({
  returns: count,
  bootId: shortText,
  configuration: z.looseObject({
    localNodeId: count,
    clusterName: shortText,
    nodes: z.array(z.strictObject({ nodeId: count, name: shortText, votes: count })).max(maxNodes),
    expectedVotes: count,
    deviceVotes: count,
    tokenMs: count,
    consensusMs: count,
    quorumOptions: z.array(shortText).max(16),
  }),
});

export class HostCorosyncService implements CorosyncService {
  readonly #commands: CorosyncCommands;
  readonly #stateDir: string;

  constructor(commands: CorosyncCommands, stateDir: string) {
    this.#commands = commands;
    this.#stateDir = stateDir;
  }

  get #file(): string {
    return join(this.#stateDir, 'aside.json');
  }

  /** Returns what the previous agent stored; null if corosync was not stopped, or has run since. @throws NewerFormat */
  async recall(): Promise<AsideMemory | null> {
    try {
      const parsed = memorySchema.safeParse(parseStored(this.#file, await readFile(this.#file, 'utf8')));
      return parsed.success ? parsed.data : null;
    } catch (error) {
      return nullUnlessNewer(error);
    }
  }

  async stop(memory: AsideMemory): Promise<void> {
    await makeDirectory(this.#stateDir);
    // Format 1 has no number.
    await writeDurably(this.#file, () => JSON.stringify(memory));
    await run('stop', this.#commands.stop);
  }

  async start(): Promise<void> {
    // The quorum device daemon requires corosync, so systemd has stopped it too, and will not restart it.
    const hasDevice = ((await this.recall())?.configuration.deviceVotes ?? 0) > 0;
    const units = hasDevice ? ['corosync', 'corosync-qdevice'] : ['corosync'];
    await run('start', this.#commands.start ?? ['systemctl', 'start', ...units]);
  }

  async forgetStop(): Promise<void> {
    await rm(this.#file, { force: true }).catch((error: unknown) => {
      throw storeError('write', this.#file, error);
    });
  }
}

async function run(verb: 'stop' | 'start', command: readonly string[]): Promise<void> {
  await runTool(command, `${verb} corosync manually`);
}

/** Changes a unit for an operator's command, which can wait as long as systemd does. @throws HF_COROSYNC */
export async function systemctl(args: readonly string[], remedy: string): Promise<void> {
  await runTool(['systemctl', ...args], remedy, jobMs);
}

/** Runs a program that has to succeed. @throws HF_COROSYNC */
export async function runTool(command: readonly string[], remedy: string, timeoutMs = answerMs): Promise<void> {
  await endOfTool(command, remedy, [0], timeoutMs);
}

/**
 * Runs a program and returns its exit status and its output.
 * @param fine the exit codes that do not mean a failure
 * @throws HF_COROSYNC
 */
export async function endOfTool(
  [file = '', ...args]: readonly string[],
  remedy: string,
  fine: readonly number[],
  timeoutMs = answerMs,
): Promise<ProcessOutput & { readonly status: number }> {
  const end = await runProgram({ file, args, timeoutMs, keepBytes: maxOutputBytes });
  if (end.kind === 'exit' && fine.includes(end.status)) return end;
  throw new HoldfastError(
    'HF_COROSYNC',
    `'${[file, ...args].join(' ')}' failed (${end.failure ?? 'exit status 0'}): ${remedy}`,
  );
}
