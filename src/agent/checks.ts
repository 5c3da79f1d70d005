/**
 * Periodically checks which of the cluster's resources this node could not run. Its load reports carry the result, so
 * that the manager places them elsewhere. A check may be minutes old, so a start still does its own checks.
 */

import { HoldfastError } from '../core/errors.js';
import type { MigrationBlocker, MigrationRefusal } from '../core/migration-blocker.js';
import { typeOf } from '../core/names.js';
import { withoutRemedy } from '../core/problem.js';
import type { Obstacle } from '../core/protocol/messages.js';
import { type ClusterState, type Command, limits, type ServiceRecord } from '../core/state/cluster-state.js';
import { type DataSite, siteOf } from '../core/state/data-evidence.js';
import type { LocatedDisks } from '../core/state/disk-locations.js';
import { type Footprint, noFootprint } from '../core/state/footprint.js';
import {
  consequencesOf,
  type Finding,
  isAboutLeaving,
  keepsOffNode,
  obstacleFieldsOf,
  preventsStart,
} from '../ports/finding.js';
import type { Depth } from '../ports/observer.js';
import {
  type Guests,
  hasDisks,
  type Place,
  type ResourceDefinition,
  type ResourceDriver,
  runsTwice,
} from '../ports/resource-driver.js';
import type { ClaimRecorder } from './claims.js';
import { isRecorder, nextRecord, sharingFindings } from './data/record.js';
import type { AgentDrbd } from './drbd/drbd.js';
import { differenceFindings, originOf } from './footprints/comparison.js';
import { mergeFootprint } from './footprints/merge.js';
import type { FootprintRecorder } from './footprints/recorder.js';

/** The interval between two checks, so that a thousand resources cost next to nothing. */
const gapMs = 1_000;
/** All resources are checked again after this time, or later if there are many. */
const roundMs = 60_000;
/**
 * The check of a VM or of data starts a service or more, which at one a second takes several per cent of a core on every node. So if
 * there are many resources, the round rests this long after one, but no more than `maxMs` in all.
 */
const pace = { gapMs: 5_000, maxMs: 300_000 } as const;
/** A check starts several programs, and an obstacle may last for years. */
const obstacleGapMs = 5_000;
/** After a slow check the round rests, in proportion, so that it does not keep an overloaded node busy. */
const rest = { factor: 10, maxMs: 120_000 } as const;

