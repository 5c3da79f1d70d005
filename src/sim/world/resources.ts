/** The simulated resources: how long their operations take, and what goes wrong with them. */

import type { MigrationBlocker } from '../../core/migration-blocker.js';
import type { MigrationLinks } from '../../core/migration-links.js';
import type { Failpoint } from '../../core/protocol/bugs.js';
import type { Claim } from '../../core/state/claim-index.js';
import type { LocatedDisks } from '../../core/state/disk-locations.js';
import type { Observer } from '../../ports/observer.js';
import type {
  MoveWatch,
  OperationResult,
  Precheck,
  ResourceDefinition,
  ResourceDriver,
  ResourceOperation,
} from '../../ports/resource-driver.js';
import { type Guests, isAssigned } from '../../ports/resource-driver.js';
import { SimDefinitions } from './definitions.js';
import { SimDiskLocations } from './disk-locations.js';
import { drbdDevice, type SimDrbd } from './drbd.js';
import { healthNeedsOf, isFloatingIp, needsStorageAndNetwork, type SimHealth, storageOf, subnet } from './health.js';
import type { OperationCall, ResourceFault, SimOperation } from './resource-faults.js';
import { SimSan } from './san.js';
import { SimSupervisor } from './supervisor.js';
import type { Random, Range, Scheduler } from './time.js';

export interface ResourceBehaviour {
  readonly startMs: Range;
  readonly stopMs: Range;
  readonly monitorMs: Range;
  readonly migrateMs: Range;
  readonly monitorIntervalMs: number;
  /** Called at the end of each operation; null: nothing goes wrong. */
  readonly fault: (call: OperationCall) => ResourceFault | null;
}

const defaults: ResourceBehaviour = {
  startMs: [1_000, 3_000],
  stopMs: [1_000, 2_000],
  monitorMs: [50, 50],
  migrateMs: [2_000, 6_000],
  monitorIntervalMs: 10_000,
  fault: () => null,
};

/** A migration ends this long after it was cancelled. */
const cancelMs = 1_000;

/** A node on which a resource can neither start nor arrive. */
export interface Unfitness {
  readonly nodeId: number;
  readonly sid: string;
  /** The node's preflight check finds it. */
  readonly isReported: boolean;
}

/** What the host of a resource knows of it, or finds out. */
export interface Traits {
  /** The check of each node says so. */
  readonly refusesMigration?: true;
  /** It can start on this node, but not migrate to it, and that node's check says so. */
  readonly unmigratableToId?: number;
  /** Its health probe succeeds this long after a start. */
  readonly readyMs?: number;
}

/** A health probe that has had its time fails three times before the resource counts as failed. */
const probeFailuresMs = 30_000;
const refusal = 'simulated: it cannot be live-migrated';
const jobPollMs = 2_000;
const noBlockers: readonly MigrationBlocker[] = [];
const missingDevice = 'simulated: its device is missing';

/** How the resources of a world behave. */
export class SimResources {
  readonly #configured: (sid: string) => Partial<ResourceBehaviour>;
  readonly #overrides = new Map<string, Partial<ResourceBehaviour>>();
  readonly #cache = new Map<string, ResourceBehaviour>();
  readonly #failures = new Map<string, { start: number; move: number }>();
  /** The operations that have begun and not answered. `isAlive`: their agent is still waiting. */
  readonly pending = new Set<{
    readonly nodeId: number;
    readonly sid: string;
    readonly isAlive: () => boolean;
    readonly operation: SimOperation;
    readonly beginsMs: number;
  }>();
  readonly unfit: Unfitness[] = [];
  /** By node id. Each list is replaced when it changes. */
  readonly #blockers = new Map<number, readonly MigrationBlocker[]>();
  /** The migration blockers that a driver waits for, as for a backup. It refuses a migration for any other. */
  readonly jobs = new WeakSet<MigrationBlocker>();
  /** Those that have met an unfit node. Their back-off outlasts its repair. */
  readonly refused = new Set<string>();
  /** Those of type `fa` whose last start has failed. The log does not show a start that its node still retries. */
  readonly failing = new Set<string>();
  /** By `bootId/sid`, what a driver finds of a resource that does not run in that boot. */
  readonly traces = new Map<string, 'vanished' | 'rebooting' | 'parts'>();
  /** The boots on which a user has started a second copy. An entry ends with its copy. */
  readonly secondCopies = new Map<string, string>();
  /** The resources that were started on several nodes before they were added. */
  readonly installed = new Set<string>();
  readonly traits = new Map<string, Traits>();
  /** When each resource with a health probe was last started, and from when on a start leaves it broken. */
  readonly #startedMs = new Map<string, number>();
  readonly #brokenSinceMs = new Map<string, number>();
  /** By node id. */
  readonly #migrationLinks = new Map<number, { readonly links: MigrationLinks; readonly toIds: readonly number[] }>();
  readonly supervisor = new SimSupervisor();
  readonly disks = new SimDiskLocations();
  readonly san = new SimSan();
  /** The drivers have preflight checks, which cost time. */
  readonly hasChecks: boolean;
  /** Null unless the drivers follow edits of definitions. */
  readonly definitions: SimDefinitions | null;

