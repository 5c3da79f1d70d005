/**
 * Loads the native addon and declares what it exports. native/README.md describes its threads. The addon does not check
 * its arguments: its callers must.
 */

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import { getSystemErrorName } from 'node:util';
import { HoldfastError } from '../../core/errors.js';
import type { ClusterEvent, SendResult } from '../../ports/cluster.js';
import { packageFile } from '../package-files.js';

export type Native = WatchdogNative & CorosyncNative & SpawnNative;

const addonPath = packageFile('build/Release/holdfast.node');

/** Loads the addon. Node caches it, so repeated calls are cheap. @throws HF_ADDON */
export function loadNative(path: string = addonPath): Native {
  try {
    return createRequire(import.meta.url)(path) as Native;
  } catch (error) {
    throw new HoldfastError('HF_ADDON', `cannot load the native addon: ${remedy(error)}`, { cause: error });
  }
}

function remedy(error: unknown): string {
  const message = error instanceof Error ? (error.message.split('\n')[0] ?? '') : String(error);
  const library = /^(lib\S+?): cannot open shared object file/.exec(message)?.[1];
  if (library) return `${library} is not installed: install corosync's libraries (apt-get install corosync)`;
  if ((error as NodeJS.ErrnoException).code === 'MODULE_NOT_FOUND')
    return `it has not been built: run \`npm run addon\` ${placeAndNeeds()}`;
  return `${message}: rebuild it for this host and this version of Node (remove build/, then \`npm run addon\`)`;
}

/** The Debian package does not list the addon's build dependencies, because it ships the addon. */
function placeAndNeeds(): string {
  const manifest = packageFile('package.json');
  const { config } = JSON.parse(readFileSync(manifest, 'utf8')) as { config?: { addonNeeds: string } };
  const needs = config ? `, after \`apt-get install ${config.addonNeeds}\`` : '';
  return `in ${dirname(manifest)}${needs}`;
}

/** Returns the name of an errno that the addon has returned. */
export function errnoName(errno: number): string {
  return errno === 0 ? 'OK' : getSystemErrorName(-errno);
}

/** The part of the addon for watchdogs and the system. A number that is returned in place of an object is an errno. */
export interface WatchdogNative {
  /** Returns CLOCK_BOOTTIME in milliseconds, with fractions. */
  boottimeMs(): number;
  /** Returns the credentials of the process at the other end of a Unix socket (SO_PEERCRED). */
  peerCredentials(fd: number): PeerCredentials | number;
  /** Sends a datagram to NOTIFY_SOCKET (sd_notify(3)) or to the journal's socket, without waiting. Returns 0 or an errno. */
  notify(socket: string, message: string): number;
  /** Returns the free pages of malloc's heap to the kernel (malloc_trim(3)). */
  trimHeap(): void;
  /** Reads the state of an emulated watchdog without opening it. */
  queryEmulator(socket: string): Promise<NativeEmulatorState | number>;
  /** `bell` is called with the kNotice bits of native/addon/watchdog/keeper.h, and with the result of a command when it is done. */
  readonly Keeper: new (
    emulated: boolean,
    path: string,
    bell: (notices: number, result: NativeResult | undefined) => void,
    storeName?: string,
  ) => NativeKeeper;
  readonly Device: new (emulated: boolean, path: string) => NativeDevice;
}

export interface PeerCredentials {
  readonly pid: number;
  readonly uid: number;
  readonly gid: number;
}

export interface NativeEmulatorState {
  readonly identity: string;
  readonly active: boolean;
  readonly timeoutS: number;
  readonly minTimeoutS: number;
  readonly maxTimeoutS: number;
  readonly nowayout: boolean;
  readonly bootStatus: number;
  readonly kappa: number;
}

/** The keeper's thread. No call waits for it. */
export interface NativeKeeper {
  /**
   * Posts a command (`CommandType` of native/addon/watchdog/keeper.h); its result is passed to the callback. Returns
   * false if another command is still being executed.
   */
  post(
    type: number,
    timeoutS: number,
    petIntervalMs: number,
    deadlineMs: number,
    leaseMs: number,
    effectiveMs: number,
  ): boolean;
  /** Moves the end of the lease forward. Returns an `Extension` of native/addon/watchdog/keeper.h. */
  extend(deadlineMs: number, leaseMs: number): number;
  /** Stops petting for good and resets the node. */
  reset(reason: string): void;
  stats(): NativeKeeperStats;
  /** Returns how late pets began, and how late they were done. */
  lateness(): { readonly begun: NativeLateness; readonly done: NativeLateness };
}

/** The outcome of a command: 0 or an errno, and the `Step` of native/addon/watchdog/keeper.h that failed. */
export interface NativeResult {
  readonly error: number;
  readonly step: number;
  readonly info: NativeDeviceInfo;
}

/** A device as its driver describes it. All zeros and an empty identity while no device is open. */
export interface NativeDeviceInfo {
  readonly identity: string;
  readonly firmware: number;
  readonly options: number;
  readonly status: number;
  readonly bootStatus: number;
  readonly timeoutS: number;
  readonly pretimeoutS: number;
  readonly timeLeftS: number;
}

