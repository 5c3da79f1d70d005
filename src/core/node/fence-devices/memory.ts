/** The in-memory state of the modules in this directory. None of it survives an agent restart. */

import type { FenceDevice, PowerAnswer, PowerCycle, PowerState } from '../../state/fence-devices.js';

/** One action, sent to all devices of a level at once (calls.ts). */
export interface Round {
  readonly sentMs: number;
  readonly limitMs: number;
  readonly calls: readonly Call[];
}

export interface Call {
  readonly device: FenceDevice;
  answer: PowerAnswer | null;
}

/** One power-off command to one level, and the readings that follow it (power-off.ts). */
export interface PowerOff {
  readonly devices: readonly FenceDevice[];
  readonly beganMs: number;
  /** The calls in flight; null between two rounds. */
  round: Round | null;
  answeredMs: number;
  /** Rounds in which all devices reported `off`, since one last reported `on`. */
  offReadings: number;
  /** The devices that did not report `off` in the last round. */
  failures: readonly Failure[];
  /** The first round that failed; null if none has. With `cameBackOn`, it has read `on` after one that read `off`. */
  firstFailed: { readonly atMs: number; readonly failures: readonly Failure[]; readonly cameBackOn: boolean } | null;
  /** The command itself has powered the node off, so it was running until then. This is known only of a VM. */
  hasCutPower: boolean;
  /** Null while it is in progress. */
  result: 'off' | 'failed' | null;
}

/** The readings of a silent node's power state, with no command before them (found-off.ts). */
export interface Readings {
  readonly nodeId: number;
  readonly bootId: string;
  readonly devices: readonly FenceDevice[];
  /** When the node was last heard before them. */
  readonly heardMs: number;
  readonly beganMs: number;
  /** The calls in flight. */
  round: Round | null;
  /** When the next round is due; null if there is none. */
  nextMs: number | null;
  answeredMs: number;
  offReadings: number;
}

/** The leader's readings of a lost node that is a VM (suspension.ts). */
export interface Watch {
  /** The calls in flight. */
  round: Round | null;
  nextMs: number;
  /** A reading that ends the watch. */
  final: 'suspended' | 'off' | null;
  /** From the first reading of `on` to the latest attempt. */
  running: { readonly fromMs: number; toMs: number } | null;
  /** The readings that have failed, including one of an earlier leader. */
  failures: number;
}

export interface Failure {
  readonly device: FenceDevice;
  /** A clause about the device; null if it works and reports the wrong power state. */
  readonly problem: string | null;
  /** That state. */
  readonly power?: PowerState;
}

/** The leader's work on one phase of a power cycle (fencing.ts, validation.ts). */
export interface PowerJob {
  readonly cycle: PowerCycle;
  readonly sinceMs: number;
  /** A former leader may already have sent a power-off command. */
  isInherited: boolean;
  /** When the next phase was proposed; null if it was not. */
  proposedMs: number | null;
  /** The reading before a validation. */
  precheck: Round | null;
  /** The latest power-off of each level that was tried, the newest last. */
  attempts: PowerOff[];
  /** Power-off commands so far. */
  tried: number;
}

/** What this node does to power one node back on (power-on.ts). */
export interface PowerOn {
  readonly cycle: PowerCycle;
  /** The devices that could be used when this agent learned of the cycle. */
  readonly devices: readonly FenceDevice[];
  /** Null while another node is in charge, or the node has yet to be powered off. */
  run: PowerOnRun | null;
  /** This node has powered it on during a stall, before the power-off was proved. */
  isUndone: boolean;
  /** A command from this agent has powered it off. */
  hasCutPower: boolean;
  /** All levels have reported it on since. */
  isBackOn: boolean;
}

export interface PowerOnRun {
  readonly duty: 'leader' | 'stalled';
  readonly phase: PowerCycle['phase'];
  readonly sinceMs: number;
  round: Round | null;
  /** A pass goes through all levels. This is the position in it. */
  level: number;
  /** When the current pass began, or the next one is due. */
  passMs: number;
  hasPassFailed: boolean;
  failedPasses: number;
  /** Some level has reported `on`. */
  hasWorked: boolean;
  /** `left-alone`: the node is in maintenance or was removed, or no device may be used. Null: still in progress. */
  result: 'on' | 'failed' | 'left-alone' | null;
}

export interface PowerMemory {
  /** By node id. */
  readonly jobs: Map<number, PowerJob>;
  readonly powerOns: Map<number, PowerOn>;
  readonly readings: Map<number, Readings>;
  /** By boot id. */
  readonly watches: Map<string, Watch>;
  /** By node id, when any call last found it suspended. */
  readonly suspendedMs: Map<number, number>;
  /** The latest leadership of this node that has checked the power cycles in the log. */
  epoch: number;
  /** Number of calls so far. */
  calls: number;
  /** By call id. */
  readonly unanswered: Map<number, Call>;
  /** The state at this commit index has no power cycle, so most events need not search for one. */
  idleIndex: number | null;
}

export function newPowerMemory(): PowerMemory {
  return {
    jobs: new Map(),
    powerOns: new Map(),
    readings: new Map(),
    watches: new Map(),
    suspendedMs: new Map(),
    epoch: 0,
    calls: 0,
    unanswered: new Map(),
    idleIndex: null,
  };
}

/** See hearing.ts. */
export interface Hearing {
  /** Since when this node has heard a quorum without a break, provided that it still does. */
  quorumSinceMs: number;
  /** When this bookkeeping last threw (contained.ts). */
  doubtMs: number;
  /** By node id, the last write to the heartbeat disk by the host that the log knows under that id. */
  readonly diskMs: Map<number, number>;
  /** By node id, the last ping or reply to one. */
  readonly pingMs: Map<number, number>;
}

export function newHearing(startedMs: number): Hearing {
  return { quorumSinceMs: startedMs, doubtMs: Number.NEGATIVE_INFINITY, diskMs: new Map(), pingMs: new Map() };
}

export interface DeviceCheck {
  /** The device as it was configured for the check. If it has changed, the answer is stale. */
  readonly device: FenceDevice;
  /** Time of the last answer. */
  readonly atMs: number;
  /** The number of consecutive failures. */
  readonly failures: number;
  /** It has worked at least once as it is configured now. */
  readonly hasWorked: boolean;
  /** The current fault, as a clause about the device; null if there is none. */
  readonly problem: string | null;
  /** How many times in a row it has reported a running node as off. */
  readonly misreadings: number;
}

export interface DeviceChecks {
  /** By device id. */
  readonly done: Map<string, DeviceCheck>;
  /** The last request for a check that this node knows of. What it found before `dueMs` is checked again from then on. */
  request: { readonly index: number; readonly dueMs: number };
  /** The nodes that were being power-cycled when this node last looked. */
  cycledIds: readonly number[];
  call: { readonly callId: number; readonly device: FenceDevice; readonly sinceMs: number } | null;
}

export function newDeviceChecks(): DeviceChecks {
  return { done: new Map(), request: { index: 0, dueMs: 0 }, cycledIds: [], call: null };
}
