/** Access to the watchdog, and to the keeper: the native thread that pets it. */

export interface WatchdogInfo {
  /** Path of the device (`/dev/watchdog0`), or of the emulator's socket. */
  readonly device: string;
  readonly kind: 'kernel' | 'emulated';
  /** The name that the driver gives itself. */
  readonly identity: string;
  /** It is counting down now, whoever armed it. */
  readonly active: boolean;
  /** The current timeout, in whole seconds, as the driver reports it. */
  readonly timeoutS: number;
  readonly minTimeoutS: number;
  /** 0 if the driver states no limit. */
  readonly maxTimeoutS: number;
  readonly nowayout: boolean;
  /** The result of WDIOC_GETBOOTSTATUS. Bit 0x20 (WDIOF_CARDRESET) means that this device caused the last reset. */
  readonly bootStatus: number;
  /** The measured reset time divided by the timeout: 1, or 2 for chips that have to expire twice, plus any delay. */
  readonly kappa: number;
  /** This device has been seen to reset this host. */
  readonly validated: boolean;
}

/**
 * - `idle`: the device is closed.
 * - `open`: the device is open and may be counting, but is not petted.
 * - `armed`: the device is petted while the lease is valid.
 * - `failed`: the last pet has failed. The watchdog is about to reset the node, unless it no longer works.
 * - `gone`: the node has outlived its watchdog, so nothing resets it if it hangs. The keeper still resets it when the
 *   lease expires.
 * - `parked`: the device cannot be stopped, and is petted without a lease because nothing runs here.
 * - `expired`: the lease has expired, and the node is being reset.
 */
export type KeeperState = 'idle' | 'open' | 'armed' | 'failed' | 'gone' | 'parked' | 'expired';

/** The keeper's own figures. Instants are CLOCK_BOOTTIME in milliseconds, with fractions. */
export interface KeeperStats {
  readonly state: KeeperState;
  readonly leaseDeadlineMs: number;
  /** 0 before the first pet. */
  readonly lastPetMs: number;
  readonly pets: number;
  readonly failedPets: number;
  readonly wakeups: number;
  /** The longest delay from the scheduled time of a pet to its completion. */
  readonly worstLatenessMs: number;
  readonly realtime: boolean;
  readonly memoryLocked: boolean;
}

export interface ArmOptions {
  /** The timeout for the device, in whole seconds. */
  readonly timeoutS: number;
  readonly petIntervalMs: number;
  /** The keeper pets only before this instant of CLOCK_BOOTTIME. */
  readonly leaseDeadlineMs: number;
  /** The deadline may not be further ahead than this. */
  readonly leaseMs: number;
}

export interface Watchdog {
  /** Reads the state without opening the device, because that would arm it. Rejects with a HoldfastError. */
  inspect(): Promise<WatchdogInfo>;
  /**
   * Opens the device if necessary, sets its timeout, and starts petting it. The lease must not have expired yet. Also
   * re-arms a device that was `gone`.
   */
  arm(options: ArmOptions): Promise<void>;
  /** Extends the lease. An earlier deadline is ignored. A deadline after `now + leaseMs` is an error. */
  extend(leaseDeadlineMs: number, leaseMs: number): void;
  /**
   * Disarms the device with a magic close, even if an earlier agent armed it. If it cannot be stopped, it is parked.
   * Call this only when nothing runs here.
   */
  release(): Promise<void>;
  /**
   * Gives the device a longer timeout and stops petting it, because this agent exits and another one takes its place.
   * See `handOverS` in core/fencing/budget.ts.
   */
  handOver(timeoutS: number): Promise<void>;
  /** Gives an armed device another timeout. If that fails, it keeps the one that it has. */
  retime(timeoutS: number): Promise<void>;
  /** Resets the node at once, by the method that belongs to the device, and never pets again. */
  reset(reason: string): void;
  stats(): KeeperStats;
  /** Present if the protection can change, because another device may take over. */
  protection?(): Protection;
}

/** Unvalidated hardware that is armed beside softdog. Nothing relies on it. */
export interface SecondaryWatchdog {
  readonly device: string;
  readonly identity: string;
  readonly isArmed: boolean;
}

/** The protection of a node, as `holdfast status` prints it. */
export type Protection =
  /** Validated hardware is armed, or can be armed. */
  | 'protected'
  /** Only softdog is, a kernel timer. It does not reset the node if the kernel hangs. */
  | 'protected (not by hardware)'
  /** Self-fencing relies on softdog, and hardware is armed beside it. */
  | 'protected (hardware not validated)'
  /** The node is a witness, and runs nothing that a watchdog would have to stop. */
  | 'not needed (witness)'
  /** Proxmox VE's HA manager is in charge, and has the watchdog. */
  | 'not needed (observing)'
  /** The watchdog is emulated. It resets a lab process, not a host. */
  | 'UNPROTECTED (emulated)'
  /** The device has never been seen to reset this host, and softdog does not stand in for it. */
  | 'UNPROTECTED (unvalidated)'
  /** There is no usable watchdog, so this node starts nothing. */
  | 'UNPROTECTED (no watchdog)';
