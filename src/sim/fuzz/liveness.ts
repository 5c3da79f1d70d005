/**
 * Liveness after a random run. All faults are repaired, a user ends maintenance and disarming, and then everything has to
 * settle: all nodes are in one view, and every service that can run runs once, where it should. Nobody touches a service.
 * What "should" means is decided here, from the committed state and from what truly runs, and not by the code under test.
 */

import { isDeepStrictEqual } from 'node:util';
import {
  type ClusterState,
  type Command,
  isHeldByOther,
  isSameMachine,
  type ServiceRecord,
} from '../../core/state/cluster-state.js';
import { sameVotes } from '../../core/state/electorate.js';
import { breachAt, isAt, type RulesInForce, rulesInForce } from '../invariants/placement.js';
import type { SimNode } from '../world/node.js';
import type { World } from '../world/world.js';

/** The cluster has settled when nothing has changed for this many looks. */
const quietLooks = 3;
/**
 * A node that has stepped aside waits before it returns, twice as long after each return that did not last. From this
 * many on, it would wait for longer than the run lasts.
 */
const patientReturns = 2;

/** Resources about which Holdfast may be wrong, through no fault of its own. */
export interface Excuses {
  /** Resources that have reported a wrong outcome. */
  readonly liars: ReadonlySet<string>;
  /** Resources that somebody started by hand where Holdfast could not see it, so that they run twice. */
  readonly unseen: ReadonlySet<string>;
}

export class Settling {
  /** Everything that is not as it should be, one sentence each. */
  problems: readonly string[] = ['not looked at yet'];
  readonly #world: World;
  readonly #excuses: Excuses;
  readonly #ask: (node: SimNode, command: Command) => unknown;
  #quiet = 0;
  #before = '';

  constructor(world: World, excuses: Excuses, ask: (node: SimNode, command: Command) => unknown) {
    this.#world = world;
    this.#excuses = excuses;
    this.#ask = ask;
  }

  get isDone(): boolean {
    return this.#quiet >= quietLooks;
  }

