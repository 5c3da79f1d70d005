/**
 * Puts load on this host until it is killed. `load.js cpu` keeps one core busy. `load.js memory MEGABYTES` allocates
 * and frees up to so much again and again.
 */
const [kind, megabytes] = process.argv.slice(2);
const blockBytes = 16 * 1024 * 1024;

function keepBusy(): void {
  const end = performance.now() + 200;
  while (performance.now() < end);
}

function pressMemory(): () => void {
  const blocks = Math.max(1, Math.floor((Number(megabytes) * 1024 * 1024) / blockBytes));
  const held: Buffer[] = [];
  return () => {
    // Writing to each page makes the kernel provide it.
    held.push(Buffer.alloc(blockBytes, held.length % 255));
    if (held.length > blocks) held.splice(0, Math.ceil(blocks / 4));
  };
}

setInterval(kind === 'memory' ? pressMemory() : keepBusy, 0);
