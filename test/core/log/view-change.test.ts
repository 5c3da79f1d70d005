/** View changes, replication and leases, message by message: orders of messages that random schedules rarely produce. */

import t from 'tap';
import { mayDeclareFenced } from '../../../src/core/fencing/takeover.js';
import { append, blankRecord, openLog } from '../../../src/core/log/log.js';
import { newReplica, type Replica, type ViewContext } from '../../../src/core/log/replica.js';
import { onAck, onAppend, onCommit, onRepeated, onStartView, propose } from '../../../src/core/log/replication.js';
import { considerResync } from '../../../src/core/log/resync.js';
import { onSaved } from '../../../src/core/log/saving.js';
import { considerView, onDoViewChange, onStartViewChange } from '../../../src/core/log/view-change.js';
import type { Configuration, NodeEvent } from '../../../src/core/node/local-node.js';
import { newNode } from '../../../src/core/node/local-node.js';
import { managerInput } from '../../../src/core/node/manager-turn.js';
import { step } from '../../../src/core/node/step.js';
import type { DurableRecord } from '../../../src/core/protocol/durable-record.js';
import type { Effect } from '../../../src/core/protocol/effects.js';
import type { DoViewChange, Entry, Heartbeat, Message, StartView } from '../../../src/core/protocol/messages.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import { oldestVersion, protocolVersion } from '../../../src/core/versions.js';
import { add } from '../../fixtures/core/add-resource.js';
import { heartbeat } from '../../fixtures/core/heartbeat.js';
import { recordWith } from '../../fixtures/core/stored-log.js';

const nodes = [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, votes: 1 }));
const protocol = protocolVersion;
const upToDate: DurableRecord = { ...blankRecord(false), valid: true, enteredEpoch: 3 };

function context(nowMs: number): ViewContext {
  const peers = new Map(
    nodes.map(({ nodeId }) => [
      nodeId,
      { nodeId, incarnation: null, heartbeat: null, load: null, loadMs: nowMs, heardMs: nowMs },
    ]),
  );
  const configured = { nodes, expectedVotes: 3 };
  return {
    configured,
    rideThroughMs: 6_200,
    participants: peers,
    pulseSenders: peers,
    quorate: true,
    vote: 'quorum',
    nowMs,
    wallMs: 0,
  };
}

function sent(effects: readonly Effect[]): Message[] {
  return effects.flatMap((effect) => (effect.type === 'send' ? [effect.message] : []));
}

function answer(epoch: number, to: number, of: Partial<DoViewChange> = {}): DoViewChange {
  const log = {
    viewEpoch: 0,
    lastIndex: 0,
    commitIndex: 0,
    valid: true,
    blank: true,
    electorate: null,
    unbrokenEpoch: 0,
  };
  return {
    type: 'do-view-change',
    protocol,
    epoch,
    to,
    incarnation: 'x',
    entered: true,
    storing: true,
    enteredEpoch: epoch,
    ...log,
    ...of,
  };
}

/** Node 1 has asked all nodes to enter an epoch, and has entered it itself. */
function candidate(contextAt = context): { replica: Replica; epoch: number } {
  const replica = newReplica(1, 'one', openLog(upToDate));
  const asked: Effect[] = [];
  considerView(replica, contextAt(1_000), asked);
  const epoch = replica.leadership?.epoch ?? 0;
  onStartViewChange(replica, 1, { type: 'start-view-change', epoch, protocol }, context(1_000), asked);
  const own: Effect[] = [];
  onSaved(replica, replica.log.record, 1_000, own);
  for (const message of sent(own))
    if (message.type === 'do-view-change') onDoViewChange(replica, 1, message, context(1_000), []);
  return { replica, epoch };
}

t.test('a node that has entered the epoch for another candidate does not count', async (t) => {
  const { replica, epoch } = candidate();
  const effects: Effect[] = [];
  onDoViewChange(replica, 2, answer(epoch, 3), context(1_100), effects);
  considerView(replica, context(2_500), effects);
  t.equal(replica.leadership?.phase, 'changing', 'only node 1 has entered the epoch for node 1');
  onDoViewChange(replica, 2, answer(epoch, 1), context(2_600), effects);
  considerView(replica, context(2_600), effects);
  t.equal(replica.leadership?.phase, 'starting');
});

