/** What the agent lends a worker for a request, and how the worker makes the ports of control/work.ts from that. */

import { deserialize, serialize } from 'node:v8';
import type { InspectedAgent } from '../../control/controlled-agent.js';
import type { WorkPorts } from '../../control/work.js';
import { whyTooNew } from '../../core/log/compatibility.js';
import { managerInput } from '../../core/node/manager-turn.js';
import type { Mirror, MirrorSource, MirrorUpdate } from './mirror.js';

export type LentPorts = ReturnType<typeof lentPorts>;

/** Large values are passed as bytes, so that nothing searches them for functions. */
export function lentPorts({ agent, drivers, status, ...others }: WorkPorts, source: MirrorSource) {
  const { checks, drbd, fenceDevices } = agent;
  const update = (): Buffer => serialize(source.update(agent.node, agent.managerInput()?.nowMs ?? 0));
  return {
    ...others,
    drivers,
    agent: { checks, drbd, fenceDevices },
    firstUpdate: update(),
    update,
    lrm: (): Buffer => serialize({ ...agent.node.cluster?.lrm, state: null }),
    status: status && ((): Buffer => serialize(status())),
  };
}

export function workPortsOf(lent: LentPorts, mirror: Mirror): WorkPorts {
  const { drivers, hosts, veto, status } = lent;
  const take = (bytes: Buffer) => {
    const update: MirrorUpdate = deserialize(bytes);
    return { node: mirror.apply(update, () => deserialize(lent.lrm())), nowMs: update.nowMs };
  };
  let seen = take(lent.firstUpdate);
  const agent: InspectedAgent = {
    ...lent.agent,
    get node() {
      return seen.node;
    },
    managerInput: () => seen.node.cluster && managerInput(seen.node, seen.node.cluster, seen.nowMs),
    whyTooNew: (command) => seen.node.cluster && whyTooNew(seen.node.cluster.replica, seen.node.cluster.peers, command),
    refresh: () => {
      seen = take(lent.update());
    },
  };
  return { agent, drivers, hosts, veto, status: status && (() => deserialize(status())) };
}
