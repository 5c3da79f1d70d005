/** Services whose data shows only while they run, and the ways in which nodes differ for them. */

import type { DiskLocation, LocatedDisks } from '../../core/state/disk-locations.js';
import type { Trait } from '../../core/state/footprint.js';
import { type Depth, isAdvisory, knownDataOf, type ObservedResource, type Observer } from '../../ports/observer.js';

export interface ServiceHabits {
  /** `none`: it has no data. */
  readonly storage: 'none' | 'local' | 'shared';
  /** It opens its data this long after each start. */
  readonly opensAfterMs: number;
}

/** The uid of its user, the release behind the tag of its image, and its configuration file. */
export const differenceKinds = ['user', 'image', 'file'] as const;
export type DifferenceKind = (typeof differenceKinds)[number];

const directory = '/srv/service';
const names: Readonly<Record<DifferenceKind, string>> = {
  user: 'service',
  image: 'service:latest',
  file: '/etc/service',
};

/** A stop that an agent has begun while the service had its data open. */
export interface WatchedStop {
  readonly nodeId: number;
  /** That of the record for which it was begun. */
  readonly uid: unknown;
  readonly atMs: number;
  readonly isAgentAlive: () => boolean;
}

/** The part of a node that its observer needs. */
interface Host {
  readonly nodeId: number;
  readonly timeline: { readonly nowMs: number };
  readonly isRunning: (sid: string) => boolean;
  readonly settle: () => void;
}

export class SimServices {
  readonly habits = new Map<string, ServiceHabits>();
  /** The last one of each service. */
  readonly stops = new Map<string, WatchedStop>();
  /** By `sid/nodeId`. */
  readonly #startedMs = new Map<string, number>();
  readonly #differing = new Map<string, DifferenceKind>();

  /** Null makes the node like the others again. */
  setDifference(sid: string, nodeId: number, kind: DifferenceKind | null): void {
    if (kind === null) this.#differing.delete(`${sid}/${nodeId}`);
    else this.#differing.set(`${sid}/${nodeId}`, kind);
  }

  noteStart(sid: string, nodeId: number, nowMs: number): void {
    if (this.habits.has(sid)) this.#startedMs.set(`${sid}/${nodeId}`, nowMs);
  }

  /** True if a run on that node has its data open by now. */
  hasOpened(sid: string, nodeId: number, nowMs: number): boolean {
    const { storage = 'none', opensAfterMs = 0 } = this.habits.get(sid) ?? {};
    return storage !== 'none' && nowMs >= (this.#startedMs.get(`${sid}/${nodeId}`) ?? nowMs) + opensAfterMs;
  }

  traitsOn(sid: string, nodeId: number): Trait[] {
    const differing = this.#differing.get(`${sid}/${nodeId}`);
    return differenceKinds.map((kind) => ({ kind, name: names[kind], value: kind === differing ? 'other' : 'usual' }));
  }

  /** Names the data that a run on this node would write, and under which id and release. */
  dataOn(sid: string, nodeId: number): string {
    const place = this.habits.get(sid)?.storage === 'shared' ? 'the NAS' : `the disk of node${nodeId}`;
    const traits = this.traitsOn(sid, nodeId).filter((trait) => !isAdvisory(trait));
    return [place, ...traits.map(({ kind, value }) => `the ${value} ${kind}`)].join(' with ');
  }

  locate(resource: ObservedResource): LocatedDisks {
    const path = `${directory}/`;
    const location: DiskLocation =
      this.habits.get(resource.sid)?.storage === 'shared'
        ? { path, kind: 'network', storage: 'nas:/service', id: 'nfs:nas:/service', inode: '7' }
        : { path, kind: 'root', storage: 'the root file system', id: '', inode: '2' };
    return new Map(knownDataOf(resource).includes(directory) ? [[path, location]] : []);
  }

  observerOn({ nodeId, timeline, isRunning, settle }: Host): Observer {
    const traitsAt = (sid: string, depth: Depth) =>
      this.traitsOn(sid, nodeId).filter((trait) => depth !== 'urgent' || !isAdvisory(trait));
    return {
      observe: async ({ sid }, depth) => {
        settle();
        if (!this.habits.has(sid) || !isRunning(sid)) return null;
        return { data: this.hasOpened(sid, nodeId, timeline.nowMs) ? [directory] : [], traits: traitsAt(sid, depth) };
      },
      differencesFrom: async ({ sid, footprint }, depth, hasRunHere) => {
        settle();
        return (hasRunHere ? [] : traitsAt(sid, depth)).flatMap(({ kind, value: found }) => {
          const trait = footprint?.traits.find((each) => each.kind === kind);
          return trait === undefined || trait.value === found ? [] : { trait, found };
        });
      },
    };
  }
}
