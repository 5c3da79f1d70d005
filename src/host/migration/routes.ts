/** The ways on which a VM can migrate live to a node: libvirt's connection, and what carries the guest's memory. */

import { isIPv6 } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { migrationAddressIn, missingAddress } from '../../core/migration-network.js';
import type { NodeReport } from '../../core/protocol/messages.js';
import type { ClusterOptions } from '../../core/state/settings.js';

/** What the cluster knows right now. */
export interface MigrationFacts {
  readonly options: Pick<ClusterOptions, 'migrationNetwork' | 'migrationMiBPerS' | 'migrationTrusted'>;
  /** The name of this node. */
  readonly node: string;
  readonly reportOf: (node: string) => Pick<NodeReport, 'migration' | 'migrationLinks'> | null | undefined;
  /** True if the last test of this URI has failed. */
  readonly hasFailed: (uri: string) => boolean;
}

export interface Route {
  readonly uri: string;
  /** For `virsh migrate`. */
  readonly args: readonly string[];
  /** Where QEMU connects to. Null: the memory goes through libvirt's connection. */
  readonly qemuHost: string | null;
}

export interface Refusal {
  readonly refusal: string;
  /** A report is still missing. */
  readonly isEarly?: true;
}

/** See trust.ts. libvirt's AppArmor profile lets it run a program only from the usual directories. */
export const sshProgram = '/usr/sbin/holdfast-ssh';
export const clusterUri = `qemu+ssh://holdfast-migration@{node}/system?no_tty=1&command=${sshProgram}`;
export const rootUri = 'qemu+ssh://{node}/system';

/** A node reports its address within a heartbeat of a change of the option. */
const reportPolls = 10;

export const loneNode: MigrationFacts = {
  options: { migrationNetwork: '', migrationMiBPerS: 0, migrationTrusted: false },
  node: 'this node',
  reportOf: () => null,
  hasFailed: () => false,
};

export function uriFor(template: string, host: string): string {
  return template.replace('{node}', inBrackets(host));
}

function inBrackets(host: string): string {
  return isIPv6(host) ? `[${host}]` : host;
}

/** A tunnel through `qemu+tcp` would hide nothing. */
export function isPlainUri(template: string): boolean {
  return template.startsWith('qemu+tcp:');
}

/**
 * Returns the best first.
 * @param configured the administrator's URI, which is then the only one; empty if there is none
 */
export function routesTo(target: string, configured: string, facts: MigrationFacts): Route[] | Refusal {
  const { migrationNetwork: network, migrationMiBPerS, migrationTrusted } = facts.options;
  const ends = [facts.node, target].map((name) => [name, facts.reportOf(name)] as const);
  const missing = network === '' ? null : missingAddress(network, ends);
  if (missing !== null) return { refusal: missing.text };
  const [own, address] = ends.map(([, report]) => (network === '' ? null : migrationAddressIn(report, network)));
  if (own === undefined || address === undefined) {
    const late = own === undefined ? facts.node : target;
    return { refusal: `${late} has not reported its address in the migration network ${network}`, isEarly: true };
  }
  const [ownLogin, login] = ends.map(([, report]) => report?.migrationLinks?.login);
  const templates = configured !== '' ? [configured] : ownLogin && login ? [clusterUri, rootUri] : [rootUri];
  const limit = migrationMiBPerS === 0 ? [] : ['--bandwidth', String(migrationMiBPerS)];
  return templates.map((template): Route => {
    const isOwn = template === clusterUri;
    // The configuration of `sshProgram` has the address.
    if (!migrationTrusted && !isPlainUri(template))
      return {
        uri: uriFor(template, isOwn ? target : (address ?? target)),
        args: ['--tunnelled', ...limit],
        qemuHost: null,
      };
    const host = address ?? (isOwn ? login?.address : undefined);
    // Without a port in the URI, the target's libvirt chooses a free one.
    const to = host === undefined ? [] : ['--migrateuri', `tcp://${inBrackets(host)}`];
    const listen = address === null ? [] : ['--listen-address', address];
    return { uri: uriFor(template, target), args: [...to, ...listen, ...limit], qemuHost: host ?? target };
  });
}

/** Returns the route for a migration, or why that must not begin. A test may be outdated, so it rules out none. */
export async function routeTo(
  target: string,
  configured: string,
  ask: () => MigrationFacts,
  pollMs: number,
): Promise<Route | Refusal> {
  for (let poll = 0; ; poll++) {
    const facts = ask();
    const routes = routesTo(target, configured, facts);
    if (Array.isArray(routes))
      return routes.reduce((best, each) => (facts.hasFailed(best.uri) && !facts.hasFailed(each.uri) ? each : best));
    if (!routes.isEarly || poll === reportPolls) return routes;
    await sleep(pollMs);
  }
}
