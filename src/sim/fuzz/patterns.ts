/**
 * The fault patterns from which a random run is drawn. A pattern is a single fault, or a short sequence of faults that
 * is known to be dangerous because each fault hits while the cluster is handling the previous one.
 */

import { petIntervalMs } from '../../core/fencing/budget.js';
import type { Command } from '../../core/state/cluster-state.js';
import type { Fault, ResourceFaultKind } from '../faults.js';
import { addition, type Draft } from './commands.js';

export interface Step {
  readonly afterMs: number;
  readonly fault: Fault;
}

export interface FaultPattern {
  /** How often the pattern is drawn, relative to the others. */
  readonly weight: number;
  readonly draw: (draft: Draft) => readonly Step[];
}

export const faultPatterns: readonly FaultPattern[] = [
  // The network.
  { weight: 3, draw: (d) => now(isolate(node(d), d)) },
  { weight: 3, draw: (d) => now({ kind: 'partition', groups: split(d) }) },
  { weight: 3, draw: () => now({ kind: 'heal' }) },
  { weight: 2, draw: oneCut },
  { weight: 2, draw: flapping },
  { weight: 3, draw: brokenLinks },
  { weight: 3, draw: lossyNode },
  { weight: 1, draw: failingLink },
  { weight: 5, draw: isolatedForLong },
  { weight: 2, draw: shiftingSplit },
  { weight: 1, draw: badNetwork },
  { weight: 2, draw: narrowPath },
  // Power and clocks.
  { weight: 3, draw: powerCut },
  { weight: 2, draw: (d) => now({ kind: 'power-on', nodes: [node(d)] }) },
  { weight: 1, draw: wallClocks },
  { weight: 2, draw: replacedHost },
  // Agents and keeper threads.
  { weight: 2, draw: (d) => now({ kind: 'kill-agent', node: node(d), restartMs: restartMs(d) }) },
  { weight: 1, draw: (d) => now({ kind: 'kill-agent', node: node(d), restartMs: null }) },
  { weight: 1, draw: (d) => now({ kind: 'end-agent', node: node(d), restartMs: d.random.int(100, 6_000) }) },
  { weight: 1, draw: (d) => now({ kind: 'start-agent', node: node(d) }) },
  { weight: 1, draw: endedSoonAfterStart },
  { weight: 2, draw: agentDiesAgainAndAgain },
  { weight: 2, draw: otherAgentsRestart },
  { weight: 2, draw: stoppedAgent },
  { weight: 2, draw: (d) => now({ kind: 'stall-agent', node: node(d), whileMs: d.random.int(100, 14_000) }) },
  { weight: 2, draw: (d) => now({ kind: 'stall-keeper', node: node(d), whileMs: d.random.int(100, 6_000) }) },
  { weight: 2, draw: stalledWhileIsolated },
  { weight: 5, draw: lastPets },
  { weight: 1, draw: watchdogFails },
  { weight: 1, draw: newBound },
  // Corosync and its configuration.
  { weight: 2, draw: stoppedCorosync },
  { weight: 2, draw: (d) => now({ kind: 'restart-corosync', node: node(d), downMs: d.random.int(100, 8_000) }) },
  { weight: 1, draw: unsafeOption },
  { weight: 2, draw: newConfiguration },
  { weight: 1, draw: (d) => copied(d, { kind: 'corosync-conf', ...d.conf, renamed: [node(d)] }) },
  // Disks.
  { weight: 1, draw: (d) => now({ kind: 'disk-hangs', node: node(d), whileMs: d.random.int(100, 20_000) }) },
  { weight: 1, draw: slowDisk },
  { weight: 1, draw: fullDisk },
  { weight: 1, draw: (d) => now({ kind: 'disk-lost', node: d.fragileNode, restartMs: d.random.int(100, 5_000) }) },
  { weight: 1, draw: (d) => now({ kind: 'disk-torn', node: d.fragileNode, rate: 0.5 }) },
  // Resources, and commands during a fault.
  { weight: 2, draw: (d) => now({ kind: 'resource-dies', sid: sid(d) }) },
  { weight: 2, draw: badResource },
  { weight: 4, draw: faultDuringMove },
  { weight: 4, draw: moveToLeavingNode },
  { weight: 4, draw: faultDuringReturn },
  { weight: 3, draw: sourceRebootsAfterMove },
  { weight: 3, draw: faultDuringDisarm },
  { weight: 2, draw: faultDuringShutdown },
  { weight: 1, draw: rollingReboot },
  { weight: 4, draw: startedByHand },
  { weight: 3, draw: startedWhileStopped },
  { weight: 2, draw: lateStorage },
];

