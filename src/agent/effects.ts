/**
 * Executes the core's asynchronous effects: resource operations, watchdog commands, and the preparation of a shutdown.
 */

import { AssertionError, HoldfastError } from '../core/errors.js';
import { handOverS, petIntervalMs } from '../core/fencing/budget.js';
import type { OperationOutcome } from '../core/lrm/outcome.js';
import { typeOf } from '../core/names.js';
import type { LocalNode, NodeEvent } from '../core/node/local-node.js';
import { runsNothing } from '../core/node/shutdown/shutdown.js';
import { effectiveMsOf, longestLeaseMs } from '../core/node/times.js';
import type { Effect } from '../core/protocol/effects.js';
import type { DataRefusal, DataSite } from '../core/state/data-evidence.js';
import type { MoveWatch, OperationResult, ResourceDefinition, ResourceDriver } from '../ports/resource-driver.js';
import type { Watchdog } from '../ports/watchdog.js';
import type { ClaimRecorder } from './claims.js';
import type { Arrivals } from './data/arrivals.js';
import { diskSearchFor, refuseStart, startOnOwnData } from './data/starts.js';
import type { AgentDrbd } from './drbd/drbd.js';
import type { ObservedOperations } from './footprints/operations.js';

// ---- resources ----

/** The monitor interval of a resource whose driver cannot supply one. */
const defaultIntervalMs = 10_000;
/** The monitor interval of a resource for which this node has no driver. */
const driverlessIntervalMs = 60_000;

/** What an operation needs besides its driver. */
export interface Circumstances {
  readonly site: DataSite;
  /** Only for a migration. */
  readonly move?:
    | { readonly targetName: string; readonly watch: MoveWatch; readonly arrivals: Pick<Arrivals, 'migrate'> }
    | undefined;
  readonly drbd?: AgentDrbd | undefined;
  readonly claims?: ClaimRecorder | undefined;
  readonly observed?: ObservedOperations | undefined;
}

/**
 * Runs an operation through the driver of the resource's type. A failure is part of the outcome; the promise rejects
 * only on a bug.
 */
export async function operate(
  drivers: ReadonlyMap<string, ResourceDriver>,
  effect: Effect & { type: 'operate' },
  resource: ResourceDefinition,
  circumstances: Circumstances,
): Promise<OperationOutcome & Pick<OperationResult, 'definition' | 'summary' | 'paused' | 'failure'>> {
  const { operationId, isToResume, sparesJob } = effect;
  const isAsDescribed = resource.isToResume === isToResume && !sparesJob;
  const service = isAsDescribed ? resource : { ...resource, isToResume, ...(sparesJob && { sparesJob }) };
  const type = typeOf(service.sid);
  const driver = drivers.get(type);
  if (driver === undefined) {
    const detail = `this node has no driver for resources of type '${type}'`;
    return { operationId, outcome: 'unable', detail, monitorIntervalMs: driverlessIntervalMs };
  }
  const run = (): Promise<OperationResult> => driveObserved(driver, effect, service, circumstances);
  const { drbd } = circumstances;
  const ended = drbd === undefined || effect.operation === 'migrate' ? run() : drbd.run(effect.operation, service, run);
  const interval = driver.monitorIntervalMs(service).catch(() => defaultIntervalMs);
  const { durationMs: _, definition, ...result } = await ended;
  const monitorIntervalMs = await interval;
  // Only the owner according to the log may change the definition, because that of a duplicate may be years old.
  const changed = definition === undefined || service.place === 'elsewhere' ? {} : { definition };
  return { operationId, ...result, ...changed, isHalted: result.paused === 'storage', monitorIntervalMs };
}

/** Returns the outcome of an operation whose driver has thrown. A start or a migration may have begun. */
export function afterDriverBug({ operationId, operation }: Effect & { type: 'operate' }): OperationOutcome {
  const outcome = operation === 'start' || operation === 'migrate' ? 'error' : 'unclear';
  return {
    operationId,
    outcome,
    isBug: true,
    detail: 'its driver has hit a bug',
    monitorIntervalMs: defaultIntervalMs,
  };
}

