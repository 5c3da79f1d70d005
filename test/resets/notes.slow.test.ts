/** The notes that an agent leaves before a reset, and that nothing waits for them. */

import { setImmediate as turn } from 'node:timers/promises';
import t from 'tap';
import { recentResets } from '../../src/core/node/shutdown/earlier-resets.js';
import { type BootNotes, type Fault, type NotedKeeper, NotesWriter, notesSchema } from '../../src/resets/notes.js';
import { resetLimits } from '../../src/resets/report.js';
import type { HostedAgent } from '../../src/sim/world/agent.js';
import type { SimNode } from '../../src/sim/world/node.js';
import type { World } from '../../src/sim/world/world.js';
import { clusterWithService } from '../fixtures/sim/simulated-cluster.js';
import { noQuorum, wellNotes } from '../fixtures/watchdog/reset-samples.js';

interface Noted {
  readonly world: World;
  readonly node: SimNode;
  readonly agent: HostedAgent;
  readonly notes: NotesWriter;
  readonly saved: BootNotes[];
  readonly warned: string[];
  keeper: NotedKeeper;
  /** Decides how the next writes go. */
  save: (notes: BootNotes) => Promise<void>;
}

/**
 * A node that runs a resource under an armed watchdog. It is one of three, because a single node never loses its lease.
 */
async function running(earlierTrouble: Fault | null = null): Promise<Noted> {
  const options = { fenceBoundMs: 60_000 };
  const { world, host: node } = await clusterWithService({ seed: 1, nodes: 3, options });
  const { agent, clock } = node;
  if (agent === null) throw new Error('no agent runs');
  const saved: BootNotes[] = [];
  const warned: string[] = [];
  const notes = new NotesWriter({
    agent,
    keeper: () => noted.keeper,
    earlierTrouble,
    save: (latest) => noted.save(latest),
    clock,
    log: { warn: (_detail, text) => warned.push(text) },
  });
  const noted: Noted = {
    world,
    node,
    agent,
    notes,
    saved,
    warned,
    keeper: { state: 'armed', petError: null },
    save: async (latest) => void saved.push(latest),
  };
  return noted;
}

/** Advances time, and has the notes poll the agent every second. */
async function pass(all: Noted, ms: number): Promise<void> {
  for (let passedMs = 0; passedMs < ms; passedMs += 1_000) {
    await all.world.runFor(1_000);
    all.notes.look();
    await turn();
  }
}

function loseQuorum({ world, node }: Noted): void {
  world.networkOff(node.name);
}

function clusterOf({ agent }: Noted) {
  const { cluster } = agent.node;
  if (cluster === null) throw new Error('corosync has not answered');
  return cluster;
}

t.test('a healthy agent writes every 30 s', async (t) => {
  const all = await running();
  await pass(all, 121_000);
  t.equal(all.saved.length, 5);
  const aliveMs = all.node.clock.wallMs();
  t.strictSame(all.saved.at(-1), {
    bootId: all.node.bootId,
    aliveMs,
    armed: true,
    parked: false,
    fenceBoundMs: 60_000,
    trouble: null,
    selfResets: [],
    dueReset: null,
    ended: null,
  });
  all.keeper = { state: 'parked', petError: null };
  await pass(all, 1_000);
  t.match(all.saved.at(-1), { armed: true, parked: true }, 'changes are written at once');
});

t.test('a lease that begins to run out is recorded immediately, long before the reset', async (t) => {
  const all = await running();
  await pass(all, 1_000);
  loseQuorum(all);
  await pass(all, 4_000);
  const noted = all.saved.at(-1);
  const { clock } = all.node;
  const dueMs = clock.wallMs() + clusterOf(all).lease.deadlineMs - clock.bootMs();
  t.match(noted?.trouble, { cause: 'self-fenced', reason: 'it had no quorum', dueMs });
  t.ok(dueMs - (noted?.aliveMs ?? 0) > 30_000);
  const before = all.saved.length;
  await pass(all, 10_000);
  t.equal(all.saved.length - before, 5, 'then every 2 s');
  t.equal(all.saved.at(-1)?.trouble?.sinceMs, noted?.trouble?.sinceMs);
  all.world.heal();
  await pass(all, 5_000);
  t.equal(all.saved.at(-1)?.trouble, null, 'withdrawn once the lease is renewed');
});