/** Fault patterns for a cluster with a quorum device. */
export const devicePatterns: readonly FaultPattern[] = [
  { weight: 5, draw: (d) => now({ kind: 'device', up: d.random.chance(0.5) }) },
  { weight: 5, draw: (d) => now({ kind: 'device-reach', node: node(d), works: d.random.chance(0.5) }) },
  { weight: 5, draw: deviceChangesSides },
];

function now(...faults: readonly Fault[]): Step[] {
  return faults.map((fault) => ({ afterMs: 0, fault }));
}

function later(byMs: number, steps: readonly Step[]): Step[] {
  return steps.map(({ afterMs, fault }) => ({ afterMs: afterMs + byMs, fault }));
}

function node({ random, nodes }: Draft): number {
  return random.pick(nodes) ?? 1;
}

function others(nodeId: number, { nodes }: Draft): number[] {
  return nodes.filter((other) => other !== nodeId);
}

function otherThan(nodeId: number, draft: Draft): number {
  return draft.random.pick(others(nodeId, draft)) ?? nodeId;
}

function sid({ random, sids }: Draft): string {
  return random.pick(sids) ?? '';
}

function split({ random, nodes }: Draft): number[][] {
  const left = nodes.filter(() => random.chance(0.5));
  return [left, nodes.filter((nodeId) => !left.includes(nodeId))];
}

function isolate(nodeId: number, draft: Draft): Fault {
  return { kind: 'partition', groups: [[nodeId], others(nodeId, draft)] };
}

/** Usually a supervisor's one or two seconds, sometimes longer. */
function restartMs({ random }: Draft): number {
  return random.chance(0.6) ? random.int(100, 2_500) : random.int(2_500, 8_000);
}

/** A time from well before to well after a lost node is declared fenced. */
function aboutTheBoundMs({ random, fenceBoundMs }: Draft): number {
  return random.int(fenceBoundMs / 3, fenceBoundMs * 1.6);
}

// ---- the network ----

function oneCut(draft: Draft): Step[] {
  const from = node(draft);
  const cut: Fault = { kind: 'cut', from, to: otherThan(from, draft), oneWay: draft.random.chance(0.5) };
  return draft.random.chance(0.5)
    ? now(cut)
    : [...now(cut), { afterMs: aboutTheBoundMs(draft), fault: { kind: 'heal' } }];
}

/** One or two links are broken for longer than a lease lasts. */
function brokenLinks(draft: Draft): Step[] {
  const { random, fenceBoundMs } = draft;
  const steps: Step[] = [];
  for (let i = random.int(1, 2); i > 0; i--) {
    const from = node(draft);
    const fault: Fault = { kind: 'cut', from, to: otherThan(from, draft), oneWay: random.chance(0.3) };
    steps.push({ afterMs: random.chance(0.5) ? 0 : random.int(0, fenceBoundMs), fault });
  }
  return [...steps, { afterMs: random.int(fenceBoundMs, 4 * fenceBoundMs), fault: { kind: 'heal' } }];
}

function lossyNode(draft: Draft): Step[] {
  const { random, fenceBoundMs } = draft;
  const lossy = { kind: 'loss', node: node(draft), rate: random.pick([0.05, 0.1, 0.2, 0.3, 0.6]) ?? 0.3 } as const;
  return [...now(lossy), { afterMs: random.int(1_000, 4 * fenceBoundMs), fault: { ...lossy, rate: 0 } }];
}

/** A link flaps. */
function failingLink(draft: Draft): Step[] {
  const { random } = draft;
  const from = node(draft);
  const cut: Fault = { kind: 'cut', from, to: otherThan(from, draft), oneWay: random.chance(0.3) };
  const steps: Step[] = [];
  let afterMs = 0;
  for (let i = random.int(3, 12); i > 0; i--) {
    steps.push({ afterMs, fault: cut });
    afterMs += random.int(500, 10_000);
    steps.push({ afterMs, fault: { kind: 'heal' } });
    afterMs += random.int(500, 10_000);
  }
  return steps;
}