export class Checks {
  readonly #drivers: ReadonlyMap<string, ResourceDriver>;
  readonly #found = new Map<string, readonly Finding[]>();
  #waiting: string[] = [];
  #roundMs = Number.NEGATIVE_INFINITY;
  #lastMs = Number.NEGATIVE_INFINITY;
  /** The resource whose periodic check is in progress. */
  #checking: string | null = null;
  #hasNews = false;
  #obstacleDueMs = 0;
  #restEndMs = Number.NEGATIVE_INFINITY;
  /** Number of resources when the last round began. */
  #known = 0;
  /** Resources that have disks or are observed, as they were when their last check began. */
  readonly #checked = new Map<string, ServiceRecord>();
  /** The resources with disks that were ignored at some time since this node last recorded them. */
  readonly #unmanaged = new Set<string>();
  readonly #urgent = new Set<string>();
  /** Null until the cluster is known. */
  #site: DataSite | null = null;
  #services: ClusterState['services'] = {};
  #nodes: ClusterState['nodes'] = {};
  readonly #guests: readonly Guests[];
  #blockers: { readonly lists: readonly unknown[]; readonly all?: readonly MigrationBlocker[] | undefined } = {
    lists: [],
  };
  readonly #refusals = new Map<string, MigrationRefusal>();
  #ownRefusals: readonly MigrationRefusal[] = [];
  readonly #request: (command: Command) => Promise<unknown>;
  readonly #drbd: AgentDrbd | undefined;
  readonly #claims: ClaimRecorder | undefined;
  readonly #footprints: FootprintRecorder | undefined;

  /** @param request submits a command to the log */
  constructor(
    drivers: ReadonlyMap<string, ResourceDriver>,
    request: (command: Command) => Promise<unknown> = async () => undefined,
    drbd?: AgentDrbd,
    claims?: ClaimRecorder,
    footprints?: FootprintRecorder,
  ) {
    this.#footprints = footprints;
    this.#claims = claims;
    this.#drbd = drbd;
    this.#drivers = drivers;
    this.#request = request;
    this.#guests = [...drivers.values()].flatMap(({ guests }) => guests ?? []);
  }

  /** Starts the next check if it is due. */
  advance(state: ClusterState, selfId: number, nowMs: number): void {
    const { services } = state;
    const site = siteOf(state, selfId);
    this.#site = site;
    this.#services = services;
    this.#nodes = state.nodes;
    const sinceMs = nowMs - this.#lastMs;
    if (sinceMs < gapMs) return;
    if (this.#checking !== null) {
      this.#restEndMs = nowMs + Math.min(rest.factor * sinceMs, rest.maxMs);
      return;
    }
    this.#lastMs = nowMs;
    // The simulated drivers check nothing, so listing thousands of resources would be wasted.
    if ([...this.#drivers.values()].every(({ check }) => check === undefined)) return;
    const sids = Object.keys(services);
    if (sids.length !== this.#known || (this.#waiting.length === 0 && nowMs - this.#roundMs >= roundMs)) {
      this.#roundMs = nowMs;
      this.#known = sids.length;
      const checked = sids.filter((sid) => driverOf(this.#drivers, sid)?.check !== undefined);
      // Consumed from the end. New resources come first.
      this.#waiting = [true, false].flatMap((isKnown) => checked.filter((sid) => this.#found.has(sid) === isKnown));
      for (const sid of this.#found.keys()) if (services[sid] === undefined) this.#found.delete(sid);
      for (const sid of this.#checked.keys()) if (services[sid] === undefined) this.#checked.delete(sid);
      for (const sids of [this.#unmanaged, this.#urgent])
        for (const sid of sids) if (services[sid] === undefined) sids.delete(sid);
    }
    const sid = this.#nextChanged(state) ?? this.#nextObstacle(nowMs) ?? this.#nextInRound(nowMs);
    const service = sid === undefined ? undefined : services[sid];
    if (service === undefined) return;
    this.#checking = service.sid;
    const driver = driverOf(this.#drivers, service.sid);
    const isChanged = this.#checked.get(service.sid)?.footprint !== service.footprint;
    if (typeOf(service.sid) === 'vm' || driver?.observer || hasDisks(driver, service))
      this.#checked.set(service.sid, service);
    this.#check({ ...service, place: this.#placeOf(service) }, isChanged ? 'thorough' : 'routine')
      .then(({ located }) => {
        if (located !== null) this.#record(service, located, site);
        this.#claims?.noteCheck(service, located, site);
      })
      // The check is inconclusive for now, so the last result stands.
      .catch(() => undefined)
      .finally(() => {
        this.#checking = null;
      });
  }

  /**
   * Returns a resource whose disks, definition or node have changed since its last check. A failover could happen before the next
   * round.
   */
  #nextChanged({ services }: ClusterState): string | undefined {
    for (const [sid, before] of this.#checked) {
      const now = services[sid];
      if (now?.state === 'ignored') this.#unmanaged.add(sid);
      if (now !== undefined && this.#urgent.delete(sid)) return sid;
      if (now === undefined || now === before) continue;
      const hasStarted = now.running && now.state === 'started' && (!before.running || before.uid !== now.uid);
      const isRedefined = now.definition !== before.definition || now.unsharedDisks !== before.unsharedDisks;
      const isRecorded = now.diskLocations !== before.diskLocations || now.footprint !== before.footprint;
      const isCompared = typeOf(sid) === 'vm' || now.footprint || hasDisks(driverOf(this.#drivers, sid), now);
      if (isRecorded || (isCompared && (hasStarted || isRedefined))) return sid;
    }
    return undefined;
  }

  /** Its next check does not wait for the round, because its last one is known to be outdated. */
  recheckDisksOf(service: ServiceRecord): void {
    if (service.footprint || hasDisks(driverOf(this.#drivers, service.sid), service)) this.#urgent.add(service.sid);
  }

  /** A resource that is starting or moving may be on either node, so only one that simply runs has a place. */
  #placeOf(service: ServiceRecord | undefined): Place {
    if (service === undefined) return 'being-added';
    if (!service.running || service.state !== 'started') return 'nowhere';
    return service.nodeId === this.#site?.nodeId ? 'here' : 'elsewhere';
  }

  /** A resource that has no result yet does not wait for the end of a rest. */
  #nextInRound(nowMs: number): string | undefined {
    if (nowMs < this.#restEndMs && this.#found.has(this.#waiting.at(-1) ?? '')) return undefined;
    const [sid, count] = [this.#waiting.pop(), this.#found.size];
    const isDear = sid !== undefined && (typeOf(sid) === 'vm' || this.#services[sid]?.footprint?.data.length);
    const isPaced = isDear && count * pace.gapMs > roundMs;
    const paceMs = isPaced ? Math.min(pace.gapMs, pace.maxMs / count) : 0;
    // A tick may come a little early, and the next one a second later.
    this.#restEndMs = Math.max(this.#restEndMs, nowMs + paceMs - gapMs / 2);
    return sid;
  }

  #record(service: ServiceRecord, located: LocatedDisks, site: DataSite): void {
    const { sid, uid, state, diskLocations: before } = service;
    // An operator may have accepted other data during the check.
    if (this.#services[sid]?.diskLocations !== before) return;
    const diskLocations = isRecorder(service, site.nodeId)
      ? nextRecord(service, located, site, this.#unmanaged.has(sid))
      : null;
    if (diskLocations === null) {
      if (service.running && state === 'started') this.#unmanaged.delete(sid);
      return;
    }
    // If the cluster does not commit it, the next check retries.
    this.#request({ type: 'service-disks-located', sid, expectUid: uid, diskLocations }).catch(() => undefined);
  }

  /**
   * Returns the blocked resource with the oldest check, so that it does not wait for a long round after its obstacle
   * has cleared. A check moves it to the end.
   */
  #nextObstacle(nowMs: number): string | undefined {
    if (nowMs < this.#obstacleDueMs) return undefined;
    this.#obstacleDueMs = nowMs + obstacleGapMs;
    for (const [sid, findings] of this.#found) if (findings.some(preventsStart)) return sid;
    return undefined;
  }

  /** Checks one resource now. Rejects with a HoldfastError if the check is inconclusive. */
  async of(resource: ResourceDefinition): Promise<readonly Finding[]> {
    const service = this.#services[resource.sid];
    const place = this.#placeOf(service);
    if (
      service !== undefined &&
      place === 'here' &&
      this.#site !== null &&
      driverOf(this.#drivers, service.sid)?.observer
    )
      await this.#footprints?.look(service, this.#site, 'thorough').catch(unanswered);
    return (await this.#check({ place, ...resource }, 'thorough')).found;
  }

  /** Returns how this node differs from the one that has made the footprint of a resource. */
  async differencesFrom(resource: ResourceDefinition, depth: Depth): Promise<readonly Finding[]> {
    const observer = driverOf(this.#drivers, resource.sid)?.observer;
    if (observer === undefined || resource.place === 'here') return [];
    const origin = originOf(this.#nodes, resource, this.#site?.nodeId ?? 0);
    return differenceFindings(observer, resource, origin, depth).catch(unanswered);
  }

  /**
   * Finds the storage behind the disks of a resource; null if it has none. Rejects with a HoldfastError if that
   * cannot be determined.
   */
  async locateDisks(given: ResourceDefinition): Promise<LocatedDisks | null> {
    const driver = driverOf(this.#drivers, given.sid);
    const isNew = driver?.observer !== undefined && !given.footprint && !Object.hasOwn(this.#services, given.sid);
    const resource = isNew ? { ...given, footprint: await this.firstFootprintOf(given, 'urgent') } : given;
    return (await (hasDisks(driver, resource) ? driver?.locateDisks?.(resource).catch(unanswered) : null)) ?? null;
  }

  /**
   * Returns what a resource that is not managed yet uses on this node, or else what its definition says. It may be meant for
   * another node, so this one need not have its engine. Its first run makes the record that counts.
   */
  async firstFootprintOf(resource: ResourceDefinition, depth: Depth): Promise<Footprint> {
    const observer = driverOf(this.#drivers, resource.sid)?.observer;
    const seen = await observer?.observe(resource, depth).catch(() => null);
    if (seen) return mergeFootprint(noFootprint, seen, depth);
    return { ...noFootprint, data: (await observer?.declaredData?.(resource).catch(() => null))?.data ?? [] };
  }

  /** Returns why this node does not have the resource's data, according to the last check. */
  dataRefusalOf(sid: string): string | undefined {
    return this.#found.get(sid)?.find((each) => each.isAboutData && preventsStart(each))?.text;
  }

  async #check(resource: ResourceDefinition, depth: Depth) {
    // These come first, because they explain a missing disk.
    const ofDrbd = this.#drbd?.uses(resource) ? await this.#drbd.findingsOn(resource) : [];
    const ofDriver = (await driverOf(this.#drivers, resource.sid)?.check?.(resource).catch(unanswered)) ?? [];
    // A node that lacks the program also lacks its files and its user, which is no news.
    const isCompared =
      driverOf(this.#drivers, resource.sid)?.observer && !ofDriver.some((each) => keepsOffNode(each, resource));
    const own = [...ofDrbd, ...ofDriver, ...(isCompared ? await this.differencesFrom(resource, depth) : [])];
    const isLocated = resource.place !== 'being-added' && hasDisks(driverOf(this.#drivers, resource.sid), resource);
    const located = isLocated ? await this.locateDisks(resource) : null;
    const found = located && this.#site ? [...own, ...sharingFindings(resource, located, this.#site)] : own;
    const textsOf = (all: readonly Finding[] = []): string => all.map(({ text }) => text).join();
    this.#hasNews ||= textsOf(found) !== textsOf(this.#found.get(resource.sid));
    this.#found.delete(resource.sid);
    this.#found.set(resource.sid, found);
    this.#noteRefusal(resource.sid, found);
    return { found, located };
  }

  #noteRefusal(sid: string, found: readonly Finding[]): void {
    const refusal = found.find(isAboutLeaving);
    if (refusal === undefined) this.#refusals.delete(sid);
    else if (this.#refusals.get(sid)?.reason !== cut(withoutRemedy(refusal)))
      this.#refusals.set(sid, shortened({ sid, ...refusal, reason: withoutRemedy(refusal) }));
  }

  /** Returns those of the resources that should run on this node, in the same way as the blockers. */
  migrationRefusals({ services }: ClusterState): readonly MigrationRefusal[] | undefined {
    for (const sid of this.#refusals.keys()) if (!this.#found.has(sid)) this.#refusals.delete(sid);
    const own = [...this.#refusals.values()]
      .filter(({ sid }) => services[sid]?.requested === 'started' && services[sid].nodeId === this.#site?.nodeId)
      .slice(0, limits.obstacles);
    const last = this.#ownRefusals;
    if (own.length !== last.length || own.some((each, at) => each !== last[at])) this.#ownRefusals = own;
    return own.length === 0 ? undefined : this.#ownRefusals;
  }

  /** The list is the same object until it changes; undefined if it is empty. */
  migrationBlockers(): readonly MigrationBlocker[] | undefined {
    const lists = this.#guests.map((guests) => guests.migrationBlockers());
    if (lists.every((each, at) => each === this.#blockers.lists[at])) return this.#blockers.all;
    const all = lists.flat().slice(0, limits.obstacles).map(shortened);
    this.#blockers = { lists, all: all.length === 0 ? undefined : all };
    return this.#blockers.all;
  }

  /** True until each resource has had its first check, or that was inconclusive. */
  get hasUnchecked(): boolean {
    return [this.#checking, this.#waiting.at(-1)].some((sid) => sid != null && !this.#found.has(sid));
  }

  /** True if the findings have changed since `obstacles` was last called. */
  get hasNews(): boolean {
    return this.#hasNews;
  }

  /** Returns the latest findings. A resource that runs here can run here, regardless of the check. */
  obstacles(runsHere: (service: ServiceRecord) => boolean, { services }: ClusterState): Obstacle[] {
    this.#hasNews = false;
    const obstacles: Obstacle[] = [];
    const common = new Map([...this.#drivers].map(([type, driver]) => [type, driver.guests?.commonObstacle() ?? null]));
    for (const [sid, own] of this.#found) {
      const service = services[sid];
      if (service === undefined) continue;
      const shared = common.get(typeOf(sid)) ?? null;
      const findings: readonly Finding[] = shared === null ? own : [...own, { ...shared, effect: 'cannot-run' }];
      for (const finding of findings) {
        const { text, remedy, isAboutData } = finding;
        if (isAboutLeaving(finding) || (preventsStart(finding) && !keepsOffNode(finding, service))) continue;
        // It may have arrived since the check.
        if (runsHere(service) && (!consequencesOf(finding).warns || finding === runsTwice)) continue;
        const isMarked = remedy !== undefined && text.length <= limits.obstacleText;
        obstacles.push({
          sid,
          text: text.slice(0, limits.obstacleText),
          ...obstacleFieldsOf(finding),
          ...(isAboutData && { isAboutData }),
          ...(isMarked && { remedyAt: text.length - remedy.length }),
        });
      }
    }
    return obstacles.slice(0, limits.obstacles);
  }
}

function cut(text: string): string {
  return text.slice(0, limits.obstacleText);
}

function shortened({ sid, reason, remedy, targets }: MigrationRefusal): MigrationRefusal {
  return { sid, reason: cut(reason), ...(remedy && { remedy: cut(remedy) }), ...(targets && { targets }) };
}

function driverOf(drivers: ReadonlyMap<string, ResourceDriver>, sid: string): ResourceDriver | undefined {
  return drivers.get(typeOf(sid));
}

function unanswered(error: unknown): never {
  if (error instanceof HoldfastError) throw error;
  throw new HoldfastError('HF_BUSY', `this node cannot check it now: ${(error as Error).message}`);
}
