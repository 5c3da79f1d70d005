/** What a node reports about its connections for live migration. It tests them itself (host/migration/links.ts). */

import { aside, type Problem, problem } from './problem.js';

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
  /** The nodes to which its VMs cannot migrate. */
  readonly broken: readonly BrokenLink[];
}

export interface BrokenLink {
  readonly node: string;
  /** A clause that could follow "because". */
  readonly reason: string;
  /** What the test of the connection has reported. */
  readonly error?: string;
  readonly remedy: string;
}

/** Returns null unless the source has found that its VMs cannot migrate to the target. */
export function brokenLink(source: string, links: MigrationLinks | undefined, target: string): Problem | null {
  const found = links?.broken.find(({ node }) => node === target);
  if (found === undefined) return null;
  const { reason, error, remedy } = found;
  const why = error === undefined ? reason : reason + aside(error);
  return problem(`VMs cannot be live-migrated from ${source} to ${target}, because ${why}`, remedy, error);
}