/** The MTU of the switch, or of one node's port, drops. */
function narrowPath(draft: Draft): Step[] {
  const { random, fenceBoundMs } = draft;
  const on = random.chance(0.4) ? null : node(draft);
  const steps = now({ kind: 'narrow', on, narrow: true });
  const lastsMs = random.int(5_000, 180_000);
  // A node with a short lease cannot restart its corosync, and the others wait until the path is good.
  if (fenceBoundMs < 36_000)
    return [...steps, { afterMs: Math.min(lastsMs, 30_000), fault: { kind: 'narrow', on, narrow: false } }];
  return random.chance(0.8) ? [...steps, { afterMs: lastsMs, fault: { kind: 'narrow', on, narrow: false } }] : steps;
}

function flapping(draft: Draft): Step[] {
  const steps: Step[] = [];
  let afterMs = 0;
  for (let i = draft.random.int(2, 6); i > 0; i--) {
    steps.push({ afterMs, fault: { kind: 'partition', groups: split(draft) } });
    afterMs += draft.random.int(50, 5_000);
    if (draft.random.chance(0.6)) steps.push({ afterMs, fault: { kind: 'heal' } });
    afterMs += draft.random.int(50, 3_000);
  }
  return steps;
}

/** A node is isolated until its resources have failed over, and something keeps it alive for as long as possible. */
function isolatedForLong(draft: Draft): Step[] {
  const { random, fenceBoundMs } = draft;
  const lost = node(draft);
  const steps = now(isolate(lost, draft));
  if (random.chance(0.7)) steps.push({ afterMs: 0, fault: { kind: 'reset-broken', node: lost, broken: true } });
  if (random.chance(0.5)) steps.push(...stallsBeforeLastPets(lost, draft));
  if (random.chance(0.2)) steps.push(...later(random.int(0, fenceBoundMs), deathsOfAgent(lost, draft)));
  if (random.chance(0.7)) steps.push({ afterMs: fenceBoundMs + random.int(0, 6_000), fault: { kind: 'heal' } });
  return steps;
}

/** One node is isolated, then another: the members of the last partition report different silences. */
function shiftingSplit(draft: Draft): Step[] {
  const first = node(draft);
  const shiftMs = aboutTheBoundMs(draft);
  const steps = [...now(isolate(first, draft)), { afterMs: shiftMs, fault: isolate(otherThan(first, draft), draft) }];
  if (draft.random.chance(0.5)) steps.push({ afterMs: shiftMs + aboutTheBoundMs(draft), fault: { kind: 'heal' } });
  return steps;
}

function badNetwork({ random }: Draft): Step[] {
  const skewMs = [0, random.chance(0.5) ? random.int(1, 400) : 0] as const;
  const options = { lossRate: random.chance(0.5) ? 0.05 : 0, skewMs, orderMs: [0.2, random.int(3, 150)] as const };
  return now({ kind: 'network', options });
}

/** The device votes for one node, then for another one, while the two cannot reach each other. */
function deviceChangesSides(draft: Draft): Step[] {
  const { random } = draft;
  const first = node(draft);
  const off: Fault = { kind: 'device-reach', node: first, works: false };
  const on: Fault = { kind: 'device-reach', node: first, works: true };
  return [
    ...now(isolate(first, draft)),
    { afterMs: random.int(0, 10_000), fault: off },
    { afterMs: random.int(1_000, 30_000), fault: random.chance(0.5) ? on : { kind: 'heal' } },
  ];
}

// ---- power and clocks ----

function powerCut(draft: Draft): Step[] {
  const { random, nodes } = draft;
  const chance = random.next();
  const hit = chance < 0.6 ? [node(draft)] : chance < 0.8 ? nodes.filter(() => random.chance(0.5)) : [...nodes];
  const off: Step = { afterMs: 0, fault: { kind: 'power-off', nodes: hit } };
  const [first, ...rest] = hit;
  if (first === undefined || random.chance(0.2)) return [off];
  const on = (atNodes: number[]): Step => ({
    afterMs: random.chance(0.5) ? random.int(100, 8_000) : aboutTheBoundMs(draft),
    fault: { kind: 'power-on', nodes: atNodes },
  });
  return rest.length === 0 ? [off, on([first])] : [off, on([first]), on(rest)];
}

/** A host is lost, and replaced by another with its node id before it is certain to have been reset. */
function replacedHost(draft: Draft): Step[] {
  const hit = draft.fragileNode;
  const afterMs = draft.random.int(0, draft.fenceBoundMs * 1.2);
  const steps = draft.random.chance(0.7) ? now(isolate(hit, draft)) : [];
  return [...steps, { afterMs, fault: { kind: 'replace', node: hit } }, { afterMs, fault: { kind: 'heal' } }];
}

