/**
 * Keeps the record of current DRBD replicas (core/state/drbd.ts): it answers DRBD's fence-peer handler, and compares the
 * record with DRBD once a second. It also reports this node's replicas to the others.
 */

import { HoldfastError } from '../../core/errors.js';
import type { ClusterPart, LocalNode } from '../../core/node/local-node.js';
import { isInView } from '../../core/node/members.js';
import { stallOf } from '../../core/node/progress.js';
import { recordIndexOf, whyClaimFails } from '../../core/state/apply/drbd.js';
import { type Command, limits, type ServiceRecord } from '../../core/state/cluster-state.js';
import { currentIdsOf, type DrbdClaim, type DrbdReport } from '../../core/state/drbd.js';
import type { Drbd } from '../../ports/drbd.js';
import type { ResourceDriver } from '../../ports/resource-driver.js';
import { devicesOf, managedIn, namesOf, obstacleTo, type Replica, replicaOf, reportOf } from './replica.js';

export interface DrbdRecorderOptions {
  readonly node: LocalNode;
  readonly drbd: Drbd;
  readonly drivers: ReadonlyMap<string, ResourceDriver>;
  readonly request: (command: Command) => Promise<number>;
  /** Called while this node is primary for a resource that should start on another one. */
  readonly onLeftover: (sid: string, replica: Replica) => void;
}

const lookGapMs = 900;
/** A health probe that has timed out during a freeze needs this long to succeed again. */
const thawMs = 30_000;

export class DrbdRecorder {
  /** The same object until it changes; undefined if it would be empty. */
  reports: readonly DrbdReport[] | undefined;
  readonly #options: DrbdRecorderOptions;
  /** The resources that use DRBD or have a record, as of this configuration. */
  #users: { readonly index: number; readonly sids: readonly string[] } = { index: -1, sids: [] };
  /** The resources with a claim in flight. */
  readonly #claiming = new Set<string>();
  readonly #frozenMs = new Map<string, number>();
  #isLooking = false;
  #lookedMs = Number.NEGATIVE_INFINITY;

  constructor(options: DrbdRecorderOptions) {
    this.#options = options;
  }

