import { execFileSync } from 'node:child_process';
import t from 'tap';
import { packageFile } from '../../../src/host/package-files.js';

/** Frees 60 of 64 MiB below blocks that stay in use, and prints the MiB that `trimHeap` then returns. */
const program = `
const { trimHeap } = require(process.argv[1]);
const blocks = Array.from({ length: 1024 }, () => Buffer.allocUnsafeSlow(2 ** 16).fill(1));
for (const i of blocks.keys()) if (i % 16 !== 15) blocks[i] = null;
gc();
gc();
const before = process.memoryUsage.rss();
trimHeap();
console.log((before - process.memoryUsage.rss()) / 2 ** 20, blocks.length);`;

t.test('trimHeap returns the free pages between blocks that are in use', async (t) => {
  const args = ['--expose-gc', '--single-threaded-gc', '-e', program, packageFile('build/Release/holdfast.node')];
  // A sanitizer that is preloaded would replace malloc.
  const returnedMib = Number.parseFloat(execFileSync(process.execPath, args, { encoding: 'utf8', env: {} }));
  t.ok(returnedMib > 45, `${returnedMib} MiB`);
});
