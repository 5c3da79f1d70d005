/**
 * DRBD 8.4 under one resource, with `fencing resource-and-stonith` and Holdfast's handler. It knows which replica truly
 * lacks an acknowledged write, which neither DRBD nor the agents can see.
 */

import type { DrbdDisk } from '../../core/state/drbd.js';
import { type Drbd, type DrbdResource, type DrbdState, drbdPathOf } from '../../ports/drbd.js';
import type { HostedAgent } from './agent.js';
import type { Random, Timeline } from './time.js';

export interface DrbdOptions {
  readonly sid: string;
  readonly nodeIds: readonly [number, number];
  /** The replication link fails with the cluster's network. */
  readonly sharesNetwork: boolean;
}

/** `down`: as by `drbdadm down`. `up` also repairs the disk, as does a reboot. */
export type DrbdFault = 'cut' | 'heal' | 'disk-fails' | 'down' | 'up';

export interface DrbdHost {
  readonly up: boolean;
  readonly bootId: string;
  readonly running: ReadonlySet<string>;
  readonly agent: HostedAgent | null;
  readonly agentIsStuck: boolean;
}

export interface DrbdSurroundings {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly hostOf: (nodeId: number) => DrbdHost;
  readonly isLinked: (a: number, b: number) => boolean;
  /** True while the host is paused, and from then until its reset if it was fenced meanwhile. */
  readonly isSilent: (nodeId: number) => boolean;
  /** True while the log says that an operator has accepted this replica. */
  readonly isAccepted: (nodeId: number) => boolean;
  readonly violate: (text: string) => void;
  readonly settle: () => void;
}

class Side {
  /** Null while the host is off. */
  bootId: string | null = null;
  disk: DrbdDisk = 'Down';
  isPrimary = false;
  /** As this side believes. It notices a lost peer only at `noticeMs`. */
  isConnected = false;
  noticeMs: number | null = null;
  /** Its picture of the peer until then. */
  lastSeen: DrbdState['peer'] = null;
  isFrozen = false;
  isHeldOpen = false;
  /** Counts its connections. DRBD ignores a handler's answer from before the last one. */
  connections = 0;
  /** A call of the handler waits for the agent. */
  isAsking = false;
  // These three are in DRBD's metadata.
  stored: 'Consistent' | 'Outdated' | 'Inconsistent' = 'Consistent';
  isPeerOutdated = false;
  isAhead = false;
  lacksWrites = false;
  /** An operator has given up the writes that it lacks. */
  isAccepted = false;

  constructor(readonly nodeId: number) {}

  get hasDisk(): boolean {
    return this.disk !== 'Down' && this.disk !== 'Diskless';
  }

  attach(): void {
    this.disk = this.stored === 'Consistent' && this.isPeerOutdated ? 'UpToDate' : this.stored;
  }

  goDown(): void {
    Object.assign(this, { disk: 'Down', isPrimary: false, isConnected: false, isFrozen: false, noticeMs: null });
    this.isAsking = false;
    this.isHeldOpen = false;
    this.connections++;
  }
}

const name = 'r0';
export const drbdDevice = drbdPathOf(name);
const tickMs = 200;

export class SimDrbd {
  readonly sid: string;
  readonly #options: DrbdOptions;
  readonly #world: DrbdSurroundings;
  readonly #sides: readonly [Side, Side];
  #isCut = false;
  /** The connection really carries writes. */
  #isLive = false;
  #resyncEndMs: number | null = null;

