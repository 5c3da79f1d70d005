/**
 * Validates the devices of one level (§2.7): the leader powers off a node that runs nothing. The devices are valid if exactly this
 * node vanishes, and comes back in a new boot after power-on.ts has powered it on.
 */

import { mayGoDown } from '../../log/usable-votes.js';
import { powerLimitMs } from '../../manager/fence-devices.js';
import { notice } from '../../protocol/effects.js';
import { type Command, isSameHost, type NodeRecord } from '../../state/cluster-state.js';
import { devicesOf, type FenceDevice, machineOf, type PowerStep } from '../../state/fence-devices.js';
import { attendanceOf } from '../attendance.js';
import type { Turn } from '../local-node.js';
import { isInView, memberIds } from '../members.js';
import { describe, failuresOf, send, statusLimitMs } from './calls.js';
import { noteFailures } from './checks.js';
import { enterPhase, judge } from './commands.js';
import { requiredSilenceMs, unheardMs } from './hearing.js';
import type { PowerJob, PowerOff, Round } from './memory.js';
import { beginPowerOff, continuePowerOff, whyFailed } from './power-off.js';
import { absentOther, presentBootId, vanishMs } from './presence.js';

/** Heartbeats come every second. */
const freshMs = 1_500;
/** A server may test its memory for a quarter of an hour before it boots. */
const returnMs = 1_200_000;

/** Returns the resulting commands for the log. */
export function continueValidation(turn: Turn, record: NodeRecord, job: PowerJob): Command[] {
  return new Validation(turn, record, job).continue();
}

class Validation {
  readonly #turn: Turn;
  readonly #record: NodeRecord;
  readonly #job: PowerJob;
  readonly #devices: readonly FenceDevice[];

  constructor(turn: Turn, record: NodeRecord, job: PowerJob) {
    this.#turn = turn;
    this.#record = record;
    this.#job = job;
    const all = devicesOf(turn.node.log.committed, record.nodeId);
    this.#devices = all.filter(({ level }) => level === job.cycle.testedLevel);
  }

  continue(): Command[] {
    const { cycle, precheck, attempts } = this.#job;
    if (cycle.phase === 'off') {
      const [attempt] = attempts;
      if (attempt !== undefined) return this.#awaitPowerOff(attempt);
      return precheck === null ? this.#begin() : this.#awaitPrecheck(precheck);
    }
    const result = this.#turn.cluster.power.powerOns.get(this.#record.nodeId)?.run?.result ?? null;
    if (result === 'failed') return this.#reject('the devices cannot power the node on', 'done');
    if (cycle.phase === 'on') return this.#awaitReturn(result !== null);
    return result === null ? [] : [this.#enter('done')];
  }

  #begin(): Command[] {
    const { nodeId, bootId, name } = this.#record;
    const presentId = presentBootId(this.#turn, nodeId);
    if (bootId !== this.#job.cycle.bootId || (presentId !== null && presentId !== bootId)) {
      return this.#reject(`${name} rebooted before the devices could power it off`, 'undo');
    }
    // A new leader may find the node off already.
    if (presentId === null) return this.#powerOff();
    if (!this.#mayPowerOff()) return this.#cancel();
    this.#job.precheck = send(this.#turn, 'status', this.#devices, statusLimitMs);
    return [];
  }

  /** A device that rejects its password, for instance, has powered nothing off, and can be corrected at once. */
  #awaitPrecheck(precheck: Round): Command[] {
    const failures = failuresOf(precheck, 'on', this.#turn.nowMs);
    if (failures === null) return [];
    if (failures.length === 0) return this.#mayPowerOff() ? this.#powerOff() : this.#cancel();
    const problem = failures.map(describe).join('; ');
    return this.#reject(problem, this.#job.isInherited ? 'undo' : 'done');
  }

  /** A vote may have been lost since the operator asked. */
  #mayPowerOff(): boolean {
    const { node, cluster } = this.#turn;
    return this.#absentOther() === undefined && mayGoDown(attendanceOf(node, cluster), [this.#record.nodeId]).isSafe;
  }

  #powerOff(): Command[] {
    this.#job.attempts = [beginPowerOff(this.#turn, this.#devices, powerLimitMs)];
    return [];
  }

