/**
 * The plan of a random run: the cluster, and the schedule of all faults and commands. It follows from the seed alone.
 */

import type { TimedFault } from '../faults.js';
import type { DrbdOptions } from '../world/drbd.js';
import type { CorosyncTimes } from '../world/network/corosync.js';
import type { NetworkOptions, SimNodeOptions } from '../world/options.js';
import type { ResourceBehaviour } from '../world/resources.js';
import { Random, type Range } from '../world/time.js';
import { type Draft, randomCommand, sidsOf, startingCommands } from './commands.js';
import { devicePatterns, type FaultPattern, faultPatterns } from './patterns.js';
import type { Trials } from './trials/draw.js';

/** Plain data, so that a plan can be shrunk. */
export interface FuzzPlan {
  readonly seed: number;
  /** The outages and episodes from which it was drawn. They have no effect, but a search spreads its runs over them. */
  readonly sources?: readonly string[];
  readonly nodes: readonly SimNodeOptions[];
  /** Ids of nodes that join the cluster only when a new corosync.conf lists them. */
  readonly spares: readonly number[];
  readonly fenceBoundMs: number;
  /** Votes of the quorum device; 0: there is none. */
  readonly deviceVotes: number;
  /** The nodes share a heartbeat disk, see heartbeat-disk-faults.ts. */
  readonly hasPulseDisk?: boolean;
  /** The nodes have fence devices, see fence-device-faults.ts. */
  readonly hasFenceDevices?: boolean;
  /** The nodes are VMs, and those devices are their hypervisors, see vm-nodes.ts. */
  readonly hasHypervisors?: boolean;
  /** VMs need storage and a network, see health-faults.ts. */
  readonly hasSupplies?: boolean;
  /** One resource is on DRBD, see drbd-faults.ts. */
  readonly drbd?: DrbdOptions;
  /** Absent: the short times that a `World` has by default. */
  readonly times?: CorosyncTimes & { readonly bootMs: Range };
  readonly network: Partial<NetworkOptions>;
  /** Duration of a live migration. */
  readonly migrateMs: Range;
  /** Absent: resources stop within two seconds, and are monitored at once. */
  readonly behaviour?: Partial<Pick<ResourceBehaviour, 'stopMs' | 'monitorMs'>>;
  readonly sids: readonly string[];
  /** In chronological order. */
  readonly faults: readonly TimedFault[];
  /** Everything is repaired at this time. */
  readonly faultsEndMs: number;
  /** They follow when the cluster has settled. */
  readonly trials?: Trials;
}

/** The nodes have formed a cluster by this time. */
export const bootstrapMs = 4_000;
/** The resources are running by then. */
export const startedMs = bootstrapMs + 16_000;
const bounds = [15_000, 15_000, 15_000, 20_000, 36_000, 60_000] as const;
/** With a quorum device the lease has to outlast the device's timeouts as well. */
const deviceBounds = [20_000, 25_000, 60_000] as const;

/**
 * Returns a plain cluster under random faults. swarm.ts builds on it.
 * @param nodes the number of nodes, 1 to 9; if absent, the seed decides, mostly for 3
 * @param boundMs the fence bound; if absent, the seed decides, mostly for a short one
 */
export function newPlan(seed: number, nodes?: number, boundMs?: number): FuzzPlan {
  const random = new Random(seed + planSalt);
  // Drawn even if `nodes` is given. Otherwise all later draws would change, and a run would get a different plan when
  // it is repeated with the number of nodes that it had.
  const drawn = random.pick([3, 3, 3, 3, 3, 3, 3, 2, 4, 5]) ?? 3;
  const isLarge = new Random(seed + largeSalt).chance(0.04);
  const count = nodes ?? (isLarge ? 6 + (seed % 2) : drawn);
  const hasDevice = random.chance(count === 2 ? 0.9 : 0.05);
  // If the device has one vote less than all nodes together, it forms a quorum with any single node. This is what the
  // algorithm lms does.
  const isLastManStanding = hasDevice && random.chance(0.2);
  const drawnMs = (hasDevice ? random.pick(deviceBounds) : random.pick(bounds)) ?? 15_000;
  // A large cluster skips heartbeats only if its leases are long (core/node/quiet.ts).
  const fenceBoundMs = boundMs ?? (isLarge && count > 5 && !hasDevice ? 60_000 : drawnMs);
  const hosts = Array.from({ length: count }, (_, i) => newNode(i + 1, count, random));
  const nodeVotes = hosts.reduce((sum, { votes = 1 }) => sum + votes, 0);
  const deviceVotes = hasDevice ? (isLastManStanding ? Math.max(1, nodeVotes - 1) : 1) : 0;
  const draft: Draft = {
    random,
    nodes: hosts.map(({ nodeId }) => nodeId),
    fenceBoundMs,
    sids: sidsOf(random),
    fragileNode: random.int(1, count),
    hasDevice,
    conf: { votes: Object.fromEntries(hosts.map(({ nodeId, votes = 1 }) => [nodeId, votes])), deviceVotes },
  };
  const faults: TimedFault[] = startingCommands(draft).map((fault) => ({ atMs: bootstrapMs, fault }));
  const possible = [...faultPatterns, ...(hasDevice ? devicePatterns : [])];
  const faultsEndMs = addFaults(draft, possible, bootstrapMs + random.int(0, 8_000), faults);
  faults.sort((a, b) => a.atMs - b.atMs);
  return {
    seed,
    nodes: hosts,
    spares: sparesIn(faults, count),
    fenceBoundMs,
    deviceVotes,
    network: random.chance(0.3) ? { skewMs: [0, random.int(1, 200)], orderMs: [0.2, random.int(3, 80)] } : {},
    migrateMs: random.chance(0.4) ? [20, 400] : [2_000, 6_000],
    sids: draft.sids,
    faults: faults.filter(({ atMs }) => atMs < faultsEndMs),
    faultsEndMs,
  };
}

