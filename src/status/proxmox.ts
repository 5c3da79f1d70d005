/** The answer to `holdfast proxmox`, and the part of it that every status shows. src/proxmox/report.ts builds it. */

import { type Problem, problem } from '../core/problem.js';
import type { ProxmoxStage } from '../core/protocol/messages.js';
import type { ProxmoxManager } from './report.js';

export interface ProxmoxFinding extends Problem {
  /** While Proxmox VE is in charge, a `problem` prevents the take-over. */
  readonly level: 'problem' | 'warning';
}

export interface ProxmoxStatus {
  readonly manager: ProxmoxManager;
  /** What a switchover waits for, as the object of "waiting for"; or why the manager is unknown. Otherwise null. */
  readonly waitsFor: string | null;
  readonly nodes: readonly {
    readonly name: string;
    /** Null if its agent does not report. */
    readonly stage: ProxmoxStage | null;
    /** That of the package pve-ha-manager; null if it is not known. */
    readonly version: string | null;
  }[];
  /** The HA resources of Proxmox VE that Holdfast does not manage now. */
  readonly unadopted: readonly string[];
  readonly findings: readonly ProxmoxFinding[];
  /** What Holdfast does differently for this cluster's guests. */
  readonly differences?: readonly Problem[];
}

/** Goes with every remedy that changes corosync.conf. */
export const aboutCorosyncConf = problem(
  'Proxmox VE overwrites /etc/corosync/corosync.conf',
  'make any change in /etc/pve/corosync.conf, and raise its config_version',
);

export const observingWarning = problem(
  "Holdfast only observes, and Proxmox VE's HA manager is in charge of the guests",
  "'holdfast proxmox check' says whether Holdfast can take over",
);

export function proxmoxWarnings(
  { manager, waitsFor, findings }: ProxmoxStatus,
  level: ProxmoxFinding['level'],
): Problem[] {
  if (manager === 'proxmox') return [];
  const unprotected = (what: string, remedy: string): ProxmoxFinding => ({
    level: 'problem',
    ...problem(`guests may be UNPROTECTED while the ${what} is waiting for ${waitsFor}`, remedy),
  });
  const unknown = `it is not known which HA manager is in charge, because ${waitsFor}`;
  const headlines: Readonly<Record<typeof manager, readonly ProxmoxFinding[]>> = {
    holdfast: [],
    'taking-over': [unprotected('take-over', "wait, or undo it with 'holdfast proxmox give-back'")],
    'giving-back': [unprotected('give-back', "follow it with 'holdfast proxmox give-back'")],
    unknown: [{ level: 'warning', ...problem(unknown, "run 'holdfast proxmox check'") }],
  };
  return [...headlines[manager], ...findings].filter((each) => each.level === level);
}
