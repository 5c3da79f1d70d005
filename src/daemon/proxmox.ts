/** Gives the back end for Proxmox VE its ports, if this is a Proxmox VE host. */

import type { Logger } from 'pino';
import type { Agent } from '../agent/agent.js';
import { ClusterChanges } from '../control/changes/cluster-changes.js';
import { noHosts } from '../control/changes/planned-change.js';
import type { NodeOptions } from '../core/node/local-node.js';
import type { ClusterState } from '../core/state/cluster-state.js';
import type { Config } from '../host/config.js';
import { runChild } from '../host/os/process.js';
import { isService } from '../host/os/systemd-notify.js';
import { packageFile } from '../host/package-files.js';
import type { Clock } from '../ports/clock.js';
import type { FenceDevices } from '../ports/fence-devices.js';
import type { ResourceDriver } from '../ports/resource-driver.js';
import { type AgentLink, ProxmoxBackend } from '../proxmox/backend.js';
import { HostGuestProcesses } from '../proxmox/drivers/processes.js';
import { FileClient, fileServerCommand } from '../proxmox/files/file-client.js';
import { isProxmoxHost, MarkerFile, runsStandalone } from '../proxmox/host.js';
import { SystemdDaemons } from '../proxmox/switchover/daemons.js';
import { readVersion, watchdogObstacle } from '../proxmox/switchover/readiness.js';
import type { HostServices } from './drivers.js';
import type { WorkerPool } from './worker/pool.js';

export interface ProxmoxSources {
  readonly config: Config;
  /** The stored state of the cluster. */
  readonly state: () => ClusterState;
  readonly host: HostServices;
  readonly isWatchdogIdle: () => boolean;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Returns null if the agent does not use the back end. */
export async function createProxmox(sources: ProxmoxSources): Promise<ProxmoxBackend | null> {
  const { config, state, host, isWatchdogIdle, clock, log } = sources;
  if (!isProxmoxHost()) return null;
  const marker = await MarkerFile.open(config.stateDir);
  if (runsStandalone(state(), marker.value)) {
    log.warn({}, "this Proxmox VE host already runs resources of Holdfast: remove them to use 'holdfast proxmox'");
    return null;
  }
  const client = new FileClient(fileServerCommand(isService()));
  return new ProxmoxBackend({
    access: (request) => client.request(request),
    helper: {
      program: packageFile('src/package/proxmox-helper'),
      directory: host.operationsDirectory,
      run: host.run,
      settle: async (name) => host.services?.settle(name),
    },
    processes: new HostGuestProcesses(host.run),
    daemons: new SystemdDaemons(runChild),
    marker,
    clock,
    pulsePort: config.pulsePort,
    isWatchdogIdle,
    readVersion: () => readVersion(runChild),
    watchdogObstacle: () => watchdogObstacle(config),
    log: (level, text) => log[level]({ kind: 'proxmox' }, text),
  });
}

interface Running extends Pick<AgentLink, 'incidents' | 'restart'> {
  readonly agent: Agent;
  readonly workers: WorkerPool;
  readonly drivers: ReadonlyMap<string, ResourceDriver>;
}

export function startProxmox(proxmox: ProxmoxBackend, { agent, drivers, workers, ...rest }: Running): void {
  // Unlike a user, the bridge may change what Proxmox VE's files decide.
  const changes = new ClusterChanges(agent, drivers, {
    workers: workers.workersFor({ agent, drivers, hosts: noHosts }),
  });
  proxmox.start({
    ...rest,
    node: agent.node,
    request: (command, user) => agent.request(command, user),
    mutate: (mutation, user) => changes.mutate(mutation, user),
  });
}

/** An agent that had left the ring in an earlier boot would stop corosync again. */
export function asObserver(options: NodeOptions): NodeOptions {
  return { ...options, isObserving: true, aside: options.aside?.bootId === options.bootId ? options.aside : null };
}

/** An observing agent powers no node off, whatever is left in its log. */
export function withoutPowerOff(devices: FenceDevices): FenceDevices {
  return {
    examine: (device) => devices.examine(device),
    run: async (device, action, limitMs) =>
      action === 'off' ? { problem: 'is not used while Holdfast only observes' } : devices.run(device, action, limitMs),
  };
}
