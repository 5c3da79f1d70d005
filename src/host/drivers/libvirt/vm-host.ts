/** Creates the parts that all operations and checks on the VMs of this node share. */

import { loneNode, type MigrationFacts } from '../../migration/routes.js';
import { type CommandRunner, runChild } from '../../os/process.js';
import { Storage } from '../../storage/storage.js';
import { LastWrites } from '../last-writes.js';
import { Answers } from './checks/answers.js';
import { Preflight } from './checks/preflight.js';
import { Requirements } from './checks/requirements.js';
import { Ownership } from './definitions/ownership.js';
import { VmDisks } from './disks/vm-disks.js';
import { JobBlockers } from './jobs.js';
import type { Libvirt } from './libvirt.js';
import { RoutineMonitors } from './operations/routine-monitors.js';
import type { FindControlGroup } from './qemu-process.js';
import { QueuedStarts } from './queued-starts.js';
import { Reboots } from './reboots.js';
import { RunNotes } from './run-notes.js';
import { HostFiles } from './state/host-files.js';
import { TpmFiles } from './state/tpm-files.js';
import type { UnchangedVms } from './unchanged-vms.js';
import { Virsh } from './virsh.js';

export interface VmDriverOptions {
  /** Returns the libvirt URI of a migration target. `{node}` stands for the node's name. Empty: the default. */
  readonly migrateUri: () => string;
  /** Default: libvirt chooses the network, and there is no bandwidth limit. */
  readonly migrationFacts?: () => MigrationFacts;
  /** The bus of the driver's `Libvirt`. Default: every monitor is a full one. */
  readonly unchangedVms?: UnchangedVms;
  /** Default: none can be found. */
  readonly findControlGroup?: FindControlGroup;
  /** Runs the programs that inspect disks, and read and write the files of VMs. */
  readonly run?: CommandRunner;
  /** For what this node remembers of definitions, and those that it has removed. Default: only this agent remembers. */
  readonly stateDirectory?: string;
  /** For the digests of backing files. Default: only this agent knows them. */
  readonly digestsFile?: string;
  /** Reports to the operator what was done to a definition. */
  readonly warn?: (text: string) => void;
  /** Called just before a VM is launched, once libvirt has the correct definition. */
  readonly onPrepared?: (sid: string) => void;
  /**
   * For records of VMs that have run or were killed; on an in-memory file system. Default: only this agent knows of
   * them.
   */
  readonly notesDirectory?: string;
  /** Times that tests shorten, milliseconds. */
  readonly times?: Partial<VmTimes>;
  /** Runs virsh, and provides the clock for `graceMs` and `queuedMs`. For tests. */
  readonly runVirsh?: CommandRunner;
  readonly nowMs?: () => number;
  /** Prefix of /etc, /run, /sys and /proc, for tests. */
  readonly root?: string;
}

export interface VmTimes {
  /** How long to wait for a start that is already in progress, unless the start has a timeout. */
  readonly startMs: number;
  /** How long libvirt may keep a start queued. It waits up to 30 s for another job on the VM. */
  readonly queuedMs: number;
  /** A guest that has not shut down by then is powered off, unless the stop has its own timeout. */
  readonly stopMs: number;
  /** The same for a guest whose health probe has failed, and that writes nothing. */
  readonly hungMs: number;
  /** The kill of a VM that has lost its storage has failed if libvirt does not answer for this long. */
  readonly killMs: number;
  /** The power button is pressed again after this time, because a guest that is still booting ignores it. */
  readonly pressAgainMs: number;
  readonly pollMs: number;
  /** See definitions/ownership.ts. */
  readonly graceMs: number;
}

const defaultTimes: VmTimes = {
  startMs: 60_000,
  queuedMs: 60_000,
  stopMs: 300_000,
  hungMs: 60_000,
  killMs: 40_000,
  pressAgainMs: 10_000,
  pollMs: 500,
  graceMs: 10_000,
};

export type VmHost = ReturnType<typeof createVmHost>;

/** @param onStateChange is called when a VM has started, stopped or paused */
export function createVmHost(libvirt: Libvirt, options: VmDriverOptions, onStateChange: (sid: string) => void) {
  const { migrateUri, run, notesDirectory = null, root = '/', runVirsh = runChild } = options;
  const { nowMs = () => performance.now(), warn = () => undefined, onPrepared = () => undefined } = options;
  const times: VmTimes = { ...defaultTimes, ...options.times };
  const requirements = new Requirements(run, root);
  const disks = new VmDisks(new Storage(run, root, options.digestsFile), requirements, root, nowMs);
  const runs = new RunNotes(notesDirectory);
  const [files, virsh] = [new HostFiles(run, root), new Virsh(runVirsh)];
  return {
    libvirt,
    migrateUri,
    migrationFacts: options.migrationFacts ?? (() => loneNode),
    routine: new RoutineMonitors(options.unchangedVms),
    root,
    runVirsh,
    warn,
    onPrepared,
    times,
    nowMs,
    requirements,
    disks,
    runs,
    files,
    virsh,
    findControlGroup: options.findControlGroup ?? (async () => null),
    preflight: new Preflight(libvirt, requirements, disks, root),
    lastWrites: new LastWrites(notesDirectory),
    /** The VMs that this agent has seen running since their last start or departure. */
    seenRunning: new Set<string>(),
    reboots: new Reboots(libvirt),
    jobs: new JobBlockers(),
    answers: new Answers(root, nowMs),
    queuedStarts: new QueuedStarts(notesDirectory, times.queuedMs, nowMs),
    definitions: new Ownership(libvirt, runs, {
      directory: options.stateDirectory ?? null,
      root,
      tpmFiles: new TpmFiles(run, root),
      files,
      virsh,
      graceMs: times.graceMs,
      nowMs,
      warn,
      onStateChange,
    }),
  } as const;
}
