/** Both validations and `holdfast shutdown` ask the same verdict before a node goes down. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { validateFence } from '../../../src/cli/fence-devices/validate.js';
import { AgentClient } from '../../../src/cli/kit/agent-client.js';
import { whenDispensable, whileEmpty } from '../../../src/cli/nodes/evacuation.js';
import { shutdown } from '../../../src/cli/nodes/shutdown.js';
import { validateAllWatchdogs } from '../../../src/cli/watchdog/validate-all.js';
import type { Mutation } from '../../../src/control/changes/table.js';
import { type ErrorCode, HoldfastError } from '../../../src/core/errors.js';
import type { ReplicaState } from '../../../src/core/state/drbd.js';
import type { NodeStatus, StatusReport } from '../../../src/status/report.js';
import { FakeAgentControl } from '../../fixtures/agent/fake-agent-control.js';
import { changeLeaderAt } from '../../fixtures/agent/leader-change.js';
import { withOutput } from '../../fixtures/agent/run-holdfast.js';
import { checkingDrivers } from '../../fixtures/configuration.js';
import { node, status } from '../../fixtures/doctor-facts.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';

/** node2 runs nothing, and has a current replica of a resource that runs on node1. */
class Cluster extends FakeAgentControl {
  /** The replica on node1, before and during the maintenance of node2. */
  peer: readonly [ReplicaState, ReplicaState] = ['current', 'current'];
  self = 'node1';
  steps: string[] = [];
  polls = 0;
  /** node3 has just been reset. */
  isJoining = false;
  /** Its vote becomes unusable again with this request. */
  stallsAt: 'evacuate' | 'reset' | null = null;
  /** Or with this poll. */
  stallsAtPoll = 0;
  laterMs = 0;
  /** Changes each status. */
  edit = (report: StatusReport): StatusReport => report;
  /** The next requests for a reset fail with these. */
  refusals: ErrorCode[] = [];
  /** The maintenance begins, but the request for it fails with this. */
  beginsWith: ErrorCode | null = null;

  override status(): StatusReport {
    this.polls++;
    this.isJoining ||= this.polls === this.stallsAtPoll && !this.steps.includes('reset');
    const maintenance = this.steps.at(-1) === 'evacuate';
    const protection = this.steps.includes('reset') ? 'protected' : 'protected (hardware not validated)';
    const own: Partial<NodeStatus> = { services: 0, lrm: 'idle', empty: true, protection, maintenance };
    const nodes = [
      node(1, { services: 1 }),
      node(2, {
        ...own,
        state: maintenance ? 'maintenance' : 'online',
        ...(this.isJoining && { quorumLeft: 'none' }),
      }),
      node(3, this.isJoining ? { voteProblem: { text: 'node3 is still joining' } } : {}),
    ];
    const replica = { disk: null, connection: null, isPrimary: false, isFrozen: false, resyncPercent: null };
    const replicas = [
      { ...replica, node: 'node1', state: this.peer[maintenance ? 1 : 0] },
      { ...replica, node: 'node2', state: 'current' },
    ] as const;
    const drbd = [{ sid: 'ocf:web', names: ['r0'], replicas }];
    const local = { ...status.local, name: this.self };
    return this.edit({ ...status, nodes, drbd, wallMs: Date.now() + this.laterMs, local });
  }

  override mutate(mutation: Mutation) {
    const isMaintenance = mutation.path === '/v1/nodes/{node}/maintenance';
    if (isMaintenance && mutation.body.enabled && this.beginsWith !== null) {
      if (this.steps.includes('evacuate')) throw new HoldfastError('HF_EXISTS', 'node2 is already in maintenance');
      this.steps.push('evacuate');
      throw new HoldfastError(this.beginsWith, 'the request has failed');
    }
    const code = isMaintenance ? undefined : this.refusals.shift();
    if (code !== undefined) throw new HoldfastError(code, 'the view is changing');
    this.isJoining ||= this.stallsAt === (isMaintenance ? 'evacuate' : 'reset');
    if (this.isJoining) this.stallsAt = null;
    if (this.isJoining && !isMaintenance) throw new HoldfastError('HF_CONFLICT', 'no quorum without node2');
    this.steps.push(isMaintenance ? (mutation.body.enabled ? 'evacuate' : 'return') : 'reset');
    return super.mutate(mutation);
  }
}

