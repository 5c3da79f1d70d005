/**
 * Says which settings belong to Proxmox VE's files. They flow one way, into the log. A change through Holdfast would be
 * undone within a second, so it is refused, with the command of Proxmox VE that makes it.
 */

import type { PlannedChange } from '../../control/changes/planned-change.js';
import { type Problem, problem } from '../../core/problem.js';
import type { ClusterState, Command, Rule } from '../../core/state/cluster-state.js';
import {
  type ClusterOptions,
  clusterOptions,
  type ResourceSetting,
  resourceSettings,
} from '../../core/state/settings.js';
import { guestsIn } from '../cluster-view.js';
import type { Snapshot } from '../files/snapshot.js';
import { isGuest } from '../formats/guests.js';

export const proxmoxOptions = [
  'scheduler',
  'rebalanceOnStart',
  'autoRebalance',
  'autoRebalanceThreshold',
  'autoRebalanceMethod',
  'autoRebalanceHoldS',
  'autoRebalanceMargin',
  'shutdownPolicy',
  'maxWorkers',
] as const satisfies readonly (keyof ClusterOptions)[];

/** Proxmox VE's rules can name only guests. A rule that names another resource is Holdfast's own. */
export function isProxmoxRule({ resources }: Rule): boolean {
  return resources.every(isGuest);
}

/** Returns why a user may not make this change while Holdfast manages the guests; null if they may. */
export function refusalWhileManaging({ command, then }: PlannedChange, state: ClusterState): Problem | null {
  // A retry ends with the requested state that the files have.
  return then === undefined ? ownedBy(command, state) : null;
}

/**
 * While the guests are ignored, `qm` migrates them itself. Once they are managed again, a migration that the log does not
 * know of counts as dead, and is ended.
 */
export function refusalToArm({ command }: PlannedChange, state: ClusterState, { guests }: Snapshot): Problem | null {
  if (command.type !== 'arm' || state.disarm?.mode !== 'ignore') return null;
  const migrating = guestsIn(state).find(
    ({ sid, requested }) => requested !== 'ignored' && guests.get(sid)?.lock === 'migrate',
  );
  if (migrating === undefined) return null;
  const remedy = 'wait for its migration to end, or unlock it if there is none';
  return problem(`the cluster cannot be armed while ${migrating.sid} is locked for a migration`, remedy);
}

function ownedBy(command: Command, state: ClusterState): Problem | null {
  const inFiles = (what: string, remedy: string) => problem(`Proxmox VE's configuration decides ${what}`, remedy);
  const aboutRules = inFiles('the rules between guests', "run 'ha-manager rules', or use the GUI");
  switch (command.type) {
    case 'resource-add':
    case 'resource-remove': {
      const verb = command.type === 'resource-add' ? 'add' : 'remove';
      return isGuest(command.sid)
        ? inFiles('which guests are managed', `run 'ha-manager ${verb} ${command.sid}'`)
        : null;
    }
    case 'resource-stop':
      return isGuest(command.sid) ? ofSettings(command.sid, { requested: 'stopped' }) : null;
    case 'resource-restart':
      return isGuest(command.sid)
        ? inFiles('whether a guest runs', "reboot it with 'qm reboot' or 'pct reboot'")
        : null;
    case 'resource-set':
      return isGuest(command.sid) ? ofSettings(command.sid, command.changes) : null;
    case 'cluster-shutdown':
      return problem(
        'a Proxmox VE cluster cannot be shut down by Holdfast, which controls neither its other guests nor its storage',
        'set the shutdown policy to freeze under Datacenter > Options, and power off all nodes at the same time',
      );
    case 'group-set':
    case 'group-remove':
      return inFiles('the groups', "run 'ha-manager rules', or 'ha-manager groupset' in Proxmox VE 8");
    case 'rule-set':
      return [command.rule, state.rules[command.rule.id]].some((rule) => rule && isProxmoxRule(rule))
        ? aboutRules
        : null;
    case 'rule-remove': {
      const rule = state.rules[command.id];
      return rule !== undefined && isProxmoxRule(rule) ? aboutRules : null;
    }
    case 'options-set': {
      const name = proxmoxOptions.find((each) => each in command.changes);
      if (name === undefined) return null;
      return inFiles(`the option ${clusterOptions[name].pveName}`, 'set it under Datacenter > Options in the GUI');
    }
    default:
      return null;
  }
}

function ofSettings(sid: string, changes: (Command & { type: 'resource-set' })['changes']): Problem | null {
  const cause = (what: string): string => `Proxmox VE's configuration decides ${what} of ${sid}`;
  if (changes.requested !== undefined)
    return problem(cause('the requested state'), `run 'ha-manager set ${sid} --state ${changes.requested}'`);
  if ('cpus' in changes || 'memoryMiB' in changes) return problem(cause('the size'), 'edit the guest instead');
  const rows = Object.entries<ResourceSetting>(resourceSettings);
  const [, row] = rows.find(([name, { pveName }]) => pveName !== undefined && name in changes) ?? [];
  return row === undefined
    ? null
    : problem(cause(`--${row.flag}`), `run 'ha-manager set ${sid} --${row.pveName} VALUE'`);
}

/** These need no watchdog and disturb no guest, so they can be prepared before a take-over. */
const harmless: ReadonlySet<Command['type']> = new Set([
  'fence-device-set',
  'fence-device-remove',
  'cluster-version',
  'channels-set',
  'options-set',
  // What was left of an earlier take-over may have to be cleared.
  'resource-remove',
  'rolling-reboot-pause',
  'rolling-reboot-cancel',
  'node-fenced',
  'quorum-forced',
]);

/** Returns why a user may not make this change while Proxmox VE's HA manager is in charge; null if they may. */
export function refusalWhileObserving({ command }: PlannedChange, state: ClusterState): Problem | null {
  if (harmless.has(command.type)) return command.type === 'options-set' ? ownedBy(command, state) : null;
  const remedy = "use 'ha-manager', or run 'holdfast proxmox take-over' first";
  return problem("Proxmox VE's HA manager is in charge of this cluster, and Holdfast only observes", remedy);
}
