/**
 * Lasting outages, and faults that strike at a step of the protocol. Each pattern leaves the cluster alone for long
 * enough that the checker can hold it to its promises.
 */

import type { Command } from '../../core/state/cluster-state.js';
import { omittedSettings } from '../../core/state/settings.js';
import { protocolVersion } from '../../core/versions.js';
import { type Fault, type ProtocolStep, protocolSteps, type TimedFault } from '../faults.js';
import type { Random } from '../world/time.js';
import { failedValidation, haltedPowerCycle, lostAgain } from './episodes/fence-devices.js';
import { abandonedForce, droppedEntry, forcedQuorum, forcedWhileRunning } from './episodes/forced-quorum.js';
import { brokenLink, deafNode, lateReset, slowHandOver } from './episodes/leases.js';
import { drawEpisode, type Episode } from './episodes/scene.js';
import type { FuzzPlan } from './plan.js';
import { replicaFault } from './replica-faults.js';
import { rareWorkloadOutages, workloadOutages } from './workload-outages.js';

/** The settings of a resource that an outage adds. */
const settings = { agent: 'sim', parameters: {}, definition: '', requested: 'started', ...omittedSettings } as const;

/** The roles in one outage. With fewer than three nodes, one node plays several. */
interface Scene {
  readonly random: Random;
  readonly plan: FuzzPlan;
  readonly victim: number;
  /** The node that leads without the victim. */
  readonly leader: number;
  readonly bystander: number;
}

/** Times count from the beginning of the outage. */
type Pattern = (scene: Scene) => TimedFault[];

/** The features of a cluster. Absent: the seed decides. */
export interface Features {
  readonly hasPulseDisk?: boolean;
  readonly hasFenceDevices?: boolean;
  readonly hasSupplies?: boolean;
  readonly hasOlderAgents?: boolean;
  /** The option `isolated=keep`. */
  readonly keepsIsolated?: boolean;
  /** Corosync's default timeouts. */
  readonly hasDefaultTimes?: boolean;
}

export interface Outage {
  readonly draw: Pattern;
  /** The cluster in which it is most dangerous. A seed that begins with this outage gets that one. */
  readonly needs: Features;
  /** Changes that cluster in ways that are no features. */
  readonly prepare?: (plan: FuzzPlan) => FuzzPlan;
  /** That cluster has two nodes, and so nearly always a quorum device. */
  readonly isPair?: true;
  /** The operator vouches for what happens afterwards, so no other fault is added. */
  readonly isAlone?: true;
}

const withBmcs = { hasFenceDevices: true } as const;
/** Without a heartbeat disk, an isolated node is silent on every path, and so is powered off. */
const withBmcsOnly = { hasFenceDevices: true, hasPulseDisk: false } as const;
/** Only the lease and the watchdog decide when a lost node is dead. */
const withWatchdogsOnly = { hasFenceDevices: false, hasPulseDisk: false } as const;

