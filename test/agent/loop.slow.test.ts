/** The agent's loop, with ports that fail and hang on demand. */

import { setImmediate as turn } from 'node:timers/promises';
import t from 'tap';
import { HoldfastError } from '../../src/core/errors.js';
import { lastIndex } from '../../src/core/log/log.js';
import { reportsOfBugs } from '../../src/core/protocol/bugs.js';
import type { Command } from '../../src/core/state/cluster-state.js';
import type { Finding } from '../../src/ports/finding.js';
import type { AgentEvent, StatusReport } from '../../src/status/report.js';
import { statusReport } from '../../src/status/status.js';
import { codeOf, configuration, type World, world } from '../fixtures/agent/fake-ports.js';
import { add as addWith } from '../fixtures/core/add-resource.js';

function add(sid: string, comment = ''): Command {
  return addWith(sid, { comment });
}

/** A one-node cluster, with that node as the leader. */
async function leading(): Promise<World> {
  const all = world();
  await all.settle();
  return all;
}

/** Requests a change; resolves with the code of its error, or null. */
function ask({ agent }: World, command: Command): Promise<string | null> {
  return codeOf(agent.request(command));
}

/** The error of a broken watchdog. */
const broken = new HoldfastError('HF_WATCHDOG', 'the device answers EIO');

t.test('a change is stored, committed, and answered with its log index', async (t) => {
  const all = await leading();
  const asked = all.agent.request(add('ocf:web'));
  await all.settle();
  const index = await asked;
  t.equal(all.agent.node.log.committed.services['ocf:web']?.addedIndex, index);
  t.ok(all.store.saved.some((record) => lastIndex(record) >= index));
  t.ok(all.driver.running.has('ocf:web'), 'the resource is started');
  const again = ask(all, add('ocf:web'));
  await all.settle();
  t.equal(await again, 'HF_EXISTS');
  t.strictSame([all.failures, all.agent.nested], [[], []]);
});

t.test('decisions from before a restart name the nodes and the users', async (t) => {
  const first = await leading();
  const added = first.agent.request(add('ocf:web'), 'alice@example.org');
  await first.settle();
  await added;
  const refused = ask(first, add('ocf:web'));
  await first.settle();
  t.equal(await refused, 'HF_EXISTS');
  const { agent } = world(first.agent.node.log.record);
  const decisions = agent.decisions(100);
  t.equal(decisions.filter(({ text }) => text.startsWith('ocf:web was added')).length, 1, 'a refused one is none');
  t.match(
    decisions.find(({ text }) => text.startsWith('ocf:web was added')),
    { by: { user: 'alice@example.org', node: 'node1' } },
  );
  t.match(
    decisions.find(({ text }) => text.startsWith('ocf:web is assigned')),
    { by: null },
    'the manager has decided it',
  );
  const told = decisions.map(({ text }) => text);
  t.ok(
    told.some((text) => text.startsWith('ocf:web is assigned to node1')),
    told.join('; '),
  );
});

t.test('of the records that arrive during a save, only the newest is saved', async (t) => {
  const all = await leading();
  const before = all.store.saved.length;
  all.store.held = true;
  const answers = Promise.all(['ocf:a', 'ocf:b', 'ocf:c', 'ocf:d'].map((sid) => ask(all, add(sid))));
  await all.settle(1_000);
  t.equal(all.store.underWay, 1);
  const newest = all.agent.node.log.record;
  t.equal(newest.entries.length, lastIndex(all.store.saved.at(-1) ?? newest) + 4, 'all four changes are in the log');
  all.store.release();
  await all.settle(500);
  t.strictSame(await answers, [null, null, null, null]);
  const [, second] = all.store.saved.slice(before);
  t.equal(second, newest, 'the second save has all changes that came during the first');
});

t.test('a failed save is reported, but an unexpected error stops the agent', async (t) => {
  const all = await leading();
  all.store.failure = new HoldfastError('HF_STORE', 'the disk is full (ENOSPC)');
  const asked = ask(all, add('ocf:web'));
  await all.settle(1_000);
  t.match(all.agent.storeProblem?.text, /ENOSPC/);
  t.strictSame(all.failures, []);
  all.store.failure = null;
  await all.settle(10_000);
  t.equal(all.agent.storeProblem, null);
  t.equal(await asked, null, 'the change is committed when the disk has room again');
  all.store.failure = new TypeError('a defect');
  all.agent.request(add('ocf:b')).catch(() => undefined);
  await all.settle(1_000);
  t.match(all.agent.failed, { message: 'a defect' });
});

