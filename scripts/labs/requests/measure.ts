/**
 * Measures the calls at one size, and prints a line of JSON for each. The agent is a simulated one whose time stands still,
 * behind a real socket and with real workers. It takes every command as committed, so all calls see the same cluster.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { stringify } from 'smol-toml';
import { createStatusServer } from '../../../src/api/status-server.js';
import { LocalControl } from '../../../src/control/local-control.js';
import { WorkerPool, workerLimits } from '../../../src/daemon/worker/pool.js';
import { openWorkerProgram } from '../../../src/daemon/worker/program.js';
import { reportsOf } from '../../../src/sim/world/reports.js';
import { newDriver, populatedWorld } from '../bench-adding.js';
import { sidOf } from '../benchmarks.js';
import { root } from '../command.js';
import { cpuMsOfTree } from '../process-tree.js';
import { type Call, callsFor, documentOf, rulesFor } from './calls.js';

export interface Cost {
  readonly name: string;
  /** The HTTP status, or the exit code of the command. */
  readonly status: number;
  /** Of the agent, its workers and the command. */
  readonly cpuMs: number;
  /** The CPU time of the longest turn of the agent's event loop. */
  readonly turnMs: number;
}

const [size, only, limitMs] = [Number(process.argv[2]), new RegExp(process.argv[3] ?? ''), Number(process.argv[4])];
const directory = mkdtempSync(join(tmpdir(), 'holdfast-requests-'));
const log = { warn: () => undefined, error: (detail: object, message: string) => console.error(message, detail) };
const pools: WorkerPool[] = [];
process.on('exit', () => {
  for (const pool of pools) pool.close();
  rmSync(directory, { recursive: true });
});

async function serve(resources: number): Promise<string> {
  const node = (await populatedWorld(resources, rulesFor(resources))).leader();
  if (node?.agent == null) throw new Error('the cluster of the benchmark has no leader');
  const { agent } = node;
  // This builds the index, which a real agent keeps current.
  agent.managerInput();
  agent.request = async () => agent.node.log.record.commitIndex;
  // A simulated device would answer only in virtual time.
  agent.fenceDevices.run = async () => ({ problem: 'does not answer' });
  const pool = new WorkerPool(openWorkerProgram(), log, { ...workerLimits, requestMs: limitMs, idleMs: 3_600_000 });
  pools.push(pool);
  const drivers = new Map([['vm', newDriver()]]);
  const simulated = reportsOf(node, agent);
  const reports = {
    ...simulated,
    status: () => ({ ...simulated.status(), resourceTypes: [...drivers.keys()] }),
    resets: () => ({ resets: [], problem: null, examining: false }),
    acknowledgeResets: async () => 0,
    testNotifications: async () => [],
  };
  const control = new LocalControl(agent, drivers, reports, null, undefined, (ports) => pool.workersFor(ports));
  const socketPath = join(directory, `socket${resources}`);
  await createStatusServer({
    socketPath,
    control,
    clientCredentials: () => ({ pid: 1, uid: 0, gid: 0 }),
    log,
  }).listen();
  return socketPath;
}

function writeInputs(): Readonly<Record<string, string>> {
  const [file, pve] = [join(directory, 'cluster.toml'), join(directory, 'ha')];
  writeFileSync(file, stringify(documentOf(size, { comment: 'changed' })));
  mkdirSync(pve);
  const sections = Array.from({ length: size }, (_, i) => `${sidOf(i).replace(':', ': ')}\n\tstate started\n`);
  writeFileSync(join(pve, 'resources.cfg'), sections.join('\n'));
  const rules = rulesFor(size).map(
    ({ id, resources, nodes }) => `node-affinity: ${id}\n\tresources ${resources}\n\tnodes ${nodes[0]?.name}\n`,
  );
  writeFileSync(join(pve, 'rules.cfg'), rules.join('\n'));
  return { FILE: file, DIRECTORY: pve };
}

const threadMs = (): number => Number.parseInt(readFileSync('/proc/thread-self/schedstat', 'latin1'), 10) / 1e6;

async function make(
  { request: asked, words = [] }: Call,
  socketPath: string,
  body: Buffer | undefined,
): Promise<number> {
  if (asked === undefined) {
    const args = ['--socket', socketPath, ...words.map((word) => inputs[word] ?? word)];
    const child = spawn(process.execPath, [join(root, 'dist/bundle/bin/holdfast.js'), ...args], { stdio: 'ignore' });
    return Number((await once(child, 'exit'))[0]);
  }
  const options = {
    socketPath,
    method: asked.method,
    path: asked.path,
    headers: { 'content-type': 'application/json' },
  };
  const [response]: IncomingMessage[] = await once(request({ ...options, agent: false }).end(body), 'response');
  if (response !== undefined) await once(response.resume(), 'end');
  return response?.statusCode ?? 0;
}

async function measure(call: Call): Promise<Cost> {
  const body = call.request?.body && Buffer.from(JSON.stringify(call.request.body));
  const beforeMs = cpuMsOfTree(process.pid);
  let [lastMs, turnMs] = [threadMs(), 0];
  const look = (): void => {
    const nowMs = threadMs();
    [lastMs, turnMs] = [nowMs, Math.max(turnMs, nowMs - lastMs)];
  };
  const meter = setInterval(look, 10);
  const status = await make(call, call.isOnEmpty ? empty : full, body);
  clearInterval(meter);
  look();
  return { name: call.name, status, cpuMs: cpuMsOfTree(process.pid) - beforeMs, turnMs: Math.round(turnMs) };
}

/** It grows with the size, or a first call at one size would be compared with a second one at another. */
const longMs = Math.max(1_000, size / 2);

/** A short call may have to collect the garbage of the one before, or to fill a cache, which would then be most of its cost. */
async function cheaperOfTwo(call: Call): Promise<Cost> {
  const first = await measure(call);
  if (call.request === undefined || call === start || first.cpuMs > longMs) return first;
  const second = await measure(call);
  return { ...first, cpuMs: Math.min(first.cpuMs, second.cpuMs), turnMs: Math.max(first.turnMs, second.turnMs) };
}

const [full, empty, inputs] = [await serve(size), await serve(0), writeInputs()];
const first = { method: 'GET', path: `/v1/resources/${sidOf(0)}/explanation` };
await measure({ name: '', request: first, isOnEmpty: true });
const start = { name: 'the start of a worker', request: first };
for (const call of [start, ...callsFor(size).filter(({ name }) => only.test(name))])
  console.log(JSON.stringify(await cheaperOfTwo(call)));
process.exit(0);
