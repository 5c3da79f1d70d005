/** Applies the options `migration-network` and `migration-bandwidth` to a live migration. */

import { isIPv6 } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { migrationAddressIn, missingAddress } from '../../../../core/migration-network.js';
import type { NodeReport } from '../../../../core/protocol/messages.js';
import type { ClusterOptions } from '../../../../core/state/settings.js';

/** What the cluster knows right now. */
export interface MigrationFacts {
  readonly options: Pick<ClusterOptions, 'migrationNetwork' | 'migrationMiBPerS'>;
  /** The name of this node. */
  readonly node: string;
  readonly reportOf: (node: string) => Pick<NodeReport, 'migration'> | null | undefined;
}

export type Route = { readonly args: readonly string[] } | { readonly refusal: string };

/** A node reports its address within a heartbeat of a change of the option. */
const reportPolls = 10;

/** Returns the arguments for `virsh migrate`, or why the migration must not begin. */
export async function routeTo(target: string, ask: (() => MigrationFacts) | undefined, pollMs: number): Promise<Route> {
  if (ask === undefined) return { args: [] };
  for (let poll = 0; ; poll++) {
    const { options, node, reportOf } = ask();
    const { migrationNetwork: network, migrationMiBPerS } = options;
    const limit = migrationMiBPerS === 0 ? [] : ['--bandwidth', String(migrationMiBPerS)];
    if (network === '') return { args: limit };
    const ends = [node, target].map((name) => [name, reportOf(name)] as const);
    const missing = missingAddress(network, ends);
    if (missing !== null) return { refusal: missing.text };
    const [own, address] = ends.map(([, report]) => migrationAddressIn(report, network));
    if (own && address) {
      // Without a port in the URI, the target's libvirt chooses a free one.
      const uri = `tcp://${isIPv6(address) ? `[${address}]` : address}`;
      return { args: ['--migrateuri', uri, '--listen-address', address, ...limit] };
    }
    if (poll === reportPolls) {
      return { refusal: `${own ? target : node} has not reported its address in the migration network ${network}` };
    }
    await sleep(pollMs);
  }
}
