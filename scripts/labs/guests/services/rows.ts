/** The services that people run, unchanged from Debian. A new one is a row. */

import type { Debian } from '../../images.js';
import { idleProgram, image } from '../containers/engines.js';

/** All texts are shell scripts, apart from `added`. */
export interface Service {
  readonly name: string;
  /** Only these releases have it. Default: all. */
  readonly debian?: readonly Debian[];
  readonly packages?: readonly string[];
  /** Runs once on every node. */
  readonly install?: string;
  /** How an administrator starts and stops it without Holdfast. */
  readonly start: string;
  readonly stop: string;
  /** The arguments of `holdfast add`. The shell expands them. */
  readonly added: string;
  /** Matches the command line of one of its processes, and of no other. */
  readonly process: RegExp;
  /** Absent if it has no data. */
  readonly data?: {
    /** Shared storage is mounted there. */
    readonly directories: readonly string[];
    /** Stores the number `$1`, and succeeds only once that is durable. */
    readonly write: string;
  };
  /** Prints all numbers that it has stored. Without data, it prints nothing, and succeeds if the service answers. */
  readonly read: string;
}

function unit(name: string) {
  return { start: `systemctl start ${name}`, stop: `systemctl stop ${name}`, added: `unit:${name}.service` };
}

function file(path: string, text: string): string {
  return `mkdir -p $(dirname ${path}); cat >>${path} <<'END'\n${text}\nEND\n`;
}

const postgresql = 'postgresql@$(ls /usr/lib/postgresql)-main';
const psql = 'cd /; runuser -u postgres -- psql --no-align --tuples-only --command';
const rootByItsSocket = 'gidNumber=0+uidNumber=0,cn=peercred,cn=external,cn=auth';
const asRoot = '-Q -Y EXTERNAL -H ldapi:///';
const ldapSuffix = `$(ldapsearch ${asRoot} -LLL -s base -b '' namingContexts | sed -n 's/^namingContexts: //p')`;
const smbclient = 'smbclient --no-pass //127.0.0.1/files --command';

const servers: readonly Service[] = [
  {
    name: 'postgresql',
    install: 'systemctl unmask postgresql.service postgresql@.service',
    ...unit(postgresql),
    added: `unit:db unit=${postgresql}.service`,
    process: /\/bin\/postgres\0-D/,
    data: {
      directories: ['/var/lib/postgresql'],
      write: `${psql} "CREATE TABLE IF NOT EXISTS records (n int); INSERT INTO records VALUES ($1)"`,
    },
    read: `${psql} 'SELECT n FROM records'`,
  },
  {
    name: 'mariadb',
    packages: ['mariadb-server'],
    ...unit('mariadb'),
    process: /^\/usr\/sbin\/mariadbd/,
    data: {
      directories: ['/var/lib/mysql'],
      write: `mariadb -e "CREATE DATABASE IF NOT EXISTS shop; CREATE TABLE IF NOT EXISTS shop.records (n int); INSERT INTO shop.records VALUES ($1)"`,
    },
    read: "mariadb --skip-column-names -e 'SELECT n FROM shop.records'",
  },
  {
    name: 'redis',
    packages: ['redis-server'],
    ...unit('redis-server'),
    process: /^\/usr\/bin\/redis-server/,
    data: { directories: ['/var/lib/redis'], write: 'redis-cli -e rpush records $1; redis-cli -e save' },
    read: 'redis-cli -e lrange records 0 -1',
  },
  {
    name: 'nginx',
    packages: ['nginx', 'curl'],
    ...unit('nginx'),
    process: /^nginx: master/,
    read: 'curl --silent --fail --output /dev/null http://127.0.0.1/',
  },
  {
    name: 'haproxy',
    packages: ['haproxy', 'curl'],
    install: file('/etc/haproxy/haproxy.cfg', 'frontend web\n  bind :8080\n  http-request return status 200'),
    ...unit('haproxy'),
    start: 'systemctl restart haproxy',
    process: /^\/usr\/sbin\/haproxy/,
    read: 'curl --silent --fail http://127.0.0.1:8080/',
  },
  {
    name: 'samba',
    packages: ['samba', 'smbclient'],
    install: `${file('/etc/samba/smb.conf', '[files]\npath = /srv/files\nguest ok = yes\nread only = no')}
      install -d -o nobody /srv/files; systemctl disable --now nmbd`,
    ...unit('smbd'),
    start: 'systemctl restart smbd',
    process: /^\/usr\/sbin\/smbd/,
    data: { directories: ['/var/lib/samba', '/srv/files'], write: `${smbclient} "put /etc/hostname record-$1"` },
    read: `${smbclient} ls >/run/listing; sed -n 's/^ *record-\\([0-9]*\\).*/\\1/p' /run/listing`,
  },
  {
    name: 'bind',
    packages: ['bind9', 'bind9-dnsutils'],
    ...unit('named'),
    process: /^\/usr\/sbin\/named/,
    read: 'dig @127.0.0.1 chaos txt version.bind >/dev/null',
  },
  {
    name: 'openldap',
    packages: ['slapd', 'ldap-utils'],
    // The package has made up the password of the directory's administrator.
    install: `systemctl start slapd
      printf 'dn: olcDatabase={1}mdb,cn=config\\nreplace: olcRootDN\\nolcRootDN: ${rootByItsSocket}\\n-\\ndelete: olcRootPW\\n' | ldapmodify ${asRoot}`,
    ...unit('slapd'),
    process: /^\/usr\/sbin\/slapd/,
    data: {
      directories: ['/var/lib/ldap', '/etc/ldap/slapd.d'],
      write: `printf 'dn: cn=%s,%s\\nobjectClass: device\\n' $1 ${ldapSuffix} | ldapadd ${asRoot}`,
    },
    read: `ldapsearch ${asRoot} -LLL -b ${ldapSuffix} objectClass=device cn`,
  },
  {
    name: 'mosquitto',
    packages: ['mosquitto', 'mosquitto-clients'],
    ...unit('mosquitto'),
    process: /^\/usr\/sbin\/mosquitto/,
    data: {
      directories: ['/var/lib/mosquitto'],
      write: 'mosquitto_pub --retain --qos 1 --topic records/$1 --message $1; pkill -USR1 -x mosquitto; sleep 1',
    },
    read: "mosquitto_sub --topic 'records/#' -W 2 || [ $? = 27 ]",
  },
  {
    name: 'etcd',
    packages: ['etcd-server', 'etcd-client'],
    ...unit('etcd'),
    process: /^\/usr\/bin\/etcd\0/,
    data: { directories: ['/var/lib/etcd'], write: 'etcdctl put records/$1 $1' },
    read: 'etcdctl get --prefix --print-value-only records/',
  },
];

