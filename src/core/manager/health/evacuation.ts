/**
 * Evacuates degraded nodes, which are up but have lost storage or a network that their resources need (§8). This must never
 * make things worse, so each move needs a target that has what is missing, and only a few run at a time. The next ones
 * begin only if the fault persists.
 */

import { sometimes } from '../../marks.js';
import { situationOf } from '../../placement/query.js';
import { whyStuck } from '../../placement/reasons.js';
import { type EvacuationKind, isToBeKilled, type ServiceRecord } from '../../state/cluster-state.js';
import { isHalted, type ManagerInput, movesLive, presentLoads, wasEvacuated } from '../input.js';
import { firstDelayMs } from '../planner/back-off.js';
import { type Intent, queryOf } from '../planner/intents.js';
import type { Round } from '../round.js';
import { isSteady } from '../services/moves.js';
import type { Presence } from '../unstoppable.js';
import { faultsToReport, type HealthFault, healthFaults, isLasting } from './faults.js';

/**
 * Other nodes must have been healthy for this long. When storage or a switch recovers from an outage, the nodes detect
 * and report that one after another, and the last ones would appear degraded. Storage is checked every ten seconds, and
 * reported as often.
 */
const contrastMs = 25_000;
/** All nodes that see the same change have reported it within this time. */
const reportSpreadMs = 3_000;
/** Storage may recover minutes later on one node than on the others, and a killed VM loses its RAM contents. */
const killContrastMs = 120_000;
/** The first failed migration may be the fault of its target, so a second one is tried before a paused VM is killed. */
const migrationsBeforeKill = 2;
/** Its failed migrations say nothing about a kill, so their growing back-off does not delay it. */
const killDelayMs = firstDelayMs;
/**
 * If the fault has followed a resource to its new node, more moves would not help. It also does not fail back before
 * this time.
 */
const staysMs = 3_600_000;
/**
 * With thousands of resources that find no room elsewhere, a round would take too long. The next one continues with the
 * rest.
 */
const triesPerRound = 200;

/** A fault, with what has been observed of it so far. */
interface Lack extends HealthFault {
  readonly users: ReadonlySet<string>;
  /** The nodes that have been healthy for long enough to justify killing a resource. */
  readonly surelyBetter: readonly number[];
}

/** The resources that leave a node together, each with how. */
type Departures = ReadonlyMap<ServiceRecord, EvacuationKind>;

/** How a resource can leave its node, or why it stays, as the rest of a sentence that begins with the resource. */
type WayOut = { readonly rescue: EvacuationKind } | { readonly stays: string };

export function evacuationIntents(round: Round): Intent[] {
  const { state, leader } = round.input;
  const lacks = lacksIn(round);
  if (state.options.uselessNodes === 'tell') return [];
  // If no beacon was ever heard there, the bridge may be on a separate network.
  const lasting = lacks.filter((lack) => lack.better.length > 0 && isLasting(lack));
  const affected = lasting.flatMap(({ sids, nodeId }) =>
    round.recordsOf(sids).filter((each) => each.nodeId === nodeId),
  );
  const leaving = affected.flatMap((resource) => {
    const group = departuresWith(resource, lacks, round);
    return group === null ? [] : { resource, group };
  });
  const from = leader.triedEvacuations < leaving.length ? leader.triedEvacuations : 0;
  leader.triedEvacuations = from + triesPerRound < leaving.length ? from + triesPerRound : 0;
  return leaving.slice(from, from + triesPerRound).map(({ resource, group }) => leave(resource, group, lacks, round));
}

/** The end of the hour is recorded in the log, or the next leader would start it again. */
export function expireEvacuations({ pending, input: { leader, nowMs }, decided, commands }: Round): void {
  for (const { sid, uid, state } of pending.filter(wasEvacuated))
    if (state === 'started' && !decided.has(sid) && leader.lasting.ageMs(sid, uid, nowMs) >= staysMs)
      commands.push({ type: 'service-rescue-expired', sid, expectUid: uid });
}