t.test('the reason for a reset that is due', async (t) => {
  const faultAfter = async (happen: (all: Noted) => void, earlier: Fault | null = null) => {
    const all = await running(earlier);
    await pass(all, 1_000);
    happen(all);
    await pass(all, 10_000);
    return all.saved.at(-1)?.trouble ?? null;
  };
  const runOut = (heardAgoMs: number) => async () => {
    const all = await running();
    Object.assign(clusterOf(all).leaseWatch, { isRunningOut: true });
    clusterOf(all).heartbeats.heardMs.set(1, all.node.clock.bootMs() - heardAgoMs);
    all.notes.look();
    await turn();
    return all.saved.at(-1)?.trouble;
  };
  const disconnect = ({ node }: Noted) => node.corosync.kill('killed');
  t.match(await faultAfter(disconnect), { cause: 'self-fenced', reason: 'corosync was not running' });
  t.match(await runOut(2_500)(), { reason: 'corosync had stopped delivering messages' });
  t.match(await runOut(2_499)(), { reason: 'too few other nodes answered its heartbeats' });

  const fail = ({ agent, node }: Noted) => {
    const { wallMs } = node.clock;
    node.clock.wallMs = () => {
      throw new Error(`a defect\n${'that is described at length '.repeat(50)}`);
    };
    agent.dispatch({ type: 'tick' });
    node.clock.wallMs = wallMs;
  };
  const failed = await faultAfter(fail);
  t.match(failed, { cause: 'self-fenced', reason: /^the agent had failed: a defect that/ });
  t.ok((failed?.reason.length ?? 0) <= resetLimits.textCharacters);

  const doom = (all: Noted) => {
    clusterOf(all).watchdog.declaredFenced = true;
  };
  t.match(await faultAfter(doom), { cause: 'self-fenced', reason: 'the other nodes had declared it fenced' });

  const refusePets = (all: Noted) => {
    all.keeper = { state: 'failed', petError: 'EIO' };
  };
  t.match(await faultAfter(refusePets), { cause: 'watchdog-fired', reason: /refused the agent's pets \(EIO\)/ });

  const restart = (all: Noted) => {
    clusterOf(all).watchdog.state = 'unattended';
    all.keeper = { state: 'idle', petError: null };
    all.notes.look();
  };
  const restarted = async (earlier: Fault | null) => {
    const all = await running(earlier);
    restart(all);
    await turn();
    return all.saved.at(-1)?.trouble;
  };
  t.match(await restarted(null), { cause: 'self-fenced', reason: 'the agent was restarted and got no lease in time' });
  t.match(
    await restarted(noQuorum),
    { reason: noQuorum.reason, sinceMs: noQuorum.sinceMs },
    'noted before the restart',
  );

  const idle = (all: Noted) => {
    all.keeper = { state: 'idle', petError: null };
    loseQuorum(all);
  };
  t.equal(await faultAfter(idle), null, 'no armed watchdog, no reset');
});

t.test('a reset for a resource that cannot be stopped is recorded beforehand, and remembered for a day', async (t) => {
  const all = await running();
  await pass(all, 1_000);
  const { clock } = all.node;
  clusterOf(all).unstoppable.due = { sid: 'vm:1', atMs: clock.bootMs() };
  const wallMs = clock.wallMs();
  all.notes.look();
  await turn();
  t.match(all.saved.at(-1), {
    trouble: { cause: 'self-fenced', reason: 'it could not stop vm:1, which another node can run' },
    selfResets: [],
    dueReset: { sid: 'vm:1', atMs: wallMs },
  });
  const { node } = all.agent;
  const selfResets = [
    { sid: 'vm:1', atMs: -80_000_000 },
    { sid: 'vm:2', atMs: -1_000 },
  ];
  const next = { ...node, cluster: null, options: { ...node.options, selfResets } };
  t.same(recentResets(next, 1_000), selfResets);
  t.same(recentResets(next, 6_400_000), selfResets.slice(1));
});

t.test('notes of an earlier version are read', (t) => {
  const { selfResets, dueReset, ...earlier } = wellNotes;
  t.same([notesSchema.parse(earlier), selfResets, dueReset], [wellNotes, [], null]);
  t.end();
});

t.test('a host without a clock, and a clock that is set back', async (t) => {
  const all = await running();
  all.node.clock.wallSkewMs = -all.node.clock.wallMs();
  loseQuorum(all);
  await pass(all, 4_000);
  t.match(all.saved.at(-1)?.trouble, { reason: 'it had no quorum' });
  const back = await running();
  await pass(back, 1_000);
  back.node.clock.wallSkewMs = -3_600_000;
  await pass(back, 1_000);
  t.equal(back.saved.length, 2);
});

t.test('nothing waits for a hung disk', async (t) => {
  const all = await running();
  const begun: BootNotes[] = [];
  let finish = (): void => undefined;
  all.save = (latest) => {
    begun.push(latest);
    return new Promise((resolve) => {
      finish = resolve;
    });
  };
  all.notes.look();
  const { nextSeq } = clusterOf(all).lease;
  loseQuorum(all);
  await pass(all, 20_000);
  t.equal(begun.length, 1, 'one write at a time');
  t.ok(clusterOf(all).lease.nextSeq - nextSeq >= 18, 'heartbeats continue');
  finish();
  await turn();
  t.match(begun[1]?.trouble, { reason: 'it had no quorum' }, 'the newest notes are next');
});

t.test('a failing disk is reported once and retried', async (t) => {
  const all = await running();
  all.save = async () => {
    throw new Error('the disk is full');
  };
  await pass(all, 61_000);
  t.match(all.warned, [/^the agent cannot write its notes, .*: the disk is full$/]);
  t.equal(all.warned.length, 1);
  all.save = async (latest) => void all.saved.push(latest);
  await pass(all, 31_000);
  t.equal(all.saved.length, 1);
});

t.test('the last notes say why the agent exited', async (t) => {
  const all = await running();
  await Promise.all([all.agent.stop(), all.world.runFor(1_000)]);
  await all.notes.end(null);
  t.match(all.saved.at(-1), { armed: true, ended: 'agent' });
  await all.notes.end('poweroff');
  t.match(all.saved.at(-1), { ended: 'poweroff' }, 'systemd knows better');

  const prepared = await running();
  await Promise.all([prepared.agent.prepareShutdown('reboot'), prepared.world.runFor(10_000)]);
  prepared.keeper = { state: 'idle', petError: null };
  await prepared.notes.end(null);
  t.match(prepared.saved.at(-1), { armed: false, ended: 'reboot' });
});

t.test('silent agents remain the reason when their nodes go down first', async (t) => {
  const all = await running();
  const others = all.world.nodes.filter((node) => node !== all.node);
  const trouble = { reason: 'the agents of node2 and node3 had stopped answering' };
  for (const node of others) node.stallAgent(600_000);
  await pass(all, 15_000);
  t.match(all.saved.at(-1), { trouble });
  for (const node of others) node.powerOff();
  await pass(all, 10_000);
  t.match(all.saved.at(-1), { trouble });
  for (const node of others) node.powerOn();
  await pass(all, 12_000);
  t.equal(all.saved.at(-1)?.trouble, null);
  loseQuorum(all);
  await pass(all, 10_000);
  t.match(all.saved.at(-1)?.trouble, { reason: 'it had no quorum' }, 'the next fault has its own reason');
});
