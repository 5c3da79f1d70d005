/** What a node reports about its connections for live migration. It tests them itself (host/migration/links.ts). */

import { type Problem, problem } from './problem.js';

/** Public keys of ssh, as `ssh-ed25519 BASE64`. */
export interface MigrationLogin {
  /** With which it logs in to the other nodes. */
  readonly key: string;
  readonly hostKey: string;
  /** Its first address in corosync.conf. Its name need not resolve. */
  readonly address: string;
}

export interface MigrationLinks {
  /** Absent if it has no ssh server, or Holdfast's package is not installed. */
  readonly login?: MigrationLogin;
  /** One of QEMU's ports, on which it accepts test connections. Absent unless its migrations use those. */
  readonly port?: number;
  /** The nodes to which its VMs cannot migrate. `reason` is a clause that could follow "because". */
  readonly broken: readonly { readonly node: string; readonly reason: string; readonly remedy: string }[];
}

/** Returns null unless the source has found that its VMs cannot migrate to the target. */
export function brokenLink(source: string, links: MigrationLinks | undefined, target: string): Problem | null {
  const found = links?.broken.find(({ node }) => node === target);
  if (found === undefined) return null;
  return problem(`VMs cannot be live-migrated from ${source} to ${target}, because ${found.reason}`, found.remedy);
}
