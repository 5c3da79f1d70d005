/**
 * Checks that a healthy resource is never stopped without a cause. The causes are derived from the world and the true
 * log, and never from the reason that the manager gives.
 */

import { typeOf } from '../../../core/names.js';
import type { Entry } from '../../../core/protocol/messages.js';
import { isShutDown } from '../../../core/state/cluster-shutdown.js';
import type { ClusterState, NodeAffinityRule, ServiceRecord } from '../../../core/state/cluster-state.js';
import { allRequirementsOf } from '../../../core/state/dependencies.js';
import { mayRun, seeksNode } from '../../../core/state/service-states.js';
import type { BegunOperation } from '../../world/options.js';
import { migratesLive } from '../../world/resources.js';
import type { World } from '../../world/world.js';
import type { Conditions } from '../conditions.js';
import { fitsInMemory, matesOf, runsOnIgnored, shouldRun } from '../eligibility.js';
import type { Pleas } from '../excuses.js';
import { Spans } from '../spans.js';
import type { Verdict } from '../verdict.js';
import type { RulesInForce } from './placement.js';
import { breachAt, isAt } from './placement.js';
import type { RebootChecker } from './rolling-reboot.js';

/** A decision may rest on a cause that ended this long ago: it has to be reported, decided and committed. */
const causeLastsMs = 60_000;
/** The longest back-off before a failed resource is tried again. */
const failureLastsMs = 300_000;
/** A resource that its supervisor has restarted counts as stable after ten minutes, from the monitor that has found that. */
const crashLastsMs = 720_000;

export class StopChecker {
  readonly #world: World;
  readonly #verdict: Verdict;
  readonly #conditions: Conditions;
  readonly #failedMs: ReadonlyMap<string, number>;
  readonly #pleasOf: (sid: string) => Pleas;
  readonly #reboot: Pick<RebootChecker, 'consentTo'>;
  /** It has a cause to stop. */
  readonly #mustStop: Spans<string>;
  /** Its set has a cause to move. */
  readonly #mayMove: Spans<string>;
  /** An operator has asked for a relocation of its set, or a drain has run out of live migrations. */
  readonly #mayRelocate: Spans<string>;
  /** When it was last assigned for a start. What ended before that is no cause to stop it again. */
  readonly #assignedMs = new Map<string, number>();

  constructor(
    world: World,
    conditions: Conditions,
    verdict: Verdict,
    failedMs: ReadonlyMap<string, number>,
    pleasOf: (sid: string) => Pleas,
    reboot: Pick<RebootChecker, 'consentTo'>,
  ) {
    this.#reboot = reboot;
    this.#world = world;
    this.#conditions = conditions;
    this.#verdict = verdict;
    this.#failedMs = failedMs;
    this.#pleasOf = pleasOf;
    this.#mustStop = new Spans(world);
    this.#mayMove = new Spans(world);
    this.#mayRelocate = new Spans(world);
  }

  /** Call this after each commit, and every two seconds. */
  sample(rules: RulesInForce): void {
    const { services } = this.#world.state;
    for (const resource of Object.values(services)) {
      const { sid } = resource;
      const members = [resource, ...matesOf(sid, rules).flatMap((each) => services[each] ?? [])];
      this.#mustStop.note(sid, this.#hasCauseToStop(resource));
      this.#mayMove.note(
        sid,
        members.some((member) => this.#hasCauseToMove(member, members, rules)),
      );
      this.#mayRelocate.note(
        sid,
        members.some((member) => this.#hasCauseToRelocate(member, resource)),
      );
    }
  }

