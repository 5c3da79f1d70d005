/**
 * Finds out which packet sizes pass on each link.
 *
 * A link may carry small packets and lose large ones, because the switch or the receiver's NIC has a smaller MTU than
 * the sender's NIC. So before some of its pulses, an agent sends an MTU probe: a packet as large as its NIC allows,
 * with no other meaning. Each pulse states that size, so the receiver knows what it is missing.
 */

/** One in this many pulses is preceded by a full-size probe. Between two of these, there is a smaller one. */
const interval = 4;
/**
 * A link loses large packets if this many pulses have arrived since the last full-size probe, so that four probes are
 * missing.
 */
const lostAfter = 4 * interval;
/** Common MTUs below that of the NIC: Ethernet, and tunnels. They show what does pass. */
const sizes = [1_500, 1_400, 1_280];
/** Each of the smaller sizes is sent once within this many pulses. */
const knownFor = 2 * interval * sizes.length;

/** A node whose corosync is known to work probes in one of this many intervals. It is coprime to 2 and 3, so each smaller size has its turn. */
const idleIntervals = 7;

/** What both ends know of a pulse. Only the pulses of such a node have `currentSeq` (node/quiet.ts). */
interface Numbered {
  readonly number: number;
  readonly currentSeq?: number;
}

function isProbing({ number, currentSeq }: Numbered): boolean {
  return currentSeq === undefined || Math.floor(number / interval) % idleIntervals === 0;
}

/** Returns the size of the probe that precedes this pulse; null if there is none. */
export function probeBytes(pulse: Numbered, largest: number): number | null {
  const { number } = pulse;
  if (!isProbing(pulse)) return null;
  if (number % interval === 0) return largest;
  if (number % interval !== interval / 2) return null;
  const smaller = sizes.filter((bytes) => bytes < largest);
  return smaller[Math.floor(number / interval) % smaller.length] ?? null;
}

/** The part of a pulse that describes packet sizes. */
export interface PacketGossip {
  /** The sending port adds the largest packet size of this link's NIC. Absent if it is unknown, and no probes are sent. */
  readonly largest?: number;
  /**
   * The receiving port adds the corosync link on which it arrived, and the sizes of the probes since the last pulse.
   */
  readonly arrival?: { readonly link: number; readonly probes: readonly number[] };
}

/** The packets that arrive from one node on one corosync link. */
interface Path {
  readonly incarnation: string;
  readonly largest: number;
  /** Number of pulses that have arrived while their sender was probing. */
  count: number;
  /** A full-size probe was sent with the last pulse that could have one. */
  isProbed: boolean;
  /** For each size, the value of `count` when such a probe last arrived. */
  readonly arrived: Map<number, number>;
}

/** By node id, then by link. */
export type Paths = Map<number, Map<number, Path>>;

/** Records how a pulse has arrived. */
export function noteArrival(
  paths: Paths,
  fromId: number,
  pulse: PacketGossip & Numbered & { readonly incarnation: string },
): void {
  const { incarnation, largest, arrival } = pulse;
  if (arrival === undefined) return;
  const links = paths.get(fromId) ?? new Map<number, Path>();
  if (links.size === 0) paths.set(fromId, links);
  if (largest === undefined) {
    // The sender no longer knows the MTU of its NIC.
    links.delete(arrival.link);
    return;
  }
  let path = links.get(arrival.link);
  if (path === undefined || path.incarnation !== incarnation || path.largest !== largest) {
    path = { incarnation, largest, count: 0, isProbed: true, arrived: new Map() };
    links.set(arrival.link, path);
  }
  if (pulse.number % interval === 0) path.isProbed = isProbing(pulse);
  if (path.isProbed && isProbing(pulse)) path.count++;
  for (const bytes of arrival.probes) {
    if (bytes === largest || sizes.includes(bytes)) path.arrived.set(bytes, path.count);
  }
}

/** Large packets from another node that do not arrive, although small ones do. */
export interface LostSize {
  readonly nodeId: number;
  /** Corosync's link number. */
  readonly link: number;
  readonly bytes: number;
  /** The largest size that is known to arrive; 0 if none of the common ones does. */
  readonly passes: number;
}

export function lostHere(paths: Paths, nodeIds: readonly number[]): LostSize[] {
  const lost: LostSize[] = [];
  for (const nodeId of nodeIds) {
    paths.get(nodeId)?.forEach(({ largest, count, arrived }, link) => {
      if (count - (arrived.get(largest) ?? 0) < lostAfter) return;
      const passing = [...arrived].filter(([bytes, at]) => bytes < largest && count - at < knownFor);
      lost.push({ nodeId, link, bytes: largest, passes: Math.max(0, ...passing.map(([bytes]) => bytes)) });
    });
  }
  return lost;
}

/** The part of a report that only agents with MTU probes send. */
export interface LargePackets {
  readonly lost: readonly LostSize[];
  /** Corosync is running here, but delivers nothing. */
  readonly isStuck: boolean;
  /** How often this agent has recently restarted corosync because of large packets. */
  readonly restarts: number;
  /** This node's lease outlasts a corosync restart, or nothing runs here that needs one. */
  readonly mayRestart: boolean;
}
