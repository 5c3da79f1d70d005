/**
 * The alerts that begin with a committed command, with the text of each. They are written for an operator who is paged at night: what has happened, why,
 * and what comes next. The report for the next morning is in src/incidents.
 *
 * All consequences of the command belong to its alert, so the loss of a node with 200 resources leads to two or three messages and not to 600.
 */

import type { Proof } from '../core/fencing/proofs.js';
import { isProof, proofWords } from '../core/fencing/proofs.js';
import { isWanted } from '../core/manager/input.js';
import { sortedUnique } from '../core/names.js';
import type { LocalNode } from '../core/node/local-node.js';
import { isInView } from '../core/node/members.js';
import { isShutDown } from '../core/state/cluster-shutdown.js';
import type { NodeRecord } from '../core/state/cluster-state.js';
import { needsFencing } from '../core/state/service-states.js';
import { list, plural } from '../core/text.js';
import { oneLine } from '../resets/report.js';
import type { AgentEvent, NodeStatus, StatusReport } from '../status/report.js';
import { isKept, isRunning } from '../status/running.js';

export interface Alert {
  readonly event: string;
  /** It leaves no trace in the log, so it is recorded as an incident. */
  readonly isIncident?: boolean;
  /** It is sent even while the cluster is disarmed. */
  readonly ignoresDisarm?: boolean;
  readonly node: string | null;
  /** It concerns the notifying node itself, so it continues without a view of the cluster. */
  readonly isLocal?: true;
  /** Returns the notification to send; null while it is too early for that. */
  begin(ageMs: number): Account | null;
  /** An alert that is over before it was sent is dropped. */
  isOver(): boolean;
  end(): Account;
  /**
   * Called before `begin` has returned anything. True if it will include this event, which then needs no alert of its
   * own.
   */
  covers?(event: AgentEvent['detail']): boolean;
  /** Called after `begin` has returned something. True if this event only repeats it. */
  repeats?(event: AgentEvent['detail']): boolean;
}

/** Work that was announced with `disarm` or `cluster shutdown` must not page anyone. */
export function isQuiet({ log: { committed } }: LocalNode, { ignoresDisarm }: Pick<Alert, 'ignoresDisarm'>): boolean {
  return isShutDown(committed) || (committed.disarm !== null && !ignoresDisarm);
}

export interface Account {
  readonly title: string;
  /** Sentences and lines that follow the title. */
  readonly more: string;
  readonly resources?: readonly string[];
  /** The codes of the warnings that it is about. */
  readonly codes?: readonly string[];
  /** False if all is well again, so that no `solved` message follows. Default true. */
  readonly isProblem?: boolean;
  /** The age of the fault, if it began before the alert. */
  readonly ageMs?: number | null;
}

/** Everything that alerts are evaluated on. The report is expensive, so it is only built for a notification. */
export interface Knowledge {
  readonly node: LocalNode;
  readonly status: () => StatusReport;
}

/** An agent or corosync restart takes less than this. */
const patienceMs = 15_000;
/** The resources of a lost node have this long to start elsewhere. Those that take longer are named as not running. */
const recoveryMs = 120_000;
/** Resources that fail together share one notification. */
export const gatherMs = 10_000;
export const maxLines = 10;

/** Returns the alert that begins with a committed command, as the event stream describes it; null if none does. */
export function alertFor(known: Knowledge, { command, nodeId, sid, state, proof }: AgentEvent['detail']) {
  const record = known.node.log.committed.nodes[Number(nodeId)];
  if (command === 'service-state' && state === 'error') return resourceError(known, String(sid));
  if (command === 'node-fenced' && record !== undefined && typeof proof === 'string' && isProof(proof))
    return nodeFenced(known, record, proof);
  // A node that shuts down cleanly is still in the view when it reports that it runs nothing.
  const { cluster } = known.node;
  const isIsolated = command === 'node-released' && (cluster === null || !isInView(cluster, record?.nodeId ?? null));
  if (isIsolated && record !== undefined) return nodeFenced(known, record, 'withdrawal');
  // The loss of a node in maintenance is planned, so it needs no notification.
  const isUnplanned = command === 'node-state' && state === 'unknown' && record?.maintenance === false;
  return isUnplanned ? nodeLost(known, record) : null;
}

// ---- nodes ----

function nodeLost({ node, status }: Knowledge, { nodeId, name }: NodeRecord): Alert {
  const now = (): string | undefined => node.log.committed.nodes[nodeId]?.state;
  return {
    event: 'node-lost',
    node: name,
    begin: (ageMs) => {
      if (ageMs < patienceMs) return null;
      const sids = Object.values(node.log.committed.services)
        .filter((service) => service.nodeId === nodeId && needsFencing(service.state) && isWanted(service))
        .map(({ sid }) => sid);
      const shown = status().nodes.find((each) => each.nodeId === nodeId);
      const more = `It is unreachable from the other nodes. ${shown === undefined ? '' : fateOf(shown, sids, isKept(shown, status()))}`;
      return { title: `${name} is lost`, more, resources: sids };
    },
    isOver: () => now() !== 'unknown' && now() !== 'fence',
    end: () => ({ title: now() === 'online' ? `${name} is back` : `${name} was removed from the cluster`, more: '' }),
  };
}

