/** Parses /proc/drbd. Unlike DRBD's tools it needs no privileges, and a read waits for neither a disk nor the peer. */

import { type DrbdDisk, drbdDisks } from '../../core/state/drbd.js';
import type { DrbdState } from '../../ports/drbd.js';

export const down: DrbdState = {
  isPrimary: false,
  disk: 'Down',
  connection: 'StandAlone',
  isFrozen: false,
  resyncPercent: null,
  peer: null,
};

/** The states in which the peer's data is known. All others lead to a connection, or away from one. */
const connected = /^(Connected|StartingSync|WFBitMap|WFSyncUUID|Sync|PausedSync|Verify|Ahead|Behind)/;
const minorLine = /^ *(\d+): cs:(\S+) ro:(\w+)\/(\w+) ds:(\w+)\/(\w+) . (.)/;

/** Returns the states by minor number. DRBD 9 lists none. */
export function parseStates(text: string): Map<number, DrbdState> {
  const states = new Map<number, DrbdState>();
  for (const block of text.split(/^(?= *\d+: )/m)) {
    const [, minor, connection = '', role, peerRole, disk = '', peerDisk = '', io] = minorLine.exec(block) ?? [];
    if (minor === undefined) continue;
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
  return states;
}

/** Null if the module is not loaded. */
export function majorVersionIn(text: string): number | null {
  const [, major] = /^version: (\d+)/m.exec(text) ?? [];
  return major === undefined ? null : Number(major);
}

/** A disk that is failing or being attached cannot be used either. */
function diskOf(name: string): DrbdDisk {
  return drbdDisks.find((each) => each === name) ?? 'Diskless';
}
