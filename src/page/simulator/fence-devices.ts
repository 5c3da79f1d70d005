/** Tracks what fence devices do to the nodes of a simulated cluster. */

import { powerFencingLimitMs } from '../../core/manager/fence-devices.js';
import type { ManagerInput } from '../../core/manager/input.js';
import type { Command } from '../../core/state/cluster-state.js';
import type { SimNode } from '../../sim/world/node.js';
import type { World } from '../../sim/world/world.js';
import type { Mark, Phase, PowerPhase } from '../history.js';
import { shot } from '../text/fence-devices.js';
import { label } from '../text/labels.js';

export class PowerFencing {
  marks: readonly Mark[] = [];
  /** The nodes that were off at the last poll, each with whether its device will power it on. */
  readonly #off = new Map<number, boolean>();
  /** The last boot of each node that a device has ended, and the last one that was declared fenced because of that. */
  readonly #ended = new Map<number, string>();
  readonly #fenced = new Map<number, string>();
  readonly #nowMs: () => number;

  /** @param nowMs the page's clock */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  onPowerOffSent({ nodeId, bootId }: SimNode): void {
    this.#ended.set(nodeId, bootId);
    this.#mark(nodeId, label('poweringOff'));
  }

  onCommitted(command: Command, world: World): void {
    if (command.type === 'node-fenced' && (command.proof === 'device' || command.proof === 'found-off'))
      this.#fenced.set(command.nodeId, command.bootId);
    const isOff = command.type === 'node-power' && command.phase === 'off';
    if (isOff && world.bmcs.isSilent(world.node(command.nodeId).name))
      this.#mark(command.nodeId, label('deviceSilent'));
  }

  look({ nodeId, name, up }: SimNode, world: World): void {
    if (up && this.#off.get(nodeId)) this.#mark(nodeId, label('poweringOn'));
    if (up) this.#off.delete(nodeId);
    else this.#off.set(nodeId, world.state.nodes[nodeId]?.power !== undefined && !world.bmcs.isSilent(name));
  }

  /** Returns the event that a phase begins with; null: it has nothing to do with fence devices. */
  causeOf(phase: Phase, node: SimNode, world: World): string | null {
    // A mark already shows that it is powered off.
    if (phase === 'lost' && this.#ended.get(node.nodeId) === node.bootId) return '';
    if (phase !== 'proved' || !this.hasFenced(node, world)) return null;
    return this.#ended.get(node.nodeId) === this.#fenced.get(node.nodeId) ? shot : label('provedOff');
  }

  /** True if the node was declared fenced because of its device, and is not back yet. */
  hasFenced({ nodeId }: SimNode, { state }: World): boolean {
    const bootId = this.#fenced.get(nodeId);
    return bootId !== undefined && state.nodes[nodeId]?.bootId === bootId;
  }

  #mark(nodeId: number, text: string): void {
    this.marks = [...this.marks, { nodeId, atMs: this.#nowMs(), text }];
  }
}

/** True if other nodes can hear the node over any path. */
export function isHeard({ nodeId, up, agent, agentIsStuck }: SimNode, world: World): boolean {
  const disk = world.pulseDisk?.behaviourOn(nodeId);
  const hasDisk = disk !== undefined && !disk.fails && !disk.hangs;
  return up && agent !== null && !agentIsStuck && (world.hasNetwork(nodeId) || hasDisk);
}

/** @param input what the leader knows; null if there is no leader yet */
export function powerPhaseOf(node: SimNode, phase: Phase, input: ManagerInput | null, world: World): PowerPhase | null {
  const { state, nodes, hasBmcs, bmcs } = world;
  const record = state.nodes[node.nodeId];
  if (!hasBmcs || record === undefined) return null;
  const isSilent = bmcs.isSilent(node.name);
  if (record.power !== undefined) return isSilent ? 'fails' : record.power.phase === 'off' ? 'off' : 'on';
  if (isSilent || phase === 'idle' || phase === 'proved' || isHeard(node, world)) return null;
  // Only a majority may power off other nodes.
  const heard = nodes.filter((each) => isHeard(each, world));
  return 2 * heard.length > nodes.length && (input === null || powerFencingLimitMs(record, input) !== null)
    ? 'soon'
    : null;
}