t.test('the outcome of a change is unknown if the connection to corosync is lost', async (t) => {
  const all = await leading();
  const asked = [ask(all, add('ocf:a')), ask(all, add('ocf:b'))];
  all.cluster.emit({ type: 'disconnected', reason: 'CS_ERR_LIBRARY' });
  t.strictSame(await Promise.all(asked), ['HF_OUTCOME_UNKNOWN', 'HF_OUTCOME_UNKNOWN']);
  t.notOk(all.agent.connected);
  t.equal(await ask(all, add('ocf:c')), 'HF_NO_QUORUM', 'later changes are refused');
});

t.test("a change is refused if corosync's queue is full", async (t) => {
  const all = await leading();
  all.cluster.answers = ['full'];
  t.equal(await ask(all, add('ocf:web')), 'HF_BUSY');
  t.strictSame(all.cluster.queue, []);
  all.cluster.answers = ['sent', 'full'];
  t.equal(await ask(all, add('ocf:web', 'x'.repeat(20_000))), 'HF_BUSY', 'also a large one, of which half was sent');
  all.cluster.answers = ['disconnected'];
  t.equal(await ask(all, add('ocf:web')), 'HF_NO_QUORUM');
  await all.settle();
  t.strictSame(all.agent.node.log.committed.services, {}, 'none of the refused changes was made');
});

t.test('the outcome of a change is unknown after 20 s without an answer', async (t) => {
  const all = await leading();
  let answer: string | null = 'none yet';
  const asked = ask(all, add('ocf:web')).then((code) => (answer = code));
  all.clock.advance(19_999);
  await new Promise(setImmediate);
  t.equal(answer, 'none yet');
  all.clock.advance(1);
  await asked;
  t.equal(answer, 'HF_OUTCOME_UNKNOWN');
  await all.settle();
  t.strictSame(all.failures, [], 'a later answer is ignored');
});

t.test('the number of changes in progress is limited', async (t) => {
  const all = await leading();
  const asked = Array.from({ length: 256 }, (_, i) => ask(all, add(`ocf:r${i}`)));
  t.equal(await ask(all, add('ocf:last')), 'HF_BUSY');
  await all.settle();
  t.strictSame(new Set(await Promise.all(asked)), new Set([null]));
});

t.test('a watchdog that cannot be armed is released if nothing runs here', async (t) => {
  const all = await leading();
  all.watchdog.armFailure = broken;
  const asked = ask(all, add('ocf:web'));
  await all.settle();
  t.equal(await asked, null);
  t.strictSame(all.watchdog.calls, ['arm', 'release']);
  t.equal(all.agent.node.cluster?.watchdog.state, 'failed');
  t.notOk(all.driver.running.has('ocf:web'));
  t.strictSame(all.failures, []);
});

t.test('a watchdog that cannot be armed is kept open if resources run here', async (t) => {
  const all = await leading();
  all.driver.running.add('ocf:web');
  all.watchdog.armFailure = broken;
  const asked = ask(all, add('ocf:web'));
  await all.settle();
  t.equal(await asked, null);
  t.strictSame(all.watchdog.calls, ['arm'], 'it may be counting down, and then resets this node');
  t.equal(all.agent.node.cluster?.watchdog.state, 'failed');
});

t.test('a failure to extend the lease is reported after the step that asked for it', async (t) => {
  const all = await leading();
  all.agent.request(add('ocf:web')).catch(() => undefined);
  await all.settle();
  t.equal(all.agent.node.cluster?.watchdog.state, 'armed');
  all.watchdog.extendFailure = broken;
  await all.settle();
  t.equal(all.agent.node.cluster?.watchdog.state, 'failed');
  t.strictSame(all.agent.nested, []);
});

t.test('a failed assertion stops the agent, and all clients get an answer', async (t) => {
  const all = await leading();
  const asked = [ask(all, add('ocf:a')), ask(all, add('ocf:b'))];
  if (configuration.type !== 'configuration') throw new Error('no configuration');
  all.cluster.emit({ ...configuration, configuration: { ...configuration.configuration, localNodeId: 2 } });
  t.strictSame(await Promise.all(asked), ['HF_OUTCOME_UNKNOWN', 'HF_OUTCOME_UNKNOWN']);
  t.match(all.failures, [{ name: 'AssertionError' }]);
  t.equal(all.failures.length, 1);
  t.match(all.logged.at(-1), { level: 'fatal' });
  t.equal(await ask(all, add('ocf:c')), 'HF_INTERNAL');
  const before = [all.cluster.sends, all.store.saved.length];
  await all.settle(10_000);
  t.strictSame([all.cluster.sends, all.store.saved.length], before, 'it no longer sends or saves anything');
  t.match(warnings(all), [/has failed and stopped working/]);
});

