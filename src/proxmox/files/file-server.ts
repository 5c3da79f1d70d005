/**
 * The only program of Holdfast that touches /etc/pve. Any system call there may hang, even beyond SIGKILL, so the agent
 * has this process make them, and starts another one if it does not answer. It exits when its input is closed.
 */

import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { answerMs, type FileAnswer, type FileContent, monotonicMs, type TimedRequest } from './protocol.js';

const root = process.argv[2] ?? '/etc/pve';
/** pmxcfs frees a lock after 120 s. Proxmox VE's own programs use one for half of that at most. */
const lockedMs = 60_000;
/** Larger than any file of pmxcfs. */
const buffer = Buffer.alloc(1024 * 1024 + 1);

let held: { readonly path: string; readonly sinceMs: number } | null = null;

function codeOf(error: unknown): string {
  return error instanceof Error ? String(Reflect.get(error, 'code') ?? error.message) : String(error);
}

function unless<Result>(codes: readonly string[], call: () => Result): Result | null {
  try {
    return call();
  } catch (error) {
    if (codes.includes(codeOf(error))) return null;
    throw error;
  }
}

/** Reads to the end, whatever size the file had when it was opened: pmxcfs may replace its content in between. */
function read(path: string): FileContent | null {
  return unless(['ENOENT', 'ENOTDIR', 'EISDIR'], () => {
    const file = fs.openSync(path, 'r');
    try {
      let bytes = 0;
      for (let more = -1; more !== 0; bytes += more)
        more = fs.readSync(file, buffer, bytes, buffer.length - bytes, bytes);
      return { text: buffer.toString('latin1', 0, bytes), modifiedMs: fs.fstatSync(file).mtimeMs };
    } finally {
      fs.closeSync(file);
    }
  });
}

/** While pmxcfs is not mounted, anything created in the empty directory would keep it from mounting again. */
function prepare(path: string): void {
  fs.statSync(join(root, '.version'));
  if (!fs.existsSync(dirname(path))) unless(['EEXIST'], () => fs.mkdirSync(dirname(path)));
}

function write(path: string, text: string, mayFinish: () => boolean): void {
  prepare(path);
  const temporary = `${path}.tmp.${process.pid}`;
  try {
    fs.writeFileSync(temporary, text, 'latin1');
    if (!mayFinish()) throw new Error('ETIMEDOUT');
    fs.renameSync(temporary, path);
  } catch (error) {
    fs.rmSync(temporary, { force: true });
    throw error;
  }
}

function lock(path: string): void {
  prepare(path);
  const sinceMs = performance.now();
  try {
    fs.mkdirSync(path);
  } catch (error) {
    // This asks pmxcfs to free the lock if it has expired.
    if (codeOf(error) === 'EEXIST') unless(['EACCES', 'EPERM', 'ENOENT'], () => fs.utimesSync(path, 0, 0));
    throw error;
  }
  held = { path, sinceMs };
}

function holdsLock(): boolean {
  return held !== null && performance.now() - held.sinceMs < lockedMs;
}

/** An expired lock may belong to another program by now. */
function unlock(): void {
  const path = holdsLock() ? held?.path : undefined;
  if (path !== undefined) unless(['ENOENT'], () => fs.rmdirSync(path));
  held = null;
}

function carryOut(request: TimedRequest): (FileContent | null)[] {
  if (request.type === 'read') return request.paths.map((path) => read(join(root, path)));
  if (request.type === 'unlock') {
    unlock();
    return [];
  }
  const path = join(root, request.path);
  const { untilMs = monotonicMs() + answerMs } = request;
  if (monotonicMs() >= untilMs) throw new Error('ETIMEDOUT');
  if (request.type === 'write')
    write(path, request.text, () => monotonicMs() < untilMs && (!request.isLocked || holdsLock()));
  else if (request.type === 'rename') fs.renameSync(path, join(root, request.to));
  else if (request.type === 'lock') lock(path);
  else unless(['ENOENT'], () => (fs.statSync(path).isDirectory() ? fs.rmdirSync(path) : fs.unlinkSync(path)));
  return [];
}

function answer(line: string): FileAnswer {
  try {
    return { files: carryOut(JSON.parse(line)) };
  } catch (error) {
    return { error: codeOf(error) };
  }
}

async function serve(): Promise<void> {
  // The agent may be gone.
  process.stdout.on('error', () => undefined);
  for await (const line of createInterface({ input: process.stdin })) {
    process.stdout.write(`${JSON.stringify(answer(line))}\n`);
  }
  // Otherwise users could change nothing about HA until the lock expires.
  unlock();
}

void serve();
