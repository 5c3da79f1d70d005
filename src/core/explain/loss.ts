/** Forecasts the loss of a node: where its resources fail over to, and which find no node, or none with enough memory. */

import { isWanted, type ManagerInput } from '../manager/input.js';
import { selectStart } from '../manager/planner/planner.js';
import { Round } from '../manager/round.js';
import { startIntent } from '../manager/services/services.js';
import type { ServiceRecord } from '../state/cluster-state.js';
import { mayRun, seeksNode } from '../state/service-states.js';
import { whyWaiting } from './explanation.js';
import { Forecast } from './forecast.js';

export interface DisplacedService {
  readonly sid: string;
  /** The node on which it would start; null if none can take it. */
  readonly node: string | null;
  /** The node has too little free memory for it, or there is none because of memory. */
  readonly lacksMemory: boolean;
  /** The reason for this node, or for none, as a clause that could follow "because". */
  readonly reason: string;
}

export interface Loss {
  /** The resources that would have to fail over, in the order in which they would be placed. */
  readonly displaced: readonly DisplacedService[];
  readonly forecast: Forecast;
}

/** Explaining why a resource finds no node means checking every node, which takes up to 0.1 ms. */
const resourcesPerStep = 50;

/** Works in steps, because the agent sends no heartbeat while it computes. It copies the state in the first one. */
export function* lossSteps(present: ManagerInput, nodeId: number): Generator<undefined, Loss> {
  const members = new Map([...present.members].filter(([id]) => id !== nodeId));
  const unheard = new Set([...present.unheard].filter((id) => id !== nodeId));
  const forecast = new Forecast({ ...present, members, unheard });
  const { state } = forecast;
  const sids = new Set(present.index.order.filter((sid) => isDisplaced(state.services[sid], nodeId)));
  if (sids.size === 0) return { displaced: [], forecast };
  for (const sid of servedOnlyBy(nodeId, present)) forecast.frozen.add(sid);
  yield* forecast.begin();
  // The dependants on other nodes are stopped while the node is being fenced.
  forecast.apply({ type: 'node-state', nodeId, state: 'fence' });
  yield* forecast.run();
  forecast.apply({ type: 'node-fenced', nodeId, bootId: state.nodes[nodeId]?.bootId ?? '', proof: 'operator' });
  yield* forecast.settle();
  const round = new Round(forecast.input());
  const displaced: DisplacedService[] = [];
  const started = forecast.moves.map(({ sid }) => sid).filter((sid) => sids.has(sid));
  for (const resource of round.recordsOf([...new Set([...started, ...sids])])) {
    displaced.push(fateOf(resource, forecast, round));
    if (displaced.length % resourcesPerStep === 0) yield;
  }
  return { displaced, forecast };
}

/** Returns the resources on other nodes whose DRBD primary has lost its disk, and works on the replica of this one. */
function servedOnlyBy(nodeId: number, { loads, state }: ManagerInput): string[] {
  const replicas = [...loads].flatMap(([id, { drbd = [] }]) => (id === nodeId ? [] : drbd));
  const diskless = replicas.flatMap(({ sid, isPrimary, disk }) => (isPrimary && disk === 'Diskless' ? sid : []));
  return diskless.filter((sid) => state.services[sid]?.drbd?.nodeIds.includes(nodeId));
}

function fateOf(resource: ServiceRecord, { starts }: Forecast, round: Round): DisplacedService {
  const { sid, state, nodeId } = resource;
  if (state === 'started' && round.hostOf(resource) !== undefined) {
    const start = starts.get(sid);
    const { reason = resource.reason, lacksMemory = false } = start?.nodeId === nodeId ? start : {};
    return { sid, node: round.nameOf(nodeId), lacksMemory, reason };
  }
  const missing = resource.requires.find((each) => round.state.services[each]?.running !== true);
  if (missing !== undefined && round.state.disarm === null) {
    const reason = round.lostRequirement(resource) ?? `it requires ${missing}, which would not run`;
    return { sid, node: null, lacksMemory: false, reason };
  }
  const lacksMemory =
    missing === undefined && seeksNode(state) && selectStart(startIntent(resource, round), round).lacksMemory;
  return { sid, node: null, lacksMemory, reason: whyWaiting(resource, round) ?? resource.reason };
}

function isDisplaced(resource: ServiceRecord | undefined, nodeId: number): boolean {
  if (resource === undefined || !mayRun(resource.state) || !isWanted(resource)) return false;
  return resource.nodeId === nodeId || resource.targetId === nodeId;
}
