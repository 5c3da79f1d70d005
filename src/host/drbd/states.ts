/** Parses /proc/drbd. Unlike DRBD's tools it needs no privileges, and a read waits for neither a disk nor the peer. */

import { type DrbdDisk, drbdDisks } from '../../core/state/drbd.js';
import type { DrbdState } from '../../ports/drbd.js';
import { notUnderstood } from './config.js';

export const down: DrbdState = {
  isPrimary: false,
  disk: 'Down',
  connection: 'StandAlone',
  isFrozen: false,
  resyncPercent: null,
  peer: null,
};

export interface KernelState {
  readonly isVersion9: boolean;
  /** By minor number, for those that are up. DRBD 9 lists none. */
  readonly states: ReadonlyMap<number, DrbdState>;
}

const source = 'cat /proc/drbd';
/** The states in which the peer's data is known. All others lead to a connection, or away from one. */
const connected = /^(Connected|StartingSync|WFBitMap|WFSyncUUID|Sync|PausedSync|Verify|Ahead|Behind)/;
const minorLine = /^ *(\d+): cs:(\S+) ro:(Primary|Secondary)\/(Primary|Secondary|Unknown) ds:(\w+)\/(\w+) . ([rs])/;

/** Throws a HoldfastError if the text is not understood. @param text null if the module is not loaded */
export function parseProc(text: string | null): KernelState {
  const states = new Map<number, DrbdState>();
  if (text === null) return { isVersion9: false, states };
  const [head = '', ...blocks] = text.split(/^(?= *\d+:)/m);
  const [, version] = /^version: (8\.4|9)\./.exec(head) ?? [];
  if (version === undefined) throw notUnderstood(source, firstLineOf(head));
  for (const block of blocks.filter((each) => !/^ *\d+: cs:Unconfigured$/m.test(each))) {
    const [, minor, connection = '', role, peerRole, disk = '', peerDisk = '', io] = minorLine.exec(block) ?? [];
    if (minor === undefined) throw notUnderstood(source, firstLineOf(block));
    const isConnected = connected.test(connection);
    const [, percent] = /sync'ed: *(\d+)/.exec(block) ?? [];
    states.set(Number(minor), {
      isPrimary: role === 'Primary',
      disk: diskOf(disk),
      connection: isConnected ? 'Connected' : connection === 'StandAlone' ? 'StandAlone' : 'Connecting',
      isFrozen: io === 's',
      resyncPercent: percent === undefined ? null : Number(percent),
      peer: isConnected ? { isPrimary: peerRole === 'Primary', disk: diskOf(peerDisk) } : null,
    });
  }
  return { isVersion9: version === '9', states };
}

function firstLineOf(text: string): string {
  return text.split('\n', 1).join().trim();
}

/** A disk that is failing, is being attached or has an unknown state cannot be used either. */
function diskOf(name: string): DrbdDisk {
  return drbdDisks.find((each) => each === name) ?? 'Diskless';
}
