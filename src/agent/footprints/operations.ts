/**
 * Makes the footprint a part of each start and stop. A resource counts as running only once the log has its footprint, and it
 * is observed once more before it leaves. So no other node starts it on a record that lacks what this one could have seen.
 */

import type { ServiceRecord } from '../../core/state/cluster-state.js';
import { type DataRefusal, type DataSite, trustCommand } from '../../core/state/data-evidence.js';
import { volumeIn } from '../../core/state/disk-locations.js';
import type { Observation, Observer } from '../../ports/observer.js';
import type { OperationResult, ResourceDefinition, ResourceDriver } from '../../ports/resource-driver.js';
import { isAssigned } from '../../ports/resource-driver.js';
import { within } from '../within.js';
import { originOf, prepareStart } from './comparison.js';
import { abandonedPath, parentOf } from './merge.js';
import type { FootprintPorts, FootprintRecorder } from './recorder.js';

/** Hung storage, or a cluster that commits nothing, must not keep a resource from stopping. */
const beforeStopMs = 3_000;
/** The result of an operation waits no longer than this for the log, and a record that has failed is repeated meanwhile. */
const reportMs = 30_000;
const retryMs = 1_000;

const unobserved: Observation = { data: [], traits: [], unknown: 'its node has not been able to observe it yet' };

export class ObservedOperations {
  readonly #recorder: FootprintRecorder;
  readonly #ports: FootprintPorts;

  constructor(recorder: FootprintRecorder, ports: FootprintPorts) {
    this.#recorder = recorder;
    this.#ports = ports;
  }

  /** Returns why the resource must not start on this node; null if it may. */
  refusalOfStart(observer: Observer, resource: ResourceDefinition, site: DataSite): Promise<DataRefusal | null> {
    const origin = originOf(this.#ports.state().nodes, resource, site.nodeId);
    return prepareStart(observer, resource, origin).catch(({ message }: Error) =>
      // On its own node, the start deals with whatever does not answer.
      origin.isHere || resource.footprint === undefined
        ? null
        : { text: `cannot compare this node with ${origin.node} (${message})`, isPending: false },
    );
  }

  /** Records what the resource uses, and stops it again if it has started on other data. */
  async afterStart(
    driver: ResourceDriver,
    service: ServiceRecord,
    site: DataSite,
    result: OperationResult,
  ): Promise<OperationResult> {
    const { sid } = service;
    this.#recorder.forget(sid);
    if (result.outcome === 'unable' || result.outcome === 'unclear' || !driver.observer) return result;
    const seen = await this.#firstLook(driver.observer, service);
    if (result.outcome !== 'running') {
      // A new image may have converted the data before it failed.
      const images = seen?.traits.filter(({ kind }) => kind === 'image') ?? [];
      const others = service.footprint?.traits.filter(({ kind }) => kind === 'image') ?? [];
      const partial = { data: [], traits: [...others, ...images] };
      if (images.length > 0) await this.#record(service, site, partial);
      return result;
    }
    const stray = seen && (await strayingOf(driver.observer, service, seen, site));
    if (stray) {
      const { outcome } = await driver.run('stop', { ...service, place: 'assigned' });
      return { outcome: outcome === 'stopped' ? 'unable' : 'failed', detail: stray, durationMs: result.durationMs };
    }
    await this.#record(service, site, seen);
    this.#recorder.follow(sid);
    return result;
  }

  /** A resource that is adopted has had no start. */
  async afterMonitor(
    observer: Observer,
    service: ServiceRecord,
    resource: ResourceDefinition,
    site: DataSite,
    result: OperationResult,
  ): Promise<OperationResult> {
    const isNew = result.outcome === 'running' && isAssigned(resource) && this.#recorder.follow(service.sid);
    if (isNew && !service.running) await this.#record(service, site, await this.#firstLook(observer, service));
    return result;
  }

  /** Only a stop that the log asks for waits. Any other one is a restart on this node, or has to beat the end of a lease. */
  async stop(
    observer: Observer,
    service: ServiceRecord,
    resource: ResourceDefinition,
    site: DataSite,
    run: () => Promise<OperationResult>,
  ): Promise<OperationResult> {
    this.#recorder.forget(service.sid);
    const isRequested = service.state === 'relocate' || service.state === 'request_stop';
    if (!isRequested || !isAssigned(resource) || service.removing || service.stopTimeoutS === 0) return run();
    const recorded = this.#inTime(beforeStopMs, observer.observe(service, 'urgent')).then((seen) =>
      this.#record(service, site, seen),
    );
    await this.#inTime(beforeStopMs, recorded);
    const result = await run();
    await recorded;
    // A service may save its data only now.
    if (observer.observeStop && result.outcome === 'stopped')
      await this.#record(service, site, await this.#inTime(beforeStopMs, observer.observeStop(service)));
    return result;
  }

  /** A resource that has never been observed must not pass for one without data. */
  async #firstLook(observer: Observer, service: ServiceRecord): Promise<Observation | null> {
    const look = observer.observe(service, 'urgent').then((seen) => ({ seen }));
    const { seen } = (await this.#inTime(reportMs, look)) ?? { seen: service.footprint ? null : unobserved };
    return seen;
  }

  /** Never rejects. If the time is up, the recorder's next look makes up for it. */
  async #record(service: ServiceRecord, site: DataSite, seen: Observation | null): Promise<void> {
    if (seen === null) return;
    const { clock } = this.#ports;
    for (const endMs = clock.bootMs() + reportMs; clock.bootMs() < endMs; ) {
      const recording = this.#recorder.record(service, site, seen, 'urgent').then(() => true);
      if (await this.#inTime(endMs - clock.bootMs(), recording)) return;
      await new Promise<void>((resolve) => clock.after(retryMs, resolve));
    }
  }

  /** Resolves with null if the work is late or fails. */
  #inTime<Result>(limitMs: number, work: Promise<Result>): Promise<Result | null> {
    return within(this.#ports.clock, limitMs, work).catch(() => null);
  }
}

/** Returns why a resource that has just started on a new node is not running on its data; null if it is. */
async function strayingOf(
  observer: Observer,
  service: ServiceRecord,
  seen: Observation,
  { nodeId, node }: DataSite,
): Promise<string | null> {
  const { sid, footprint, diskLocations = [], unsharedDisks } = service;
  // An operator may have accepted the data of this node.
  const origin = diskLocations.find((each) => each.nodeId !== nodeId)?.node;
  const path = footprint && origin !== undefined && unsharedDisks === 'refuse' ? abandonedPath(footprint, seen) : null;
  if (path === null) return null;
  // With the same configuration, a directory beside the last one is its next, as for a new day.
  const isBeside = !seen.isComplete && seen.data.every((each) => parentOf(each) === parentOf(path));
  const differences = isBeside ? await observer.differencesFrom(service, 'thorough', false).catch(() => null) : null;
  if (differences?.every(({ trait }) => trait.kind !== 'file')) return null;
  const cause = `it has started on ${node} without its data in ${volumeIn(path) ?? path}, and was stopped again`;
  return `${cause}: give it the same configuration as on ${origin}, or, if any data will do, run ${trustCommand(sid)}`;
}
