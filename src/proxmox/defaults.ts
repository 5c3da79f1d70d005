/** The resource settings whose defaults differ on a Proxmox VE host. */

import type { CommonSettings } from '../core/state/settings.js';

/** Proxmox VE resets no node for a failed stop. Its hosts run more than Holdfast can see, such as the daemons of Ceph. */
export const proxmoxDefaults = { onStopFailure: 'error' } as const satisfies Partial<CommonSettings>;
