/** Puts one resource on DRBD, and adds the faults that make a replica stale. */

import type { Fault, TimedFault } from '../faults.js';
import type { DrbdFault, DrbdOptions } from '../world/drbd.js';
import { Random } from '../world/time.js';
import { bootstrapMs, type FuzzPlan, startedMs, withFaults } from './plan.js';

/** Keeps these draws independent of all others. */
const drbdSalt = 137 * 2 ** 32;

/** The faults of a pattern, each with the longest delay after the one before. `one` may or may not be the primary. */
type Pattern = (
  one: number,
  other: number,
  all: readonly number[],
) => readonly (readonly [delayMs: number, fault: Fault])[];

const drbd = (node: number, what: DrbdFault): Fault => ({ kind: 'drbd', node, what });
const off = (...nodes: number[]): Fault => ({ kind: 'power-off', nodes });
const on = (...nodes: number[]): Fault => ({ kind: 'power-on', nodes });

/** The primary is lost while its peer lacks writes. Only the log knows that after the first, and only DRBD after the second. */
const staleSurvivors: readonly Pattern[] = [
  (one) => [
    [0, drbd(one, 'cut')],
    [25_000, off(one)],
    [150_000, on(one)],
    [30_000, drbd(one, 'heal')],
  ],
  (one, other) => [
    [0, drbd(other, 'disk-fails')],
    [300, off(one, other)],
    [5_000, on(other)],
    [180_000, on(one)],
  ],
];

/** The primary loses both networks, so its handler cannot record that the standby falls behind. */
const isolatedPrimary: Pattern = (one) => [
  [0, { kind: 'cable', node: one, plugged: false }],
  [1_000, drbd(one, 'cut')],
  [150_000, { kind: 'cable', node: one, plugged: true }],
];

/**
 * The standby misses the entry that makes it stale, and is the only node left. An operator forces its quorum. It must not
 * reboot meanwhile, or DRBD itself would distrust its disk.
 */
const forcedStandby: Pattern = (_one, other, all) => [
  [0, drbd(other, 'cut')],
  [0, { kind: 'corosync', node: other, runs: false }],
  [36_000, off(...all.filter((node) => node !== other))],
  [1_000, { kind: 'corosync', node: other, runs: true }],
  [30_000, { kind: 'force-quorum', node: other }],
  [30_000, on(...all)],
];

/** The primary is the only node left, and an operator forces its quorum before its lease expires. */
const forcedPrimary: Pattern = (one, _other, all) => [
  [0, off(...all.filter((node) => node !== one))],
  [24_000, { kind: 'force-quorum', node: one }],
  [90_000, on(...all)],
];

/** The primary stays away, and an operator gives up the writes that only it has. */
function acceptedStandby(sid: string): Pattern {
  const accept = (node: number): Fault => {
    const body = { node: `node${node}`, confirmed: true };
    return { kind: 'request', node, path: '/v1/resources/{sid}/accept-replica', name: sid, body };
  };
  return (one, other) => [
    [0, drbd(one, 'cut')],
    [25_000, off(one)],
    [10_000, { kind: 'confirm-off', node: one, by: other }],
    [30_000, accept(other)],
    [20_000, on(one)],
  ];
}

const patterns: readonly Pattern[] = [
  ...staleSurvivors,
  (one, other) => [
    [0, drbd(other, 'down')],
    [1_500, off(one)],
    [5_000, drbd(other, 'up')],
    [120_000, on(one)],
  ],
  (one) => Array.from({ length: 6 }, (_, at) => [15_000, drbd(one, at % 2 === 0 ? 'cut' : 'heal')]),
  (one) => [
    [0, drbd(one, 'cut')],
    [12_000, { kind: 'kill-agent', node: one, restartMs: 500 }],
    [40_000, drbd(one, 'heal')],
  ],
  (one) => [
    [0, drbd(one, 'disk-fails')],
    [30_000, drbd(one, 'up')],
  ],
];

/** @param isWanted otherwise the seed decides */
export function withDrbd(plan: FuzzPlan, isWanted = false): FuzzPlan {
  const random = new Random(plan.seed + drbdSalt);
  const hosts = plan.nodes.flatMap(({ nodeId, isWitness }) => (isWitness ? [] : nodeId));
  const first = random.pick(hosts);
  const second = random.pick(hosts.filter((each) => each !== first));
  if (!(random.chance(0.15) || isWanted) || first === undefined || second === undefined) return plan;
  // The container is the base of a stack, like a resource of type `drbd`.
  const sid = plan.sids.includes('ct:201') && random.chance(0.5) ? 'ct:201' : 'vm:101';
  const nodeIds = [first, second] as const;
  const drbd = { sid, nodeIds, sharesNetwork: random.chance(0.5) };
  if (random.chance(0.5)) return withStaleSurvivor({ ...plan, drbd }, drbd, random);
  // Nobody can start it by hand on a secondary, and nothing can bring back the data of a discarded host.
  const isPossible = ({ fault }: TimedFault): boolean =>
    !(fault.kind === 'by-hand' && fault.sid === sid) && !(fault.kind === 'replace' && nodeIds.includes(fault.node));
  const added = Array.from({ length: random.int(0, 3) }, (): TimedFault[] => {
    let atMs = random.int(bootstrapMs, (bootstrapMs + plan.faultsEndMs) / 2);
    const steps = random.pick(patterns)?.(...(random.chance(0.5) ? nodeIds : ([second, first] as const)), hosts) ?? [];
    return steps.map(([delayMs, fault]) => {
      atMs += random.int(0, delayMs);
      return { atMs, fault };
    });
  });
  const sources = [...(plan.sources ?? []), 'drbd'];
  return withFaults({ ...plan, sources, drbd, faults: plan.faults.filter(isPossible) }, added.flat());
}

/** Amid other faults, a stale replica is hardly ever the only one left for as long as a failover takes. */
function withStaleSurvivor(
  plan: FuzzPlan,
  { sid, nodeIds: [primary, standby] }: DrbdOptions,
  random: Random,
): FuzzPlan {
  const setUp = plan.faults.flatMap(({ atMs, fault }): TimedFault[] => {
    if (atMs !== bootstrapMs || fault.kind !== 'ask') return [];
    const { command } = fault;
    // A standby that runs something is reset when it loses quorum, and then DRBD itself distrusts its disk.
    const isAddition = command.type === 'resource-add';
    return [{ atMs, fault: isAddition ? { ...fault, command: { ...command, nodeId: primary } } : fault }];
  });
  let atMs = startedMs + random.int(0, 10_000);
  const all = plan.nodes.map(({ nodeId }) => nodeId);
  const choices = [...staleSurvivors, isolatedPrimary, forcedStandby, acceptedStandby(sid), forcedPrimary];
  const chosen = random.int(0, choices.length - 1);
  const added = (choices[chosen]?.(primary, standby, all) ?? []).map(([delayMs, fault]) => {
    atMs += random.int(delayMs / 2, delayMs);
    return { atMs, fault };
  });
  // The outage or the storm of the plan is gone.
  return {
    ...plan,
    sources: [`stale survivor ${chosen}`],
    spares: [],
    faults: [...setUp, ...added],
    faultsEndMs: atMs + 10_000,
  };
}
