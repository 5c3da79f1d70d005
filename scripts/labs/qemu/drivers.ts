/** The watchdogs that are tested, the cases that each goes through, and the reset that each case must lead to. */

import { type Budget, deriveBudget } from '../../../src/core/fencing/budget.js';

export interface Driver {
  readonly name: string;
  /** QEMU's machine type, and further arguments. */
  readonly machine: string;
  readonly devices: readonly string[];
  readonly modules: readonly string[];
  /** The kernel functions that pet the watchdog, and the one that closes its device. */
  readonly pets: readonly string[];
  readonly close: string;
  /** Whether the kernel shows the watchdog's state in sysfs. */
  readonly sysfs: boolean;
  /** Whether QEMU sends a WATCHDOG event when it fires. */
  readonly announced: boolean;
  /** Whether the driver reports after the boot that the watchdog caused the reset. */
  readonly tells: boolean;
  /** The number of timeouts without a pet until the reset; null if it never resets. */
  readonly kappa: 1 | 2 | null;
  /** The time from the last pet to the reset, by the rules of the hardware. */
  readonly resetMs: (timeoutS: number) => number;
}

export const i6300esb: Driver = {
  name: 'i6300esb',
  machine: 'pc',
  devices: ['-device', 'i6300esb'],
  modules: ['i6300esb'],
  pets: ['esb_timer_keepalive', 'esb_timer_start', 'esb_timer_set_heartbeat'],
  close: 'watchdog_release',
  sysfs: true,
  announced: true,
  tells: true,
  kappa: 1,
  // Two stages, each of 512 ticks per second of the timeout. A tick is 2^15 cycles of a PCI clock of 30 ns.
  resetMs: (timeoutS) => (2 * timeoutS * 512 * 2 ** 15 * 30) / 1e6,
};

export const softdog: Driver = {
  name: 'softdog',
  machine: 'pc',
  devices: [],
  modules: ['softdog'],
  pets: ['softdog_ping'],
  close: 'watchdog_release',
  sysfs: true,
  announced: false,
  tells: false,
  kappa: 1,
  resetMs: (timeoutS) => timeoutS * 1_000,
};

export const itco: Driver = {
  name: 'itco',
  machine: 'q35',
  devices: ['-global', 'ICH9-LPC.noreboot=false'],
  modules: ['i2c-i801', 'lpc_ich', 'iTCO_wdt'],
  pets: ['iTCO_wdt_ping', 'iTCO_wdt_start'],
  close: 'watchdog_release',
  sysfs: true,
  announced: true,
  tells: false,
  kappa: 2,
  // The hardware counts whole ticks of 0.6 s, and the second expiry resets.
  resetMs: (timeoutS) => 2 * Math.floor((timeoutS * 10) / 6) * 600,
};

export const drivers: readonly Driver[] = [
  i6300esb,
  softdog,
  itco,
  {
    name: 'ib700',
    machine: 'pc',
    devices: ['-device', 'ib700'],
    modules: ['ib700wdt'],
    pets: ['ibwdt_ping'],
    close: 'ibwdt_close',
    sysfs: false,
    announced: true,
    tells: false,
    kappa: 1,
    // The register holds even seconds only, and the driver rounds up.
    resetMs: (timeoutS) => Math.ceil(timeoutS / 2) * 2_000,
  },
  {
    name: 'ipmi',
    machine: 'pc',
    devices: ['-device', 'ipmi-bmc-sim,id=bmc0', '-device', 'isa-ipmi-kcs,bmc=bmc0'],
    modules: ['ipmi_si', 'ipmi_watchdog'],
    pets: ['__ipmi_heartbeat', '__ipmi_set_timeout'],
    close: 'ipmi_close',
    sysfs: false,
    announced: false,
    tells: false,
    kappa: 1,
    resetMs: (timeoutS) => timeoutS * 1_000,
  },
];

/** As QEMU and many boards are set up by default, iTCO counts and reports that it fires, but never resets. */
export const neverResets: Driver = {
  ...itco,
  name: 'itco-noreboot',
  devices: ['-global', 'ICH9-LPC.noreboot=true'],
  kappa: null,
};

export type Times = Pick<Budget, 'timeoutS' | 'effectiveMs' | 'petIntervalMs' | 'leaseMs'>;

/** Corosync's totem.token in the guests. */
export const tokenMs = 3_000;

/** The times that the agents derive from the bound. */
export function timesFor(fenceBoundMs: number, { kappa }: Driver): Times {
  const corosync = { tokenMs, consensusMs: 1.2 * tokenMs };
  return deriveBudget({ fenceBoundMs, kappa: kappa ?? 1, minTimeoutS: 1, maxTimeoutS: 0, ...corosync });
}

// --- cases

/** The times between which something has to happen, in milliseconds. */
export interface Range {
  readonly fromMs: number;
  readonly toMs: number;
}