  constructor(
    configured: (sid: string) => Partial<ResourceBehaviour> = () => ({}),
    hasChecks = false,
    hasEdits = false,
  ) {
    this.definitions = hasEdits ? new SimDefinitions() : null;
    this.hasChecks = hasChecks;
    this.#configured = configured;
  }

  behaviour(sid: string): ResourceBehaviour {
    let known = this.#cache.get(sid);
    if (known === undefined) {
      known = { ...defaults, ...this.#configured(sid), ...this.#overrides.get(sid) };
      this.#cache.set(sid, known);
    }
    return known;
  }

  /** Changes how a resource behaves from now on; null: it behaves as configured again. */
  setBehaviour(sid: string, behaviour: Partial<ResourceBehaviour> | null): void {
    this.#cache.delete(sid);
    if (behaviour === null) this.#overrides.delete(sid);
    else this.#overrides.set(sid, { ...this.#overrides.get(sid), ...behaviour });
  }

  /** Does it behave differently from what is configured? */
  hasFault(sid: string): boolean {
    return this.#overrides.has(sid);
  }

  breakProbe(sid: string, nowMs: number): void {
    this.#brokenSinceMs.set(sid, nowMs);
  }

  noteStart(sid: string, nowMs: number): void {
    if (this.traits.has(sid) || this.#brokenSinceMs.has(sid)) this.#startedMs.set(sid, nowMs);
  }

  reboot(sid: string, readyMs: number, nowMs: number): void {
    this.traits.set(sid, { ...this.traits.get(sid), readyMs });
    this.noteStart(sid, nowMs);
  }

  neverGetsReady(sid: string): boolean {
    return this.#brokenSinceMs.has(sid);
  }

  /** True if a health probe of the running resource would succeed at that time. */
  isReady(sid: string, atMs: number): boolean {
    const startedMs = this.#startedMs.get(sid);
    if (startedMs === undefined) return true;
    if (startedMs >= (this.#brokenSinceMs.get(sid) ?? Number.POSITIVE_INFINITY)) return false;
    return atMs >= startedMs + (this.traits.get(sid)?.readyMs ?? 0);
  }

  /** Adds to the result for a running resource what host/drivers/health-probes.ts would. */
  probed(result: OperationResult, { sid, probeStartS = 0 }: ResourceDefinition, nowMs: number): OperationResult {
    if (result.outcome !== 'running' || this.isReady(sid, nowMs)) return result;
    const overdueMs = nowMs - (this.#startedMs.get(sid) ?? 0) - probeStartS * 1_000;
    if (overdueMs >= probeFailuresMs) return { ...result, outcome: 'failed', detail: 'simulated: its probe fails' };
    return { ...result, ...(overdueMs < 0 ? { awaitsProbe: true } : { isProbeOverdue: true }) };
  }

  isUnfit(sid: string, nodeId: number | null): boolean {
    return this.unfit.some((each) => each.sid === sid && each.nodeId === nodeId);
  }

  blockersOn(nodeId: number): readonly MigrationBlocker[] {
    return this.#blockers.get(nodeId) ?? noBlockers;
  }

  /** Keeps a resource on that node. Returns the function that ends this. */
  block(sid: string, nodeId: number, isLasting: boolean, isJob = false): () => void {
    const blocker = { sid, reason: 'simulated: it is in use', ...(isLasting && { remedy: 'free it' }) };
    if (this.blockingId(sid) !== undefined) return () => undefined;
    if (isJob) this.jobs.add(blocker);
    this.#blockers.set(nodeId, [...this.blockersOn(nodeId), blocker]);
    return () =>
      void this.#blockers.set(
        nodeId,
        this.blockersOn(nodeId).filter((each) => each !== blocker),
      );
  }

  /** Returns the node that the resource cannot leave. */
  blockingId(sid: string): number | undefined {
    for (const [nodeId, blockers] of this.#blockers) if (blockers.some((each) => each.sid === sid)) return nodeId;
    return undefined;
  }

  /** From now on no migration works from the first node of a pair to the second, and the first one reports that. */
  breakLinks(pairs: readonly (readonly [fromId: number, toId: number])[], nameOf: (nodeId: number) => string): void {
    for (const [fromId] of pairs) {
      const toIds = pairs.flatMap(([from, to]) => (from === fromId ? to : []));
      const broken = toIds.map((toId) => ({ node: nameOf(toId), reason: 'simulated: ssh fails', remedy: 'repair it' }));
      this.#migrationLinks.set(fromId, { links: { broken }, toIds });
    }
  }

  migrationLinksOf(nodeId: number): MigrationLinks | undefined {
    return this.#migrationLinks.get(nodeId)?.links;
  }

  fault(call: OperationCall): ResourceFault | null {
    const { sid, operation, nodeId, targetId, runs } = call;
    const { refusesMigration, unmigratableToId } = this.traits.get(sid) ?? {};
    const isCutOff = this.#migrationLinks.get(nodeId)?.toIds.includes(targetId ?? 0);
    if (operation === 'migrate' && (refusesMigration || unmigratableToId === targetId || isCutOff))
      return { kind: 'fail', detail: refusal };
    const isBlocked = operation === 'migrate' && this.blockingId(sid) === nodeId;
    const hostId = operation === 'start' && !runs ? nodeId : targetId;
    if (isBlocked || this.isUnfit(sid, hostId) || this.disks.isMissing(sid, hostId)) {
      this.refused.add(sid);
      return { kind: 'fail', permanent: true, detail: missingDevice };
    }
    return this.behaviour(call.sid).fault(call) ?? (call.sid.startsWith('fa:') ? this.#faulty(call) : null);
  }

  /** Call this when an operation has succeeded. A resource of type `fa` then counts its failures from 0 again. */
  worked(sid: string, operation: SimOperation): void {
    if (operation === 'start') this.failing.delete(sid);
    const counts = this.#failures.get(sid);
    if (operation === 'start' && counts !== undefined) counts.start = 0;
    if (operation === 'migrate' && counts !== undefined) counts.move = 0;
  }

  /**
   * Resources of type `fa` fail as their digits say. In `fa:abcdef`, b is the number of starts that fail on node f, and
   * c the number of moves away from it that fail; if f is 0, they fail on every node. If d is not 0, the resource
   * cannot be stopped. The other digits change nothing.
   */
  #faulty({ sid, operation, nodeId, runs }: OperationCall): ResourceFault | null {
    const digit = (at: number): number => Number.parseInt(sid.charAt(sid.indexOf(':') + 1 + at), 10) || 0;
    const [startFailures, moveFailures, unstoppable, onlyNode] = [digit(1), digit(2), digit(3), digit(5)];
    const counts = this.#failures.get(sid) ?? { start: 0, move: 0 };
    this.#failures.set(sid, counts);
    if (operation === 'stop' && runs && unstoppable > 0) return { kind: 'fail', detail: `${sid} never stops` };
    if (onlyNode > 0 && nodeId !== onlyNode) return null;
    if (operation === 'start' && counts.start++ < startFailures) {
      this.failing.add(sid);
      return { kind: 'fail', detail: `${sid} does not start` };
    }
    if (operation === 'migrate' && counts.move++ < moveFailures)
      return { kind: 'fail', detail: `${sid} does not move` };
    return null;
  }
}

export interface DriverSurroundings {
  readonly timeline: Scheduler;
  readonly random: Random;
  readonly resources: SimResources;
  readonly supplies: SimHealth;
  readonly drbd: SimDrbd | null;
  readonly nodeId: number;
  readonly node: string;
  readonly bootId: string;
  readonly nodeIdOf: (name: string) => number | null;
  readonly hasAgent: (node: string) => boolean;
  /**
   * End of the last operation on each resource. An operation outlives its agent, and the next agent has to wait for it.
   */
  readonly busyUntilMs: Map<string, number>;
  /** Until when the last writes of killed resources may arrive. */
  readonly writesUntilMs: Map<string, number>;
  /** See `Reset`. */
  readonly unstopped: Set<string>;
  /** The resources on which an injected fault blocks an operation, or has kept the last one from finding out whether they run. */
  readonly obstructed: Set<string>;
  readonly stuckSinceMs: Map<string, number>;
  readonly isRunning: (sid: string) => boolean;
  /** Null: there is no such node, or it is still booting. */
  readonly bootIdOf: (node: string) => string | null;
  /** Null if the boot in which the operation began has ended. */
  readonly truth: () => Truth | null;
  readonly failpoint: Failpoint;
  readonly onOperation: (operation: SimOperation, sid: string, limitMs: number) => void;
  readonly isAlive: () => boolean;
  /** Runs a callback in the agent's event loop, if the agent is still alive. */
  readonly deliver: (run: () => void) => void;
  /** Lets promises resolve before time passes. */
  readonly settle: () => void;
}

/** Changes what truly runs. */
export interface Truth {
  setRunning(sid: string, runs: boolean): void;
  /** Moves a running resource, if the target is still in the boot in which the move began. Returns why not, or null. */
  migrate(sid: string, targetNode: string, targetBootId: string | null): string | null;
}

type Answer = (result: OperationResult) => void;

interface Target {
  readonly node: string;
  readonly bootId: string | null;
}

export function simDrivers(types: readonly string[], world: DriverSurroundings): Map<string, ResourceDriver> {
  const driver = (type: string): ResourceDriver =>
    migratesLive(type) ? new MovingDriver(type, world) : new SimDriver(type, world);
  return new Map(types.map((type) => [type, driver(type)]));
}

/** As in Proxmox VE, containers do not migrate live. They are stopped and started instead. */
export function migratesLive(type: string): boolean {
  return type === 'vm' || type === 'fa';
}

class SimDriver implements ResourceDriver {
  readonly type: string;
  readonly check?: NonNullable<ResourceDriver['check']>;
  readonly vms?: NonNullable<ResourceDriver['vms']>;
  readonly locateDisks?: NonNullable<ResourceDriver['locateDisks']>;
  readonly guests: Guests = {
    healthNeedsOf: async ({ sid }) => (needsStorageAndNetwork(sid) ? healthNeedsOf(sid) : { disks: [], bridges: [] }),
    versionOfNeeds: ({ definition }) => definition,
    commonObstacle: () => null,
    // The list has all types, so one driver reports it.
    migrationBlockers: () => (this.type === 'vm' ? this.#world.resources.blockersOn(this.#world.nodeId) : noBlockers),
  };
  readonly subnetOf = ({ sid }: ResourceDefinition): string | null => (isFloatingIp(sid) ? subnet : null);
  readonly #world: DriverSurroundings;
  /** Like the VM driver, it remembers a failed start that its check has not predicted. */
  readonly #refusedStarts = new Set<string>();

  constructor(type: string, world: DriverSurroundings) {
    this.type = type;
    this.#world = world;
    const { resources, nodeId } = world;
    if (type === 'vm' && resources.definitions) this.vms = resources.definitions.driverFor(nodeId, world.settle);
    if (!resources.hasChecks) return;
    this.check = async ({ sid }) => {
      // Otherwise the check would seem slow, and the agent would rest after it.
      world.settle();
      const isUnfit = resources.unfit.some((each) => each.isReported && each.sid === sid && each.nodeId === nodeId);
      if (isUnfit) return [{ text: missingDevice, effect: 'cannot-run' }];
      // Whoever repairs the node also runs `check --fix`.
      if (this.#refusedStarts.has(sid) && resources.isUnfit(sid, nodeId))
        return [{ text: missingDevice, effect: 'last-resort' }];
      const { unmigratableToId, refusesMigration } = resources.traits.get(sid) ?? {};
      const asTarget = { text: refusal, effect: 'cannot-migrate-here' } as const;
      const asSource = { text: refusal, effect: 'cannot-migrate-away' } as const;
      return [...(unmigratableToId === nodeId ? [asTarget] : []), ...(refusesMigration ? [asSource] : [])];
    };
    this.locateDisks = async (resource) => {
      world.settle();
      return this.#locate(resource);
    };
  }

  /** Observing costs turns of the event loop, so only a world with such services has it. */
  get observer(): Observer | undefined {
    const { services } = this.#world.resources.disks;
    return this.type === 'ct' && services.habits.size > 0 ? services.observerOn(this.#world) : undefined;
  }

  #locate(resource: ResourceDefinition): LocatedDisks {
    const { disks } = this.#world.resources;
    if (disks.services.habits.has(resource.sid)) return disks.services.locate(resource);
    return SimSan.usesIt(resource) ? SimSan.locate(resource) : disks.locate(resource, this.#world.nodeId);
  }

  hasDisks(resource: ResourceDefinition): boolean {
    return SimSan.usesIt(resource) || this.#locate(resource).size > 0;
  }

  async validate(): Promise<void> {}

  /** Like a resource agent whose parameters are all unique. */
  async claimsOf(resource: ResourceDefinition): Promise<readonly Claim[]> {
    const { settle, isRunning, resources } = this.#world;
    const { sid, parameters } = resource;
    settle();
    const open = isAssigned(resource) && isRunning(sid) ? resources.san.claimsOfRun(resource) : [];
    return Object.keys(parameters).length === 0
      ? open
      : [{ kind: 'workload', id: JSON.stringify(parameters) }, ...open];
  }

  /** Meets the faults of a monitor, and is no operation. */
  async precheck({ sid }: ResourceDefinition): Promise<Precheck | null> {
    const { resources, timeline, nodeId, node, isRunning, busyUntilMs } = this.#world;
    const call = {
      sid,
      operation: 'monitor',
      nodeId,
      node,
      atMs: timeline.nowMs,
      target: null,
      targetId: null,
    } as const;
    const { kind } = resources.fault({ ...call, runs: isRunning(sid) }) ?? {};
    const isHung = busyUntilMs.get(sid) === Number.POSITIVE_INFINITY;
    const isUnclear = isHung || kind === 'hang' || kind === 'timeout' || kind === 'unbegun' || kind === 'fail';
    return isUnclear ? { effect: 'unprobed', problem: 'simulated: its monitor gives no answer' } : null;
  }

  drbdDevicesOf({ sid }: ResourceDefinition): readonly string[] {
    return sid === this.#world.drbd?.sid ? [drbdDevice] : [];
  }

  async monitorIntervalMs({ sid }: ResourceDefinition): Promise<number> {
    return this.#world.resources.behaviour(sid).monitorIntervalMs;
  }

  run(operation: ResourceOperation, resource: ResourceDefinition, timeoutMs?: number): Promise<OperationResult> {
    const { resources, timeline, nodeId } = this.#world;
    if (operation === 'start' && this.type === 'vm' && resources.isUnfit(resource.sid, nodeId))
      this.#refusedStarts.add(resource.sid);
    if (operation === 'start' && !this.#world.isRunning(resource.sid)) resources.san.noteStart(resource);
    const { services } = resources.disks;
    if (
      operation === 'stop' &&
      services.hasOpened(resource.sid, nodeId, timeline.nowMs) &&
      this.#world.isRunning(resource.sid)
    )
      services.stops.set(resource.sid, {
        nodeId,
        uid: Reflect.get(resource, 'uid'),
        atMs: timeline.nowMs,
        isAgentAlive: this.#world.isAlive,
      });
    const plain = this.#run(operation, resource, timeoutMs);
    const result = resources.supervisor.lastCrashMs.has(resource.sid)
      ? plain.then((found) => resources.supervisor.read(this.#world, resource.sid, operation, found))
      : plain;
    const hasProbe =
      operation !== 'stop' && (resources.traits.has(resource.sid) || resources.neverGetsReady(resource.sid));
    return hasProbe ? result.then((found) => resources.probed(found, resource, timeline.nowMs)) : result;
  }

  #run(
    operation: ResourceOperation,
    { sid, isToResume, isStoppedForStorage, sparesJob, place }: ResourceDefinition,
    timeoutMs?: number,
  ): Promise<OperationResult> {
    const { supplies, nodeId, bootId, resources, isRunning } = this.#world;
    const key = `${bootId}/${sid}`;
    const trace = isRunning(sid) ? undefined : resources.traces.get(key);
    const probe = (found: Partial<OperationResult>): Promise<OperationResult> =>
      this.operate('monitor', sid, null).then((result) =>
        result.outcome === 'stopped' ? Object.assign(result, found) : result,
      );
    if (trace === 'vanished' && isAssigned({ place })) return probe({ hasVanished: true });
    if (trace === 'parts' && operation === 'monitor') return probe(said('failed', 'simulated: parts of it are left'));
    resources.traces.delete(key);
    if (trace === 'rebooting' && operation === 'monitor') return probe({ isRebooting: true });
    if (isToResume && isRunning(sid)) supplies.suspended.delete(sid);
    const isSpared =
      isStoppedForStorage && isRunning(sid) && supplies.storage(nodeId, storageOf(sid)).state === 'works';
    if (operation === 'stop' && isSpared) return this.operate('monitor', sid, null);
    if (sparesJob && this.#hasJob(sid)) {
      resources.refused.add(sid);
      return this.operate('monitor', sid, null).then((result) =>
        result.outcome === 'running' ? { ...result, hasJob: true, detail: 'simulated: it has a job' } : result,
      );
    }
    // A stop is forced when its time is up.
    return this.operate(operation, sid, null, operation === 'stop' ? timeoutMs : undefined);
  }

  #hasJob(sid: string): boolean {
    const { resources, nodeId, isRunning } = this.#world;
    return isRunning(sid) && resources.blockersOn(nodeId).some((each) => each.sid === sid && resources.jobs.has(each));
  }

  /** Begins a migration when the resource has no job any more, or the migration is cancelled. */
  protected afterJob(sid: string, watch: MoveWatch, begin: () => Promise<OperationResult>): Promise<OperationResult> {
    const { resources, timeline, deliver } = this.#world;
    if (!this.#hasJob(sid)) return begin();
    resources.refused.add(sid);
    watch.onProgress('simulated: it waits for its job', true);
    return new Promise((resolve) => {
      const poll = (): void => {
        if (this.#hasJob(sid) && !watch.cancelled.aborted) timeline.after(jobPollMs, poll);
        // As in a real driver, an exception becomes a rejection.
        else deliver(() => resolve(new Promise((inner) => inner(begin()))));
      };
      timeline.after(jobPollMs, poll);
    });
  }

  /** An operation is a separate process: it keeps running when the agent dies, and ends with the node. */
  protected operate(
    operation: SimOperation,
    sid: string,
    targetNode: string | null,
    limitMs = Number.POSITIVE_INFINITY,
    cancelled?: AbortSignal,
  ): Promise<OperationResult> {
    const { timeline, random, resources, busyUntilMs, unstopped, obstructed, bootIdOf, onOperation, isAlive, deliver } =
      this.#world;
    if (!isAlive()) return new Promise(() => undefined);
    this.#world.failpoint('driver', sid);
    onOperation(operation, sid, limitMs);
    const target = targetNode === null ? null : { node: targetNode, bootId: bootIdOf(targetNode) };
    const behaviour = resources.behaviour(sid);
    const startMs = timeline.nowMs;
    const beginsMs = Math.max(startMs, busyUntilMs.get(sid) ?? 0);
    if (beginsMs === Number.POSITIVE_INFINITY) return new Promise(() => undefined);
    const neededMs = limitMs === 0 ? Number.POSITIVE_INFINITY : random.within(behaviour[`${operation}Ms`]);
    const endsMs = beginsMs + Math.min(limitMs, neededMs);
    if (operation !== 'monitor') busyUntilMs.set(sid, endsMs);
    const pending = { nodeId: this.#world.nodeId, sid, isAlive, operation, beginsMs };
    resources.pending.add(pending);
    return new Promise((resolve) => {
      const answer: Answer = (result) => {
        resources.pending.delete(pending);
        if (result.outcome === 'stopped') unstopped.delete(sid);
        else if (operation === 'stop') unstopped.add(sid);
        if (result.outcome === 'stopped' || result.outcome === 'running') obstructed.delete(sid);
        const { stuckSinceMs } = this.#world;
        if (result.outcome === 'stopped') stuckSinceMs.delete(sid);
        else if (operation === 'stop' && ['error', 'running', 'failed'].includes(result.outcome))
          stuckSinceMs.set(sid, Number.NEGATIVE_INFINITY);
        else if (!obstructed.has(sid) && !unstopped.has(sid)) stuckSinceMs.delete(sid);
        const forced = result.outcome === 'stopped' && neededMs > limitMs && ({ wasForced: true } as const);
        deliver(() => resolve({ ...result, ...forced, durationMs: Math.round(timeline.nowMs - startMs) }));
      };
      let isOver = false;
      const end = (): void => {
        if (isOver) return;
        // The operation of an earlier agent, for which this one has waited, may have turned out to be slow.
        const freeMs = beginsMs > startMs && isAlive() && !cancelled?.aborted ? (busyUntilMs.get(sid) ?? 0) : 0;
        if (freeMs > timeline.nowMs && Number.isFinite(freeMs)) {
          timeline.at(freeMs, end);
          return;
        }
        isOver = true;
        if (!cancelled?.aborted) {
          this.#end(operation, sid, target, answer);
          return;
        }
        if (busyUntilMs.get(sid) === endsMs) busyUntilMs.set(sid, timeline.nowMs);
        answer(said(this.#world.isRunning(sid) ? 'running' : 'failed', 'simulated: cancelled'));
      };
      timeline.at(endsMs, end);
      cancelled?.addEventListener('abort', () => timeline.at(Math.max(beginsMs, timeline.nowMs + cancelMs), end));
    });
  }

  #end(operation: SimOperation, sid: string, target: Target | null, answer: Answer): void {
    const { timeline, resources, nodeId, node, busyUntilMs, truth, nodeIdOf, isRunning } = this.#world;
    const host = truth();
    if (host === null) return;
    const writesMs = (this.#world.writesUntilMs.get(sid) ?? 0) - timeline.nowMs;
    if (writesMs > 0) {
      answer(killed(writesMs));
      return;
    }
    const runs = isRunning(sid);
    const call = { sid, operation, nodeId, node, atMs: timeline.nowMs, target: target?.node ?? null, runs };
    const fault =
      this.#drbdFault(call) ??
      resources.fault({ targetId: target === null ? null : nodeIdOf(target.node), ...call }) ??
      this.#world.supplies.faultOf(call);
    if (fault !== null && fault.kind !== 'locked' && (operation !== 'start' || fault.kind !== 'fail')) {
      this.#world.obstructed.add(sid);
      this.#world.stuckSinceMs.set(sid, this.#world.stuckSinceMs.get(sid) ?? timeline.nowMs);
    }
    if (fault === null) answer(this.#carryOut(host, operation, sid, target));
    else if (fault.kind === 'hang') busyUntilMs.set(sid, Number.POSITIVE_INFINITY);
    else if (fault.kind === 'unbegun') answer(said('unclear', 'simulated: it cannot begin'));
    else if (fault.kind === 'locked') answer(locked);
    else if (fault.kind === 'killed' && operation === 'stop' && runs) answer(this.#kill(host, sid, fault.waitMs));
    else if (fault.kind === 'killed') answer(this.#carryOut(host, operation, sid, target));
    else if (fault.kind === 'lie') answer(said(fault.outcome, 'simulated: a lie'));
    else if (fault.kind === 'slow' || fault.kind === 'timeout') this.#endLater(fault, operation, sid, target, answer);
    else answer(this.#fail(host, operation, sid, target, fault));
  }

  #drbdFault({ sid, operation, nodeId, runs }: Omit<OperationCall, 'targetId'>): ResourceFault | null {
    const { drbd, resources } = this.#world;
    if (sid !== drbd?.sid) return null;
    // A process that waits for frozen I/O survives SIGKILL.
    if (operation === 'stop' && runs && drbd.isFrozen(nodeId)) return { kind: 'unbegun' };
    if (operation !== 'start' || drbd.nodeIds.includes(nodeId)) return null;
    resources.refused.add(sid);
    return { kind: 'fail', permanent: true, detail: missingDevice };
  }

  #kill(host: Truth, sid: string, waitMs: number): OperationResult {
    const { timeline, writesUntilMs, truth } = this.#world;
    writesUntilMs.set(sid, timeline.nowMs + waitMs);
    timeline.after(waitMs, () => {
      // A reset of the node has ended it earlier.
      if (truth() !== null && writesUntilMs.delete(sid)) host.setRunning(sid, false);
    });
    return killed(waitMs);
  }

  #endLater(
    { kind, byMs }: ResourceFault & { kind: 'slow' | 'timeout' },
    operation: SimOperation,
    sid: string,
    target: Target | null,
    answer: Answer,
  ): void {
    const { timeline, busyUntilMs, truth } = this.#world;
    if (operation !== 'monitor') busyUntilMs.set(sid, timeline.nowMs + byMs);
    timeline.after(byMs, () => {
      const host = truth();
      if (host === null) return;
      if (kind === 'slow') answer(this.#carryOut(host, operation, sid, target));
      else answer(this.#fail(host, operation, sid, target, { kind: 'fail', detail: 'simulated: it has timed out' }));
    });
  }

  #carryOut(host: Truth, operation: SimOperation, sid: string, target: Target | null): OperationResult {
    const { resources, supplies, nodeId, isRunning } = this.#world;
    if (target !== null) {
      const problem = isRunning(sid) ? host.migrate(sid, target.node, target.bootId) : `${sid} is not running here`;
      if (problem === null && supplies.isPausedOnError(sid, nodeId)) {
        supplies.suspended.set(sid, { isAttended: this.#world.hasAgent(target.node) });
        return { ...said('stopped', ''), paused: 'storage' };
      }
      if (problem !== null) return said(isRunning(sid) ? 'running' : 'failed', problem);
    }
    if (operation === 'start' && !isRunning(sid)) resources.noteStart(sid, this.#world.timeline.nowMs);
    if (operation === 'start') host.setRunning(sid, true);
    if (operation === 'stop') host.setRunning(sid, false);
    if (target === null && operation !== 'monitor') supplies.suspended.delete(sid);
    resources.worked(sid, operation);
    if (!isRunning(sid)) return said('stopped', '');
    const result = said('running', '');
    if (supplies.isPausedOnError(sid, nodeId)) return { ...result, paused: 'storage' };
    return supplies.suspended.has(sid) ? { ...result, paused: 'other' } : result;
  }

  #fail(
    host: Truth,
    operation: SimOperation,
    sid: string,
    target: Target | null,
    fault: ResourceFault & { kind: 'fail' },
  ): OperationResult {
    const { isRunning, supplies, nodeId } = this.#world;
    const detail = fault.detail ?? `simulated: ${operation} fails`;
    if (fault.permanent && operation !== 'migrate') return said('unable', detail);
    if (fault.half && operation === 'start') host.setRunning(sid, true);
    if (fault.half && operation === 'stop') host.setRunning(sid, false);
    if (fault.half && target !== null && isRunning(sid)) host.migrate(sid, target.node, target.bootId);
    if (operation === 'migrate') {
      if (!isRunning(sid)) return said('failed', detail);
      return { ...said('running', detail), ...(supplies.isPausedOnError(sid, nodeId) && { paused: 'storage' }) };
    }
    return said(operation === 'start' ? 'failed' : 'error', detail);
  }
}

class MovingDriver extends SimDriver {
  migrate({ sid }: ResourceDefinition, targetNode: string, watch?: MoveWatch): Promise<OperationResult> {
    const begin = (): Promise<OperationResult> => {
      watch?.onProgress('simulated: it moves');
      return this.operate('migrate', sid, targetNode, undefined, watch?.cancelled);
    };
    return watch === undefined ? begin() : this.afterJob(sid, watch, begin);
  }
}

function said(outcome: Exclude<OperationResult['outcome'], 'killed'>, detail: string): OperationResult {
  return { outcome, detail, durationMs: 0 };
}

const locked: OperationResult = {
  outcome: 'unclear',
  waitMs: 1_000,
  detail: 'simulated: its disk is locked',
  durationMs: 0,
};

function killed(waitMs: number): OperationResult {
  return { outcome: 'killed', waitMs, detail: 'simulated: its disks do not answer', durationMs: 0 };
}