  constructor(options: DrbdOptions, world: DrbdSurroundings) {
    this.sid = options.sid;
    this.#options = options;
    this.#world = world;
    this.#sides = [new Side(options.nodeIds[0]), new Side(options.nodeIds[1])];
    const tick = (): void => {
      this.#advance();
      for (const side of this.#sides) if (side.isFrozen && !side.isAsking) this.#fencePeer(side);
      world.timeline.after(tickMs, tick);
    };
    world.timeline.after(tickMs, tick);
  }

  get nodeIds(): readonly number[] {
    return this.#options.nodeIds;
  }

  get isInSync(): boolean {
    return this.#isLive && this.#sides.every(({ disk }) => disk === 'UpToDate');
  }

  isUpToDate(nodeId: number): boolean {
    return this.#sideOf(nodeId)?.disk === 'UpToDate';
  }

  isFrozen(nodeId: number): boolean {
    return this.#sideOf(nodeId)?.isFrozen ?? false;
  }

  /** True if the primary can read and write. */
  isServing(): boolean {
    const hasData = (side: Side): boolean =>
      side.disk === 'UpToDate' || (this.#isLive && this.#peerOf(side).disk === 'UpToDate');
    return this.#sides.some((side) => side.isPrimary && !side.isFrozen && hasData(side));
  }

  /** Another program opens the device on this node until its next boot, so that no demotion succeeds. */
  holdOpen(nodeId: number): void {
    Object.assign(this.#sideOf(nodeId) ?? {}, { isHeldOpen: true });
  }

  /** Call this when the resource has begun to run. */
  noteStart(): void {
    this.#advance();
  }

  inject(nodeId: number, fault: DrbdFault): void {
    this.#advance();
    const side = this.#sideOf(nodeId);
    if (fault === 'cut' || fault === 'heal') this.#isCut = fault === 'cut';
    else if (side === undefined || side.bootId === null) return;
    else if (fault === 'up' && !side.hasDisk) side.attach();
    else if (fault === 'disk-fails' && side.hasDisk) side.disk = 'Diskless';
    else if (fault === 'down' && !side.isPrimary) this.#leave(side);
    if (this.#isLive) this.#compare();
    this.#advance();
  }

  putRight(): void {
    for (const nodeId of this.nodeIds) for (const fault of ['heal', 'up'] as const) this.inject(nodeId, fault);
  }

  /** @param deliver runs a callback in the event loop of the node's agent, if that is still alive */
  portFor(nodeId: number, deliver: (run: () => void) => void): Drbd {
    const { timeline, random, hostOf } = this.#world;
    const side = this.#sideOf(nodeId);
    // Like DRBD's tools, the work outlives the agent.
    const later = <Result>(work: (answer: (result: Result) => void) => void): Promise<Result> => {
      const { bootId } = hostOf(nodeId);
      return new Promise((resolve) =>
        timeline.after(random.int(1, 50), () => {
          this.#advance();
          if (!hostOf(nodeId).up || hostOf(nodeId).bootId !== bootId) return;
          work((result) => timeline.after(random.int(0, 300) ** 2 / 300, () => deliver(() => resolve(result))));
        }),
      );
    };
    return {
      read: () => later((answer) => answer(side === undefined ? [] : [this.#resourceOf(side)])),
      promote: (_, isForced) => later((answer) => side && this.#promote(side, isForced, answer)),
      demote: () =>
        later((answer) => {
          const isOpen = side?.isHeldOpen || hostOf(nodeId).running.has(this.sid);
          if (side !== undefined && !isOpen) Object.assign(side, { isPrimary: false, isFrozen: false });
          answer(isOpen ? 'simulated: the device is held open' : null);
        }),
    };
  }

  #sideOf(nodeId: number): Side | undefined {
    return this.#sides.find((side) => side.nodeId === nodeId);
  }

  #peerOf(side: Side): Side {
    return this.#sides[side === this.#sides[0] ? 1 : 0];
  }

  #resourceOf(side: Side): DrbdResource {
    const { isPrimary, disk, isConnected, isFrozen } = side;
    const peer = this.#peerOf(side);
    const seen = this.#isLive ? { isPrimary: peer.isPrimary, disk: peer.disk } : side.lastSeen;
    const state = {
      isPrimary,
      disk,
      connection: isConnected ? 'Connected' : disk === 'Down' ? 'StandAlone' : 'Connecting',
      isFrozen,
      resyncPercent: this.#resyncEndMs === null ? null : 50,
      peer: isConnected ? seen : null,
    } as const;
    return {
      name,
      devices: [drbdDevice],
      pair: name,
      isShared: false,
      hasHandler: true,
      flaw: null,
      hazard: null,
      remarks: [],
      state,
    };
  }

  #advance(): void {
    const { timeline, random, hostOf, isLinked, isSilent, isAccepted } = this.#world;
    const [a, b] = this.#sides;
    for (const side of this.#sides) {
      const host = hostOf(side.nodeId);
      const bootId = host.up ? host.bootId : null;
      side.isAccepted ||= isAccepted(side.nodeId);
      if (bootId === side.bootId) continue;
      this.#break();
      side.goDown();
      side.bootId = bootId;
      if (bootId !== null) side.attach();
    }
    const awake = this.#sides.filter(({ nodeId }) => !isSilent(nodeId));
    const hasPath =
      awake.length === 2 && !this.#isCut && (!this.#options.sharesNetwork || isLinked(a.nodeId, b.nodeId));
    if (!hasPath) this.#break();
    for (const side of awake) if (timeline.nowMs >= (side.noticeMs ?? Infinity)) this.#notice(side);
    const mayConnect = (side: Side): boolean =>
      side.disk !== 'Down' && !side.isConnected && !(side.isPrimary && !side.hasDisk && this.#peerOf(side).lacksWrites);
    if (hasPath && this.#sides.every(mayConnect) && random.chance(0.2)) this.#connect();
    if (timeline.nowMs >= (this.#resyncEndMs ?? Infinity)) this.#endResync();
    for (const side of awake) if (hostOf(side.nodeId).running.has(this.sid)) this.#write(side);
  }

  /** The resource reads and writes all the time. */
  #write(side: Side): void {
    const peer = this.#peerOf(side);
    const source = side.disk === 'UpToDate' ? side : this.#isLive && peer.disk === 'UpToDate' ? peer : null;
    if (!side.isPrimary) this.#world.violate(`${this.sid} runs on node ${side.nodeId}, which is not DRBD's primary`);
    // Frozen I/O includes reads.
    if (source === null || side.isFrozen) return;
    if (source.lacksWrites) this.#world.violate(`${this.sid} runs on a replica that lacks an acknowledged write`);
    if (side.isConnected && !this.#isLive) return;
    const other = this.#peerOf(source);
    if (this.#isLive && other.hasDisk) return;
    source.isAhead = true;
    other.lacksWrites = true;
  }

  #break(): void {
    if (!this.#isLive) return;
    const { timeline, random } = this.#world;
    this.#isLive = false;
    this.#resyncEndMs = null;
    for (const side of this.#sides) {
      const { isPrimary, disk } = this.#peerOf(side);
      side.lastSeen = { isPrimary, disk };
      side.noticeMs = timeline.nowMs + random.int(0, 12_000);
    }
  }

  #notice(side: Side): void {
    Object.assign(side, { isConnected: false, noticeMs: null, isFrozen: side.isPrimary && !side.isPeerOutdated });
  }

  /** A secondary that leaves a primary marks itself as outdated, so no handler is called. */
  #leave(side: Side): void {
    const peer = this.#peerOf(side);
    const isAgreed = this.#isLive;
    if (isAgreed && peer.isPrimary && side.hasDisk && peer.disk === 'UpToDate') {
      if (side.stored === 'Consistent') side.stored = 'Outdated';
      peer.isPeerOutdated = true;
    }
    this.#break();
    side.goDown();
    if (isAgreed) this.#notice(peer);
  }

  #connect(): void {
    this.#isLive = true;
    for (const side of this.#sides) {
      Object.assign(side, { isConnected: true, isFrozen: false, isPeerOutdated: false });
      side.connections++;
    }
    this.#compare();
  }

  /** Decides on a resync, as DRBD does when both disks meet. */
  #compare(): void {
    const { timeline, random, violate } = this.#world;
    this.#resyncEndMs = null;
    if (!this.#sides.every(({ hasDisk }) => hasDisk)) return;
    if (this.#sides.every(({ isAhead }) => isAhead) || this.#sides.every(({ isPrimary }) => isPrimary))
      violate(`DRBD reports a split brain under ${this.sid}`);
    const source = this.#sides.find(({ isAhead }) => isAhead);
    if (source === undefined) {
      this.#endResync();
      return;
    }
    Object.assign(source, { disk: 'UpToDate', stored: 'Consistent', isPeerOutdated: true });
    Object.assign(this.#peerOf(source), { disk: 'Inconsistent', stored: 'Inconsistent', isPeerOutdated: false });
    this.#resyncEndMs = timeline.nowMs + random.int(200, 8_000);
  }

  #endResync(): void {
    const { lacksWrites } = this.#sides.find(({ isAhead }) => isAhead) ?? this.#sides[0];
    const synced = { disk: 'UpToDate', stored: 'Consistent', isPeerOutdated: false, isAhead: false, isAccepted: false };
    for (const side of this.#sides) Object.assign(side, synced, { lacksWrites });
    this.#resyncEndMs = null;
  }

  /** One attempt of the handler. Exit code 5 counts only for a disk that is `UpToDate`. */
  #fencePeer(side: Side, then: () => void = () => undefined): void {
    const { timeline, random, hostOf, settle } = this.#world;
    const { agent, agentIsStuck } = hostOf(side.nodeId);
    if (agent?.drbd === undefined || agentIsStuck) {
      then();
      return;
    }
    const { connections, bootId } = side;
    let isOver = false;
    const end = (isAllowed: boolean): void => {
      this.#advance();
      if (isOver || side.bootId !== bootId) return;
      isOver = true;
      side.isAsking = false;
      if (isAllowed && side.connections === connections && side.disk === 'UpToDate')
        Object.assign(side, { isPeerOutdated: true, isFrozen: false });
      then();
    };
    side.isAsking = true;
    const answer = (isAllowed: boolean) => () => timeline.after(random.int(1, 1_000), () => end(isAllowed));
    agent.drbd.recorder.fencePeer(name).then(answer(true), answer(false));
    // The agent may die without an answer.
    timeline.after(10_000, () => end(false));
    settle();
  }

  #promote(side: Side, isForced: boolean, answer: (failure: string | null) => void): void {
    const peer = this.#peerOf(side);
    // DRBD pings its peer first.
    if (side.isConnected && !this.#isLive) this.#notice(side);
    const finish = (): void => {
      const hasData =
        side.disk === 'UpToDate' || (isForced && side.hasDisk) || (this.#isLive && peer.disk === 'UpToDate');
      const isAllowed = this.#isLive ? !peer.isPrimary : side.isPeerOutdated || isForced;
      if (!hasData || !isAllowed || (side.isConnected && !this.#isLive)) {
        answer('simulated: DRBD refuses');
        return;
      }
      side.isPrimary = true;
      if (isForced) Object.assign(side, { disk: 'UpToDate', stored: 'Consistent', isPeerOutdated: !this.#isLive });
      // The operator also discards the other replica, as the manual says.
      if (side.isAccepted && !(this.#isLive && peer.hasDisk)) {
        Object.assign(side, { lacksWrites: false, isAhead: true, isAccepted: false });
        Object.assign(peer, { lacksWrites: true, isAhead: false, isAccepted: false });
      }
      answer(null);
    };
    if (this.#isLive || side.isPeerOutdated || side.disk === 'Down') finish();
    else this.#fencePeer(side, finish);
  }
}
