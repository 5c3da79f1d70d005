/** What the real corosync of a node says about members and quorum. It is read from the log, which needs no process. */

import { closeSync, fstatSync, openSync, readFileSync, readSync } from 'node:fs';

export class Ring {
  members: readonly number[] = [];
  isQuorate = false;
  /** Whether messages wait, because corosync is stopped by a signal or is forming a new ring. */
  isBlocked = false;
  readonly #dir: string;
  readonly #root: string;
  readonly #log: number;
  #offset: number;
  #isForming = false;

  /**
   * @param dir the node's directory in the lab
   * @param root the node's root directory
   */
  constructor(dir: string, root: string) {
    this.#dir = dir;
    this.#root = root;
    this.#log = openSync(`${dir}/corosync.log`, 'a+');
    this.#offset = fstatSync(this.#log).size;
  }

  update(): void {
    const bytes = Buffer.alloc(Math.max(0, fstatSync(this.#log).size - this.#offset));
    readSync(this.#log, bytes, 0, bytes.length, this.#offset);
    const text = bytes.toString('latin1', 0, bytes.lastIndexOf('\n') + 1);
    this.#offset += text.length;
    for (const line of text.split('\n')) this.#take(line);
    const state = this.#processState();
    if (state === null) this.#reset();
    this.isBlocked = this.#isForming || state === 'T';
  }

  close(): void {
    closeSync(this.#log);
  }

  #take(line: string): void {
    if (/Corosync Cluster Engine .* starting up/.test(line)) this.#reset();
    if (line.includes('A processor failed')) this.#isForming = true;
    if (line.includes('primary component')) this.isQuorate = !line.includes('non-primary');
    const members = /\[QUORUM\] Members\[\d+\]: (.*)/.exec(line)?.[1];
    if (members === undefined) return;
    this.members = members.trim().split(' ').map(Number);
    this.#isForming = false;
  }

  #reset(): void {
    this.members = [];
    this.isQuorate = false;
    this.#isForming = false;
  }

  #processState(): string | null {
    try {
      const [pid] = readFileSync(`${this.#dir}/volatile/corosync.proc`, 'utf8').split(' ');
      return /\(corosync\) ([^ZX])/.exec(readFileSync(`${this.#root}/proc/${pid}/stat`, 'utf8'))?.[1] ?? null;
    } catch {
      return null;
    }
  }
}
