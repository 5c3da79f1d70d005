/** Decides which nodes may be lost because of a fault. */

/** A fault from its beginning until all nodes that it struck are online again. All times are CLOCK_BOOTTIME. */
export interface Episode {
  /** Names the fault and the nodes. */
  readonly title: string;
  readonly nodes: readonly number[];
  /** The nodes that may be lost: at most one of each group. */
  readonly mayLose: readonly (readonly number[])[];
  readonly fromMs: number;
  /** Infinity as long as it lasts. */
  readonly overMs: number;
}

/** Something that happened to a node, such as a reset. */
export interface Incident {
  readonly node: number;
  readonly atMs: number;
}

/** Whether the fault concerned the node at that time. */
export function isStruck({ nodes, fromMs, overMs }: Episode, { node, atMs }: Incident): boolean {
  return nodes.includes(node) && atMs >= fromMs && atMs <= overMs;
}

/** Returns the fault because of which the node may have been lost at that time. */
export function causeOf<E extends Episode>(episodes: readonly E[], incident: Incident): E | undefined {
  return episodes.find((each) => isStruck(each, incident) && each.mayLose.flat().includes(incident.node));
}

/** Returns the faults that cost more nodes than they may, as sentences. */
export function tooManyLost(episodes: readonly Episode[], incidents: readonly Incident[]): string[] {
  return episodes.flatMap((episode) => {
    const lost = incidents.filter((each) => causeOf(episodes, each) === episode).map(({ node }) => node);
    const groups = episode.mayLose.map((group) => group.filter((node) => lost.includes(node)));
    const names = (group: readonly number[]) => group.map((node) => `node${node}`).join(' and ');
    return groups.filter(({ length }) => length > 1).map((group) => `${episode.title} cost both ${names(group)}`);
  });
}
