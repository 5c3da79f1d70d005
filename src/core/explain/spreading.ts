/**
 * Rebalances the running resources on an operator's request, for instance after a node has returned. Automatic
 * balancing (manager/balancing.ts) makes one move at a time and needs measured loads. This plans all
 * moves at once, and counts resources where their loads are unknown.
 */

import { isWanted, type ManagerInput, movesLive, resourcesOf } from '../manager/input.js';
import { Round } from '../manager/round.js';
import { compareSids } from '../names.js';
import { type RunningSet, runningSets } from '../placement/balancing.js';
import { type PlacementNode, sizeOf } from '../placement/context.js';
import { vetoOf } from '../placement/objections.js';
import { loadOf } from '../placement/scores.js';

export interface SpreadMove {
  /** A rule keeps the others on the same node as the first one, so they move too. */
  readonly sids: readonly string[];
  readonly from: string;
  readonly to: string;
  /** False if it is stopped and started again. */
  readonly isLive: boolean;
  /** A clause that could follow "because". */
  readonly reason: string;
}

export interface Spread {
  readonly moves: readonly SpreadMove[];
  /** Resources whose move would help, each with the reason why it stays, as a clause. */
  readonly stays: readonly { readonly sid: string; readonly node: string; readonly reason: string }[];
  /** The number of resources on each eligible node. */
  readonly nodes: readonly { readonly name: string; readonly before: number; readonly after: number }[];
}

interface Unit extends Omit<RunningSet, 'targets'> {
  readonly isLive: boolean;
  /** Why it must not move, as a clause; null if it may. */
  readonly obstacle: string | null;
  /**
   * Its possible targets. Each planned move can only rule out more of them, so one that is ruled out is not checked
   * again.
   */
  readonly targets: Set<PlacementNode>;
}

interface Measure {
  readonly unit: 'resources' | 'load';
  /** The load of each node now, by node id. It changes with each planned move. */
  readonly loads: Map<number, number>;
  /** The smallest gain that justifies a move, as a share of the spread between the nodes. */
  readonly margin: number;
  weight(unit: Unit, node: PlacementNode): number;
}

/** With more, the agent would be busy for too long. The command can be repeated. */
const maxMoves = 100;

/** @param interrupts also moves resources that cannot migrate live */
export function planSpread(input: ManagerInput, interrupts: boolean): Spread {
  const round = new Round(input);
  const { placement } = round;
  const units = unitsOf(round, interrupts);
  const measure = measureOf(round);
  const counts = new Map(placement.available.map(({ nodeId }) => [nodeId, placement.usage.resources(nodeId)]));
  const before = new Map(counts);
  const moved = new Map<Unit, SpreadMove>();
  while (moved.size < maxMoves) {
    const left = units.filter((unit) => unit.obstacle === null && !moved.has(unit));
    const best = bestMove(left, placement.available, measure);
    if (best === null) break;
    const { unit, target } = best;
    moved.set(unit, describe(unit, target, measure));
    for (const [node, sign] of [[unit.source, -1] as const, [target, 1] as const]) {
      measure.loads.set(node.nodeId, loadAt(node, measure) + sign * measure.weight(unit, node));
      counts.set(node.nodeId, (counts.get(node.nodeId) ?? 0) + sign * unit.sids.length);
    }
    // Later moves take this one into account.
    for (const sid of unit.sids) placement.move(sid, target.nodeId);
  }
  const rest = units.filter((unit) => !moved.has(unit));
  return {
    moves: [...moved.values()],
    stays: rest.flatMap((unit) => staying(unit, placement.available, measure)),
    nodes: placement.available.map(({ nodeId, name }) => {
      return { name, before: before.get(nodeId) ?? 0, after: counts.get(nodeId) ?? 0 };
    }),
  };
}

function loadAt({ nodeId }: PlacementNode, { loads }: Measure): number {
  return loads.get(nodeId) ?? 0;
}

function describe({ sids, source, isLive }: Unit, target: PlacementNode, measure: Measure): SpreadMove {
  const shown = (node: PlacementNode): string =>
    measure.unit === 'resources' ? `${loadAt(node, measure)}` : `${Math.round(loadAt(node, measure) * 100)} %`;
  const reason = `${source.name} has ${shown(source)} ${measure.unit}, and ${target.name} has ${shown(target)}`;
  return { sids, from: source.name, to: target.name, isLive, reason };
}