/** The container keeps its numbers in the directory /srv/NAME. */
function container(name: string, engine: string, inside: string) {
  return {
    name,
    process: new RegExp(`^/bin/sh\\0.*\\0lab-${name}\\0`),
    data: { directories: [`/srv/${name}`], write: `${engine} exec ${inside} /bin/sh -c "echo $1 >>/var/records"` },
    read: `${engine} exec ${inside} /bin/busybox cat /var/records`,
  };
}

function dockerUnit(name: string, service: string): string {
  const head = '[Unit]\nRequires=docker.service\nAfter=docker.service\n[Service]';
  return `mkdir -p /srv/${name}; ${file(`/etc/systemd/system/${name}.service`, `${head}\n${service}`)}`;
}

function programOf(name: string): string {
  return idleProgram(`lab-${name}`)
    .map((word) => `'${word}'`)
    .join(' ');
}

const project = file(
  '/opt/wiki/docker-compose.yml',
  JSON.stringify({
    services: {
      app: {
        image,
        command: idleProgram('lab-wiki'),
        network_mode: 'host',
        restart: 'always',
        volumes: ['/srv/wiki:/var'],
      },
    },
  }),
);
const options = (name: string) =>
  `--name ${name} --network host --volume /srv/${name}:/var ${image} ${programOf(name)}`;

const containers: readonly Service[] = [
  {
    ...container('wiki', 'docker', 'wiki-app-1'),
    debian: [13],
    install: `mkdir -p /srv/wiki; ${project}`,
    start: 'cd /opt/wiki; docker compose up --detach',
    stop: 'cd /opt/wiki; docker compose down',
    added: 'compose:wiki directory=/opt/wiki',
  },
  {
    ...container('wiki', 'docker', 'wiki_app_1'),
    debian: [12],
    install:
      project +
      dockerUnit(
        'wiki',
        'Type=oneshot\nRemainAfterExit=yes\nWorkingDirectory=/opt/wiki\nExecStart=docker-compose up -d\nExecStopPost=docker-compose stop',
      ),
    ...unit('wiki'),
    stop: 'systemctl stop wiki; cd /opt/wiki; docker-compose down',
  },
  {
    ...container('ran', 'docker', 'ran'),
    install: dockerUnit(
      'ran',
      `ExecStartPre=-docker rm --force ran\nExecStart=docker run ${options('ran')}\nExecStop=-docker stop ran\nExecStopPost=-docker rm --force ran`,
    ),
    ...unit('ran'),
  },
  {
    ...container('started', 'docker', 'started'),
    install: `${dockerUnit('started', 'ExecStart=docker start --attach started\nExecStop=-docker stop started\nExecStopPost=docker stop started')}
      docker create ${options('started')}`,
    ...unit('started'),
  },
  {
    ...container('quadlet', 'podman', 'systemd-quadlet'),
    debian: [13],
    install: `mkdir -p /srv/quadlet; ${file(
      '/etc/containers/systemd/quadlet.container',
      `[Container]\nImage=${image}\nNetwork=host\nVolume=/srv/quadlet:/var\nExec=${programOf('quadlet')}`,
    )}`,
    ...unit('quadlet'),
  },
];

export function servicesOf(debian: Debian): Service[] {
  return [...servers, ...containers].filter((each) => each.debian?.includes(debian) ?? true);
}

export const serviceNames = [...new Set([...servers, ...containers].map(({ name }) => name))];