function wallClocks(draft: Draft): Step[] {
  return draft.nodes.map((nodeId) => {
    const byMs = draft.random.int(-3_600_000, 3_600_000);
    return { afterMs: draft.random.int(0, 10_000), fault: { kind: 'wall-clock', node: nodeId, byMs } };
  });
}

// ---- agents and keeper threads ----

/** The new agent is stopped before it knows what the old one has left running. */
function endedSoonAfterStart(draft: Draft): Step[] {
  const { random } = draft;
  const nodeId = node(draft);
  const end: Fault = { kind: 'end-agent', node: nodeId, restartMs: random.int(100, 6_000) };
  return [
    ...now({ kind: 'kill-agent', node: nodeId, restartMs: 100 }),
    { afterMs: random.int(100, 1_100), fault: end },
  ];
}

function deathsOfAgent(nodeId: number, { random }: Draft): Step[] {
  const steps: Step[] = [];
  let afterMs = 0;
  for (let i = random.int(2, 8); i > 0; i--) {
    steps.push({ afterMs, fault: { kind: 'kill-agent', node: nodeId, restartMs: random.int(100, 1_500) } });
    afterMs += random.int(1_000, 3_000);
  }
  return steps;
}

/** The agent of an isolated node keeps dying. Each time, the kernel pets the watchdog once more. */
function agentDiesAgainAndAgain(draft: Draft): Step[] {
  const lost = node(draft);
  return [...now(isolate(lost, draft)), ...later(draft.random.int(500, 6_000), deathsOfAgent(lost, draft))];
}

/** While a node is isolated, all other agents restart and forget when they last granted it a lease. */
function otherAgentsRestart(draft: Draft): Step[] {
  const { random, fenceBoundMs } = draft;
  const lost = node(draft);
  const steps = now(isolate(lost, draft));
  const atMs = random.int(0, fenceBoundMs);
  for (const other of others(lost, draft)) {
    const afterMs = atMs + random.int(0, 3_000);
    steps.push({ afterMs, fault: { kind: 'kill-agent', node: other, restartMs: random.int(100, 1_500) } });
  }
  return steps;
}

function stoppedAgent(draft: Draft): Step[] {
  const nodeId = node(draft);
  const afterMs = draft.random.chance(0.5) ? draft.random.int(100, 3_000) : aboutTheBoundMs(draft);
  return [...now({ kind: 'stop-agent', node: nodeId }), { afterMs, fault: { kind: 'continue-agent', node: nodeId } }];
}

/**
 * The event loop of an agent stalls while its node is isolated. When it resumes, the agent first handles old
 * heartbeats, old echoes and an old quorum.
 */
function stalledWhileIsolated(draft: Draft): Step[] {
  const { random, fenceBoundMs } = draft;
  const lost = node(draft);
  const whileMs = random.int(fenceBoundMs / 8, fenceBoundMs * 0.8);
  const stall: Step = { afterMs: 0, fault: { kind: 'stall-agent', node: lost, whileMs } };
  const steps = [stall, { afterMs: random.int(100, 4_000), fault: isolate(lost, draft) }];
  if (random.chance(0.6)) steps.push(...stallsBeforeLastPets(lost, draft));
  return steps;
}

/**
 * The end of the lease and the limits of the watchdog, milliseconds, as core/fencing/budget.ts derives them. The lease
 * leaves room for three T_eff. Some runs assume that the agent has a bug, and aim at the times at which a node would
 * then live longest: the lease leaves room for one T_eff only, or the watchdog needs twice as long as the agent
 * expects.
 */
export function expectedBudget(fenceBoundMs: number, { expiries, kappa }: (typeof suspicions)[number]) {
  const effectiveMs = Math.floor(Math.min(6_000, fenceBoundMs / 6) / 1_000) * 1_000;
  const resetMs = effectiveMs * kappa;
  return {
    leaseMs: fenceBoundMs - expiries * effectiveMs - 2_000,
    resetMs,
    // The last pet before the stall may be one pet interval ago.
    longestStallMs: resetMs - petIntervalMs,
  };
}

export const suspicions = [
  { expiries: 3, kappa: 1 },
  { expiries: 1, kappa: 1 },
  { expiries: 3, kappa: 2 },
] as const;

