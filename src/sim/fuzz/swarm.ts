/**
 * Swarm testing: each seed draws its own mix of features, versions, options and timings, and then faults that fit them. A
 * feature that is always on hides the bugs that need its absence, and the reverse.
 */

import type { Command } from '../../core/state/cluster-state.js';
import type { ClusterOptions } from '../../core/state/settings.js';
import { oldestVersion, protocolVersion } from '../../core/versions.js';
import type { TimedFault } from '../faults.js';
import { Random } from '../world/time.js';
import { withAdministration } from './administration.js';
import { withConstants } from './constants.js';
import { withDrbd } from './drbd-faults.js';
import { withEpisodes, withWatcher } from './episodes/episodes.js';
import { withFenceDevices } from './fence-device-faults.js';
import { withHealthFaults } from './health-faults.js';
import { withHeartbeatDisk } from './heartbeat-disk-faults.js';
import type { Features, Outage } from './outages.js';
import { drawOutage, outages, outagesFor, rareOutages } from './outages.js';
import { bootstrapMs, type FuzzPlan, newPlan, startedMs } from './plan.js';
import { withReplicaFaults } from './replica-faults.js';
import { withRollingReboot } from './rolling-reboot.js';
import { withTrials } from './trials/draw.js';
import { withBackups, withMigrationBlockers, withUnfitNodes } from './unfit-nodes.js';
import { withUnmanagedGuests } from './unmanaged-guests.js';
import { withUnstoredDefinition } from './unstored-definitions.js';
import { withVmNodes } from './vm-nodes.js';
import { type Workload, withWorkloads } from './workloads.js';

/** What every seed has, whatever it draws. */
export interface FuzzMix {
  readonly nodes?: number;
  readonly hasPulseDisk?: boolean;
  readonly hasFenceDevices?: boolean;
  /** VMs can lose their storage and their networks. */
  readonly hasSupplies?: boolean;
  /** The cluster has two nodes and a witness. */
  readonly hasWitness?: boolean;
  /** One resource is on DRBD. */
  readonly hasDrbd?: boolean;
  readonly workload?: Workload;
}

/** Keeps these draws independent of those of the plan and of the world. */
const swarmSalt = 19 * 2 ** 32;
const lateSalt = 101 * 2 ** 32;
const rareSalt = 97 * 2 ** 32;

export function swarmPlan(seed: number, mix: FuzzMix = {}): FuzzPlan {
  const random = new Random(seed + swarmSalt);
  const listed = random.chance(0.5) ? random.pick(outages) : undefined;
  const rare = new Random(seed + rareSalt);
  const outage = rareOutages.find(() => rare.chance(0.04)) ?? listed;
  const drawn: Required<Features> = {
    hasPulseDisk: random.chance(0.4),
    hasFenceDevices: random.chance(0.35),
    hasSupplies: random.chance(0.2),
    hasOlderAgents: random.chance(0.1) && mix.workload === undefined,
    keepsIsolated: random.chance(0.3),
    hasDefaultTimes: random.chance(0.35),
    ...outage?.needs,
  };
  const hardware = {
    hasPulseDisk: mix.hasPulseDisk === true || drawn.hasPulseDisk,
    hasFenceDevices: mix.hasFenceDevices === true || drawn.hasFenceDevices,
    hasSupplies: mix.hasSupplies === true || drawn.hasSupplies,
  };
  // A short bound packs more faults into a storm, and leaves no time for a fence device.
  const hasDefaultBound = random.chance(drawn.hasDefaultTimes || outage !== undefined ? 0.8 : 0.1);
  const nodes = mix.hasWitness ? 3 : (mix.nodes ?? (outage?.isPair ? 2 : undefined));
  let plan: FuzzPlan = { ...newPlan(seed, nodes, hasDefaultBound ? 60_000 : undefined), ...hardware };
  if (plan.nodes.length === 3 && (random.chance(0.15) || mix.hasWitness)) plan = withWitness(plan, random);
  if (hasDefaultBound) plan = withLateWatchdog(plan);
  if (drawn.hasOlderAgents) plan = withOlderAgents(plan, random);
  if (drawn.hasDefaultTimes) plan = { ...plan, times: realTimes(plan, random) };
  plan = withOptions(outage?.prepare?.(plan) ?? plan, drawn, random);
  plan = outage === undefined ? withStorm(plan, random) : withOutages(plan, outage, random);
  if (hasDefaultBound && !drawn.hasOlderAgents && random.chance(0.25)) plan = withBoundChanges(plan, random);
  if (outage?.isAlone !== true) plan = withDrbd(withReplicaFaults(withVmNodes(plan)), mix.hasDrbd);
  if (outage?.isAlone !== true)
    plan = withUnmanagedGuests(
      withBackups(withMigrationBlockers(withUnfitNodes(withAdministration(withEpisodes(plan))))),
    );
  if (outage?.isAlone !== true && !drawn.hasOlderAgents) plan = withUnstoredDefinition(plan);
  plan = withTrials(afterBoot(withConstants(withWatcher(withWorkloads(plan, mix.workload)))));
  return outage?.isAlone === true || drawn.hasOlderAgents ? plan : withRollingReboot(plan);
}

