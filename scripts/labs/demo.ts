/** `scripts/demo`: a node that runs a service loses its network, and another node takes over. */

import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { loadNative } from '../../src/host/os/native.js';
import { numberOf } from './agents.js';
import { LogTail, type Visit, WatchdogRecord } from './cluster/records.js';
import { seconds, until } from './command.js';
import { prepareImages } from './guests/images.js';
import { nodeFaults, repair } from './runner/node-faults.js';
import { runLab, using } from './runner/runner.js';
import { type Stage, VirtualMachine, WebServer } from './stages.js';
import { print } from './steps.js';

/** On a busy host, a step may take this much longer than the protocol needs, above all to boot an emulated VM. */
const patienceMs = 240_000;

const visitor = fileURLToPath(new URL('cluster/visitor.js', import.meta.url));
const { boottimeMs } = loadNative();
const verdict = (isKept: boolean) => (isKept ? 'kept  ' : 'BROKEN');

/** Returns whether Holdfast kept its promises. */
async function failover(stage: Stage): Promise<boolean> {
  const { lab, sid, service, boundMs } = stage;
  print(stage.nodes);
  await lab.up();
  await stage.addService();
  const victim = await until(`the ${service} to start`, () => lab.runsOn(sid), patienceMs);
  const name = `node${victim}`;
  const watchdog = new WatchdogRecord(lab.path(victim, 'emulator.log'));
  const visits = new LogTail<Visit>(lab.shared('visits.log'));
  await lab.client(visitor, `http://${stage.address}/`, lab.shared('visits.log'), String(stage.visitEveryMs));
  const answerOtherThan = (known?: string) => visits.records().find(({ node }) => node !== undefined && node !== known);
  const first = await until(`the ${service} to answer`, () => answerOtherThan(), patienceMs);
  print(`${name} now runs a ${service}. A visitor asks it for a page every ${seconds(stage.visitEveryMs)}.\n`);
  await sleep(3_000);

  const cutMs = boottimeMs();
  const tell = (atMs: number, text: string) => print(`${seconds(atMs - cutMs).padStart(7)}  ${text}`);
  tell(cutMs, `${name} loses its network. The visitor gets no more answers.`);
  print(
    `         The other nodes cannot tell whether ${name} still runs the ${service}, so they must not start it yet.`,
  );
  await nodeFaults['link-cut'].strike(lab, victim);
  const reset = await until(`${name} to be reset`, () => watchdog.resetAfter(cutMs), boundMs + patienceMs);
  tell(reset.atMs, `${name} is reset by its watchdog: without the other nodes its agent may not keep it alive.`);
  print(`         The other nodes cannot see that either. They wait until ${name} must have been reset.`);
  const takenOver = () => answerOtherThan(first.node);
  const back = await until('another node to take over', takenOver, boundMs + patienceMs);
  const witness = lab.othersOf(victim)[0] ?? victim;
  const hostOfService = async () =>
    (await lab.status(witness))?.services.find((each) => each.sid === sid && each.node !== name)?.node;
  const successor = await until(`node${witness} to say who took over`, hostOfService, patienceMs);
  tell(back.doneMs, `${successor} has started the ${service}. The visitor gets answers again.`);
  const startedMs = await stage.startedMs(numberOf(successor));
  await repair(lab, victim);
  await lab.untilWhole();
  tell(boottimeMs(), `${name} has its network back, has booted, and is a member of the cluster again.\n`);

  const isInTime = reset.atMs - cutMs <= boundMs;
  const isSafe = startedMs !== null && startedMs > reset.atMs;
  print(`The visitor had no answer for ${seconds(back.doneMs - cutMs)}. Holdfast's two promises:`);
  print(
    `${verdict(isInTime)}  ${name} was reset after ${seconds(reset.atMs - cutMs)}; the limit is ${seconds(boundMs)}`,
  );
  const apart =
    startedMs === null
      ? 'it did'
      : `${successor} started it ${seconds(startedMs - reset.atMs)} after ${name} was reset`;
  print(`${verdict(isSafe)}  the ${service} never ran on two nodes: ${apart}`);
  print(`\nTo try more yourself, ${stage.next}.`);
  return isInTime && isSafe;
}

await runLab('demo', async () => {
  const isVm = process.argv.includes('--vm');
  const stage = isVm ? new VirtualMachine(await prepareImages((text) => print(`demo: ${text}`))) : new WebServer();
  return using(stage.lab, () => failover(stage));
});
