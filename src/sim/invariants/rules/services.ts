/**
 * Checks that a service starts only on its own data, under its own id and release. Holdfast has to know of that data once the
 * log has recorded it, and after any planned stop during which it was open.
 */

import type { Entry } from '../../../core/protocol/messages.js';
import type { ServiceRecord } from '../../../core/state/cluster-state.js';
import { recordsFootprints } from '../../../core/state/needed-version.js';
import type { TruthChange } from '../../world/options.js';
import type { SimServices } from '../../world/services.js';
import type { World } from '../../world/world.js';
import type { Pleas } from '../excuses.js';
import type { Verdict } from '../verdict.js';

/** The result of a stop waits for its record for 30 s, in which the cluster may be unable to commit. */
const recordedWithinMs = 25_000;

/** True if the log knows that the service has data, and the node would write to other data, or under other ids. */
export function differsFromLastRun(service: ServiceRecord, services: SimServices, nodeId: number): boolean {
  const { sid, unsharedDisks, footprint, diskLocations = [] } = service;
  const recorderId = diskLocations[0]?.nodeId;
  if (unsharedDisks !== 'refuse' || !footprint?.data.length || recorderId === undefined) return false;
  const traits = services.traitsOn(sid, nodeId).filter(({ kind }) => kind !== 'file');
  const isRecorded = (kind: string, value: string) =>
    footprint.traits.some((each) => each.kind === kind && each.value === value);
  const hasData = services.habits.get(sid)?.storage === 'shared' || recorderId === nodeId;
  return !hasData || !traits.every(({ kind, value }) => isRecorded(kind, value));
}

export class ServiceChecker {
  readonly #world: World;
  readonly #verdict: Verdict;
  readonly #pleasOf: (sid: string) => Pleas;
  /** By sid, what every start has to find. */
  readonly #own = new Map<string, string>();
  /** By sid, the record before the last commit. */
  readonly #before = new Map<string, ServiceRecord | undefined>();
  #forcedIndex: number | undefined;

  constructor(world: World, verdict: Verdict, pleasOf: (sid: string) => Pleas) {
    this.#world = world;
    this.#verdict = verdict;
    this.#pleasOf = pleasOf;
  }

  noteCommit({ command }: Entry): void {
    const { state, resources } = this.#world;
    const { services } = resources.disks;
    // A forced quorum may continue an older log.
    if (state.forcedIndex !== this.#forcedIndex) this.#own.clear();
    this.#forcedIndex = state.forcedIndex;
    for (const sid of services.habits.keys()) {
      const [before, now] = [this.#before.get(sid), state.services[sid]];
      this.#before.set(sid, now);
      const isAccepted =
        command.type === 'service-disks-located' && command.diskLocations.every(({ id, inode }) => id + inode === '');
      if (now?.unsharedDisks !== 'refuse' || now.requested === 'ignored' || now.state === 'ignored' || isAccepted)
        this.#own.delete(sid);
      else if (!this.#own.has(sid) && before !== undefined) {
        const nodeId = this.#writerShownBy(before, now);
        if (nodeId !== null) this.#own.set(sid, services.dataOn(sid, nodeId));
      }
    }
  }

  noteTruth({ sid, nodeId, runs }: TruthChange): void {
    const { services, startedByHand } = this.#world.resources.disks;
    if (!runs || !services.habits.has(sid)) return;
    if (startedByHand.delete(sid)) this.#own.delete(sid);
    const [own, data] = [this.#own.get(sid), services.dataOn(sid, nodeId)];
    if (own === undefined) return;
    this.#verdict.exercised.add('wrong-data');
    const text = `${sid} runs on ${this.#world.node(nodeId).name} from ${data}, and its data is ${own}`;
    if (data !== own) this.#verdict.alarm('wrong-data', text, this.#pleasOf(sid));
  }

  /** Returns the node whose data Holdfast has to know of since this change of the record; null if there is none. */
  #writerShownBy(before: ServiceRecord, now: ServiceRecord): number | null {
    if (!before.footprint?.data.length && now.footprint?.data.length) return now.nodeId;
    const { state, resources } = this.#world;
    const stop = resources.disks.services.stops.get(now.sid);
    if (!recordsFootprints(state)) resources.disks.services.stops.clear();
    const hasStopped =
      (before.state === 'relocate' && now.state === 'started' && now.nodeId !== before.nodeId) ||
      (before.state === 'request_stop' && now.state === 'stopped');
    const isWatched =
      stop?.nodeId === before.nodeId && stop.isAgentAlive() && this.#world.nowMs - stop.atMs < recordedWithinMs;
    return recordsFootprints(state) && hasStopped && isWatched && before.stopTimeoutS !== 0 && stop.uid === before.uid
      ? before.nodeId
      : null;
  }
}