async function serve(t: Test, ...peer: Cluster['peer']) {
  const control = Object.assign(new Cluster(), { peer });
  const socket = join(mkdtempSync(join(tmpdir(), 'holdfast-evacuation-')), 'socket');
  const log = { warn: () => undefined, error: () => undefined };
  const clientCredentials = () => ({ pid: 1, uid: 0, gid: 0 });
  const server = createStatusServer({ socketPath: socket, control, clientCredentials, log });
  await server.listen();
  let isServed = true;
  t.teardown(async () => {
    isServed = false;
    await server.close();
    rmSync(dirname(socket), { recursive: true });
  });
  const polledOften = async (): Promise<void> => {
    for (const polls = control.polls + 8; isServed && control.polls < polls; ) await sleep(5);
  };
  return { control, socket, polledOften };
}

const validations = {
  fence: (socket: string) => validateFence('node2', { socket, json: false, yes: true, timeoutMs: 5_000, lookMs: 5 }),
  watchdog: (socket: string, { steps }: Cluster) => {
    const onNode = async () => ({ status: steps.push('reset') && 255, stdout: '' });
    return validateAllWatchdogs({ socket, yes: true, timeoutS: null, onNode, validateOwn: async () => 0, lookMs: 5 });
  },
};

t.test('fence validate outlasts a change of the view, but repeats no request that may have worked', async (t) => {
  const { control, socket } = await serve(t, 'current', 'current');
  control.refusals = ['HF_NO_QUORUM'];
  t.match(await withOutput(() => validations.fence(socket)), { exitCode: 0 });
  t.same(control.steps.splice(0), ['evacuate', 'reset', 'return']);
  control.refusals = ['HF_OUTCOME_UNKNOWN'];
  await t.rejects(
    withOutput(() => validations.fence(socket)),
    { code: 'HF_OUTCOME_UNKNOWN' },
  );
  t.notOk(control.steps.includes('reset'));
});

for (const [kind, validate] of Object.entries(validations)) {
  t.test(`${kind} validate does not reset the only current replica`, async (t) => {
    for (const [before, during, steps] of [
      ['diskless', 'diskless', []],
      ['stale', 'stale', []],
      ['current', 'down', ['evacuate', 'return']],
    ] as const) {
      const { control, socket } = await serve(t, before, during);
      const refusal = { code: 'HF_CONFLICT', message: /only current DRBD replica of ocf:web/ };
      await t.rejects(
        withOutput(() => validate(socket, control)),
        refusal,
      );
      t.same(control.steps, steps);
    }
  });

  t.test(`${kind} validate waits for a resync, and resets nothing if it is interrupted`, async (t) => {
    for (const before of ['resyncing', 'current'] as const) {
      for (const isInterrupted of [false, true]) {
        const { control, socket, polledOften } = await serve(t, before, 'resyncing');
        const ended = withOutput(() => validate(socket, control)).catch((error: Error) => error);
        await polledOften();
        t.notOk(control.steps.includes('reset'));
        if (isInterrupted) process.emit('SIGINT');
        control.peer = ['current', 'current'];
        t.match(await ended, isInterrupted ? { message: /interrupted/ } : { exitCode: 0 });
        while (control.steps.at(-1) === 'evacuate') await sleep(5);
        const untouched = before === 'current' ? ['evacuate', 'return'] : [];
        t.same(control.steps, isInterrupted ? untouched : ['evacuate', 'reset', 'return']);
      }
    }
  });

  t.test(`${kind} validate waits a minute for the vote of a node that has just booted`, async (t) => {
    for (const recovers of [true, false]) {
      const { control, socket, polledOften } = await serve(t, 'current', 'current');
      control.isJoining = true;
      const ended = withOutput(() => validate(socket, control)).catch((error: Error) => error);
      await Promise.race([polledOften(), ended]);
      t.same(control.steps, []);
      if (recovers) control.isJoining = false;
      else control.laterMs = 60_000;
      t.match(await ended, recovers ? { exitCode: 0 } : { code: 'HF_CONFLICT', message: /without node2/ });
    }
  });
}

