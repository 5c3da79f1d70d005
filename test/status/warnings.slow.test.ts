/** Raises every warning in a simulated cluster, and follows it through the status, the metrics and the notifications. */

import t from 'tap';
import { metricsText } from '../../src/api/metrics.js';
import { FaultInjection } from '../../src/sim/fault-injection.js';
import type { Fault } from '../../src/sim/faults.js';
import type { SimNode } from '../../src/sim/world/node.js';
import type { ReportInput } from '../../src/status/input.js';
import { statusSummary } from '../../src/status/status.js';
import { forgottenS, lastingS } from '../../src/status/warnings/notices.js';
import type { Row } from '../../src/status/warnings/row.js';
import { type WarningCode, warningTable } from '../../src/status/warnings/table.js';
import { messagesOf } from '../fixtures/sim/notified.js';
import { newWorld } from '../fixtures/sim/simulated-cluster.js';
import { inputOf } from '../fixtures/sim/simulated-status.js';
import { type Case, cases, maintenance, pin, type Step, shutDown, unpin, vm } from '../fixtures/sim/warning-cases.js';

/** Every warning is looked for at least this often. */
const lookS = 65;

/** No case moves a resource, which is the only command with a `kind`. */
const isFault = (step: object): step is Fault => 'kind' in step;

async function clusterFor({ nodes = 3, spares = 0, options, nodeOptions = {}, before = [], host, on = 1 }: Case) {
  const world = newWorld({ seed: 1, nodes, spares, nodeOptions, options: { fenceBoundMs: 60_000, ...options } });
  const state = { isHostFaulty: false, skippedMs: 0 };
  const nowMs = (): number => world.nowMs + state.skippedMs;
  const input = (node: SimNode): ReportInput => {
    const plain = {
      ...inputOf(node),
      wallMs: nowMs(),
      get losses() {
        return node.agent?.losses() ?? new Map();
      },
    };
    return state.isHostFaulty && node.nodeId === on ? { ...plain, ...host?.(plain) } : plain;
  };
  const sent = messagesOf(world, { input, nowMs });
  const faults = new FaultInjection(world, (node, command) => world.request(node.name, command).catch(() => undefined));
  const play = async (...steps: readonly Step[]): Promise<void> => {
    for (const step of steps) {
      if (typeof step === 'number') await world.runFor(step * 1_000);
      else if (typeof step === 'function') await step(world);
      else if (isFault(step)) faults.inject(step);
      else await Promise.all([world.request('node1', step), world.runFor(8_000)]);
    }
  };
  const within = async (seconds: number, holds: () => boolean): Promise<boolean> => {
    for (let s = 0; s < seconds && !holds(); s += 2) await world.runFor(2_000);
    return holds();
  };
  /** Lets this much time pass for the notifications. Only its beginning and its end are simulated. */
  const pass = async (seconds: number, firstS = lookS): Promise<void> => {
    await play(firstS);
    state.skippedMs += (seconds - firstS - 3) * 1_000;
    await play(3);
  };
  const summary = () => statusSummary(input(world.node(on)));
  const has = (code: string) => world.node(on).agent !== null && summary().warnings.some((each) => each.code === code);
  const metrics = (): string => metricsText(summary());
  const told = (): string[] => sent.map(({ status, event, resources }) => [status, event, ...resources].join(' '));
  await play(15, ...before, 5);
  return { world, state, sent, nowMs, play, within, pass, summary, has, metrics, told };
}

