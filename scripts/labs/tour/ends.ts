/** Steps in which nodes end: shutdowns under each policy, a rolling reboot, a dead node, and the whole cluster. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Decision } from '../../../src/agent/history.js';
import { numberOf } from '../agents.js';
import { machines } from '../cluster/lab.js';
import type { Instance } from '../cluster/records.js';
import { nodeName, type Resource, resources, sidOf, type Tour } from './tour.js';

type Kind = 'reboot' | 'poweroff';

const setPolicy = (tour: Tour, policy: string) => tour.holdfast(1, 'options', `shutdown_policy=${policy}`);
const observerOf = (node: number) => (node % 3) + 1;
const others = (node: number) => machines.filter((each) => each !== node);

/** Each shutdown policy with each kind of shutdown, and what must become of the services. */
export const shutdownPolicies: readonly (readonly [string, Kind, typeof staysFrozen])[] = [
  ['conditional', 'reboot', staysFrozen],
  ['conditional', 'poweroff', isRecovered],
  ['freeze', 'reboot', staysFrozen],
  ['freeze', 'poweroff', staysFrozen],
  ['failover', 'reboot', isRecovered],
  ['failover', 'poweroff', isRecovered],
  ['migrate', 'reboot', movesFirst],
  ['migrate', 'poweroff', movesFirst],
];

/** Picks the node that runs db and app, because no rule ties these two to a node. */
async function prepare(tour: Tour, policy: string, kind: Kind) {
  await setPolicy(tour, policy);
  await tour.expectWhole();
  const node = tour.nodeOf('db');
  const names = tour.on(node);
  tour.say(`node${node} goes down (${kind}) under policy ${policy}; it runs ${names.join(', ')}`);
  return { node, names, rest: tour.instances(resources.filter((name) => !names.includes(name))) };
}

function checkReleased(tour: Tour, node: number): void {
  tour.check(tour.watchdogs.of(node).isReleased(), `the watchdog of node${node} was released before the power went`);
}

/** The first process of each resource since then. */
function successors(tour: Tour, names: readonly Resource[], sinceMs: number): (Instance | undefined)[] {
  return names.map((name) => tour.processes(name).find(({ fromMs }) => fromMs > sinceMs));
}

/** Shuts the node down under the policy in force. After a reboot it is on again, after a poweroff it is not. */
async function goDown(tour: Tour, node: number, kind: Kind): Promise<void> {
  await tour.run(kind === 'reboot' ? 'reboot' : 'shutdown', node);
  if (kind === 'poweroff') checkReleased(tour, node);
}

async function comeBack(tour: Tour, node: number, kind: Kind): Promise<void> {
  if (kind === 'poweroff') await tour.run('boot', node);
  await tour.expectWhole(`node${node} is back, and everything runs`);
}

async function staysFrozen(tour: Tour, policy: string, kind: Kind): Promise<void> {
  const { node, names, rest } = await prepare(tour, policy, kind);
  const sinceMs = tour.nowMs();
  const areFrozen = async () => {
    const services = await Promise.all(names.map((name) => tour.service(observerOf(node), name)));
    return services.every((service) => service?.state === 'freeze');
  };
  const expectFrozen = () => tour.expect('its resources wait for it (freeze)', areFrozen);
  if (kind === 'reboot') {
    await Promise.all([tour.run('reboot', node), expectFrozen()]);
  } else {
    await goDown(tour, node, kind);
    await expectFrozen();
    tour.checkEqual(
      names.filter((name) => tour.place(name) !== null),
      [],
      'they run nowhere',
    );
    await tour.run('boot', node);
  }
  await tour.expectSettled(`node${node} is back, and everything runs`);
  const starts = names.flatMap((name) => tour.processes(name).filter(({ fromMs }) => fromMs > sinceMs));
  tour.checkEqual(
    starts.map((instance) => instance.node),
    names.map(() => nodeName(node)),
    'each service was started once, on the same node as before',
  );
  tour.checkUndisturbed(rest, 'nothing else was disturbed');
}

async function isRecovered(tour: Tour, policy: string, kind: Kind): Promise<void> {
  const { node, names } = await prepare(tour, policy, kind);
  const sinceMs = tour.nowMs();
  await goDown(tour, node, kind);
  const areElsewhere = () =>
    successors(tour, names, sinceMs).every((instance) => instance !== undefined && instance.node !== nodeName(node));
  await tour.expect('its resources run elsewhere', areElsewhere);
  const startsMs = successors(tour, names, sinceMs).map((instance) => instance?.fromMs ?? Number.POSITIVE_INFINITY);
  const tookMs = Math.max(...startsMs) - sinceMs;
  // Recovery from a lost node would take longer than the bound. This node released its services itself.
  tour.check(
    tookMs < tour.boundMs,
    `they ran again ${Math.round(tookMs)} ms after the command, within the fence bound`,
  );
  await comeBack(tour, node, kind);
}

