/**
 * Finds the unit with which systemd would start at boot what an OCF resource runs. Debian enables the unit of a daemon when
 * its package is installed. That may be meant as a second instance, so the finding is only advice. A mount on the
 * same directory cannot be.
 */

import { existsSync } from 'node:fs';
import { problem } from '../../../core/problem.js';
import type { Finding } from '../../../ports/finding.js';
import type { ResourceDefinition } from '../../../ports/resource-driver.js';
import { within } from '../../os/within.js';
import { findBootStart } from '../systemd/boot-start.js';
import type { Systemd, UnitState } from '../systemd/systemd.js';
import { namesIn } from '../systemd/workload.js';
import { parseAgentName } from './definition.js';

/**
 * Debian's services, by the agent that runs the same daemon. A common name is no evidence: the agents `docker`, `podman` and
 * `iscsi` need their namesakes.
 */
const services: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries({
    apache: ['apache2'],
    asterisk: ['asterisk'],
    'corosync-qnetd': ['corosync-qnetd'],
    dhcpd: ['isc-dhcp-server'],
    dovecot: ['dovecot'],
    haproxy: ['haproxy'],
    kamailio: ['kamailio'],
    mariadb: ['mariadb'],
    mysql: ['mariadb', 'mysql'],
    named: ['named'],
    nfsserver: ['nfs-server'],
    nginx: ['nginx'],
    pgsql: ['postgresql'],
    postfix: ['postfix'],
    proftpd: ['proftpd'],
    'Pure-FTPd': ['pure-ftpd'],
    'rabbitmq-cluster': ['rabbitmq-server'],
    redis: ['redis-server'],
    rsyncd: ['rsync'],
    slapd: ['slapd'],
    Squid: ['squid'],
    tomcat: ['tomcat10'],
    varnish: ['varnish'],
  }),
);

/** An OCF resource does not need systemd, so its check does not wait for it either. */
const answerMs = 5_000;

export async function findBootUnit(
  systemd: Systemd,
  definition: ResourceDefinition,
  systemdDirectory = '/run/systemd/system',
): Promise<Finding[]> {
  const units = unitsOf(definition);
  if (units.length === 0 || !existsSync(systemdDirectory)) return [];
  return (await within(answerMs, firstAtBoot(systemd, units)).catch(() => [])) ?? [];
}

function unitsOf({ agent: full, parameters: { directory } }: ResourceDefinition): readonly string[] {
  const { agent } = parseAgentName(full);
  if (agent === 'Filesystem') return directory === undefined ? [] : [mountUnitOf(directory)];
  return (services.get(agent) ?? []).map((name) => `${name}.service`);
}

/** See "String Escaping for Inclusion in Unit Names" in systemd.unit(5). */
function mountUnitOf(directory: string): string {
  const path = directory.split('/').filter((part) => part !== '' && part !== '.');
  const inHex = (text: string): string => Buffer.from(text).toString('hex').replace(/../g, '\\x$&');
  const escaped = path.join('/').replace(/^\.|[^\w:./]/gu, inHex);
  return `${escaped.replaceAll('/', '-') || '-'}.mount`;
}

async function firstAtBoot(systemd: Systemd, units: readonly string[]): Promise<Finding[]> {
  for (const unit of units) {
    const state = await systemd.stateOf(unit);
    const start =
      state.load === 'loaded' && (await startsAnything(systemd, state)) && (await findBootStart(systemd, state.id));
    if (!start) continue;
    const harm = `systemd would start ${state.id} whenever the node boots, so it may run twice (${start.reason})`;
    return [{ ...problem(harm, start.remedy), effect: unit.endsWith('.mount') ? 'unsafe' : 'advice' }];
  }
  return [];
}

async function startsAnything(systemd: Systemd, state: UnitState): Promise<boolean> {
  // It only pulls in the clusters whose start.conf says `auto`.
  if (state.id === 'postgresql.service')
    return (await namesIn(systemd, state, 'Wants')).some((name) => name.startsWith('postgresql@'));
  // systemd also has a unit, without a file, for what the resource itself has mounted.
  return !state.id.endsWith('.mount') || (await systemd.property(state, 'Unit', 'UnitFileState')) !== '';
}