for (const [code, each] of Object.entries(cases)) {
  t.test(`warning ${code}`, async (t) => {
    const { notify }: Row = warningTable[code as WarningCode];
    const { raise = [], clear = [], on = 1, senders = [on], instead, also = [] } = each;
    const { state, sent, nowMs, play, within, pass, has, metrics } = await clusterFor(each);
    const metric = new RegExp(`^holdfast_warning\\{code="${code}"\\} [1-9]`, 'm');
    const about = (status: string) => sent.filter((one) => one.status === status && one.codes?.includes(code));
    t.notOk(has(code), 'it is absent at first');
    sent.length = 0;

    const raisedMs = nowMs();
    await play(...raise);
    state.isHostFaulty = true;
    t.ok(await within(400, () => has(code)), 'the status has it');
    t.match(metrics(), metric);

    if (typeof notify === 'string') {
      await pass(2 * lastingS);
      t.same(about('problem'), [], 'it is not notified');
      t.equal(/\bsen(t|ds?)\b/.test(notify), instead !== undefined, 'a claim that something else is sent is tested');
      t.ok(notify.includes(instead ?? ''), 'the row names that event');
    } else {
      const { afterS, event = code, scope } = notify;
      const seenMs = nowMs();
      if (afterS > 2 * lookS) await pass(afterS - 5);
      await within(4 * lookS, () => about('problem').length >= senders.length);
      const problems = about('problem');
      t.same(
        problems.map(({ sender }) => sender).sort(),
        senders.map((id) => `node${id}`),
        'it is notified',
      );
      for (const { atMs, sender, ...message } of problems) {
        t.has(message, { event, node: scope === 'cluster' ? null : sender });
        t.ok(atMs - raisedMs >= afterS * 1_000, 'not before its delay');
        t.ok(atMs - seenMs <= (afterS * 1.1 + 10) * 1_000, `and soon after: ${atMs - seenMs} ms`);
      }
      // A node that is about to self-fence cannot wait.
      if (code !== 'lease-expiring') await pass(2 * lastingS, afterS < 60 ? lookS : 3);
      t.same([about('problem').length, about('solved')], [senders.length, []], 'once, and it stays open');
    }
    const others = sent.filter(({ status, codes }) => status !== 'solved' && !codes?.includes(code));
    const events = [...new Set(others.map(({ event }) => event))].sort();
    t.same(events, [instead ?? [], also].flat().sort(), 'the other notifications');

    state.isHostFaulty = false;
    await play(...clear, 5);
    t.ok(await within(700, () => !has(code)), 'it clears');
    t.notMatch(metrics(), metric);
    const open = about('problem').filter(({ sender }) => sender === `node${on}`);
    const isSolved = () => open.every(({ id }) => about('solved').some((solved) => solved.id === id));
    t.ok(await within(2 * lookS, isSolved), 'its end is notified with the same id');
  });
}

t.test('an alert is ended although its sender was reset, and only once its cause is gone', async (t) => {
  const { world, play, sent } = await clusterFor({ before: [vm(3)] });
  const own = () => sent.filter(({ event, sender }) => event === 'no-quorum' && sender === 'node3');
  await play({ kind: 'partition', groups: [[1, 2], [3]] }, 300);
  t.same([world.resets.length, own().map(({ status }) => status)], [1, ['problem', 'problem']]);
  await play({ kind: 'heal' }, 120);
  const idsOf = (wanted: string) => own().flatMap(({ id, status }) => (status === wanted ? id : []));
  t.same(idsOf('solved').sort(), idsOf('problem').sort());
});

t.test('maintenance pages nobody, unless it seems forgotten', async (t) => {
  const { play, pass, has, told } = await clusterFor({ before: [vm(1, 1, 80_000), vm(2, 2, 80_000)] });
  await play(maintenance(3), shutDown(3), 30);
  await pass(forgottenS - 600);
  t.same([has('quorum-at-risk'), has('no-failover-memory'), told()], [true, true, []]);
  await pass(900);
  t.same(told().sort(), ['problem no-failover-memory vm:1 vm:2', 'problem quorum-at-risk']);
});

t.test('a VM that is paused on lost storage is notified with the storage only', async (t) => {
  const { play, pass, has, told } = await clusterFor({ options: { monitorsHealth: true }, before: [vm(1)] });
  await play({ type: 'options-set', changes: { uselessNodes: 'tell' } });
  await play({ kind: 'storage', node: 1, name: '/srv/a', how: 'fails' });
  await pass(2 * lastingS);
  t.same([has('vm-paused'), told()], [true, ['problem supply-lost vm:1']]);
});

