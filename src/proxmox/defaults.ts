/** The resource settings whose defaults differ on a Proxmox VE host. */

import type { CommonSettings } from '../core/state/settings.js';

/**
 * Proxmox VE stops no VM for maintenance, and resets no node for a failed stop. Its hosts run more than Holdfast can see,
 * such as the daemons of Ceph.
 */
export const proxmoxDefaults = {
  onStopFailure: 'error',
  onMigrateFailure: 'wait',
} as const satisfies Partial<CommonSettings>;

/** Only its guests migrate live. */
export function proxmoxDefaultsOf(type: string): Partial<CommonSettings> {
  const { onMigrateFailure: _, ...common } = proxmoxDefaults;
  return type === 'vm' || type === 'ct' ? proxmoxDefaults : common;
}
