/** Faults that strike while clients change the configuration: a full disk, a loss of power, a stopped corosync. */

import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuMsIn } from '../../../src/host/os/process.js';
import { type Lab, machines } from '../cluster/lab.js';
import { until } from '../command.js';
import { probe, type Run } from './run.js';
import { Adder, addResources, answersOf, expectCommits, otherWriters, Writer } from './writers.js';

// --- disk-full

/** A node with a full disk keeps running, but acknowledges nothing, and every node's status says so. */
export async function diskFull(run: Run): Promise<void> {
  const { lab, node } = run;
  const isStoreOk = async () => (await lab.status(node))?.store.ok;
  const isLeader = (await lab.status(node))?.leader === `node${node}`;
  run.notes.push(isLeader ? 'on the leader' : 'on a member');
  const writers = otherWriters(lab, node);
  await addResources(lab, writers);
  run.start(writers);
  await run.inject(() => lab.run('disk', node, 'full'));
  await until('the status to say that the disk is full', async () => (await isStoreOk()) === false, 10_000);
  run.figures.toldMs = run.nowMs() - run.injectedMs;
  await sleep(run.boundMs);
  await expectStoreFailed(run);
  await lab.run('disk', node, 'free');
  const freedMs = run.nowMs();
  await until('the disk to work again', isStoreOk, 15_000);
  await lab.untilWhole(15_000);
  run.figures.workedAgainMs = run.nowMs() - freedMs;
  await run.stopClients();
  expectCommits(run, writers);
  run.expectUndisturbed();
  run.expectResets();
  run.notes.push(answersOf(writers));
}

async function expectStoreFailed(run: Run): Promise<void> {
  const name = `node${run.node}`;
  const own = await run.lab.status(run.node);
  const isExplained = own?.store.ok === false && own.store.detail !== null;
  run.expect(isExplained, `the status of ${name} does not say why it stores nothing`);
  run.expect(own?.lease.held === true, `${name} has lost its lease`);
  for (const other of machines.filter((each) => each !== run.node)) {
    const { nodes = [], leader = null } = (await run.lab.status(other)) ?? {};
    const seen = nodes.find((node) => node.name === name);
    run.expect(seen?.storeOk === false, `node${other} does not show that the disk of ${name} fails`);
    run.expect(leader !== null && leader !== name, `${leader} leads although the disk of ${name} fails`);
    const areOnline = nodes.every(({ state }) => state === 'online');
    run.expect(areOnline, `node${other} does not see all nodes online`);
  }
}

// --- power-loss

/** The power fails at a random moment between these, after the clients have begun to write. */
const writeMs = { least: 500, most: 2_000 };
const writersPerNode = 4;

/** All nodes lose power at once. Afterwards every node has every change that was answered "committed". */
export async function powerLoss(run: Run): Promise<void> {
  const { lab } = run;
  const writers = machines.flatMap((node) =>
    Array.from({ length: writersPerNode }, (_, i) => new Writer(lab, node, `ocf:power${node}-${i}`)),
  );
  await addResources(lab, writers);
  const before = await commentNumbers(lab, 1);
  for (const writer of writers) writer.attempted = before.get(writer.sid) ?? 0;
  const adders = machines.map((node) => new Adder(lab, node, `ocf:added${node}-${Math.floor(run.nowMs())}`));
  run.start([...writers, ...adders]);
  await sleep(writeMs.least + Math.random() * (writeMs.most - writeMs.least));
  await run.inject(() => lab.run('power-off', ...machines));
  await run.stopClients();
  await lab.run('boot', ...machines);
  await lab.untilWhole();
  run.figures.workedAgainMs = run.nowMs() - run.injectedMs;
  for (const node of machines) await expectAllCommits(run, node, writers, adders);
  const counts = [...writers, ...adders].map(({ answers }) => answers.get('committed') ?? 0);
  run.figures.committed = counts.reduce((sum, count) => sum + count, 0);
  run.expect(run.figures.committed > 0, 'nothing was committed before the power failed');
  for (const adder of adders) await adder.clear();
}

async function expectAllCommits(
  run: Run,
  node: number,
  writers: readonly Writer[],
  adders: readonly Adder[],
): Promise<void> {
  // A node that has seen its own change committed knows all earlier changes.
  await run.lab.change(node, `/v1/resources/${probe}`, { comment: `seen by node${node}` });
  const found = await commentNumbers(run.lab, node);
  for (const { sid, committed, attempted } of writers) {
    const number = found.get(sid) ?? Number.NaN;
    run.expect(number >= committed, `${sid} has ${number} on node${node}, but ${committed} was committed`);
    run.expect(number <= attempted, `${sid} has ${number} on node${node}, which no client requested`);
  }
  for (const sid of adders.flatMap(({ added }) => added)) {
    run.expect(found.has(sid), `${sid} was committed, but node${node} does not have it`);
  }
}

