/**
 * Powers nodes back on that fence devices may have powered off (§2.7). This needs no commit, because the missing node may be the
 * vote without which nothing commits. It cannot cause a split brain: it begins a new boot, in which nothing runs.
 *
 * The leader does it as soon as the log says so. If the cluster has been unable to commit for a while, every node does it, by its
 * own copy of the log. That copy may be stale, so each run ends by itself.
 */

import { acceptedTail, entriesAfter } from '../../log/log.js';
import { isInquorate } from '../../log/membership.js';
import { powerLimitMs } from '../../manager/fence-devices.js';
import { sometimes } from '../../marks.js';
import { notice } from '../../protocol/effects.js';
import { isShutDown, tookPart } from '../../state/cluster-shutdown.js';
import type { NodeRecord } from '../../state/cluster-state.js';
import { deviceTimeoutMs, hasDevice } from '../../state/electorate.js';
import {
  controlsSameHost,
  devicesOf,
  type FenceDevice,
  isHypervisor,
  levelsOf,
  type PowerCycle,
  provingLevels,
} from '../../state/fence-devices.js';
import type { Turn } from '../local-node.js';
import { awaitsDeviceView } from '../progress.js';
import { describe, failuresOf, linkOutageMs, retryPauseMs, send } from './calls.js';
import { noteFailures, noteSuccess } from './checks.js';
import type { Failure, PowerOn, PowerOnRun } from './memory.js';
import { absentOther, presentBootId } from './presence.js';

/** After this time without progress, nodes no longer wait for the leader. */
const stalledMs = 30_000;
/** A new view commits within this time. Until then, a power cycle that arrived with it is left to its leader. */
const catchUpMs = 2_000;
/** A BMC may carry out a power-off long after its call has ended. So a node counts as on only if it still is after this time. */
export const lateMs = 60_000;
const recheckMs = 15_000;
/** The leader knows whether the node is still wanted, so it can wait for a power supply or a device to come back. */
const patientMs = 86_400_000;
/** A stalled node cannot know that, and a validation cannot distinguish its own maintenance from a repair. */
const briefMs = 900_000;
/** Failures are logged for this many passes. */
const loggedPasses = 3;

/** Called after every event, on every node. */
export function continuePowerOns(turn: Turn): void {
  const { node, cluster, nowMs } = turn;
  const { power, replica } = cluster;
  const isStalled = cluster.progress.stalledMs >= stalledMs;
  const known = knownCycles(turn, isStalled);
  for (const nodeId of power.powerOns.keys()) if (!known.has(nodeId)) power.powerOns.delete(nodeId);
  for (const [nodeId, cycle] of known) {
    const record = node.log.committed.nodes[nodeId];
    if (record === undefined || (isStalled && nodeId === cluster.selfId)) continue;
    const powerOn = powerOnOf(turn, nodeId, cycle);
    const { phase } = cycle;
    const isOverdue = isStalled && cluster.progress.stalledMs >= stalledMs + viewWaitMs(turn, cycle);
    const duty = isOverdue ? 'stalled' : replica.leadership !== null && phase !== 'off' ? 'leader' : null;
    if (duty === null || isPostponed(turn)) {
      powerOn.run = null;
      continue;
    }
    powerOn.isUndone ||= phase === 'off';
    if (powerOn.run?.duty !== duty || powerOn.run.phase !== phase) {
      powerOn.run = {
        ...{ duty, phase, sinceMs: nowMs, round: null, result: null },
        ...{ level: 0, passMs: nowMs, hasPassFailed: false, failedPasses: 0, hasWorked: false },
      };
    }
    if (powerOn.run.result === null) continueRun(turn, record, powerOn, powerOn.run);
  }
}

/**
 * True while the cluster is shut down: the node may have come back, and been powered off on purpose. A cluster that starts by
 * itself may need its vote, once this node's own reboot shows that the power is back.
 */
function isPostponed({ node: { log, options }, cluster }: Turn): boolean {
  const { committed } = log;
  if (!isShutDown(committed)) return false;
  return committed.shutdown?.autoStart !== true || tookPart(committed, cluster.selfId, options.bootId);
}

/**
 * Returns how long to wait for a view that needs a quorum device. A node that returns before it may take the device's vote from
 * the survivor, and a validation fails unless a view has seen its node off.
 */
