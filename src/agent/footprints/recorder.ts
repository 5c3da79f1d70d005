/** Keeps the footprint of each resource that runs on this node current (core/state/footprint.ts). */

import { typeOf } from '../../core/names.js';
import type { ClusterState, Command, ServiceRecord } from '../../core/state/cluster-state.js';
import type { DataSite } from '../../core/state/data-evidence.js';
import { hashOf } from '../../core/state/digest.js';
import type { LocatedDisks } from '../../core/state/disk-locations.js';
import { type Footprint, noFootprint } from '../../core/state/footprint.js';
import { recordsFootprints } from '../../core/state/needed-version.js';
import type { Clock } from '../../ports/clock.js';
import { type Depth, knownDataOf, type Observation } from '../../ports/observer.js';
import type { ResourceDriver } from '../../ports/resource-driver.js';
import { nextRecord } from '../data/record.js';
import { mergeFootprint, parentOf } from './merge.js';

/** The intervals of the first looks after a start, because a service usually opens its data soon. */
const earlyGapsMs = [2_000, 10_000, 40_000] as const;
/** That of all later ones. */
export const roundMs = 120_000;
/** A look that has failed is repeated after this time. */
const retryMs = 10_000;

export interface FootprintPorts {
  readonly drivers: ReadonlyMap<string, ResourceDriver>;
  readonly clock: Clock;
  /** Returns the committed state. */
  readonly state: () => ClusterState;
  readonly request: (command: Command) => Promise<unknown>;
}

/** A run of a resource on this node. */
interface Run {
  looks: number;
  /** Infinite while a look is in progress. */
  dueMs: number;
}

export class FootprintRecorder {
  readonly #ports: FootprintPorts;
  readonly #runs = new Map<string, Run>();

  constructor(ports: FootprintPorts) {
    this.#ports = ports;
  }

  /** Schedules the looks at a resource that was found running here. Returns false if that was known. */
  follow(sid: string): boolean {
    if (this.#runs.has(sid)) return false;
    this.#runs.set(sid, { looks: 0, dueMs: this.#nextMultipleOf(earlyGapsMs[0]) });
    return true;
  }

  forget(sid: string): void {
    this.#runs.delete(sid);
  }

  /** Begins the looks that are due. */
  advance(site: DataSite, nowMs: number): void {
    for (const [sid, run] of this.#runs) {
      if (nowMs < run.dueMs) continue;
      const state = this.#ports.state();
      const service = state.services[sid];
      if (service?.nodeId !== site.nodeId || service.state === 'ignored') this.forget(sid);
      else if (service.state === 'started' && recordsFootprints(state)) void this.#lookAsDue(service, site, run);
    }
  }

  async #lookAsDue(service: ServiceRecord, site: DataSite, run: Run): Promise<void> {
    run.dueMs = Number.POSITIVE_INFINITY;
    const gapMs = await this.look(service, site, 'routine').then(
      () => earlyGapsMs[++run.looks] ?? roundMs,
      () => retryMs,
    );
    run.dueMs = this.#nextMultipleOf(gapMs);
  }

  /** So resources are observed at the same times, and share the programs for that. */
  #nextMultipleOf(gapMs: number): number {
    const nowMs = this.#ports.clock.bootMs();
    return nowMs + gapMs - (nowMs % gapMs);
  }

  /** Resolves once the log has what the resource uses now. */
  async look(service: ServiceRecord, site: DataSite, depth: Depth): Promise<void> {
    const seen = await this.#driverOf(service)?.observer?.observe(service, depth);
    if (seen) await this.record(service, site, seen, depth);
  }

  /** Resolves once the log has an observation that was made on this node. */
  async record({ sid, uid }: ServiceRecord, site: DataSite, seen: Observation, depth: Depth): Promise<void> {
    const state = this.#ports.state();
    const service = state.services[sid];
    if (service?.uid !== uid || service.nodeId !== site.nodeId || !recordsFootprints(state)) return;
    const { footprint: before = { ...noFootprint, data: knownDataOf(service) } } = service;
    const gone = seen.isComplete || depth === 'urgent' ? [] : await this.#deletedPaths(service, seen, depth);
    const data = before.data.filter((path) => !gone.includes(path));
    const footprint = mergeFootprint({ ...before, data }, seen, depth);
    if (hashOf(footprint) === hashOf(service.footprint ?? noFootprint) && before.data.length === footprint.data.length)
      return;
    const running = { ...service, footprint, state: 'started', running: true } as const;
    const located = await this.#locate(running, footprint);
    const diskLocations = nextRecord(running, located, site, false) ?? service.diskLocations ?? [];
    await this.#ports.request({ type: 'service-observed', sid, expectUid: uid, footprint, diskLocations });
  }

  /**
   * Returns the recorded paths that are not in use, and were deleted or emptied. One that has only lost its mount looks the
   * same, so its parent has to be on the recorded storage.
   */
  async #deletedPaths(service: ServiceRecord, seen: Observation, depth: Depth): Promise<string[]> {
    const unused = service.footprint?.data.filter((path) => !seen.data.includes(path) && parentOf(path) !== '') ?? [];
    const isWorthLooking = depth === 'thorough' || this.#runs.get(service.sid)?.looks === 1;
    if (unused.length === 0 || !isWorthLooking) return [];
    const located = await this.#locate(service, { ...noFootprint, data: [...unused, ...unused.map(parentOf)] });
    const locationOf = (path: string) => located.get(`${path}/`) ?? located.get(path);
    return unused.filter((path) => {
      const recorded = service.diskLocations?.find((each) => each.path === path || each.path === `${path}/`);
      const found = locationOf(path);
      const isOnOwnStorage = recorded === undefined || recorded.storage === locationOf(parentOf(path))?.storage;
      return (!found || found.isEmpty === true) && isOnOwnStorage;
    });
  }

  async #locate(service: ServiceRecord, footprint: Footprint): Promise<LocatedDisks> {
    return (await this.#driverOf(service)?.locateDisks?.({ ...service, footprint, place: 'here' })) ?? new Map();
  }

  #driverOf({ sid }: ServiceRecord): ResourceDriver | undefined {
    return this.#ports.drivers.get(typeOf(sid));
  }
}