t.test('a node takes part only in the view of the candidate that it entered the epoch for', async (t) => {
  const replica = newReplica(3, 'three', openLog(upToDate));
  onStartViewChange(replica, 1, { type: 'start-view-change', epoch: 5, protocol }, context(0), []);
  const members = nodes.map(({ nodeId }) => ({ nodeId, incarnation: nodeId === 3 ? 'three' : 'x' }));
  const log = { bootstrap: false, snapshot: null, afterIndex: 0, entries: [], commitIndex: 0 };
  const view: StartView = { type: 'start-view', epoch: 5, members, ...log };
  onStartView(replica, 2, view, context(0), []);
  t.equal(replica.view, null);
  onStartView(replica, 1, view, context(0), []);
  t.equal(replica.view?.leaderId, 1);
});

t.test('a node enters an epoch once, and answers only when that is on disk', async (t) => {
  const replica = newReplica(3, 'three', openLog(upToDate));
  const effects: Effect[] = [];
  onStartViewChange(replica, 1, { type: 'start-view-change', epoch: 5, protocol }, context(0), effects);
  t.strictSame(sent(effects), [], 'no answer before the save');
  const first = replica.log.record;
  onStartViewChange(replica, 2, { type: 'start-view-change', epoch: 6, protocol }, context(0), effects);
  t.strictSame(sent(effects), []);
  onSaved(replica, first, 10, effects);
  t.strictSame(sent(effects), [], 'an epoch that was overtaken meanwhile is not answered');
  onStartViewChange(replica, 1, { type: 'start-view-change', epoch: 6, protocol }, context(0), effects);
  t.match(sent(effects), [{ type: 'do-view-change', to: 1, epoch: 6, entered: false }]);
});

t.test(
  'a member that lacks an entry that its leader has stored leaves the view, since a message was lost',
  async (t) => {
    const replica = newReplica(3, 'three', openLog(upToDate));
    onStartViewChange(replica, 1, { type: 'start-view-change', epoch: 5, protocol }, context(0), []);
    const members = nodes.map(({ nodeId }) => ({ nodeId, incarnation: nodeId === 3 ? 'three' : 'x' }));
    const log = { bootstrap: false, snapshot: null, afterIndex: 0, entries: [], commitIndex: 0 };
    onStartView(replica, 1, { type: 'start-view', epoch: 5, members, ...log }, context(0), []);
    const hear = (fromId: number, epoch: number, index: number): void => {
      const stored = { type: 'ack', epoch, index, valid: true } as const;
      onRepeated(replica, fromId, heartbeat(fromId, {}, { epoch: 5, stored, commitIndex: 0 }), context(100), []);
    };
    hear(1, 5, 0);
    hear(1, 4, 1);
    hear(2, 5, 1);
    t.ok(replica.view, 'only what the leader has stored in this view matters');
    hear(1, 5, 1);
    t.equal(replica.view, null);
  },
);

t.test('an answer is repeated until the node is in the view', async (t) => {
  const replica = newReplica(2, 'two', openLog(upToDate));
  const answersAt = (nowMs: number): Message[] => {
    const effects: Effect[] = [];
    considerView(replica, context(nowMs), effects);
    return sent(effects);
  };
  onStartViewChange(replica, 1, { type: 'start-view-change', epoch: 4, protocol }, context(0), []);
  const first: Effect[] = [];
  onSaved(replica, replica.log.record, 100, first);
  t.match(sent(first), [{ type: 'do-view-change', epoch: 4, to: 1 }]);
  t.same(answersAt(1_000), []);
  t.same(answersAt(2_200), sent(first));
  t.same(answersAt(2_300), []);
  t.same(answersAt(4_300), sent(first));
  replica.view = { epoch: 4, leaderId: 1, members: [], baseIndex: 0, isEstablished: true, storedBy: new Map() };
  t.same(answersAt(9_000), []);
});

t.test('a node that has lost its store does not help to start a view', async (t) => {
  const { replica, epoch } = candidate();
  onDoViewChange(replica, 2, answer(epoch, 1, { valid: false, blank: false }), context(1_100), []);
  considerView(replica, context(2_500), []);
  t.equal(replica.leadership?.phase, 'changing');
  t.match(replica.waitingFor, /the store of node2 was lost/);
});