function viewWaitMs({ node, cluster }: Turn, { testedLevel }: PowerCycle): number {
  const { electorate, times } = cluster;
  const needsView = testedLevel === null ? awaitsDeviceView(cluster) : hasDevice(electorate);
  const isViewComing = needsView && !isInquorate(node.membership);
  return isViewComing ? 2 * times.budget.rideThroughMs + deviceTimeoutMs(electorate) : 0;
}

/** Returns the power cycles by node id. A stalled node may have stored entries without learning that they were committed. */
function knownCycles({ node: { log }, cluster, nowMs }: Turn, isStalled: boolean): Map<number, PowerCycle> {
  const { view, leadership, enteredMs } = cluster.replica;
  const isInNewView = view?.epoch === log.record.enteredEpoch || leadership?.phase === 'starting';
  const isCatchingUp = isInNewView && nowMs - enteredMs < catchUpMs;
  const cycles = new Map<number, PowerCycle>();
  for (const { nodeId, power } of Object.values(log.committed.nodes))
    if (power !== undefined) cycles.set(nodeId, power);
  for (const { command } of isStalled ? acceptedTail(log) : []) {
    if (command.type !== 'node-power') continue;
    const { nodeId, bootId, phase, testedLevel } = command;
    if (phase === 'done') cycles.delete(nodeId);
    else if (!isCatchingUp || cluster.power.powerOns.has(nodeId)) cycles.set(nodeId, { bootId, phase, testedLevel });
  }
  return cycles;
}

function powerOnOf({ node, cluster }: Turn, nodeId: number, cycle: PowerCycle): PowerOn {
  const { bootId, testedLevel } = cycle;
  const known = cluster.power.powerOns.get(nodeId);
  if (known?.cycle.bootId === bootId && known.cycle.testedLevel === testedLevel) return known;
  const devices =
    testedLevel === null
      ? provingLevels(node.log.committed, nodeId, bootId).flat()
      : devicesOf(node.log.committed, nodeId).filter(({ level }) => level === testedLevel);
  const powerOn = { cycle, devices, run: null, isUndone: false, hasCutPower: false, isBackOn: false };
  cluster.power.powerOns.set(nodeId, powerOn);
  return powerOn;
}

/**
 * Returns the devices that may have powered the node off, with their current credentials. Any other device may belong
 * to another host. The highest level comes first, because an outlet has to be on before the BMC behind it can answer.
 */
function levelsToUse({ node }: Turn, nodeId: number, { devices }: PowerOn): FenceDevice[][] {
  const wasUsable = (device: FenceDevice): boolean => devices.some((old) => controlsSameHost(old, device));
  return levelsOf(node.log.committed, nodeId)
    .map((level) => level.filter(wasUsable))
    .filter((level) => level.length > 0)
    .reverse();
}

/** Such a BMC reports a saved VM as off, and resumes it when told to power it on. */
function hasVirtualBmc({ vmUuid }: NodeRecord, { devices }: PowerOn): boolean {
  return vmUuid !== undefined && devices.some(({ agent }) => !isHypervisor(agent));
}

/** Such a VM is powered on only once after a power-off, because its new boot may be saved at any time. */
function isSpent(record: NodeRecord, powerOn: PowerOn): boolean {
  return powerOn.hasCutPower && powerOn.isBackOn && hasVirtualBmc(record, powerOn);
}

/** Returns why the node must not be powered on, as a clause; null if it may be. */
function whyLeftAlone(turn: Turn, record: NodeRecord, powerOn: PowerOn, run: PowerOnRun): string | null {
  const { log } = turn.node;
  if (record.state === 'gone') return 'it was removed from the cluster';
  // Maintenance is a precondition of a validation.
  if (powerOn.cycle.testedLevel !== null) return null;
  const isStillAway = turn.nowMs - run.sinceMs >= lateMs && !isBack(turn, record.nodeId, powerOn.cycle);
  if (isSpent(record, powerOn) ? isStillAway : hasVirtualBmc(record, powerOn) && !powerOn.hasCutPower)
    return 'it is a VM that may have been saved, and its BMC would resume it';
  const isRequested = entriesAfter(log.record, log.record.commitIndex).some(
    ({ command }) => command.type === 'node-maintenance' && command.nodeId === record.nodeId && command.enabled,
  );
  return record.maintenance || isRequested ? 'it is in maintenance' : null;
}

