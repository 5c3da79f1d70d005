/**
 * Drives the power cycles in the log (§2.7). The log names the node and the phase, so a new leader continues where the last one
 * stopped. A cycle either fences a lost node (fencing.ts) or validates devices (validation.ts). Both end with power-on.ts.
 */

import { isSettledLeader } from '../../log/replica.js';
import { propose } from '../../log/replication.js';
import type { PowerCycle } from '../../state/fence-devices.js';
import type { Turn } from '../local-node.js';
import { continueFencing } from './fencing.js';
import type { PowerJob } from './memory.js';
import { continuePowerOns } from './power-on.js';
import { continueValidation } from './validation.js';

/** A phase that was proposed is in the log by then, or was refused. */
const commitMs = 5_000;

/** Called after every event. */
export function continuePowerCycles(turn: Turn): void {
  const { node, cluster, nowMs, effects } = turn;
  const { power, replica } = cluster;
  const { fenceDevices, nodes } = node.log.committed;
  const { commitIndex } = node.log.record;
  const isUnused = fenceDevices === undefined && power.powerOns.size === 0;
  if (isUnused && (power.idleIndex === commitIndex || Object.values(nodes).every((each) => each.power === undefined))) {
    power.idleIndex = commitIndex;
    if (power.jobs.size > 0) power.jobs.clear();
    return;
  }
  continuePowerOns(turn);
  if (replica.leadership === null) power.jobs.clear();
  // While a commit is pending, its result is not known yet.
  if (!isSettledLeader(replica)) return;
  const epoch = replica.leadership?.epoch ?? 0;
  const isFirstProbe = power.epoch !== epoch;
  // A leader that was paused keeps its jobs, but another one may have sent a power-off in the views that it has missed.
  if (epoch > power.epoch + 1) for (const job of power.jobs.values()) job.isInherited = true;
  power.epoch = epoch;
  for (const nodeId of power.jobs.keys()) if (nodes[nodeId]?.power === undefined) power.jobs.delete(nodeId);
  const cycles = Object.values(nodes).flatMap((record) =>
    record.power === undefined ? [] : [{ record, job: jobOf(turn, record.nodeId, record.power, isFirstProbe) }],
  );
  for (const { record, job } of cycles) {
    if (job.proposedMs !== null && nowMs - job.proposedMs < commitMs) continue;
    const commands = (job.cycle.testedLevel === null ? continueFencing : continueValidation)(turn, record, job);
    if (commands.length === 0) continue;
    const proposals = commands.map((command) => ({ command, origin: null }));
    if (propose(replica, proposals, turn, effects)) job.proposedMs = nowMs;
    // Whatever comes next depends on these.
    return;
  }
}

/** Each phase of a cycle is a new job. */
function jobOf({ cluster, nowMs }: Turn, nodeId: number, cycle: PowerCycle, isFirstProbe: boolean): PowerJob {
  const known = cluster.power.jobs.get(nodeId);
  if (known?.cycle.bootId === cycle.bootId && known.cycle.phase === cycle.phase) return known;
  const isInherited = isFirstProbe || (known?.cycle.bootId === cycle.bootId && known.isInherited);
  const job = { cycle, sinceMs: nowMs, isInherited, proposedMs: null, precheck: null, attempts: [], tried: 0 };
  cluster.power.jobs.set(nodeId, job);
  return job;
}