t.test('a view starts from the log of the latest view, not from the longest', async (t) => {
  const { replica, epoch } = candidate();
  const effects: Effect[] = [];
  onDoViewChange(replica, 2, answer(epoch, 1, { viewEpoch: 3, lastIndex: 1, blank: false }), context(1_100), effects);
  onDoViewChange(replica, 3, answer(epoch, 1, { viewEpoch: 1, lastIndex: 5, blank: false }), context(1_100), effects);
  t.match(sent(effects), [{ type: 'fetch', from: 2 }]);
});

t.test('a node that does not deliver the newest log is not waited for if the others are a quorum', async (t) => {
  const { replica, epoch } = candidate();
  const claim = { viewEpoch: 3, lastIndex: 5, blank: false };
  const effects: Effect[] = [];
  onDoViewChange(replica, 2, answer(epoch, 1, claim), context(1_100), effects);
  onDoViewChange(replica, 3, answer(epoch, 1, { blank: false }), context(1_100), effects);
  t.match(sent(effects), [{ type: 'fetch', from: 2 }]);
  considerView(replica, context(5_000), effects);
  const next = replica.leadership?.epoch ?? 0;
  t.ok(next > epoch);
  onStartViewChange(replica, 1, { type: 'start-view-change', epoch: next, protocol }, context(5_000), effects);
  onSaved(replica, replica.log.record, 5_000, effects);
  for (const message of sent(effects))
    if (message.type === 'do-view-change') onDoViewChange(replica, 1, message, context(5_000), effects);
  for (const [nodeId, of] of [
    [2, claim],
    [3, { blank: false }],
  ] as const)
    onDoViewChange(replica, nodeId, answer(next, 1, of), context(5_100), effects);
  t.equal(replica.leadership?.phase, 'starting');
});

/** Node 1 leads an active view of all three, whose log holds the electorate alone. */
function leader(): { replica: Replica; epoch: number } {
  const { replica, epoch } = candidate();
  const effects: Effect[] = [];
  for (const nodeId of [2, 3]) onDoViewChange(replica, nodeId, answer(epoch, 1), context(1_100), effects);
  for (const message of sent(effects))
    if (message.type === 'start-view') onStartView(replica, 1, message, context(1_100), []);
  for (const nodeId of [1, 2])
    onAck(replica, nodeId, { type: 'ack', epoch, index: 1, valid: true }, context(1_200), []);
  t.equal(replica.leadership?.phase, 'active');
  const command = { type: 'resource-remove', sid: 'ocf:a', purge: false } as const;
  const proposed: Effect[] = [];
  propose(replica, [{ command, origin: { nodeId: 1, requestId: 'r' } }], context(1_200), proposed);
  for (const message of sent(proposed)) if (message.type === 'append') onAppend(replica, 1, message, []);
  onAck(replica, 1, { type: 'ack', epoch, index: 2, valid: true }, context(1_300), []);
  return { replica, epoch };
}

t.test('acknowledgements of other epochs, or of a node that has lost its store, commit nothing', async (t) => {
  const { replica, epoch } = leader();
  const acknowledge = (of: { epoch: number; index: number; valid: boolean }): number => {
    onAck(replica, 2, { type: 'ack', ...of }, context(1_400), []);
    return replica.log.record.commitIndex;
  };
  t.equal(acknowledge({ epoch: epoch - 1, index: 2, valid: true }), 1);
  t.equal(acknowledge({ epoch: epoch + 1, index: 2, valid: true }), 1);
  t.equal(acknowledge({ epoch, index: 2, valid: false }), 1);
  t.equal(acknowledge({ epoch, index: 3, valid: true }), 1, 'there is no entry 3, so this says nothing');
  t.equal(acknowledge({ epoch, index: 2, valid: true }), 2);
});

