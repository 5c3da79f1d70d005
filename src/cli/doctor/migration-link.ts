/** Notices when live migrations would share corosync's only link. They can fill it, and corosync then loses its token. */

import { lookup } from 'node:dns/promises';
import { problem } from '../../core/problem.js';
import type { ClusterOptions } from '../../core/state/settings.js';
import type { MoveProblem, MoveSettings } from '../../host/drivers/libvirt/checks/moves.js';
import { addressIn, interfaceWith, localAddressTowards, nicsOf } from '../../host/os/routes.js';
import { type CorosyncFacts, linkAddresses } from './corosync-facts.js';

const hostRoutes = {
  addressIn,
  /** libvirt sends the memory to the target's host name. */
  addressTowards: (node: string) =>
    lookup(node).then(
      ({ address }) => localAddressTowards(address),
      () => null,
    ),
  nicsWith: (address: string | null) => nicsOf(interfaceWith(address)),
};

export async function sharedLinkNotes(
  { nodes, sids }: Pick<MoveSettings, 'nodes' | 'sids'>,
  { migrationNetwork, migrationMiBPerS }: Partial<ClusterOptions>,
  corosync: CorosyncFacts,
  routes = hostRoutes,
): Promise<MoveProblem[]> {
  const hasOneLink = corosync.corosyncConf?.nodes.every(({ addresses }) => addresses.length === 1) ?? false;
  if (sids.length === 0 || nodes.length === 0 || migrationMiBPerS || !hasOneLink) return [];
  const nicsWith = async (addresses: readonly (string | null)[]) =>
    (await Promise.all(addresses.map(routes.nicsWith))).flat();
  const own = migrationNetwork
    ? [routes.addressIn(migrationNetwork)]
    : await Promise.all(nodes.map(routes.addressTowards));
  // A second subnet or a VLAN on the same NIC competes for the same bandwidth.
  const [ofLink, ofMigrations] = await Promise.all([nicsWith(linkAddresses(corosync)), nicsWith(own)]);
  if (!ofMigrations.some((nic) => ofLink.includes(nic))) return [];
  const cause = "live migrations share corosync's only link, and can saturate it until nodes lose contact";
  const remedy =
    "run 'holdfast options migration-network=CIDR' with a network on other NICs, limit them with migration-bandwidth=MIB_PER_S, or give corosync a second link";
  return [['note', problem(cause, remedy)]];
}