function driveObserved(
  driver: ResourceDriver,
  effect: Effect & { type: 'operate' },
  resource: ResourceDefinition,
  circumstances: Circumstances,
): Promise<OperationResult> {
  const [{ observer }, { operation, service }, { observed, site }] = [driver, effect, circumstances];
  const run = (): Promise<OperationResult> => drive(driver, effect, resource, circumstances);
  if (observer === undefined || observed === undefined) return run();
  if (operation === 'stop') return observed.stop(observer, service, resource, site, run);
  if (operation !== 'start')
    return run().then((result) => observed.afterMonitor(observer, service, resource, site, result));
  return observed
    .refusalOfStart(observer, resource, site)
    .then((refusal) => (refusal === null ? run() : refuseStart(driver, resource, refusal)))
    .then((result) => observed.afterStart(driver, service, site, result));
}

function drive(
  driver: ResourceDriver,
  { operation, timeoutMs, service }: Effect & { type: 'operate' },
  resource: ResourceDefinition,
  { site, move, claims }: Circumstances,
): Promise<OperationResult> {
  if (operation === 'start') {
    const search = diskSearchFor(driver, resource);
    const start = (refusal: DataRefusal | null = null): Promise<OperationResult> =>
      refusal === null
        ? startOnOwnData(driver, resource, site, timeoutMs ?? undefined, search)
        : refuseStart(driver, resource, refusal);
    const refusal = claims?.refusalOfStart(service.sid, site, search);
    return refusal instanceof Promise ? refusal.then(start) : start(refusal);
  }
  if (operation !== 'migrate') return driver.run(operation, resource, timeoutMs ?? undefined);
  const migrate = driver.migrate?.bind(driver);
  if (migrate === undefined || move === undefined)
    throw new AssertionError(`${service.sid} should be migrated, but its driver does not support that`);
  const { arrivals, targetName, watch } = move;
  return arrivals.migrate(service, targetName, watch, (given) => migrate(resource, targetName, given));
}

// ---- the watchdog ----

export interface WatchdogListener {
  /** Returns the result of a command to the core. */
  readonly event: (event: NodeEvent) => void;
  /** Called with an error that no port is allowed to throw. The agent must then stop working. */
  readonly failed: (error: Error) => void;
}

/** Passes the core's commands to the watchdog, one at a time. */
export class WatchdogCommands {
  readonly #watchdog: Watchdog;
  readonly #node: LocalNode;
  readonly #listener: WatchdogListener;
  #last: Promise<void> = Promise.resolve();

  constructor(watchdog: Watchdog, node: LocalNode, listener: WatchdogListener) {
    this.#watchdog = watchdog;
    this.#node = node;
    this.#listener = listener;
  }

  /** Resolves when all commands so far have been executed. Never rejects. */
  get done(): Promise<void> {
    return this.#last;
  }

