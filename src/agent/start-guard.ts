/**
 * Decides which managed resources other programs may start on this node, and passes the rulings to the start guard.
 *
 * A start is allowed only while the committed state assigns the resource to this boot and wants it to run. That alone
 * is not enough, because the stored state of a restarted agent may be stale: the agent must also have started the
 * resource, or have seen it run here.
 */

import { committedAfter, type Log } from '../core/log/log.js';
import { isMine, type Lrm } from '../core/lrm/lrm.js';
import { rightsOf } from '../core/lrm/standing.js';
import { isRunning } from '../core/lrm/states.js';
import type { LocalNode } from '../core/node/local-node.js';
import { isEnding } from '../core/node/shutdown/shutdown.js';
import type { Effect } from '../core/protocol/effects.js';
import type { ClusterState, ServiceRecord } from '../core/state/cluster-state.js';
import { volumePolicyOf } from '../core/state/disk-locations.js';
import { seeksNode } from '../core/state/service-states.js';
import type { StartGuard, StartRuling } from '../ports/start-guard.js';

/**
 * The rulings are resent at this interval, so that the guard repairs files that it could not write or that were
 * deleted.
 */
const repeatMs = 10_000;

export class StartRulings {
  readonly #guard: StartGuard;
  readonly #dataRefusalOf: (sid: string) => string | undefined;
  /** By sid. With thousands of resources, making all of them again after each commit would take most of the CPU time. */
  readonly #rulings = new Map<string, StartRuling>();
  /** This node's resources that are not allowed, and those of other nodes that are not refused. */
  readonly #unsettled = new Set<string>();
  /** What the rulings were made from. The LRM replaces `idle` whenever anything in it changes. */
  #basis: { state: ClusterState; index: number; idle: Lrm['idle']; isGivingUp: boolean } | null = null;
  #repeatAtMs = 0;

  /** @param dataRefusalOf returns why this node does not have the data of a resource, as far as it knows */
  constructor(guard: StartGuard, dataRefusalOf: (sid: string) => string | undefined = () => undefined) {
    this.#guard = guard;
    this.#dataRefusalOf = dataRefusalOf;
  }

  /**
   * Call after each step of the core, before its effects are executed. A start is then allowed before it begins, and
   * refused before another node can learn that the resource is stopped here.
   */
  follow(node: LocalNode, effects: readonly Effect[], nowMs: number): void {
    const { committed, record } = node.log;
    // A node that has lost its store knows less than the guard.
    if (record.commitIndex === 0) return;
    const lrm = node.cluster?.lrm;
    const basis = {
      state: committed,
      index: record.commitIndex,
      idle: lrm?.idle ?? null,
      isGivingUp: isGivingUp(node),
    };
    const before = this.#basis;
    this.#basis = basis;
    const isContinued =
      before?.state === committed && basis.isGivingUp === before.isGivingUp && nowMs < this.#repeatAtMs;
    const isSameLrm = basis.idle !== null && basis.idle === before?.idle;
    const starts = effects.filter((effect) => effect.type === 'operate').filter((each) => each.operation === 'start');
    if (isContinued && isSameLrm && basis.index === before.index && starts.length === 0) return;
    const commanded = isContinued ? commandedAfter(node.log, before.index) : null;
    if (commanded === null) this.#ruleOnAll(node, nowMs);
    else {
      const changed = [...commanded, ...this.#withNewVerdict(node)];
      if (changed.length === 0 && starts.length === 0) return;
      for (const sid of changed) this.#ruleOn(node, sid);
    }
    this.#guard.enforce([...this.#rulings.values()]);
    for (const { service } of starts) this.#guard.admitOwnStart(service.sid);
  }

  /** Without a commit, the verdict on a resource that simply runs here, or belongs elsewhere, stays the same. */
  #withNewVerdict(node: LocalNode): string[] {
    const { services } = node.log.committed;
    const isNew = (service: ServiceRecord): boolean =>
      verdictOf(node, service) !== this.#rulings.get(service.sid)?.verdict;
    const sids = [...this.#unsettled, ...(node.cluster?.lrm.awake ?? [])];
    return sids
      .flatMap((sid) => services[sid] ?? [])
      .filter(isNew)
      .map(({ sid }) => sid);
  }

  #ruleOnAll(node: LocalNode, nowMs: number): void {
    this.#repeatAtMs = nowMs + repeatMs;
    this.#rulings.clear();
    this.#unsettled.clear();
    for (const sid of Object.keys(node.log.committed.services)) this.#ruleOn(node, sid);
  }

