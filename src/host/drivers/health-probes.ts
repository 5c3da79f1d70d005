/**
 * Health probes check whether a running resource actually works. `withProbes` adds them to the driver of any type.
 *
 * A monitor operation never waits for a probe. It uses the results of finished probes, and starts the next one in the
 * background if it is due. So only monitored resources are probed, and each has at most one probe in flight.
 *
 * A start launches the first probe. Until one succeeds, results have `awaitsProbe`, which holds back dependants.
 */

import { constants } from 'node:fs';
import { access } from 'node:fs/promises';
import { connect } from 'node:net';
import {
  monitorIntervalOf,
  type Probe,
  parseProbe,
  probeNamed,
  publicProbe,
  settingDefaults,
} from '../../core/state/settings.js';
import { extendDriver } from '../../ports/extend-driver.js';
import type { GuestAgent, OperationResult, ResourceDefinition, ResourceDriver } from '../../ports/resource-driver.js';
import { Attempts, failure, httpStatus, NotBegun } from '../os/attempts.js';
import type { CommandRunner } from '../os/process.js';
import { seeOutputOf } from './outcomes.js';

/**
 * Adds health probes to a driver.
 * @param now returns milliseconds from any origin
 * @param warn receives a message when a resource's probes cannot be launched on this node, which has no other effect
 */
export function withProbes(
  driver: ResourceDriver,
  run?: CommandRunner,
  now = () => performance.now(),
  warn: (text: string) => void = () => undefined,
): ResourceDriver {
  const probes = new Probes(new Attempts(run), driver.vms?.guestAgent, now, warn);
  const { migrate } = driver;
  return extendDriver(driver, {
    check: async (definition) => {
      const found = (await driver.check?.(definition)) ?? [];
      const probe = parseProbe(definition.probe ?? '');
      const obstacle = probe?.type === 'guest-agent' ? driver.vms?.guestAgent.obstacleOf(definition) : null;
      if (obstacle)
        return [...found, { text: `its probe cannot reach a guest agent, because ${obstacle}`, effect: 'unsafe' }];
      if (probe?.type !== 'command') return found;
      const isMissing = await access(probe.file, constants.X_OK).then(
        () => false,
        () => true,
      );
      const text = `its probe cannot run ${probe.file}: install that program, or change the probe`;
      return isMissing ? [...found, { text, effect: 'unsafe' }] : found;
    },
    run: async (operation, definition, timeoutMs) => {
      const mayHang = operation === 'stop' && timeoutMs === undefined && probes.hasFailed(definition);
      if (operation !== 'monitor') probes.forget(definition.sid);
      const result = await driver.run(
        operation,
        mayHang ? { ...definition, hasFailedProbe: true } : definition,
        timeoutMs,
      );
      if (operation === 'stop' || result.outcome !== 'running') return result;
      return probes.check(definition, result, operation === 'start');
    },
    tryProbe: (definition, timeoutMs) => probes.tryOnce(definition, timeoutMs),
    onChange: (listener) => {
      probes.onFirstSuccess = listener;
      driver.onChange?.(listener);
    },
    ...(migrate && {
      migrate: (definition, targetNode, watch) => {
        probes.forget(definition.sid);
        return migrate.call(driver, definition, targetNode, watch);
      },
    }),
    monitorIntervalMs: async (definition) => monitorIntervalOf(definition, await driver.monitorIntervalMs(definition)),
  });
}

/**
 * Only the probe's settings. Copying all settings of a resource would cost 20 KB and some time on each monitor
 * operation.
 */
function withDefaults(definition: ResourceDefinition) {
  const { probe, probeIntervalS, probeFailures, probeTimeoutS, probeStartS } = settingDefaults;
  return {
    probe: definition.probe ?? probe,
    probeIntervalS: definition.probeIntervalS ?? probeIntervalS,
    probeFailures: definition.probeFailures ?? probeFailures,
    probeTimeoutS: definition.probeTimeoutS ?? probeTimeoutS,
    probeStartS: definition.probeStartS ?? probeStartS,
  };
}

type RunningResult = OperationResult & { readonly outcome: 'running' };

