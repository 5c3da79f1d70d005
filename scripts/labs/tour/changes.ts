/** Steps in which an operator changes a healthy cluster: rules, moves, maintenance, and a disarmed cluster. */

import { setTimeout as sleep } from 'node:timers/promises';
import { machines } from '../cluster/lab.js';
import { nodeName, type Resource, resources, sidOf, soonMs, type Tour } from './tour.js';

export const webAddress = '10.77.0.100';

/** Adds the resources and rules that all other steps use. */
export async function rules(tour: Tour): Promise<void> {
  const record = `record=${tour.lab.shared()}`;
  const web = ['ocf:web', '--agent', 'ocf:holdfast:web', `ip=${webAddress}`, 'cidr_netmask=24', 'nic=eth0', record];
  const dry = await tour.holdfast(1, 'add', ...web, '--dry-run');
  tour.check(/ocf:web.*node\d/.test(dry), 'the dry run says where the resource would start');
  tour.checkEqual((await tour.lab.status(1))?.services, [], 'the dry run has added nothing');
  await tour.holdfast(1, 'add', ...web, '--comment', 'the front door');
  for (const [name, options] of [
    ['db', ['--priority', '100']],
    ['app', ['--requires', 'ocf:db']],
    ['mirror', []],
    ['batch', []],
    ['report', ['--after', 'ocf:app', '--priority', '-10']],
  ] as const) {
    await tour.holdfast(1, 'add', sidOf(name), '--agent', 'ocf:holdfast:exclusive', record, ...options);
  }
  const addRule = (words: string) => tour.holdfast(2, 'rules', 'add', ...words.split(' '));
  await addRule('node-affinity front --resources ocf:web --nodes node1:2,node2');
  await addRule('node-affinity strong --resources ocf:batch --nodes node2,node3 --strict 1');
  await addRule('resource-affinity stack --resources ocf:db,ocf:app --affinity positive');
  await addRule('resource-affinity copies --resources ocf:db,ocf:mirror --affinity negative');
  await tour.expectWhole();
  const second = 'rules add node-affinity second --resources ocf:batch --nodes node1';
  await tour.refused(3, /strong|batch/, ...second.split(' '));
  const why = await tour.holdfast(3, 'explain', 'ocf:batch');
  tour.check(/node1\b.*excluded/.test(why) && /strong/.test(why), 'explain names the node that the rule excludes');
  const before = tour.instances();
  const dryMaintenance = await tour.holdfast(3, 'maintenance', 'enable', 'node1', '--dry-run');
  tour.check(/ocf:web.*node1.*node2/.test(dryMaintenance), 'the dry run says what would move');
  tour.checkUndisturbed(before, 'the dry run has moved nothing');
}

export async function moves(tour: Tour): Promise<void> {
  const from = tour.nodeOf('db');
  const mirrorOn = tour.nodeOf('mirror');
  const free = machines.find((node) => node !== from && node !== mirrorOn) ?? machines[0];
  await tour.refused(1, /ocf:mirror.*rule copies/, 'migrate', 'ocf:db', nodeName(mirrorOn));
  await tour.refused(1, /rule strong/, 'migrate', 'ocf:batch', 'node1');
  await tour.refused(1, /already/, 'relocate', 'ocf:db', nodeName(from));
  const { err } = await tour.ask(2, 'migrate', 'ocf:db', nodeName(free));
  tour.check(/stopped/.test(err), 'the CLI says that it cannot move the resource while it runs');
  const isThere = (name: Resource, node: number) => async () => (await tour.settled()) && tour.nodeOf(name) === node;
  await tour.expect(`db and app run on node${free}`, isThere('db', free));
  const startedMs = (name: Resource) => tour.running(name)?.fromMs ?? Number.NaN;
  tour.check(startedMs('db') < startedMs('app'), 'app started after db, which it requires');
  await tour.holdfast(3, 'relocate', 'ocf:mirror', nodeName(from));
  await tour.expect(`mirror runs on node${from}`, isThere('mirror', from));
  const stoppedOn = tour.place('report');
  await tour.holdfast(1, 'stop', 'ocf:report');
  await tour.expectSettled('report is stopped, everything else runs', { stopped: ['report'] });
  await tour.holdfast(1, 'start', 'ocf:report');
  await tour.expectSettled('report runs again');
  tour.checkEqual(tour.place('report'), stoppedOn, 'it runs on the same node as before');
  await tour.expectWhole();
}