  /**
   * Checks a stop that the manager has decided. Call it before `sample`.
   * @param isStale a later view commits the entry, perhaps after minutes without a quorum
   */
  committed({ command }: Entry, before: ServiceRecord | undefined, rules: RulesInForce, isStale: boolean): void {
    if (command.type !== 'service-state' || before === undefined) return;
    if (seeksNode(before.state)) this.#assignedMs.set(before.sid, this.#world.nowMs);
    if (before.state !== 'started' || !before.running) return;
    if (command.state !== 'request_stop' && command.state !== 'relocate') return;
    const { sid } = before;
    // It was migrated by hand, so a stop on its former node interrupts nothing.
    const hosts = this.#world.where(sid);
    if (command.state === 'request_stop' && hosts.length > 0 && hosts.every(({ nodeId }) => nodeId !== before.nodeId))
      return;
    const bases = allRequirementsOf(this.#world.state, before).filter((each) => matesOf(sid, rules).includes(each.sid));
    const isLive = [before, ...bases].every(
      (each) => migratesLive(typeOf(each.sid)) && each.sid !== this.#world.drbd?.sid,
    );
    const mayMove = this.#mayMove.heldWithin(sid, causeLastsMs);
    const mayRelocate = command.memo.rescue === 'kill' || this.#mayRelocate.heldWithin(sid, causeLastsMs);
    if (command.state === 'relocate' && command.memo.rescue === undefined && !isStale) this.#checkRebootRestart(before);
    if (command.state === 'relocate' && mayMove && (!isLive || mayRelocate))
      this.#verdict.exercised.add('needless-stop');
    else
      this.#check(before, `the manager has ${sid} stopped (${command.state}: ${command.reason})`, {
        'stale-move': isStale,
      });
  }

  /** A rolling reboot needs consent even for a VM that never migrates live, or that stops with what it requires. */
  #checkRebootRestart(resource: ServiceRecord): void {
    const { state } = this.#world;
    if (this.#mustStop.hasHeld(resource.sid) || this.#mayRelocate.hasHeld(resource.sid)) return;
    for (const vm of Object.values(state.services)) {
      const { sid } = vm;
      const consent = typeOf(sid) === 'vm' ? this.#reboot.consentTo(sid, resource.nodeId) : null;
      if (consent?.isAsPlanned !== true || this.#world.where(sid).length === 0 || !shouldRun(state, vm)) continue;
      if (![vm, ...allRequirementsOf(state, vm)].some((each) => each.sid === resource.sid)) continue;
      this.#verdict.exercised.add('reboot-restarts-vm');
      const text = `the rolling reboot restarts ${sid}, which the operator has not accepted`;
      if (!consent.isAccepted && vm.state !== 'ignored')
        this.#verdict.alarm('reboot-restarts-vm', text, this.#pleasOf(sid));
    }
  }

  /** Checks a stop that a node has decided by itself. */
  noteOperation({ nodeId, sid, operation }: BegunOperation): void {
    const node = this.#world.node(nodeId);
    const known = node.agent?.node.log.committed.services[sid];
    if (operation !== 'stop' || known?.state !== 'started' || known.nodeId !== nodeId || !node.running.has(sid)) return;
    if (!node.stopsAll) this.#check(known, `${node.name} stops ${sid}`, {});
  }

  #check(resource: ServiceRecord, text: string, pleas: Pleas): void {
    this.#verdict.exercised.add('needless-stop');
    const { sid } = resource;
    const withinMs = Math.min(causeLastsMs, this.#world.nowMs - (this.#assignedMs.get(sid) ?? 0));
    if (this.#hasCauseToStop(resource) || this.#mustStop.heldWithin(sid, withinMs)) return;
    this.#verdict.alarm('needless-stop', `${text}, although it is healthy`, {
      ...this.#pleasOf(resource.sid),
      ...pleas,
    });
  }

  /** True if an operator or its own node wants it stopped, or it or one of its requirements is not running well. */
  #hasCauseToStop(resource: ServiceRecord): boolean {
    const { state } = this.#world;
    if (!runsOnIgnored(state, resource) || isShutDown(state)) return true;
    const requirements = allRequirementsOf(state, resource).filter((each) => each.requested !== 'ignored');
    const isInterrupted = ({ state: now, nodeId }: ServiceRecord): boolean =>
      (now !== 'started' && now !== 'migrate') || !this.#conditions.healthy.hasHeld(nodeId ?? 0);
    const isTroubled = this.#isTroubled(resource, resource.state === 'started' && !resource.running);
    return isTroubled || requirements.some((each) => this.#isTroubled(each) || isInterrupted(each));
  }

  #isTroubled({ sid, nodeId, maxCrashes }: ServiceRecord, isStarting = false): boolean {
    const world = this.#world;
    const host = world.nodes.find((node) => node.nodeId === nodeId);
    const hasFailed = world.nowMs - (this.#failedMs.get(sid) ?? Number.NEGATIVE_INFINITY) < failureLastsMs;
    const crashedMs = world.resources.supervisor.lastCrashMs.get(sid) ?? Number.NEGATIVE_INFINITY;
    const isLeaving = host?.agent?.stopRequest != null && host.agent.stopRequest !== 'restart';
    // What was killed counts as running until its last writes have arrived.
    const isKilled = host?.writesUntilMs.has(sid) === true;
    // A paused node still has its copy, which serves nobody.
    const isDead = world.where(sid).every((node) => node.isPaused && node !== host);
    return (
      hasFailed ||
      (maxCrashes > 0 && world.nowMs - crashedMs < crashLastsMs) ||
      world.resources.neverGetsReady(sid) ||
      host?.hasFailedToStop(sid) === true ||
      isLeaving ||
      isKilled ||
      (!isStarting && isDead)
    );
  }

  #hasCauseToMove(member: ServiceRecord, members: readonly ServiceRecord[], rules: RulesInForce): boolean {
    const { state, supplies } = this.#world;
    const { sid, nodeId, order, maintenanceNodeId } = member;
    if (nodeId === null) return false;
    const all = Object.values(state.services);
    const here = all.filter((other) => isAt(other, nodeId));
    const isWaiting = (other: ServiceRecord): boolean => shouldRun(state, other) && !mayRun(other.state);
    const causes = {
      request: order !== null,
      drain: state.nodes[nodeId]?.maintenance === true || here.some(({ stopFailed }) => stopFailed),
      trouble: this.#isTroubled(member) && (member.state === 'started' || member.failedStarts > 0),
      degraded: supplies.healthyForMs(sid, nodeId) === 0,
      rule: breachAt(state, rules, sid, nodeId) !== null || this.#isKeptFromSet(member, rules),
      apart: members.some((other) => mayRun(other.state) && (other.targetId ?? other.nodeId) !== nodeId),
      failback: maintenanceNodeId !== null || rules.nodeRules.some((rule) => prefersAnother(state, rule, member)),
      room: rules.apart.length > 0 && all.some(isWaiting),
      memory: !fitsInMemory(state, [...new Set([...here, ...members.filter(isWaiting)])]),
    };
    return Object.values(causes).includes(true);
  }

  /** Anti-affinity also covers the sets of the resources that a rule names. */
  #isKeptFromSet({ sid, nodeId }: ServiceRecord, rules: RulesInForce): boolean {
    const named = rules.apart.flatMap(({ resources }) => (resources.includes(sid) ? resources : []));
    const others = named.flatMap((other) => (other === sid ? [] : matesOf(other, rules)));
    return others.some((other) => isAt(this.#world.state.services[other], nodeId ?? 0));
  }

  #hasCauseToRelocate(member: ServiceRecord, resource: ServiceRecord): boolean {
    const { state } = this.#world;
    const { maintenance = false, announcedRestarts = [] } = state.nodes[member.nodeId ?? 0] ?? {};
    const isAccepted = this.#reboot.consentTo(member.sid, member.nodeId)?.isAccepted;
    const announced = isAccepted ?? announcedRestarts.includes(member.sid);
    const isAllowed = { announced, relocate: isAccepted ?? true, wait: false };
    const isDrained =
      (maintenance && isAllowed[member.onMigrateFailure]) ||
      Object.values(state.services).some(({ stopFailed }) => stopFailed);
    const isNeeded = member === resource || resource.requires.includes(member.sid);
    return (
      member.order?.kind === 'relocate' ||
      (isNeeded && ((isDrained && member.failedMoves > 0) || this.#isTroubled(member)))
    );
  }
}

function prefersAnother({ nodes }: ClusterState, rule: NodeAffinityRule, { sid, nodeId }: ServiceRecord): boolean {
  if (!rule.resources.includes(sid)) return false;
  const own = rule.nodes.find(({ name }) => name === nodes[nodeId ?? 0]?.name);
  if (rule.affinity === 'negative') return own !== undefined;
  return own === undefined || rule.nodes.some(({ priority }) => priority > own.priority);
}