/** Stalls the keeper just before the lease ends, for nearly as long as the watchdog allows. */
function stallsBeforeLastPets(lost: number, draft: Draft): Step[] {
  const { random } = draft;
  const { leaseMs, longestStallMs } = expectedBudget(draft.fenceBoundMs, random.pick(suspicions) ?? suspicions[0]);
  const atMs = Math.max(0, leaseMs - random.int(100, 2_500));
  const whileMs = random.chance(0.7) ? longestStallMs - random.int(10, 400) : random.int(100, longestStallMs);
  return [0, 600].map((afterMs) => ({
    afterMs: atMs + afterMs,
    fault: { kind: 'stall-keeper', node: lost, whileMs },
  }));
}

/**
 * A node lives as long as possible after the end of its lease: the keeper pets late, and then the agent dies, which
 * pets the watchdog once more.
 */
function lastPets(draft: Draft): Step[] {
  const { random } = draft;
  const { leaseMs, resetMs, longestStallMs } = expectedBudget(
    draft.fenceBoundMs,
    random.pick(suspicions) ?? suspicions[0],
  );
  const lost = node(draft);
  const whileMs = longestStallMs - random.int(10, 300);
  const stallMs = Math.max(0, leaseMs - random.int(0, 2_500));
  const killMs = stallMs + whileMs + resetMs + random.int(-1_500, 1_000);
  const kill: Fault = { kind: 'kill-agent', node: lost, restartMs: random.int(100, 2_000) };
  return [
    ...now(isolate(lost, draft), { kind: 'reset-broken', node: lost, broken: true }),
    { afterMs: stallMs, fault: { kind: 'stall-keeper', node: lost, whileMs } },
    { afterMs: killMs, fault: kill },
  ];
}

/** Sometimes the agent restarts meanwhile, and the next one finds the watchdog as the old one left it. */
function watchdogFails(draft: Draft): Step[] {
  const { random } = draft;
  const hit = node(draft);
  const steps = now(watchdogFailure(hit, draft));
  if (random.chance(0.5)) {
    const kill: Fault = { kind: 'kill-agent', node: hit, restartMs: random.int(100, 3_000) };
    steps.push({ afterMs: random.int(0, 3_000), fault: kill });
  }
  if (random.chance(0.7)) {
    steps.push({ afterMs: aboutTheBoundMs(draft), fault: { kind: 'watchdog-fails', node: hit, how: null } });
  }
  return steps;
}

function watchdogFailure(hit: number, { random }: Draft): Fault {
  const how = random.pick(['open', 'open', 'timeout', 'pets', 'release', 'release'] as const) ?? 'open';
  return { kind: 'watchdog-fails', node: hit, how };
}

function newBound(draft: Draft): Step[] {
  const fenceBoundMs = draft.random.chance(0.5) ? draft.fenceBoundMs : 2 * draft.fenceBoundMs;
  return now({ kind: 'bound', node: node(draft), fenceBoundMs, restartMs: draft.random.int(100, 2_000) });
}

// ---- corosync and its configuration ----

/** Messages that the stopped process had accepted are delivered when it continues, perhaps in another ring. */
function stoppedCorosync(draft: Draft): Step[] {
  const nodeId = node(draft);
  const afterMs = draft.random.chance(0.5) ? draft.random.int(500, 6_000) : aboutTheBoundMs(draft);
  return [
    ...now({ kind: 'stop-corosync', node: nodeId }),
    { afterMs, fault: { kind: 'continue-corosync', node: nodeId } },
  ];
}

function unsafeOption(draft: Draft): Step[] {
  const nodeId = node(draft);
  const on: Fault = { kind: 'quorum-options', node: nodeId, options: ['two_node'] };
  return [...now(on), { afterMs: draft.random.int(500, 8_000), fault: { ...on, options: [] } }];
}

/** corosync.conf gains or loses a node or its quorum device, or changes the votes of a node. */
function newConfiguration(draft: Draft): Step[] {
  const { random, nodes, conf } = draft;
  const hit = random.int(1, nodes.length + 2);
  const votes = { ...conf.votes };
  let { deviceVotes } = conf;
  if (draft.hasDevice && random.chance(0.2)) deviceVotes = deviceVotes === 0 ? 1 : 0;
  else if (random.chance(0.3)) votes[hit] = random.int(0, 2);
  else if (votes[hit] === undefined) votes[hit] = 1;
  else delete votes[hit];
  draft.conf = { votes, deviceVotes };
  return copied(draft, { kind: 'corosync-conf', ...draft.conf });
}

