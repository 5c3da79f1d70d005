/** Finds out whether this host already runs the resources that are about to be added. */

import { typeOf } from '../core/names.js';
import type { Sighting, SoughtResource } from '../core/protocol/messages.js';
import type { Clock } from '../ports/clock.js';
import type { ResourceDriver } from '../ports/resource-driver.js';
import { within } from './within.js';

/** An addition waits this long for a host's probes. The manager does not depend on them, because it has its own. */
export const searchMs = 5_000;
/** A list of additions must not wait for the same hung program once for each. */
const hungMs = 30_000;
const concurrency = 16;

type Copy = Sighting['copy'];

export class CopySearch {
  readonly #drivers: ReadonlyMap<string, ResourceDriver>;
  readonly #clock: Clock;
  readonly #isManaged: (sid: string) => boolean;
  /** The probes in progress, by sid. A playbook makes the same addition on all nodes at once. */
  readonly #probes = new Map<string, { readonly settings: string; readonly result: Promise<Copy> }>();
  /** Until when nothing is probed, by type and resource agent. */
  readonly #hungUntilMs = new Map<string, number>();

  constructor(drivers: ReadonlyMap<string, ResourceDriver>, clock: Clock, isManaged: (sid: string) => boolean) {
    this.#drivers = drivers;
    this.#clock = clock;
    this.#isManaged = isManaged;
  }

  /** Resolves within `searchMs`, with a sighting for each resource that has had a clear result by then. */
  async find(resources: readonly SoughtResource[]): Promise<Sighting[]> {
    const sightings: Sighting[] = [];
    const waiting = [...resources].reverse();
    const work = async (): Promise<void> => {
      for (let each = waiting.pop(); each !== undefined; each = waiting.pop()) {
        const copy = await this.#probeOnce(each);
        if (copy !== undefined) sightings.push({ about: each.sid, problem: null, copy });
      }
    };
    await within(this.#clock, searchMs, Promise.all(Array.from({ length: concurrency }, work)));
    waiting.length = 0;
    return [...sightings];
  }

  /** A driver runs one operation on a resource at a time, and those on a managed one are the LRM's. */
  async #probeOnce(resource: SoughtResource): Promise<Copy> {
    const { sid, agent, parameters } = resource;
    const [settings, program] = [JSON.stringify([agent, parameters]), `${typeOf(sid)} ${agent}`];
    const earlier = this.#probes.get(sid);
    if (this.#isManaged(sid) || this.#clock.bootMs() < (this.#hungUntilMs.get(program) ?? 0)) return undefined;
    if (earlier !== undefined) return earlier.settings === settings ? earlier.result : undefined;
    const result = probeForCopy(this.#drivers, resource);
    this.#probes.set(sid, { settings, result });
    const cancel = this.#clock.after(searchMs, () => this.#hungUntilMs.set(program, this.#clock.bootMs() + hungMs));
    return result.finally(() => {
      cancel();
      this.#probes.delete(sid);
    });
  }
}

/** Resolves with undefined if the probe has no clear result. */
export async function probeForCopy(
  drivers: ReadonlyMap<string, ResourceDriver>,
  resource: SoughtResource,
): Promise<Copy> {
  const probe = async () => drivers.get(typeOf(resource.sid))?.run('monitor', { ...resource, definition: '' });
  const { outcome = 'unclear' } = (await probe().catch(() => null)) ?? {};
  if (outcome === 'running') return 'running';
  if (outcome === 'failed') return 'parts';
  // A host that lacks the program cannot be running it.
  return outcome === 'stopped' || outcome === 'unable' ? 'none' : undefined;
}
