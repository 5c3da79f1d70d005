/**
 * Finds out which sizes of packets pass on each link.
 *
 * A link may carry small packets and lose large ones, because the switch, or the card at the other end, has a smaller MTU than
 * the card of the sender. So before some of its pulses, an agent sends a probe: a packet that is as large as its card allows,
 * and means nothing else. Each pulse says how large that is, so the receiver knows what it misses.
 */

/** A probe of the largest size precedes one of so many pulses. Between two of these, there is one of a smaller size. */
const interval = 4;
/** A link loses large packets if so many pulses have arrived since the last large probe: four of these are missing. */
const lostAfter = 4 * interval;
/** The usual sizes below that of the card: Ethernet, and tunnels. They show what does pass. */
const sizes = [1_500, 1_400, 1_280];
/** Each of the smaller sizes comes once within so many pulses. */
const knownFor = 2 * interval * sizes.length;

/** Returns the size of the probe that precedes this pulse; null if there is none. */
export function probeBytes(number: number, largest: number): number | null {
  if (number % interval === 0) return largest;
  if (number % interval !== interval / 2) return null;
  const smaller = sizes.filter((bytes) => bytes < largest);
  return smaller[Math.floor(number / interval) % smaller.length] ?? null;
}

/** The part of a pulse that tells about packets. */
export interface PacketGossip {
  /** The sending port adds how large a packet the card of this link takes. Absent in agents that send no probes. */
  readonly largest?: number;
  /** The receiving port adds on which link of corosync it has arrived, and the sizes of the probes since the last pulse. */
  readonly arrival?: { readonly link: number; readonly probes: readonly number[] };
}

/** The packets that arrive from one node on one link of corosync. */
interface Path {
  readonly incarnation: string;
  readonly largest: number;
  /** Number of pulses that have arrived. */
  count: number;
  /** For each size, `count` when such a probe has arrived last. */
  readonly arrived: Map<number, number>;
}

/** By node id, then by link. */
export type Paths = Map<number, Map<number, Path>>;

/** Notes how a pulse has arrived. */
export function noteArrival(
  paths: Paths,
  fromId: number,
  { incarnation, largest, arrival }: PacketGossip & { readonly incarnation: string },
): void {
  if (arrival === undefined) return;
  const links = paths.get(fromId) ?? new Map<number, Path>();
  paths.set(fromId, links);
  if (largest === undefined) {
    // An agent of an earlier version sends no probes, and may have taken the place of one that did.
    links.delete(arrival.link);
    return;
  }
  let path = links.get(arrival.link);
  if (path === undefined || path.incarnation !== incarnation || path.largest !== largest) {
    path = { incarnation, largest, count: 0, arrived: new Map() };
    links.set(arrival.link, path);
  }
  path.count++;
  for (const bytes of arrival.probes) {
    if (bytes === largest || sizes.includes(bytes)) path.arrived.set(bytes, path.count);
  }
}

/** Large packets from another node that do not arrive, although small ones do. */
export interface LostSize {
  readonly nodeId: number;
  /** Corosync's number of the link. */
  readonly link: number;
  readonly bytes: number;
  /** The largest size that is known to arrive; 0 if none of the usual ones does. */
  readonly passes: number;
}

export function lostHere(paths: Paths, nodeIds: readonly number[]): LostSize[] {
  return nodeIds.flatMap((nodeId) =>
    [...(paths.get(nodeId) ?? [])].flatMap(([link, { largest, count, arrived }]) => {
      if (count - (arrived.get(largest) ?? 0) < lostAfter) return [];
      const passing = [...arrived].filter(([bytes, at]) => bytes < largest && count - at < knownFor);
      return [{ nodeId, link, bytes: largest, passes: Math.max(0, ...passing.map(([bytes]) => bytes)) }];
    }),
  );
}

/** The part of a report that only agents with probes send. */
export interface LargePackets {
  readonly lost: readonly LostSize[];
  /** Corosync runs here, and delivers nothing. */
  readonly isStuck: boolean;
  /** Number of times that this agent has lately restarted corosync because of large packets. */
  readonly restarts: number;
  /** The lease of this node outlasts a restart of corosync, or nothing runs here that needs one. */
  readonly mayRestart: boolean;
}
