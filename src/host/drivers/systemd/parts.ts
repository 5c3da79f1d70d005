/**
 * Finds the parts of a unit: the units that systemd stops along with it. Its own stop job does not wait for them unless
 * they are ordered after it. It does not stop them at all when it crashes, or once it is down.
 */

import type { Systemd, UnitState } from './systemd.js';
import { isWrapper, namesIn } from './workload.js';

export interface Part {
  readonly state: UnitState;
  /**
   * It belongs to the workload: the unit starts it, or is only a wrapper. Any other part, such as an exporter, may run
   * on every node, and counts only while it is being stopped.
   */
  readonly isOwn: boolean;
}

/** The inverses of `PartOf=`, `BindsTo=` and `StopPropagatedFrom=`, see systemd.unit(5). */
const stoppedAlong = ['ConsistsOf', 'BoundBy', 'PropagatesStopTo'];
const startedAlong = ['Wants', 'Requires', 'BindsTo', 'Upholds'];
/** Targets, sockets and timers have no workload, but their parts may. */
const hasWorkload = /\.(?:service|mount|scope)$/;

/**
 * Returns the parts, and their parts in turn. systemd lists only those that are loaded, as every active or failed one is.
 * @param isLeftOut such a unit is no part, nor is what only it leads to
 */
export async function partsOf(
  systemd: Systemd,
  unit: UnitState,
  isLeftOut: (unit: string) => boolean = () => false,
): Promise<Part[]> {
  const found = new Map<string, Part>([[unit.id, { state: unit, isOwn: true }]]);
  // The loop also visits what it adds.
  const queue = [...found.values()];
  for (const whole of queue) {
    for (const [name, isOwn] of await directParts(systemd, whole)) {
      const known = found.get(name);
      if (isLeftOut(name) || (known !== undefined && (known.isOwn || !isOwn))) continue;
      const part = { state: known?.state ?? (await systemd.stateOf(name)), isOwn };
      found.set(name, part);
      queue.push(part);
    }
  }
  return [...found.values()].filter(({ state: { id } }) => id !== unit.id && hasWorkload.test(id));
}

async function directParts(systemd: Systemd, { state, isOwn }: Part): Promise<[name: string, isOwn: boolean][]> {
  const read = async (properties: readonly string[]): Promise<string[]> =>
    (await Promise.all(properties.map((property) => namesIn(systemd, state, property)))).flat();
  const [stopped, requiring] = await Promise.all([read(stoppedAlong), read(['RequiredBy'])]);
  if (stopped.length + requiring.length === 0) return [];
  const started = await read(startedAlong);
  const ownsAll = stopped.length > 0 && (state.id.endsWith('.target') || (await isWrapper(systemd, state)));
  // A unit that merely requires this one is a dependant.
  return [...stopped, ...requiring.filter((name) => started.includes(name))].map((name) => [
    name,
    isOwn && (ownsAll || started.includes(name)),
  ]);
}