/** One node's watchdog resets it seconds after it has expired, as its validation has measured. */
function withLateWatchdog(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + lateSalt);
  if (!random.chance(0.1)) return plan;
  const [late, timing] = [
    random.pick(plan.nodes),
    { kappa: random.int(11, 22) / 8, minTimeoutS: random.pick([3, 6]) ?? 6 },
  ];
  return { ...plan, nodes: plan.nodes.map((node) => (node === late ? { ...node, ...timing } : node)) };
}

/** Corosync's defaults, and servers that may need a while to boot. */
function realTimes({ nodes }: FuzzPlan, random: Random): NonNullable<FuzzPlan['times']> {
  const tokenMs = 3_000 + 650 * Math.max(0, nodes.length - 2);
  const bootMs = random.chance(0.5) ? ([500, 1_500] as const) : ([10_000, 40_000] as const);
  return { tokenMs, consensusMs: 1.2 * tokenMs, deviceTimeoutMs: 10_000, deviceSyncTimeoutMs: 30_000, bootMs };
}

/** A small host without a watchdog, and perhaps with a slow disk. It may have been given the lowest id. */
function withWitness(plan: FuzzPlan, random: Random): FuzzPlan {
  const witnessId = random.pick([3, 3, 3, 1, 2]);
  const witness = { isWitness: true, hasNoWatchdog: true, saveMs: [1, random.pick([30, 300]) ?? 30] } as const;
  return { ...plan, nodes: plan.nodes.map((node) => (node.nodeId === witnessId ? { ...node, ...witness } : node)) };
}

/** A cluster in the middle of an upgrade. */
function withOlderAgents(plan: FuzzPlan, random: Random): FuzzPlan {
  const protocol = random.int(oldestVersion, protocolVersion - 1);
  return { ...plan, nodes: plan.nodes.map((node) => (random.chance(0.7) ? { ...node, protocol } : node)) };
}

function withOptions(plan: FuzzPlan, { keepsIsolated, hasOlderAgents }: Features, random: Random): FuzzPlan {
  const changes: Partial<ClusterOptions> = {
    ...(plan.hasPulseDisk && keepsIsolated && { isolated: 'keep' }),
    ...(plan.hasFenceDevices && random.chance(0.2) && { fenceSilenceS: random.int(5, 20) }),
    ...(random.chance(0.05) && { retryErrors: false }),
  };
  const network = random.chance(0.03) ? { ...plan.network, blocksPulses: true } : plan.network;
  const commands: Command[] = Object.keys(changes).length === 0 ? [] : [{ type: 'options-set', changes }];
  // A cluster that begins with fence devices is not new, and would wait an hour before it raises its version.
  if (plan.hasFenceDevices && !hasOlderAgents) commands.unshift({ type: 'cluster-version', version: protocolVersion });
  const asked = commands.map(
    (command): TimedFault => ({ atMs: bootstrapMs, fault: { kind: 'ask', node: 1, command } }),
  );
  if (plan.hasFenceDevices && !hasOlderAgents && random.chance(0.25)) {
    const command = { type: 'options-set', changes: { fenceSilenceS: random.pick([2.5, 3]) ?? 3 } } as const;
    asked.push({ atMs: bootstrapMs + 1_000, fault: { kind: 'ask', node: 1, command } });
  }
  return { ...plan, network, faults: [...asked, ...plan.faults] };
}

