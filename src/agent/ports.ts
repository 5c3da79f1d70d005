/** All that an agent needs from outside. holdfastd supplies the real adapters, and the simulator its own. */

import type { ConfSummary, ProxmoxReport, SharedStorage } from '../core/protocol/messages.js';
import type { IncidentBook } from '../incidents/book.js';
import type { Clock } from '../ports/clock.js';
import type { Cluster } from '../ports/cluster.js';
import type { CorosyncService } from '../ports/corosync-service.js';
import type { Drbd } from '../ports/drbd.js';
import type { FenceDevices } from '../ports/fence-devices.js';
import type { GuestNetworks } from '../ports/guest-networks.js';
import type { HeartbeatDisk } from '../ports/heartbeat-disk.js';
import type { KeptList } from '../ports/kept-list.js';
import type { LoadMeter } from '../ports/load-meter.js';
import type { Pulses } from '../ports/pulses.js';
import type { ResourceDriver } from '../ports/resource-driver.js';
import type { RebootHost } from '../ports/rolling-reboot.js';
import type { StartGuard } from '../ports/start-guard.js';
import type { StorageWatch } from '../ports/storage-watch.js';
import type { Store } from '../ports/store.js';
import type { SuccessorNote } from '../ports/successor-note.js';
import type { Watchdog } from '../ports/watchdog.js';
import type { MessageCodec } from '../wire/codec.js';
import type { ArchivePorts } from './archive-reports.js';
import type { DoubleRunBook } from './double-runs.js';
import type { AgentLog } from './event-log.js';
import type { FailedStart } from './failed-starts.js';
import type { Forwarding } from './forwarding.js';
import type { HostChecks } from './host-checks.js';
import type { Inquiries } from './inquiries.js';
import type { InterruptionBook } from './interruptions.js';
import type { ReportPorts } from './node-report.js';

export interface AgentPorts extends ArchivePorts {
  readonly clock: Clock;
  readonly cluster: Cluster;
  readonly pulses: Pulses;
  /** Null if this node cannot have one. */
  readonly pulseDisk: HeartbeatDisk | null;
  readonly corosync: CorosyncService;
  readonly store: Store;
  /** Null if this node has no watchdog, in which case it runs no resources. */
  readonly watchdog: Watchdog | null;
  readonly fenceDevices: FenceDevices;
  readonly drivers: ReadonlyMap<string, ResourceDriver>;
  /** Null if loads are not measured, in which case placement only counts resources. */
  readonly loads: LoadMeter | null;
  /** Records the incidents. If absent, none are recorded. */
  readonly incidents?: Pick<IncidentBook, 'follow' | 'news' | 'hear' | 'clear'> & DoubleRunBook & InterruptionBook;
  /** If absent, the failed starts are kept only in memory. */
  readonly failedStarts?: KeptList<FailedStart>;
  /** If absent, DRBD is not promoted. */
  readonly drbd?: Drbd;
  /** If absent, VM storage is not monitored. */
  readonly storageWatch?: StorageWatch;
  /** If absent, VM networks are not monitored. */
  readonly guestNetworks?: GuestNetworks;
  /** Returns the last result without blocking. If absent, shared storage is not detected. */
  readonly sharedStorage?: () => readonly SharedStorage[];
  /** Absent unless this is a Proxmox VE host. It returns the same object until the report changes. */
  readonly proxmox?: () => ProxmoxReport | null;
  /** If absent, `holdfast doctor` cannot check this host from other nodes. */
  readonly hostChecks?: Pick<HostChecks, 'advance'>;
  readonly inquiries?: Pick<Inquiries, 'advance' | 'onNews'>;
  readonly forwarding?: Pick<Forwarding, 'advance'>;
  readonly corosyncConf?: () => ConfSummary | null;
  /** If absent, this node does not use the option `migration-network`. */
  readonly addressIn?: NonNullable<ReportPorts['addressIn']>;
  /** If absent, this node neither sets up nor tests its connections for live migration. */
  readonly migrationLinks?: NonNullable<ReportPorts['migrationLinks']>;
  /** If absent, nothing prevents other programs from starting a resource here. */
  readonly startGuard?: StartGuard;
  /** If absent, an agent knows nothing of its predecessor. */
  readonly successorNote?: SuccessorNote;
  readonly log: AgentLog;
  /** Durably records why this node may be reset soon. */
  readonly lastWords: () => Promise<void>;
  /** Has the operating system power off this node. If absent, the node stays on after a shutdown of the cluster. */
  readonly powerOff?: () => Promise<void>;
  /** If absent, this node does nothing in a rolling reboot, which then pauses. */
  readonly rebootHost?: RebootHost;
  /** Stops this agent, hands over the watchdog and has the next one started. */
  readonly restart: (reason: string, isBug: boolean) => void;
  /** Encodes messages; as bytes if absent. The simulator saves time with another codec. */
  readonly codec?: MessageCodec;
}
