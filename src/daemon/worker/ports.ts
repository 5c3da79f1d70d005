/** What the agent lends a worker for a request, and how the worker makes the ports of control/work.ts from that. */

import { deserialize, serialize } from 'node:v8';
import type { InspectedAgent } from '../../control/controlled-agent.js';
import type { WorkPorts } from '../../control/work.js';
import { whyTooNew } from '../../core/log/compatibility.js';
import { typeOf } from '../../core/names.js';
import type { LocalNode } from '../../core/node/local-node.js';
import { managerInput } from '../../core/node/manager-turn.js';
import type { ResourceDefinition, ResourceDriver, Workloads } from '../../ports/resource-driver.js';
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
    workloadsOf: (resources: readonly ResourceDefinition[]): (string | undefined)[] =>
      resources.map((resource) => {
        try {
          return drivers.get(typeOf(resource.sid))?.workloads?.of(resource);
        } catch {
          // The worker asks for this one again, and then gets the error.
          return undefined;
        }
      }),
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
  const withWorkloads = [...drivers].map(([type, driver]) => {
    let workloads: Workloads | undefined;
    const get = (_: object, key: string | symbol): unknown => {
      if (key !== 'workloads') return Reflect.get(driver, key);
      workloads ??= driver.workloads && inBulk(driver.workloads, lent, seen.node);
      return workloads;
    };
    return [type, new Proxy<ResourceDriver>(driver, { get })] as const;
  });
  return { agent, drivers: new Map(withWorkloads), hosts, veto, status: status && (() => deserialize(status())) };
}

const knownWorkloads = new WeakMap<ResourceDefinition, string | undefined>();
const workloadsPerCall = 200;

/** An addition is compared with the workloads of all resources. A call for each would take longer than all the rest. */
function inBulk(workloads: Workloads, lent: LentPorts, { log }: LocalNode): Workloads {
  const fetchAll = (type: string): void => {
    const all = Object.values(log.committed.services);
    const unknown = all.filter((each) => typeOf(each.sid) === type && !knownWorkloads.has(each));
    for (let at = 0; at < unknown.length; at += workloadsPerCall) {
      const slice = unknown.slice(at, at + workloadsPerCall);
      const found = lent.workloadsOf(slice);
      for (const [offset, each] of slice.entries()) knownWorkloads.set(each, found[offset]);
    }
  };
  return {
    overlapsOf: (resource) => workloads.overlapsOf(resource),
    of: (resource) => {
      if (!knownWorkloads.has(resource) && log.committed.services[resource.sid] === resource)
        fetchAll(typeOf(resource.sid));
      const workload = knownWorkloads.get(resource) ?? workloads.of(resource);
      knownWorkloads.set(resource, workload);
      return workload;
    },
  };
}