  /** Call this every two seconds. */
  look(): void {
    const asked = this.#clearUp();
    this.problems = unsettled(this.#world, this.#excuses);
    const now = this.#signature();
    const isQuiet = !asked && this.problems.length === 0 && (now === this.#before || this.#isRestless());
    this.#quiet = isQuiet ? this.#quiet + 1 : 0;
    this.#before = now;
    if (this.problems.length === 0 && !isQuiet) this.problems = ['the log grows, or views keep changing'];
  }

  differences(): string[] {
    return this.isDone ? differing(this.#world) : [];
  }

  /** True if the log may grow for ever: because of balancing, or of resources that always fail. */
  #isRestless(): boolean {
    return this.#world.state.options.autoRebalance || Object.keys(this.#world.state.services).some(isFaulty);
  }

  #signature(): string {
    const epochs = this.#world.nodes.map(({ agent }) => agent?.node.cluster?.replica.view?.epoch ?? 0);
    return `${this.#world.invariants.committedIndex} ${epochs.join(' ')}`;
  }

  /** Services that are to run and do not, although a node could take them, one sentence each. */
  get off(): string[] {
    const { state } = this.#world;
    const rules = rulesInForce(state);
    const { liars, unseen } = this.#excuses;
    return Object.values(state.services).flatMap(({ sid, state: now, reason }) => {
      const service = state.services[sid];
      const isExcused = service === undefined || liars.has(sid) || unseen.has(sid) || failsForGood(sid);
      if (
        isExcused ||
        isLeftToPeople(this.#world, service) ||
        !shouldRun(state, service) ||
        this.#world.where(sid).length > 0
      )
        return [];
      const free = freeNode(state, rules, service);
      return free === null ? [] : [`${sid} is off (${now}: ${reason}), though ${free} could run it`];
    });
  }

  /** Acts as a user who has ended the work that was planned. False: there was nothing to do. */
  #clearUp(): boolean {
    const { state } = this.#world;
    const commands: Command[] = [];
    if (state.disarm !== null) commands.push({ type: 'arm' });
    for (const { nodeId, maintenance } of Object.values(state.nodes)) {
      if (maintenance) commands.push({ type: 'node-maintenance', nodeId, enabled: false });
    }
    for (const { corosync, agent } of this.#world.nodes) {
      // The user knows that the cable is good now, and does not let the node wait for minutes.
      const returns = agent?.node.cluster?.aside.returns ?? 0;
      if (corosync.state === 'down' && returns >= patientReturns) corosync.start();
    }
    for (const machine of this.#world.replaced) {
      const { nodeId, cutSinceMs, longestBoundMs } = machine;
      // Its watchdog should have reset it by now. If it did not, nothing runs there that Holdfast looks after.
      if (cutSinceMs !== null && this.#world.nowMs - cutSinceMs > longestBoundMs) machine.powerOff();
      const node = state.nodes[nodeId];
      if (node === undefined || node.state === 'online' || machine.up) continue;
      if (isSameMachine(node.bootId, machine.bootId) && isHeldByOther(state, nodeId, this.#world.node(nodeId).bootId)) {
        commands.push({ type: 'node-fenced', nodeId, bootId: node.bootId, proof: 'operator' });
      }
    }
    const node = this.#world.nodes.find(({ agent }) => agent?.node.cluster?.replica.view != null);
    if (node !== undefined) for (const command of commands) this.#ask(node, command);
    return commands.length > 0;
  }
}

function isFaulty(sid: string): boolean {
  return sid.startsWith('fa:');
}

function unsettled(world: World, { liars, unseen }: Excuses): string[] {
  const { state } = world;
  const rules = rulesInForce(state);
  const isExcused = (sid: string): boolean => liars.has(sid) || unseen.has(sid);
  const services = Object.values(state.services).filter(({ sid }) => !isExcused(sid));
  return [
    ...ofNodes(world),
    ...services.flatMap((service) => ofService(world, rules, service)),
    ...stillPaused(world)
      .filter((sid) => !isExcused(sid))
      .map((sid) => `${sid} has moved, and is still paused`),
    ...scattered(state, rules, isExcused),
  ];
}

/**
 * If the old node was lost, or the agent of the new one has ended, nobody can tell why the service is paused, and people have to let
 * it go on.
 */
function stillPaused(world: World): string[] {
  return [...world.supplies.suspended].flatMap(([sid, { oldBootId, atMs }]) => {
    // One that has ended with its node is not paused.
    const isKnown = world.where(sid).some(({ agentSinceMs }) => agentSinceMs < atMs);
    return isKnown && world.nodes.some(({ bootId }) => bootId === oldBootId) ? sid : [];
  });
}

/** Services that a rule keeps together run on one node, unless one of them could not be moved and tries again later. */
function scattered(state: ClusterState, { together }: RulesInForce, isExcused: (sid: string) => boolean): string[] {
  return together.flatMap(({ id, resources }) => {
    if (resources.some((sid) => isExcused(sid) || isFaulty(sid))) return [];
    const running = resources.flatMap((sid) => (state.services[sid]?.state === 'started' ? state.services[sid] : []));
    const places = new Set(running.map(({ nodeId }) => nodeId));
    if (places.size <= 1 || running.some(({ failedMoves }) => failedMoves > 0)) return [];
    return [`rule ${id} keeps ${resources.join(' ')} together, which run on nodes ${[...places].join(', ')}`];
  });
}

function ofNodes(world: World): string[] {
  const problems: string[] = [];
  const epochs = new Set(world.nodes.map(({ agent }) => agent?.node.cluster?.replica.view?.epoch ?? 0));
  if (epochs.size > 1 || epochs.has(0)) problems.push('not all nodes are in one view');
  const { electorate } = world.state;
  const configured = world.nodes[0]?.agent?.node.cluster?.configured;
  const isFollowed = electorate && configured && !electorate.former && sameVotes(electorate, configured);
  if (!isFollowed) problems.push('the electorate is not that of corosync.conf');
  if (world.state.disarm !== null) problems.push(`the cluster is ${world.state.disarm.phase}`);
  for (const { name, nodeId, bootId, agent } of world.nodes) {
    const record = world.state.nodes[nodeId];
    if (record?.state !== 'online' || record.bootId !== bootId)
      problems.push(`${name} is ${record?.state ?? 'unknown'}`);
    else if (record.unprotected) problems.push(`${name} still counts as unprotected`);
    else if (record.maintenance) problems.push(`${name} is under maintenance`);
    if (agent?.node.log.record.valid !== true) problems.push(`the store of ${name} does not count`);
    else if (agent.node.log.record.commitIndex < world.invariants.committedIndex) problems.push(`${name} lags behind`);
  }
  return problems;
}

function differing(world: World): string[] {
  return world.nodes.flatMap(({ name, agent }) => {
    const same = agent !== null && isDeepStrictEqual(agent.node.log.committed, world.state);
    return same ? [] : [`${name} has a state that does not follow from the log`];
  });
}

function ofService(world: World, rules: RulesInForce, service: ServiceRecord): string[] {
  const { sid, state, nodeId } = service;
  const places = world.where(sid).map((node) => node.nodeId);
  if (state === 'ignored') return service.requested === 'ignored' ? [] : [`${sid} is ignored without a reason`];
  if (isLeftToPeople(world, service)) return [];
  // No node is reset for a service that could not run elsewhere either.
  if (state === 'error') {
    const isRight = failsForGood(sid) || !shouldRun(world.state, service) || isKeptOut(world.state, rules, sid);
    return isRight ? [] : [`${sid} is in error: ${service.reason}`];
  }
  if (service.removing) return [`${sid} is still being removed (${state})`];
  if (state === 'stopped') {
    if (places.length > 0) return [`${sid} is stopped, but runs`];
    return shouldRun(world.state, service) ? [`${sid} is stopped, but should run`] : [];
  }
  if (state === 'request_start' || state === 'recovery') {
    if (service.requested !== 'started')
      return [`${sid} waits to be started, though ${service.requested} is requested`];
    if (!shouldRun(world.state, service)) return [];
    const free = freeNode(world.state, rules, service);
    return free === null ? [] : [`${sid} waits (${state}), but could run on ${free}`];
  }
  if (state !== 'started') return [`${sid} is still ${state}: ${service.reason}`];
  if (!shouldRun(world.state, service)) return [`${sid} is started, but should not run`];
  if (!service.running || places.length !== 1 || places[0] !== nodeId) {
    return [`${sid} is started on node ${nodeId}, but runs on ${places.join(', ') || 'none'}`];
  }
  return misplaced(world, rules, service);
}

/** True if the digits of the resource make it fail for ever, or more often than it is tried. */
function failsForGood(sid: string): boolean {
  if (!isFaulty(sid)) return false;
  const [, , , unstoppable, missing, only] = sid.slice(3);
  return unstoppable === '1' || missing === '1' || only !== '0' || sid.charAt(4) > '0';
}

/**
 * True if two nodes, or one twice, have reset themselves for the service, and now it cannot be stopped again. There are no
 * more resets for it on that day, since it may keep failing.
 */
function isLeftToPeople({ resets }: World, { sid, state, bootId }: ServiceRecord): boolean {
  const isStuck = bootId !== null && (state === 'error' || state === 'request_stop');
  return isStuck && resets.filter(({ why }) => why.startsWith(`${sid} cannot be stopped here`)).length >= 2;
}

function shouldRun(state: ClusterState, service: ServiceRecord): boolean {
  if (service.requested !== 'started' || service.removing) return false;
  return service.requires.every((sid) => {
    const other = state.services[sid];
    return other !== undefined && other.state !== 'error' && shouldRun(state, other);
  });
}

/** True if the rules keep the service from every node, because of what runs there. It is not tried again before that ends. */
function isKeptOut(state: ClusterState, rules: RulesInForce, sid: string): boolean {
  return Object.values(state.nodes).every(({ nodeId }) => breachAt(state, rules, sid, nodeId) !== null);
}

/** The name of a node that could take the service now; null: there is none, or this code cannot judge. */
function freeNode(state: ClusterState, rules: RulesInForce, service: ServiceRecord): string | null {
  const waits = [...service.requires, ...service.after].some((sid) => {
    const other = state.services[sid];
    return other !== undefined && other.state !== 'started' && shouldRun(state, other);
  });
  if (waits || isTogether(rules, service.sid)) return null;
  return Object.values(state.nodes).find(({ nodeId }) => couldTake(state, rules, service.sid, nodeId))?.name ?? null;
}

function couldTake(state: ClusterState, rules: RulesInForce, sid: string, nodeId: number): boolean {
  return breachAt(state, rules, sid, nodeId) === null && !isMateOfOther(state, rules, sid, nodeId);
}

/**
 * True if a service on that node has to run together with another one, and a rule keeps this service apart from that
 * other one.
 */
function isMateOfOther(state: ClusterState, { apart, together }: RulesInForce, sid: string, nodeId: number): boolean {
  const others = new Set(apart.flatMap(({ resources }) => (resources.includes(sid) ? resources : [])));
  others.delete(sid);
  const mates = together.flatMap(({ resources }) => (resources.some((mate) => others.has(mate)) ? resources : []));
  return mates.some((mate) => isAt(state.services[mate], nodeId));
}

function isTogether({ together }: RulesInForce, sid: string): boolean {
  return together.some(({ resources }) => resources.includes(sid));
}

/** A service runs where it breaks a strict rule, or on a node of lower priority, although a better node is free. */
function misplaced({ state, supplies }: World, rules: RulesInForce, service: ServiceRecord): string[] {
  const { sid, nodeId } = service;
  // It returns when its storage and its network have been well there for ten minutes.
  if (supplies.haveFailed) return [];
  // A move that has failed several times is tried again much later.
  if (nodeId === null || service.failedMoves > 0 || isTogether(rules, sid) || isFaulty(sid)) return [];
  const breach = breachAt(without(state, sid), rules, sid, nodeId) ?? belowBest(state, rules, service);
  if (breach === null) return [];
  const free = Object.values(state.nodes).find(
    (node) => node.nodeId !== nodeId && couldTake(without(state, sid), rules, sid, node.nodeId),
  );
  return free === undefined ? [] : [`${breach}, though ${free.name} could take it`];
}

/** Says that a node of higher priority could take the service; null: none could, or the service does not fail back. */
function belowBest(
  state: ClusterState,
  rules: RulesInForce,
  { sid, nodeId, failback, failedNodeIds }: ServiceRecord,
): string | null {
  const classes = rules.nodeRules.filter(
    ({ affinity, resources }) => affinity === 'positive' && resources.includes(sid),
  );
  const [rule] = classes;
  // Several rules, or a group, are more than this code can judge.
  if (rule === undefined || classes.length > 1 || !failback || rule.id.startsWith('ha-group-')) return null;
  const priorityOf = (name: string): number => rule.nodes.find((node) => node.name === name)?.priority ?? -1;
  const now = priorityOf(state.nodes[nodeId ?? 0]?.name ?? '');
  const better = Object.values(state.nodes).find(
    (node) =>
      priorityOf(node.name) > now &&
      !failedNodeIds.includes(node.nodeId) &&
      couldTake(without(state, sid), rules, sid, node.nodeId),
  );
  return better === undefined ? null : `${sid} runs on a node of priority ${now}, lower than that of ${better.name}`;
}

function without(state: ClusterState, sid: string): ClusterState {
  const { [sid]: _, ...services } = state.services;
  return { ...state, services };
}