  /** With another node missing, there may be none left to power this one on. That says nothing about the devices. */
  #cancel(): Command[] {
    const { nodeId, name } = this.#record;
    const why = this.#absentOther() === undefined ? 'the other nodes need its vote' : 'another node is unreachable';
    const text = `the test power-off of ${name} is cancelled, because ${why}`;
    notice(this.#turn.effects, 'node', 'warn', text, { nodeId });
    const step = enterPhase(nodeId, this.#job.cycle, this.#job.isInherited ? 'undo' : 'done');
    return [{ ...step, isCancelled: true }];
  }

  #awaitPowerOff(attempt: PowerOff): Command[] {
    const { node, cluster, nowMs } = this.#turn;
    const { nodeId, name } = this.#record;
    continuePowerOff(this.#turn, attempt);
    if (attempt.result === null) return [];
    if (attempt.result === 'failed') {
      noteFailures(cluster, attempt.failures, nowMs);
      return this.#reject(whyFailed(attempt), 'undo');
    }
    const other = this.#absentOther();
    if (other !== undefined) return this.#rejectFor(other);
    const isSilent = unheardMs(node, cluster, nodeId, nowMs) >= requiredSilenceMs(node, cluster);
    if (isSilent && !isInView(this.#turn.cluster, nodeId) && this.#areOthersHeard()) return [this.#enter('on')];
    if (nowMs - attempt.answeredMs < vanishMs + requiredSilenceMs(node, cluster)) return [];
    return this.#reject(`${name} kept running after the devices had reported it off`, 'undo');
  }

  /** @param hasStayedOn the devices have reported `on` for so long that no power-off can land any more */
  #awaitReturn(hasStayedOn: boolean): Command[] {
    const { nodeId, name } = this.#record;
    const { cycle, sinceMs } = this.#job;
    const other = this.#absentOther();
    if (other !== undefined) return this.#rejectFor(other);
    const bootId = presentBootId(this.#turn, nodeId);
    if (bootId === null) {
      const isLate = this.#turn.nowMs - sinceMs >= returnMs;
      return isLate ? this.#reject(`${name} has not come back since the devices powered it on`, 'done') : [];
    }
    if (bootId === cycle.bootId) return this.#reject(`${name} came back without having rebooted`, 'undo');
    if (!isSameHost(bootId, cycle.bootId)) return this.#reject(`a different host came back as ${name}`, 'undo');
    // The previous leader's power-off may still be in progress.
    if (this.#job.isInherited && !hasStayedOn) return [];
    return this.#areOthersHeard() ? [...judge(this.#devices, machineOf(bootId), ''), this.#enter('done')] : [];
  }

  #absentOther(): NodeRecord | undefined {
    return absentOther(this.#turn, this.#record.nodeId);
  }

  /** Corosync may need a few seconds to detect that another node was powered off as well. */
  #areOthersHeard(): boolean {
    const { cluster, nowMs } = this.#turn;
    const isHeard = (nodeId: number): boolean => nowMs - (cluster.heartbeats.heardMs.get(nodeId) ?? 0) < freshMs;
    return memberIds(this.#turn.cluster).every((nodeId) => nodeId === this.#record.nodeId || isHeard(nodeId));
  }

  #rejectFor(other: NodeRecord): Command[] {
    return this.#reject(`${other.name} went down when the devices powered off ${this.#record.name}`, 'undo');
  }

  #reject(problem: string, phase: PowerStep['phase']): Command[] {
    return [...judge(this.#devices, null, problem), this.#enter(phase)];
  }

  #enter(phase: PowerStep['phase']): Command {
    return enterPhase(this.#record.nodeId, this.#job.cycle, phase);
  }
}