function lacksIn({ input }: Round): Lack[] {
  const { leader, nowMs } = input;
  const all = healthFaults(presentLoads(input));
  const keyOf = ({ name, nodeId }: HealthFault, betterId: number): string => `${nodeId} ${betterId} ${name}`;
  const sinceMs = (key: string): number => leader.betterSinceMs.get(key) ?? nowMs;
  const keys = all.flatMap((fault) => fault.better.map((id) => keyOf(fault, id)));
  leader.betterSinceMs = new Map(keys.map((key) => [key, sinceMs(key)]));
  return [...all, ...justEnded(all, input)].map((fault) => {
    const betterFor = (ms: number): number[] => fault.better.filter((id) => nowMs - sinceMs(keyOf(fault, id)) >= ms);
    const [better, surelyBetter] = [betterFor(contrastMsOf(fault)), betterFor(killContrastMs)];
    return { ...fault, better, surelyBetter, users: new Set(fault.sids) };
  });
}

/** A node that has had its carrier for as long as this one has been without is not recovering from a shared outage. */
function contrastMsOf({ kind, lastsS }: HealthFault): number {
  return kind === 'subnet' ? Math.min(contrastMs, (lastsS ?? 0) * 1_000 - reportSpreadMs) : contrastMs;
}

/**
 * Returns the faults that have just ended. The first report of a change can hide a fault that the next one reveals: one
 * node hears beacons again, but it takes two to show that a third is isolated. With no better node, these faults only
 * block moves.
 */
function justEnded(current: readonly HealthFault[], { leader: { recentFaults }, nowMs }: ManagerInput): HealthFault[] {
  for (const [key, known] of recentFaults) {
    known.endedMs ??= nowMs;
    if (nowMs - known.endedMs >= reportSpreadMs) recentFaults.delete(key);
  }
  for (const fault of current) recentFaults.set(`${fault.nodeId} ${fault.name}`, { fault, endedMs: null });
  const ended = [...recentFaults.values()].filter(({ endedMs }) => endedMs !== null);
  return ended.map(({ fault }) => ({ ...fault, better: [], noWorse: [] }));
}

/**
 * Returns the departures of the resource and of those that a rule keeps on the same node; null if one of them has to
 * stay.
 */
function departuresWith(first: ServiceRecord, lacks: readonly Lack[], round: Round): Departures | null {
  const departures = new Map<ServiceRecord, EvacuationKind>();
  if (ignoredBeside(first, round) !== undefined) return null;
  const members = setBeside(first, round);
  const lacksOf = ({ sid }: ServiceRecord): Lack[] =>
    lacks.filter(({ nodeId, users }) => nodeId === first.nodeId && users.has(sid));
  const isCutOff = members.flatMap(lacksOf).some(cutsOffClients);
  for (const resource of members) {
    const own = lacksOf(resource);
    const way = wayOut(resource, own, isCutOff, round);
    if ('stays' in way || round.decided.has(resource.sid)) return null;
    const isKill = isStranded(resource, own, round);
    if (!isSteady(resource, round, isKill ? killDelayMs : undefined)) return null;
    departures.set(resource, isKill ? 'kill' : way.rescue);
  }
  return departures;
}

/**
 * True if a VM that is paused on an I/O error must be killed. QEMU flushes its disks at the end of a live migration, so
 * with an unflushed write, every migration fails for as long as the storage does. They are still tried until a kill is
 * allowed.
 */
function isStranded(resource: ServiceRecord, own: readonly Lack[], { input }: Round): boolean {
  if (input.state.options.uselessNodes !== 'all' || resource.failedMoves < migrationsBeforeKill) return false;
  const failing = own.filter(({ kind }) => kind === 'storage');
  return failing.length > 0 && failing.every(({ surelyBetter }) => surelyBetter.length > 0);
}

