/** Debian's PostgreSQL on the shared disk, and the three resources that run it. */

import { existsSync, readdirSync } from 'node:fs';
import { until } from '../../command.js';
import { UnfitMachine } from '../../host.js';
import { patienceMs } from '../guests.js';
import { address, type GuestLab, sharedDisk } from '../lab.js';

export const mountPoint = '/srv/db';
export const serviceAddress = address(100);
/** On each node's own disk, so that it shows what happens after the file system is gone, too. */
export const logFile = '/var/log/postgresql/stack.log';
export const sids: readonly string[] = ['ocf:fs', 'ocf:ip', 'ocf:pg'];
/** Longer than any default timeout of a stop, and below the 90 s after which pgsql escalates to an immediate shutdown. */
export const slowStopS = 70;

const dataDirectory = `${mountPoint}/data`;
const psql = ['psql', '--host', serviceAddress, '--username', 'postgres', '--no-align', '--tuples-only', '--command'];

/** Debian keeps pg_ctl and initdb out of the search path. */
export function programsOf(lab: GuestLab, node: number): string {
  const [version] = readdirSync(lab.inside(node, '/usr/lib/postgresql'));
  return `/usr/lib/postgresql/${version}/bin`;
}

/** A data directory belongs to one major version and one user id, and those differ between versions of Debian. */
export function hasOneVersion(lab: GuestLab): boolean {
  return new Set(lab.machines.map((node) => programsOf(lab, node))).size === 1;
}

/** Formats the shared disk and creates the database on it. PostgreSQL cannot start without the service address. */
export async function createDatabase(lab: GuestLab): Promise<void> {
  if (!existsSync(lab.inside(1, sharedDisk))) {
    throw new UnfitMachine('the nodes have no shared disk, because this host has no loop devices');
  }
  for (const node of lab.machines) await lab.run(node, 'mkdir', '-p', mountPoint);
  const programs = programsOf(lab, 1);
  const script = `
    mkfs.ext4 -q -F ${sharedDisk}
    mount ${sharedDisk} ${mountPoint}
    install -d -o postgres -g postgres -m 700 ${dataDirectory}
    runuser -u postgres -- ${programs}/initdb --auth=trust --data-checksums --no-sync ${dataDirectory}
    printf '%s\\n' "listen_addresses = '${serviceAddress}'" "log_line_prefix = '%n '" 'shared_buffers = 16MB' \\
      >>${dataDirectory}/postgresql.conf
    echo 'host all postgres ${address(0)}/24 trust' >>${dataDirectory}/pg_hba.conf
    echo 'CREATE TABLE commits (id integer PRIMARY KEY)' |
      runuser -u postgres -- ${programs}/postgres --single -D ${dataDirectory} postgres
    umount ${mountPoint}`;
  await lab.shell(1, script);
}

export async function addStack(lab: GuestLab): Promise<void> {
  const add = (sid: string, agent: string, ...rest: readonly string[]) =>
    lab.run(1, 'holdfast', 'add', sid, '--agent', agent, ...rest, '--stack', 'db');
  const paths = [`pgctl=${programsOf(lab, 1)}/pg_ctl`, `pgdata=${dataDirectory}`, `logfile=${logFile}`];
  await add(
    'ocf:fs',
    'Filesystem',
    `device=${sharedDisk}`,
    `directory=${mountPoint}`,
    'fstype=ext4',
    '--check-level',
    '20',
    // Each node has its own loop device for the disk, so nothing shows that it is the same.
    '--unshared-disks',
    'replicated',
  );
  await add('ocf:ip', 'IPaddr2', `ip=${serviceAddress}`, 'cidr_netmask=24');
  await add('ocf:pg', 'pgsql', ...paths, 'socketdir=/run/postgresql', '--stop-timeout', '180');
}

/** Throws unless `add` names the units that would mount the file system and start a PostgreSQL at boot. */
export async function expectBootWarnings(lab: GuestLab): Promise<void> {
  const units = 'postgresql.service postgresql@.service';
  const warned = async (agent: string, ...parameters: readonly string[]) =>
    /systemd would start (\S+)/.exec(
      await lab.shell(1, `holdfast add ocf:x --agent ${agent} ${parameters.join(' ')} --dry-run 2>&1 || :`),
    )?.[1];
  const named = async () =>
    [
      await warned('Filesystem', `device=${sharedDisk}`, `directory=${mountPoint}`, 'fstype=ext4'),
      await warned('pgsql'),
    ].join();
  // In a container, systemd ignores the lines for devices.
  await lab.shell(1, `echo 'tmpfs ${mountPoint} tmpfs defaults' >>/etc/fstab; systemctl unmask ${units}`);
  const before = await named();
  const remedies = `sed -i 's,tmpfs defaults$,tmpfs noauto,' /etc/fstab; systemctl disable postgresql.service`;
  await lab.shell(1, remedies);
  const after = await named();
  await lab.shell(1, `sed -i '/tmpfs noauto$/d' /etc/fstab; systemctl mask ${units}`);
  if (before !== 'srv-db.mount,postgresql.service' || after !== ',')
    throw new Error(`'add' has named ${before} before the remedies, and ${after} after them`);
}

export async function storedRows(lab: GuestLab, node: number): Promise<Set<number>> {
  return new Set((await lab.run(node, ...psql, 'SELECT id FROM commits')).trim().split('\n').map(Number));
}

/**
 * Makes the next stop take `slowStopS`. A session waits for a program that outlives the shutdown request by that long.
 * PostgreSQL writes its shutdown checkpoint only after all sessions have ended, so a stop that is cut short is unclean.
 */
export async function delayNextStop(lab: GuestLab, node: number): Promise<void> {
  const marker = '/run/postgresql/delays-stop';
  const untilStopping = 'until grep -q ^stopping postmaster.pid; do sleep 0.5; done';
  const program = `trap "" INT TERM; touch ${marker}; ${untilStopping}; rm ${marker}; sleep ${slowStopS}`;
  const session = [...psql, `COPY (SELECT WHERE false) TO PROGRAM '${program}'`];
  await lab.run(node, 'sh', '-c', 'setsid --fork "$@" >/dev/null 2>&1', 'sh', ...session);
  await until('the session that delays the stop', () => existsSync(lab.inside(node, marker)), patienceMs);
}
