/**
 * The heartbeat disk of a simulated cluster (§2.6), and the process on each node that reads and writes it. As on a real
 * one, what was written stays there, and a hung write may still land minutes later, even from a dead node.
 */

import type { DiskPulse } from '../../core/links/heartbeat-disk.js';
import type { DiskCondition, HeartbeatDisk } from '../../ports/heartbeat-disk.js';
import type { Random, Scheduler } from './time.js';

/** The behaviour of the disk on one node. */
export interface DiskBehaviour {
  /** Duration of a write, milliseconds. */
  readonly writeMs: number;
  /** Every access fails. */
  readonly fails: boolean;
  /** Every access hangs. */
  readonly hangs: boolean;
  /** Chance that only a part of a slot is written. */
  readonly tornRate: number;
}

const healthy: DiskBehaviour = { writeMs: 5, fails: false, hangs: false, tornRate: 0 };
/** The process checks at this interval whether the disk answers again. */
const hangPollMs = 500;

/** The disk itself. */
export class SimHeartbeatDisk {
  /** Null: the slot cannot be read, because only a part of it was written. */
  readonly #slots = new Map<number, DiskPulse | null>();
  readonly #behaviour = new Map<number, DiskBehaviour>();

  /** @param withoutIds the nodes that are not connected to it */
  constructor(readonly withoutIds: readonly number[] = []) {}

  behaviourOn(nodeId: number): DiskBehaviour {
    return this.#behaviour.get(nodeId) ?? healthy;
  }

  /** Changes how the disk behaves on a node; null: it is healthy again. */
  behave(nodeId: number, change: Partial<DiskBehaviour> | null): void {
    if (change === null) this.#behaviour.delete(nodeId);
    else this.#behaviour.set(nodeId, { ...this.behaviourOn(nodeId), ...change });
  }

  /** Can pulses from one node reach the other, now or later? */
  connects(a: number, b: number): boolean {
    return [a, b].every((nodeId) => !this.withoutIds.includes(nodeId) && !this.behaviourOn(nodeId).fails);
  }

  write(nodeId: number, pulse: DiskPulse | null): void {
    this.#slots.set(nodeId, pulse);
  }

  read(): ReadonlyMap<number, DiskPulse | null> {
    return this.#slots;
  }
}

export interface DiskSurroundings {
  readonly timeline: Scheduler;
  readonly random: Random;
  readonly disk: SimHeartbeatDisk;
  readonly nodeId: number;
  /** False: the node has lost the disk for good. */
  readonly isPlugged: () => boolean;
}

/** The process that reads and writes the disk. It is not part of the agent, and keeps running when the agent exits. */
export class SimDiskProcess {
  readonly #world: DiskSurroundings;
  #waiting: DiskPulse | null = null;
  #isBusy = false;
  port: SimDiskPort | null = null;

  constructor(world: DiskSurroundings) {
    this.#world = world;
  }

  get disk(): SimHeartbeatDisk {
    return this.#world.disk;
  }

  /** Writes the pulse as soon as the previous write has finished, and then reads all slots. */
  write(pulse: DiskPulse): void {
    this.#waiting = pulse;
    if (this.#isBusy) return;
    this.#isBusy = true;
    this.#begin();
  }

  #begin(): void {
    const pulse = this.#waiting;
    this.#waiting = null;
    const { timeline, random, disk, nodeId } = this.#world;
    const { writeMs } = disk.behaviourOn(nodeId);
    timeline.after(random.within([writeMs / 2, writeMs]), () => this.#end(pulse));
  }

  #end(pulse: DiskPulse | null): void {
    const { timeline, random, disk, nodeId, isPlugged } = this.#world;
    const { hangs, fails, tornRate } = disk.behaviourOn(nodeId);
    if (hangs) {
      timeline.after(hangPollMs, () => this.#end(pulse));
      return;
    }
    if (!fails && isPlugged()) {
      disk.write(nodeId, tornRate > 0 && random.chance(tornRate) ? null : pulse);
      this.port?.read(disk.read());
    }
    if (this.#waiting === null) this.#isBusy = false;
    else this.#begin();
  }
}

/** The connection of one agent to the process. */
export class SimDiskPort implements HeartbeatDisk {
  readonly #process: SimDiskProcess;
  readonly #nodeId: number;
  readonly #deliver: (run: () => void) => void;
  readonly #known = new Map<number, DiskPulse>();
  #handler: (fromId: number, pulse: DiskPulse) => void = () => undefined;

  constructor(
    process: SimDiskProcess,
    agent: { readonly nodeId: number; readonly deliver: (run: () => void) => void },
  ) {
    this.#process = process;
    this.#nodeId = agent.nodeId;
    this.#deliver = agent.deliver;
  }

  get condition(): DiskCondition {
    const { writeMs } = this.#process.disk.behaviourOn(this.#nodeId);
    return { path: '/shared', id: 'simulated', tookMs: writeMs, answeredMs: 0, problem: null };
  }

  start(handler: (fromId: number, pulse: DiskPulse) => void): void {
    this.#handler = handler;
    this.#process.port = this;
  }

  configure(): void {}

  follow(): void {}

  write(pulse: DiskPulse): void {
    this.#process.write(pulse);
  }

  /** Delivers what is new to this agent. */
  read(slots: ReadonlyMap<number, DiskPulse | null>): void {
    for (const [nodeId, pulse] of slots) {
      if (nodeId === this.#nodeId || pulse === null || this.#known.get(nodeId) === pulse) continue;
      this.#known.set(nodeId, pulse);
      this.#deliver(() => this.#handler(nodeId, pulse));
    }
  }

  close(): void {
    if (this.#process.port === this) this.#process.port = null;
  }
}
