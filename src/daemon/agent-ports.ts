import type { AgentPorts } from '../agent/ports.js';
import type { LocalNode } from '../core/node/local-node.js';
import { createCorosyncCluster } from '../host/corosync/cluster.js';
import { withDeviceConnection } from '../host/corosync/device-connection.js';
import { SealedCodec } from '../host/corosync/sealed-codec.js';
import { HostFenceDevices } from '../host/fence-devices/host-fence-devices.js';
import { HostGuestNetworks } from '../host/health/guest-networks.js';
import { HostStorageWatch } from '../host/health/storage-watch.js';
import { HostHeartbeatDisk } from '../host/heartbeat-disk/heartbeat-disk.js';
import { followSharedStorage } from '../host/heartbeat-disk/shared-storage.js';
import { HostLoadMeter } from '../host/load-meter.js';
import { powerOffHost } from '../host/os/power-off.js';
import { addressIn } from '../host/os/routes.js';
import { needsSealing } from '../status/encryption.js';
import type { Adapters, Basics } from './adapters.js';
import { runtimeDirectoryOf } from './config.js';
import { vmUuidIn } from './node-options.js';
import { withoutPowerOff } from './proxmox.js';
import { successorNoteIn } from './restart.js';

/** The ports that call back into the rest of the daemon. */
type Callbacks = Required<Pick<AgentPorts, 'hostChecks' | 'inquiries' | 'forwarding' | 'restart' | 'lastWords'>>;

/** @param node is called only once the agent exists */
export function agentPorts(
  basics: Basics,
  adapters: Adapters,
  node: () => LocalNode,
  callbacks: Callbacks,
): AgentPorts {
  const { config, native, log } = basics;
  const { clock, pulses, corosync, store, incidents, drivers, host, proxmox, startGuard } = adapters;
  const cluster = createCorosyncCluster({ native });
  const fenceDevices = new HostFenceDevices();
  const foundStorage = followSharedStorage();
  return {
    ...{ clock, pulses, corosync, store, incidents, drivers, startGuard, log },
    ...callbacks,
    cluster: vmUuidIn(config) === null ? cluster : withDeviceConnection(cluster, { log }),
    codec: new SealedCodec(() => needsSealing(node())),
    pulseDisk: new HostHeartbeatDisk({ path: config.heartbeatDisk, socket: config.heartbeatDiskSocket, clock }),
    archives: store.archives,
    noteArchive: (incident) => incidents.noteArchive(incident),
    watchdog: adapters.watchdog.keeper,
    failedStarts: adapters.failedStarts,
    drbd: host.drbd,
    fenceDevices: adapters.isObserving ? withoutPowerOff(fenceDevices) : fenceDevices,
    loads: new HostLoadMeter(drivers),
    storageWatch: new HostStorageWatch({ socket: '/run/holdfast-probe/socket', clock, run: host.run }),
    guestNetworks: new HostGuestNetworks({
      socket: config.beacons ? '/run/holdfast-beacon/socket' : null,
      onProblem: (problem) => {
        if (problem !== null) log.warn({}, problem);
      },
    }),
    sharedStorage: () => proxmox?.withStorage(foundStorage()) ?? foundStorage(),
    ...(proxmox === null ? { addressIn, migrationLinks: adapters.migration.links } : { proxmox: () => proxmox.report }),
    corosyncConf: () => adapters.corosyncConf().summary,
    powerOff: powerOffHost,
    rebootHost: adapters.rebootHost,
    successorNote: successorNoteIn(runtimeDirectoryOf(config)),
  };
}
