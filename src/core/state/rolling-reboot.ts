/** A rolling reboot, as the log records it (§10). apply/rolling-reboot.ts has its commands. */

import type { Problem } from '../problem.js';

/** What the operator has asked for, and has accepted. */
export interface RebootRequest {
  /** In the order of their turns. */
  readonly nodeIds: readonly number[];
  /** The VMs that may be restarted if they cannot migrate. */
  readonly acceptedRestarts: readonly string[] | 'all';
  /** A node may reboot although unmanaged guests run on it. */
  readonly stopsUnmanaged: boolean;
}

/** The phases of one node's turn, in their order. */
export const turnPhases = ['waiting', 'evacuating', 'preparing', 'rebooting', 'checking'] as const;
export type TurnPhase = (typeof turnPhases)[number];

/** `refilling` follows the last turn, and gives each node back as many resources as it had. */
export const activePhases = [...turnPhases, 'refilling'] as const;
export type ActivePhase = (typeof activePhases)[number];

export const rebootPhases = [...activePhases, 'done', 'cancelled'] as const;
export type RebootPhase = (typeof rebootPhases)[number];

export const partKinds = ['storage', 'uplink', 'network', 'heartbeat-disk', 'migration-network'] as const;

/** Something that works on a node, and that a new kernel or a changed file can take away. */
export interface WorkingPart {
  readonly kind: (typeof partKinds)[number];
  readonly name: string;
}

/** What a node could do before its reboot, and has to do again after it. */
export interface Baseline {
  readonly canRun: boolean;
  /** See `Heartbeat`. */
  readonly protection: string;
  readonly parts: readonly WorkingPart[];
  /** The resources that it could not run even then. */
  readonly unfitSids: readonly string[];
}

export interface RollingReboot extends RebootRequest {
  /** Log index of the request, which identifies the run. */
  readonly index: number;
  /** Log index at which the phase began, or was resumed. A node's answer counts only for its step. */
  readonly step: number;
  readonly phase: RebootPhase;
  /** How many turns are over. */
  readonly position: number;
  /** The nodes whose turn an operator has ended. */
  readonly skippedIds: readonly number[];
  /** The run has put the current node into maintenance, and so ends that too. */
  readonly ownsMaintenance: boolean;
  /** That of the current node; null until it is empty. */
  readonly baseline: Baseline | null;
  /** The boots that the run expects. Only the boot that is named here may reboot, and only in its turn. */
  readonly boots: readonly { readonly nodeId: number; readonly bootId: string }[];
  /** The number of resources on each node at the request. */
  readonly shares: readonly { readonly nodeId: number; readonly resources: number }[];
  /** The resources that were not running at the request or the last resumption. The run does not wait for them. */
  readonly downSids: readonly string[];
  /** Why it does not continue; null if it does. */
  readonly pause: Pause | null;
  /** The nodes that the run has left in maintenance, because their turn was broken off, until an operator ends that. */
  readonly leftIds: readonly number[];
  /** The nodes that have yet to run their after-run hooks. Empty until the run has ended. */
  readonly cleanupIds: readonly number[];
}

export type Pause = { readonly by: 'operator' } | { readonly by: 'manager'; readonly problem: Problem };

export type RebootCommand =
  | ({ readonly type: 'rolling-reboot-start' } & RebootRequest)
  | { readonly type: 'rolling-reboot-pause' }
  /** `skips` ends the current node's turn. */
  | { readonly type: 'rolling-reboot-resume'; readonly skips: boolean }
  | { readonly type: 'rolling-reboot-cancel' }
  /** The phase is complete. `evacuating` ends with a baseline. */
  | {
      readonly type: 'rolling-reboot-step';
      readonly expectStep: number;
      readonly completed: ActivePhase;
      readonly nodeId: number | null;
      readonly baseline?: Baseline;
    }
  /** The manager pauses the run. */
  | { readonly type: 'rolling-reboot-halt'; readonly expectStep: number; readonly problem: Problem }
  /** The node has run its after-run hooks. */
  | { readonly type: 'rolling-reboot-cleaned'; readonly expectStep: number; readonly nodeId: number };

export type ActiveReboot = RollingReboot & { readonly phase: ActivePhase };

interface State {
  readonly rollingReboot?: RollingReboot;
}

/** Returns the run that has not ended, paused or not. The record of the last one stays until the next request. */
export function activeReboot({ rollingReboot: run }: State): ActiveReboot | undefined {
  return run !== undefined && isActive(run) ? run : undefined;
}

function isActive(run: RollingReboot): run is ActiveReboot {
  return run.phase !== 'done' && run.phase !== 'cancelled';
}

/** Returns the node whose turn it is; null after the last turn. */
export function currentNodeId(run: ActiveReboot): number | null {
  return run.nodeIds[run.position] ?? null;
}

/** True if a run has begun to evacuate the node, and its turn is not over. */
export function isHeldForReboot(state: State, nodeId: number | null): boolean {
  const run = activeReboot(state);
  return run !== undefined && currentNodeId(run) === nodeId && (run.phase !== 'waiting' || run.ownsMaintenance);
}

/** True if a run has yet to reboot the node, so that whatever moves there has to move again. */
export function awaitsTurn(state: State, nodeId: number): boolean {
  const run = activeReboot(state);
  return run !== undefined && run.nodeIds.indexOf(nodeId) >= run.position;
}

export function expectedBoot({ boots }: RollingReboot, nodeId: number): string | undefined {
  return boots.find((each) => each.nodeId === nodeId)?.bootId;
}

export function acceptsRestart({ acceptedRestarts }: RebootRequest, sid: string): boolean {
  return acceptedRestarts === 'all' || acceptedRestarts.includes(sid);
}

export const rebootCommand = {
  resume: 'holdfast cluster reboot --resume',
  skip: 'holdfast cluster reboot --resume --skip',
  cancel: 'holdfast cluster reboot --cancel',
} as const;