t.test('a node that has missed the request is asked again soon, and one that is slow to answer later', async (t) => {
  const withAgent = (nowMs: number, heartbeat: ReturnType<typeof firstHeartbeat> | null = null): ViewContext => {
    const world = context(nowMs);
    world.participants.set(2, { nodeId: 2, incarnation: 'x', heartbeat, load: null, loadMs: nowMs, heardMs: nowMs });
    return world;
  };
  const { replica, epoch } = candidate(withAgent);
  const effects: Effect[] = [];
  onDoViewChange(replica, 3, answer(epoch, 1), context(1_100), effects);
  considerView(replica, context(2_100), effects);
  for (const message of sent(effects))
    if (message.type === 'start-view') onStartView(replica, 1, message, context(2_100), []);
  for (const nodeId of [1, 3])
    onAck(replica, nodeId, { type: 'ack', epoch, index: 1, valid: true }, context(2_200), []);
  t.equal(replica.leadership?.phase, 'active');
  const asksAgain = (nowMs: number, enteredEpoch: number): boolean => {
    const world = withAgent(nowMs, { ...firstHeartbeat(), epoch: 0, enteredEpoch });
    const asked: Effect[] = [];
    considerView(replica, world, asked);
    return sent(asked).some((message) => message.type === 'start-view-change');
  };
  t.notOk(asksAgain(5_000, epoch), 'it has entered the epoch, and waits for its disk');
  t.ok(asksAgain(5_000, epoch - 1), 'the question was lost');
});

// The tests below send events to a whole node.

t.test('with a quorum device, a node whose store was lost has to store what is committed, too', async (t) => {
  const configured = { nodes: nodes.slice(0, 2), expectedVotes: 3, deviceVotes: 1 };
  const now = (nowMs: number): ViewContext => {
    const participants = new Map([...context(nowMs).participants].filter(([nodeId]) => nodeId <= 2));
    return { ...context(nowMs), configured, participants };
  };
  const { replica, epoch } = candidate(now);
  replica.hold.sinceMs = 0;
  onDoViewChange(replica, 1, answer(epoch, 1, { blank: false, unbrokenEpoch: 2, heldMs: 1_000 }), now(20_000), []);
  onDoViewChange(replica, 2, answer(epoch, 1, { valid: false, blank: false }), now(20_000), []);
  t.equal(replica.leadership?.phase, 'changing', 'in a new ring, node 1 may have yet to notice that it was paused');
  onDoViewChange(replica, 1, answer(epoch, 1, { blank: false, unbrokenEpoch: 2, heldMs: 20_000 }), now(20_000), []);
  considerView(replica, now(20_000), []);
  t.equal(replica.leadership?.phase, 'starting');
  const index = replica.leadership?.baseIndex ?? 0;
  onAck(replica, 1, { type: 'ack', epoch, index, valid: true }, now(20_000), []);
  t.equal(replica.leadership?.phase, 'starting', 'node 2 may continue alone with the device later');
  onAck(replica, 2, { type: 'ack', epoch, index, valid: false }, now(20_000), []);
  t.equal(replica.leadership?.phase, 'active');
});

const configuration: Configuration = {
  localNodeId: 1,
  clusterName: 'c',
  nodes,
  expectedVotes: 3,
  deviceVotes: 0,
  tokenMs: 1_000,
  consensusMs: 1_200,
  quorumOptions: [],
};

function joinedNode(record = upToDate, active = false) {
  const watchdog = { kappa: 1, minTimeoutS: 1, maxTimeoutS: 0, active } as const;
  const options = {
    incarnation: 'one',
    bootId: 'b1',
    startedMs: 0,
    fenceBoundMs: 15_000,
    protectionLabel: 'protected',
  };
  const node = newNode(
    {
      ...options,
      watchdog,
      refusal: null,
      migratesLive: [],
      aside: null,
      pulseDisk: null,
      protocol: protocolVersion,
      selfResets: [],
    },
    record,
  );
  const ring = { nodeId: 1, seq: 1 };
  const members = nodes.map(({ nodeId }) => nodeId);
  const all: Effect[] = [];
  const at = (nowMs: number, event: NodeEvent): Message[] => {
    const effects = step(node, event, { bootMs: nowMs, wallMs: 0 });
    all.push(...effects);
    return sent(effects);
  };
  at(1_000, { type: 'configuration', configuration });
  at(1_000, { type: 'ring', ring, members });
  at(1_000, { type: 'quorum', quorate: true, ring, members });
  const group = nodes.map(({ nodeId }) => ({ nodeId }));
  const first = at(1_000, { type: 'group', members: group, joined: group });
  return { node, at, first, all };
}

function firstHeartbeat(): Heartbeat {
  const own = joinedNode().first.find(isHeartbeat);
  if (own === undefined) throw new Error('no heartbeat at the start');
  return own;
}