function continueRun(turn: Turn, record: NodeRecord, powerOn: PowerOn, run: PowerOnRun): void {
  const { nowMs, effects } = turn;
  const { nodeId, name } = record;
  const levels = levelsToUse(turn, nodeId, powerOn);
  const why =
    whyLeftAlone(turn, record, powerOn, run) ?? (levels.length === 0 ? 'it has no validated fence device' : null);
  if (why !== null) {
    run.result = 'left-alone';
    notice(
      effects,
      'node',
      'warn',
      `${name} will not be powered on, because ${why}: if it is off, power it on manually`,
      {
        nodeId,
      },
    );
    return;
  }
  // There is no point in waiting for one more call to devices that do not work.
  if (!run.hasWorked && nowMs - run.sinceMs >= lateMs && isBack(turn, nodeId, powerOn.cycle)) {
    run.result = 'on';
    return;
  }
  if (run.round !== null) {
    // A suspended node is not off, so there is nothing to undo.
    const failures = failuresOf(run.round, 'on', nowMs)?.filter(({ power }) => power !== 'suspended');
    if (failures === undefined) return;
    report(turn, record, run, failures);
    run.round = null;
    run.hasPassFailed ||= failures.length > 0;
    run.hasWorked ||= failures.length === 0;
    run.level++;
    powerOn.isBackOn ||= run.level === levels.length && !run.hasPassFailed;
  }
  const devices = levels[run.level];
  // The run keeps its length, because the node must get no resources while a late power-off may still land.
  const isSkipped = isSpent(record, powerOn) && nowMs >= run.passMs;
  if (devices === undefined || isSkipped) endPass(turn, record, powerOn.cycle, run);
  else if (nowMs >= run.passMs) {
    if (run.duty === 'stalled' && nowMs === run.sinceMs) {
      sometimes('powered-on-without-quorum');
      notice(effects, 'node', 'warn', `${name} is being powered on, because this node sees no working quorum`, {
        nodeId,
      });
    }
    run.round = send(turn, 'on', devices, powerLimitMs);
  }
}

function report(
  { cluster, nowMs, effects }: Turn,
  { nodeId, name }: NodeRecord,
  run: PowerOnRun,
  failures: Failure[],
): void {
  const asked = run.round?.calls.map(({ device }) => device) ?? [];
  noteSuccess(
    cluster,
    asked.filter((device) => !failures.some((failure) => failure.device === device)),
    nowMs,
  );
  // Until then, a BMC that shares the host's NIC is expected to fail.
  if (run.round !== null && run.round.sentMs - run.sinceMs >= lateMs + linkOutageMs)
    noteFailures(cluster, failures, nowMs);
  for (const failure of run.failedPasses < loggedPasses ? failures : []) {
    const text = `${name} could not be powered on: the fence device ${describe(failure)}`;
    notice(effects, 'node', 'warn', text, { nodeId });
  }
}

/** Devices that are being validated may have powered off another node instead, so all have to be present then. */
function isBack(turn: Turn, nodeId: number, { testedLevel }: PowerCycle): boolean {
  return presentBootId(turn, nodeId) !== null && (testedLevel === null || absentOther(turn, nodeId) === undefined);
}

function endPass(turn: Turn, { nodeId, name }: NodeRecord, cycle: PowerCycle, run: PowerOnRun): void {
  const { nowMs, effects } = turn;
  const isOn = isBack(turn, nodeId, cycle) || !run.hasPassFailed;
  const giveUpMs = run.duty === 'leader' && cycle.testedLevel === null ? patientMs : briefMs;
  if (isOn && run.passMs - run.sinceMs >= lateMs) run.result = 'on';
  else if (!isOn && nowMs - run.sinceMs >= giveUpMs) {
    run.result = 'failed';
    const text = `${name} may still be off, because its fence devices cannot power it on: power it on manually`;
    notice(effects, 'node', 'error', text, { nodeId });
  }
  if (!isOn) run.failedPasses++;
  const nextMs = nowMs + (isOn ? recheckMs : retryPauseMs(run.failedPasses));
  // The pass that can end the run is not delayed.
  run.passMs = isOn ? Math.min(nextMs, Math.max(nowMs, run.sinceMs + lateMs)) : nextMs;
  run.level = 0;
  run.hasPassFailed = false;
}
