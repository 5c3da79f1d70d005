/**
 * All work on requests that may take long: plans, reviews, checks, previews, forecasts and explanations. The daemon runs it in
 * workers, and the simulator in place (workers.ts). Arguments and results are plain data, because they cross processes.
 */

import { assert, HoldfastError } from '../core/errors.js';
import { type Explanation, explain } from '../core/explain/explanation.js';
import { planSpread, type Spread } from '../core/explain/spreading.js';
import { attendanceOf } from '../core/node/attendance.js';
import type { Command } from '../core/state/cluster-state.js';
import { capitalized } from '../core/text.js';
import { stoppingWith } from '../status/blocked.js';
import { isolationOf, isolationWarning } from '../status/isolation.js';
import { lossReport, summaryOf } from '../status/losses.js';
import type { LossReport, StatusReport } from '../status/report.js';
import { ifNodeFails } from '../status/verdicts/failure.js';
import { ChangePlanner, type PlanningPorts } from './changes/change-planner.js';
import type { Mutation } from './changes/table.js';
import { type ApplyRequest, ConfigurationPlanner } from './configuration/configuration-planner.js';
import { type InspectedAgent, managedResource, managerInputOf, refuseIfClosed } from './controlled-agent.js';
import { knownNode } from './known-nodes.js';
import { type CheckRequest, checkResource } from './resource-check.js';

/** In a worker, a call of a driver or of another port is passed to the agent. Its arguments have to be plain data. */
export interface WorkPorts extends PlanningPorts {
  /** Only `loss` needs it. */
  readonly status?: (() => StatusReport) | undefined;
}

export type Work = ReturnType<typeof createWork>;

export function createWork(ports: WorkPorts) {
  const { agent } = ports;
  const [changes, documents] = [new ChangePlanner(ports), new ConfigurationPlanner(ports)];
  return {
    plan: (mutation: Mutation) => changes.plan(mutation),
    planAll: (mutations: readonly Mutation[]) => changes.planAll(mutations),
    sideEffectsOf: (commands: readonly Command[]) => changes.sideEffectsOf(commands),
    confirm: (mutation: Mutation, digest: string) => changes.confirm(mutation, digest),
    confirmAll: (mutations: readonly Mutation[], digest: string) => changes.confirmAll(mutations, digest),
    preview: (mutation: Mutation) => changes.preview(mutation),
    previewAll: (mutations: readonly Mutation[]) => changes.previewAll(mutations),
    rehearse: (mutations: readonly Mutation[]) => changes.rehearse(mutations),
    export: () => documents.export(),
    previewDocument: (request: ApplyRequest) => documents.preview(request),
    planDocument: (request: ApplyRequest) => documents.plan(request),
    check: (request: CheckRequest) => checkResource(agent, ports.drivers, request, ports.hosts),
    explain: (sid: string) => explanationOf(agent, sid),
    loss: (node: string) => lossOf(ports, node),
    spread: (interrupts: boolean) => spreadOf(agent, interrupts),
    previewShutdown: (kind: 'reboot' | 'poweroff') =>
      stoppingWith(managerInputOf(agent), agent.node.cluster?.selfId ?? 0, kind),
  };
}

function explanationOf(agent: InspectedAgent, sid: string): Explanation {
  const input = managerInputOf(agent);
  const explanation = explain(input, managedResource(agent, sid));
  const { node } = agent;
  const cutOff = node.cluster && isolationOf(node, node.cluster, input.nowMs);
  if (cutOff === null) return explanation;
  // The log only shows what was decided before the isolation.
  const first = `${capitalized(isolationWarning(cutOff).text)}.`;
  return { ...explanation, sentences: [first, ...explanation.sentences] };
}

function lossOf({ agent, status: presentStatus }: WorkPorts, name: string): LossReport {
  assert(presentStatus !== undefined, 'the verdict on the loss of a node needs the status');
  const input = managerInputOf(agent);
  const { node } = agent;
  const attendance = node.cluster?.replica.view ? attendanceOf(node, node.cluster) : input;
  const { nodeId } = knownNode(input.state, name);
  const report = lossReport(input, nodeId, attendance);
  // The forecast of the status may be some seconds old.
  const status = { ...presentStatus(), losses: [{ node: report.node, ...summaryOf(report.resources) }] };
  const shown = status.nodes.find((each) => each.nodeId === nodeId);
  return shown === undefined || report.isOutOfReach ? report : { ...report, verdict: ifNodeFails(status, shown) };
}

function spreadOf(agent: InspectedAgent, interrupts: boolean): Spread {
  refuseIfClosed(agent);
  const input = managerInputOf(agent);
  if (input.state.disarm === null) return planSpread(input, interrupts);
  throw new HoldfastError(
    'HF_CONFLICT',
    "nothing can be moved while the cluster is disarmed: run 'holdfast arm' first",
  );
}
