/** The worker: a child of holdfastd that works on one request at a time. It exits when the agent closes its stdin. */

import { readSync, writeFileSync, writeSync } from 'node:fs';
import { Socket } from 'node:net';
import { deserialize } from 'node:v8';
import { createWork, type Work } from '../../control/work.js';
import { assert } from '../../core/errors.js';
import { failureOf, headerBytes, Outbox, type Result, readMessages, type ToAgent, type ToWorker } from './messages.js';
import { Mirror } from './mirror.js';
import { type LentPorts, workPortsOf } from './ports.js';
import { ImportedPorts } from './remote.js';

const [stdin, stdout] = [0, 1];

/** The agent is exempt from the OOM killer, and its children inherit that. This one should be the first to go. */
function offerToOomKiller(): void {
  try {
    writeFileSync('/proc/self/oom_score_adj', '1000');
  } catch {
    // The limit of its heap still applies.
  }
}

function writeAll(frame: Buffer): void {
  for (let at = 0; at < frame.length; ) at += writeSync(stdout, frame, at);
}

function readAll(length: number): Buffer {
  const bytes = Buffer.allocUnsafe(length);
  for (let at = 0; at < length; ) {
    const count = readSync(stdout, bytes, at, length - at, null);
    if (count === 0) process.exit(0);
    at += count;
  }
  return bytes;
}

const outbox = new Outbox<ToAgent>(writeAll, (error) => {
  console.error(error);
  process.exit(1);
});
const imported = new ImportedPorts({
  send: (request) => outbox.add(request),
  ask: (request) => {
    outbox.add(request);
    outbox.flush();
    return deserialize(readAll(readAll(headerBytes).readUInt32LE()));
  },
});
const mirror = new Mirror();
let work: Work | null = null;

async function resultOf({ name, args }: ToWorker & { kind: 'work' }): Promise<Result> {
  try {
    assert(work !== null, 'a worker has got work before its ports');
    return { value: await Reflect.apply(work[name], work, args) };
  } catch (error) {
    return { failure: failureOf(error) };
  }
}

function handle(message: ToWorker): void {
  if (message.kind === 'settled') imported.settle(message.id, message.result);
  else if (message.kind === 'begin')
    work = createWork(workPortsOf(imported.import(message.ports) as LentPorts, mirror));
  else
    resultOf(message).then((result) =>
      outbox.add({ kind: 'done', id: message.id, result, hasOpenCalls: imported.isWaiting }),
    );
}

offerToOomKiller();
const input = new Socket({ fd: stdin, readable: true, writable: false });
input.once('close', () => process.exit(0));
readMessages(input, handle);
outbox.add({ kind: 'ready' });
