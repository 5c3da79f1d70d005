/** What the core is told about this node when its agent starts. */

import { randomBytes } from 'node:crypto';
import { packageVersion as version } from '../api/version.js';
import type { AsideMemory, NodeOptions } from '../core/node/local-node.js';
import { resetsToRemember } from '../core/node/shutdown/earlier-resets.js';
import { protocolVersion } from '../core/versions.js';
import type { Config } from '../host/config.js';
import { vmUuidOf } from '../host/os/machine.js';
import type { Clock } from '../ports/clock.js';
import type { ResourceDriver } from '../ports/resource-driver.js';
import type { BootNotes } from '../resets/notes.js';
import type { LocalWatchdog } from './watchdog.js';

/** A node with an emulated watchdog is a set of processes, and not the VM that they run in. */
export function vmUuidIn({ watchdog }: Config): string | null {
  return watchdog.kind === 'emulated' ? null : vmUuidOf();
}

/** What the previous agent of this node left for this one. */
export interface Memory {
  readonly bootId: string;
  readonly aside: AsideMemory | null;
  readonly lastNotes: BootNotes | null;
}

export function nodeOptions(
  config: Config,
  { info, protection, problem }: LocalWatchdog,
  drivers: ReadonlyMap<string, ResourceDriver>,
  clock: Clock,
  { bootId, aside, lastNotes }: Memory,
): NodeOptions {
  const startedMs = clock.bootMs();
  const agoMs = (wallMs: number): number => Math.max(0, clock.wallMs() - wallMs);
  const due = lastNotes === null || lastNotes.bootId === bootId ? null : lastNotes.dueReset;
  const vmUuid = vmUuidIn(config);
  const earlierResets = resetsToRemember(lastNotes?.selfResets ?? [], due);
  return {
    incarnation: `${randomBytes(8).toString('hex')}/${version}`,
    protocol: protocolVersion,
    bootId,
    startedMs,
    fenceBoundMs: config.fenceBoundMs,
    watchdog: info && {
      kappa: info.kappa,
      minTimeoutS: info.minTimeoutS,
      maxTimeoutS: info.maxTimeoutS,
      active: info.active,
    },
    protectionLabel: protection,
    ...(vmUuid !== null && { vmUuid }),
    refusal: problem?.text ?? null,
    migratesLive: [...drivers.values()].filter(({ migrate }) => migrate !== undefined).map(({ type }) => type),
    aside,
    pulseDisk: config.heartbeatDisk === null ? { followsOption: true } : {},
    selfResets: earlierResets.map(({ sid, atMs }) => ({ sid, atMs: startedMs - agoMs(atMs) })),
  };
}