export async function maintenance(tour: Tour): Promise<void> {
  if (tour.nodeOf('batch') !== 2) await tour.holdfast(1, 'migrate', 'ocf:batch', 'node2');
  await tour.expect('batch runs on node2', async () => (await tour.settled()) && tour.nodeOf('batch') === 2);
  const before = JSON.stringify(tour.places());
  await tour.holdfast(1, 'maintenance', 'enable', 'node2');
  const isEmpty = async () => (await tour.settled()) && tour.on(2).length === 0;
  await tour.expect('node2 is empty, and everything runs elsewhere', isEmpty);
  const meanwhile = tour.instances();
  await tour.run('shutdown', 2);
  tour.check(tour.watchdogs.of(2).isReleased(), 'the watchdog of node2 was released before the power went');
  await tour.refused(1, /online|maintenance/, 'migrate', 'ocf:batch', 'node2');
  await tour.run('boot', 2);
  await tour.expect('node2 is back, in maintenance', async () => {
    const status = await tour.lab.status(1);
    return status?.nodes.find(({ name }) => name === 'node2')?.state === 'maintenance' && tour.settled();
  });
  tour.checkEqual(tour.on(2), [], 'node2 runs nothing');
  tour.checkUndisturbed(meanwhile, 'the shutdown and the boot of node2 disturbed nothing');
  await tour.holdfast(2, 'maintenance', 'disable', 'node2');
  const isBack = async () => (await tour.settled()) && JSON.stringify(tour.places()) === before;
  await tour.expect('everything is back where it was', isBack);
}

// --- a disarmed cluster

/** The agents release the watchdogs at once, and not after 10 s as when the last resource has stopped. */
const releaseMs = 5_000;

/** The state of each watchdog, as its emulator reports it. */
async function watchdogStates(tour: Tour): Promise<unknown[]> {
  const texts = await Promise.all(machines.map((node) => tour.lab.run('emulator', node, 'status')));
  return texts.map((text) => JSON.parse(text).state);
}

async function areReleased(tour: Tour): Promise<boolean> {
  return (await watchdogStates(tour)).every((state) => state === 'inactive');
}

async function disarm(tour: Tour, mode: 'freeze' | 'ignore'): Promise<void> {
  await tour.holdfast(2, 'disarm', mode);
  const isDisarmed = async () => (await tour.lab.status(2))?.disarm?.phase === 'disarmed' && (await areReleased(tour));
  await tour.expect('every watchdog is released while the resources run', isDisarmed, releaseMs);
}

async function arm(tour: Tour): Promise<void> {
  await tour.holdfast(3, 'arm');
  await tour.expectSettled('everything is managed again');
  await tour.expect('the watchdog of every node that runs something is active', async () => {
    const states = await watchdogStates(tour);
    return machines.every((node) => tour.on(node).length === 0 || states[node - 1] === 'active');
  });
}

export async function disarmFreeze(tour: Tour): Promise<void> {
  const before = tour.instances();
  await disarm(tour, 'freeze');
  await tour.holdfast(1, 'status');
  await tour.refused(1, /disarmed/, 'migrate', 'ocf:report', nodeName((tour.nodeOf('report') % 3) + 1));
  await tour.run('agent-term', 2);
  await tour.run('agent-kill', 3);
  // Any watchdog that was still active would reset its node within this time.
  await sleep(5_000);
  await tour.expect('the agents are back and have armed nothing', async () => {
    const all = await tour.lab.statuses();
    return all.every((status) => status?.disarm?.phase === 'disarmed') && areReleased(tour);
  });
  tour.checkUndisturbed(before, 'every resource is the same process as before');
  await arm(tour);
  tour.checkUndisturbed(before, 'every resource is still the same process');
}

export async function disarmIgnore(tour: Tour): Promise<void> {
  const from = tour.nodeOf('report');
  const to = (from % 3) + 1;
  const others = tour.instances(resources.filter((name) => name !== 'report'));
  await disarm(tour, 'ignore');
  await byHand(tour, from, 'stop');
  await byHand(tour, to, 'start');
  await tour.expect(`report runs on node${to}, moved by hand`, () => tour.nodeOf('report') === to, soonMs);
  const moved = tour.instances(['report']);
  await arm(tour);
  tour.checkUndisturbed(moved, 'the manager took report over where it found it, without a new start');
  tour.checkEqual((await tour.service(1, 'report'))?.node, nodeName(to), 'the status knows where report runs');
  tour.checkUndisturbed(others, 'all others are the same processes as before');
}

/** Starts or stops the resource `report` with its resource agent, past Holdfast. */
function byHand(tour: Tour, node: number, action: 'start' | 'stop'): Promise<string> {
  const environment = [
    'OCF_ROOT=/usr/lib/ocf',
    'OCF_RESOURCE_INSTANCE=report',
    `OCF_RESKEY_record=${tour.lab.shared()}`,
    'HA_RSCTMP=/run/resource-agents',
  ];
  return tour.run('in', node, 'env', ...environment, '/usr/lib/ocf/resource.d/holdfast/exclusive', action);
}
