/** The interface between the status socket (src/api) and the agent: the changes and questions that clients may send. */

import type { Decision } from '../agent/history.js';
import type { ErrorCode } from '../core/errors.js';
import type { StayingService } from '../core/explain/blocked.js';
import type { Explanation } from '../core/explain/explanation.js';
import type { Preview } from '../core/explain/preview.js';
import type { Spread } from '../core/explain/spreading.js';
import type { Disarm, Group, NodePriority, Order, Rule } from '../core/state/cluster-state.js';
import type { ClusterOptions, RequestedState, ResourceSettings } from '../core/state/settings.js';
import type { Incident } from '../incidents/story.js';
import type { ChannelReport } from '../ports/notifier.js';
import type { AgentDescription } from '../ports/resource-driver.js';
import type { ResetsReport } from '../resets/report.js';
import type {
  AgentEvent,
  DiskReport,
  LossReport,
  StatusReport,
  StatusSummary,
  TimingReport,
} from '../status/report.js';

export type { AgentDescription };

/** The configuration of a resource, without its definition: other programs show and change that. */
export interface ResourceConfig extends Omit<ResourceSettings, 'requested' | 'definition'> {
  readonly sid: string;
  readonly state: RequestedState;
}

/** A resource as clients see it. The values of its parameters are null for those who may not change anything. */
export interface ShownResource extends Omit<ResourceConfig, 'parameters'> {
  readonly parameters: Readonly<Record<string, string | null>>;
}

/** The options in a request. An absent one has its default, or stays as it is. */
export type ResourceOptions = Partial<Omit<ResourceConfig, 'sid'>>;

/** The settings of a group in a request. A new group needs `nodes`. */
export type GroupOptions = Partial<Omit<Group, 'name'>>;

/** The settings of a rule in a request. Only node-affinity rules have `nodes` and `strict`. */
export interface RuleOptions {
  readonly resources?: readonly string[];
  readonly nodes?: readonly NodePriority[];
  readonly strict?: boolean;
  readonly affinity?: 'positive' | 'negative';
  readonly disabled?: boolean;
  readonly comment?: string;
}

/**
 * A change that a client may request. An existing resource may be named by its number alone (`100` for `vm:100`) if
 * that is unambiguous. Settings in `unset` may be written like the options of the CLI (`max-restart`).
 */
export type Mutation =
  | {
      readonly type: 'add';
      readonly sid: string;
      readonly options: ResourceOptions;
      /** The node on which it starts if the rules allow that. */
      readonly node?: string;
      /** Mend what speaks against it on this node, such as its start at boot. */
      readonly fix?: boolean;
    }
  /** `unset` names parameters to remove and options to reset to their defaults. */
  | { readonly type: 'set'; readonly sid: string; readonly options: ResourceOptions; readonly unset: readonly string[] }
  /** Stops the resource and removes it; with `purge` also from rules and dependencies. */
  | { readonly type: 'remove'; readonly sid: string; readonly purge: boolean }
  /**
   * Requests the state `stopped`. The stop may take `timeoutS`: 0 forces it at once, null leaves it to the resource
   * agent.
   */
  | { readonly type: 'stop'; readonly sid: string; readonly timeoutS: number | null }
  /** Tries a resource in `error` again at once. */
  | { readonly type: 'retry'; readonly sid: string }
  /** Ends a move, so that the resource stays where it is. */
  | { readonly type: 'cancel'; readonly sid: string }
  | { readonly type: 'move'; readonly sid: string; readonly kind: Order['kind']; readonly node: string }
  | { readonly type: 'group-add'; readonly name: string; readonly options: GroupOptions }
  | {
      readonly type: 'group-set';
      readonly name: string;
      readonly options: GroupOptions;
      readonly unset: readonly string[];
    }
  | { readonly type: 'group-remove'; readonly name: string }
  /** With `force`, a rule is accepted even if it contradicts others and so has no effect. */
  | {
      readonly type: 'rule-add';
      readonly id: string;
      readonly ruleType: Rule['type'];
      readonly options: RuleOptions;
      readonly force: boolean;
    }
  | {
      readonly type: 'rule-set';
      readonly id: string;
      /** If given, the rule has to be of this type. */
      readonly ruleType?: Rule['type'];
      readonly options: RuleOptions;
      readonly unset: readonly string[];
      readonly force: boolean;
    }
  | { readonly type: 'rule-remove'; readonly id: string }
  | { readonly type: 'options'; readonly changes: Partial<ClusterOptions> }
  | { readonly type: 'maintenance'; readonly node: string; readonly enabled: boolean }
  | { readonly type: 'disarm'; readonly mode: Disarm['mode'] }
  | { readonly type: 'arm' }
  | { readonly type: 'upgrade-finish'; readonly force: boolean }
  | {
      readonly type: 'fence-add';
      readonly node: string;
      readonly level: number;
      readonly agent: string;
      readonly parameters: Readonly<Record<string, string>>;
    }
  | {
      readonly type: 'fence-set';
      readonly id: string;
      readonly level?: number;
      readonly parameters: Readonly<Record<string, string>>;
      readonly unset: readonly string[];
    }
  | { readonly type: 'fence-remove'; readonly id: string }
  /** Switches the node off and on. */
  | { readonly type: 'fence-validate'; readonly node: string; readonly level?: number }
  /** The operator confirms that the machine is off. If that is wrong, its services will run twice. */
  | { readonly type: 'confirm-off'; readonly node: string }
  /** The operator confirms that these nodes, which must be all unreachable ones, are off. It needs no quorum. */
  | { readonly type: 'force-quorum'; readonly off: readonly string[] };

