/**
 * Keeps each definition on its owner through the drivers, whether or not the resource runs, and submits the edits that
 * they find to the log. A resource is synced when its record changes, when its driver asks for it, and slowly in the
 * background. What cannot be stored is reported to the log instead, which keeps the VM on this node (core/state/unstored.ts).
 */

import { hasCaughtUp } from '../core/log/replica.js';
import { typeOf } from '../core/names.js';
import type { LocalNode } from '../core/node/local-node.js';
import { type Command, isCalledBack, isToBeKilled, limits, type ServiceRecord } from '../core/state/cluster-state.js';
import { mayRun } from '../core/state/service-states.js';
import { hasRoomForTpm, refuseTooLarge, roomForDefinition } from '../core/state/settings-size.js';
import { type TpmState, tpmClaimUidOf, tpmSourceOf } from '../core/state/tpm.js';
import { isDefinition, newestDefinitionOn, type UnstoredPart } from '../core/state/unstored.js';
import type { Clock } from '../ports/clock.js';
import type {
  Custody,
  DefinitionChange,
  DefinitionKeeper,
  Place,
  ResourceDefinition,
  ResourceDriver,
} from '../ports/resource-driver.js';

export interface DefinitionsOptions {
  readonly node: LocalNode;
  readonly drivers: ReadonlyMap<string, ResourceDriver>;
  readonly clock: Clock;
  readonly request: (command: Command) => Promise<number>;
  /** Checks a resource again. */
  readonly check: (resource: ResourceDefinition) => Promise<unknown>;
  readonly warn: (sid: string, text: string) => void;
}

interface Followed {
  service: ServiceRecord;
  dueMs: number;
  /** Consecutive failed syncs. */
  failures: number;
}

const backgroundMs = 60_000;
const retryMs = 5_000;

function placeOf(service: ServiceRecord, bootId: string): Place {
  if (!mayRun(service.state)) return 'nowhere';
  if (service.bootId === bootId) return service.state === 'started' && service.running ? 'here' : 'assigned';
  return service.targetBootId === bootId ? 'nowhere' : 'elsewhere';
}

function describe(service: ServiceRecord, bootId: string): ResourceDefinition {
  return {
    place: placeOf(service, bootId),
    isCalledBack: isCalledBack(service),
    isStoppedForStorage: isToBeKilled(service),
    isToResume: false,
    ...service,
  };
}

function custodyOf({ cluster, log }: LocalNode, service: ServiceRecord): Custody {
  const { state, nodeId, targetId, targetBootId, lastRun, unstored, definedIndex = 0 } = service;
  const selfId = cluster?.selfId;
  const isMigrating = targetBootId !== null && (nodeId === selfId || targetId === selfId);
  const isUnsettled = cluster === null || !hasCaughtUp(cluster.replica) || isMigrating;
  const isUnowned = nodeId === null || state === 'ignored';
  // While another node may be starting it without the edit, it is not known which version will win.
  const isHeld = mayRun(state) && state !== 'error';
  // The node with the newest definition has to keep it, wherever a stopped VM is assigned.
  const ownerId = newestDefinitionOn(service) ?? nodeId;
  const status = unstored?.isAccepted ? 'accepted' : ownerId === selfId ? 'here' : 'elsewhere';
  return {
    ...(unstored && isDefinition(unstored) && { unstoredEdit: { digest: unstored.digest, status } }),
    role: isUnsettled ? 'unsettled' : isUnowned ? 'unowned' : ownerId === selfId ? 'owner' : 'other',
    index: log.record.commitIndex,
    ranElsewhereIndex: lastRun === undefined || lastRun.nodeId === selfId ? 0 : lastRun.uid,
    definedIndex,
    lateEdit: isHeld ? 'wait' : 'store',
    isTpmSource: tpmSourceOf(service) === selfId,
    tpmClaimUid: selfId === undefined || isUnsettled ? null : tpmClaimUidOf(service, selfId),
  };
}

type Size = Pick<ServiceRecord, 'cpus' | 'memoryMiB'>;

/** Its size is from an older version, or was reset with `--unset`. */
function isToResize({ mayBeResized, cpus, memoryMiB }: ServiceRecord): boolean {
  return mayBeResized === true || cpus === 0 || memoryMiB === 0;
}

/**
 * A VM's size follows its definition. One that differs from the definition was set by an operator, and stays.
 * @param isAfterOther an earlier change is not committed yet, and may have another size
 */
