import { runProgram } from '../os/programs.js';

/**
 * Writes 4 KiB three times, as holdfast-disk does, and prints how long the slowest write took. The file is unlinked
 * before the first write, so nothing is left behind.
 */
const program = `
const { closeSync, constants, openSync, unlinkSync, writeSync } = require('node:fs');
const path = process.argv[1] + '/.holdfast-' + process.pid + '-' + Date.now();
const file = openSync(path, constants.O_RDWR | constants.O_CREAT | constants.O_EXCL | constants.O_DSYNC, 0o600);
unlinkSync(path);
let slowest = 0;
for (let i = 0; i < 3; i++) {
  const began = performance.now();
  writeSync(file, Buffer.alloc(4096, i), 0, 4096, 0);
  slowest = Math.max(slowest, performance.now() - began);
}
closeSync(file);
console.log(slowest);
`;
const maxStartMs = 60_000;

/**
 * Measures how long a write to a directory takes, in milliseconds. A separate process does the writing, because the
 * storage may hang for ever. Returns `late` if there is no answer in time, and null if this user cannot write there.
 */
export async function measureWrite(directory: string, timeoutMs = 5_000): Promise<number | 'late' | null> {
  const request = { file: process.execPath, killGraceMs: 100 };
  // On a busy host Node needs seconds to start, which must not be blamed on the storage.
  const beganMs = performance.now();
  await runProgram({ ...request, args: ['-e', '0'], timeoutMs: maxStartMs });
  const startMs = performance.now() - beganMs;
  const end = await runProgram({ ...request, args: ['-e', program, directory], timeoutMs: timeoutMs + 3 * startMs });
  if (end.kind === 'timeout') return 'late';
  const tookMs = Number.parseFloat(end.stdout);
  return end.failure === null && Number.isFinite(tookMs) ? tookMs : null;
}