  /** Notifies the core if this node has outlived its watchdog, or if another one protects it. */
  look(): void {
    const { cluster, options } = this.#node;
    const label = this.#watchdog.protection?.();
    if (cluster !== null && label !== undefined && label !== (cluster.watchdog.label ?? options.protectionLabel))
      this.#listener.event({ type: 'protection', label });
    if (cluster?.watchdog.state !== 'armed' || this.#watchdog.stats().state !== 'gone') return;
    const limitS = effectiveMsOf(cluster.times) / 1_000;
    const detail = `its watchdog cannot be petted, and has not reset it within ${limitS} s`;
    this.#listener.event({ type: 'watchdog', event: { type: 'gone', detail } });
  }

  /** Gives the next agent time to start. If that fails, it has only the usual time. */
  async handOver(nowMs: number): Promise<void> {
    const { cluster } = this.#node;
    if (cluster === null || this.#watchdog.stats().state !== 'armed') return;
    const { times, lease } = cluster;
    // An agent that has failed may not have passed its last renewal on.
    const deadlineMs = Math.min(lease.deadlineMs, this.#watchdog.stats().leaseDeadlineMs);
    const timeoutS = handOverS(times.budgetInput, { effectiveMs: effectiveMsOf(times) }, deadlineMs - nowMs);
    const attempt = async (seconds: number): Promise<void> => {
      if (seconds > times.timeoutS) await this.#watchdog.handOver(seconds);
    };
    // The keeper checks the lease a moment later, when it may allow a second less.
    await attempt(timeoutS)
      .catch(() => attempt(timeoutS - 1))
      .catch(() => undefined);
  }

  carryOut(effect: Effect): void {
    switch (effect.type) {
      case 'watchdog-extend':
        try {
          this.#watchdog.extend(effect.leaseDeadlineMs, this.#leaseMs());
        } catch (error) {
          // The core must not get an event before the other effects of this step have been executed.
          queueMicrotask(() => this.#failed(error));
        }
        return;
      case 'watchdog-arm':
        this.#queue(() => this.#arm(effect.leaseDeadlineMs), { type: 'armed' });
        break;
      case 'watchdog-release':
        this.#queue(() => this.#watchdog.release(), { type: 'released' });
        break;
      case 'watchdog-retime':
        this.#last = this.#last.then(() => this.#retime(effect.timeoutS)).catch((error) => this.#failed(error));
        break;
      case 'watchdog-reset':
        // Not queued, because a hung earlier command must not delay the reset.
        this.#watchdog.reset(effect.reason);
        return;
    }
  }

  #queue(run: () => Promise<void>, after: (NodeEvent & { type: 'watchdog' })['event']): void {
    this.#last = this.#last
      .then(run)
      .then(() => this.#listener.event({ type: 'watchdog', event: after }))
      .catch((error) => this.#failed(error));
  }

  #failed(error: unknown): void {
    if (error instanceof HoldfastError) {
      this.#listener.event({ type: 'watchdog', event: { type: 'failed', detail: error.message } });
    } else {
      this.#listener.failed(error instanceof Error ? error : new Error(String(error)));
    }
  }

  async #retime(timeoutS: number): Promise<void> {
    const problem = await this.#watchdog.retime(timeoutS).then(
      () => null,
      (error) => (error instanceof HoldfastError ? error.message : Promise.reject(error)),
    );
    this.#listener.event({ type: 'retimed', problem });
  }

  #leaseMs(): number {
    const { cluster } = this.#node;
    if (cluster === null) throw new AssertionError('the watchdog is used before the cluster is known');
    return longestLeaseMs(cluster);
  }

  async #arm(leaseDeadlineMs: number): Promise<void> {
    const { cluster } = this.#node;
    if (cluster === null) throw new AssertionError('the watchdog is being armed before the cluster is known');
    const { timeoutS } = cluster.times;
    try {
      await this.#watchdog.arm({ timeoutS, petIntervalMs, leaseDeadlineMs, leaseMs: this.#leaseMs() });
    } catch (error) {
      // The device may be open and counting down. If resources run here, that reset is needed; if not, it is prevented.
      if (cluster.watchdog.state === 'arming' && runsNothing(this.#node)) await this.#watchdog.release();
      throw error;
    }
  }
}

// ---- node shutdown ----

interface WaitingClient {
  readonly resolve: () => void;
  readonly reject: (error: HoldfastError) => void;
}

const maxWaitingClients = 256;

/** Answers the clients that wait for this node to be ready to shut down. */
export class ShutdownPreparation {
  readonly #released: () => Promise<void>;
  readonly #waiting: WaitingClient[] = [];
  /** True if the preparation has ended with nothing running here; null if it has not ended. */
  #clean: boolean | null = null;

  /** `released` resolves when the watchdog has executed its last command. */
  constructor(released: () => Promise<void>) {
    this.#released = released;
  }

  /** Resolves when nothing runs here any more and the watchdog is released. Rejects if that is not possible. */
  wait(): Promise<void> {
    if (this.#clean !== null) return this.#answer(this.#clean);
    if (this.#waiting.length >= maxWaitingClients) {
      const text = `${maxWaitingClients} clients are already waiting for the shutdown: close one of them`;
      return Promise.reject(new HoldfastError('HF_BUSY', text));
    }
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  /** The preparation has ended; `clean` says whether everything here has stopped. */
  end(clean: boolean): void {
    this.#clean = clean;
    for (const { resolve, reject } of this.#waiting.splice(0)) this.#answer(clean).then(resolve, reject);
  }

  /** The agent cannot continue the preparation. */
  abandon(why: string): void {
    for (const { reject } of this.#waiting.splice(0)) reject(new HoldfastError('HF_BUSY', why));
  }

  #answer(clean: boolean): Promise<void> {
    if (clean) return this.#released();
    const text =
      'a resource could not be stopped, so an armed watchdog stays armed: shut this node down now, before it is reset';
    return Promise.reject(new HoldfastError('HF_AGENT', text));
  }
}