for (const [kind, stallsAt] of [
  ['fence', 'evacuate'],
  ['fence', 'reset'],
  ['watchdog', 'evacuate'],
] as const) {
  t.test(`${kind} validate also waits for a vote that becomes unusable at the step ${stallsAt}`, async (t) => {
    for (const recovers of [true, false]) {
      const { control, socket, polledOften } = await serve(t, 'current', 'current');
      control.stallsAt = stallsAt;
      const ended = withOutput(() => validations[kind](socket, control)).catch((error: Error) => error);
      while (!control.isJoining) await sleep(5);
      await Promise.race([polledOften(), ended]);
      t.same(control.steps, ['evacuate']);
      if (recovers) control.isJoining = false;
      else control.laterMs = 60_000;
      t.match(await ended, recovers ? { exitCode: 0 } : { code: 'HF_CONFLICT' });
      t.same(control.steps, recovers ? ['evacuate', 'reset', 'return'] : ['evacuate', 'return']);
    }
  });
}

for (const [kind, validate] of Object.entries(validations)) {
  t.test(`${kind} validate waits for a vote that becomes unusable at any poll before the reset`, async (t) => {
    for (let poll = 1, hasStalled = true; hasStalled; poll++) {
      const { control, socket, polledOften } = await serve(t, 'current', 'current');
      control.stallsAtPoll = poll;
      const ended = withOutput(() => validate(socket, control)).catch((error: Error) => error);
      while (!control.isJoining && !control.steps.includes('reset')) await sleep(5);
      hasStalled = control.isJoining;
      if (hasStalled) await Promise.race([polledOften(), ended]);
      t.not(control.steps.includes('reset'), hasStalled, `poll ${poll}`);
      control.isJoining = false;
      t.match(await ended, { exitCode: 0 }, `poll ${poll}`);
    }
  });
}

for (const [kind, validate] of Object.entries(validations)) {
  t.test(`${kind} validate outlasts a change of the leader when the maintenance begins or ends`, async (t) => {
    for (const stepsBefore of [0, 2]) {
      const { control, socket } = await serve(t, 'current', 'current');
      changeLeaderAt(t, control, () => control.steps.length === stepsBefore);
      t.match(await withOutput(() => validate(socket, control)), { exitCode: 0 });
      t.same(control.steps, ['evacuate', 'reset', 'return']);
    }
  });

  t.test(`${kind} validate ends only the maintenance that it has begun`, async (t) => {
    for (const [code, steps] of [
      ['HF_EXISTS', ['evacuate', 'reset']],
      ['HF_OUTCOME_UNKNOWN', ['evacuate', 'reset', 'return']],
    ] as const) {
      const { control, socket } = await serve(t, 'current', 'current');
      control.beginsWith = code;
      t.match(await withOutput(() => validate(socket, control)), { exitCode: 0 }, code);
      t.same(control.steps, steps, code);
    }
  });
}

const withResourcesOn =
  (name: string | null) =>
  (report: StatusReport): StatusReport => ({
    ...report,
    nodes: report.nodes.map((each) => ({ ...each, services: Number(each.name === name && !each.maintenance) })),
  });

/** In these, the loss of quorum would harm no resource. */
const harmless: Readonly<Record<string, Cluster['edit']>> = {
  'has no resources': withResourcesOn(null),
  'runs resources only on that node': withResourcesOn('node2'),
};

