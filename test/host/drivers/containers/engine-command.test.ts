import t from 'tap';
import { engineCommandIn } from '../../../../src/host/drivers/containers/engine-command.js';

const read = (line: string) => engineCommandIn(line.split(' '), '/srv/web');

t.test('the name, policy and image of a container are found among other options', async (t) => {
  const container = { kind: 'run', name: 'web', policy: 'always', image: 'nginx' };
  t.match(read('/usr/bin/docker run --rm -it -e A=b --name web --restart=always nginx -v /a:/b'), {
    ...container,
    endsWithContainer: true,
    mounts: { length: 0 },
  });
  t.match(read('podman --log-level=info run $ARGS -dt --name=web --restart always nginx'), {
    ...container,
    engine: 'podman',
    endsWithContainer: false,
  });
  for (const line of ['/usr/sbin/nginx run', 'docker ps', 'docker compose pull']) t.equal(read(line), null, line);
});

t.test('each way to write a mount', async (t) => {
  for (const [option, type, source, isReadOnly] of [
    ['-v data:/d', 'volume', 'data', false],
    ['-v/srv/a:/d:Z,ro', 'bind', '/srv/a', true],
    ['--volume=./a:/d', 'bind', '/srv/web/a', false],
    ['-v /d', 'volume', '', false],
    ['--mount type=bind,src=/srv/a,dst=/d,readonly', 'bind', '/srv/a', true],
    ['--mount source=data,target=/d,ro=false', 'volume', 'data', false],
    ['--tmpfs /d:size=1m', 'tmpfs', '', false],
  ] as const)
    t.hasStrict(read(`docker run ${option} nginx`), { mounts: [{ type, source, target: '/d', isReadOnly }] }, option);
});

t.test('the project of Compose is where its first file is', async (t) => {
  for (const [line, projectDirectory, services, endsWithContainer] of [
    ['docker compose up --abort-on-container-exit', '/srv/web', [], true],
    ['docker-compose -f ../a/b.yaml -f c.yaml up -d -t 5 db', '/srv/a', ['db'], false],
    ['sh -c cd /opt/a docker compose up', '/opt/a', [], false],
    ['docker compose --project-directory /opt/b -f /etc/b.yaml up', '/opt/b', [], false],
  ] as const)
    t.hasStrict(read(line), { kind: 'compose', projectDirectory, services, endsWithContainer }, line);
});
