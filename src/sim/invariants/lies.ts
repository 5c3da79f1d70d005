/** Tracks for how long a wrong answer of a resource agent can mislead the cluster. */

import type { BegunOperation } from '../world/options.js';
import type { World } from '../world/world.js';

/** Once the truth is known, a second copy has to be confirmed and stopped, and a failed resource tried again. */
const aftermathMs = 120_000;

export class Lies {
  readonly #world: World;
  /** By resource, the boots whose last answer about it was wrong. */
  readonly #misled = new Map<string, Map<number, string>>();
  readonly #lastMs = new Map<string, number>();

  constructor(world: World) {
    this.#world = world;
  }

  note(sid: string, nodeId: number): void {
    const boots = this.#misled.get(sid) ?? new Map<number, string>();
    this.#misled.set(sid, boots.set(nodeId, this.#world.node(nodeId).bootId));
    this.#lastMs.set(sid, this.#world.nowMs);
  }

  /** The next operation there corrects the node, or is noted as another lie. */
  noteOperation({ sid, nodeId }: BegunOperation): void {
    if (this.#misled.get(sid)?.delete(nodeId)) this.#lastMs.set(sid, this.#world.nowMs);
  }

  /** Call this every two seconds. */
  sample(): void {
    for (const [sid, boots] of this.#misled) {
      if (boots.size > 0) this.#lastMs.set(sid, this.#world.nowMs);
      for (const [nodeId, bootId] of boots) if (this.#world.node(nodeId).bootId !== bootId) boots.delete(nodeId);
    }
  }

  /** True if a node believes a lie about the resource, or did so a moment ago. */
  has(sid: string): boolean {
    return this.#world.nowMs - (this.#lastMs.get(sid) ?? Number.NEGATIVE_INFINITY) < aftermathMs;
  }
}
