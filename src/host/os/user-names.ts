/** User names. Many are in a directory such as LDAP, which can be slow, so callers never wait for a lookup. */

import { readFileSync } from 'node:fs';
import { type CommandRunner, runChild } from './process.js';
import { runProgram } from './programs.js';

const answerMs = 20_000;

export class UserNames {
  readonly #run: CommandRunner;
  readonly #file: string;
  readonly #known = new Map<number, string>();
  readonly #asked = new Set<number>();

  constructor(run: CommandRunner = runChild, file = '/etc/passwd') {
    this.#run = run;
    this.#file = file;
  }

  /** Returns `uid NUMBER` as long as the name is not known. */
  nameOf(uid: number): string {
    const name = this.#inFile(uid) ?? this.#known.get(uid);
    if (name !== undefined) return name;
    if (!this.#asked.has(uid)) void this.#ask(uid);
    return `uid ${uid}`;
  }

  #inFile(uid: number): string | undefined {
    try {
      const lines = readFileSync(this.#file, 'utf8').split('\n');
      return lines.find((line) => line.split(':')[2] === String(uid))?.split(':')[0];
    } catch {
      return undefined;
    }
  }

  /** At most one lookup at a time for each user. Never rejects. */
  async #ask(uid: number): Promise<void> {
    this.#asked.add(uid);
    const args = ['-c', 'getent passwd "$0" | cut -d: -f1', String(uid)];
    const call = { name: 'user', file: '/bin/sh', args, timeoutMs: answerMs };
    const answer = await runProgram(call, this.#run).catch(() => null);
    const name = answer?.stdout.trim() ?? '';
    if (name !== '' && !/\s/.test(name)) this.#known.set(uid, name);
    this.#asked.delete(uid);
  }
}
