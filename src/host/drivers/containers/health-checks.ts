/** Lets the health checks of containers count as the health probe of their resource. The engine runs them. */

import { settingDefaults } from '../../../core/state/settings.js';
import type { DriverOutcome, ResourceDefinition } from '../../../ports/resource-driver.js';
import { running } from '../outcomes.js';
import type { Container, Engine } from './container.js';

export class HealthChecks {
  /** By sid, the runs of its containers that have been healthy. */
  readonly #healthy = new Map<string, Set<string>>();
  /** The resources that this agent has started. */
  readonly #started = new Set<string>();

  noteStart(sid: string): void {
    this.#healthy.delete(sid);
    this.#started.add(sid);
  }

  /** Returns the outcome for a resource whose containers are running. */
  outcomeOf(resource: ResourceDefinition, engine: Engine, all: readonly Container[]): DriverOutcome {
    const { sid, probeStartS = settingDefaults.probeStartS, probePausedUntilMs = 0 } = resource;
    const checked = all.filter(({ isActive, health }) => isActive && health !== '');
    if (checked.length === 0 || probePausedUntilMs > Date.now()) return running;
    const runOf = ({ id, startedMs }: Container) => `${id} ${startedMs}`;
    const wasHealthy = (each: Container) => each.health === 'healthy' || this.#healthy.get(sid)?.has(runOf(each));
    this.#healthy.set(sid, new Set(checked.filter(wasHealthy).map(runOf)));
    const isOverdue = ({ startedMs }: Container) => Date.now() - startedMs >= probeStartS * 1_000;
    // A check that has never passed may simply be broken, which is no reason to restart what was adopted.
    const hasFailed = (each: Container) => wasHealthy(each) || (this.#started.has(sid) && isOverdue(each));
    const failed = checked.find((each) => each.health === 'unhealthy' && hasFailed(each));
    if (failed !== undefined)
      return {
        outcome: 'failed',
        detail: `its container ${failed.name} is unhealthy: see '${engine} inspect ${failed.name}'`,
      };
    const waiting = checked.filter(({ health }) => health !== 'healthy');
    if (waiting.length === 0) return running;
    return {
      outcome: 'running',
      detail: running.detail,
      ...(waiting.every(isOverdue) ? { isProbeOverdue: true } : { awaitsProbe: true }),
    };
  }
}