t.test('a driver that rejects is reported, and the agent keeps working', async (t) => {
  const all = await leading();
  all.driver.defect = new TypeError('a defect');
  all.agent.request(add('ocf:web')).catch(() => undefined);
  await all.settle();
  t.strictSame(reportsOfBugs(all.agent.node.bugs), [{ part: 'driver', subject: 'ocf:web', message: 'a defect' }]);
  t.strictSame(all.failures, []);
});

t.test('a subscriber that throws is dropped, and harms no other', async (t) => {
  const all = await leading();
  const heard: AgentEvent[] = [];
  let thrown = 0;
  all.agent.subscribe(() => {
    thrown++;
    throw new Error('a broken client');
  });
  const unsubscribe = all.agent.subscribe((event) => heard.push(event));
  const asked = ask(all, add('ocf:web'));
  await all.settle();
  t.equal(await asked, null);
  t.ok(heard.length > 2);
  t.equal(thrown, 1);
  t.strictSame(all.failures, []);
  unsubscribe();
  const before = heard.length;
  all.agent.request({ type: 'resource-remove', sid: 'ocf:web', purge: false }).catch(() => undefined);
  await all.settle();
  t.equal(heard.length, before, 'it gets no events after it has unsubscribed');
});

t.test('the number of subscribers is limited', async (t) => {
  const { agent } = world();
  const leave = Array.from({ length: 64 }, () => agent.subscribe(() => undefined));
  t.throws(() => agent.subscribe(() => undefined), { code: 'HF_BUSY' });
  leave[0]?.();
  t.doesNotThrow(() => agent.subscribe(() => undefined));
});

t.test('a resource without a driver fails, after the step that asked for it', async (t) => {
  const all = await leading();
  const asked = ask(all, add('vm:100'));
  await all.settle();
  t.equal(await asked, null);
  t.match(all.agent.node.log.committed.services['vm:100'], { state: 'error', reason: /no driver for .* type 'vm'/ });
  t.strictSame([all.agent.nested, all.failures], [[], []]);
});

t.test('a stopping agent releases a watchdog that is not needed, and answers all clients', async (t) => {
  const all = await leading();
  all.agent.request(add('ocf:web')).catch(() => undefined);
  await all.settle();
  all.agent.request({ type: 'resource-remove', sid: 'ocf:web', purge: false }).catch(() => undefined);
  await all.settle();
  t.equal(all.agent.node.cluster?.watchdog.state, 'armed');
  const asked = ask(all, add('ocf:b'));
  await all.agent.stop();
  t.equal(all.watchdog.calls.at(-1), 'release');
  t.ok(all.cluster.closed);
  t.equal(await asked, 'HF_OUTCOME_UNKNOWN');
  t.equal(await ask(all, add('ocf:c')), 'HF_NO_QUORUM');
  t.equal(all.agent.failed, null);
  t.strictSame(warnings(all), [
    "there is no other node, so nothing can fail over: add one with 'holdfast cluster add'",
  ]);
  t.equal(all.agent.node.cluster?.watchdog.state, 'idle');
  const before = all.cluster.sends;
  await all.settle(10_000);
  all.agent.dispatch({ type: 'tick' });
  t.equal(all.cluster.sends, before, 'it no longer sends anything');
});

t.test('a stopping agent leaves the watchdog armed if resources run here', async (t) => {
  const all = await leading();
  all.agent.request(add('ocf:web')).catch(() => undefined);
  await all.settle();
  await all.agent.stop();
  t.ok(all.driver.running.has('ocf:web'));
  t.notOk(all.watchdog.calls.includes('release'));
});

t.test('all clients learn that the shutdown is prepared, including those that ask later', async (t) => {
  const all = await leading();
  all.agent.request(add('ocf:web')).catch(() => undefined);
  await all.settle();
  const asked = codeOf(all.agent.prepareShutdown('poweroff'));
  await all.settle();
  t.equal(await asked, null);
  t.strictSame([...all.driver.running], []);
  t.equal(all.watchdog.calls.at(-1), 'release');
  t.equal(await codeOf(all.agent.prepareShutdown('poweroff')), null);
});