export interface NativeKeeperStats {
  /** A `KeeperState` of native/addon/watchdog/keeper.h. */
  readonly state: number;
  readonly leaseDeadlineMs: number;
  readonly lastPetMs: number;
  readonly pets: number;
  readonly failedPets: number;
  readonly wakeups: number;
  readonly resetRequests: number;
  readonly worstLatenessMs: number;
  /** Errno of the last pet that failed, or 0. */
  readonly petError: number;
  /** Errno of the last reset request that failed, or 0. */
  readonly resetError: number;
  readonly realtime: boolean;
  readonly memoryLocked: boolean;
}

export interface NativeLateness {
  /** Number of pets in each bucket of native/addon/watchdog/lateness.h. */
  readonly counts: Float64Array;
  readonly worstMs: number;
}

/** A watchdog without a keeper. Each call blocks until the driver has answered. A plain number is 0 or an errno. */
export interface NativeDevice {
  open(): number;
  describe(): NativeDeviceInfo | number;
  setTimeout(seconds: number): { readonly error: number; readonly timeoutS: number };
  start(): NativePet;
  pet(): NativePet;
  disarm(): number;
}

/** `error` is 0 or an errno. The instants are CLOCK_BOOTTIME milliseconds before and after the pet. */
export interface NativePet {
  readonly error: number;
  readonly startMs: number;
  readonly endMs: number;
}

/** The part of the addon that starts programs, implemented in native/addon/spawn.cc. */
export interface SpawnNative {
  /**
   * Returns the descriptors of the program's streams, or null if it cannot be started.
   * @param args begin with the name of the program
   * @param environment as NAME=VALUE
   */
  spawn(
    path: string,
    args: readonly string[],
    environment: readonly string[],
    hasInput: boolean,
  ): Readonly<Record<'pid' | 'stdin' | 'stdout' | 'stderr', number>> | null;
  /** Returns the exit status of a child, the negated number of the signal that has killed it, or null while it runs. */
  reap(pid: number): number | null;
  /** Closes a descriptor from `spawn` and returns true, if it has no data and no process can write to it any more. */
  closeIfEnded(fd: number): boolean;
}

/** The part of the addon for corosync, implemented in native/addon/corosync/corosync.cc. */
export interface CorosyncNative {
  /**
   * Starts a thread that connects to corosync, and reconnects whenever the connection is lost. `bell` is called when
   * there are events to drain. It must not throw.
   */
  readonly CorosyncLink: new (
    options: CorosyncLinkOptions,
    bell: () => void,
  ) => CorosyncLink;
}

export interface CorosyncLinkOptions {
  /** Name of the CPG group to join, 1 to 128 bytes. */
  readonly group: string;
  readonly maxMessageBytes: number;
  /** The link leaves the group if JavaScript leaves events unread for longer than this. */
  readonly stallMs: number;
  /** Limits of the queue of messages for corosync. `send` returns `full` when one is reached. */
  readonly outboundMessages: number;
  readonly outboundBytes: number;
  /** Limits of the queue of events for JavaScript. The thread stops reading from corosync when one is reached. */
  readonly inboundEvents: number;
  readonly inboundBytes: number;
}

export interface CorosyncLink {
  /** Returns `disconnected` until JavaScript has drained the `configuration` event of the current connection. */
  send(data: Uint8Array): SendResult;
  /**
   * Returns some of the oldest events, all from the same connection. It is not called again until this has returned
   * none.
   */
  drain(): LinkEvent[];
  /**
   * Sends the queued messages for at most one second, then leaves the group. The only event from now on is `closed`.
   */
  close(): void;
  /** Closes the link and removes the callback, so that it no longer keeps the event loop alive. */
  dispose(): void;
  stats(): CorosyncStats;
}

/** `closed` is the last event of a link. It has left the group. */
export type LinkEvent =
  | Exclude<ClusterEvent, { type: 'configuration' }>
  | NativeConfiguration
  | { readonly type: 'closed' };

/** What cmap and votequorum say. It comes whenever corosync reports a change, even if nothing differs. */
export interface NativeConfiguration {
  readonly type: 'configuration';
  /** The keys of cmap below `nodelist.node`, `quorum`, `totem` and `runtime.config.totem` (cmap_keys(7)). */
  readonly keys: Readonly<Record<string, string | number>>;
  readonly localNodeId: number;
  readonly highestExpectedVotes: number;
  /** 0 unless a quorum device is configured. */
  readonly deviceVotes: number;
  readonly deviceIsVoting: boolean;
  /** `VOTEQUORUM_INFO_*` of corosync/votequorum.h. */
  readonly quorumFlags: number;
}

export interface CorosyncStats {
  /** Messages that are queued for corosync. */
  readonly outboundMessages: number;
  /** Messages that corosync has accepted and not yet delivered back to this node; at most 150. */
  readonly inFlightMessages: number;
  /** Events that are queued for JavaScript. */
  readonly inboundEvents: number;
  /** How often corosync was too busy to accept a message (CS_ERR_TRY_AGAIN) since the link connected. */
  readonly tryAgains: number;
}
