/** What the back end knows about /etc/pve at one time, and where it finds that. */

import type { DatacenterFile } from '../formats/datacenter.js';
import type { GuestConfig } from '../formats/guests.js';
import type { GroupsFile, ResourcesFile, RulesFile } from '../formats/ha-files.js';
import type { ManagerStatus } from '../formats/manager-status.js';
import type { ReplicaJob, Storages } from '../formats/storage.js';
import type { Answer, GuestPreconditions } from '../preconditions/answer.js';

export const paths = {
  resources: 'ha/resources.cfg',
  groups: 'ha/groups.cfg',
  rules: 'ha/rules.cfg',
  datacenter: 'datacenter.cfg',
  commands: 'ha/crm_commands',
  managerStatus: 'ha/manager_status',
  storage: 'storage.cfg',
  replication: 'replication.cfg',
  /** Holdfast's own file. It exists from `take-over` to `give-back`. */
  switch: 'ha/holdfast',
  managerLock: 'priv/lock/ha_manager_lock',
} as const;

/** The second line of `paths.switch`. */
export const keptPolicies = 'policies: proxmox';
export const switchText = `Holdfast manages the guests while this file exists: see holdfast-proxmox(7).\n${keptPolicies}\n`;

/** Guards resources.cfg, rules.cfg and crm_commands. */
export const configurationLock = 'priv/lock/domain-ha';

export function agentLock(node: string): string {
  return `priv/lock/ha_agent_${node}_lock`;
}

export function lrmStatusFile(node: string): string {
  return `nodes/${node}/lrm_status`;
}

export interface Guest extends GuestConfig {
  readonly sid: string;
  /** The node that has its configuration file, and with it the newest data of its local volumes. */
  readonly node: string;
  readonly replicas: readonly ReplicaJob[];
  /** Null if Proxmox VE has not answered yet, or cannot. */
  readonly preconditions: GuestPreconditions | null;
  /** The content of its configuration file, and when that last changed. */
  readonly text: string;
  readonly modifiedMs: number;
}

export interface Snapshot {
  /** The operator wants Holdfast to manage the guests. */
  readonly isTakenOver: boolean;
  /** The take-over has kept Proxmox VE's policies. Earlier releases applied Holdfast's defaults. */
  readonly hasKeptPolicies: boolean;
  /** The manager's lock is a plain file. pmxcfs never frees that, so `pve-ha-crm` cannot become the master on any node. */
  readonly isLockedOut: boolean;
  /** The nodes whose `pve-ha-lrm` is locked out in the same way. */
  readonly lockedOutNodes: ReadonlySet<string>;
  readonly nodes: readonly string[];
  /** The members of pmxcfs. They need not run Holdfast. */
  readonly onlineNodes: ReadonlySet<string>;
  readonly resources: ResourcesFile;
  readonly groups: GroupsFile;
  readonly rules: RulesFile;
  /** Null until Proxmox VE has been asked about these rules. */
  readonly droppedRules: Answer['droppedRules'] | null;
  readonly datacenter: DatacenterFile;
  readonly hasCommands: boolean;
  readonly managerStatus: ManagerStatus;
  readonly storages: Storages;
  /** Those in resources.cfg or in the log that have a configuration file, by sid. */
  readonly guests: ReadonlyMap<string, Guest>;
}