for (const [situation, edit] of Object.entries(harmless)) {
  t.test(`fence validate waits for a vote also if the cluster ${situation}`, async (t) => {
    for (const stallsAt of [null, 'evacuate', 'reset'] as const) {
      const { control, socket, polledOften } = await serve(t, 'current', 'current');
      Object.assign(control, { edit, stallsAt, isJoining: stallsAt === null });
      const ended = withOutput(() => validations.fence(socket)).catch((error: Error) => error);
      while (!control.isJoining) await sleep(5);
      await Promise.race([polledOften().then(polledOften), ended]);
      control.isJoining = false;
      t.match(await ended, { exitCode: 0 });
      if (stallsAt === null) t.match(await ended, { stdout: /the quorum needs node2, because node3 is still joining/ });
      t.same(control.steps, ['evacuate', 'reset', 'return']);
    }
  });
}

t.test('fence validate refuses a disarmed cluster before it evacuates the node', async (t) => {
  const { control, socket } = await serve(t, 'current', 'current');
  control.edit = (report) => ({ ...report, disarm: { mode: 'freeze', phase: 'disarmed' } });
  await t.rejects(validations.fence(socket), { code: 'HF_CONFLICT', message: /run 'holdfast arm'/ });
  t.same(control.steps, []);
});

t.test("a validation names the vote that the node replaces, and not the node's own", async (t) => {
  const { control, socket, polledOften } = await serve(t, 'current', 'current');
  const joining = (each: NodeStatus) => (each.name === 'node2' ? { ...each, voteProblem: { text: 'its own' } } : each);
  control.edit = (report) => withResourcesOn(null)({ ...report, nodes: report.nodes.map(joining) });
  control.isJoining = true;
  const ended = withOutput(() => validations.fence(socket));
  await polledOften();
  control.isJoining = false;
  t.match(await ended, { stdout: /because node3 is still joining/ });
});

t.test('fence validate reports a refusal that is repeated', async (t) => {
  const { control, socket } = await serve(t, 'current', 'current');
  control.refusals = Array.from({ length: 10 }, () => 'HF_CONFLICT');
  await t.rejects(
    withOutput(() => validations.fence(socket)),
    { code: 'HF_CONFLICT' },
  );
  t.same(control.steps, ['evacuate', 'return']);
});

t.test('shutdown does not say that the only current replica can be powered off', async (t) => {
  for (const peer of ['current', 'diskless', 'resyncing', 'stale'] as const) {
    const { control, socket } = await serve(t, peer, peer);
    control.self = 'node2';
    const needed = { stdout: /other nodes still need it/, stderr: /only current DRBD replica of ocf:web/ };
    const ended = await withOutput(() => shutdown('poweroff', { socket, json: false }));
    t.match(ended, { exitCode: 0, ...(peer === 'current' ? { stdout: /can power off now/ } : needed) });
  }
});

for (const [nodes, ...commands] of [
  [1, 'add ocf:a --agent Dummy --state stopped'],
  [2, 'add ocf:a --agent Dummy --state stopped'],
  [2, 'add ocf:a --agent Dummy --node node1 --wait', 'disarm'],
  [3, 'add ocf:a --agent Dummy --node node3 --wait'],
] as const) {
  t.test(`the last of ${nodes} nodes can be validated after ${commands.join(', ')}`, async (t) => {
    const cluster = await ServedCluster.start(t, checkingDrivers, 1, { nodes });
    for (const line of commands) t.match(await cluster.holdfast(...line.split(' ')), { exitCode: 0 });
    await cluster.world.runFor(30_000);
    const client = new AgentClient(cluster.path('socket'));
    const validation = { client, name: `node${nodes}`, timeoutMs: 9_000, lookMs: 5, say: async () => undefined };
    const reset = async () => [...cluster.world.node(nodes).running];
    const run = async () => whileEmpty(await whenDispensable(validation), validation, reset);
    t.same(await cluster.whileTimePasses(run()), []);
  });
}