export const outages: readonly Outage[] = [
  { draw: lostNode, needs: {} },
  { draw: lostNode, needs: withBmcsOnly },
  { draw: strikeAtStep, needs: {} },
  { draw: strikeAtStep, needs: { hasPulseDisk: true } },
  { draw: strikeAtStep, needs: withBmcs },
  { draw: switchReboot, needs: withBmcsOnly },
  { draw: looseCable, needs: { hasPulseDisk: true, keepsIsolated: false, hasDefaultTimes: true } },
  { draw: crashWhileIsolated, needs: { hasPulseDisk: true, keepsIsolated: true } },
  { draw: slowBmc, needs: withBmcsOnly },
  { draw: validation, needs: withBmcs },
  { draw: episode(failedValidation), needs: withBmcs },
  { draw: repair, needs: withBmcs },
  { draw: stalledPowerCycle, needs: withBmcsOnly },
  { draw: stalledPowerCycle, needs: withBmcsOnly },
  ...workloadOutages,
  { draw: frozenOwner, needs: { hasPulseDisk: true, hasFenceDevices: false } },
  { draw: frozenOwner, needs: { hasFenceDevices: false } },
  { draw: startedByHand, needs: {} },
  { draw: lostInMigration, needs: {} },
  { draw: frozenTarget, needs: {} },
  { draw: replacedHost, needs: {} },
  { draw: replicaFault('bug'), needs: {} },
  { draw: afterOneBound(replicaFault('lastingBug')), needs: {} },
  { draw: replicaFault('haltedLog'), needs: {} },
  { draw: replicaFault('slowDisk'), needs: {} },
  { draw: replicaFault('slowDisk'), needs: { hasPulseDisk: false } },
  { draw: replicaFault('swappedStore'), needs: { hasOlderAgents: false } },
  { draw: episode(forcedQuorum), needs: { hasOlderAgents: false }, isAlone: true },
  { draw: episode(forcedWhileRunning), needs: { hasOlderAgents: false }, isAlone: true },
  { draw: episode(abandonedForce), needs: { hasOlderAgents: false }, isAlone: true },
  { draw: episode(abandonedForce), needs: { hasOlderAgents: false, hasPulseDisk: false }, isAlone: true },
  { draw: episode(droppedEntry), needs: { hasOlderAgents: false }, isAlone: true },
  { draw: episode(haltedPowerCycle), needs: withBmcsOnly },
  { draw: episode(lostAgain), needs: { ...withBmcs, hasOlderAgents: false } },
  { draw: missedUpgrade, needs: { hasOlderAgents: true, hasFenceDevices: false, hasPulseDisk: false } },
  { draw: replicaFault('diverged'), needs: { hasOlderAgents: false } },
  { draw: episode(brokenLink), needs: { hasPulseDisk: false } },
  { draw: episode(lateReset), needs: withWatchdogsOnly },
  { draw: unfinishedFencing, needs: { hasPulseDisk: true, hasFenceDevices: false } },
  { draw: restartsAfterFencing, needs: withWatchdogsOnly, isPair: true },
  { draw: wakesAlone, needs: withWatchdogsOnly, isPair: true },
  { draw: resumesAlone, needs: {}, isPair: true },
  { draw: restartsAlone, needs: {}, isPair: true },
  { draw: lostInMigration, needs: { hasOlderAgents: true } },
  { draw: episode(slowHandOver), needs: { hasPulseDisk: true, keepsIsolated: false } },
  { draw: episode(deafNode), needs: { hasPulseDisk: true, keepsIsolated: false } },
];

/** Each of these replaces the outage of about one seed in 25. */
export const rareOutages: readonly Outage[] = [
  ...rareWorkloadOutages,
  { draw: stalledMove, needs: {} },
  { draw: cutWhileStalled, needs: { hasPulseDisk: false, hasFenceDevices: false } },
  { draw: isolatedBeforeStart, needs: { hasPulseDisk: true, keepsIsolated: true } },
  { draw: pausedNode, needs: { hasFenceDevices: false } },
  { draw: pausedNode, needs: { hasPulseDisk: true } },
];

/** Returns the outages that make sense in this cluster. */
export function outagesFor(plan: FuzzPlan): Outage[] {
  const hardware = ['hasPulseDisk', 'hasFenceDevices', 'hasSupplies'] as const;
  return outages.filter(
    ({ needs, isAlone }) => !isAlone && hardware.every((name) => needs[name] !== true || plan[name] === true),
  );
}

export function drawOutage({ draw }: Outage, plan: FuzzPlan, random: Random): TimedFault[] {
  const nodeIds = plan.nodes.map(({ nodeId }) => nodeId);
  // The first two nodes nearly always run something, and the first one leads.
  const victim = random.pick(random.chance(0.6) ? nodeIds.slice(0, 2) : nodeIds) ?? 1;
  const [leader = victim, ...rest] = nodeIds.filter((nodeId) => nodeId !== victim);
  return draw({ random, plan, victim, leader, bystander: random.pick(rest) ?? leader });
}

