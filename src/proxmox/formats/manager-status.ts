/** Reads manager_status, the file from which the GUI and `ha-manager status` learn what the HA manager does. */

import * as z from 'zod';

export interface ManagerStatus {
  /** Holdfast has written it, and not Proxmox VE's HA manager. */
  readonly isByHoldfast: boolean;
  /** It has content that is not understood, so the other fields say nothing. Absent if not. */
  readonly isDamaged?: true;
  readonly isDisarmed: boolean;
  readonly nodesInMaintenance: readonly string[];
  readonly services: Readonly<Record<string, { readonly node: string; readonly state: string }>>;
}

const schema = z.object({
  holdfast: z.unknown().optional(),
  disarm: z.unknown().optional(),
  node_request: z.record(z.string(), z.object({ maintenance: z.unknown().optional() })).nullish(),
  service_status: z.record(z.string(), z.object({ node: z.string().catch(''), state: z.string().catch('') })).catch({}),
});

/** A missing file says nothing. */
export function parseManagerStatus(text: string): ManagerStatus {
  const status = schema.safeParse(jsonIn(text)).data;
  const requests = Object.entries(status?.node_request ?? {});
  return {
    ...(status === undefined && text.trim() !== '' && { isDamaged: true }),
    isByHoldfast: status?.holdfast !== undefined,
    isDisarmed: Boolean(status?.disarm),
    nodesInMaintenance: requests.flatMap(([node, { maintenance }]) => (maintenance ? [node] : [])),
    services: status?.service_status ?? {},
  };
}

/** Returns null if the text is not JSON. */
export function jsonIn(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}
