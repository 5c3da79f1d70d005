/**
 * The group whose members may make changes. It may be in a directory such as LDAP, so a separate process looks it up:
 * the lookup can be slow, and Node would do it on one of the few threads that also write the log to disk.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { HoldfastError } from '../../core/errors.js';
import { groupIdOf } from '../config.js';
import { type CommandRunner, runChild } from './process.js';
import { runProgram } from './programs.js';

const answerMs = 20_000;
/** The delay after the first failed lookup. It doubles with each further one. */
const firstPauseMs = 5_000;
const longestPauseMs = 600_000;

interface GroupLog {
  info(detail: object, text: string): void;
  error(detail: object, text: string): void;
}

export interface AdminGroupOptions {
  readonly log: GroupLog;
  /** Default: as a child process. */
  readonly run?: CommandRunner;
  /** Default: those above. Tests shorten it. */
  readonly pauseMs?: number;
}

export class AdminGroup {
  /** The group id. Undefined while it is unknown, and then only root may make changes. */
  gid: number | undefined;
  readonly #name: string;
  readonly #run: CommandRunner;

  /** @param name null: there is no such group */
  constructor(name: string | null, { log, run = runChild, pauseMs = firstPauseMs }: AdminGroupOptions) {
    this.#name = name ?? '';
    this.#run = run;
    if (name === null) return;
    try {
      this.gid = groupIdOf(name);
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      void this.#search(error, log, pauseMs);
    }
  }

  /** Retries until the group is found, since the directory may be unreachable when this node starts. Never rejects. */
  async #search(problem: HoldfastError, log: GroupLog, firstPauseMs: number): Promise<void> {
    log.info({}, `only root may make changes until the group ${this.#name} is found`);
    for (let pauseMs = firstPauseMs; ; pauseMs = Math.min(2 * pauseMs, longestPauseMs)) {
      this.gid = await this.#ask().catch(() => undefined);
      if (this.gid !== undefined) break;
      if (pauseMs === firstPauseMs) {
        log.error({ err: problem }, `only root may make changes for now: ${problem.message}`);
      }
      await sleep(pauseMs, undefined, { ref: false });
    }
    log.info({ gid: this.gid }, `members of the group ${this.#name} may make changes`);
  }

  async #ask(): Promise<number | undefined> {
    // The member list, at the end of the line, can be long.
    const args = ['-c', 'getent group "$0" | cut -d: -f3', this.#name];
    const { stdout } = await runProgram({ name: 'group', file: '/bin/sh', args, timeoutMs: answerMs }, this.#run);
    return /^\d{1,10}\n$/.test(stdout) ? Number(stdout) : undefined;
  }
}
