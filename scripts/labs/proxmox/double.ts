/** The parts of the double, put together. */

import { Cluster } from './cluster.js';
import { Guests } from './guest.js';
import { HaDaemons } from './ha-daemons.js';
import { Host } from './host.js';
import { messages } from './messages.js';

export class Double {
  readonly cluster: Cluster;
  readonly guests = new Guests();
  readonly daemons: HaDaemons[] = [];

  constructor(dir: string, size: number) {
    this.cluster = new Cluster(dir, size);
    for (const node of this.cluster.nodes) this.daemons.push(new HaDaemons(new Host(this.cluster, node), this.daemons));
  }

  /** @param node a number or a name */
  daemonsOf(node: number | string): HaDaemons {
    const found = this.daemons.find(({ host }) => host.node === node || host.name === node);
    if (found === undefined) throw new Error(messages.noSuchNode(String(node)));
    return found;
  }

  powerOn(name: string): void {
    this.host(name).powerOn();
    this.daemonsOf(name).powerOn();
  }

  powerOff(name: string): void {
    const lost = this.host(name);
    this.daemonsOf(name).powerOff();
    lost.powerOff();
    // The others do not wait for a node that has already left the ring.
    const isMissed = this.daemons.some(({ host }) => host.boot?.ring.members.includes(lost.node));
    if (isMissed) this.cluster.stall(this.cluster.times.failureStallMs);
  }

  host(node: number | string): Host {
    return this.daemonsOf(node).host;
  }
}
