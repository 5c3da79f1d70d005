/**
 * Takes what the page says about a cluster from the answers of an agent, live or simulated. Every verdict comes from
 * status/, which also serves the command line.
 */

import type { RuleReport } from '../control/control.js';
import type { Group } from '../core/state/cluster-state.js';
import { mayRun, type ServiceState } from '../core/state/service-states.js';
import { meaningOf } from '../status/protection.js';
import type { LossReport, NodeStatus, ServiceStatus, StatusReport } from '../status/report.js';
import { isUp, runningOf } from '../status/running.js';
import type { Task } from '../status/tasks.js';
import { clusterVerdict } from '../status/verdicts/cluster.js';
import { frozenWithout, maySwitchOff, neededMeanwhile } from '../status/verdicts/power-off.js';
import { nodeDetails } from './text/node-details.js';
import type { Account, NodeView, ServiceView } from './view.js';

export interface Answers {
  readonly status: StatusReport;
  readonly rules: readonly RuleReport[];
  readonly groups: readonly Group[];
  readonly tasks: readonly Task[];
  readonly losses: readonly LossReport[];
}

/** @param nowMs the page's clock at the time of the status */
export function accountOf({ status, rules, groups, tasks, losses }: Answers, nowMs: number): Account {
  const { cluster, local, warnings, mutedWarnings, incidents, fenceDevices } = status;
  const onPage = (wallMs: number | null): number | null => (wallMs === null ? null : wallMs + nowMs - status.wallMs);
  return {
    ...{ warnings, incidents, rules, groups, fenceDevices, losses },
    cluster: cluster.name,
    local: local.name,
    verdict: clusterVerdict(status),
    mutedWarnings: mutedWarnings.length,
    tasks: tasks.map((task) => ({ ...task, beganMs: onPage(task.beganMs), endedMs: onPage(task.endedMs) })),
  };
}

export type NodeAccount = Pick<NodeView, 'maintenance' | 'staying' | 'isUnprotected' | 'powerOff' | 'details'>;

export function nodeAccount(node: NodeStatus, status: StatusReport): NodeAccount {
  const { name, maintenance, staying, unprotected, otherGuests } = node;
  return {
    maintenance,
    staying,
    isUnprotected: unprotected,
    powerOff: maintenance
      ? {
          ...maySwitchOff(status, name),
          hasOtherGuests: isUp(node) && Boolean(otherGuests),
          needed: neededMeanwhile(status, node),
          frozen: frozenWithout(status, name),
        }
      : null,
    details: nodeDetails(node, status),
  };
}

export function isExposed(node: NodeStatus): boolean {
  return isUp(node) && (node.unprotected || meaningOf(node.protection).kind === 'unprotected');
}

/** Sorts `ocf:app2` before `ocf:app10`. */
const byName = new Intl.Collator('en', { numeric: true });

export function servicesOf(status: StatusReport): ServiceView[] {
  const missing = new Set(runningOf(status).missing);
  return status.services
    .map((service) => serviceView(service, missing.has(service)))
    .sort((a, b) => byName.compare(a.sid, b.sid));
}

function serviceView(service: ServiceStatus, isMissing: boolean): ServiceView {
  const { sid, requested, group, node, running, target, order, detail, waitsFor, title = '', comment = '' } = service;
  const state = service.state as ServiceState;
  const isStarting = state === 'started' && !running && !service.isUnknown;
  return {
    ...{ sid, state, requested, group, node, detail, waitsFor, title, comment, isMissing, isBroken: false },
    runsOn: mayRun(state) && !isStarting ? node : null,
    arrivesOn: isStarting ? node : mayRun(state) ? target : null,
    target: target ?? order?.node ?? null,
  };
}