// ---- what could move ----

function unitsOf(round: Round, interrupts: boolean): Unit[] {
  const units = runningSets(round.placement).flatMap((set): Unit[] => {
    const members = round.recordsOf(set.sids);
    if (!members.every((member) => member.order === null && isWanted(member))) return [];
    const isLive = members.every((member) => movesLive(member, round.hostOf(member)));
    const interruption = isLive || interrupts ? null : 'it would be interrupted, which needs --interrupt';
    const obstacle = members.every(({ autoRebalance }) => autoRebalance) ? interruption : 'it has auto-rebalance=0';
    return [{ ...set, sids: [...set.sids].sort(compareSids), targets: new Set(set.targets), isLive, obstacle }];
  });
  return units.sort((a, b) => Number(b.isLive) - Number(a.isLive) || compareSids(a.sids[0] ?? '', b.sids[0] ?? ''));
}

// ---- what a move is worth ----

function measureOf({ placement, input, state }: Round): Measure {
  const { usage, scheduling } = placement;
  const isKnown = resourcesOf(input).every(
    (each) => each.state !== 'started' || sizeOf(placement.resource(each.sid)) > 0,
  );
  if (scheduling === 'basic' || !usage.known || !isKnown) {
    const loads = new Map(usage.nodes.map(({ nodeId, resources }) => [nodeId, resources]));
    return { unit: 'resources', loads, margin: 0, weight: ({ sids }) => sids.length };
  }
  const weight: Measure['weight'] = ({ cpusOn, memoryBytes }, { load }) =>
    loadOf({
      cpus: cpusOn(load?.cpus ?? 1),
      memoryBytes,
      maxCpus: load?.cpus ?? 1,
      maxMemoryBytes: load?.memoryBytes ?? 1,
    });
  const loads = new Map(usage.nodes.map((node) => [node.nodeId, loadOf(node)]));
  return { unit: 'load', loads, margin: state.options.autoRebalanceMargin, weight };
}

/**
 * Returns how much a move narrows the gap between the two nodes; 0 if it does not. Each move lowers the sum of the
 * squared loads, so a series of moves terminates.
 */
function gainOf(unit: Unit, target: PlacementNode, measure: Measure): number {
  const [source, there] = [loadAt(unit.source, measure), loadAt(target, measure)];
  const left = source - measure.weight(unit, unit.source);
  const joined = there + measure.weight(unit, target);
  const squares = source ** 2 + there ** 2;
  const gain = squares - left ** 2 - joined ** 2;
  const isWorthIt =
    gain > 1e-9 && Math.abs(source - there) - Math.abs(left - joined) > measure.margin * (source - there);
  return isWorthIt ? gain : 0;
}

/**
 * Returns the best move from the busiest node to the least busy one for which any move exists. On a tie, the first unit
 * wins.
 */
function bestMove(units: readonly Unit[], available: readonly PlacementNode[], measure: Measure) {
  // The nodes are sorted by name, and the sort is stable.
  const emptiestFirst = [...available].sort((a, b) => loadAt(a, measure) - loadAt(b, measure));
  for (const source of [...emptiestFirst].reverse()) {
    const here = units.filter((unit) => unit.source === source);
    for (const target of emptiestFirst) {
      const candidates = here
        .filter((unit) => unit.targets.has(target))
        .map((unit) => ({ unit, gain: gainOf(unit, target, measure) }))
        .filter(({ gain }) => gain > 0)
        .sort((a, b) => b.gain - a.gain);
      for (const { unit } of candidates) {
        if (vetoOf(unit.situation, target) === undefined) return { unit, target };
        unit.targets.delete(target);
      }
    }
  }
  return null;
}

function staying(unit: Unit, available: readonly PlacementNode[], measure: Measure): Spread['stays'] {
  const helping = available.filter((node) => node !== unit.source && gainOf(unit, node, measure) > 0);
  if (helping.length === 0) return [];
  const isAllowed = helping.some((node) => unit.targets.has(node));
  const reason = isAllowed && unit.obstacle !== null ? unit.obstacle : 'no less loaded node can take it';
  return unit.sids.map((sid) => ({ sid, node: unit.source.name, reason }));
}