t.test('a shutdown cannot be prepared if a resource does not stop', async (t) => {
  const all = await leading();
  all.agent.request(add('ocf:web')).catch(() => undefined);
  await all.settle();
  all.driver.stopFailure = 'it hangs';
  const asked = codeOf(all.agent.prepareShutdown('poweroff'));
  await all.settle(10_000);
  t.equal(await asked, 'HF_AGENT');
  t.equal(await codeOf(all.agent.prepareShutdown('poweroff')), 'HF_AGENT', 'also for a client that asks later');
  t.notOk(all.watchdog.calls.includes('release'));
});

t.test('no client waits for a shutdown that the agent cannot prepare', async (t) => {
  const all = await leading();
  all.agent.request(add('ocf:web')).catch(() => undefined);
  await all.settle();
  all.driver.hangs = true;
  const asked = codeOf(all.agent.prepareShutdown('reboot'));
  all.store.failure = new TypeError('a defect');
  await all.settle(5_000);
  t.match(all.failures, [{ message: 'a defect' }]);
  t.equal(await Promise.race([asked, new Promise(setImmediate)]), 'HF_BUSY');
  const alone = world(undefined, { connects: false });
  const unknown = codeOf(alone.agent.prepareShutdown('reboot'));
  await alone.settle(10_000);
  t.equal(await Promise.race([unknown, new Promise(setImmediate)]), 'HF_NO_QUORUM', 'corosync has never answered');
});

t.test('the load is reported every ten seconds, and a failure to measure it does no harm', async (t) => {
  let measured = 0;
  const node = () => {
    if (++measured === 2) throw new Error('too many open files');
    return { cpus: 4, memoryBytes: 8, usedCpus: measured, usedMemoryBytes: 1 };
  };
  const all = world(undefined, { loads: { node, otherGuests: () => 0, services: () => [] } });
  const told = () => all.agent.node.cluster?.peers.get(1)?.load?.node.usedCpus ?? null;
  await all.settle();
  t.strictSame([measured, told()], [1, 1]);
  await all.settle(10_000);
  t.strictSame([measured, told()], [2, 1]);
  t.match(all.logged.at(-1), { level: 'warn', text: /load of this node cannot be measured/ });
  await all.settle(10_000);
  t.strictSame([measured, told(), all.failures], [3, 3, []]);
});

/** A node whose load meter fails on demand, and whose heartbeat disk has a problem that only the report can announce. */
function unmeasurable(isFailing: () => boolean) {
  const node = () => {
    if (isFailing()) throw new Error('too many open files');
    return { cpus: 4, memoryBytes: 8, usedCpus: 1, usedMemoryBytes: 1 };
  };
  const condition = { path: '/dev/sdb', id: null, tookMs: null, answeredMs: null, problem: null as string | null };
  const nothing = () => undefined;
  const pulseDisk = {
    condition,
    start: nothing,
    configure: nothing,
    follow: nothing,
    write: nothing,
    close: nothing,
  };
  const all = world(undefined, { loads: { node, otherGuests: () => 2, services: () => [] }, pulseDisk });
  return { all, condition, received: () => all.agent.node.cluster?.peers.get(1)?.load ?? null };
}

t.test('while the load cannot be measured, the rest of the report is sent with the last figures', async (t) => {
  let isFailing = false;
  const { all, condition, received } = unmeasurable(() => isFailing);
  await all.settle(12_000);
  const before = received();
  isFailing = true;
  condition.problem = 'it does not answer';
  await all.settle(10_000);
  t.equal(received()?.storage?.pulseDisk?.problem, condition.problem);
  t.match(received(), { node: { cpus: 4 }, otherGuests: 2 });
  t.equal(received()?.sinceIndex, before?.sinceIndex, 'the figures do not pass for new ones');
});

t.test('a node that has never measured its load reports it as unknown, after a few attempts', async (t) => {
  const { all, condition, received } = unmeasurable(() => true);
  condition.problem = 'it does not answer';
  await all.settle(25_000);
  t.equal(received(), null, 'the manager still waits for the size of this node');
  await all.settle(10_000);
  t.match(received(), { node: { cpus: 0, memoryBytes: 0 }, storage: { pulseDisk: { problem: condition.problem } } });
  t.match(report(all).nodes, [{ load: null, otherGuests: null }]);
});