/** Sometimes a few nodes are missed when corosync.conf is copied, and get it later or never. */
function copied({ random, nodes }: Draft, change: Omit<Fault & { kind: 'corosync-conf' }, 'except'>): Step[] {
  const except = random.chance(0.5) ? [] : nodes.filter(() => random.chance(0.4));
  const steps = now({ ...change, except });
  const isCopiedLater = except.length > 0 && random.chance(0.7);
  return isCopiedLater ? [...steps, { afterMs: random.int(500, 40_000), fault: { ...change, except: [] } }] : steps;
}

// ---- disks ----

function slowDisk(draft: Draft): Step[] {
  const slow = { kind: 'disk-slow', node: node(draft), delayMs: draft.random.int(50, 3_000) } as const;
  return [...now(slow), { afterMs: draft.random.int(1_000, 20_000), fault: { ...slow, delayMs: 0 } }];
}

function fullDisk(draft: Draft): Step[] {
  const full = { kind: 'disk-full', node: node(draft), full: true } as const;
  return [...now(full), { afterMs: draft.random.int(1_000, 20_000), fault: { ...full, full: false } }];
}

// ---- resources, and commands during a fault ----

const resourceFaults: readonly ResourceFaultKind[] = [
  'fails',
  'fails',
  'half',
  'slow',
  'slow',
  'hangs',
  'lies',
  'no-storage',
  'one-node',
  'cannot-ask',
  'cannot-begin',
  'cannot-stop',
  'killed',
  'locked',
];
/** These faults affect every operation. */
const lasting: ReadonlySet<ResourceFaultKind> = new Set(['no-storage', 'one-node', 'cannot-ask', 'cannot-begin']);

function badResource(draft: Draft): Step[] {
  const { random } = draft;
  const how = random.pick(resourceFaults) ?? 'fails';
  const rate = how === 'hangs' ? 0.05 : lasting.has(how) ? 1 : (random.pick([0.1, 0.3, 1]) ?? 0.3);
  const bad = { kind: 'resource-behaves', sid: sid(draft), how, rate, seed: random.int(1, 1_000_000) } as const;
  const steps = now(bad);
  const well: Fault = { ...bad, how: 'well', rate: 0, seed: 0 };
  return random.chance(0.6) ? [...steps, { afterMs: random.int(500, 20_000), fault: well }] : steps;
}

/** One of the nodes that take part in a move is lost in the middle of it. */
function faultDuringMove(draft: Draft): Step[] {
  const { random } = draft;
  const target = node(draft);
  const kind = random.chance(0.7) ? 'migrate' : 'relocate';
  const moved = sid(draft);
  const command: Command = { type: 'resource-move', sid: moved, kind, nodeId: target };
  const ask: Fault = { kind: 'ask', node: node(draft), command };
  const hit = random.chance(0.3) ? target : otherThan(target, draft);
  const strike: Fault =
    random.pick<Fault>([
      { kind: 'power-off', nodes: [hit] },
      isolate(hit, draft),
      { kind: 'kill-agent', node: hit, restartMs: random.int(100, 3_000) },
      { kind: 'stop-corosync', node: hit },
      shutdown([hit], draft),
      { kind: 'resource-behaves', sid: moved, how: 'half', rate: 1, seed: random.int(1, 1_000_000) },
    ]) ?? ask;
  const atMs = random.int(50, 7_000);
  const steps = [...now(ask), { afterMs: atMs, fault: strike }];
  // The node comes back before or after it is declared fenced.
  const back: Fault = strike.kind === 'partition' ? { kind: 'heal' } : { kind: 'power-on', nodes: [hit] };
  const backMs = random.chance(0.6) ? random.int(100, 6_000) : aboutTheBoundMs(draft);
  return random.chance(0.8) ? [...steps, { afterMs: atMs + backMs, fault: back }] : steps;
}

/** The target of a move shuts down at that moment. */
function moveToLeavingNode(draft: Draft): Step[] {
  const { random } = draft;
  const target = node(draft);
  const moved = sid(draft);
  const move: Command = { type: 'resource-move', sid: moved, kind: 'migrate', nodeId: target };
  const steps: Step[] = now({ kind: 'ask', node: otherThan(target, draft), command: move });
  const slow: Fault = { kind: 'resource-behaves', sid: moved, how: 'slow', rate: 1, seed: random.int(1, 1_000_000) };
  if (random.chance(0.6)) steps.push({ afterMs: 0, fault: slow });
  return [...steps, { afterMs: random.int(50, 3_000), fault: shutdown([target], draft) }];
}

