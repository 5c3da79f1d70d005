/**
 * Common parts of the checks that a requested change goes through before it is submitted to the log (nodes.ts,
 * policies.ts, resources.ts).
 */

import type { Checks } from '../../agent/checks.js';
import type { Forwarding } from '../../agent/forwarding.js';
import type { HostReply } from '../../agent/inquiries.js';
import type { Preview } from '../../core/explain/preview.js';
import type { Prospect } from '../../core/log/usable-votes.js';
import type { Reason } from '../../core/placement/filters.js';
import type { RuleInput } from '../../core/placement/rules.js';
import type { HostQuestion, LrmReport, Obstacle } from '../../core/protocol/messages.js';
import type { Channels, ClusterState, Command } from '../../core/state/cluster-state.js';
import type { FenceDevices } from '../../ports/fence-devices.js';
import type { ChannelReport } from '../../ports/notifier.js';
import type { ResourceDriver } from '../../ports/resource-driver.js';
import type { InspectedAgent } from '../controlled-agent.js';
import type { Draft } from './draft.js';

/** The checks that reach beyond this node. */
export interface HostAccess {
  readonly askHosts: (question: HostQuestion, ended?: AbortSignal) => Promise<readonly HostReply[]>;
  readonly forward: Forwarding['ask'];
  /** Sends a test message through channels that are not in use yet. */
  readonly tryChannels: (channels: Channels) => Promise<readonly ChannelReport[]>;
}

/** For an agent that has no host, as in the simulator. */
export const noHosts: HostAccess = { askHosts: async () => [], forward: async () => [], tryChannels: async () => [] };

/** What this node knows when it checks a change. */
export interface ChangeContext {
  readonly state: ClusterState;
  /** Present if the change is one of a list. `state` is then that of the draft. */
  readonly draft?: Draft;
  /** All nodes of the cluster, including those that were never online. */
  readonly nodeNames: readonly string[];
  readonly drivers: ReadonlyMap<string, ResourceDriver>;
  /** Returns the last report of a node's LRM; null if there is none. */
  readonly lrmOf: (nodeId: number) => LrmReport | null;
  /** Returns the obstacles that a node has reported for a resource. */
  readonly obstaclesOf: (nodeId: number, sid: string) => readonly Obstacle[];
  /** True if the agent of an unreachable node is known to be alive. */
  readonly livesOutside: (nodeId: number) => boolean;
  readonly fenceDevices: FenceDevices;
  /** Returns what becomes of the other nodes if these are powered off; null if this node cannot determine it. */
  readonly mayGoDown: (nodeIds: readonly number[]) => Prospect | null;
  /** Returns why the planner would refuse to move the resource's set to that node. */
  readonly objectionTo: (sid: string, nodeId: number) => Reason | undefined;
  readonly selfId: number | null;
  readonly isWitness: (nodeId: number) => boolean;
  readonly checks: Checks;
  readonly hosts: HostAccess;
  readonly agent?: InspectedAgent;
  /** The change will be made. False for a preview, which must not fix anything. */
  readonly isReal: boolean;
}

/** Some changes, such as forcing quorum, depend on the agent's view of its peers, not only on the log. */
export type RowContext = ChangeContext & { readonly agent: InspectedAgent };

/** An accepted change: its command, and the answer for the client. */
export interface PlannedChange {
  readonly command: Command;
  /** Submitted once the command has taken effect. */
  readonly then?: Command;
  /** The full name of what is changed; empty for the cluster itself. */
  readonly subject: string;
  readonly warnings: readonly string[];
  readonly comigrated: readonly string[];
  /** The state is already as requested, so the command is not submitted. */
  readonly unchanged?: true;
  /** The nodes on which the new resources are already running, by sid. */
  readonly found?: ReadonlyMap<string, number> | undefined;
  /** What a confirmation covers although no forecast shows it, such as a deleted rule. Only digests read these facts. */
  readonly alsoAgreed?: readonly string[];
  /** The effect of the change, if its planner has had to forecast more than the command alone sets off. */
  readonly preview?: Preview;
  /** The client accepts what the checks object to. */
  readonly isForced?: boolean;
  /** What the plan depends on (reads.ts). Absent: everything. */
  readonly reads?: readonly string[];
}

export function planned(subject: string, command: Command, warnings: readonly string[] = []): PlannedChange {
  return { command, subject, warnings, comigrated: [] };
}

/** For a request that is already fulfilled. The command is never submitted. */
export function fulfilled(subject: string, command: Command): PlannedChange {
  return { ...planned(subject, command), unchanged: true };
}

export function ruleInput(state: ClusterState, nodeNames: readonly string[]): RuleInput {
  return {
    rules: Object.values(state.rules),
    groups: Object.values(state.groups),
    services: Object.values(state.services),
    nodeNames,
  };
}