/** A heartbeat of another node. */
function heartbeatOf(nodeId: number, of: Partial<Heartbeat> = {}): NodeEvent {
  const message = { ...firstHeartbeat(), incarnation: `i${nodeId}`, bootId: `b${nodeId}`, epoch: 5, ...of };
  return { type: 'message', fromId: nodeId, message };
}

/** Node 2 leads this node into view 5. */
function adopt(
  world: ReturnType<typeof joinedNode>,
  memberIds: number[],
  log: Pick<StartView, 'entries' | 'commitIndex'>,
) {
  world.at(1_100, { type: 'message', fromId: 2, message: { type: 'start-view-change', epoch: 5, protocol } });
  const members = memberIds.map((nodeId) => ({ nodeId, incarnation: nodeId === 1 ? 'one' : `i${nodeId}` }));
  const { commitIndex: afterIndex } = world.node.log.record;
  const base = { type: 'start-view', epoch: 5, members, bootstrap: false, snapshot: null, afterIndex } as const;
  world.at(1_200, { type: 'message', fromId: 2, message: { ...base, ...log } });
  world.at(1_200, { type: 'message', fromId: 2, message: { type: 'commit', epoch: 5, commitIndex: log.commitIndex } });
}

function entriesOf(commands: readonly Command[], first = 1): Entry[] {
  return commands.map((command, i) => ({ index: first + i, epoch: 1, command, origin: null, wallMs: 0 }));
}

const up = (nodeId: number): Command => ({
  type: 'node-up',
  nodeId,
  name: `node${nodeId}`,
  bootId: `b${nodeId}`,
  fenceBoundMs: 15_000,
});

function isHeartbeat(message: Message): message is Heartbeat {
  return message.type === 'heartbeat';
}

t.test('a lease counts from before the heartbeat was sent, however long it was in flight', async (t) => {
  const { node, at, first } = joinedNode();
  const own = first.find(isHeartbeat);
  if (own === undefined) throw new Error('no heartbeat at the start');
  at(4_000, { type: 'message', fromId: 1, message: own });
  const echo = { nodeId: 1, incarnation: 'one', seq: own.seq };
  const theirs: Heartbeat = { ...own, incarnation: 'two', bootId: 'b2', seq: 1, echoes: [echo] };
  at(4_100, { type: 'message', fromId: 2, message: theirs });
  t.equal(
    node.cluster?.lease.deadlineMs,
    1_000 + 7_000,
    'the lease lasts 15 000 − 3 × 2 000 − 2 000 ms from the stamp',
  );
});

t.test('a node without a view grants nothing', async (t) => {
  const { node, at, first } = joinedNode();
  const own = first.find(isHeartbeat);
  if (own === undefined) throw new Error('no heartbeat at the start');
  at(1_100, { type: 'message', fromId: 2, message: { ...own, incarnation: 'two', bootId: 'b2' } });
  t.equal(node.cluster?.grants.lastGrantMs.size, 0);
});

t.test('a boot that the log declares fenced is granted nothing, even before the commit', async (t) => {
  const world = joinedNode();
  const fenced: Command = { type: 'node-fenced', nodeId: 3, bootId: 'b3', proof: 'takeover' };
  adopt(world, [1, 2, 3], { entries: entriesOf([up(3), fenced]), commitIndex: 1 });
  world.at(1_300, heartbeatOf(2));
  world.at(1_300, heartbeatOf(3));
  t.strictSame([...(world.node.cluster?.grants.lastGrantMs.keys() ?? [])], [2]);
});

t.test('the manager uses only reports that were sent in this view', async (t) => {
  const world = joinedNode();
  adopt(world, [1, 2], { entries: [], commitIndex: 0 });
  const { cluster } = world.node;
  if (cluster === null) throw new Error('no cluster');
  const silences = [{ nodeId: 3, silenceMs: 1_000_000 }];
  world.at(1_300, heartbeatOf(2, { epoch: 4, silences }));
  t.strictSame(managerInput(world.node, cluster, 1_400).silences, new Map());
  t.ok(managerInput(world.node, cluster, 1_400).unheard.has(2));
  world.at(1_400, heartbeatOf(2, { seq: 9, silences }));
  t.strictSame(managerInput(world.node, cluster, 1_400).silences.get(3), [
    { fromId: 2, ageMs: 0, isDisregarded: true, silenceMs: 1_000_000 },
  ]);
  const electorate = { nodes, expectedVotes: 3 };
  const own = { fromId: 1, silenceMs: 1_000_000 };
  for (const isDisregarded of [true, false]) {
    const isFenced = mayDeclareFenced(electorate, [own, { ...own, fromId: 2, isDisregarded }], 60_000);
    t.equal(isFenced, !isDisregarded, 'only a member that has stored the view counts');
  }
});