  #ruleOn(node: LocalNode, sid: string): void {
    const { committed } = node.log;
    const service = committed.services[sid];
    this.#unsettled.delete(sid);
    if (service === undefined || service.state === 'ignored') {
      const { definition = '' } = service ?? {};
      if (definition === '') this.#rulings.delete(sid);
      else this.#rulings.set(sid, { sid, definition, verdict: 'allow', refusal: '', volumes: 'ignored' });
      return;
    }
    const verdict = verdictOf(node, service);
    const refusal = refusalOf(service, committed, node.options.bootId);
    const volumes = service.definition !== '' && { volumes: volumePolicyOf(service) };
    // Holdfast's own migration has a fresher answer (data/arrivals.ts).
    const isAsked = service.targetBootId === node.options.bootId;
    const cause = service.unsharedDisks === 'refuse' && !isAsked ? this.#dataRefusalOf(sid) : undefined;
    const arrival = cause !== undefined && { arrivalRefusal: `${sid} cannot migrate here, because ${cause}` };
    const { definition, parameters } = service;
    const unit = parameters.unit !== undefined && { unit: parameters.unit };
    this.#rulings.set(sid, { sid, definition, verdict, refusal, ...unit, ...volumes, ...arrival });
    if (verdict !== (node.cluster && isMine(node.cluster.lrm, service) ? 'allow' : 'refuse')) this.#unsettled.add(sid);
  }
}

/** Returns the resources that were changed after this log index; null if any of them may have been. */
function commandedAfter({ record }: Log, index: number): string[] | null {
  const sids = committedAfter(record, index)?.map(({ command }) => ('sid' in command ? command.sid : null));
  return sids?.every((sid) => sid !== null) ? sids : null;
}

/** Such a node may report that it runs nothing, and never learn where its resources went. */
function isGivingUp(node: LocalNode): boolean {
  const { cluster, shutdown } = node;
  const isDown = isEnding(node) && shutdown?.kind !== 'restart';
  return cluster !== null && (isDown || rightsOf[cluster.acting.standing].stopsAll);
}

function verdictOf(node: LocalNode, service: ServiceRecord): StartRuling['verdict'] {
  const { cluster, options } = node;
  const local = cluster?.lrm.resources.get(service.sid);
  const operation = local?.operationId == null ? null : cluster?.lrm.operations.get(local.operationId)?.operation;
  if (operation === 'start') return service.definition === '' ? 'allow' : 'prepare';
  const isToRunHere = service.bootId === options.bootId && (service.state === 'started' || service.state === 'freeze');
  if (!isToRunHere || isGivingUp(node) || operation === 'stop' || operation === 'migrate') return 'refuse';
  if (local !== undefined && isRunning(local)) return 'allow';
  // After a failure, the manager may assign it to another node without asking for a stop.
  return local === undefined || local.request.failure === null ? 'keep' : 'refuse';
}

function refusalOf({ sid, state, nodeId, bootId }: ServiceRecord, { nodes }: ClusterState, ownBootId: string): string {
  const explain = `see 'holdfast explain ${sid}'`;
  if (state === 'stopped' || state === 'request_stop') {
    return `Holdfast keeps ${sid} stopped: run 'holdfast start ${sid}'`;
  }
  if (state === 'error') return `${sid} has failed, and Holdfast decides where it starts next: ${explain}`;
  if (seeksNode(state)) return `Holdfast is choosing a node for ${sid}: ${explain}`;
  if (state === 'fence') return `${sid} may still be running on a failed node: ${explain}`;
  if (bootId === ownBootId) return `Holdfast is starting, stopping or moving ${sid}: ${explain}`;
  const owner = (nodeId === null ? undefined : nodes[nodeId]?.name) ?? 'another node';
  return `Holdfast has assigned ${sid} to ${owner}, so it would run twice: to run it here, use 'holdfast migrate ${sid} NODE'`;
}
