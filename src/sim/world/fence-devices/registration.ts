/**
 * Adds the BMCs of a simulated cluster to its log while it runs, and removes them again. In a real cluster, an operator
 * validates each of them, which evacuates and power-cycles its node. Here, they are valid at once.
 */

import type { ClusterState, Command } from '../../../core/state/cluster-state.js';
import { machineOf } from '../../../core/state/fence-devices.js';
import type { SimNode } from '../node.js';
import type { SimEvent } from '../time.js';

interface Cluster {
  readonly nodes: readonly SimNode[];
  readonly state: ClusterState;
  leader(): SimNode | null;
  after(delayMs: number, run: () => void): SimEvent;
  cancel(event: SimEvent): void;
}

/** There may be no leader at the moment, and a node may have no record yet. */
const againMs = 500;

export class GivenBmcs {
  readonly #cluster: Cluster;
  #areGiven = false;
  #next: SimEvent | null = null;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  get areGiven(): boolean {
    return this.#areGiven;
  }

  give(areGiven: boolean): void {
    this.#areGiven = areGiven;
    if (this.#next !== null) this.#cluster.cancel(this.#next);
    this.#next = this.#cluster.after(0, () => this.#advance());
  }

  #advance(): void {
    const { nodes, state } = this.#cluster;
    const isDone = nodes.every(({ nodeId }) => hasDevice(state, nodeId) === this.#areGiven);
    this.#next = isDone ? null : this.#cluster.after(againMs, () => this.#advance());
    const commands = this.#areGiven ? additions(state, nodes) : removals(state);
    if (commands.length > 0) this.#cluster.leader()?.agent?.decide(commands);
  }
}

function hasDevice({ fenceDevices = {}, nodes }: ClusterState, nodeId: number): boolean {
  return Object.hasOwn(fenceDevices, `${nodes[nodeId]?.name}/1`);
}

/** The address of a BMC is the first name of its host, which may have been renamed since. */
function additions(state: ClusterState, hosts: readonly SimNode[]): Command[] {
  const without = Object.values(state.nodes).filter(({ nodeId }) => !hasDevice(state, nodeId));
  return without.flatMap(({ nodeId, name, bootId }): Command[] => {
    const [id, ip] = [`${name}/1`, hosts.find((host) => host.nodeId === nodeId)?.name ?? name];
    const device = { id, nodeId, level: 1, agent: 'fence_ipmilan', parameters: { ip } };
    return [
      { type: 'fence-device-set', device, mode: 'add' },
      { type: 'fence-device-judged', ids: [id], machine: machineOf(bootId), problem: '' },
    ];
  });
}

/** A device stays while it may still have to power its node on. */
function removals({ nodes, fenceDevices = {} }: ClusterState): Command[] {
  const free = Object.values(fenceDevices).filter(({ nodeId }) => nodes[nodeId]?.power === undefined);
  return free.map(({ id }) => ({ type: 'fence-device-remove', id }));
}
