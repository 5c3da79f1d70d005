/** What `proxmox-helper preconditions` answers. Storage plugins decide these things in Perl, so no file shows them. */

import * as z from 'zod';

const guestSchema = z.object({
  /** The volumes that it needs to start, as `STORAGE:NAME`, and the paths that are marked as shared. No media. */
  volumes: z.array(z.object({ id: z.string(), isShared: z.boolean(), isReplicable: z.boolean() })),
  /** Proxmox VE refuses to migrate a guest with these local media and paths. `isMissing`: a start on this node would lack it. */
  unmovable: z.array(z.object({ id: z.string(), isMissing: z.boolean() })),
  /** The storages and mappings that a node lacks for it, such as `storage san`, by node. */
  lacks: z.record(z.string(), z.array(z.string())),
});

export const answerSchema = z.object({
  sharedStorages: z.array(z.string()),
  /** Why its HA manager would ignore a rule, by the rule's id. */
  droppedRules: z.record(z.string(), z.string()),
  /** By sid. A text says why there is no answer for that guest. */
  guests: z.record(z.string(), z.union([guestSchema, z.string()])),
});

export type Answer = z.output<typeof answerSchema>;
export type GuestPreconditions = z.output<typeof guestSchema>;
export type Volume = GuestPreconditions['volumes'][number];