/**
 * The maintenance of a node ends, and resources migrate back to it. It runs nothing, so its watchdog is not armed yet.
 * Then a fault hits this node, or one that the resources come from, which may already have lost its agent.
 */
function faultDuringReturn(draft: Draft): Step[] {
  const { random } = draft;
  const target = node(draft);
  const asked = otherThan(target, draft);
  const maintain = (enabled: boolean): Fault => {
    return { kind: 'ask', node: asked, command: { type: 'node-maintenance', nodeId: target, enabled } };
  };
  // The node disarms when it has run nothing for 10 s.
  const backMs = random.int(11_000, 22_000);
  const hit = random.chance(0.5) ? target : otherThan(target, draft);
  const kill: Fault = { kind: 'kill-agent', node: hit, restartMs: random.int(1_000, 8_000) };
  // A migration continues without the agent that began it. It may be complete when the watchdog resets the node.
  const killForGood: Fault = { ...kill, restartMs: null };
  const strike: Fault =
    random.pick<Fault>([
      { kind: 'stall-agent', node: hit, whileMs: random.int(300, 5_000) },
      { kind: 'disk-hangs', node: hit, whileMs: random.int(300, 5_000) },
      { kind: 'power-off', nodes: [hit] },
      isolate(hit, draft),
      shutdown([hit], draft),
      kill,
      killForGood,
    ]) ?? kill;
  const steps = [...now(maintain(true)), { afterMs: backMs, fault: maintain(false) }];
  if (random.chance(0.3)) steps.push({ afterMs: backMs - 500, fault: watchdogFailure(target, draft) });
  const faultMs = backMs + random.int(-300, 4_000);
  if (random.chance(0.3)) steps.push({ afterMs: faultMs - random.int(0, 2_000), fault: kill });
  return [...steps, { afterMs: faultMs, fault: strike }];
}

/**
 * The source of a migration loses corosync, so it cannot report that the resource has left. It reboots, and is back
 * before the others have marked it as lost.
 */
function sourceRebootsAfterMove(draft: Draft): Step[] {
  const { random } = draft;
  const moved = sid(draft);
  const source = node(draft);
  const target = otherThan(source, draft);
  const move = (nodeId: number): Fault => {
    return { kind: 'ask', node: target, command: { type: 'resource-move', sid: moved, kind: 'migrate', nodeId } };
  };
  const moveMs = random.int(8_000, 12_000);
  const stopMs = moveMs + random.int(300, 4_000);
  const offMs = stopMs + random.int(3_000, 7_000);
  return [
    ...now(move(source)),
    { afterMs: moveMs, fault: move(target) },
    { afterMs: stopMs, fault: { kind: 'stop-corosync', node: source } },
    { afterMs: offMs, fault: { kind: 'power-off', nodes: [source] } },
    { afterMs: offMs + 100, fault: { kind: 'power-on', nodes: [source] } },
  ];
}

/** A node is lost while the cluster is disarmed, and the cluster is armed again before the node is back. */
function faultDuringDisarm(draft: Draft): Step[] {
  const { random } = draft;
  const mode = random.chance(0.6) ? 'freeze' : 'ignore';
  const hit = node(draft);
  const steps = now({ kind: 'ask', node: node(draft), command: { type: 'disarm', mode } });
  const lostMs = random.int(0, 9_000);
  if (random.chance(0.8)) steps.push({ afterMs: lostMs, fault: isolate(hit, draft) });
  if (random.chance(0.4)) {
    const kill: Fault = { kind: 'kill-agent', node: hit, restartMs: random.int(100, 4_000) };
    steps.push({ afterMs: random.int(0, 15_000), fault: kill });
  }
  const arm: Fault = { kind: 'ask', node: otherThan(hit, draft), command: { type: 'arm' } };
  // The other nodes need about three seconds to form a view without the lost one, and refuse requests until then.
  if (random.chance(0.8)) steps.push({ afterMs: lostMs + random.int(2_500, 12_000), fault: arm });
  if (random.chance(0.3)) steps.push({ afterMs: lostMs + aboutTheBoundMs(draft), fault: { kind: 'heal' } });
  return steps;
}