t.test('a persistent finding does not keep the node busy', async (t) => {
  for (const [effect, least, most] of [
    ['unsafe', 5, 7],
    ['cannot-run-yet', 55, 75],
  ] as const) {
    const all = world();
    let checks = 0;
    const check = async (): Promise<readonly Finding[]> => [{ text: `finding ${++checks}`, effect }];
    Object.assign(all.driver, { check });
    await all.settle();
    const asked = all.agent.request({ ...addWith('ocf:a'), requested: 'stopped' });
    for (let second = 0; second < 330; second++) await all.settle(1_000);
    await asked;
    t.ok(checks >= least && checks <= most, `${checks} checks of a resource that is ${effect}`);
  }
});

t.test('every resource is checked periodically, and the load report carries the findings', async (t) => {
  const node = () => ({ cpus: 4, memoryBytes: 8, usedCpus: 1, usedMemoryBytes: 1 });
  const all = world(undefined, { loads: { node, otherGuests: () => 0, services: () => [] } });
  const missing: Finding = { text: 'its disk is missing: mount it', effect: 'cannot-run-yet' };
  const atBoot: Finding = { text: 'it starts at boot: disable it', effect: 'unsafe' };
  let answer: () => Promise<readonly Finding[]> = async () => [missing, atBoot];
  Object.assign(all.driver, { check: () => answer() });
  const told = () => all.agent.node.cluster?.peers.get(1)?.load?.obstacles;
  await all.settle();
  const change = async (command: Command): Promise<void> => {
    const asked = all.agent.request(command);
    await all.settle(1_000);
    await asked;
  };
  await change({ ...addWith('ocf:a'), requested: 'stopped' });
  await all.settle(80_000);
  t.same(told(), [
    { sid: 'ocf:a', text: missing.text, prevents: true },
    { sid: 'ocf:a', text: atBoot.text, prevents: false },
  ]);
  answer = () => Promise.reject(new Error('the disk does not answer'));
  await all.settle(80_000);
  t.equal(told()?.length, 2, 'the last result remains while the check is inconclusive');
  answer = async () => [];
  await all.settle(80_000);
  await change({ type: 'resource-set', sid: 'ocf:a', changes: { requested: 'started' }, unset: [] });
  await all.settle(5_000);
  t.ok(all.driver.running.has('ocf:a'));
  answer = async () => [missing, atBoot];
  await all.settle(80_000);
  t.same(told(), [{ sid: 'ocf:a', text: atBoot.text, prevents: false }], 'what runs here can run here');
  t.ok(warnings(all).includes('ocf:a on node1: it starts at boot: disable it'));
  t.equal(report(all).warnings.find(({ about }) => about === 'services')?.remedy, 'disable it');
});

t.test('the status has the version of each agent, which comes with its heartbeats', async (t) => {
  const all = await leading();
  t.match(report(all).nodes, [{ name: 'node1', version: '1.2.3' }]);
});

function warnings(world: World): readonly string[] {
  return report(world).warnings.map(({ text }) => text);
}

function report({ agent, clock }: World): StatusReport {
  return statusReport({
    node: agent.node,
    nowMs: clock.nowMs,
    wallMs: 0,
    version: '0',
    connected: agent.connected,
    failed: agent.failed,
    protection: 'protected',
    watchdog: null,
    watchdogProblem: null,
    resourceTypes: ['ocf'],
    keeper: null,
    storeProblem: agent.storeProblem,
    hypervisor: null,
    counts: agent.counts,
  });
}

t.test('a node that had left the ring stops its corosync again only if that was started at boot', async (t) => {
  const aside = { returns: 1, configuration: configuration.configuration };
  const rebooted = world(undefined, { connects: false, aside: { ...aside, bootId: 'b0' } });
  await turn();
  t.strictSame(rebooted.corosync.calls, ['stop']);

  const restarted = world(undefined, { connects: false, aside: { ...aside, bootId: 'b1' } });
  await turn();
  t.strictSame(restarted.corosync.calls, []);
  restarted.cluster.connect();
  t.strictSame(restarted.corosync.calls, ['forgetStop'], 'an operator has started it by hand');
  await restarted.settle();
  t.equal(restarted.agent.node.cluster?.aside.state, 'in');
  restarted.cluster.emit(configuration);
  t.strictSame(restarted.corosync.calls, ['forgetStop'], 'once for each connection');
});
