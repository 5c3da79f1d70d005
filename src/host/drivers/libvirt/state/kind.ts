/** What a kind of state has to say about itself, so that stored-part.ts can make it follow its VM. */

import type { Finding } from '../../../../ports/finding.js';
import type { Archive } from '../definitions/archive.js';
import type { Vm } from '../definitions/definition.js';
import type { Libvirt } from '../libvirt.js';
import type { Virsh } from '../virsh.js';
import type { HostFiles } from './host-files.js';

/** What the kinds use to reach the host. */
export interface StateHost {
  readonly libvirt: Libvirt;
  readonly virsh: Virsh;
  readonly files: HostFiles;
  readonly archive: Archive;
}

/** A VM, and its copy in libvirt on this node. */
export interface Copy {
  readonly vm: Vm;
  /** Null if libvirt does not know the VM here. */
  readonly path: string | null;
  readonly isOff: boolean;
  /** Its guest executes, or has done so until the stop that has just ended. */
  readonly hasExecuted: boolean;
}

export interface Subject extends Copy, StateHost {
  /** What the cluster has; null if nothing. */
  readonly stored: Buffer | null;
}

/**
 * What this node has in place of the cluster's state.
 * - `outdated`: a state that the cluster has had, and that was not changed here since.
 * - `stale`: a change that came too late, because the VM has run elsewhere without it.
 * - `foreign`: nothing, or a state of unknown origin.
 */
export type Origin = 'outdated' | 'stale' | 'foreign';

export interface Kind {
  /**
   * - `libvirt`: it is part of the owner's copy, and goes when that is undefined.
   * - `file-of-run`: QEMU writes to this file, so a running VM has the newest, and it is placed only for a start.
   * - `file-of-all`: a live migration needs this file on its target, so every node gets it.
   * - `none`: it is only reported to the other nodes.
   */
  readonly home: 'libvirt' | 'file-of-run' | 'file-of-all' | 'none';
  /** A change is found within this time. */
  readonly rereadMs: number;
  /** It is also read when libvirt has rewritten the VM's status file, as for a job or a new device. */
  readonly changesWithStatus?: true;
  /** What a move loses if the cluster has no room for it, as a clause with a remedy. */
  readonly ifTooLarge: string;
  /** Returns what this node has; null if nothing. Rejects if that is unknown. */
  read(subject: Subject): Promise<Buffer | null>;
  /** For a file: true if the VM still needs the cluster's, so that its absence is no change. */
  isMissing?(subject: Subject): boolean;
  /** Gives this node the cluster's state. Returns why that was not done; rejects if it has failed. */
  place(subject: Subject, local: Buffer | null, origin: Origin): Promise<Finding | null>;
  /** Before a start, removes what a crash has made worthless. Returns true if there was some. */
  prune?(subject: Subject): Promise<boolean>;
  /** Makes libvirt write what it has in memory to its files again. Only if its home is `libvirt`. */
  rewrite?(subject: Subject, path: string): Promise<void>;
  /** Saves a state that is about to be discarded, and reports that. Only if its home is `libvirt`. */
  keep?(subject: Subject, local: Buffer): Promise<void>;
}
