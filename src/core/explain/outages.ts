/** Finds the running resources that a change would stop although they should run, and what becomes of them. */

import { isWanted, type ManagerInput } from '../manager/input.js';
import { Round } from '../manager/round.js';
import { type ClusterState, type Command, partsOf, type ServiceRecord } from '../state/cluster-state.js';
import { allRequirementsOf } from '../state/dependencies.js';
import { whyWaiting } from './explanation.js';
import { Forecast, finished, interruptedBy } from './forecast.js';

export interface Outages {
  /** Those that would stay down, each with a clause that could follow "because". */
  readonly lasting: ReadonlyMap<string, string>;
  /** Those that would start again on another node, with its id. */
  readonly arrivals: ReadonlyMap<string, number>;
}

export const noOutages: Outages = { lasting: new Map(), arrivals: new Map() };

export function outagesOf(present: ManagerInput, commands: readonly Command[]): Outages {
  const [forecast, baseline] = [new Forecast(present), new Forecast(present)];
  const before = { ...baseline.state, services: { ...baseline.state.services } };
  finished(forecast.begin());
  for (const command of commands) forecast.apply(command);
  const requested = { ...forecast.state, services: { ...forecast.state.services } };
  finished(forecast.settle());
  const named = commands.flatMap(partsOf).flatMap((part) => ('sid' in part ? part.sid : []));
  const underWay = named.filter((sid) => isInService(before.services[sid]) && !before.services[sid]?.running);
  const stopped = [...new Set([...interruptedBy(forecast.moves, before), ...underWay])]
    .flatMap((sid) => forecast.state.services[sid] ?? [])
    .filter((each) => shouldRun(each) && !isStoppedOnPurpose(each, before, requested))
    .filter(({ sid, running, nodeId }) => !running || nodeId !== before.services[sid]?.nodeId);
  if (stopped.length === 0) return noOutages;
  finished(baseline.begin());
  finished(baseline.settle());
  const round = new Round(forecast.input());
  const [lasting, arrivals] = [new Map<string, string>(), new Map<string, number>()];
  for (const resource of stopped) {
    const { sid, running, nodeId } = resource;
    const anyway = baseline.state.services[sid];
    if (!running && anyway?.running) lasting.set(sid, whyDown(resource, round));
    if (running && nodeId !== null && nodeId !== anyway?.nodeId) arrivals.set(sid, nodeId);
  }
  return { lasting, arrivals };
}

/** The other causes of a wait come with their remedy. */
function whyDown(resource: ServiceRecord, round: Round): string {
  const lost = round.lostRequirement(resource);
  return lost === null ? (whyWaiting(resource, round) ?? resource.reason) : `${lost}, so start that first`;
}

/** True if it runs, or is down only for a start, a move or a restart that is under way. */
export function isInService(resource: ServiceRecord | undefined): boolean {
  if (resource === undefined || resource.pendingChange !== undefined || !shouldRun(resource)) return false;
  return resource.isRestarting === true || ['started', 'migrate', 'relocate'].includes(resource.state);
}

export function shouldRun(resource: ServiceRecord | undefined): boolean {
  return resource !== undefined && (isWanted(resource) || (resource.isRestarting === true && !resource.removing));
}

/** Whoever stops a resource also asks for the stop of those that require it. */
function isStoppedOnPurpose(resource: ServiceRecord, before: ClusterState, requested: ClusterState): boolean {
  return allRequirementsOf(requested, resource).some(
    (each) => !each.removing && !shouldRun(each) && shouldRun(before.services[each.sid]),
  );
}
