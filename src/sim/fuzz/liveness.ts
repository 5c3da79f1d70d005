/**
 * Liveness after a random run. All faults are repaired, a user ends maintenance and re-arms the cluster, and then
 * everything has to settle: all nodes are in one view, and every resource that can run runs once, where it should. No
 * user touches a resource. What "should" means is decided here, from the committed state and from what truly runs, and
 * not by the code under test.
 */

import { isDeepStrictEqual } from 'node:util';
import { isShutDown } from '../../core/state/cluster-shutdown.js';
import {
  type ClusterState,
  type Command,
  isHeldByOther,
  isSameHost,
  type NodeRecord,
  type ServiceRecord,
} from '../../core/state/cluster-state.js';
import { allRequirementsOf } from '../../core/state/dependencies.js';
import { currentIdsOf } from '../../core/state/drbd.js';
import { sameVotes } from '../../core/state/electorate.js';
import { activeReboot, isHeldForReboot } from '../../core/state/rolling-reboot.js';
import { mayRun } from '../../core/state/service-states.js';
import { newestDefinitionOn } from '../../core/state/unstored.js';
import {
  couldTake,
  fitsInMemory,
  freeNodes,
  matesOf,
  predecessorsOf,
  runsOnIgnored,
  shouldRun,
  waitsForOperator,
  without,
} from '../invariants/eligibility.js';
import { excuseIn, type Pleas } from '../invariants/excuses.js';
import { lacksData } from '../invariants/rules/data.js';
import { breachAt, isAt, type RulesInForce, rulesInForce } from '../invariants/rules/placement.js';
import { checkStatus } from '../invariants/rules/status.js';
import type { Verdict } from '../invariants/verdict.js';
import type { SimNode } from '../world/node.js';
import { SimSan } from '../world/san.js';
import type { World } from '../world/world.js';

/** The cluster has settled when nothing has changed for this many checks. */
const quietChecks = 3;
/**
 * A node that has left the ring waits before it rejoins, twice as long after each rejoin that did not last. From this
 * many on, it would wait for longer than the run lasts.
 */
const patientReturns = 2;

/** After a fault, a node's storage and network must be healthy for this long before VMs fail back. */
const probationMs = 630_000;

/** Something that is not as it should be. */
interface Problem {
  readonly text: string;
  readonly pleas: Pleas;
}

export interface SettlingInput {
  readonly world: World;
  readonly verdict: Verdict;
  /** Returns the excuses that cover everything about a resource. */
  readonly pleasOf: (sid: string) => Pleas;
  readonly ask: (node: SimNode, command: Command) => unknown;
}

export class Settling {
  readonly #input: SettlingInput;
  readonly #world: World;
  #problems: readonly Problem[] = [];
  #quiet = 0;
  #before = { index: -1, epochs: '' };

  constructor(input: SettlingInput) {
    this.#input = input;
    this.#world = input.world;
  }

  get isDone(): boolean {
    return this.#quiet >= quietChecks;
  }

