import type { Invariants } from '../invariants/invariants.js';
import type { SimDrbd } from './drbd.js';
import type { SimBmcs } from './fence-devices/bmcs.js';
import type { SimHealth } from './health.js';
import type { SimHeartbeatDisk } from './heartbeat-disk.js';
import type { ServiceLoads } from './load-meter.js';
import type { SimCodec } from './network/cluster.js';
import type { CorosyncTimes } from './network/corosync.js';
import type { SimNetwork } from './network/network.js';
import type { BegunOperation, LogLine, RebootEvent, Reset, TruthChange, WorldOptions } from './options.js';
import type { SimResources } from './resources.js';
import type { Random, Range, Timeline } from './time.js';

/** The parts of a world that its nodes share. */
export interface Surroundings<Node> {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly network: SimNetwork;
  readonly resources: SimResources;
  readonly loads: ServiceLoads;
  readonly codec: SimCodec;
  readonly invariants: Invariants;
  readonly resourceTypes: readonly string[];
  readonly bootMs: Range;
  readonly offAfterResetMs: Range | null;
  readonly restartAgentMs: Range | null;
  readonly saveMs: Range;
  readonly times: CorosyncTimes;
  /** Returns null if the nodes share none. */
  readonly pulseDisk: () => SimHeartbeatDisk | null;
  readonly bmcs: SimBmcs;
  readonly supplies: SimHealth;
  readonly drbd: SimDrbd | null;
  readonly monitorsHealth: boolean;
  readonly portsOf: WorldOptions['portsOf'];
  /** The nodes whose agents are running. */
  readonly beaconSenders: () => readonly number[];
  readonly nodeByName: (name: string) => Node | undefined;
  readonly nodeById: (nodeId: number) => Node | undefined;
  /** Called when an agent has entered another view, started or exited. */
  readonly onView: () => void;
  /** Lets the continuations of promises run before the next event. */
  readonly settle: () => void;
  readonly onTruth: (change: TruthChange) => void;
  readonly onOperation: (begun: BegunOperation) => void;
  readonly onReset: (reset: Reset) => void;
  readonly onRollingReboot: (event: RebootEvent) => void;
  readonly onLog: (line: LogLine) => void;
  readonly nextPid: () => number;
}