/** Adds those of the faults that come before the repair. */
export function withFaults(plan: FuzzPlan, added: readonly TimedFault[]): FuzzPlan {
  const faults = [...plan.faults, ...added.filter(({ atMs }) => atMs < plan.faultsEndMs)];
  return { ...plan, faults: faults.sort((a, b) => a.atMs - b.atMs) };
}

/** Keeps the plan of a seed from drawing the same numbers as the world of that seed. */
const planSalt = 7 * 2 ** 32;
const largeSalt = 71 * 2 ** 32;

function newNode(nodeId: number, count: number, random: Random): SimNodeOptions {
  const kappa = random.chance(0.5) ? 2 : 1;
  const votes = count > 3 && nodeId === 1 && random.chance(0.3) ? 0 : 1;
  // Mostly the fastest and the slowest clocks that are allowed.
  const clockPpm = random.chance(0.6) ? (random.pick([-500, 500]) ?? 0) : random.int(-500, 500);
  return { nodeId, name: `node${nodeId}`, kappa, votes, clockPpm, nowayout: random.chance(0.15) };
}

function sparesIn(faults: readonly TimedFault[], count: number): number[] {
  const listed = faults.flatMap(({ fault }) => (fault.kind === 'corosync-conf' ? Object.keys(fault.votes) : []));
  return [...new Set(listed)]
    .map(Number)
    .filter((nodeId) => nodeId > count)
    .sort();
}

/**
 * In half of the runs, a few fault patterns run to completion, with time for a failover afterwards. In the others, many
 * patterns pile up, and the repair may hit them at any moment.
 */
function addFaults(draft: Draft, possible: readonly FaultPattern[], fromMs: number, faults: TimedFault[]): number {
  const { random, fenceBoundMs } = draft;
  const isCalm = random.chance(0.5);
  const count = isCalm ? random.int(1, 3) : random.chance(0.1) ? random.int(10, 25) : random.int(2, 9);
  // A run has only a few kinds of patterns, so that the same ones collide repeatedly.
  const kinds = possible.filter(() => random.chance(0.35));
  const hasUsers = random.chance(0.7);
  let atMs = fromMs;
  for (let i = 0; i < count; i++) {
    const kind = pickWeighted(kinds.length > 0 ? kinds : possible, random);
    for (const { afterMs, fault } of kind.draw(draft)) faults.push({ atMs: atMs + afterMs, fault });
    if (hasUsers && random.chance(0.6)) faults.push({ atMs: atMs + random.int(0, 3_000), fault: randomCommand(draft) });
    atMs += random.chance(0.2) ? random.int(fenceBoundMs / 2, fenceBoundMs * 1.5) : random.int(10, 4_000);
  }
  const lastMs = Math.max(atMs, ...faults.map((fault) => fault.atMs));
  return isCalm ? lastMs + random.int(0, fenceBoundMs * 1.5) : atMs + random.int(0, 2_000);
}

function pickWeighted<T extends { readonly weight: number }>(list: readonly T[], random: Random): T {
  let rest = random.next() * list.reduce((sum, { weight }) => sum + weight, 0);
  for (const one of list) {
    rest -= one.weight;
    if (rest < 0) return one;
  }
  const [first] = list;
  if (first === undefined) throw new RangeError('the list to choose from is empty');
  return first;
}
