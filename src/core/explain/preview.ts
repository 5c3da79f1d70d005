/** Previews a change: forecasts the cluster with it and without it, and reports the difference. */

import { healthFaults } from '../manager/health/faults.js';
import { isWanted, type ManagerInput, resourcesOf } from '../manager/input.js';
import { Round } from '../manager/round.js';
import { objectionToRequest } from '../manager/services/moves.js';
import { compareSids } from '../names.js';
import { addedNotes } from '../placement/compiled-rules.js';
import type { PlacementContext } from '../placement/context.js';
import type { Reason } from '../placement/filters.js';
import { type ClusterState, type Command, partsOf } from '../state/cluster-state.js';
import { seeksNode } from '../state/service-states.js';
import { list, plural } from '../text.js';
import { type BlockedResource, blockedResources, misplacedResources, withheldFailbacks } from './blocked.js';
import { whyWaiting } from './explanation.js';
import { causedMoves, Forecast, finished, interruptedBy, type PreviewedMove } from './forecast.js';

export interface Place {
  readonly node: string | null;
  readonly state: string;
}

export interface Preview {
  /** Why the change would be refused; null if it would be accepted. */
  readonly refused: string | null;
  /** The cluster is already as requested, so nothing would be committed. Absent otherwise. */
  readonly unchanged?: true;
  /** The resources whose node or state would change, as they are now. */
  readonly before: Readonly<Record<string, Place>>;
  /** The same resources after the change. */
  readonly after: Readonly<Record<string, Place>>;
  /** In the order in which they would happen. */
  readonly moves: readonly PreviewedMove[];
  /** The running resources that would be stopped, if only for a while. */
  readonly interrupted?: readonly string[];
  /** Resources that should run and would find no node. */
  readonly unplaced: readonly { readonly sid: string; readonly reason: string }[];
  /** Resources that would be blocked on a node being drained, unless they are blocked already. */
  readonly staying: readonly (BlockedResource & { readonly node: string })[];
  /** Resources that may end up elsewhere, for a reason that is among the warnings. Absent if there are none. */
  readonly unchecked?: readonly string[];
  /** For instance rules that would no longer be in force. */
  readonly warnings: readonly string[];
  /** Only for the start of a rolling reboot: the same moves, turn by turn. */
  readonly rollingReboot?: RebootPlan;
  /** A change that is sent with `?preview=DIGEST` is made only if it still has this effect. The agent adds it. */
  readonly digest?: string;
}

export interface RebootPlan {
  /** In their order. */
  readonly turns: readonly PlannedTurn[];
  /** The moves after the last turn, which give the nodes their resources back. */
  readonly refill: readonly PreviewedMove[];
  /** The nodes that are not rebooted, each with a clause that could follow "because". */
  readonly omitted: readonly { readonly node: string; readonly reason: string }[];
}

export interface PlannedTurn {
  readonly node: string;
  /** Why it needs a reboot, as a clause; null if nothing calls for one. */
  readonly need: string | null;
  /** Its evacuation, and what rules bring back afterwards. */
  readonly moves: readonly PreviewedMove[];
  /** The names of the programs that it runs before it reboots. */
  readonly hooks: readonly string[];
  /** The unmanaged guests that go down with it. */
  readonly unmanagedGuests: number;
}

export const noEffect: Preview = {
  refused: null,
  before: {},
  after: {},
  moves: [],
  interrupted: [],
  unplaced: [],
  staying: [],
  warnings: [],
};

/**
 * Previews commands. The commands of a step are applied together, once the previous step has played out. A large change
 * takes seconds to preview, so the agent leaves this to a worker.
 * @param found see `Forecast`
 */
