import { execFile } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { createConnection, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { loginOf, SlicedConnection } from '../../src/api/socket.js';
import { createStatusServer } from '../../src/api/status-server.js';
import { loadNative } from '../../src/host/os/native.js';
import { FakeAgentControl } from '../fixtures/agent/fake-agent-control.js';

interface Pair {
  readonly client: Socket;
  readonly connection: SlicedConnection;
}

interface Owner {
  teardown(end: () => void): unknown;
}

function connect(test: Owner): Promise<Pair> {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-slices-'));
  return new Promise((resolve) => {
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      resolve({ client, connection: new SlicedConnection(socket) });
    });
    server.listen(join(directory, 's'));
    const client = createConnection({ path: join(directory, 's'), allowHalfOpen: true });
    client.on('error', () => undefined);
    test.teardown(() => {
      client.destroy();
      server.close();
      rmSync(directory, { recursive: true });
    });
  });
}

t.test('bytes arrive in order, one slice per turn of the event loop', async (t) => {
  const { client, connection } = await connect(t);
  const sent = Buffer.from(Array.from({ length: 100_000 }, (_, at) => at % 251));
  client.end(sent);
  const slices: Buffer[] = [];
  let turn = 0;
  const turns: number[] = [];
  const count = () => {
    turn += 1;
    if (!connection.readableEnded) setImmediate(count);
  };
  setImmediate(count);
  connection.on('data', (slice: Buffer) => {
    slices.push(slice);
    turns.push(turn);
  });
  await new Promise((resolve) => connection.once('end', resolve));
  t.ok(Buffer.concat(slices).equals(sent));
  t.ok(Math.max(...slices.map((slice) => slice.length)) <= 512);
  // Two, because a slice may arrive before or after the turn is counted.
  const most = Math.max(...turns.map((each) => turns.filter((other) => other === each).length));
  t.ok(most <= 2, `${most} slices in one turn`);
  connection.destroy();
});

t.test('the last answer reaches a client that is still sending', async (t) => {
  const { client, connection } = await connect(t);
  client.write(Buffer.alloc(150_000));
  await new Promise((resolve) => connection.once('readable', resolve));
  connection.write('the answer');
  connection.destroySoon();
  const answer = await new Promise((resolve) => client.once('data', (bytes) => resolve(bytes.toString())));
  t.equal(answer, 'the answer');
  client.end();
  await new Promise((resolve) => connection.once('close', resolve));
  t.pass('the connection ends when the client does');
});

t.test('a client that never stops sending is disconnected', async (t) => {
  const { client, connection } = await connect(t);
  let sent = 0;
  const send = () => {
    sent += 65_536;
    client.write(Buffer.alloc(65_536), (error) => error ?? send());
  };
  send();
  connection.destroySoon();
  const before = performance.now();
  await new Promise((resolve) => connection.once('close', resolve));
  t.ok(performance.now() - before < 5_000, 'the limit is 1 s or 1 MiB');
  t.ok(sent < 4_194_304, 'the limit is 1 MiB, plus the buffers of the kernel');
});

const adminGid = 54_321;
const native = loadNative();
const directory = mkdtempSync(join(tmpdir(), 'holdfast-clients-'));
chmodSync(directory, 0o755);
const socketPath = join(directory, 's');
const server = createStatusServer({
  socketPath,
  control: new FakeAgentControl(),
  clientCredentials: (fd) => {
    const credentials = native.peerCredentials(fd);
    if (typeof credentials === 'number') throw new Error(`errno ${credentials}`);
    return credentials;
  },
  adminGid,
  log: { warn: () => undefined, error: () => undefined },
});
await server.listen();
t.teardown(async () => {
  await server.close();
  rmSync(directory, { recursive: true });
});

const request = `
  const { request } = require('node:http');
  const [socketPath, method, path] = process.argv.slice(1);
  request({ socketPath, method, path, agent: false }, (response) => console.log(response.statusCode)).end();`;

/** Sends a request as the given user and groups, and returns the HTTP status. */
function ask(user: readonly string[], method: string, path: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const args = [...user, process.execPath, '-e', request, socketPath, method, path];
    execFile('setpriv', args, { cwd: '/' }, (error, stdout) =>
      error === null ? resolve(stdout.trim()) : reject(error),
    );
  });
}

const remove = ['POST', '/v1/resources/ocf:none/remove'] as const;
const asUser = (groups: readonly string[]) => ['--reuid=65534', '--regid=65534', ...groups, '--'];

t.test(
  'the kernel identifies clients by user and groups',
  { skip: process.getuid?.() === 0 ? false : 'only root can become another user' },
  async (t) => {
    t.equal(await ask(['--'], ...remove), '404', 'root may make changes');
    const stranger = asUser(['--clear-groups']);
    t.equal(await ask(stranger, 'GET', '/v1/status'), '200', 'another user may read');
    t.equal(await ask(stranger, ...remove), '403', 'but not make changes');
    t.equal(await ask(asUser(['--groups=54320,54322']), ...remove), '403', 'not in other groups either');
    t.equal(
      await ask(asUser([`--groups=54320,${adminGid}`]), ...remove),
      '404',
      'with the admin group as a supplementary group',
    );
    t.equal(
      await ask(['--reuid=65534', `--regid=${adminGid}`, '--clear-groups', '--'], ...remove),
      '404',
      'or as the effective group',
    );
  },
);

t.test('a client that has become root is identified by its login', async (t) => {
  const client = { pid: 7, uid: 0, gid: 0 };
  t.equal(
    loginOf(client, () => '1000'),
    1_000,
  );
  t.equal(
    loginOf(client, () => '4294967295'),
    null,
    'a service has no login',
  );
  t.equal(
    loginOf(client, () => null),
    null,
    'the kernel may lack this',
  );
  t.equal(
    loginOf({ ...client, pid: 0 }, () => '1000'),
    null,
    'the process is in another namespace',
  );
});