  /** Begins the next comparison if it is due. Returns it, or null. */
  advance(nowMs: number): Promise<void> | null {
    if (this.#isLooking || nowMs - this.#lookedMs < lookGapMs) return null;
    this.#lookedMs = nowMs;
    const users = this.#usersNow();
    if (users.length === 0) {
      this.reports = undefined;
      return null;
    }
    this.#isLooking = true;
    return this.#look(users).finally(() => {
      this.#isLooking = false;
    });
  }

  /**
   * Resolves with the sid once the log has this node as the only current one, so that DRBD may write without its peer.
   * Rejects with HF_CONFLICT or HF_NOT_FOUND if it may not, and with another code if that is not known yet.
   */
  async fencePeer(name: string): Promise<string> {
    const { node, drbd, drivers, request } = this.#options;
    const all = await drbd.read();
    const selfId = node.cluster?.selfId;
    if (selfId === undefined) throw new HoldfastError('HF_NO_QUORUM', 'corosync does not answer: start it');
    const found = all.find((each) => each.name === name);
    const users = this.#usersNow().filter((service) =>
      managedIn(replicaOf(service, devicesOf(drivers, service), all)).some((each) => each === found),
    );
    const recorded = users.filter((service) => service.drbd?.names.includes(name));
    const [first] = [...recorded, ...users];
    if (found === undefined || first === undefined) {
      const remedy = `add drbd:${name} or its VM, or remove the fence-peer handler from its configuration`;
      throw new HoldfastError('HF_NOT_FOUND', `no resource uses the DRBD resource ${name}: ${remedy}`);
    }
    const { disk, isPrimary } = found.state;
    // A disk that was added to the VM a moment ago is current if the VM already works on it.
    if (disk !== 'UpToDate' || (recorded.length === 0 && !isPrimary))
      throw new HoldfastError('HF_CONFLICT', `${name} may be stale here (it is ${disk}): connect it to its peer`);
    // Every record that covers it has to change, or another resource could start on the stale peer.
    for (const service of recorded.length > 0 ? recorded : [first]) {
      const claim = { kind: 'alone', names: [name] } as const;
      const command = { type: 'service-drbd-changed', sid: service.sid, nodeId: selfId, claim } as const;
      const refusal = whyClaimFails(node.log.committed, service, command);
      if (refusal !== null) throw new HoldfastError('HF_CONFLICT', refusal);
      // Even if the record says so already, because that cancels a `connected` in flight.
      await request(command);
    }
    return first.sid;
  }

  /** True if DRBD has frozen the I/O of one of these resources here, now or a moment ago. */
  async wasFrozen(sids: readonly string[], nowMs: number): Promise<boolean> {
    if (sids.some((sid) => nowMs - (this.#frozenMs.get(sid) ?? Number.NEGATIVE_INFINITY) < thawMs)) return true;
    const names = this.reports?.flatMap((report) => (sids.includes(report.sid) ? report.names : [])) ?? [];
    const all = names.length === 0 ? [] : await this.#options.drbd.read().catch(() => []);
    return all.some(({ name, state }) => state.isFrozen && names.includes(name));
  }

  #usersNow(): ServiceRecord[] {
    const { node, drivers } = this.#options;
    const { services, configurationIndex: index } = node.log.committed;
    if (this.#users.index !== index) {
      const isUser = (each: ServiceRecord): boolean => each.drbd !== undefined || devicesOf(drivers, each).length > 0;
      this.#users = { index, sids: Object.values(services).flatMap((each) => (isUser(each) ? each.sid : [])) };
    }
    return this.#users.sids.flatMap((sid) => services[sid] ?? []);
  }

  /** @param users their records as they were before DRBD is read, which a claim of `connected` depends on */
  async #look(users: readonly ServiceRecord[]): Promise<void> {
    const { node, drbd, drivers, onLeftover } = this.#options;
    // The checks report why it cannot be read.
    const all = await drbd.read().catch(() => null);
    const { cluster, log } = node;
    const mayAct = cluster !== null && stallOf(node, cluster) === null;
    const reports: DrbdReport[] = [];
    for (const service of all === null ? [] : users) {
      const replica = replicaOf(service, devicesOf(drivers, service), all ?? []);
      const report = reportOf(service.sid, replica);
      if (report !== undefined) reports.push(report);
      if (report?.isFrozen) this.#frozenMs.set(service.sid, this.#lookedMs);
      if (!mayAct) continue;
      const claim =
        unusedIn(service, replica, cluster.selfId) ?? (report && this.#claimOf(service, replica, report, cluster));
      if (claim) this.#submit(service.sid, cluster.selfId, claim);
      const now = log.committed.services[service.sid];
      const isElsewhere = now?.state === 'started' && now.nodeId !== cluster.selfId && log.committed.disarm === null;
      if (report?.isPrimary && isElsewhere) onLeftover(service.sid, replica);
    }
    const next = reports.length === 0 ? undefined : reports.slice(0, limits.drbdReports);
    if (JSON.stringify(next) !== JSON.stringify(this.reports)) this.reports = next;
  }

  /** Returns how the record differs from what this node sees; null if it does not, or if this node cannot tell. */
  #claimOf(service: ServiceRecord, replica: Replica, own: DrbdReport, cluster: ClusterPart): DrbdClaim | null {
    if (own.disk !== 'UpToDate' || own.isFrozen) return null;
    const { drbd: record } = service;
    const state = this.#options.node.log.committed;
    const currentIds = currentIdsOf(state, service);
    const managed = managedIn(replica);
    const [states, names] = [managed.map((each) => each.state), namesOf(managed)];
    const isInSync = states.every(({ peer }) => peer?.disk === 'UpToDate');
    const isCovered = currentIds.length > 0 && names.every((name) => record?.names.includes(name));
    // With unsafe settings, DRBD would not call the handler when the peer falls behind again.
    const peerId = own.connection === 'Connected' && obstacleTo(replica) === null ? peerOf(own, cluster) : null;
    if (peerId !== null && (!isCovered || (isInSync && !currentIds.includes(peerId)))) {
      // A diskless peer does not show that this disk is the newer one.
      const isAhead = states.every(({ peer }) => peer?.disk === 'UpToDate' || peer?.disk === 'Inconsistent');
      if (isAhead) return { kind: 'connected', names, peerId, isInSync, expectIndex: recordIndexOf(service) };
    }
    // DRBD calls no handler if the peer has shut down cleanly, or has lost its disk.
    const isRecorded =
      isCovered && record?.currentIds.length === 1 && !record.isAccepted && record.index >= (state.forcedIndex ?? 0);
    return states.every(({ isPrimary }) => isPrimary) && !isInSync && !isRecorded ? { kind: 'alone', names } : null;
  }

  #submit(sid: string, nodeId: number, claim: DrbdClaim): void {
    const { node, request } = this.#options;
    const state = node.log.committed;
    const service = state.services[sid];
    const command = { type: 'service-drbd-changed', sid, nodeId, claim } as const;
    if (service === undefined || this.#claiming.has(sid) || whyClaimFails(state, service, command) !== null) return;
    this.#claiming.add(sid);
    const end = (): void => void this.#claiming.delete(sid);
    // If the cluster does not commit it, the next comparison retries.
    request(command).then(end, end);
  }
}

/** Returns the claim that drops what the resource no longer uses; null if there is nothing, or this node cannot tell. */
function unusedIn(service: ServiceRecord, { parts, leftovers, missing }: Replica, selfId: number): DrbdClaim | null {
  const { drbd, state, nodeId } = service;
  // Only its node knows whether it still works on them. For a managed resource, the log sees to that.
  if (state === 'ignored' && nodeId !== selfId) return null;
  const used = namesOf([...parts, ...leftovers]);
  const names = drbd?.names.filter((name) => !used.includes(name)) ?? [];
  return names.length > 0 && missing === null ? { kind: 'unused', names } : null;
}

/** Returns the member that reports the other end of the connection. DRBD's host names need not be those of the nodes. */
function peerOf({ sid, pair, names }: DrbdReport, cluster: ClusterPart): number | null {
  const isOtherEnd = (each: DrbdReport): boolean =>
    each.sid === sid && each.pair === pair && `${each.names}` === `${names}` && each.connection === 'Connected';
  for (const [nodeId, { load }] of cluster.peers)
    if (nodeId !== cluster.selfId && isInView(cluster, nodeId) && load?.drbd?.some(isOtherEnd)) return nodeId;
  return null;
}
