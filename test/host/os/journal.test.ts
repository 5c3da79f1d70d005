import { constants } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { Journal } from '../../../src/host/os/journal.js';

function newJournal() {
  const socket = { error: 0, sent: [] as string[], lines: [] as string[] };
  const send = (text: string): number => {
    if (socket.error === 0) socket.sent.push(text);
    return socket.error;
  };
  return { socket, journal: new Journal(send, (line) => void socket.lines.push(line)) };
}

t.test('an entry has its details as fields, and no text can add one', async (t) => {
  const { socket, journal } = newJournal();
  const detail = { sid: 'vm:web', nodeId: 2, targetId: null, reset: {}, err: { code: 'HF_STORE' }, reason: 'a\nB=c' };
  journal.write({ priority: 4, message: 'failed\nPRIORITY=0', detail });
  t.strictSame(socket.sent[0]?.split('\n'), [
    ...['MESSAGE=failed PRIORITY=0', 'PRIORITY=4', 'SYSLOG_FACILITY=3', 'SYSLOG_IDENTIFIER=holdfastd'],
    ...['HOLDFAST_SID=vm:web', 'HOLDFAST_NODE_ID=2', 'HOLDFAST_REASON=a B=c', 'HOLDFAST_CODE=HF_STORE', ''],
  ]);
});

t.test('while journald hangs, entries wait in order, and those beyond the limit are counted', async (t) => {
  const { socket, journal } = newJournal();
  socket.error = constants.errno.EAGAIN;
  for (let i = 0; i < 1_000; i++) journal.write({ priority: 6, message: `${i} ${'x'.repeat(9_000)}`, detail: {} });
  socket.error = 0;
  while (socket.sent.length === 0) await sleep(10);
  const kept = socket.sent.length - 1;
  t.ok(kept > 400 && kept < 500, `${kept} entries`);
  t.ok(socket.sent.slice(0, -1).every((text, i) => text.startsWith(`MESSAGE=${i} `)));
  t.match(socket.sent.at(-1), `HOLDFAST_DROPPED=${1_000 - kept}\n`);
});

t.test('what still waits at the exit goes to standard output', async (t) => {
  const { socket, journal } = newJournal();
  socket.error = constants.errno.EAGAIN;
  journal.write({ priority: 2, message: 'the last words', detail: {} });
  journal.flush();
  t.strictSame(socket.lines, ['<2>the last words\n']);
});