/** The health of a resource since it was started, has rebooted, or was found running here. */
interface Health {
  /** The probe setting. If it changes, the record is reset. */
  readonly probe: string;
  readonly sinceMs: number;
  /** How often a reboot or a restart by its supervisor has renewed the grace period since the last success. */
  renewals: number;
  hasSucceeded: boolean;
  /** Consecutive failed probes. Those during the start do not count. */
  failures: number;
  /** The reason for the last failure. */
  reason: string;
  /** What its command has printed then. That is for root alone. */
  output: string;
  /**
   * Times of the last probe. One that could not be launched leaves them unchanged, so the next monitor operation
   * retries it.
   */
  begunMs: number;
  endedMs: number;
  /** The last probe could not be launched. */
  isHeldUp: boolean;
}

/** Tolerance for monitor operations that run slightly early or late for the probe interval. */
const earlyMs = 500;
const lateMs = 10_000;
/** The record of a resource that is no longer monitored is kept for this long, which exceeds any interval. */
const keptMs = 2 * 3_600_000;
/** An update may take several reboots. A guest that does not get past its boot loader reboots without end. */
const mostRenewals = 3;

class Probes {
  /** Lets the core monitor at once, so that dependants do not wait for the next interval. */
  onFirstSuccess: (sid: string) => void = () => undefined;
  readonly #now: () => number;
  readonly #healths = new Map<string, Health>();
  /** Resources with a probe in flight. */
  readonly #inFlight = new Set<string>();
  readonly #attempts: Attempts;
  readonly #guestAgent: GuestAgent | undefined;
  readonly #warn: (text: string) => void;

  constructor(attempts: Attempts, guestAgent: GuestAgent | undefined, now: () => number, warn: (text: string) => void) {
    this.#attempts = attempts;
    this.#guestAgent = guestAgent;
    this.#now = now;
    this.#warn = warn;
  }

  forget(sid: string): void {
    this.#healths.delete(sid);
  }

  hasFailed(definition: ResourceDefinition): boolean {
    return (this.#healths.get(definition.sid)?.failures ?? 0) >= withDefaults(definition).probeFailures;
  }

  /** Takes the result of a start or a monitor that found the resource running, and returns it or a probe failure. */
  check(definition: ResourceDefinition, result: RunningResult, isStart: boolean): OperationResult {
    const { probe: text, probeIntervalS, probeFailures, probeStartS } = withDefaults(definition);
    const { sid, probePausedUntilMs = 0 } = definition;
    const probe = parseProbe(text);
    if (probe === null || result.paused || probePausedUntilMs > Date.now()) {
      this.forget(sid);
      return result;
    }
    const nowMs = this.#now();
    const health = this.#healthOf(sid, text, nowMs, (result.hasRebooted ?? result.restarts) !== undefined);
    const intervalMs = probeIntervalS * 1_000;
    // Resources are not monitored while the cluster is disarmed or has no quorum. An old failure says nothing about the
    // present.
    const isRecent = nowMs - health.endedMs <= intervalMs + lateMs;
    if (health.failures >= probeFailures && isRecent) {
      const times = health.failures === 1 ? 'once' : `${health.failures} times`;
      return {
        ...result,
        outcome: 'failed',
        detail: `${probeNamed(publicProbe(text))}failed ${times}: ${health.reason}`,
        ...(probe.type === 'command' && { failure: { command: probe.file, exitStatus: null, output: health.output } }),
      };
    }
    if (!this.#inFlight.has(sid) && nowMs - health.begunMs >= intervalMs - earlyMs) {
      void this.#probe(probe, definition, health, isStart);
    }
    if (health.hasSucceeded) return result;
    return {
      ...result,
      ...(nowMs - health.sinceMs < probeStartS * 1_000 ? { awaitsProbe: true } : { isProbeOverdue: true }),
    };
  }

  /** Leaves the resource's record alone. */
  async tryOnce(definition: ResourceDefinition, limitMs: number): Promise<string | null> {
    const { probe: text, probeTimeoutS } = withDefaults(definition);
    const probe = parseProbe(text);
    if (probe === null) return null;
    const startMs = this.#now();
    const failure = await this.#launch(probe, definition, Math.min(limitMs, probeTimeoutS * 1_000), 'precheck').catch(
      (error: Error) => (error instanceof NotBegun ? null : error.message),
    );
    // It might have succeeded within its own timeout.
    return limitMs < probeTimeoutS * 1_000 && this.#now() - startMs >= 0.9 * limitMs ? null : failure;
  }