/** The log of node 1 holds a resource that it has to stop. */
function toStop(): DurableRecord {
  return assigned(['started', 'request_stop']);
}

/** The log of node 1 holds a resource that has gone through these states on it. */
function assigned(through: readonly ('started' | 'request_stop')[]): DurableRecord {
  const added = { ...add('ocf:a', { maxRestart: 0 }), nodeId: 1 };
  const memo = { failedStarts: 0, failedNodeIds: [], maintenanceNodeId: null, failedMoves: 0 };
  const state = (expectUid: number, to: 'started' | 'request_stop'): Command => ({
    type: 'service-state',
    sid: 'ocf:a',
    expectUid,
    state: to,
    nodeId: 1,
    targetId: null,
    memo,
    reason: '',
  });
  const entries = entriesOf([up(1), added, ...through.map((to, i) => state(2 + i, to))]);
  return { ...upToDate, enteredEpoch: 1, viewEpoch: 1, entries, commitIndex: entries.length };
}

t.test('the LRM only monitors until it knows everything that was committed', async (t) => {
  const world = joinedNode(toStop());
  const operations = (): string[] =>
    world.all.flatMap((effect) => (effect.type === 'operate' ? [effect.operation] : []));
  const outcome = {
    operationId: 1,
    outcome: 'running',
    detail: '',
    monitorIntervalMs: 60_000,
  } as const;
  world.at(1_050, { type: 'outcome', outcome });
  t.strictSame(operations(), ['monitor']);
  adopt(world, [1, 2, 3], { entries: entriesOf([up(3)], 5), commitIndex: 4 });
  world.at(1_300, { type: 'tick' });
  t.strictSame(operations(), ['monitor'], 'entry 5 may change everything');
  world.at(1_400, { type: 'message', fromId: 2, message: { type: 'commit', epoch: 5, commitIndex: 5 } });
  t.strictSame(operations(), ['monitor', 'stop']);
});

t.test('an agent that exits before it knows everything that was committed does not release the watchdog', async (t) => {
  const releases = (world: ReturnType<typeof joinedNode>): number =>
    world.all.filter((effect) => effect.type === 'watchdog-release').length;
  const early = joinedNode(upToDate, true);
  early.at(1_060, { type: 'shutdown', kind: 'restart' });
  t.equal(releases(early), 0);
  const late = joinedNode(upToDate, true);
  adopt(late, [1, 2, 3], { entries: [], commitIndex: 0 });
  late.at(1_300, { type: 'shutdown', kind: 'restart' });
  t.equal(releases(late), 1);
});

t.test('nothing is started before the watchdog is known to be armed', async (t) => {
  const world = joinedNode(assigned(['started']));
  const outcome = {
    operationId: 1,
    outcome: 'stopped',
    detail: '',
    monitorIntervalMs: 60_000,
  } as const;
  world.at(1_050, { type: 'outcome', outcome });
  adopt(world, [1, 2, 3], { entries: [], commitIndex: 3 });
  const did = (): string[] =>
    world.all.flatMap((effect) =>
      effect.type === 'operate' ? [effect.operation] : effect.type === 'watchdog-arm' ? ['arm'] : [],
    );
  world.at(1_300, heartbeatOf(2, { echoes: [{ nodeId: 1, incarnation: 'one', seq: 1 }] }));
  world.at(1_400, { type: 'tick' });
  t.strictSame(did(), ['monitor', 'arm']);
  world.at(1_500, { type: 'watchdog', event: { type: 'armed' } });
  t.strictSame(did(), ['monitor', 'arm', 'start']);
});