function faultDuringShutdown(draft: Draft): Step[] {
  const { random, nodes } = draft;
  const all = random.chance(0.2);
  const steps = now(shutdown(all ? nodes : [node(draft)], draft));
  const hit = node(draft);
  if (random.chance(0.4)) steps.push({ afterMs: random.int(0, 8_000), fault: isolate(hit, draft) });
  if (random.chance(0.2)) {
    const kill: Fault = { kind: 'kill-agent', node: hit, restartMs: random.int(100, 3_000) };
    steps.push({ afterMs: random.int(0, 8_000), fault: kill });
  }
  return steps;
}

function shutdown(nodes: readonly number[], { random }: Draft): Fault {
  const how = random.chance(0.6) ? 'reboot' : 'poweroff';
  return { kind: 'shutdown', nodes, how, offMs: random.chance(0.25) ? null : random.int(1_000, 20_000) };
}

function rollingReboot(draft: Draft): Step[] {
  const gapMs = draft.random.int(8_000, 25_000);
  return draft.nodes.map((nodeId, i) => ({ afterMs: i * gapMs, fault: shutdown([nodeId], draft) }));
}

/**
 * A user sets a resource to ignored, starts it manually on some node, and then has Holdfast manage it again. That node
 * may be isolated when its agent reports the resource.
 */
function startedByHand(draft: Draft): Step[] {
  const { random } = draft;
  const started = sid(draft);
  const on = node(draft);
  const asked = otherThan(on, draft);
  const ask = (command: Command): Fault => ({ kind: 'ask', node: asked, command });
  const set = (requested: 'started' | 'stopped' | 'ignored'): Fault =>
    ask({ type: 'resource-set', sid: started, changes: { requested }, unset: [] });
  const isRemoved = random.chance(0.3);
  const remove: Fault = ask({ type: 'resource-remove', sid: started, purge: false });
  const handMs = random.int(1_000, 6_000);
  const backMs = handMs + random.int(0, 3_000);
  const back = isRemoved ? ask(addition(started, draft)) : set(random.chance(0.7) ? 'started' : 'stopped');
  const steps: Step[] = [
    ...now(isRemoved ? remove : set('ignored')),
    { afterMs: handMs, fault: { kind: 'by-hand', node: on, sid: started } },
    { afterMs: backMs, fault: back },
  ];
  if (random.chance(0.5)) steps.push({ afterMs: random.int(0, backMs), fault: watchdogFailure(on, draft) });
  const lostMs = backMs + random.int(100, 8_000);
  if (random.chance(0.6)) steps.push({ afterMs: lostMs, fault: isolate(on, draft) });
  if (random.chance(0.3)) steps.push({ afterMs: lostMs + aboutTheBoundMs(draft), fault: { kind: 'heal' } });
  return steps;
}

/** A user manually starts a stopped resource, for a test, and later asks Holdfast to run it. */
function startedWhileStopped(draft: Draft): Step[] {
  const { random } = draft;
  const started = sid(draft);
  const on = node(draft);
  const asked = otherThan(on, draft);
  const set = (requested: 'started' | 'stopped' | 'disabled'): Fault => {
    return {
      kind: 'ask',
      node: asked,
      command: { type: 'resource-set', sid: started, changes: { requested }, unset: [] },
    };
  };
  const handMs = random.int(4_000, 10_000);
  const steps: Step[] = [
    ...now(set(random.chance(0.5) ? 'stopped' : 'disabled')),
    { afterMs: handMs, fault: { kind: 'by-hand', node: on, sid: started } },
  ];
  return [...steps, { afterMs: handMs + random.int(500, 90_000), fault: set('started') }];
}

/** All nodes lose power and are back soon. The storage of some resources comes up much later. */
function lateStorage(draft: Draft): Step[] {
  const { random, nodes, sids } = draft;
  const hit = sids.filter(() => random.chance(0.6));
  const behave = (how: ResourceFaultKind): Fault[] =>
    hit.map((each) => ({ kind: 'resource-behaves', sid: each, how, rate: 1, seed: random.int(1, 1_000_000) }));
  const backMs = random.int(5_000, 400_000);
  return [
    ...now({ kind: 'power-off', nodes: [...nodes] }, ...behave(random.chance(0.5) ? 'no-storage' : 'cannot-start')),
    { afterMs: random.int(100, 8_000), fault: { kind: 'power-on', nodes: [...nodes] } },
    ...behave('well').map((fault) => ({ afterMs: backMs, fault })),
  ];
}