function episode(draw: Episode): Pattern {
  return ({ plan, random }) => drawEpisode(draw, plan, random);
}

/** A reset counts as needless only if the node has been sound for a whole bound, and a crash causes one within seconds. */
function afterOneBound(draw: Pattern): Pattern {
  return (scene) => draw(scene).map((timed) => ({ ...timed, atMs: timed.atMs + scene.plan.fenceBoundMs }));
}

function at(atMs: number, ...faults: readonly Fault[]): TimedFault[] {
  return faults.map((fault) => ({ atMs, fault }));
}

/** A message takes a few milliseconds and a write to disk up to 30, so most of what can go wrong does so early. */
function atStep(atMs: number, step: ProtocolStep, fault: Fault, random: Random): TimedFault {
  return { atMs, fault, trigger: { step, delayMs: random.int(0, random.pick([5, 20, 50]) ?? 50) } };
}

function cable(node: number, plugged: boolean): Fault {
  return { kind: 'cable', node, plugged };
}

function ask(node: number, command: Command): Fault {
  return { kind: 'ask', node, command };
}

function request(node: number, sid: string, requested: 'started' | 'stopped'): Fault {
  return ask(node, { type: 'resource-set', sid, changes: { requested }, unset: [] });
}

function loss({ random, victim }: Scene): Fault {
  return random.chance(0.5) ? cable(victim, false) : { kind: 'power-off', nodes: [victim] };
}

function lostNode(scene: Scene): TimedFault[] {
  const { random, victim: node } = scene;
  const rare: Fault[] = [
    { kind: 'corosync', node, runs: false },
    { kind: 'kill-agent', node, restartMs: null },
    { kind: 'disk-full', node, full: true },
    { kind: 'link', from: node, to: scene.leader, works: false },
  ];
  return at(0, (random.chance(0.3) ? random.pick(rare) : undefined) ?? loss(scene));
}

function isolatedBeforeStart({ random, victim: nodeId, leader }: Scene): TimedFault[] {
  return [
    atStep(0, 'assignment', cable(nodeId, false), random),
    ...at(0, ask(leader, { type: 'resource-add', sid: 'ct:296', nodeId, ...settings })),
  ];
}

function crashWhileIsolated({ random, plan, victim, leader }: Scene): TimedFault[] {
  // One that may not restart would make the node hand over all of them.
  const sids = ['ct:290', ...(random.chance(0.3) ? plan.sids : [])];
  return [
    ...at(0, ask(leader, { type: 'resource-add', sid: 'ct:290', nodeId: victim, ...settings })),
    ...at(5_000, cable(victim, false)),
    ...at(5_000 + random.int(0, plan.fenceBoundMs / 2), ...sids.map((sid): Fault => ({ kind: 'resource-dies', sid }))),
  ];
}

/** The ports of a switch start forwarding one after the other. */
function switchReboot({ random, plan }: Scene): TimedFault[] {
  const backMs = random.int(3_000, plan.fenceBoundMs / 2);
  const ports = plan.nodes.flatMap(({ nodeId }) =>
    at(backMs + (random.chance(0.5) ? 0 : random.int(0, 4_000)), cable(nodeId, true)),
  );
  return [...at(0, { kind: 'switch', works: false }), ...ports];
}

/**
 * The victim is back for the first moments of a view. Then its cable fails again, or the switch. It may return just as it
 * is released, while slow disks delay the commit of that.
 */