  #healthOf(sid: string, probe: string, nowMs: number, isNewRun: boolean): Health {
    const known = this.#healths.get(sid);
    const isKnown = known?.probe === probe;
    if (isKnown && (!isNewRun || known.renewals >= mostRenewals)) return known;
    for (const [other, { sinceMs, begunMs }] of this.#healths) {
      if (nowMs - Math.max(sinceMs, begunMs) > keptMs) this.forget(other);
    }
    const never = Number.NEGATIVE_INFINITY;
    const counts = {
      hasSucceeded: false,
      failures: 0,
      reason: '',
      output: '',
      begunMs: never,
      endedMs: never,
      isHeldUp: false,
    };
    const health: Health = { probe, sinceMs: nowMs, renewals: isKnown ? known.renewals + 1 : 0, ...counts };
    this.#healths.set(sid, health);
    return health;
  }

  /**
   * Never rejects.
   * @param isEarly the resource has only just started, so a failure does not count, however short `probeStartS` is
   */
  async #probe(probe: Probe, definition: ResourceDefinition, health: Health, isEarly: boolean): Promise<void> {
    const { probeTimeoutS, probeStartS } = withDefaults(definition);
    const { sid } = definition;
    const timeoutMs = probeTimeoutS * 1_000;
    const { begunMs } = health;
    this.#inFlight.add(sid);
    health.begunMs = this.#now();
    const work = this.#launch(probe, definition, timeoutMs, 'probe', (message) => {
      health.output = message;
      return message && seeOutputOf(sid);
    });
    const failure = await work.catch((error: Error) => (error instanceof NotBegun ? error : error.message));
    this.#inFlight.delete(sid);
    if (failure instanceof NotBegun) {
      const text = `the probe of ${sid} cannot be launched on this node, and will be retried: ${failure.message}`;
      if (!health.isHeldUp) this.#warn(text);
      health.isHeldUp = true;
      health.begunMs = begunMs;
      return;
    }
    health.isHeldUp = false;
    health.endedMs = this.#now();
    if (failure === null) {
      // A probe of an earlier run says nothing about this one.
      const isFirst = !health.hasSucceeded && this.#healths.get(sid) === health;
      health.hasSucceeded = true;
      health.failures = 0;
      health.renewals = 0;
      if (isFirst) this.onFirstSuccess(sid);
    } else if (health.hasSucceeded || (!isEarly && health.endedMs - health.sinceMs >= probeStartS * 1_000)) {
      health.failures++;
      health.reason = failure;
    }
  }

  async #launch(
    probe: Probe,
    definition: ResourceDefinition,
    timeoutMs: number,
    name: string,
    quote?: (message: string) => string,
  ): Promise<string | null> {
    if (probe.type === 'command')
      return this.#attempts.run(
        `${name}:${definition.sid}`,
        { ...probe, environment: {}, timeoutMs, endsGroup: true },
        quote,
      );
    if (probe.type !== 'guest-agent') return reach(probe, timeoutMs);
    if (this.#guestAgent === undefined) throw new NotBegun('its type has no guest agent');
    return this.#guestAgent.ping(definition, timeoutMs).catch(({ message }: Error) => {
      throw new NotBegun(message);
    });
  }
}

/** Connects to an address, or requests a page. Resolves with the reason for a failure; null on success. */
async function reach(probe: Probe & { type: 'tcp' | 'http' }, timeoutMs: number): Promise<string | null> {
  if (probe.type === 'http') {
    // A certificate names a host, and this is an address. The probe sends no secrets, and trusts no content.
    const status = await httpStatus(probe.url, { rejectUnauthorized: false }, timeoutMs);
    return status < 400 ? null : `HTTP status ${status}`;
  }
  const signal = AbortSignal.timeout(timeoutMs);
  return new Promise((resolve, reject) => {
    const socket = connect({ host: probe.address, port: probe.port, signal });
    socket.on('error', (error) => reject(failure(error, signal, timeoutMs)));
    socket.on('connect', () => {
      socket.destroy();
      resolve(null);
    });
  });
}
