/** Describes the shutdown or start of the whole cluster, for `holdfast cluster shutdown` and `start`, and for the warnings. */

import { isPending } from '../core/manager/cluster-shutdown.js';
import { isWanted, resourcesOf } from '../core/manager/input.js';
import { Round } from '../core/manager/round.js';
import { awaitsItsNode, nodeWaitLeftMs } from '../core/manager/services/cluster-start.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import { managerInput } from '../core/node/manager-turn.js';
import { abandonedMs } from '../core/node/shutdown/cluster-shutdown.js';
import { type Problem, problem } from '../core/problem.js';
import type { ClusterShutdown, ShutdownSettings } from '../core/state/cluster-shutdown.js';
import { provedDead, type ServiceRecord } from '../core/state/cluster-state.js';
import { mayRun } from '../core/state/service-states.js';
import { counted, list } from '../core/text.js';
import { isRunning } from './running.js';

export interface ShutdownStatus {
  readonly phase: ClusterShutdown['phase'] | 'running';
  /** Null while the cluster is running. */
  readonly settings: ShutdownSettings | null;
  /** One sentence about the phase, with the next command if there is one. */
  readonly summary: string;
  /** The resources that may be running. `problem` says why waiting does not stop one; null if it does. */
  readonly running: readonly { readonly sid: string; readonly node: string; readonly problem: string | null }[];
  /** The resources that did not stop in time, and were forced off. */
  readonly forcedOff: readonly string[];
  /** The resources that are requested to run, and are not running. */
  readonly missing: readonly string[];
  /** The nodes that resources are waiting for. */
  readonly awaitedNodes: readonly string[];
  /** The nodes whose watchdog is armed, and which are reset if they lose quorum. */
  readonly armedNodes: readonly string[];
  /** This node has lost the others for so long that it no longer expects the shutdown to be committed. */
  readonly isCutOff: boolean;
}

type Facts = Omit<ShutdownStatus, 'summary'>;

export function shutdownStatus(node: LocalNode, cluster: ClusterPart, nowMs: number): ShutdownStatus {
  const round = new Round(managerInput(node, cluster, nowMs));
  const facts = factsOf(round, cluster);
  return { ...facts, summary: summaryOf(facts, round).text };
}

/** Returns the warning that every status shows from the shutdown until the start is complete. */
export function shutdownWarnings(node: LocalNode, cluster: ClusterPart, nowMs: number): Problem[] {
  if (node.log.committed.shutdown === undefined) return [];
  const round = new Round(managerInput(node, cluster, nowMs));
  return [summaryOf(factsOf(round, cluster), round)];
}

function factsOf(round: Round, { progress }: ClusterPart): Facts {
  const { state, members } = round.input;
  const { shutdown } = state;
  const wanted = resourcesOf(round.input).filter(isWanted);
  const awaited = wanted.filter((service) => !isRunning(service) && awaitsItsNode(service, round));
  return {
    phase: shutdown?.phase ?? 'running',
    settings: shutdown === undefined ? null : settingsOf(shutdown),
    running: resourcesOf(round.input)
      .filter((service) => mayRun(service.state) && !provedDead(state, service.nodeId, service.bootId))
      .map((service) => ({ sid: service.sid, node: round.nameOf(service.nodeId), problem: whyStuck(service, round) })),
    forcedOff: wanted.flatMap(({ sid, wasForced }) => (wasForced ? sid : [])),
    missing: wanted.filter((service) => !isRunning(service)).map(({ sid }) => sid),
    awaitedNodes: [...new Set(awaited.map(({ nodeId }) => round.nameOf(nodeId)))].sort(),
    armedNodes: [...members].flatMap(([nodeId, { lrm }]) => (lrm.active ? round.nameOf(nodeId) : [])),
    isCutOff: progress.stalledMs >= abandonedMs,
  };
}

export function settingsOf({ powersOff, autoStart, deadlineS, nodeWaitS }: ShutdownSettings): ShutdownSettings {
  return { powersOff, autoStart, deadlineS, nodeWaitS };
}

function whyStuck(service: ServiceRecord, round: Round): string | null {
  if (round.hostOf(service) === undefined) return 'that node is unreachable';
  if (service.stopFailed) return service.reason;
  return isPending(service, round) ? null : (round.answerOfHost(service)?.detail ?? null);
}

function summaryOf({ phase, settings, running, missing, awaitedNodes }: Facts, { input }: Round): Problem {
  const start = "run 'holdfast cluster start'";
  switch (phase) {
    case 'running':
      return problem('the cluster is running');
    case 'stopping': {
      const then = settings?.powersOff ? ', and then the nodes power off' : '';
      const what = `the cluster is shutting down (${counted(running.length, 'resource')} left to stop)${then}`;
      return problem(what, `${start} to cancel that`);
    }
    case 'stopped': {
      const except = running.length === 0 ? '' : `, but ${counted(running.length, 'resource')} may still be running`;
      if (!settings?.autoStart) return problem(`the cluster is shut down${except}`, `${start} to start its resources`);
      return problem(`the cluster is shut down until its nodes have rebooted${except}`, `${start} to start it now`);
    }
    case 'starting': {
      const what = `the cluster is starting (${counted(missing.length, 'resource')} left to start)`;
      if (awaitedNodes.length === 0) return problem(what);
      const waits = `waits up to ${Math.ceil(nodeWaitLeftMs(input) / 1_000)} s for ${list(awaitedNodes)}`;
      return problem(`${what}, and ${waits}`, "run 'holdfast cluster start --node-wait 0' to use the other nodes now");
    }
  }
}
