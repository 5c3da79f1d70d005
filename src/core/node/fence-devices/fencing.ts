/**
 * Fences a lost node (§2.7): the leader powers it off, level by level, until all devices of one level confirm that it is off. Only
 * then is it declared fenced. power-on.ts brings it back.
 */

import { type Presence, powerFencingLimitMs, presenceOf } from '../../manager/fence-devices.js';
import { sometimes } from '../../marks.js';
import { notice } from '../../protocol/effects.js';
import { type Command, holdersOf, type NodeRecord, selfFences } from '../../state/cluster-state.js';
import { hasDevice } from '../../state/electorate.js';
import { isHypervisor, provingLevels } from '../../state/fence-devices.js';
import { list } from '../../text.js';
import type { Turn } from '../local-node.js';
import { managerInput } from '../manager-turn.js';
import { describe, retryPauseMs } from './calls.js';
import { noteFailures } from './checks.js';
import { enterPhase, judge } from './commands.js';
import type { PowerJob, PowerOff } from './memory.js';
import { beginPowerOff, continuePowerOff } from './power-off.js';
import { lateMs } from './power-on.js';
import { presentBootId, vanishMs } from './presence.js';

/** If a level has not answered by then, the next one is tried as well. The first may still succeed sooner. */
const escalateMs = 15_000;
/** Only a power-off ends the wait for a suspended node, so it follows soon after its hypervisor has stopped refusing. */
const suspendedRetryMs = 15_000;

/** Returns the resulting commands for the log. */
export function continueFencing(turn: Turn, record: NodeRecord, job: PowerJob): Command[] {
  if (job.cycle.phase !== 'off') return awaitPowerOn(turn, record, job);
  for (const attempt of job.attempts) follow(turn, record, attempt);
  const confirmed = job.attempts.find(({ result }) => result === 'off');
  const commands = confirmed === undefined ? tryLevels(turn, record, job) : awaitSilence(turn, record, job, confirmed);
  for (const { result, failures } of job.attempts) {
    if (commands.length > 0 || result === 'failed') noteFailures(turn.cluster, failures, turn.nowMs);
  }
  return commands;
}

function follow(turn: Turn, { nodeId, name }: NodeRecord, attempt: PowerOff): void {
  const [hadFailed, hadCutPower] = [attempt.firstFailed !== null, attempt.hasCutPower];
  continuePowerOff(turn, attempt);
  const powerOn = turn.cluster.power.powerOns.get(nodeId);
  if (powerOn !== undefined) powerOn.hasCutPower ||= attempt.hasCutPower;
  if (powerOn !== undefined && attempt.hasCutPower && !hadCutPower) powerOn.isBackOn = false;
  for (const failure of hadFailed ? [] : attempt.failures) {
    // A hypervisor's refusal is final, and the failover may be waiting for it. A BMC may still be at work.
    if (isHypervisor(failure.device.agent)) noteFailures(turn.cluster, [failure], turn.nowMs);
    const text = `${name} could not be powered off: the fence device ${describe(failure)}`;
    notice(turn.effects, 'node', 'warn', text, { nodeId });
  }
}

/**
 * Returns what the members hear from the boot being fenced, and the time limit for a power-off; null if none may be
 * sent.
 */
function assess(
  { node, cluster, nowMs }: Turn,
  record: NodeRecord,
  { cycle }: PowerJob,
): { readonly presence: Presence; readonly limitMs: number | null } {
  if (record.bootId !== cycle.bootId) return { presence: 'settled', limitMs: null };
  const input = managerInput(node, cluster, nowMs);
  const isHolder = holdersOf(node.log.committed).has(record.nodeId);
  return { presence: presenceOf(record, isHolder, input), limitMs: powerFencingLimitMs(record, input) };
}

