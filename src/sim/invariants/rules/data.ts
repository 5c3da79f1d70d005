/** Checks that a resource starts on the data that its last run has left, unless an operator has chosen otherwise. */

import type { Entry } from '../../../core/protocol/messages.js';
import type { ClusterState, ServiceRecord } from '../../../core/state/cluster-state.js';
import type { SimDiskLocations } from '../../world/disk-locations.js';
import type { TruthChange } from '../../world/options.js';
import type { World } from '../../world/world.js';
import type { Pleas } from '../excuses.js';
import type { Verdict } from '../verdict.js';
import { differsFromLastRun } from './services.js';

/** True if the node cannot run the resource, or cannot be expected to, for lack of its data. */
export function lacksData(
  state: ClusterState,
  disks: SimDiskLocations | undefined,
  sid: string,
  nodeId: number,
): boolean {
  const service = state.services[sid];
  if (service !== undefined && disks?.services.habits.has(sid))
    return differsFromLastRun(service, disks.services, nodeId);
  if (service === undefined || disks?.has(sid) !== true) return false;
  if (disks.isMissing(sid, nodeId)) return true;
  return service.unsharedDisks === 'refuse' && !disks.matches(sid, nodeId, service.diskLocations ?? []);
}

export class DataChecker {
  readonly #world: World;
  readonly #verdict: Verdict;
  readonly #pleasOf: (sid: string) => Pleas;
  /** By sid, the data that every start has to find. Absent from an operator's choice until the log has recorded its result. */
  readonly #own = new Map<string, string>();
  /** By `sid/nodeId`, the data of its last start there. */
  readonly #opened = new Map<string, string>();
  #forcedIndex: number | undefined;

  constructor(world: World, verdict: Verdict, pleasOf: (sid: string) => Pleas) {
    this.#world = world;
    this.#verdict = verdict;
    this.#pleasOf = pleasOf;
  }

  noteCommit({ command, origin }: Entry): void {
    const { state, resources } = this.#world;
    // A forced quorum may continue an older log.
    if (state.forcedIndex !== this.#forcedIndex) this.#own.clear();
    this.#forcedIndex = state.forcedIndex;
    const isAccepted =
      command.type === 'service-disks-located' && command.diskLocations.every(({ id, inode }) => id + inode === '');
    if (isAccepted && origin !== null) this.#own.delete(command.sid);
    for (const sid of resources.disks.sids) {
      const service = state.services[sid];
      if (service === undefined || this.#isWaived(service)) this.#own.delete(sid);
      else if (command.type === 'resource-add' && command.sid === sid) this.#noteAddition(service);
      else this.#settle(service);
    }
  }

  noteTruth({ sid, nodeId, runs }: TruthChange): void {
    const { disks } = this.#world.resources;
    if (!runs || !disks.has(sid)) return;
    const data = disks.dataOn(sid, nodeId);
    this.#opened.set(`${sid}/${nodeId}`, data);
    if (disks.startedByHand.delete(sid)) this.#own.delete(sid);
    const own = this.#own.get(sid);
    if (own === undefined) return;
    this.#verdict.exercised.add('wrong-data');
    const text = `${sid} runs on ${this.#world.node(nodeId).name} from ${data}, and its data is ${own}`;
    if (data !== own) this.#verdict.alarm('wrong-data', text, this.#pleasOf(sid));
  }

  #isWaived({ unsharedDisks, requested, state }: ServiceRecord): boolean {
    const isUnmanaged = requested === 'ignored' || state === 'ignored';
    return unsharedDisks !== 'refuse' || isUnmanaged;
  }

  #noteAddition({ sid, diskLocations = [] }: ServiceRecord): void {
    const { disks } = this.#world.resources;
    const nodeId = diskLocations[0]?.nodeId ?? 0;
    if (disks.matches(sid, nodeId, diskLocations)) this.#own.set(sid, disks.dataOn(sid, nodeId));
  }

  /** An operator's choice is over when the resource simply runs, and the log knows on what. */
  #settle({ sid, state, running, nodeId, diskLocations = [] }: ServiceRecord): void {
    if (this.#own.has(sid) || state !== 'started' || !running || nodeId === null) return;
    const { disks } = this.#world.resources;
    const data = disks.dataOn(sid, nodeId);
    const isRecorded =
      diskLocations.every((each) => each.nodeId === nodeId) && disks.matches(sid, nodeId, diskLocations);
    const isAlone = this.#world.where(sid).every((node) => node.nodeId === nodeId);
    if (isRecorded && isAlone && this.#opened.get(`${sid}/${nodeId}`) === data) this.#own.set(sid, data);
  }
}
