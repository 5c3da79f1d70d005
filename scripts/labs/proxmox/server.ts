/**
 * The one process that runs the double for a whole lab, outside of the nodes. Each connection to LAB/proxmox.sock begins
 * with a line of tab-separated words, the first of which says who calls: a node's FUSE relay, a command, or a test.
 */

import { rmSync, statSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { messageOf } from '../command.js';
import { type Call, runCommand } from './commands.js';
import { Controls } from './controls.js';
import { Double } from './double.js';
import { Mount } from './mount.js';

const tickMs = 100;
const { LAB: dir = '', N, TOKEN, COEF } = process.env;
const double = new Double(dir, Number(N));
const controls = new Controls(double);
/** The mount of each node that is on, with the connection of its relay. */
const mounts = new Map<string, { mount: Mount; socket: Socket }>();

function serveMount(socket: Socket, name: string, first: Buffer): void {
  const powerOff = () => {
    mounts.delete(name);
    double.powerOff(name);
  };
  if (mounts.has(name)) powerOff();
  double.powerOn(name);
  const mount = new Mount(double.host(name), (reply) => socket.write(reply));
  mounts.set(name, { mount, socket });
  socket.on('data', (bytes) => mount.receive(bytes));
  socket.on('close', () => mounts.get(name)?.socket === socket && powerOff());
  mount.receive(first);
}

async function serveCommand(socket: Socket, words: readonly string[], isCancelled: boolean): Promise<void> {
  const [node = '', name = '', ...args] = words;
  const say = (verb: string, text = '') => socket.writable && socket.write(`${verb} ${text}\n`);
  const call: Call = { host: double.host(node), args, isGone: false, isCancelled, say };
  // All that a command sends after its arguments is a request to cancel.
  socket.on('data', () => Object.assign(call, { isCancelled: true }));
  socket.on('close', () => Object.assign(call, { isGone: true }));
  const end = await runCommand(double, name, call);
  socket.end(end === 'pass' ? 'pass\n' : `exit ${end}\n`);
}

async function serveTest(socket: Socket, method: string, args: string): Promise<void> {
  try {
    const result: unknown = await Reflect.apply(Reflect.get(controls, method), controls, JSON.parse(args));
    socket.end(JSON.stringify({ result }));
  } catch (error) {
    socket.end(JSON.stringify({ error: messageOf(error) }));
  }
}

function accept(socket: Socket): void {
  let input = Buffer.alloc(0);
  // Its peer can be killed at any time.
  socket.on('error', () => {});
  socket.on('data', function readFirstLine(bytes) {
    input = Buffer.concat([input, bytes]);
    const end = input.indexOf('\n');
    if (end < 0) return;
    socket.off('data', readFirstLine);
    const [caller, ...words] = input.toString('utf8', 0, end).split('\t');
    const rest = input.subarray(end + 1);
    if (caller === 'pmxcfs') serveMount(socket, words[0] ?? '', rest);
    else if (caller === 'command') void serveCommand(socket, words, rest.length > 0);
    else void serveTest(socket, words[0] ?? '', words[1] ?? '[]');
  });
}

/** Corosync notices a cut only after its token timeout. No write may succeed on an isolated node until then. */
function followCuts(): void {
  if (statSync(`${dir}/proxmox.cut`, { throwIfNoEntry: false }) === undefined) return;
  const tokenMs = Number(TOKEN) + Number(COEF) * Math.max(0, Number(N) - 2);
  double.cluster.stall(Math.max(double.cluster.times.failureStallMs, tokenMs + 1_500));
  rmSync(`${dir}/proxmox.cut`);
}

setInterval(() => {
  followCuts();
  for (const { host } of double.daemons) host.update();
  for (const daemons of double.daemons) daemons.tick();
  for (const { mount } of mounts.values()) mount.serve();
}, tickMs);
createServer(accept).listen(`${dir}/proxmox.sock`);