export function previewCommands(
  present: ManagerInput,
  steps: readonly (readonly Command[])[],
  found?: ReadonlyMap<string, number>,
): Preview {
  const { state } = present;
  const [forecast, baseline] = [new Forecast(present, found), new Forecast(present)];
  finished(forecast.begin());
  const last = steps.findLast((commands) => commands.length > 0);
  for (const commands of steps) {
    for (const command of commands) {
      const result = forecast.apply(command);
      if (!result.ok) return { ...noEffect, refused: result.message };
    }
    // The next step follows at once, so no time passes before it.
    if (commands.length > 0) finished(commands === last ? forecast.settle() : forecast.run());
  }
  finished(baseline.begin());
  finished(baseline.settle());
  const [anyway, final] = [new Round(baseline.input()), new Round(forecast.input())];
  const named = new Set(
    steps
      .flat()
      .flatMap(partsOf)
      .flatMap((part) => ('sid' in part ? part.sid : [])),
  );
  const moves = causedMoves(forecast, baseline);
  const unsettled = forecast.hasSettled ? [] : ['the cluster would not settle: some resources would keep moving'];
  const unchecked = [...uncheckedArrivals(present, moves), ...racingMoves(forecast, moves)];
  return {
    refused: null,
    ...changesOf(state, baseline.state, forecast),
    moves,
    interrupted: interruptedBy(moves, state),
    unplaced: newlyUnplaced(anyway, final, named),
    staying: newlyBlocked(anyway, final),
    ...(unchecked.length > 0 && { unchecked: unchecked.map(({ sid }) => sid) }),
    warnings: [
      ...new Set(unchecked.map(({ warning }) => warning)),
      ...unmigratedWarnings(unmigratedIn(forecast).filter(({ sid }) => !baseline.failedMigrations.has(sid))),
      ...newly(withheldFailbacks, anyway, final).map(([sid, cause]) => `${sid} stays where it is, because ${cause}`),
      ...arrivalWarnings(present, moves),
      ...jobWarnings(present, moves),
      ...warningsOf(anyway.input, final.input),
      ...newly(misplacedResources, anyway, final).map(([sid, why]) => `${sid}: ${why}`),
      ...unsettled,
    ],
  };
}

/** Returns why the planner would refuse a requested move in this state, which need not be the committed one. */
export function objectionIn(input: ManagerInput, state: ClusterState, sid: string, nodeId: number): Reason | undefined {
  return objectionToRequest(placementAfterRequests(input, state, sid), sid, nodeId);
}

/** Returns the placement in which the moves that were requested earlier have begun, except for that of this resource. */
export function placementAfterRequests(input: ManagerInput, state: ClusterState, sid?: string): PlacementContext {
  const { placement } = new Round(state === input.state ? input : new Forecast({ ...input, state }).input());
  for (const { sid: other, order } of Object.values(state.services))
    if (order !== null && other !== sid && placement.resource(other)?.occupies) placement.move(other, order.nodeId);
  return placement;
}

export function changesOf(
  old: ClusterState,
  anyway: ClusterState,
  forecast: Forecast,
): Pick<Preview, 'before' | 'after'> {
  const before: Record<string, Place> = {};
  const after: Record<string, Place> = {};
  const now = forecast.state;
  const sids = new Set([...Object.keys(old.services), ...Object.keys(now.services)]);
  for (const sid of [...sids].sort(compareSids)) {
    const [was, is] = [old.services[sid], now.services[sid]];
    if ([was, anyway.services[sid]].some((each) => each?.state === is?.state && each?.nodeId === is?.nodeId)) continue;
    if (was !== undefined) before[sid] = { node: forecast.nameOf(was.nodeId), state: was.state };
    if (is !== undefined) after[sid] = { node: forecast.nameOf(is.nodeId), state: is.state };
  }
  return { before, after };
}

function newlyUnplaced(before: Round, after: Round, named: ReadonlySet<string>): Preview['unplaced'] {
  const unplacedIn = ({ input }: Round) =>
    resourcesOf(input).filter((each) => isWanted(each) && (seeksNode(each.state) || offStates.includes(each.state)));
  const known = new Set(unplacedIn(before).map(({ sid }) => sid));
  return unplacedIn(after)
    .filter(({ sid }) => named.has(sid) || !known.has(sid))
    .map((resource) => ({ sid: resource.sid, reason: whyWaiting(resource, after) ?? resource.reason }));
}

const offStates: readonly string[] = ['stopped', 'error'];

/** A VM that no live migration gets off its node. */
export interface Unmigrated {
  readonly sid: string;
  readonly isRestarted: boolean;
  /** Why its migration would fail, as a clause. */
  readonly cause: string;
}

/** Returns the VMs that the command would have to move, and that would fail to migrate. */
export function unmigratedAfter(present: ManagerInput, command: Command): Unmigrated[] {
  const forecast = new Forecast(present);
  finished(forecast.begin());
  forecast.apply(command);
  finished(forecast.settle());
  return unmigratedIn(forecast);
}

function unmigratedIn({ failedMigrations, moves }: Forecast): Unmigrated[] {
  const lastMoves = new Map(moves.map((move) => [move.sid, move]));
  return [...failedMigrations].flatMap(([sid, cause]) => {
    const last = lastMoves.get(sid);
    if (last?.how === 'migrate') return [];
    // A VM is also stopped and started with one that it requires.
    const isRestarted = last?.how === 'relocate' || last?.how === 'start';
    return { sid, isRestarted, cause };
  });
}

