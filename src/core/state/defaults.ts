/** The settings that a resource has unless the operator chooses others. Whatever gives or shows a default asks here. */

import { typeOf } from '../names.js';
import type { ServiceRecord } from './cluster-state.js';
import { type CommonSettings, settingDefaults } from './settings.js';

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

/** Returns the resource as cluster version 6 leaves it. The state does not show whether a value was inherited or chosen. */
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
