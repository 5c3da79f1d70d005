/** A simulated agent's ports for pulses and for the corosync service. */

import type { Pulse } from '../../../core/links/links.js';
import { probeBytes } from '../../../core/links/paths.js';
import type { AsideMemory } from '../../../core/node/local-node.js';
import type { CorosyncService } from '../../../ports/corosync-service.js';
import type { Pulses } from '../../../ports/pulses.js';
import type { Random, Timeline } from '../time.js';
import type { SimCorosync } from './corosync.js';
import { mtuBytes, type SimNetwork } from './network.js';

/** The latency of a datagram, milliseconds. */
const travelMs = [0.1, 2] as const;
/** Time that corosync takes to stop or to start, milliseconds. */
const serviceMs = [20, 500] as const;
const arrivalsKept = 8;

export interface PulseSurroundings {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly network: SimNetwork;
  readonly nodeId: number;
  /** The port of the agent that runs on a node now; null if there is none. */
  readonly portOf: (nodeId: number) => SimPulses | null;
  /** Runs a callback in the agent's event loop. */
  readonly deliver: (run: () => void) => void;
  /** False: the host has been unplugged from the network for good. */
  readonly isPlugged: () => boolean;
}

export class SimPulses implements Pulses {
  /** When the agent was given the last few pulses of each node, oldest first. */
  readonly arrivalsMs = new Map<number, number[]>();
  readonly #world: PulseSurroundings;
  #handler: (fromId: number, pulse: Pulse) => void = () => undefined;

  constructor(world: PulseSurroundings) {
    this.#world = world;
  }

  start(handler: (fromId: number, pulse: Pulse) => void): void {
    this.#handler = handler;
  }

  configure(): void {}

  send(toId: number, pulse: Pulse): void {
    const { timeline, random, network, nodeId, portOf, isPlugged } = this.#world;
    if (!isPlugged() || network.options.blocksPulses || !network.passes(nodeId, toId)) return;
    const probe = probeBytes(pulse, mtuBytes);
    const probes = probe !== null && network.passes(nodeId, toId, probe) ? [probe] : [];
    // Each pulse is made for one receiver, and its sender keeps none, so it need not be copied.
    const arriving = Object.assign(pulse, { largest: mtuBytes, arrival: { link: 0, probes } });
    timeline.after(random.within(travelMs), () => portOf(toId)?.receive(nodeId, arriving));
  }

  receive(fromId: number, pulse: Pulse): void {
    this.#world.deliver(() => {
      const timesMs = this.arrivalsMs.get(fromId) ?? [];
      if (timesMs.push(this.#world.timeline.nowMs) > arrivalsKept) timesMs.shift();
      this.arrivalsMs.set(fromId, timesMs);
      this.#handler(fromId, pulse);
    });
  }

  close(): void {
    this.#handler = () => undefined;
  }
}

export function simCorosyncService(
  corosync: SimCorosync,
  { timeline, random }: Pick<PulseSurroundings, 'timeline' | 'random'>,
  host: ServiceHost,
): CorosyncService {
  const later = (run: () => void): Promise<void> =>
    new Promise((resolve) =>
      timeline.after(random.within(serviceMs), () => {
        if (!host.isUp()) return;
        run();
        host.deliver(resolve);
      }),
    );
  return {
    stop: (memory) => {
      host.remember(memory);
      return later(() => corosync.kill('stopped by the agent'));
    },
    start: () => later(() => corosync.start()),
    forgetStop: async () => host.remember(null),
  };
}

interface ServiceHost {
  /** The node is still on, in the same boot. */
  readonly isUp: () => boolean;
  /** Stores this on the disk. */
  readonly remember: (memory: AsideMemory | null) => void;
  readonly deliver: (run: () => void) => void;
}