/** What it would mean to force quorum now. */
export interface ForcedQuorumPlan {
  /** The nodes that would continue. */
  readonly present: readonly string[];
  /** The nodes that the operator has to confirm to be off. */
  readonly off: readonly string[];
  /** Sentences. */
  readonly risks: readonly string[];
}

export interface Committed {
  /** Log index of the command. */
  readonly index: number;
  /** The full name of what was changed; empty for the cluster itself. */
  readonly subject: string;
  readonly warnings: readonly string[];
  /** Resources that move too, because a rule keeps them together with the moved one. */
  readonly comigrated: readonly string[];
  /** Set if what was to be added already existed, with the same settings. */
  readonly unchanged?: true;
}

/** The answers that a list of changes would get, made one after the other up to the first refusal. */
export interface Rehearsal {
  /** The warnings about each accepted change. */
  readonly warnings: readonly (readonly string[])[];
  /** The refusal of the next change; null if all would be accepted. */
  readonly refusal: { readonly code: ErrorCode; readonly message: string } | null;
}

/** The result of many changes if they were made together. Those that would be refused are left out. */
export interface ListPreview extends Preview {
  readonly refusals: readonly Refusal[];
}

export interface Refusal {
  /** The place of the change in the list, from 0. */
  readonly at: number;
  readonly code: ErrorCode;
  readonly message: string;
}

/** The resource to check. Those that are already managed need only their sid. */
export interface CheckRequest {
  readonly sid: string;
  readonly agent?: string;
  readonly parameters?: Readonly<Record<string, string>>;
  /** Mend on this node what can be mended there. */
  readonly fix?: boolean;
}

export interface CheckReport {
  readonly sid: string;
  /** Sentences about what was mended, and about what else may harm the resource although it can run. */
  readonly warnings: readonly string[];
  /** All nodes, by name; only this one if the resource is not managed yet. */
  readonly nodes: readonly {
    readonly node: string;
    /** Null if nobody can tell now. */
    readonly canRun: boolean | null;
    /** The things that are wrong, each with its remedy, as clauses. */
    readonly findings: readonly string[];
    /** The check was made now. Otherwise, the node has made it during the last minutes. */
    readonly isFresh: boolean;
  }[];
}

export interface RuleReport {
  readonly rule: Rule;
  /** The reason why the rule is not in force; null if it is, or if it is disabled. */
  readonly dropped: string | null;
  readonly warnings: readonly string[];
}

/** An absent field means any. */
export interface DecisionFilter {
  readonly limit: number;
  readonly service?: string;
  readonly node?: string;
  readonly user?: string;
  readonly sinceMs?: number;
  readonly untilMs?: number;
}

export interface DecisionAnswer {
  /** Newest first. */
  readonly decisions: readonly Decision[];
  /** Before this time, only the decisions of users are known. */
  readonly knownSinceMs: number;
}

/** The latest thousand events. They are kept until the agent ends. */
export interface History {
  /** The process of the agent. Another one numbers its events anew. */
  readonly agent: string;
  /** Oldest first. */
  readonly events: readonly AgentEvent[];
}

/** What a failover would start. */
export interface StoredDefinition {
  readonly sid: string;
  /** The node on which it is defined, and where it can be edited; null if it has none yet. */
  readonly owner: string | null;
  readonly definition: string;
}

