/** Creates the resource drivers of this node. */

import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Logger } from 'pino';
import { withDrbdData } from '../agent/drbd/data.js';
import type { LocalNode } from '../core/node/local-node.js';
import { defaultsOf } from '../core/state/defaults.js';
import type { Config } from '../host/config.js';
import { configuredNodes } from '../host/corosync/conf-watch.js';
import { HostDrbd } from '../host/drbd/drbd.js';
import { ComposeDriver } from '../host/drivers/containers/compose-driver.js';
import { containerHost } from '../host/drivers/containers/container-host.js';
import { Docker } from '../host/drivers/containers/docker.js';
import { UnitContainerObserver } from '../host/drivers/containers/unit-container-observer.js';
import { UnitContainers } from '../host/drivers/containers/unit-containers.js';
import { Bus } from '../host/drivers/dbus/bus.js';
import { DrbdDriver } from '../host/drivers/drbd-driver.js';
import { HostInspector } from '../host/drivers/footprints/host-inspector.js';
import { withReplicatedMounts } from '../host/drivers/footprints/replicated-mounts.js';
import { withProbes } from '../host/drivers/health-probes.js';
import { Libvirt } from '../host/drivers/libvirt/libvirt.js';
import { UnchangedVms } from '../host/drivers/libvirt/unchanged-vms.js';
import { VmDriver } from '../host/drivers/libvirt/vm-driver.js';
import { OcfDriver } from '../host/drivers/ocf/driver.js';
import { ContainerDriver } from '../host/drivers/systemd/container-driver.js';
import { MonitorServices } from '../host/drivers/systemd/monitor-services.js';
import { Systemd } from '../host/drivers/systemd/systemd.js';
import { TransientServices } from '../host/drivers/systemd/transient-services.js';
import { UnitDriver, unitsOf } from '../host/drivers/systemd/unit-driver.js';
import { UnitObserver } from '../host/drivers/systemd/unit-observer.js';
import { type CommandRunner, runChild } from '../host/os/process.js';
import { isService } from '../host/os/systemd-notify.js';
import type { HostStartGuard } from '../host/start-guard.js';
import { Storage } from '../host/storage/storage.js';
import type { ResourceDriver } from '../ports/resource-driver.js';
import type { Migration } from './migration.js';

export interface HostServices {
  readonly bus: Bus;
  readonly systemd: Systemd;
  /** For the files of operations, which outlive the agent. */
  readonly operationsDirectory: string;
  /** Null unless this agent runs under systemd, and so in a sandbox. */
  readonly services: TransientServices | null;
  /** Runs programs outside the sandbox. */
  readonly run: CommandRunner;
  readonly drbd: HostDrbd;
}

/** The connection to D-Bus is made when a resource or a command needs it. */
export function connectHost({ socket }: Config): HostServices {
  const bus = new Bus();
  const systemd = new Systemd(bus);
  const operationsDirectory = join(dirname(socket), 'operations');
  const services = isService() ? new TransientServices(systemd, operationsDirectory) : null;
  const run: CommandRunner = services === null ? runChild : (name, request) => services.run(name, request, true);
  return { bus, systemd, operationsDirectory, services, run, drbd: new HostDrbd(run) };
}

/**
 * Returns the drivers by resource type.
 * @param proxmox its drivers replace those for libvirt and systemd-nspawn
 */
export function createDrivers(
  { ocfRoot, stateDir }: Config,
  node: () => LocalNode,
  { bus, systemd, operationsDirectory, services, run, drbd }: HostServices,
  { guard, migration }: { readonly guard: HostStartGuard; readonly migration: Migration },
  proxmox: { readonly drivers: readonly ResourceDriver[] } | null,
  log: Logger,
): ReadonlyMap<string, ResourceDriver> {
  const committed = () => node().log.committed;
  const warn = (text: string) => log.warn({}, text);
  const storage = new Storage(run);
  const monitors = services && new MonitorServices(services, operationsDirectory);
  const inspector = new HostInspector(monitors === null ? run : (name, request) => monitors.run(name, request, true));
  const engines = containerHost(new Docker(systemd), storage, inspector, run);
  const containers = new UnitContainers(systemd, engines.docker, engines.engines);
  const observer = new UnitObserver({
    systemd,
    storage,
    inspector,
    containers: new UnitContainerObserver(systemd, engines, containers),
    isResource: (unit) => Object.values(committed().services).some((each) => unitsOf(each).includes(unit)),
  });
  const units = {
    storage,
    run,
    notesDirectory: operationsDirectory,
    resources: () => Object.values(committed().services),
  };
  const unchangedVms = new UnchangedVms(bus);
  const guestDrivers = proxmox?.drivers ?? [
    new ContainerDriver(systemd, bus, units),
    new VmDriver(new Libvirt(unchangedVms, { hasMigrated: (uuid) => guard.hasMigrated(uuid) }), {
      migrateUri: migration.uri,
      migrationFacts: migration.facts,
      unchangedVms,
      run,
      notesDirectory: operationsDirectory,
      stateDirectory: join(stateDir, 'definitions'),
      digestsFile: join(stateDir, 'digests.json'),
      warn,
      findControlGroup: (pid) => systemd.controlGroupOf(pid),
      onPrepared: (sid) => guard.allowPrepared(sid),
    }),
  ];
  const drivers = [
    new OcfDriver({
      ocfRoot,
      systemd,
      storage,
      ...(monitors && { operations: monitors }),
      observation: { inspector, slice: services && '/sys/fs/cgroup/system.slice' },
      clusterNodes: configuredNodes,
      onLeftover: warn,
    }),
    new UnitDriver(systemd, { ...units, containers, observer, guard: guard.units }),
    new ComposeDriver({
      ...engines,
      notesDirectory: operationsDirectory,
      permitOf: (sid) => guard.units.permitOf(sid),
    }),
    new DrbdDriver(drbd, () => sleep(1_000)),
    ...guestDrivers,
  ].map(
    (driver): ResourceDriver =>
      proxmox === null ? driver : Object.assign(driver, { defaults: defaultsOf(driver.type, true) }),
  );
  const ofDrbd = { drbd, isConfigured: (sid: string) => committed().services[sid] !== undefined };
  const complete = (driver: ResourceDriver) =>
    withProbes(withDrbdData(withReplicatedMounts(driver, units.resources), ofDrbd), run, undefined, warn);
  return new Map(drivers.map((each) => [each.type, complete(each)]));
}