t.test('a warning that ends just before its delay is not notified', async (t) => {
  const { state, play, pass, told } = await clusterFor(cases['config-invalid']);
  state.isHostFaulty = true;
  await pass(lastingS - 100);
  state.isHostFaulty = false;
  state.skippedMs += 200_000;
  await play(lookS);
  t.same(told(), []);
});

t.test('a node that stands in for the sender for a moment does not repeat a notification', async (t) => {
  const { play, pass, sent } = await clusterFor(cases['fence-bound-risky']);
  const absence: Step[] = [{ kind: 'end-agent', node: 1, restartMs: 80_000 }, 150];
  await play(...(cases['fence-bound-risky'].raise ?? []), ...absence);
  await pass(2 * lastingS);
  await play(...absence);
  t.same(
    sent.flatMap(({ event, sender }) => (event === 'fence-bound-risky' ? sender : [])),
    ['node1'],
  );
});

t.test('a risk is not solved by the loss of the quorum', async (t) => {
  const { play, pass, told } = await clusterFor({ before: [shutDown(3)] });
  await pass(2 * lastingS);
  await play({ kind: 'power-off', nodes: [2] }, 2 * lookS);
  t.same(told(), ['problem quorum-at-risk', 'problem no-quorum']);
});

const mute = (mutedWarnings: string): Step => ({ type: 'options-set', changes: { mutedWarnings } });

t.test('a mute solves no alert, is still counted, and does not hide a new subject', async (t) => {
  const { play, pass, summary, metrics, told } = await clusterFor({ before: [vm(1), vm(1, 2), pin()] });
  await pass(2 * lastingS);
  await play(mute('no-failover-target,vm:1'));
  await pass(2 * lastingS);
  t.same(told(), ['problem no-failover-target vm:1']);
  t.match(summary(), { warnings: { length: 0 }, mutedWarnings: [{ subjects: ['vm:1'], mutedUntilMs: null }] });
  t.match(metrics(), /^holdfast_muted_warning\{code="no-failover-target"\} 1$/m);
  t.notMatch(metrics(), /^holdfast_warning\{/m);

  await play(pin(2), 10);
  await pass(2 * lastingS);
  t.match(summary().warnings, [{ code: 'no-failover-target', subjects: ['vm:1', 'vm:2'] }]);
  await play(unpin(2), 2 * lookS);
  t.same(told().slice(1), ['problem no-failover-target vm:1 vm:2']);
  await play(unpin(1), 2 * lookS);
  t.same(told().slice(2), ['solved no-failover-target vm:1', 'solved no-failover-target vm:1 vm:2']);
});

t.test('a mute for a time ends by itself, and the warning is notified again', async (t) => {
  const { play, pass, has, told } = await clusterFor({ before: [vm(1), pin()] });
  await play(mute('no-failover-target,vm:1,1970-01-01T02:00:00Z'));
  await pass(6_000);
  t.same([has('no-failover-target'), told()], [false, []]);
  await pass(2_000);
  t.ok(has('no-failover-target'));
  await pass(2 * lastingS);
  t.same(told(), ['problem no-failover-target vm:1']);
});

t.test('a second resource that loses its protection is notified while the first alert is open', async (t) => {
  const { play, pass, told } = await clusterFor({ before: [vm(1), vm(1, 2), pin()] });
  await pass(2 * lastingS);
  await play(pin(2), 10);
  await pass(2 * lastingS);
  t.same(told(), ['problem no-failover-target vm:1', 'problem no-failover-target vm:1 vm:2']);
  await play(unpin(2), 2 * lookS, pin(2), 10);
  await pass(2 * lastingS);
  t.same(told().slice(2), ['problem no-failover-target vm:1 vm:2'], 'and again if that recurs');
});

t.test('the end of long maintenance pages nobody while the node is still booting', async (t) => {
  const { play, pass, has, told } = await clusterFor({ before: [vm(1)] });
  await play(maintenance(3), shutDown(3), 30);
  await pass(2 * lastingS);
  await play({ type: 'node-maintenance', nodeId: 3, enabled: false }, 2 * lookS);
  t.same([has('quorum-at-risk'), told()], [true, []]);
  await pass(lastingS);
  t.same(told(), ['problem quorum-at-risk'], 'unless it does not come back');
});