/** An operator changes the option `fence-bound` amid the faults. */
function withBoundChanges(plan: FuzzPlan, random: Random): FuzzPlan {
  const ask = (atMs: number, command: Command): TimedFault => ({
    atMs,
    fault: { kind: 'ask', node: random.pick(plan.nodes)?.nodeId ?? 1, command },
  });
  const changes = Array.from({ length: random.int(1, 4) }, (_, i) => {
    const fenceBoundS = random.pick([12, 14, 14, 20, 36, 60]) ?? 60;
    const atMs = i === 0 ? bootstrapMs : random.int(bootstrapMs, plan.faultsEndMs);
    return ask(atMs, { type: 'options-set', changes: { fenceBoundS } });
  });
  return {
    ...plan,
    nodes: plan.nodes.map((node) => ({ ...node, followsBoundOption: true })),
    faults: [...plan.faults, ...changes].sort((a, b) => a.atMs - b.atMs),
  };
}

/** Many faults that pile up, of every feature that the cluster has. */
function withStorm(plan: FuzzPlan, random: Random): FuzzPlan {
  // The health faults come first, because they may drop the other faults.
  let storm = plan.hasSupplies ? withHealthFaults(plan) : plan;
  if (plan.hasPulseDisk) storm = withHeartbeatDisk(storm);
  if (plan.hasFenceDevices) storm = withFenceDevices(storm);
  const outage = random.chance(0.3) ? later(random.int(bootstrapMs, storm.faultsEndMs), anyOutage(storm, random)) : [];
  const faults = [...storm.faults, ...outage].filter(({ atMs }) => atMs < storm.faultsEndMs);
  // Storms differ so much that they count as several sources.
  return {
    ...storm,
    sources: [`storm ${plan.seed % 8}`, ...(storm.sources ?? [])],
    faults: faults.sort((a, b) => a.atMs - b.atMs),
  };
}

/** One or two outages in a cluster that is otherwise left alone, until the failover has to be over. */
function withOutages(plan: FuzzPlan, first: Outage, random: Random): FuzzPlan {
  const faults = plan.faults.filter(({ atMs, fault }) => atMs === bootstrapMs && fault.kind === 'ask');
  const lastMs = (): number => Math.max(startedMs, ...faults.map(({ atMs }) => atMs));
  faults.push(...later(lastMs() + random.int(0, 5_000), drawOutage(first, plan, random)));
  if (random.chance(0.2) && first.isAlone !== true)
    faults.push(...later(lastMs() + random.int(0, 60_000), anyOutage(plan, random)));
  const { tokenMs = 0, consensusMs = 0, deviceTimeoutMs = 0, deviceSyncTimeoutMs = 0 } = plan.times ?? {};
  const deviceMs = plan.deviceVotes > 0 ? deviceTimeoutMs + deviceSyncTimeoutMs : 0;
  const faultsEndMs = lastMs() + tokenMs + consensusMs + plan.fenceBoundMs + 2 * deviceMs + 35_000;
  const sources = [`outage ${[...outages, ...rareOutages].indexOf(first)}`];
  return { ...plan, sources, spares: [], faults: faults.sort((a, b) => a.atMs - b.atMs), faultsEndMs };
}

function anyOutage(plan: FuzzPlan, random: Random): TimedFault[] {
  const outage = random.pick(outagesFor(plan));
  return outage === undefined ? [] : drawOutage(outage, plan, random);
}

/** The schedule begins when the slowest node has booted. */
function afterBoot(plan: FuzzPlan): FuzzPlan {
  const byMs = plan.times?.bootMs[1] ?? 0;
  return { ...plan, faults: later(byMs, plan.faults), faultsEndMs: plan.faultsEndMs + byMs };
}

function later(byMs: number, faults: readonly TimedFault[]): TimedFault[] {
  return faults.map((timed) => ({ ...timed, atMs: timed.atMs + byMs }));
}