/** Returns one for each cause and fate. It names every VM, because that is what announces a restart. */
export function unmigratedWarnings(all: readonly Unmigrated[]): string[] {
  const groups = new Map<string, Unmigrated & { readonly sids: string[] }>();
  for (const each of all) {
    const key = `${each.isRestarted} ${each.cause}`;
    const group = groups.get(key) ?? { ...each, sids: [] };
    groups.set(key, group);
    group.sids.push(each.sid);
  }
  return [...groups.values()].map(({ sids, isRestarted, cause }) => {
    const fate = isRestarted
      ? `will be restarted on another node once ${plural(sids.length, 'its migration has', 'their migrations have')} failed`
      : plural(sids.length, 'stays where it is', 'stay where they are');
    return `${sids.join(', ')} ${fate}, because ${cause}`;
  });
}

/** A node finds out whether a resource needs the storage or network that it has lost only once it knows or runs that. */
function uncheckedArrivals({ loads, state }: ManagerInput, moves: readonly PreviewedMove[]) {
  const degraded = new Set(healthFaults(loads).map(({ nodeId }) => state.nodes[nodeId]?.name));
  const lastMoves = new Map(moves.map((move) => [move.sid, move]));
  return [...lastMoves.values()].flatMap(({ sid, how, to }) => {
    const isNew = how === 'start' && !(sid in state.services);
    if (!degraded.has(to ?? '') || !(isNew || how === 'migrate' || how === 'relocate')) return [];
    const fate = isNew ? `starts on another node than ${to}` : `may leave ${to} again at once`;
    return { sid, warning: `${sid} ${fate} if it needs the storage or network that ${to} has lost` };
  });
}

/** Moves that wait for a probe, or for their migrations to fail, choose their nodes in an order that no forecast knows. */
export function racingMoves({ failedMigrations }: Pick<Forecast, 'failedMigrations'>, moves: readonly PreviewedMove[]) {
  const adopted = new Set(moves.flatMap(({ sid, how }) => (how === 'adopt' ? sid : [])));
  const afterProbe = moves.flatMap(({ sid, how }) =>
    adopted.has(sid) && (how === 'migrate' || how === 'relocate') ? sid : [],
  );
  const afterFailure =
    failedMigrations.size > 1 ? moves.flatMap(({ sid }) => (failedMigrations.has(sid) ? sid : [])) : [];
  const sids = [...new Set([...(afterProbe.length > 1 ? afterProbe : []), ...afterFailure])];
  const warning = `${list(sids)} may end up on other nodes than shown, depending on which of them moves first`;
  return sids.map((sid) => ({ sid, warning }));
}

/** Names the media and disks that resources would lack on their new nodes. */
function arrivalWarnings({ loads, state }: ManagerInput, moves: readonly PreviewedMove[]): string[] {
  return [...loads].flatMap(([nodeId, { obstacles }]) => {
    const name = state.nodes[nodeId]?.name;
    const arrives = (sid: string): boolean => moves.some((move) => move.sid === sid && move.to === name);
    return obstacles.flatMap(({ sid, text, concerns }) =>
      concerns === 'start' && arrives(sid) ? `${sid} on ${name}: ${text}` : [],
    );
  });
}

/** Only a requested move begins in spite of a blocker. The driver then waits for one that ends by itself. */
function jobWarnings({ loads }: ManagerInput, moves: readonly PreviewedMove[]): string[] {
  const blockers = [...loads.values()].flatMap(({ migrationBlockers = [] }) => migrationBlockers);
  return blockers.flatMap(({ sid, reason, remedy }) => {
    const migrates = moves.some((move) => move.sid === sid && move.how === 'migrate');
    return remedy === undefined && migrates ? `${sid} cannot leave yet, because ${reason}` : [];
  });
}

function newlyBlocked(before: Round, after: Round): Preview['staying'] {
  const known = new Set([...blockedResources(before).values()].flat().map(({ sid, reason }) => sid + reason));
  return [...blockedResources(after)].flatMap(([nodeId, services]) =>
    services
      .filter(({ sid, reason }) => !known.has(sid + reason))
      .map((resource) => ({ ...resource, node: after.nameOf(nodeId) })),
  );
}

/** Returns the entries that `find` has only after the change. */
function newly(find: (round: Round) => ReadonlyMap<string, string>, before: Round, after: Round): [string, string][] {
  const known = find(before);
  return [...find(after)].filter(([sid]) => !known.has(sid));
}

function warningsOf({ rules: was, unheard }: ManagerInput, { rules: is }: ManagerInput): string[] {
  const notes = addedNotes([...was.dropped, ...was.warnings], [...is.dropped, ...is.warnings]);
  const unknown = 'some nodes have not reported yet, so it is not known what they are running';
  return unheard.size === 0 ? notes : [...notes, unknown];
}
