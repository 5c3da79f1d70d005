/** Makes this node DRBD's primary before a resource starts, if its replica is current, and secondary after it has stopped. */

import { HoldfastError } from '../../core/errors.js';
import type { LocalNode } from '../../core/node/local-node.js';
import { problem } from '../../core/problem.js';
import { currentIdsOf, remedyForReplica, replicaStateOf, wordsForReplica } from '../../core/state/drbd.js';
import type { Clock } from '../../ports/clock.js';
import type { Drbd } from '../../ports/drbd.js';
import type { DriverOutcome, OperationResult, ResourceOperation } from '../../ports/resource-driver.js';
import { isAssigned } from '../../ports/resource-driver.js';
import { type DrbdUser, managedIn, obstacleTo, type Replica, replicaOf, reportOf } from './replica.js';

/** After a boot, DRBD needs up to ten seconds to connect. When this wait is over, the manager tries the other node. */
const longestWaitMs = 30_000;
const retryMs = 1_000;
/** A demotion that has failed is repeated after this time. */
const demotionGapMs = 5_000;

const unrecorded = problem('the cluster has not seen its DRBD replicas connected yet', 'connect them');

export class DrbdPromotion {
  readonly #node: LocalNode;
  readonly #drbd: Drbd;
  readonly #clock: Clock;
  readonly #waits = new Map<string, { readonly uid: number; readonly sinceMs: number }>();
  /** Those in progress, which a start has to wait for, and those that it is too early to repeat. */
  readonly #releases = new Map<string, Promise<unknown>>();

  constructor(node: LocalNode, drbd: Drbd, clock: Clock) {
    this.#node = node;
    this.#drbd = drbd;
    this.#clock = clock;
  }

  /** Carries out an operation of a resource that has these DRBD devices. */
  async around(
    operation: ResourceOperation,
    resource: DrbdUser,
    devices: readonly string[],
    run: () => Promise<OperationResult>,
  ): Promise<OperationResult> {
    const refusal = operation === 'start' ? await this.#prepare(resource, devices) : null;
    const result = refusal === null ? await run() : { ...refusal, durationMs: 0 };
    const hasEnded = result.outcome === 'stopped' || (operation === 'start' && result.outcome === 'unable');
    // The next node must not be promoted first: two primaries that meet refuse to connect until an operator steps in.
    // If the demotion fails, the resource has stopped all the same, and `release` repeats it.
    if (hasEnded && (operation === 'stop' || isAssigned(resource)))
      await this.#demote(replicaOf(resource, devices, await this.#drbd.read().catch(() => [])));
    return result;
  }

  /** For a replica that was left primary, as when an operator has promoted it to install the VM. */
  release(sid: string, replica: Replica): void {
    if (this.#releases.has(sid)) return;
    const forget = (): unknown => this.#clock.after(demotionGapMs, () => this.#releases.delete(sid));
    this.#releases.set(sid, this.#demote(replica).then(forget, forget));
  }

  async #demote(replica: Replica): Promise<void> {
    for (const { name, state } of managedIn(replica)) if (state.isPrimary) await this.#drbd.demote(name);
  }

  /** Returns why the resource cannot start now; null if it can. */
  async #prepare(resource: DrbdUser, devices: readonly string[]): Promise<DriverOutcome | null> {
    const refusal = await this.#promote(resource, devices).catch((error) => unreadable(resource, error));
    if (refusal !== null) return refusal;
    // A promotion can take seconds, in which a user may have stopped, ignored or removed the resource.
    const service = this.#node.log.committed.services[resource.sid];
    if (service?.state === 'started' && service.nodeId === this.#node.cluster?.selfId) return null;
    await this.#demote(replicaOf(resource, devices, await this.#drbd.read().catch(() => [])));
    return { outcome: 'unclear', waitMs: retryMs, detail: 'its start is no longer requested' };
  }

  async #promote(resource: DrbdUser, devices: readonly string[]): Promise<DriverOutcome | null> {
    const { sid } = resource;
    await this.#releases.get(sid);
    const replica = replicaOf(resource, devices, await this.#drbd.read(!this.#waits.has(sid)));
    if (!replica.isManaged) return null;
    const obstacle = obstacleTo(replica);
    const { cluster, log } = this.#node;
    const service = log.committed.services[sid];
    if (obstacle !== null) this.#waits.delete(sid);
    if (obstacle !== null) return { outcome: 'unable', detail: obstacle.text };
    if (service === undefined || cluster === null) return { outcome: 'unclear', detail: 'it has been removed' };
    const report = reportOf(sid, replica);
    const currentIds = currentIdsOf(log.committed, service);
    const state = replicaStateOf(service.drbd, currentIds, cluster.selfId, report);
    // The forced ones come first, because the handler's claim for any other ends the acceptance.
    const waiting = replica.parts
      .filter((part) => !part.state.isPrimary)
      .sort((a, b) => Number(a.state.disk === 'UpToDate') - Number(b.state.disk === 'UpToDate'));
    // A primary that has lost its disk works on that of its peer.
    const isServed = waiting.length === 0 && currentIds.includes(cluster.selfId);
    if (service.drbd === undefined) return this.#wait(sid, service.uid, unrecorded.text);
    if (state !== 'current' && !isServed) {
      const cause = `its DRBD replica on this node ${wordsForReplica(state, report?.resyncPercent)}`;
      return this.#wait(
        sid,
        service.uid,
        problem(cause, remedyForReplica(state, 'this node', report?.names ?? [])).text,
      );
    }
    for (const { name, state: own } of waiting) {
      if (own.peer?.isPrimary)
        return this.#wait(sid, service.uid, `the other node is still DRBD's primary for ${name}`);
      const failure = await this.#drbd.promote(name, own.disk !== 'UpToDate' && own.peer?.disk !== 'UpToDate');
      if (failure !== null) return this.#wait(sid, service.uid, `DRBD has not promoted ${name} (${failure})`);
    }
    this.#waits.delete(sid);
    return null;
  }

  #wait(sid: string, uid: number, detail: string): DriverOutcome {
    const nowMs = this.#clock.bootMs();
    const earlier = this.#waits.get(sid);
    const sinceMs = earlier?.uid === uid ? earlier.sinceMs : nowMs;
    this.#waits.set(sid, { uid, sinceMs });
    if (nowMs - sinceMs < longestWaitMs) return { outcome: 'unclear', waitMs: retryMs, detail };
    this.#waits.delete(sid);
    return { outcome: 'unable', detail };
  }
}

/** Without a record, Holdfast may have nothing to do with its DRBD. If it has, the start fails on the secondary. */
function unreadable({ drbd }: DrbdUser, error: unknown): DriverOutcome | null {
  if (!(error instanceof HoldfastError)) throw error;
  return drbd === undefined ? null : { outcome: 'unclear', detail: error.message };
}