/**
 * Says what is left to save of a VM that `on-degraded=restart` may kill, because its storage has been lost for long
 * enough; null for any other resource.
 */
export function prospectOf(resource: ServiceRecord, { state, loads }: Presence): 'none' | 'migration' | null {
  if (state.options.uselessNodes !== 'all') return null;
  const lost = (loads.get(resource.nodeId ?? 0)?.supplies?.storage ?? []).filter(
    ({ silentS, sids }) => silentS * 1_000 >= killContrastMs && sids.includes(resource.sid),
  );
  if (lost.length === 0) return null;
  return isToBeKilled(resource) || lost.some(({ error }) => error === null) ? 'none' : 'migration';
}

/** Returns the resource, and the other members of its set that are started on its node. */
function setBeside(resource: ServiceRecord, round: Round): ServiceRecord[] {
  const isBeside = ({ sid, state, nodeId }: ServiceRecord): boolean =>
    sid !== resource.sid && state === 'started' && nodeId === resource.nodeId;
  return [resource, ...round.membersOf(resource).filter(isBeside)];
}

/** An operator may be working on such a member of its set, which would lose what it requires. */
function ignoredBeside(resource: ServiceRecord, round: Round): ServiceRecord | undefined {
  const { state } = round;
  const sids = round.membersOf(resource).map(({ sid }) => sid);
  return Object.values(state.services).find(
    (each) =>
      each.state === 'ignored' &&
      each.nodeId === resource.nodeId &&
      each.bootId !== null &&
      each.requires.some((sid) => sids.includes(sid)),
  );
}

function cutsOffClients(fault: HealthFault): boolean {
  return fault.kind === 'subnet' && isLasting(fault);
}

/**
 * @param own the faults of its node that affect the resource
 * @param isCutOff a floating IP address of its set has no carrier. The set then serves nobody, so it may be interrupted, and
 * as often as cables fail, which its moves do not cause.
 */
function wayOut(resource: ServiceRecord, own: readonly HealthFault[], isCutOff: boolean, round: Round): WayOut {
  const remedy = "move it with 'holdfast migrate'";
  if (wasEvacuated(resource) && !isCutOff)
    return { stays: `stays there, because it was already evacuated within the last hour: ${remedy}` };
  const mayInterrupt = round.state.options.uselessNodes === 'all';
  const silent = own.filter(({ kind }) => kind === 'storage');
  if (silent.length === 0 || isHalted(round.input, resource)) {
    if (mayInterrupt || isCutOff || movesLive(resource, round.hostOf(resource))) return { rescue: 'move' };
    return { stays: 'stays there, because it cannot migrate live' };
  }
  // The guest may want to see the errors, for instance because it mirrors its disks.
  if (silent.some(({ error }) => error !== null))
    return { stays: 'stays there, because the I/O errors have not paused it' };
  // A live migration waits for its last writes, which never complete.
  if (mayInterrupt) return { rescue: 'kill' };
  return { stays: 'waits for the storage, because a live migration would freeze it' };
}