function sizeChangeOf(record: ServiceRecord, before: Size, after: Size, isAfterOther: boolean): Partial<Size> {
  const follows = (name: keyof Size): boolean =>
    record.mayBeResized === true ||
    ([before[name], 0].includes(record[name]) && (isAfterOther || record[name] !== after[name]));
  return { ...(follows('cpus') && { cpus: after.cpus }), ...(follows('memoryMiB') && { memoryMiB: after.memoryMiB }) };
}

export class Definitions {
  readonly #options: DefinitionsOptions;
  readonly #keepers = new Map<string, DefinitionKeeper>();
  readonly #followed = new Map<string, Followed>();
  /** The definitions that are submitted but not yet committed. */
  readonly #proposed = new Map<string, string>();
  /** The log index that `#followed` reflects. */
  #index = -1;
  /** Every monitor needs one, and a record is replaced whenever it changes. */
  readonly #described = new WeakMap<ServiceRecord, ResourceDefinition>();
  #isSyncing = false;
  #isStopped = false;

  constructor(options: DefinitionsOptions) {
    this.#options = options;
    for (const [type, { vms }] of options.drivers) if (vms) this.#keepers.set(type, vms.definitions);
  }

  start(): void {
    for (const keeper of this.#keepers.values()) {
      keeper.tpm?.connect({
        hasRoom: (sid, data) => hasRoomForTpm(this.#options.node.log.committed, sid, data),
        put: (sid, state, claimUid) => this.#storeTpm(sid, state, claimUid),
      });
      keeper.connect({
        roomFor: (sid) => roomForDefinition(this.#options.node.log.committed, sid),
        put: async (sid, change) => {
          const service = this.#options.node.log.committed.services[sid];
          if (service === undefined) throw new Error('it is no longer managed');
          await this.#put(service, change);
        },
      });
      keeper.onChange((sid) => {
        const followed = this.#followed.get(sid);
        if (followed !== undefined) followed.dueMs = 0;
        this.tick();
      });
    }
  }

  stop(): void {
    this.#isStopped = true;
    for (const keeper of this.#keepers.values()) {
      keeper.tpm?.connect(null);
      keeper.connect(null);
    }
  }

  /** Returns the resource as drivers receive it, with what the log says about this node. */
  resourceOf(service: ServiceRecord): ResourceDefinition {
    const { node } = this.#options;
    let resource = this.#described.get(service);
    if (resource === undefined) {
      resource = describe(service, node.options.bootId);
      this.#described.set(service, resource);
    }
    return service.definition === '' ? resource : { custody: custodyOf(node, service), ...resource };
  }

  /** Starts the syncs that are due, one at a time. A node whose log may be stale changes nothing. */
  tick(): void {
    const { cluster } = this.#options.node;
    if (this.#keepers.size === 0 || this.#isSyncing || this.#isStopped) return;
    if (cluster === null || !hasCaughtUp(cluster.replica)) return;
    this.#followLog();
    let next: Followed | undefined;
    for (const followed of this.#followed.values())
      if (next === undefined || followed.dueMs < next.dueMs) next = followed;
    if (next === undefined || next.dueMs > this.#options.clock.bootMs()) return;
    this.#isSyncing = true;
    void this.#sync(next).finally(() => {
      this.#isSyncing = false;
      this.tick();
    });
  }

  /**
   * Proposes a change that was found while the committed record was `service`. If that fails, the next sync finds it
   * again.
   */
  store(service: ServiceRecord, change: DefinitionChange): void {
    const { sid } = service;
    if (change.definition === this.#proposed.get(sid)) return;
    this.#put(service, change).catch(({ message }: Error) => {
      // Once the log knows, `status` says so.
      if (service.unstored === undefined || !isDefinition(service.unstored))
        this.#options.warn(sid, `the changed definition of ${sid} is not stored yet: ${message}`);
      this.#syncWithin(this.#followed.get(sid), retryMs);
    });
  }

  async #put(service: ServiceRecord, { definition, summary }: DefinitionChange): Promise<void> {
    const { node, request, drivers } = this.#options;
    const { sid } = service;
    const { committed } = node.log;
    const known = committed.services[sid] ?? service;
    const isStored = definition === known.definition && !this.#proposed.has(sid);
    const format = drivers.get(typeOf(sid))?.vms?.format;
    const fail = (cause: UnstoredPart['cause'], error: Error): never => {
      const digest = format?.editIn(known.definition, definition) ?? null;
      if (digest !== null) this.#report(service, { cause, digest });
      throw error;
    };
    // These are known without asking the leader, so the report reaches it before the outcome of a stop does.
    if (definition.length > limits.definition)
      fail('length', new Error(`it is longer than ${limits.definition} characters: shorten it`));
    const tooLarge = refuseTooLarge(committed, known.definition.length, definition.length);
    if (tooLarge?.ok === false) fail('room', new Error(tooLarge.message));
    const expectUid = service.nodeId === node.cluster?.selfId ? null : service.uid;
    const size =
      format &&
      sizeChangeOf(known, format.sizeOf(known.definition), format.sizeOf(definition), this.#proposed.has(sid));
    if (isStored && Object.keys(size ?? {}).length === 0) return;
    const changes = { definition, ...size, ...this.#revisionAfter(service, definition) };
    this.#proposed.set(sid, definition);
    await request({ type: 'resource-set', sid, changes, unset: [], edit: { summary, expectUid } })
      .finally(() => {
        if (this.#proposed.get(sid) === definition) this.#proposed.delete(sid);
      })
      .catch((error: Error) => fail('uncommitted', error));
  }

  /** Tells the log what only this node has of a VM, unless it knows. Null: nothing. */
  #report({ sid, uid }: ServiceRecord, part: UnstoredPart | null): void {
    const { node, request } = this.#options;
    const { committed } = node.log;
    const nodeId = node.cluster?.selfId;
    const recorded = committed.services[sid]?.unstored;
    const own = recorded?.nodeId === nodeId ? recorded : undefined;
    const isKnown = own?.cause === part?.cause && own?.digest === part?.digest;
    if (isKnown || nodeId === undefined) return;
    request({ type: 'service-unstored', sid, expectUid: uid, nodeId, part }).catch(() =>
      this.#syncWithin(this.#followed.get(sid), retryMs),
    );
  }

  #revisionAfter({ sid, definition: before }: ServiceRecord, definition: string): { readonly revision?: string } {
    const format = this.#options.drivers.get(typeOf(sid))?.vms?.format;
    if (format === undefined) return {};
    const revision = format.revisionAfter(before, definition);
    return revision === null ? {} : { revision };
  }

  async #storeTpm(sid: string, state: TpmState, claimUid: number | null): Promise<void> {
    const { node, request } = this.#options;
    await request({ type: 'service-tpm-changed', sid, tpm: { ...state, nodeId: node.cluster?.selfId ?? 0 }, claimUid });
  }

  #followLog(): void {
    const { record, committed } = this.#options.node.log;
    if (record.commitIndex === this.#index) return;
    const isFirst = this.#index < 0;
    this.#index = record.commitIndex;
    for (const sid in committed.services) {
      const service = committed.services[sid];
      if (service === undefined || service.definition === '') continue;
      const known = this.#followed.get(sid);
      if (known === undefined) this.#followed.set(sid, { service, dueMs: 1, failures: 0 });
      else if (known.service !== service) Object.assign(known, { service, dueMs: Math.min(known.dueMs, 1) });
    }
    const gone = [...this.#followed.keys()].filter((sid) => committed.services[sid] === undefined);
    for (const sid of gone) this.#followed.delete(sid);
    if (!isFirst && gone.length === 0) return;
    for (const keeper of this.#keepers.values()) keeper.retain(new Set(this.#followed.keys()));
  }

  async #sync(followed: Followed): Promise<void> {
    const { node, clock, check, warn } = this.#options;
    const { service } = followed;
    followed.dueMs = clock.bootMs() + backgroundMs;
    try {
      const resource = this.resourceOf(service);
      const { change, unstored, againMs, changesFindings } =
        (await this.#keepers.get(typeOf(service.sid))?.sync(resource)) ?? {};
      followed.failures = 0;
      if (againMs !== undefined) this.#syncWithin(followed, againMs);
      // A change that was found under an older record is found again under the new one.
      const isDue = isToResize(service) && service.nodeId === node.cluster?.selfId;
      const wanted = change ?? (isDue ? { definition: service.definition, summary: 'its size was read again' } : null);
      const isCurrent = node.log.committed.services[service.sid] === service;
      if (wanted !== null && isCurrent) this.store(service, wanted);
      if (unstored !== undefined && isCurrent) this.#report(service, unstored);
      if (changesFindings) void check(resource).catch(() => undefined);
    } catch (error) {
      // A single failure is often a race with virsh. A node without libvirt fails every time, which `check` reports.
      const isOwner = service.nodeId === node.cluster?.selfId;
      if (++followed.failures === 2 && isOwner) {
        warn(
          service.sid,
          `the definition of ${service.sid} cannot be synced with this node: ${(error as Error).message}`,
        );
      }
      if (isOwner || followed.failures === 1) this.#syncWithin(followed, retryMs);
    }
  }

  #syncWithin(followed: Followed | undefined, delayMs: number): void {
    if (followed !== undefined) followed.dueMs = Math.min(followed.dueMs, this.#options.clock.bootMs() + delayMs);
  }
}