/** All errors, thrown or rejected, are HoldfastErrors. */
export interface AgentControl {
  /** As long as it stays the same, so do all answers, except for times that pass. */
  readonly revision: number;
  /** False if this node may have missed changes, because it is in no view or has no quorum. */
  readonly isCurrent: boolean;
  status(): StatusReport;
  summary(): StatusSummary;
  timing(): TimingReport;
  /** @throws HF_NOT_FOUND */
  loss(node: string): LossReport;
  disks(): DiskReport;
  /** @throws HF_CONFLICT, HF_BUSY or HF_NO_QUORUM if quorum cannot be forced now */
  forcedQuorumPlan(): ForcedQuorumPlan;
  /** Sorted by name. */
  resources(): readonly ResourceConfig[];
  /** @throws HF_NOT_FOUND with the most similar name; HF_NO_QUORUM while this node knows nothing of the cluster */
  resource(sid: string): ResourceConfig;
  /** @throws HF_ARGUMENT if the cluster keeps no definition of it */
  definition(sid: string): StoredDefinition;
  groups(): readonly Group[];
  /** @throws HF_NOT_FOUND with the most similar name */
  group(name: string): Group;
  rules(): readonly RuleReport[];
  /** @throws HF_NOT_FOUND with the most similar name */
  rule(id: string): RuleReport;
  options(): ClusterOptions;
  /** @throws HF_NOT_FOUND; HF_NO_QUORUM while this node knows nothing of the cluster */
  explain(sid: string): Explanation;
  /** Plans the moves that would give the nodes about equally much to do. @throws HF_NO_QUORUM; HF_CONFLICT while disarmed */
  spread(interrupts: boolean): Spread;
  /**
   * Finds out which nodes can run a resource. Rejects with HF_NOT_FOUND or HF_ARGUMENT.
   * @param user the one who asks, for the log: to mend a resource may change it
   */
  check(request: CheckRequest, user?: string): Promise<CheckReport>;
  /** Returns the names of the resource agents on this node, sorted. */
  agents(): Promise<readonly string[]>;
  /** Returns the parameters of a resource agent. Its program has to run for that. Rejects with HF_ARGUMENT or HF_AGENT. */
  describeAgent(agent: string): Promise<AgentDescription>;
  decisions(filter: DecisionFilter): DecisionAnswer;
  history(afterNumber: number): History;
  /** Returns when and why this node was reset. */
  resets(): ResetsReport;
  /** Marks all resets as seen. Resolves with the number of unexpected ones that were new. Rejects with HF_STORE. */
  acknowledgeResets(): Promise<number>;
  /** Oldest first. @param sinceMs leaves out those that had ended before, unless nobody has acknowledged them */
  incidents(sinceMs: number): readonly Incident[];
  /**
   * Marks these incidents as seen, or all. Returns the number of those that were new.
   * @throws HF_NOT_FOUND, and marks none, if there is no incident with one of these ids
   */
  acknowledgeIncidents(ids: readonly string[] | null, user: string): number;
  /** Sends a test message through every channel of this node. A second call gets the answer to the first. */
  testNotifications(): Promise<readonly ChannelReport[]>;
  /**
   * Resolves when the change is committed. Rejects with HF_OUTCOME_UNKNOWN if it may still be.
   * @param user the one who asks, for the log
   */
  mutate(mutation: Mutation, user?: string): Promise<Committed>;
  /** Returns what a change would lead to, without making it. Rejects if the change would be refused. */
  preview(mutation: Mutation): Promise<Preview>;
  /** Returns what many changes would lead to together, without making them. Rejects with HF_NO_QUORUM. */
  previewAll(mutations: readonly Mutation[]): Promise<ListPreview>;
  /** Tries out a list of changes without making them. Rejects with HF_NO_QUORUM. */
  rehearse(mutations: readonly Mutation[]): Promise<Rehearsal>;
  /** Returns the services that would stop with this machine, because no other node can take them. */
  previewShutdown(kind: 'reboot' | 'poweroff'): readonly StayingService[];
  /**
   * Prepares the shutdown of the machine as the shutdown policy wants it. Resolves when no service runs here any more.
   * A second call waits for the same preparation.
   */
  prepareShutdown(kind: 'reboot' | 'poweroff'): Promise<void>;
  /** Calls the listener, which must not block, for each event. Returns the function that ends this. */
  subscribe(listener: (event: AgentEvent) => void): () => void;
}
