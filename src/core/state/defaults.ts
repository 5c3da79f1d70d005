/** The settings that a resource has unless the operator chooses others. Whatever gives or shows a default asks here. */

import { typeOf } from '../names.js';
import type { ClusterState, ServiceRecord } from './cluster-state.js';
import { type CommonSettings, omittedSettings, settingDefaults } from './settings.js';

/**
 * Proxmox VE stops no VM for maintenance, and resets no node for a failed stop. Its hosts run more than Holdfast can see,
 * such as the daemons of Ceph.
 */
export const proxmoxDefaults = {
  onStopFailure: 'error',
  onMigrateFailure: 'wait',
} as const satisfies Partial<CommonSettings>;

/** @param isProxmox the nodes are hosts of Proxmox VE */
export function defaultsOf(type: string, isProxmox: boolean): CommonSettings {
  if (!isProxmox) return settingDefaults;
  // Only its guests migrate live.
  const isGuest = type === 'vm' || type === 'ct';
  return { ...settingDefaults, ...(isGuest ? proxmoxDefaults : { onStopFailure: proxmoxDefaults.onStopFailure }) };
}

/** From this cluster version on, only an operator gives a resource `unshared-disks warn` or `on-migrate-failure relocate`. */
export const safeDefaultsSince = 6;

export function hasSafeDefaults({ clusterVersion = 0 }: ClusterState): boolean {
  return clusterVersion >= safeDefaultsSince;
}

/**
 * Returns the defaults for a cluster whose upgrade may not be finished. They differ in values that the end of the
 * upgrade corrects, and that an export therefore must not present as the operator's choice.
 * @param unaffected an existing resource of a type to which earlier releases did not apply `unshared-disks`
 */
export function defaultsDuringUpgrade(
  defaults: CommonSettings,
  state: ClusterState,
  unaffected?: ServiceRecord,
): CommonSettings {
  if (hasSafeDefaults(state)) return defaults;
  const { unsharedDisks, onMigrateFailure } = omittedSettings;
  return {
    ...defaults,
    ...(unaffected?.unsharedDisks === unsharedDisks && { unsharedDisks }),
    ...(defaults.onMigrateFailure === 'announced' && { onMigrateFailure }),
  };
}

/** Returns the resource as the end of that upgrade leaves it. The state does not show whether a value was inherited or chosen. */
export function withSafeDefaults(resource: ServiceRecord): ServiceRecord {
  const { sid, definition, unsharedDisks, onMigrateFailure } = resource;
  // Only Proxmox VE has VMs without a definition, and there `relocate` was never the default.
  const isChosen = typeOf(sid) === 'vm' && definition === '';
  return {
    ...resource,
    ...(unsharedDisks === 'warn' && { unsharedDisks: 'refuse' }),
    ...(onMigrateFailure === 'relocate' && !isChosen && { onMigrateFailure: 'announced' }),
  };
}
