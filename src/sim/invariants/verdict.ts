/** The rules of random runs that go beyond those of every simulation (`Rule` in invariants.ts), and the verdict of one run. */

import { type Excuse, excuseIn, type Pleas } from './excuses.js';
import type { Rule } from './invariants.js';

const fuzzRules = [
  /** A resource was placed against a strict rule. */
  'rule-broken',
  /** A resource was sent to a node that has long known that it cannot run it. */
  'unfit-target',
  /** A resource was started on other data than its last run has left, or migrated there. */
  'wrong-data',
  /** Two resources write to one disk on different nodes, or an addition that asks for that was accepted. */
  'two-writers',
  /** Of several copies of a new resource, another one was adopted than the user has chosen. */
  'wrong-copy',
  /** A VM was started without its last edit, and no operator has accepted that. */
  'older-definition',
  /** A resource was started without what it requires, or that was stopped while it ran. */
  'order-broken',
  /** A healthy resource was stopped without a cause. */
  'needless-stop',
  /** A stop was given more time than the operator has set, or less without a cause. */
  'wrong-stop-time',
  /** The manager has moved a resource before the back-off after its failed migration was over. */
  'move-too-soon',
  /** A resource was restarted after a crash, and a node has no incident for that. */
  'restart-unrecorded',
  /** In a settled cluster, the status of a node contradicts what truly runs. */
  'status-untrue',
  /** A running resource is no longer monitored, because other operations take all workers. */
  'operation-starved',
  /** A resource was started on a node, or migrated there, that has too little memory for it. */
  'node-overfilled',
  /** A resource was started in the memory that a higher priority was waiting for. */
  'memory-out-of-order',
  /** A commit was acknowledged to a user, and is not in the log. */
  'answer-lost',
  /** An acknowledged change has left a store without an archive that has it, or without an incident. */
  'change-lost',
  /** A survivor can hear a fenced boot that runs a resource twice, and does not report that. */
  'double-run-unreported',
  /** A double run is reported, although the fenced boot has run nothing since the resource was started elsewhere. */
  'double-run-invented',
  /** A dry run accepts what the real request refuses, or the change has another effect. */
  'dry-run-differs',
  /** The loss of a node has another effect than `explain --without` has said, or takes another time. */
  'forecast-differs',
  /** A node was said to be safe to power off, and was not. */
  'power-off-harms',
  /** `--wait` has succeeded before its change was complete, or has not although it was. */
  'wait-untrue',
  /** A healthy node was reset although it reached a quorum, over the network or the heartbeat disk. */
  'reset-healthy',
  /** A node has reset itself for a resource that an operator had cleaned up, or has needlessly killed unmanaged guests. */
  'reset-avoidable',
  /** A healthy quorum cannot commit. */
  'undecided',
  /** A healthy quorum has existed for the promised time, and a resource that it could run is not running. */
  'no-failover',
  /** A lost node with a working fence device was not proved dead in the promised time. */
  'no-power-off',
  /** A fence device was used against a node that could be heard, or without a quorum. */
  'shot-alive',
  /** A node that a fence device has powered off stays off. */
  'left-off',
  /** A node is declared fenced, although its hypervisor could have told that it was only suspended. */
  'fenced-while-suspended',
  /** A node was powered on although it is in maintenance, or long after its power cycle. */
  'powered-on-wrongly',
  /** A working fence device has failed its validation. */
  'not-validated',
  /** A VM stays on a degraded node although another one could take it. */
  'no-evacuation',
  /** A resource left a node, or a node was reset, in a way that makes things worse. */
  'harmful-rescue',
  /** A node reboots for a rolling reboot while another one is still down for it. */
  'reboot-overlaps',
  /** A node reboots twice in one run. */
  'reboot-repeated',
  /** A node reboots before the log lets it, or after a pause or a cancellation of which it could know. */
  'reboot-unpermitted',
  /** A node reboots with a resource, against its ok-to-stop hook, or at the cost of the others' quorum. */
  'reboot-harms',
  /** A rolling reboot restarts a VM, and the operator has not accepted that. */
  'reboot-restarts-vm',
  /** After the repair, a rolling reboot neither advances nor pauses, or an operator cannot get it to its end. */
  'reboot-stalls',
  /** A rolling reboot leaves a node in maintenance, and does not say so. */
  'reboot-leaves-maintenance',
  /** A rolling reboot has ended, and a node never runs its after-run hooks. */
  'reboot-not-cleaned',
  /** Five minutes after the repair, a resource that some node could run does not run. */
  'stays-off',
  /** The cluster does not settle after the repair. */
  'liveness',
] as const;

export type FuzzRule = Rule | (typeof fuzzRules)[number];

/** The rules that only some runs put to the test. The others are checked at every event. */
export const countedRules: readonly FuzzRule[] = [
  'change-lost',
  'runs-twice',
  'outlives-bound',
  'fenced-alive',
  'fenced-goes-on',
  'log-changed',
  'commit-without-quorum',
  'state-differs',
  'unjustified',
  'no-second-copy',
  'unprotected',
  'disarmed',
  ...fuzzRules,
];

export interface FuzzViolation {
  readonly atMs: number;
  readonly rule: FuzzRule;
  readonly text: string;
}

/** The ways in which a boot is proved to run nothing (core/README.md, §2.4). */
export const proofs = ['takeover', 'reboot', 'operator', 'device', 'found-off', 'shutdown', 'hand-over'] as const;
export type Proof = (typeof proofs)[number];

export class Verdict {
  /** The first violation. */
  violation: FuzzViolation | null = null;
  /** The excuses without which there would have been an alarm. */
  readonly excuses = new Set<Excuse>();
  /** The rules that have had something to check. */
  readonly exercised = new Set<FuzzRule>();
  readonly proofs = new Set<Proof>();
  /** These apply to every alarm for the rest of the run. */
  readonly lasting: { -readonly [Name in keyof Pleas]: Pleas[Name] } = {};
  readonly #nowMs: () => number;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Raises an alarm, unless one of the excuses applies. */
  alarm(rule: FuzzRule, text: string, pleas: Pleas = {}): void {
    this.exercised.add(rule);
    if (!this.isExcused({ ...pleas, ...this.lasting })) this.violation ??= { atMs: this.#nowMs(), rule, text };
  }

  /** Call this only where an alarm would follow otherwise, because it counts the excuse. */
  isExcused(pleas: Pleas): boolean {
    const excuse = excuseIn(pleas);
    if (excuse !== undefined) this.excuses.add(excuse);
    return excuse !== undefined;
  }
}