function looseCable({ random, plan, victim, leader }: Scene): TimedFault[] {
  const cutMs = 5_000;
  const steps = [
    ...at(0, ask(leader, { type: 'resource-add', sid: 'ct:289', nodeId: victim, ...settings })),
    ...at(cutMs, cable(victim, false)),
  ];
  if (random.chance(0.6)) {
    const aloneMs = cutMs + plan.fenceBoundMs / 4;
    const disks = (delayMs: number): Fault[] =>
      plan.nodes.map(({ nodeId: node }) => ({ kind: 'disk-slow', node, delayMs }));
    return [
      ...steps,
      ...at(aloneMs, ...disks(900)),
      atStep(aloneMs, 'node-released', cable(victim, true), random),
      atStep(aloneMs, 'start-view', { kind: 'switch', works: false }, random),
      ...at(cutMs + plan.fenceBoundMs, ...disks(0), { kind: 'switch', works: true }),
    ];
  }
  let atMs = cutMs;
  for (let i = random.int(1, 3); i > 0; i--) {
    atMs += random.int(plan.fenceBoundMs / 4, plan.fenceBoundMs);
    steps.push(...at(atMs, cable(victim, true)), atStep(atMs, 'start-view', cable(victim, false), random));
  }
  return steps;
}

/** A second fault strikes in the middle of the failover after the first one. */
function strikeAtStep(scene: Scene): TimedFault[] {
  const { random, plan, victim, leader, bystander } = scene;
  const node = random.pick([victim, leader, leader, bystander]) ?? leader;
  const strikes: readonly (readonly [strike: Fault, fix: Fault])[] = [
    [cable(node, false), cable(node, true)],
    [cable(victim, true), cable(victim, true)],
    [
      { kind: 'power-off', nodes: [node] },
      { kind: 'power-on', nodes: [node] },
    ],
    [
      { kind: 'kill-agent', node, restartMs: random.int(100, 2_000) },
      { kind: 'start-agent', node },
    ],
    [
      { kind: 'disk-full', node, full: true },
      { kind: 'disk-full', node, full: false },
    ],
    [
      { kind: 'switch', works: false },
      { kind: 'switch', works: true },
    ],
  ];
  const [strike, fix] = random.pick(strikes) ?? [];
  const isPossible = (step: ProtocolStep): boolean =>
    step === 'node-power' || step === 'power-command' ? plan.hasFenceDevices === true : true;
  const step = random.pick(protocolSteps.filter(isPossible)) ?? 'start-view';
  if (strike === undefined || fix === undefined) return [];
  const shutdown: Fault = { kind: 'shutdown', nodes: [victim], how: 'poweroff', offMs: plan.fenceBoundMs };
  const release = plan.hasPulseDisk ? cable(victim, false) : shutdown;
  return [
    atStep(0, step, strike, random),
    ...at(0, step === 'node-released' ? release : loss(scene)),
    ...(random.chance(0.7) ? at(random.int(5_000, 2 * plan.fenceBoundMs), fix) : []),
  ];
}

const frozenMs = 25_000;

/** The victim freezes as it is given a resource, before it arms its watchdog, so it outlives its fencing. */
function freezeUnarmed({ random, plan, victim: node, leader }: Scene): TimedFault[] {
  return [
    ...at(0, ...plan.sids.map((sid) => request(leader, sid, 'stopped'))),
    atStep(frozenMs, 'assignment', { kind: 'stop-agent', node }, random),
    { atMs: frozenMs, fault: { kind: 'stop-corosync', node }, trigger: { step: 'assignment', delayMs: 300 } },
    ...at(frozenMs, ask(leader, { type: 'resource-add', sid: 'ct:299', nodeId: node, ...settings })),
  ];
}

/** The fencing of a frozen node reaches only the leader's log. The node wakes before that is committed, and another agent has restarted. */
function unfinishedFencing(scene: Scene): TimedFault[] {
  const { random, plan, victim: node, bystander } = scene;
  const after = (delayMs: number, fault: Fault): TimedFault => ({
    atMs: frozenMs,
    fault,
    trigger: { step: 'node-fenced', delayMs },
  });
  const wakeMs = random.int(8_000, 15_000);
  return [
    ...freezeUnarmed(scene),
    after(0, cable(bystander, false)),
    after(wakeMs - 1_500, { kind: 'kill-agent', node: bystander, restartMs: 500 }),
    after(wakeMs, { kind: 'continue-agent', node }),
    after(wakeMs + random.int(3_000, 10_000), cable(bystander, true)),
    ...at(frozenMs + plan.fenceBoundMs + 35_000, { kind: 'continue-corosync', node }),
  ];
}

