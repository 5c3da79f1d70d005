/** Runs the operations of resources and fence devices that the core asks for, and gives it their results. */

import type { Effect } from '../core/protocol/effects.js';
import { siteOf } from '../core/state/data-evidence.js';
import { type KeptList, listInMemory } from '../ports/kept-list.js';
import type { MoveWatch } from '../ports/resource-driver.js';
import type { EventCounts } from '../status/event-counts.js';
import { afterDriverBug, type Circumstances, operate } from './effects.js';
import type { EventLog } from './event-log.js';
import { type FailedStart, noteFailedStart } from './failed-starts.js';
import type { HostMonitors } from './host-monitors.js';
import type { AgentLoop } from './loop.js';
import type { AgentPorts } from './ports.js';

export class Operations {
  readonly failedStarts: KeptList<FailedStart>;
  readonly #loop: AgentLoop;
  readonly #ports: Pick<AgentPorts, 'drivers' | 'fenceDevices' | 'clock'>;
  readonly #monitors: HostMonitors;
  readonly #counts: EventCounts;
  readonly #events: Pick<EventLog, 'nodeName'>;
  /** Cancels the migrations in progress, by operation. */
  readonly #moves = new Map<number, AbortController>();

  constructor(loop: AgentLoop, ports: AgentPorts, monitors: HostMonitors, counts: EventCounts, events: EventLog) {
    this.failedStarts = ports.failedStarts ?? listInMemory();
    this.#loop = loop;
    this.#ports = ports;
    this.#monitors = monitors;
    this.#counts = counts;
    this.#events = events;
  }

  operate(effect: Effect & { type: 'operate' }): void {
    const { operationId, operation, service } = effect;
    const { node, report, dispatch, noteBug } = this.#loop;
    const { definitions, supplies, checks, drbd, claims, observed } = this.#monitors;
    const resource = definitions.resourceOf(service);
    const site = siteOf(node.log.committed, node.cluster?.selfId ?? 0);
    const move = operation === 'migrate' ? this.#beginMove(effect) : undefined;
    // The promise settles after the other effects of this step have been executed, as the core requires.
    operate(this.#ports.drivers, effect, resource, { site, move, drbd, claims, observed })
      .finally(() => this.#moves.delete(operationId))
      .then(({ definition, summary = '', paused, failure, ...outcome }) => {
        report('operations', () => {
          supplies.noteResult(service.sid, { outcome: outcome.outcome, ...(paused && { paused }) });
          if (operation === 'start' && outcome.outcome === 'unable') checks.recheckDisksOf(service);
          if (failure !== undefined || (operation === 'start' && outcome.outcome !== 'running')) {
            const atMs = Math.round(this.#ports.clock.wallMs());
            noteFailedStart(
              this.failedStarts,
              service,
              atMs,
              { detail: outcome.detail, ...(failure && { failure }) },
              operation === 'start',
            );
          }
          this.#counts.onOperated(operation, outcome.outcome, resource.place === 'here');
        });
        // This comes first: as soon as the manager knows the outcome, another node may start the resource.
        if (definition !== undefined) report('definitions', () => definitions.store(service, { definition, summary }));
        dispatch({ type: 'outcome', outcome });
      })
      .catch((error: unknown) => {
        noteBug('driver', service.sid, error);
        dispatch({ type: 'outcome', outcome: afterDriverBug(effect) });
      });
  }

  cancel(operationId: number): void {
    this.#moves.get(operationId)?.abort();
  }

  power({ callId, device, action, limitMs }: Effect & { type: 'power' }): void {
    const { dispatch, noteBug } = this.#loop;
    this.#ports.fenceDevices
      .run(device, action, limitMs)
      .then((answer) => dispatch({ type: 'powered', callId, answer }))
      .catch((error: unknown) => {
        noteBug('fence-devices', device.agent, error);
        dispatch({ type: 'powered', callId, answer: { problem: 'Holdfast has hit a bug' } });
      });
  }

  #beginMove({ operationId, targetId }: Effect & { type: 'operate' }): Circumstances['move'] {
    const move = new AbortController();
    this.#moves.set(operationId, move);
    const watch: MoveWatch = {
      cancelled: move.signal,
      onProgress: (detail, isWaiting = false) =>
        this.#loop.dispatch({ type: 'progress', operationId, detail, isWaiting }),
    };
    return { targetName: this.#events.nodeName(targetId), watch, arrivals: this.#monitors.arrivals };
  }
}
