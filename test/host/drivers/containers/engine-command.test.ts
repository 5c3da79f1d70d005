import t from 'tap';
import { engineCommandsIn, isRunBy } from '../../../../src/host/drivers/containers/engine-command.js';

const read = (line: string) => engineCommandsIn(line.split(' '), '/srv/web');

t.test('a command names the containers that it runs', async (t) => {
  for (const [line, ...commands] of [
    ['/usr/bin/docker run --rm -e A=b --name web nginx', { kind: 'run', engine: 'docker', names: ['web'] }],
    ['podman --log-level=info run $ARGS --name=web nginx', { kind: 'run', engine: 'podman', names: ['web'] }],
    ['docker start --attach web db', { kind: 'start', names: ['web', 'db'] }],
    ['sh -c docker start web docker exec db run', { kind: 'start', names: ['web'] }],
    ['docker run nginx', { kind: 'run', names: [] }],
    ['/usr/sbin/nginx run'],
    ['docker ps'],
    ['docker compose pull'],
  ] as const) {
    t.hasStrict(read(line), commands, line);
    t.equal(read(line).length, commands.length);
  }
});

t.test("an option of the container's own program does not make another container the unit's", async (t) => {
  const runs = (line: string, image: string) =>
    read(line).some((each) => isRunBy(each, { name: 'db', image, labels: {} }));
  t.notOk(runs('docker run etcd --name db', 'postgres'));
  t.ok(runs('podman run --name db postgres', 'docker.io/library/postgres:latest'));
  t.ok(runs('docker run --name db $IMAGE', 'postgres'));
});

t.test('the project of Compose is where its first file is', async (t) => {
  for (const [line, projectDirectory, services] of [
    ['docker compose up --abort-on-container-exit', '/srv/web', []],
    ['docker-compose -f ../a/b.yaml -f c.yaml up -d -t 5 db', '/srv/a', ['db']],
    ['sh -c cd /opt/a docker compose up', '/opt/a', []],
    ['docker compose --project-directory /opt/b -f /etc/b.yaml up', '/opt/b', []],
  ] as const)
    t.hasStrict(read(line), [{ kind: 'compose', projectDirectory, services }], line);
});