t.test('a node that learns that its boot was declared fenced resets itself', async (t) => {
  const world = joinedNode(assigned(['started']));
  const resets = (): number => world.all.filter((effect) => effect.type === 'watchdog-reset').length;
  const fenced: Command = { type: 'node-fenced', nodeId: 1, bootId: 'b1', proof: 'takeover' };
  adopt(world, [1, 2, 3], { entries: entriesOf([fenced], 4), commitIndex: 3 });
  t.equal(resets(), 0, 'not committed yet');
  world.at(1_400, { type: 'message', fromId: 2, message: { type: 'commit', epoch: 5, commitIndex: 4 } });
  t.equal(resets(), 1);
});

t.test('a restarted agent knows the members of its last view', async (t) => {
  const stored = { ...recordWith({ type: 'cluster-version', version: protocol }), enteredEpoch: 3 };
  const replica = newReplica(3, 'three', openLog(stored));
  const restarted = (): Replica => newReplica(3, 'successor', openLog(replica.lastSave));
  onStartViewChange(replica, 1, { type: 'start-view-change', epoch: 5, protocol }, context(0), []);
  const members = nodes.map(({ nodeId }) => ({ nodeId, incarnation: nodeId === 3 ? 'three' : 'x' }));
  const log = { bootstrap: false, snapshot: null, afterIndex: 1, entries: [], commitIndex: 1 };
  onStartView(replica, 1, { type: 'start-view', epoch: 5, members, ...log }, context(0), []);
  t.strictSame(restarted().grantees, members, 'it renews their leases even without a ring');
});

t.test('a member asks a leader of the previous release to raise an old log', async (t) => {
  for (const version of [oldestVersion - 1, oldestVersion]) {
    const replica = newReplica(3, 'three', openLog(recordWith({ type: 'cluster-version', version })));
    replica.view = { epoch: 1, leaderId: 1, members: [], baseIndex: 1, isEstablished: false, storedBy: new Map() };
    const effects: Effect[] = [];
    onCommit(replica, 1, { type: 'commit', epoch: 1, commitIndex: 1 }, effects);
    const asked = sent(effects).flatMap((message) => (message.type === 'request' ? [message.command] : []));
    t.same(asked, version < oldestVersion ? [{ type: 'cluster-version', version: oldestVersion }] : []);
  }
});

t.test(
  'a member that keeps asking for the state gets it every five seconds, since it may have megabytes',
  async (t) => {
    const replica = newReplica(1, 'one', openLog(upToDate));
    replica.view = { epoch: 1, leaderId: 1, members: [], baseIndex: 0, isEstablished: true, storedBy: new Map() };
    const asking = heartbeat(2, {}, { protocol: protocolVersion, resyncFrom: 1 });
    const peer = { nodeId: 2, incarnation: 'i2', heartbeat: asking, load: null, loadMs: 0, heardMs: 0 };
    const secondsOfTransfers = Array.from({ length: 12 }, (_, second) => second).filter((second) => {
      const effects: Effect[] = [];
      considerResync(replica, { ...context(second * 1_000), participants: new Map([[2, peer]]) }, effects);
      return sent(effects).some(({ type }) => type === 'state-transfer');
    });
    t.strictSame(secondsOfTransfers, [0, 5, 10]);
  },
);

t.test('a command that triggers a bug stays out of the log, also after an earlier one has', async (t) => {
  const { replica, epoch } = candidate();
  const starting: Effect[] = [];
  onDoViewChange(replica, 2, answer(epoch, 1), context(1_100), starting);
  considerView(replica, context(2_600), starting);
  for (const message of sent(starting))
    if (message.type === 'start-view') onStartView(replica, 1, message, context(2_600), []);
  if (replica.leadership === null) throw new Error('it does not lead');
  replica.leadership.phase = 'active';
  const inFlight: Entry[] = [];
  const isOrdered = (command: Command): boolean => {
    const effects: Effect[] = [];
    propose(replica, [{ command, origin: { nodeId: 1, requestId: 'a' } }], context(3_000), effects);
    const entries = sent(effects).flatMap((message) => (message.type === 'append' ? message.entries : []));
    inFlight.push(...entries);
    return entries.length > 0;
  };
  // Applying it throws, but only if the resource exists.
  const harmful = { type: 'resource-set', sid: 'vm:1', changes: {}, unset: null } as unknown as Command;
  t.strictSame([add('vm:1'), harmful, add('vm:2')].map(isOrdered), [true, false, true]);
  append(replica.log, inFlight);
  t.notOk(isOrdered(harmful));
});
