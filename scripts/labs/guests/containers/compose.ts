/**
 * A Compose project as people publish them, with a database, a job and restart policies, and a client that commits all the
 * time. No container may run on two nodes, and no acknowledged row may be lost.
 */

import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { until } from '../../command.js';
import { print, type Step } from '../../steps.js';
import { patienceMs } from '../guests.js';
import { downloadPackages } from '../images.js';
import { type GuestLab, sharedDisk } from '../lab.js';
import type { Commit } from '../stack/client.js';
import { createDatabase, mountPoint, programsOf, serviceAddress, storedRows } from '../stack/database.js';
import { idleProgram, image, setUpEngines, writeOnAll } from './engines.js';
import { Sightings } from './sightings.js';

const sid = 'compose:shop';
const data = '/shared/shop';
const marks = /cluster_name=(lab-db)\0|\0(lab-shop)\0/g;
/** Debian's PostgreSQL runs in the small image. */
const programs = ['/usr:/usr:ro', '/usr/lib:/lib:ro', '/usr/lib64:/lib64:ro', '/etc/passwd:/etc/passwd:ro'];

function composeFile(binaries: string, user: string): string {
  const psql = `${binaries}/psql --host ${serviceAddress} --username postgres`;
  return `x-common: &common
  image: ${image}
  network_mode: host
services:
  db:
    <<: *common
    user: '${user}'
    command: ${binaries}/postgres -D /db/data -k /dev/shm -c cluster_name=lab-db
    stop_signal: SIGINT
    volumes: [${programs}, "\${DATA}:/db"]
    restart: always
    healthcheck:
      test: ${binaries}/pg_isready --host ${serviceAddress}
      interval: 1s
      retries: 60
  migrate:
    <<: *common
    command: [/bin/sh, -c, 'table=orders; ${psql} --command "CREATE TABLE IF NOT EXISTS $$table (id integer)"']
    volumes: [${programs}]
    depends_on: { db: { condition: service_healthy } }
  web:
    <<: *common
    command: ${JSON.stringify(idleProgram('lab-shop'))}
    restart: unless-stopped
    depends_on: { migrate: { condition: service_completed_successfully } }
`;
}

export async function compose(lab: GuestLab, step: Step): Promise<void> {
  await step('the nodes get Docker, a project, and a database on shared storage', async () => {
    await setUpEngines(lab);
    await createDatabase(lab);
    await lab.shell(1, `mount ${sharedDisk} ${mountPoint}; cp --archive ${mountPoint} ${data}; umount ${mountPoint}`);
    writeOnAll(
      lab,
      '/srv/shop/compose.yaml',
      composeFile(programsOf(lab, 1), (await lab.run(1, 'id', '--user', 'postgres')).trim()),
    );
    writeOnAll(lab, '/srv/shop/.env', `DATA=${data}\n`);
  });
  const log = lab.shared('commits.log');
  writeFileSync(log, '');
  const endClient = await lab.client(
    fileURLToPath(new URL('../stack/client.js', import.meta.url)),
    serviceAddress,
    log,
  );
  const sightings = new Sightings(lab, marks);
  const commits = (): Commit[] =>
    readFileSync(log, 'utf8')
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line));
  let node = 0;
  const survives = (name: string, event: () => Promise<unknown>): Promise<void> =>
    step(`${name}: nothing runs twice, and no row is lost`, async () => {
      await event();
      const sinceMs = Date.now();
      const serves = async (): Promise<boolean> => {
        [node = 0] = sightings.nodesOf('lab-db');
        const isWhole =
          sightings.nodesOf('lab-shop').includes(node) &&
          (await lab.status(node))?.services.every(({ running }) => running) === true;
        return isWhole && (commits().at(-1)?.atMs ?? 0) > sinceMs;
      };
      await until('the project to serve', serves, 3 * patienceMs);
      // A late restart has to show, and the next event needs rows to lose.
      await sleep(3_000);
      const [acknowledged, stored] = [commits(), await storedRows(lab, node)];
      const lost = acknowledged.filter(({ row }) => !stored.has(row)).length;
      if (lost > 0) throw new Error(`${lost} of ${acknowledged.length} acknowledged rows are lost`);
      if (sightings.doubles.size > 0) throw new Error(`these have run twice: ${[...sightings.doubles]}`);
    });
  const holdfast = (line: string): Promise<string> => lab.shell(1, `holdfast ${line}`);
  const expectIncident = (words: string): Promise<unknown> =>
    until(`an incident with "${words}"`, async () => (await holdfast('incidents')).includes(words), patienceMs);
  try {
    await survives('it is added with one command', async () => {
      await holdfast(`add ocf:ip --agent IPaddr2 ip=${serviceAddress} cidr_netmask=24 --stack shop`);
      await holdfast(`add ${sid} directory=/srv/shop --stack shop --wait`);
    });
    await survives('a move', () => holdfast(`relocate stack:shop node${(node % lab.machines.length) + 1} --wait`));
    await survives('a crash that Docker repairs', async () => {
      await lab.shell(node, "pkill -KILL --full '^/bin/sh .* lab-shop$'");
      await expectIncident('Docker restarted it');
    });
    const victim = node;
    await survives('a power loss', () => lab.powerOff(victim));
    await survives("the old node's return", async () => {
      await lab.boot(victim);
      await lab.untilWhole(patienceMs);
      await lab.shell(victim, 'systemctl start docker; ! docker start shop-web-1');
    });
    await survives('an upgrade of Docker', () => upgradeDocker(lab));
    await survives('a reboot of all nodes', async () => {
      await Promise.all(lab.machines.map((each) => lab.reboot(each)));
      await lab.boot(...lab.machines);
      await lab.untilWhole(3 * patienceMs);
    });
    print(`\n${commits().length} rows were acknowledged\n\n${await holdfast('incidents')}`);
    await step('it is removed, and stops', async () => {
      await holdfast('remove stack:shop --yes --wait');
      if (sightings.look().size > 0) throw new Error('a container is still running');
    });
  } finally {
    endClient();
    sightings.end();
  }
}

async function upgradeDocker(lab: GuestLab): Promise<void> {
  cpSync(await downloadPackages(lab.images, ['docker.io']), lab.shared('docker'), { recursive: true });
  // Debian's package leaves the restart to the administrator.
  const script = `DEBIAN_FRONTEND=noninteractive dpkg --force-confold --install /shared/docker/containerd_*.deb /shared/docker/docker.io_*.deb
    systemctl restart docker`;
  await Promise.all(lab.machines.map((node) => lab.shell(node, script)));
}