function tryLevels(turn: Turn, record: NodeRecord, job: PowerJob): Command[] {
  const { node, cluster, nowMs, effects } = turn;
  const { nodeId, bootId, name } = record;
  const { attempts, tried } = job;
  const last = attempts.at(-1);
  const waitedMs = last === undefined ? 0 : nowMs - (last.firstFailed?.atMs ?? last.beganMs + escalateMs);
  if (waitedMs < 0) return [];
  const { presence, limitMs } = assess(turn, record, job);
  // The node may be off anyway, or go off later, because of a command from this leader or a former one.
  const undo = [enterPhase(nodeId, job.cycle, 'undo')];
  if (presence === 'settled') return attempts.every(isFailing) ? undo : [];
  if (limitMs === null) return attempts.every(({ result }) => result === 'failed') ? undo : [];
  // A validation may power this node off in a moment, leaving no node to power the other one on.
  if (presence === 'heard' || node.log.committed.nodes[cluster.selfId]?.power?.testedLevel != null) return [];
  // It may be booting now. The reboot or the takeover time proves the old boot dead, unless no watchdog guarded that.
  if (cluster.power.powerOns.get(nodeId)?.isUndone && selfFences(record)) return [];
  const levels = provingLevels(node.log.committed, nodeId, bootId);
  // With a quorum device, the command may coincide with the node's own reset, which reads as `off`. That is not a
  // device failure.
  const hasMetReset = tried === 1 && hasDevice(cluster.electorate) && last?.firstFailed?.cameBackOn === true;
  const pauseMs = tried > 0 && tried % levels.length === 0 && !hasMetReset ? retryPauseMs(tried / levels.length) : 0;
  if (waitedMs < (record.isSuspended ? Math.min(pauseMs, suspendedRetryMs) : pauseMs)) return [];
  const devices = levels[tried % levels.length] ?? [];
  const earlier = attempts.find((attempt) => attempt.devices[0]?.level === devices[0]?.level);
  if (earlier !== undefined && !isFailing(earlier)) return [];
  const names = `its fence device${devices.length === 1 ? '' : 's'} ${list(devices.map(({ id }) => id))}`;
  notice(effects, 'node', 'warn', `${name} is being powered off by ${names}`, { nodeId });
  sometimes('power-off-begun');
  job.tried++;
  job.attempts = [...attempts.filter((attempt) => attempt !== earlier), beginPowerOff(turn, devices, limitMs)];
  return [];
}

function isFailing({ failures }: PowerOff): boolean {
  return failures.length > 0;
}

/** The devices confirm that the node is off. If it was heard just before, it still has to be silent for a while. */
function awaitSilence(turn: Turn, record: NodeRecord, job: PowerJob, attempt: PowerOff): Command[] {
  const { devices, answeredMs, firstFailed } = attempt;
  const { nodeId, name } = record;
  const { bootId } = job.cycle;
  // Another power-off may still land, even after the node is back. So may this one if it failed: a reset reads as `off` too.
  const mayLand = job.tried > 1 || job.isInherited || firstFailed !== null;
  const powerOn = enterPhase(nodeId, job.cycle, mayLand ? 'undo' : 'on');
  const { presence } = assess(turn, record, job);
  if (presence === 'silent') return [{ type: 'node-fenced', nodeId, bootId, proof: 'device' }, powerOn];
  const isBack = presentBootId(turn, nodeId) === bootId;
  if (turn.nowMs - answeredMs < vanishMs) return presence === 'heard' || isBack ? [] : [powerOn];
  if (!isBack) return [powerOn];
  return [...judge(devices, null, `${name} kept running after the devices had reported it off`), powerOn];
}

function awaitPowerOn(turn: Turn, { nodeId }: NodeRecord, { cycle, sinceMs }: PowerJob): Command[] {
  const bootId = presentBootId(turn, nodeId);
  const run = turn.cluster.power.powerOns.get(nodeId)?.run;
  const hasRebooted = cycle.phase === 'on' && bootId !== null && bootId !== cycle.bootId;
  if (hasRebooted || run?.result != null) return [enterPhase(nodeId, cycle, 'done')];
  // No power-off can land any more. In phase `on`, the log lets an operator correct or remove the devices that fail.
  const isStuck = bootId === null && (run?.failedPasses ?? 0) > 0 && turn.nowMs - sinceMs >= lateMs;
  return cycle.phase === 'undo' && isStuck ? [enterPhase(nodeId, cycle, 'on')] : [];
}