/** A frozen node wakes after its fencing, when the other one is lost and cannot tell it. The quorum device votes for it. */
function wakesAlone(scene: Scene): TimedFault[] {
  const { random, plan, victim: node, leader } = scene;
  const lostMs = frozenMs + 1.1 * plan.fenceBoundMs + 50_000;
  const wakeMs = lostMs + random.int(0, 15_000);
  return [
    ...freezeUnarmed(scene),
    ...at(lostMs, loss({ ...scene, victim: leader })),
    ...at(wakeMs, { kind: 'continue-corosync', node }),
    ...at(wakeMs + random.int(0, 2_000), { kind: 'continue-agent', node }),
  ];
}

/** A paused node resumes when the other one has continued with the quorum device's vote, and is lost. */
function resumesAlone(scene: Scene): TimedFault[] {
  const { random, victim: node, leader } = scene;
  const lostMs = random.int(5_000, 150_000);
  const resumedMs = lostMs + random.int(0, 15_000);
  return [
    ...at(0, { kind: 'pause', node }),
    ...at(lostMs, { kind: 'power-off', nodes: [leader] }),
    ...at(resumedMs, { kind: 'resume', node }),
    ...(random.chance(0.3) ? at(resumedMs + random.int(0, 3_000), { kind: 'kill-agent', node, restartMs: 200 }) : []),
  ];
}

/** The agent of the survivor is replaced, mostly while it waits out the timeouts of the quorum device. */
function restartsAlone(scene: Scene): TimedFault[] {
  const { random, plan, leader: node } = scene;
  const kind = random.chance(0.5) ? 'kill-agent' : 'end-agent';
  const restartedMs = random.int(0, plan.times === undefined ? 13_000 : 90_000);
  return [...at(0, loss(scene)), ...at(restartedMs, { kind, node, restartMs: random.int(100, 1_000) })];
}

/** The agent of a frozen node is replaced after its fencing. The new one has the quorum device's vote before it has a view. */
function restartsAfterFencing(scene: Scene): TimedFault[] {
  const { random, plan, victim: node } = scene;
  return [
    ...freezeUnarmed(scene),
    ...at(frozenMs + 1_000, { kind: 'continue-corosync', node }),
    ...at(frozenMs + 1.1 * plan.fenceBoundMs + 60_000, { kind: 'kill-agent', node, restartMs: random.int(100, 2_000) }),
  ];
}

/**
 * A frozen node wakes after its fencing, with a stale view. Another node cannot store the log, has forgotten what it could
 * not store, or is lost.
 */
function frozenOwner(scene: Scene): TimedFault[] {
  const { random, plan, victim: node, leader, bystander } = scene;
  const fullMs = frozenMs + random.int(plan.fenceBoundMs / 2, 1.5 * plan.fenceBoundMs);
  const deviceMs = plan.deviceVotes > 0 ? 50_000 : 0;
  const wakeMs = Math.max(fullMs, frozenMs + 1.1 * plan.fenceBoundMs + deviceMs) + random.int(2_000, 20_000);
  const restart: Fault = { kind: 'kill-agent', node: bystander, restartMs: 500 };
  return [
    ...freezeUnarmed(scene),
    ...(random.chance(0.5) ? at(0, { kind: 'unmanaged-guests', node, count: 1 }) : []),
    ...at(fullMs, { kind: 'disk-full', node: bystander, full: true }),
    ...(random.chance(0.6) ? at(wakeMs - 1_500, restart) : []),
    ...(random.chance(0.4) ? at(wakeMs, loss({ ...scene, victim: leader })) : []),
    ...at(wakeMs, { kind: 'continue-agent', node }),
    ...at(wakeMs + random.int(0, 10_000), { kind: 'continue-corosync', node }),
    ...at(wakeMs + random.int(5_000, 20_000), { kind: 'disk-full', node: bystander, full: false }),
  ];
}

