/** The stress of a burn-in: load on the host, and a crash of its kernel. */

import { readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { HoldfastError } from '../../core/errors.js';
import { readNumberAttribute } from '../os/files.js';

/** Linux sets the priority per thread, so the one that pets keeps its own. The file is gone however the node ends. */
const stress = `
const fs = require('node:fs');
const { workerData: path } = require('node:worker_threads');
require('node:os').setPriority(0);
const block = Buffer.alloc(2 ** 22);
const fd = path && fs.openSync(path, 'w', 0o600);
if (path) fs.unlinkSync(path);
for (let round = 0; ; round++) {
  block.fill(round);
  if (path) {
    fs.writeSync(fd, block, 0, block.length, 0);
    fs.fsyncSync(fd);
  }
}`;

/**
 * Keeps all CPUs, the memory bus and the disk of this directory busy, in threads, which cannot outlive the command.
 * Returns the function that ends the load. That rejects with HF_WATCHDOG if the load has not lasted.
 */
export function startLoad(directory: string): () => Promise<void> {
  const errors: Error[] = [];
  const workers = [join(directory, 'load'), ...Array.from({ length: availableParallelism() }, () => '')].map(
    (workerData) => new Worker(stress, { eval: true, workerData }).on('error', (error: Error) => errors.push(error)),
  );
  return async () => {
    await Promise.all(workers.map((worker) => worker.terminate()));
    const [cause] = errors;
    if (cause === undefined) return;
    throw new HoldfastError(
      'HF_WATCHDOG',
      `the load ended early (${cause.message}): check the free memory and the space in ${directory}`,
      { cause },
    );
  };
}

/** kdump would reboot the node by itself. @param root prefix of /sys, for tests */
export async function hasCrashKernel(root = '/'): Promise<boolean> {
  return (await readNumberAttribute(join(root, '/sys/kernel'), 'kexec_crash_loaded')) === 1;
}

/**
 * Makes the kernel panic and stay so, which only a hardware watchdog ends.
 * @param root prefix of /proc, for tests
 * @throws HF_WATCHDOG if the kernel survives, with its settings as they were
 */
export function crashKernel(root = '/'): never {
  const rebootAfter = join(root, '/proc/sys/kernel/panic');
  let why = 'it has ignored the request';
  try {
    const before = readFileSync(rebootAfter);
    writeFileSync(rebootAfter, '0');
    try {
      writeFileSync(join(root, '/proc/sysrq-trigger'), 'c');
    } finally {
      writeFileSync(rebootAfter, before);
    }
  } catch (error) {
    why = (error as Error).message;
  }
  throw new HoldfastError('HF_WATCHDOG', `cannot crash the kernel (${why}): validate without --crash`);
}
