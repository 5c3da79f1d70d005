/** A guest of the watchdog lab, with this test in the place of its QEMU. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { Guest, isReady } from '../../scripts/labs/qemu/guest.js';
import { eventually, patienceMs } from '../fixtures/patience.js';

/** One of QEMU's sockets: the lines that the lab wrote to it, and `say` to write back. */
async function openPort(path: string, answer: (line: string) => string | null = () => null) {
  const lines: string[] = [];
  const peers: Socket[] = [];
  const server = createServer((socket) => {
    peers.push(socket);
    socket.on('data', (bytes) => {
      for (const line of bytes.toString().split('\n').filter(Boolean)) {
        lines.push(line);
        const text = answer(line);
        if (text !== null) socket.write(`${text}\n`);
      }
    });
  });
  await new Promise<void>((resolve) => server.listen(path, resolve));
  const say = (line: string) => {
    for (const peer of peers) peer.write(`${line}\n`);
  };
  const close = () => {
    for (const peer of peers) peer.destroy();
    server.close();
  };
  return { lines, say, close };
}

const done = (line: string) => JSON.stringify({ return: {}, id: JSON.parse(line).id });

/** Starts a guest whose QEMU program does nothing. `answer`: what QEMU answers to each command. */
async function guestOf(t: Test, answer: (line: string) => string | null = done) {
  const dir = mkdtempSync(join(tmpdir(), 'qemu-ports-'));
  writeFileSync(join(dir, 'qemu-system-x86_64'), '#!/bin/sh\nexec sleep 600\n', { mode: 0o755 });
  process.env.PATH = `${dir}:${process.env.PATH}`;
  const ports = {
    console: await openPort(join(dir, 'console')),
    control: await openPort(join(dir, 'control')),
    observer: await openPort(join(dir, 'observer')),
    witness: await openPort(join(dir, 'witness')),
    qmp: await openPort(join(dir, 'qmp'), answer),
  };
  const guest = new Guest('node1', dir);
  t.teardown(async () => {
    await guest.stop();
    for (const port of Object.values(ports)) port.close();
    rmSync(dir, { recursive: true });
  });
  await guest.start(() => []);
  const { lines } = ports.qmp;
  /** The number of times that the lab told QEMU to stop the guest at its next reset. */
  const catches = () => lines.filter((line) => line.includes('"shutdown"')).length;
  const keepsRunning = () => eventually('the machine to go on', () => lines.some((line) => line.includes('"cont"')));
  return { guest, ...ports, catches, keepsRunning };
}

t.test('resets are caught only once the present boot has answered', async (t) => {
  const { guest, observer, catches, keepsRunning } = await guestOf(t);
  const question = async () => {
    const from = observer.lines.length;
    await eventually('a question', () => observer.lines.length > from);
    return observer.lines.at(-1);
  };
  observer.say(`clock ${await question()} 1000000000`);
  await eventually('resets to be caught', () => catches() === 1);
  const former = await question();
  guest.reset();
  await keepsRunning();
  observer.say(`clock ${former} 2000000000`);
  await sleep(300);
  t.equal(catches(), 1, 'the resets by the firmware, which runs now, are not caught');
  observer.say(`clock ${await question()} 500000000`);
  await eventually('resets to be caught again', () => catches() === 2);
});

t.test('the boot that a reset ends may answer until QEMU has stopped it', async (t) => {
  const held: string[] = [];
  const { guest, observer, qmp, catches, keepsRunning } = await guestOf(t, (line) => {
    if (!line.includes('"stop"')) return done(line);
    held.push(done(line));
    return null;
  });
  guest.reset();
  await eventually('the command to stop', () => held.length === 1);
  const asked = observer.lines.length;
  await eventually('more questions', () => observer.lines.length > asked + 1);
  for (const question of observer.lines.slice(asked)) observer.say(`clock ${question} 1000000000`);
  await sleep(300);
  qmp.say(held.join('\n'));
  await keepsRunning();
  await sleep(300);
  t.equal(catches(), 0, 'the resets by the firmware, which runs now, are not caught');
});

t.test('a guest whose script fails is reported at once', async (t) => {
  const { guest, console, control } = await guestOf(t);
  const boot = () => guest.until('boot', 0, isReady, patienceMs);
  const waiting = boot();
  console.say('LAB FAILED: no probe on softdog_ping');
  await t.rejects(waiting, /^node1: LAB FAILED: no probe on softdog_ping, before boot/);
  control.say('0 = 0');
  await t.rejects(boot(), /LAB FAILED: no probe/, 'even if it goes on');
});