/** Returns the number that each resource has as its comment. */
async function commentNumbers(lab: Lab, node: number): Promise<Map<string, number>> {
  const { body } = await lab.ask(node, 'GET', '/v1/resources');
  const { resources } = body as { readonly resources: readonly { readonly sid: string; readonly comment?: string }[] };
  return new Map(resources.map(({ sid, comment }) => [sid, Number(comment)]));
}

// --- corosync-backlog

/** The agent works on 32 changes at a time, and gives up each after 20 s. */
const stoppedMs = 110_000;
const clients = 40;
/** A change has 15 parameters of this size. Some 160 changes then wait for corosync, about 10 MB. */
const parameterBytes = 4_096;
/** With fewer changes the backlog would be too small to show anything. */
const leastWaiting = 100;
const statusLimitMs = 500;
const cpuLimit = 0.5;
const expectedAnswers = ['HF_BUSY', 'HF_OUTCOME_UNKNOWN', 'HF_NO_QUORUM', 'committed'];

/** Corosync stops on a node that runs nothing. Its agent must answer all the time, and the others must not notice. */
export async function backlog(run: Run): Promise<void> {
  const { lab } = run;
  const node = await idleNode(run);
  const bulky = Array.from({ length: clients }, (_, i) => {
    return new Writer(lab, node, `ocf:bulky${i}`, { gapMs: 1_000, change: largeChange });
  });
  const others = otherWriters(lab, node);
  await addResources(lab, bulky, 'ocf:holdfast:bulky');
  await addResources(lab, others);
  const pid = await lab.run('agent-pid', node);
  const cpuBefore = cpuSeconds(pid);
  await run.inject(() => lab.run('pause', node));
  run.start([...bulky, ...others]);
  const statusMs = await slowestStatusMs(lab, node);
  const cpu = ((cpuSeconds(pid) - cpuBefore) * 1_000) / stoppedMs;
  Object.assign(run.figures, { statusMs, cpu });
  const isNoneCommitted = bulky.every(({ committed }) => committed === 0);
  run.expect(isNoneCommitted, 'a change was committed through a stopped corosync');
  const stopped = run.stopClients();
  await lab.run('resume', node);
  const continuedMs = run.nowMs();
  await stopped;
  await lab.untilWhole(40_000);
  await lab.change(node, '/v1/resources/ocf:bulky0', { comment: 'works again' });
  run.figures.workedAgainMs = run.nowMs() - continuedMs;

  run.expect((await lab.run('agent-pid', node)) === pid, 'the agent was restarted');
  run.expect(statusMs < statusLimitMs, `the status took ${Math.round(statusMs)} ms`);
  run.expect(cpu < cpuLimit, `the agent used ${Math.round(cpu * 100)} % of a core`);
  const waiting = bulky.reduce((sum, { answers }) => sum + (answers.get('HF_OUTCOME_UNKNOWN') ?? 0), 0);
  run.expect(waiting >= leastWaiting, `only ${waiting} changes waited for corosync`);
  for (const code of new Set(bulky.flatMap(({ answers }) => [...answers.keys()]))) {
    run.expect(expectedAnswers.includes(code), `a change was answered with ${code}`);
  }
  run.notes.push(answersOf(bulky));
  run.expectUndisturbed();
  run.expectResets();
  expectCommits(run, others);
}

/** Picks one of the two nodes that do not run the resource, in turn, and waits until its watchdog is released. */
async function idleNode(run: Run): Promise<number> {
  const idle = machines.filter((each) => each !== run.node);
  const node = idle[run.number % idle.length] ?? machines[0];
  run.notes.push(`stopped on node${node}, which runs nothing`);
  const isReleased = async () => (await run.lab.status(node))?.watchdog.state === 'idle';
  await until('its watchdog to be released', isReleased, 30_000);
  return node;
}

function largeChange(): object {
  const word = Math.random().toString(36).slice(2).padEnd(8, 'x');
  const text = word.repeat(parameterBytes / 8).slice(0, parameterBytes);
  return { parameters: Object.fromEntries(Array.from({ length: 15 }, (_, i) => [`p${i + 1}`, text])) };
}

/** Asks for the status again and again while corosync is stopped. Returns Infinity if one request got no answer. */
async function slowestStatusMs(lab: Lab, node: number): Promise<number> {
  let slowest = 0;
  for (const endMs = performance.now() + stoppedMs; performance.now() < endMs; ) {
    const { code, tookMs } = await lab.ask(node, 'GET', '/v1/status', undefined, 5_000);
    slowest = Math.max(slowest, code === 200 ? tookMs : Number.POSITIVE_INFINITY);
    await sleep(200);
  }
  return slowest;
}

function cpuSeconds(pid: string): number {
  return cpuMsIn(readFileSync(`/proc/${pid}/stat`, 'latin1')) / 1_000;
}
