/**
 * Which nodes can use the option `migration-network`. Both ends of a live migration need an address in it. Otherwise the
 * memory would take another route, which may be corosync's link, so that migration is refused.
 */

import { type Problem, problem } from './problem.js';
import { list, plural } from './text.js';

/** A node's address in the migration network. */
export interface MigrationAddress {
  /** The option as the node knew it. A report about another network says nothing about the present one. */
  readonly network: string;
  /** Null if no interface that is up has one. */
  readonly address: string | null;
}

type Report = { readonly migration?: MigrationAddress } | null | undefined;

/** Returns null if the node has no address in the network, and undefined if it has not reported on that network. */
export function migrationAddressIn(report: Report, network: string): string | null | undefined {
  return report?.migration?.network === network ? report.migration.address : undefined;
}

/** Returns null unless one of the nodes is known to have no address in the network. */
export function missingAddress(network: string, nodes: readonly (readonly [name: string, Report])[]): Problem | null {
  const names = nodes.flatMap(([name, report]) => (migrationAddressIn(report, network) === null ? name : []));
  if (names.length === 0) return null;
  return problem(
    `${list(names)} ${plural(names.length, 'has', 'have')} no address in the migration network ${network}`,
    "bring that interface up, or change the network with 'holdfast options migration-network=CIDR'",
  );
}