async function movesFirst(tour: Tour, policy: string, kind: Kind): Promise<void> {
  const { node, names } = await prepare(tour, policy, kind);
  const sinceMs = tour.nowMs();
  await goDown(tour, node, kind);
  const moved = successors(tour, names, sinceMs);
  tour.check(
    moved.every((instance) => instance !== undefined && instance.node !== nodeName(node)),
    'everything runs elsewhere by the time that the node is down',
    JSON.stringify(moved),
  );
  await comeBack(tour, node, kind);
  const areBack = async () => (await tour.settled()) && names.every((name) => tour.nodeOf(name) === node);
  await tour.expect('the resources that left the node have returned', areBack);
}

/** A service that cannot be stopped keeps the watchdog armed, and no other node may start it before the reset. */
export async function stuckShutdown(tour: Tour): Promise<void> {
  await setPolicy(tour, 'failover');
  await tour.expectWhole();
  const { node, pid } = await stopProcess(tour, 'mirror');
  const sinceMs = tour.nowMs();
  tour.say(`$ scripts/lab shutdown ${node}`);
  const { code, err } = await tour.lab.try('shutdown', node);
  tour.say(`  ${err.replaceAll('\n', '\n  ')}`);
  tour.check(code !== 0 && /stopped/.test(err), `the shutdown fails because process ${pid} does not end`);
  await tour.expectSettled('mirror runs elsewhere', { nodes: others(node) }, 3 * tour.boundMs);
  const again = tour.running('mirror');
  const reset = tour.watchdogs.of(node).resetAfter(sinceMs);
  tour.check(again !== null && reset !== null && again.fromMs > reset.atMs, 'it started after the reset of its node');
  tour.expectedResets.push(node);
  await tour.run('boot', node);
  await tour.expectWhole(`node${node} is back, and everything runs where its rules want it`);
}

/** Stops a resource with SIGSTOP, so that it does not react to anything. */
async function stopProcess(tour: Tour, name: Resource): Promise<{ readonly node: number; readonly pid: number }> {
  const running = tour.running(name);
  if (running === null) throw new Error(`${name} does not run`);
  const node = numberOf(running.node);
  await tour.run('in', node, 'kill', '-STOP', running.pid);
  return { node, pid: running.pid };
}

/** A node that does not come back keeps its services frozen only until the limit. */
export async function freezeLimit(tour: Tour): Promise<void> {
  await tour.holdfast(1, 'options', 'freeze-limit=5');
  const { node, names } = await prepare(tour, 'freeze', 'poweroff');
  const sinceMs = tour.nowMs();
  await tour.run('shutdown', node);
  await tour.holdfast(observerOf(node), 'status');
  await tour.expectSettled('its resources run elsewhere', { nodes: others(node) });
  const early = successors(tour, names, sinceMs).filter((each) => each === undefined || each.fromMs - sinceMs < 5_000);
  tour.checkEqual(early, [], 'none of them was started before the limit of 5 s');
  await tour.holdfast(observerOf(node), 'options', 'freeze-limit=600');
  await comeBack(tour, node, 'poweroff');
}

/**
 * A move takes a stop and a start. A gap longer than the bound would mean that the cluster had waited for a fencing.
 */
export async function rollingReboot(tour: Tour): Promise<void> {
  await setPolicy(tour, 'migrate');
  await tour.expectWhole();
  const before = JSON.stringify(tour.places());
  const sinceMs = tour.nowMs();
  for (const node of machines) {
    await tour.run('reboot', node);
    const isBack = async () => (await tour.settled()) && JSON.stringify(tour.places()) === before;
    await tour.expect(`node${node} is back, and everything runs where it was`, isBack);
  }
  const gaps = Object.entries(tour.gaps(sinceMs, tour.nowMs()));
  const { asked, failed } = tour.visits(sinceMs, tour.nowMs());
  tour.say(`longest time without each resource, in ms: ${gaps.map(([name, ms]) => `${name} ${ms}`).join(', ')}`);
  tour.say(`${failed} of ${asked} requests of the visitor got no answer; it sends one every 100 ms`);
  const isShort = gaps.every(([, ms]) => ms < tour.boundMs);
  tour.check(isShort, 'no resource was away for as long as the fence bound');
}

// --- a dead node

/** The time for two more decisions and three starts, one after the other, after the takeover. */
const recoveryMs = 15_000;

/** `rival`: a resource of lower priority than db that could start at the same time. */
export const deathOfMember = (tour: Tour) => death(tour, 2, 'batch');
export const deathOfLeader = (tour: Tour) => death(tour, 1, 'web');

