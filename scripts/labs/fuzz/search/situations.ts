/**
 * Names the states that a run passes through. Branches alone cannot tell that known code has run in a new state, such as a
 * stop that is requested during a migration while the target is being fenced.
 */

import type { ClusterState } from '../../../../src/core/state/cluster-state.js';
import type { Fault } from '../../../../src/sim/faults.js';
import type { FuzzOutcome, RunEvent } from '../../../../src/sim/fuzz/run.js';
import type { World } from '../../../../src/sim/world/world.js';

/** A campaign has to reach every mark and every excuse. States only guide it. */
export type Situation = `${'mark' | 'excuse' | 'state'} ${string}`;

/** What follows a fault within this time counts as its effect. */
const effectMs = 10_000;

export class Situations {
  /** The simulated time within `effectMs` of a fault or a command. */
  activeMs = 0;
  readonly #reach: (situation: Situation, atMs: number) => void;
  #activeUntilMs = 0;
  /** By sid, the state of the resource before the newest entry. */
  readonly #before = new Map<string, string>();
  #lastMark = { name: '', atMs: 0 };

  constructor(reach: (situation: Situation, atMs: number) => void) {
    this.#reach = reach;
  }

  note(event: Exclude<RunEvent, { type: 'check' }>, { nowMs, state }: World): void {
    const reachState = (...words: readonly string[]): void => this.#reach(`state ${words.join(' ')}`, nowMs);
    switch (event.type) {
      case 'mark':
        this.#reach(`mark ${event.name}`, nowMs);
        if (event.name !== this.#lastMark.name && nowMs - this.#lastMark.atMs < effectMs)
          reachState(this.#lastMark.name, event.name);
        this.#lastMark = { name: event.name, atMs: nowMs };
        break;
      case 'excuse':
        this.#reach(`excuse ${event.name}`, nowMs);
        break;
      case 'fault':
        this.activeMs += nowMs + effectMs - Math.max(nowMs, this.#activeUntilMs);
        this.#activeUntilMs = nowMs + effectMs;
        if (nowMs - this.#lastMark.atMs < 1_000) reachState(this.#lastMark.name, kindOf(event.fault));
        for (const { state: now } of Object.values(state.services)) reachState(now, kindOf(event.fault));
        break;
      case 'commit': {
        const { command } = event.entry;
        if (!('sid' in command)) {
          reachState(
            command.type,
            ...new Set(
              Object.values(state.nodes)
                .map((node) => node.state)
                .sort(),
            ),
          );
          break;
        }
        const now = describeResource(state, command.sid);
        reachState(this.#before.get(command.sid) ?? 'none', command.type, now);
        this.#before.set(command.sid, now);
      }
    }
  }

  noteOutcome({ proofs, excuses, simulatedMs }: FuzzOutcome): void {
    for (const name of excuses) this.#reach(`excuse ${name}`, simulatedMs);
    this.#reach(`state proofs ${[...proofs].sort().join(' ')}`, simulatedMs);
  }
}

export function kindOf(fault: Fault): string {
  if (fault.kind === 'ask') return fault.command.type;
  if (fault.kind === 'request') return fault.path;
  return 'how' in fault ? `${fault.kind} ${fault.how}` : fault.kind;
}

function describeResource({ services, nodes }: ClusterState, sid: string): string {
  const service = services[sid];
  if (service === undefined) return 'none';
  const wish = service.removing ? 'removing' : service.requested;
  return `${service.state}/${wish}/${nodes[service.nodeId ?? 0]?.state ?? 'nowhere'}`;
}