/**
 * A user starts a stopped resource manually, and then asks Holdfast to run it. Its node may be unable to protect it,
 * and be lost.
 */
function startedByHand({ random, plan, victim: node, leader }: Scene): TimedFault[] {
  const sid = random.pick(plan.sids) ?? '';
  // A script does both at once, before the node has noticed the start.
  const askedMs = 20_000 + (random.chance(0.5) ? random.int(1, 20) : random.int(1_000, 6_000));
  const unprotected = [
    ...at(15_000, { kind: 'watchdog-fails', node, how: 'open' }),
    atStep(askedMs, 'assignment', cable(node, false), random),
  ];
  return [
    ...at(0, ...plan.sids.map((each) => request(leader, each, 'stopped'))),
    ...(random.chance(0.5) ? unprotected : []),
    ...at(20_000, { kind: 'by-hand', node, sid }),
    ...at(askedMs, request(leader, sid, 'started')),
  ];
}

/** A migration outlives the agent that began it, so a VM may arrive after its target was last probed. */
function lostInMigration({ random, plan, victim, leader }: Scene): TimedFault[] {
  const moves = plan.sids.map((sid) => ask(leader, { type: 'resource-move', sid, kind: 'migrate', nodeId: leader }));
  const node = random.chance(0.7) ? victim : leader;
  const fault: Fault =
    node === victim && random.chance(0.7) ? { kind: 'kill-agent', node, restartMs: null } : cable(node, false);
  return [...at(0, ...moves), ...at(random.int(100, 1_500), fault)];
}

/** Nothing commits while resources are stopped for a move, so the manager learns of all the stops in one round. */
function stalledMove({ random, plan, victim, leader }: Scene): TimedFault[] {
  return [victim, leader].flatMap((nodeId, i) => {
    const atMs = i * 40_000;
    return [
      ...at(atMs, ...plan.sids.map((sid) => ask(leader, { type: 'resource-move', sid, kind: 'relocate', nodeId }))),
      ...at(atMs + random.int(100, 600), { kind: 'switch', works: false }),
      ...at(atMs + random.int(4_000, 10_000), { kind: 'switch', works: true }),
    ];
  });
}

/** The last echoes wait in the queue of a stalled agent, and are old when it reads them. */
function cutWhileStalled({ random, plan, victim: node }: Scene): TimedFault[] {
  const whileMs = random.int(plan.fenceBoundMs / 4, plan.fenceBoundMs / 2);
  return [...at(0, { kind: 'stall-agent', node, whileMs }), ...at(random.int(1_000, 3_000), cable(node, false))];
}

/** The agent of an idle node freezes as VMs are sent there. libvirt would accept them, and no watchdog is armed. */
function frozenTarget({ random, plan, victim: node, leader }: Scene): TimedFault[] {
  const movesTo = (nodeId: number): Fault[] =>
    plan.sids.map((sid) => ask(leader, { type: 'resource-move', sid, kind: 'migrate', nodeId }));
  const idleMs = 35_000;
  return [
    ...at(0, ...movesTo(leader)),
    ...at(idleMs, ...movesTo(node)),
    ...at(idleMs + random.int(0, 100), { kind: 'stop-agent', node }),
  ];
}

/**
 * The victim is a VM that is paused, mostly until its resources run elsewhere. It may have run nothing until a moment
 * before, and may resume with no network, or with a link to a follower only.
 */