  /** Call this every two seconds. */
  check(): void {
    const world = this.#world;
    const asked = this.#clearUp();
    const epochs = world.nodes.map(({ agent }) => agent?.node.cluster?.replica.view?.epoch ?? 0).join(' ');
    const now = { index: world.invariants.committedIndex, epochs };
    this.#problems = [
      ...unsettled(world, this.#input.pleasOf),
      ...(now.epochs === this.#before.epochs ? [] : [problem('views keep changing')]),
      ...(now.index === this.#before.index ? [] : [problem('the log grows')]),
    ];
    const isQuiet = !asked && this.#problems.every(({ pleas }) => excuseIn(pleas) !== undefined);
    this.#quiet = isQuiet ? this.#quiet + 1 : 0;
    this.#before = now;
  }

  /** Reports what is left when the cluster has settled, or when its time is up. */
  conclude(): void {
    const { verdict } = this.#input;
    verdict.exercised.add('liveness');
    const left = this.#problems.filter(({ pleas }) => !verdict.isExcused(pleas));
    if (!this.isDone) {
      verdict.alarm('liveness', left.map(({ text }) => text).join('; ') || 'it does not stay settled');
      return;
    }
    verdict.exercised.add('state-differs');
    for (const text of differing(this.#world)) verdict.alarm('state-differs', text);
    checkStatus(this.#world, verdict, this.#input.pleasOf);
  }

  /** Reports the resources that should run and do not, although a node could take them. */
  checkAllRun(): void {
    const { world, verdict, pleasOf } = this.#input;
    const { state } = world;
    const rules = rulesInForce(state, world);
    verdict.exercised.add('stays-off');
    for (const service of Object.values(state.services)) {
      const { sid, reason } = service;
      if (!shouldRun(state, service) || world.where(sid).length > 0 || waitsForOperator(state, service)) continue;
      const [free] = freeNodes(state, rules, service);
      if (free === undefined) continue;
      verdict.alarm('stays-off', `${sid} is off (${service.state}: ${reason}), though ${free.name} could run it`, {
        ...pleasOf(sid),
        'fails-for-good': [sid, ...matesOf(sid, rules)].some(failsForGood),
        'reset-twice': wasResetTwice(world, service),
      });
    }
  }

  /** Acts as a user who has finished the planned work. False: there was nothing to do. */
  #clearUp(): boolean {
    const { state } = this.#world;
    const commands: Command[] = [];
    if (state.disarm !== null) commands.push({ type: 'arm' });
    if (isShutDown(state)) commands.push({ type: 'cluster-start', nodeWaitS: 0 });
    for (const { nodeId, maintenance } of Object.values(state.nodes)) {
      if (maintenance && !isHeldForReboot(state, nodeId))
        commands.push({ type: 'node-maintenance', nodeId, enabled: false });
    }
    for (const sid of [...this.#world.resources.disks.sids, ...this.#world.resources.disks.services.habits.keys()]) {
      const { unsharedDisks, removing } = state.services[sid] ?? {};
      const isBarred = ({ nodeId }: SimNode): boolean => lacksData(state, this.#world.resources.disks, sid, nodeId);
      if (unsharedDisks === 'refuse' && !removing && this.#world.nodes.some(isBarred))
        commands.push({ type: 'resource-set', sid, changes: { unsharedDisks: 'replicated' }, unset: [] });
    }
    // The operator resolves a conflict that the status reports.
    const writers = Object.values(state.services).filter((each) => !each.removing && SimSan.usesIt(each));
    for (const [at, writer] of writers.entries())
      if (writers.slice(0, at).some((other) => this.#world.resources.san.mayClash(other, writer)))
        commands.push({ type: 'resource-remove', sid: writer.sid, purge: true });
    const { verdict, ask } = this.#input;
    for (const { corosync, aside } of this.#world.nodes) {
      if (verdict.isExcused({ 'operator-starts-corosync': (aside?.returns ?? 0) >= patientReturns })) corosync.start();
    }
    for (const node of this.#world.nodes) {
      if (verdict.isExcused({ 'operator-sets-log-aside': node.hasOtherLog || node.hasLosingFork }))
        node.agent?.dispatch({ type: 'set-aside' });
    }
    for (const host of this.#world.replaced) {
      const { nodeId, cutSinceMs, longestBoundMs } = host;
      // Its watchdog should have reset it by now. If it has not, nothing that Holdfast manages runs there.
      if (cutSinceMs !== null && this.#world.nowMs - cutSinceMs > longestBoundMs) host.powerOff();
      const node = state.nodes[nodeId];
      if (node === undefined || node.state === 'online' || host.up) continue;
      const isHeld =
        isSameHost(node.bootId, host.bootId) && isHeldByOther(state, nodeId, this.#world.node(nodeId).bootId);
      const isLeftThere = (service: ServiceRecord): boolean => service.bootId === node.bootId && !mayRun(service.state);
      const needsOperator =
        node.unprotected || node.isSuspended === true || Object.values(state.services).some(isLeftThere);
      if (verdict.isExcused({ 'operator-confirms-off': isHeld && needsOperator })) {
        commands.push({ type: 'node-fenced', nodeId, bootId: node.bootId, proof: 'operator' });
      }
    }
    const node = this.#world.nodes.find(({ agent }) => agent?.node.cluster?.replica.view != null);
    if (node !== undefined) for (const command of commands) ask(node, command);
    return commands.length > 0;
  }
}

function isFaulty(sid: string): boolean {
  return sid.startsWith('fa:');
}

function problem(text: string, pleas: Pleas = {}): Problem {
  return { text, pleas };
}

function unsettled(world: World, pleasOf: (sid: string) => Pleas): Problem[] {
  const { state, supplies } = world;
  const rules = rulesInForce(state, world);
  const services = Object.values(state.services).flatMap((service) => {
    const { sid } = service;
    const isPaused = supplies.suspended.has(sid) && world.where(sid).length > 0 && service.state !== 'ignored';
    const paused = isPaused ? [problem(`${sid} has moved, and is still paused`)] : [];
    const own = { ...pleasOf(sid), 'reset-twice': wasResetTwice(world, service) };
    return [...ofService(world, rules, service), ...paused].map(({ text, pleas }) =>
      problem(text, { ...own, ...pleas }),
    );
  });
  return [
    ...[...ofNodes(world), ...ofReplicas(world), ...ofDefinitions(world)].map((text) => problem(text)),
    ...services,
    ...scattered(state, rules, pleasOf),
  ];
}

/** Resources that a rule keeps together run on one node. */
function scattered(state: ClusterState, rules: RulesInForce, pleasOf: (sid: string) => Pleas): Problem[] {
  return rules.together.flatMap(({ id, resources }) => {
    const running = resources.flatMap((sid) => (state.services[sid]?.state === 'started' ? state.services[sid] : []));
    const places = new Set(running.map(({ nodeId }) => nodeId));
    const fitsOn = ({ nodeId }: NodeRecord): boolean =>
      fitsInMemory(
        state,
        Object.values(state.services).filter(
          (each) =>
            isAt(each, nodeId) ||
            (shouldRun(state, each) &&
              matesOf(resources[0] ?? '', rules)
                .concat(resources)
                .includes(each.sid)),
        ),
      );
    // A strict rule for one of them binds them all.
    const isAllowed = ({ name }: NodeRecord): boolean =>
      resources.every((sid) => rules.allowed.get(sid)?.every((names) => names.has(name)) ?? true);
    const couldHostAll = (node: NodeRecord): boolean =>
      !rules.idleIds.includes(node.nodeId) && isAllowed(node) && fitsOn(node);
    if (places.size <= 1 || !Object.values(state.nodes).some(couldHostAll)) return [];
    return problem(`rule ${id} keeps ${resources.join(' ')} together, which run on nodes ${[...places].join(', ')}`, {
      ...resources.map(pleasOf).find((pleas) => excuseIn(pleas) !== undefined),
      'move-backs-off': running.some(({ failedMoves }) => failedMoves > 0),
      'fails-for-good': resources.some(failsForGood),
    });
  });
}

function ofNodes(world: World): string[] {
  const problems: string[] = [];
  const epochs = new Set(world.nodes.map(({ agent }) => agent?.node.cluster?.replica.view?.epoch ?? 0));
  if (epochs.size > 1 || epochs.has(0)) problems.push('not all nodes are in one view');
  const [first, ...others] = world.nodes.map(({ agent }) => agent?.node.log.committed.groups);
  if (others.some((groups) => !isDeepStrictEqual(groups, first))) problems.push('the replicas differ');
  const { electorate } = world.state;
  const configured = world.nodes[0]?.agent?.node.cluster?.configured;
  const isFollowed = electorate && configured && !electorate.former && sameVotes(electorate, configured);
  if (!isFollowed) problems.push('the electorate is not that of corosync.conf');
  if (world.state.disarm !== null) problems.push(`the cluster is ${world.state.disarm.phase}`);
  if (world.state.shutdown !== undefined) problems.push(`the cluster is ${world.state.shutdown.phase}`);
  const { phase, cleanupIds = [] } = world.state.rollingReboot ?? {};
  if (activeReboot(world.state) !== undefined) problems.push(`the rolling reboot is still ${phase}`);
  for (const { name, nodeId, bootId, agent } of world.nodes) {
    if (cleanupIds.includes(nodeId)) problems.push(`${name} still owes its after-run hooks`);
    const record = world.state.nodes[nodeId];
    if (record?.state !== 'online' || record.bootId !== bootId)
      problems.push(`${name} is ${record?.state ?? 'unknown'}`);
    else if (record.unprotected) problems.push(`${name} still counts as unprotected`);
    else if (record.maintenance) problems.push(`${name} is in maintenance`);
    else if (record.name !== name) problems.push(`${name} is still called ${record.name}`);
    if (agent?.node.log.record.valid !== true) problems.push(`the store of ${name} does not count`);
    else if (agent.node.log.record.commitIndex < world.invariants.committedIndex) problems.push(`${name} lags behind`);
  }
  return problems;
}

/** The repair has shortened every definition. */
function ofDefinitions({ state }: World): string[] {
  const kept = Object.values(state.services).filter((service) => newestDefinitionOn(service) !== null);
  return kept.map(({ sid }) => `the definition of ${sid} is not stored`);
}

function ofReplicas({ drbd, state }: World): string[] {
  const service = state.services[drbd?.sid ?? ''];
  if (drbd === null || service === undefined) return [];
  const isRecorded = drbd.nodeIds.every((nodeId) => currentIdsOf(state, service).includes(nodeId));
  return drbd.isInSync && isRecorded ? [] : [`not both DRBD replicas of ${service.sid} are current`];
}

function differing(world: World): string[] {
  return world.nodes.flatMap(({ name, agent }) => {
    const same = agent !== null && world.invariants.followsFromLog(agent.node.log.committed);
    return same ? [] : [`${name} has a state that does not follow from the log`];
  });
}

function ofService(world: World, rules: RulesInForce, service: ServiceRecord): Problem[] {
  const { sid, state, nodeId } = service;
  const unless = (isRight: boolean, text: string, pleas?: Pleas): Problem[] =>
    isRight ? [] : [problem(`${sid} ${text}`, pleas)];
  const places = world.where(sid).map((node) => node.nodeId);
  const isWanted = shouldRun(world.state, service);
  const [free] = freeNodes(world.state, rules, service);
  if (state === 'ignored') return unless(service.requested === 'ignored', 'is ignored without a reason');
  if (state === 'error') {
    // No node is reset for a resource that could not run elsewhere either.
    const isRight = !isWanted || waitsForOperator(world.state, service) || isKeptOut(world.state, rules, sid);
    return unless(isRight, `is in error: ${service.reason}`, { 'fails-for-good': failsForGood(sid) });
  }
  const isBlocked = Object.values(world.state.services).some(
    (other) =>
      failsForGood(other.sid) &&
      places.some((id) => world.node(id).hasFailedToStop(other.sid)) &&
      allRequirementsOf(world.state, other).includes(service),
  );
  if (isBlocked && !isWanted) return unless(false, `waits for a dependant (${state})`, { 'fails-for-good': true });
  if (service.removing) return unless(false, `is still being removed (${state})`);
  if (service.pendingChange !== undefined) return unless(false, `still has its old parameters (${state})`);
  if (state === 'stopped') {
    // A copy that may be the workload of a removal is neither adopted, nor stopped on the node of that removal.
    const holdsUp = (removed: ServiceRecord): boolean =>
      failsForGood(removed.sid) && places.some((id) => isWanted || id === removed.nodeId);
    const pleas = { 'fails-for-good': predecessorsOf(world.state, service).some(holdsUp) };
    return [
      ...unless(places.length === 0, 'is stopped, but runs', pleas),
      ...unless(!isWanted, 'is stopped, but should run', pleas),
    ];
  }
  if (state === 'request_start' || state === 'recovery') {
    if (service.requested !== 'started')
      return unless(false, `waits to be started, though ${service.requested} is requested`);
    return unless(!isWanted || free === undefined, `waits (${state}), but could run on ${free?.name}`);
  }
  if (state !== 'started') return unless(false, `is still ${state}: ${service.reason}`);
  if (!isWanted) return unless(runsOnIgnored(world.state, service), 'is started, but should not run');
  if (!service.running || places.length !== 1 || places[0] !== nodeId) {
    return unless(false, `is started on node ${nodeId}, but runs on ${places.join(', ') || 'none'}`);
  }
  return misplaced(world, rules, service);
}

/** True if the digits of the resource make its stops fail, or some starts before each one that succeeds. */
function failsForGood(sid: string): boolean {
  if (!isFaulty(sid)) return false;
  const [, starts, , unstoppable] = sid.slice(3);
  return unstoppable === '1' || starts !== '0';
}

/** No more nodes are reset for a resource on that day, since it may keep failing. */
function wasResetTwice({ resets }: World, { sid, state, bootId }: ServiceRecord): boolean {
  const isStuck = bootId !== null && (state === 'error' || state === 'request_stop');
  return isStuck && resets.filter(({ forSid }) => forSid === sid).length >= 2;
}

/**
 * True if the rules keep the resource off every node, because of what runs there. It is not retried until that changes.
 */
function isKeptOut(state: ClusterState, rules: RulesInForce, sid: string): boolean {
  return Object.values(state.nodes).every(({ nodeId }) => !couldTake(without(state, sid), rules, sid, nodeId));
}

/** A resource runs where it breaks a strict rule, or on a node of lower priority, although a better node is free. */
function misplaced(
  { state, supplies, nowMs, declarations }: World,
  rules: RulesInForce,
  service: ServiceRecord,
): Problem[] {
  const { sid, nodeId, failedMoves } = service;
  if (nodeId === null) return [];
  const group = [sid, ...matesOf(sid, rules)];
  const others = group.reduce(without, state);
  const free = Object.values(state.nodes).filter(
    (node) => node.nodeId !== nodeId && couldTake(others, rules, sid, node.nodeId),
  );
  const breach = breachAt(others, rules, sid, nodeId);
  const better =
    breach === null ? free.filter((node) => group.length === 1 && isPreferred(state, rules, service, node)) : free;
  if (better.length === 0) return [];
  const isOnProbation = (node: NodeRecord): boolean =>
    group.some((each) => supplies.healthyForMs(each, node.nodeId) < probationMs) ||
    nowMs - (supplies.aloneMs.get(node.nodeId) ?? Number.NEGATIVE_INFINITY) < probationMs;
  const text = `${breach ?? `${sid} runs on a node of lower priority`}, though ${better.map(({ name }) => name).join(' ')} could take it`;
  return [
    problem(text, {
      'move-backs-off': failedMoves > 0 || group.some((each) => (state.services[each]?.failedMoves ?? 0) > 0),
      'supply-on-probation':
        better.every(isOnProbation) || group.some((each) => state.services[each]?.rescue !== undefined),
      'fails-for-good': group.some(failsForGood),
      'node-keeps-crashing':
        breach === null &&
        better.every((node) => declarations.filter((each) => each.nodeId === node.nodeId).length > 1),
    }),
  ];
}

/** True if the resource should fail back to that node. */
function isPreferred(state: ClusterState, rules: RulesInForce, service: ServiceRecord, other: NodeRecord): boolean {
  const { sid, nodeId, failback, failedNodeIds } = service;
  const [rule, ...more] = rules.nodeRules.filter(
    ({ affinity, resources }) => affinity === 'positive' && resources.includes(sid),
  );
  // Several rules, or a group, are more than this code can check.
  if (rule === undefined || more.length > 0 || !failback || rule.id.startsWith('ha-group-')) return false;
  const priorityOf = (name = ''): number => rule.nodes.find((node) => node.name === name)?.priority ?? -1;
  return priorityOf(other.name) > priorityOf(state.nodes[nodeId ?? 0]?.name) && !failedNodeIds.includes(other.nodeId);
}