/** An act takes effect within this time, even in an emulated processor on a busy host. */
const actMs = 1_500;
/** The age that the newest grant can have: a heartbeat every second, its way, and one that was just missed. */
const grantAgeMs = 2_500;

/**
 * Blocks the agent's JavaScript, so that nothing extends the lease. A single node loses its lease in no other way,
 * because no other could take over. The part `cluster` has nodes that lose their quorum.
 */
const blockJavaScript = 'kill -USR2 $agent';

/** A shell command that waits for the condition, and fails after a minute. */
function untilTrue(condition: string): string {
  return `for i in $(seq 300); do ${condition} && break; sleep 0.2; done; ${condition}`;
}

const untilLeaseEnds = ({ leaseMs, petIntervalMs }: Times) => {
  return { fromMs: leaseMs - grantAgeMs - petIntervalMs, toMs: leaseMs };
};
const atOnce = () => ({ fromMs: 0, toMs: actMs });
const before = ({ petIntervalMs }: Times) => ({ fromMs: -petIntervalMs - actMs, toMs: actMs });

/** In all cases but own-reset the agent cannot reset the guest itself, so the watchdog has to do it. */
export interface Case {
  readonly name: string;
  /** Shell commands in the guest, where $agent is the agent's pid. */
  readonly prepare?: string;
  readonly act: string;
  /**
   * The time of the last pet, counted from the act; null if there must be no reset. Pets are seen in the kernel's
   * trace, so those that the closing of the device causes are seen too.
   */
  readonly lastPet: ((times: Times) => Range) | null;
  /** Whether the device must be closed between the act and the reset; undefined if it does not matter. */
  readonly closes?: boolean;
  readonly ownReset?: boolean;
  /** The state that must be true afterwards, in a case without a reset. */
  readonly afterwards?: 'pets-go-on' | 'disarmed';
  /** Runs in a guest with its own time, see `qemuArguments`. */
  readonly ownTime?: boolean;
}

export const cases: readonly Case[] = [
  // The kernel closes the device of the dead agent, which is a pet.
  {
    name: 'agent-killed',
    prepare: 'touch /run/lab/agent.hold',
    act: 'kill -KILL $agent',
    lastPet: atOnce,
    closes: true,
  },
  // SIGSTOP also stops the keeper.
  { name: 'agent-stopped', act: 'kill -STOP $agent', lastPet: before },
  // The keeper's thread keeps running until the lease has run out, and then stops petting.
  { name: 'javascript-blocked', act: blockJavaScript, lastPet: untilLeaseEnds },
  {
    name: 'keeper-stalled',
    act: `stall-thread $agent hf-keeper >/run/lab/stall.log 2>&1 & ${untilTrue('grep -q stalled /run/lab/stall.log')}`,
    lastPet: before,
  },
  // On a busy host an emulated agent takes longer to restart than a watchdog allows.
  { name: 'agent-restarted', act: 'kill -KILL $agent', lastPet: null, afterwards: 'pets-go-on', ownTime: true },
  // Another process has the device open too, so the death of the agent does not close it.
  {
    name: 'duplicate-held',
    prepare: `touch /run/lab/agent.hold; hold-device $agent >/run/lab/hold.log 2>&1 & ${untilTrue('grep -q held /run/lab/hold.log')}`,
    act: 'kill -KILL $agent',
    lastPet: before,
    closes: false,
  },
  { name: 'own-reset', act: blockJavaScript, lastPet: untilLeaseEnds, ownReset: true },
  // Once nothing runs on the node any more, its agent releases the watchdog when it ends.
  {
    name: 'clean-stop',
    prepare: `holdfast disable ocf:witness; touch /run/lab/agent.hold; ${untilTrue('holdfast status --json | grep -q \'"lrm": "idle"\'')}`,
    act: `kill -TERM $agent; ${untilTrue('! kill -0 $agent 2>/dev/null')}`,
    lastPet: null,
    afterwards: 'disarmed',
  },
];

/** A reset that must come within this range, counted from the last pet or from the act. */
export interface Prediction extends Range {
  readonly after: 'pet' | 'act';
  /** Whether QEMU must report that the watchdog has fired. */
  readonly announced: boolean;
  readonly lastPet: Range;
  readonly closes: boolean | undefined;
}

/** Returns the reset that a case must lead to, or null if there must be none. */
export function predict(driver: Driver, { lastPet, ownReset, closes }: Case, times: Times): Prediction | null {
  if (lastPet === null) return null;
  const range = lastPet(times);
  if (ownReset) {
    const { leaseMs } = times;
    return { after: 'act', fromMs: leaseMs - grantAgeMs, toMs: leaseMs, announced: false, lastPet: range, closes };
  }
  const resetMs = driver.resetMs(times.timeoutS);
  return { after: 'pet', fromMs: resetMs, toMs: resetMs, announced: driver.announced, lastPet: range, closes };
}