function pausedNode({ random, plan, victim: node, leader, bystander }: Scene): TimedFault[] {
  const takeoverMs = 1.1 * plan.fenceBoundMs + (plan.deviceVotes > 0 ? 50_000 : 0);
  const isIdle = random.chance(0.3);
  const pausedMs = isIdle ? random.int(2_000, 40_000) : 0;
  const resumedMs = pausedMs + (random.chance(0.75) ? takeoverMs + random.int(0, 40_000) : random.int(100, takeoverMs));
  const idle = [
    ...at(0, ...plan.sids.map((sid) => request(leader, sid, 'stopped'))),
    ...at(pausedMs, ask(leader, { type: 'resource-add', sid: 'ct:295', nodeId: node, ...settings })),
  ];
  const toFollower: Fault = { kind: 'link', from: node, to: bystander, works: true };
  const cuts = random.pick([[], [], [cable(node, false)], [cable(node, false), toFollower]]) ?? [];
  return [
    ...(isIdle ? idle : []),
    ...at(pausedMs + (isIdle ? random.int(0, 100) : 0), { kind: 'pause', node }),
    ...at(resumedMs, ...cuts, { kind: 'resume', node }),
  ];
}

/** Another host takes the node id of the victim, which may still run resources. */
function replacedHost({ victim }: Scene): TimedFault[] {
  return at(0, { kind: 'replace', node: victim });
}

function slowBmc({ random, victim }: Scene): TimedFault[] {
  const how = random.pick(['slow', 'very-slow'] as const) ?? 'slow';
  return [...at(0, { kind: 'bmc', node: victim, how }), ...at(20_000, cable(victim, false))];
}

function validation({ random, victim: node, leader }: Scene): TimedFault[] {
  const how = random.pick(['works', 'slow', 'very-slow', 'very-slow', 'shared-nic'] as const) ?? 'works';
  const maintenance = (enabled: boolean): Fault => ask(leader, { type: 'node-maintenance', nodeId: node, enabled });
  return [
    ...at(0, { kind: 'bmc', node, how }, maintenance(true)),
    ...at(30_000, { kind: 'test-bmc', node }),
    ...at(200_000, maintenance(false)),
  ];
}

/** The victim dies with its power supply. An operator puts it into maintenance, and later plugs it in. */
function repair({ random, victim: node, leader }: Scene): TimedFault[] {
  const maintenanceMs = random.int(20_000, 150_000);
  return [
    ...at(0, { kind: 'bmc', node, how: 'silent' }, { kind: 'power-off', nodes: [node] }),
    ...at(maintenanceMs, ask(leader, { type: 'node-maintenance', nodeId: node, enabled: true })),
    ...at(maintenanceMs + random.int(10_000, 60_000), { kind: 'bmc', node, how: 'works' }),
  ];
}

/** The others stop committing while the victim is being powered off. Much later, an operator may shut the victim down. */
function stalledPowerCycle({ random, victim, bystander: node }: Scene): TimedFault[] {
  const strike: Fault = random.chance(0.5) ? cable(node, false) : { kind: 'disk-full', node, full: true };
  const laterMs = random.int(300_000, 400_000);
  return [
    ...at(0, cable(victim, false)),
    atStep(0, 'power-command', strike, random),
    atStep(0, 'power-command', cable(victim, true), random),
    ...at(laterMs, { kind: 'power-off', nodes: [victim] }),
  ];
}

/** An older node is off while the others are upgraded and may finish the upgrade. With the lowest id, it then wants to lead. */
function missedUpgrade({ random, plan }: Scene): TimedFault[] {
  const victim = plan.nodes.find(({ protocol }) => protocol !== undefined)?.nodeId ?? 1;
  const others = plan.nodes.filter(({ nodeId }) => nodeId !== victim);
  const leader = others[0]?.nodeId ?? victim;
  const usedMs = 10_000 * others.length + 1.3 * plan.fenceBoundMs;
  return [
    ...at(1_000, { kind: 'power-off', nodes: [victim] }),
    ...others.flatMap(({ nodeId: node }, i) => at(10_000 * (i + 1), { kind: 'upgrade', node })),
    ...(random.chance(0.8)
      ? at(usedMs + 1_000, ask(leader, { type: 'cluster-version', version: protocolVersion }))
      : []),
    ...at(usedMs + random.int(2_000, 10_000), { kind: 'power-on', nodes: [victim] }),
    // This only prolongs the fault.
    ...at(usedMs + 70_000, { kind: 'start-agent', node: victim }),
  ];
}