function leave(first: ServiceRecord, group: Departures, lacks: readonly Lack[], round: Round): Intent {
  const concerned = lacks.filter(({ users }) => [...group.keys()].some(({ sid }) => users.has(sid)));
  const here = concerned.filter(({ nodeId }) => nodeId === first.nodeId);
  const isKill = [...group.values()].includes('kill');
  // The last node with an uplink hears no beacons, because this one has lost its own uplink.
  const isExplained = ({ kind, name }: Lack): boolean =>
    kind === 'silence' && here.some((lack) => lack.kind === 'uplink' && lack.name === name);
  // The target must have everything that these VMs need, not only what is missing here.
  const isBetter = (id: number, { better, surelyBetter, noWorse = [] }: Lack): boolean =>
    (isKill ? surelyBetter : better).includes(id) || noWorse.includes(id);
  const isFit = (id: number): boolean =>
    here.every((lack) => isBetter(id, lack)) && !concerned.some((lack) => lack.nodeId === id && !isExplained(lack));
  sometimes('evacuated');
  const { placement } = round;
  const homeIds = [...placement.placesOf(placement.setOf(first.sid)).keys()].filter((id) => id !== first.nodeId);
  return {
    cause: 'evacuation',
    resource: first,
    excludes: ({ nodeId, name }) => {
      if (!isFit(nodeId)) return `${name} has not been healthy for long enough`;
      return homeIds.length === 0 || homeIds.includes(nodeId) ? null : 'it follows the members that have already left';
    },
    reason: (_, targetId) => `${loss(here, round)}, which ${round.nameOf(targetId)} still has`,
    relocates: (member) => group.get(member) === 'kill',
    longestDelayMs: isKill ? killDelayMs : undefined,
    memoOf: (member) => ({ rescue: group.get(member) ?? 'move' }),
  };
}

/** Such as `node1 has lost its storage /srv/nas`. */
function loss(here: readonly HealthFault[], round: Round): string {
  const names = here.map(({ kind, name }) => `${kind === 'storage' ? 'storage' : 'network'} ${name}`);
  return `${round.nameOf(here[0]?.nodeId ?? null)} has lost its ${names.join(' and its ')}`;
}

/** Says what a running resource lacks on its node, and what follows from that; null if it lacks nothing. */
export function whatItLacks(resource: ServiceRecord, round: Round): string | null {
  const faults = faultsToReport(presentLoads(round.input)).filter(({ nodeId }) => nodeId === resource.nodeId);
  const faultsOf = ({ sid }: ServiceRecord): HealthFault[] => faults.filter(({ sids }) => sids.includes(sid));
  const own = faultsOf(resource);
  if (own.length === 0 || !resource.running) return null;
  const { sid } = resource;
  const what = loss(own, round);
  const policy = round.state.options.uselessNodes;
  const isOne = own.length === 1;
  const nowhere = own.find(({ better, noWorse = [] }) => better.length === 0 && (isOne || noWorse.length === 0));
  if (nowhere !== undefined) return `${what}, and no other node is known to have ${isOne ? 'it' : nowhere.name}`;
  if (own.every(({ lastsS }) => lastsS === null))
    return `${what}, or is on a separate network, so ${sid} stays: move it with 'holdfast migrate'`;
  if (policy === 'tell') return `${what}, and ${sid} stays there, because the option on-degraded is 'warn'`;
  const ignored = ignoredBeside(resource, round);
  if (ignored !== undefined) return `${what}, and ${sid} stays there for ${ignored.sid}, which is not managed`;
  const members = setBeside(resource, round);
  const starting = members.find(({ running }) => !running);
  if (starting !== undefined) return `${what}, and ${sid} leaves only once ${starting.sid} has started`;
  for (const each of members) {
    const way = wayOut(each, faultsOf(each), members.flatMap(faultsOf).some(cutsOffClients), round);
    const subject = each === resource ? sid : `${sid} is kept together with ${each.sid}, which`;
    if ('stays' in way) return `${what}, and ${subject} ${way.stays}`;
  }
  const cause = whyStuck(situationOf(round.placement, queryOf({ cause: 'evacuation', resource })));
  if (cause !== null) return `${what}, and ${sid} stays there, because ${cause.reason}`;
  if (resource.failedMoves === 0 || !isHalted(round.input, resource))
    return `${what}, and ${sid} will be evacuated once a node with room has been healthy for long enough`;
  const next =
    policy === 'all'
      ? 'it will be restarted on another node if the fault persists'
      : "it waits for the storage, unless you restart it on another node with 'holdfast relocate'";
  return `${what}, and the live migration of ${sid} has failed, which is expected while writes cannot be flushed: ${next}`;
}