/** Describes what happens to the resources of a lost node. */
function fateOf(node: NodeStatus, sids: readonly string[], isKept: boolean): string {
  const { name, unprotected, takeoverInMs, state, heardOnDiskOnly } = node;
  if (state === 'released') return 'It is isolated and has released its resources, which now start elsewhere.';
  if (sids.length === 0) return 'It ran nothing that needs to fail over.';
  if (node.isSuspended)
    return `It is paused or saved, so its resources fail over once it is powered off: ${list(sids)}.`;
  if (unprotected) {
    const remedy = `Start its agent, or power the node off and run 'holdfast confirm-off ${name} --yes' to start them elsewhere`;
    return `No watchdog will reset it, so its resources cannot fail over until it is back: ${list(sids)}. ${remedy}.`;
  }
  if (isKept) return `It is isolated and keeps running its resources, which cannot be moved: ${list(sids)}.`;
  if (heardOnDiskOnly)
    return `It is isolated and is releasing its resources, so that they can start elsewhere: ${list(sids)}.`;
  const inS = Math.ceil((takeoverInMs ?? 0) / 1_000);
  const when = state === 'fenced' || inS <= 0 ? 'now' : `in about ${inS} s, when it must have been reset`;
  return `Its resources fail over ${when}: ${list(sids)}.`;
}

/** Returns null if the node ran nothing that has to be recovered. */
function nodeFenced(known: Knowledge, { nodeId, name }: NodeRecord, proof: Proof): Alert | null {
  const { services } = known.node.log.committed;
  const sids = Object.values(services)
    .filter((service) => service.nodeId === nodeId && (service.state === 'fence' || service.state === 'recovery'))
    .filter(isWanted)
    .map(({ sid }) => sid);
  if (sids.length === 0) return null;
  let down: readonly string[] | null = null;
  return {
    event: 'node-fenced',
    node: name,
    begin: (ageMs) => {
      const left = sids.filter((sid) => !isFine(known, sid));
      if (ageMs < recoveryMs && left.some((sid) => known.node.log.committed.services[sid]?.state !== 'error'))
        return null;
      down = left;
      const head = `${name} ${proofWords[proof].title}`;
      if (left.length === 0) {
        const title = `${head}, and its resources are running again`;
        return { title, more: `Recovered: ${list(sids)}.`, resources: sids, isProblem: false };
      }
      const which = sids.length === 1 ? 'its resource' : `${left.length} of its ${sids.length} resources`;
      const title = `${head}, and ${which} ${plural(left.length, 'is', 'are')} still down`;
      return { title, more: reasons(known, left), resources: left };
    },
    isOver: () => down?.every((sid) => isFine(known, sid)) ?? false,
    end: () => recovered(known, down ?? []),
    covers: ({ command, sid }) => command === 'service-state' && sids.includes(String(sid)),
    repeats: ({ command, sid }) => command === 'service-state' && down?.includes(String(sid)) === true,
  };
}

// ---- resources ----

function resourceError(known: Knowledge, first: string): Alert {
  let sids = [first];
  return {
    event: 'resource-error',
    node: null,
    begin: (ageMs) => {
      if (ageMs < gatherMs) return null;
      sids = sids.filter((sid) => !isFine(known, sid));
      const title = `${list(sids)} ${plural(sids.length, 'is', 'are')} in error`;
      const name = sids.length === 1 ? sids[0] : 'SID';
      const next = known.node.log.committed.options.retryErrors
        ? `Holdfast retries every few minutes until the cause is fixed. 'holdfast disable ${name}' ends the attempts.`
        : `Holdfast does not retry. Fix the cause, then run 'holdfast disable ${name}' and 'holdfast enable ${name}'.`;
      return { title, more: `${reasons(known, sids)}\n${next}`, resources: sids };
    },
    isOver: () => sids.every((sid) => isFine(known, sid)),
    end: () => recovered(known, sids),
    covers: ({ command, sid, state }) => {
      if (command !== 'service-state' || state !== 'error') return false;
      sids = sortedUnique([...sids, String(sid)]);
      return true;
    },
    repeats: ({ command, sid, state }) =>
      command === 'service-state' && state === 'error' && sids.includes(String(sid)),
  };
}

/** True if the resource runs, or is no longer supposed to. */
function isFine({ node }: Knowledge, sid: string): boolean {
  const service = node.log.committed.services[sid];
  return service === undefined || !isWanted(service) || isRunning(service);
}

/** Returns one line for each resource that does not run, with the reason. */
function reasons({ status }: Knowledge, sids: readonly string[]): string {
  const shown = new Map(status().services.map((service) => [service.sid, service]));
  const lines = sids.slice(0, maxLines).map((sid) => {
    const { state = 'removed', node = null, detail = null } = shown.get(sid) ?? {};
    const where = state === 'error' && node !== null ? ` on ${node}` : '';
    return oneLine(`${sid}${where}: ${detail ?? state}`);
  });
  const rest = sids.length - lines.length;
  return [...lines, ...(rest > 0 ? [`and ${rest} more: see 'holdfast status'`] : [])].join('\n');
}

function recovered({ node }: Knowledge, sids: readonly string[]): Account {
  const { services } = node.log.committed;
  const running = sids.filter((sid) => services[sid] !== undefined && isRunning(services[sid]));
  const title =
    running.length > 0
      ? `${list(running)} ${plural(running.length, 'is', 'are')} running again`
      : `${list(sids)} ${plural(sids.length, 'is', 'are')} no longer supposed to run`;
  return { title, more: '', resources: sids };
}