/** A node is isolated with resources that depend on each other. Checks what is recovered, and in which order. */
async function death(tour: Tour, victim: number, rival: Resource): Promise<void> {
  const stack = ['db', 'app', 'report', rival] as const;
  await gather(tour, victim, stack);
  const survivors = others(victim);
  const survivor = survivors[0] ?? victim;
  const cutIndex = (await tour.lab.status(survivor))?.commitIndex ?? 0;
  const cutMs = tour.nowMs();
  await tour.run('cut', victim);
  await sleep(3_000); // until the others notice its silence
  await tour.holdfast(survivor, 'status');
  const isRecovered = async () => (await tour.settled({ nodes: survivors })) && tour.on(victim).length === 0;
  await tour.expect('everything runs on the other two nodes', isRecovered, tour.boundMs + recoveryMs);
  tour.expectedResets.push(victim);
  const startedMs = (name: Resource) => tour.running(name)?.fromMs ?? 0;
  checkReset(tour, victim, cutMs, stack);
  const times = stack.map((name) => `${name} ${Math.round(startedMs(name) - cutMs)}`);
  tour.say(`running again, in ms after the cut: ${times.join(', ')}`);
  tour.check(startedMs('db') < startedMs('app'), 'app started after db, which it requires');
  tour.check(startedMs('app') < startedMs('report'), 'report started after app');
  await checkPriority(tour, survivor, rival, cutIndex);
  await tour.run('uncut', victim);
  await tour.run('boot', victim);
  await tour.expectWhole(`node${victim} is back, and everything runs where its rules want it`);
}

function checkReset(tour: Tour, victim: number, cutMs: number, stack: readonly Resource[]): void {
  const resetMs = tour.watchdogs.of(victim).resetAfter(cutMs)?.atMs ?? Number.POSITIVE_INFINITY;
  const tookMs = Math.round(resetMs - cutMs);
  tour.check(tookMs <= tour.boundMs, `node${victim} was reset ${tookMs} ms after the cut, within the fence bound`);
  const early = stack.filter((name) => (tour.running(name)?.fromMs ?? 0) < resetMs);
  tour.checkEqual(early, [], 'none of its resources started elsewhere before that');
}

/** Moves these resources to the node that is going to die. app follows db. */
async function gather(tour: Tour, victim: number, stack: readonly Resource[]): Promise<void> {
  const free = machines.find((node) => node !== victim && node !== tour.nodeOf('db')) ?? 3;
  if (tour.nodeOf('mirror') === victim) {
    await tour.holdfast(1, 'migrate', 'ocf:mirror', nodeName(free));
    await tour.expectSettled('mirror has made room for db');
  }
  for (const name of stack.filter((each) => each !== 'app')) {
    if (tour.nodeOf(name) !== victim) await tour.holdfast(1, 'migrate', sidOf(name), nodeName(victim));
  }
  const areThere = async () => (await tour.settled()) && stack.every((name) => tour.nodeOf(name) === victim);
  await tour.expect(`${stack.join(', ')} run on node${victim}`, areThere);
}

/** Since the cut, the manager must have given a node to the resource of higher priority first. */
async function checkPriority(tour: Tour, survivor: number, rival: Resource, cutIndex: number): Promise<void> {
  const { body } = await tour.lab.ask(survivor, 'GET', '/v1/decisions?limit=100');
  const { decisions } = body as { readonly decisions: readonly Decision[] };
  const placement = (name: Resource) => {
    const isPlacement = ({ index, sid, node }: Decision) =>
      index > cutIndex && sid === sidOf(name) && node === tour.place(name);
    const found = decisions.findLast(isPlacement); // the newest comes first
    tour.say(`  ${found?.text ?? `no decision about ${name}`}`);
    return found?.index ?? Number.NaN;
  };
  tour.check(placement('db') < placement(rival), `db, of priority 100, got its node before ${rival}`);
}

// --- the whole cluster

/**
 * Longer than a lease lasts. The nodes that are done first must not take the quorum from one that still stops services.
 */
const slowStopMs = 9_000;

export async function wholeCluster(tour: Tour): Promise<void> {
  await setPolicy(tour, 'migrate');
  await tour.expectWhole();
  const { node, pid } = await stopProcess(tour, 'mirror');
  const keepsRunning = sleep(slowStopMs).then(() => tour.run('in', node, 'kill', '-CONT', pid));
  await Promise.all([tour.run('shutdown', ...machines), keepsRunning]);
  for (const each of machines) checkReleased(tour, each);
  tour.checkEqual(
    resources.filter((name) => tour.place(name) !== null),
    [],
    'nothing runs',
  );
  await tour.run('boot', ...machines);
  await tour.expectWhole('all nodes are back, and everything runs where its rules want it');
}
