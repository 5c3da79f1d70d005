/**
 * Decides which managed resources other programs may start on this node, and passes the rulings to the start guard.
 *
 * A start is allowed only while the committed state assigns the resource to this boot and wants it to run. That alone
 * is not enough, because the stored state of a restarted agent may be stale: the agent must also have started the
 * resource, or have seen it run here.
 */

import type { Lrm } from '../core/lrm/lrm.js';
import { rightsOf } from '../core/lrm/standing.js';
import type { LocalNode } from '../core/node/local-node.js';
import { isEnding } from '../core/node/shutdown/shutdown.js';
import type { Effect } from '../core/protocol/effects.js';
import type { ClusterState, ServiceRecord } from '../core/state/cluster-state.js';
import { seeksNode } from '../core/state/service-states.js';
import type { StartGuard, StartRuling } from '../ports/start-guard.js';

/**
 * The rulings are resent at this interval, so that the guard repairs files that it could not write or that were
 * deleted.
 */
const repeatMs = 10_000;

export class StartRulings {
  readonly #guard: StartGuard;
  /** Changes whenever a ruling does. */
  #fingerprint = '';
  #repeatAtMs = 0;

  constructor(guard: StartGuard) {
    this.#guard = guard;
  }

  /**
   * Call after each step of the core, before its effects are executed. A start is then allowed before it begins, and
   * refused before another node can learn that the resource is stopped here.
   */
  follow(node: LocalNode, effects: readonly Effect[], nowMs: number): void {
    const { committed, record } = node.log;
    // A node that has lost its store knows less than the guard.
    if (record.commitIndex === 0) return;
    const verdictOf = verdicts(node);
    const fingerprint = [record.commitIndex, ...(node.cluster?.lrm.mine ?? []).map(verdictOf)].join();
    const starts = effects.filter((effect) => effect.type === 'operate').filter((each) => each.operation === 'start');
    if (fingerprint === this.#fingerprint && nowMs < this.#repeatAtMs && starts.length === 0) return;
    this.#fingerprint = fingerprint;
    this.#repeatAtMs = nowMs + repeatMs;
    const managed = Object.values(committed.services).filter(({ state }) => state !== 'ignored');
    this.#guard.enforce(
      managed.map((service) => ({
        sid: service.sid,
        definition: service.definition,
        verdict: verdictOf(service),
        refusal: refusalOf(service, committed, node.options.bootId),
      })),
    );
    for (const { service } of starts) this.#guard.admitOwnStart(service.sid);
  }
}

function verdicts(node: LocalNode): (service: ServiceRecord) => StartRuling['verdict'] {
  const { cluster, options, shutdown } = node;
  // Such a node may report that it runs nothing, and never learn where its resources went.
  const isDown = isEnding(node) && shutdown?.kind !== 'restart';
  const isGivingUp = cluster !== null && (isDown || rightsOf[cluster.acting.standing].stopsAll);
  return (service) => {
    const local = cluster?.lrm.services.get(service.sid);
    const operation = cluster && operationOn(cluster.lrm, service.sid);
    if (operation === 'start') return service.definition === '' ? 'allow' : 'prepare';
    const isToRunHere = service.bootId === options.bootId && ['started', 'freeze'].includes(service.state);
    if (!isToRunHere || isGivingUp || operation === 'stop' || operation === 'migrate') return 'refuse';
    if (local?.condition === 'running') return 'allow';
    // After a failure, the manager may assign it to another node without asking for a stop.
    return local === undefined || local.failure === null ? 'keep' : 'refuse';
  };
}

function operationOn({ services, operations }: Lrm, sid: string) {
  const id = services.get(sid)?.operationId ?? null;
  return id === null ? null : (operations.get(id)?.operation ?? null);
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
