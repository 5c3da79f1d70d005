import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { HostNotifier, notifierLimits } from '../../src/host/notifier.js';
import type { Notification } from '../../src/ports/notifier.js';

const limits = { ...notifierLimits, firstPauseMs: 10, longestPauseMs: 20 };

function message(id: string): Notification {
  return {
    id,
    status: 'problem',
    event: 'node-lost',
    cluster: 'lab',
    node: 'node2',
    resources: ['vm:1'],
    title: `node2 is lost (${id})`,
    text: `node2 is lost.\nOther nodes start its resources.`,
    time: '2030-01-01T00:00:00.000Z',
    sender: 'node1',
  };
}

function logged() {
  const lines: string[] = [];
  const note = (_detail: object, line: string): void => void lines.push(line);
  return { lines, log: { warn: note, error: note } };
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await sleep(5);
}

function directoryFor(t: Test): string {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-notifier-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  return directory;
}

interface Received {
  readonly body: unknown;
  readonly request: IncomingMessage;
}

/** A web server that answers requests with these statuses, and all later ones with 200. It never answers 0. */
async function webhook(t: Test, ...statuses: number[]) {
  const received: Received[] = [];
  const server = createServer(async (request, response) => {
    received.push({ body: JSON.parse(await text(request)), request });
    const status = statuses.shift() ?? 200;
    if (status !== 0) response.writeHead(status).end('the page /hooks/k3y does not work');
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => {
    server.closeAllConnections();
    server.close();
  });
  const { port } = server.address() as AddressInfo;
  return { received, url: `http://user:s3cret@127.0.0.1:${port}/hooks/k3y`, origin: `http://127.0.0.1:${port}` };
}

t.test('a command gets the message as JSON, and its sentences in the environment', async (t) => {
  const file = join(directoryFor(t), 'out');
  const script = `{ cat; printf '|%s|%s' "$HOLDFAST_TITLE" "$HOLDFAST_TEXT"; } > ${file}`;
  const notifier = new HostNotifier({ command: ['/bin/sh', '-c', script], webhook: null }, { ...logged(), limits });
  t.strictSame(await notifier.test(message('a')), [{ channel: 'command /bin/sh', problem: null }]);
  const [json = '', ...sentences] = readFileSync(file, 'utf8').split('|');
  t.strictSame(JSON.parse(json), message('a'));
  t.strictSame(sentences, [message('a').title, message('a').text]);
});

t.test('a webhook gets the message until it accepts it, and the messages keep their order', async (t) => {
  const { received, url } = await webhook(t, 500, 302);
  const { log, lines } = logged();
  const notifier = new HostNotifier({ command: null, webhook: url }, { log, limits });
  notifier.send(message('a'));
  notifier.send(message('b'));
  await until(() => received.length === 4);
  t.strictSame(
    received.map(({ body }) => body),
    ['a', 'a', 'a', 'b'].map(message),
  );
  const [{ request } = {}] = received;
  t.match(request, { method: 'POST', url: '/hooks/k3y', headers: { 'content-type': 'application/json' } });
  t.equal(lines.length, 1, 'one line reports that it does not work');
});

t.test('a failure is reported without secrets, in the log, the answer to a test and the status', async (t) => {
  const { url, origin } = await webhook(t, 404, 0, 0);
  const { log, lines } = logged();
  const notifier = new HostNotifier(
    { command: null, webhook: url },
    { log, limits: { ...limits, webhookMs: 200, giveUpMs: 0 } },
  );
  t.strictSame(await notifier.test(message('a')), [{ channel: `webhook ${origin}`, problem: 'HTTP status 404' }]);
  const remedy = "fix the channel, then run 'holdfast notify test'";
  const text = `notifications cannot be sent through the webhook ${origin} (HTTP status 404): ${remedy}`;
  t.strictSame(notifier.problems(), [{ text, remedy }]);
  t.match(await notifier.test(message('a')), [{ problem: 'no answer within 0.2 s' }]);
  notifier.send(message('b'));
  await until(() => lines.length > 0);
  t.strictSame(lines, [`the notification 'node2 is lost (b)' was dropped (webhook ${origin}): no answer within 0.2 s`]);
  t.match(await notifier.test(message('a')), [{ problem: null }]);
  t.strictSame(notifier.problems(), [], 'it works again');
});

t.test('one program runs at a time, and a hung one blocks neither the webhook nor the sender', async (t) => {
  const directory = directoryFor(t);
  const { received, url } = await webhook(t);
  const gate = join(directory, 'gate');
  // A second program at the same time would find that the directory `busy` exists.
  const script = `cd ${directory} || exit; mkdir busy || touch overlap
    while [ ! -e ${gate} ]; do sleep 0.02; done; rmdir busy; echo >> done`;
  const { log, lines } = logged();
  const notifier = new HostNotifier(
    { command: ['/bin/sh', '-c', script], webhook: url },
    { log, limits: { ...limits, queued: 3 } },
  );
  for (const id of ['a', 'b', 'c']) notifier.send(message(id));
  const tested = notifier.test(message('test'));
  await until(() => received.length === 4);
  t.strictSame(lines, []);
  notifier.send(message('d'));
  t.match(lines, [/^the notification 'node2 is lost \(d\)' was dropped \(command \/bin\/sh\): 3 others are queued$/]);
  writeFileSync(gate, '');
  t.match(await tested, [{ problem: null }, { problem: null }]);
  await until(() => readFileSync(join(directory, 'done'), 'utf8').length === 4);
  t.throws(() => readFileSync(join(directory, 'overlap')), { code: 'ENOENT' });
});

t.test('a failed program is reported with the end of its output', async (t) => {
  const failing = (command: string[]) => new HostNotifier({ command, webhook: null }, { ...logged(), limits });
  const script = 'echo "mail: cannot reach the server" >&2; exit 3';
  const [report] = await failing(['/bin/sh', '-c', script]).test(message('a'));
  t.match(report?.problem, /^exit status 3: .*cannot reach the server/);
  t.match(await failing(['/does/not/exist']).test(message('a')), [{ problem: 'it cannot be run (ENOENT)' }]);
  const [late] = await new HostNotifier(
    { command: ['/bin/sleep', '60'], webhook: null },
    {
      ...logged(),
      limits: { ...limits, commandMs: 100 },
    },
  ).test(message('a'));
  t.equal(late?.problem, 'no answer within 0.1 s');
});

t.test('the command in holdfast-monitoring(7) mails the whole message, whatever is in it', async (t) => {
  const directory = directoryFor(t);
  const { PATH } = process.env;
  t.teardown(() => {
    process.env.PATH = PATH;
  });
  writeFileSync(join(directory, 'mail'), `#!/bin/sh\n{ cat; printf '%s\\n' "$2"; } >${directory}/sent\n`, {
    mode: 0o755,
  });
  process.env.PATH = `${directory}:${PATH}`;
  const page = readFileSync(new URL('../../../src/man/holdfast-monitoring.7.md', import.meta.url), 'utf8');
  const [, script = ''] = /^holdfast notify set command -- \/bin\/sh -c '(.*)'$/m.exec(page) ?? [];
  const command = ['/bin/sh', '-c', script];
  const odd = { ...message('a'), title: '-n \\title', text: '-e \\\\files\\config %s: $HOME "denied"\n\\c more' };
  t.match(await new HostNotifier({ command, webhook: null }, { ...logged(), limits }).test(odd), [{ problem: null }]);
  t.equal(readFileSync(join(directory, 'sent'), 'utf8'), `${odd.text}\n${odd.title}\n`);
});

t.test('a program that echoes its arguments leaks no secret', async (t) => {
  const tell = async (...command: string[]) => {
    const [report] = await new HostNotifier({ command, webhook: null }, { ...logged(), limits }).test(message('a'));
    return report?.problem;
  };
  const script = 'for url in https://chat.example.org/hooks/k3y; do echo "cannot reach $url" >&2; exit 4; done';
  t.equal(await tell('/bin/sh', '-c', script), 'exit status 4: cannot reach (argument)');
  const repeat = 'echo "unknown option $0" >&2; exit 1';
  t.equal(await tell('/bin/sh', '-c', repeat, '--token=s3cret'), 'exit status 1: unknown option (argument)');
});

t.test("the cluster's channels are used as they change, besides the node's own, and none twice", async (t) => {
  const [own, wrong, right] = [await webhook(t), await webhook(t, ...Array(1_000).fill(500)), await webhook(t)];
  let cluster = { command: null, webhook: own.url };
  const notifier = new HostNotifier(
    { command: null, webhook: own.url },
    { ...logged(), limits, clusterChannels: () => cluster },
  );
  t.equal((await notifier.test(message('a'))).length, 1);
  cluster = { command: null, webhook: wrong.url };
  notifier.send(message('b'));
  await until(() => notifier.problems().length === 1);
  cluster = { command: null, webhook: right.url };
  t.strictSame(notifier.problems(), []);
  await notifier.test(message('c'));
  t.strictSame([own.received.length, right.received.length], [3, 1]);
  await sleep(10 * limits.longestPauseMs);
  const attempts = wrong.received.length;
  await sleep(10 * limits.longestPauseMs);
  t.equal(wrong.received.length, attempts, 'a removed channel is not retried');
});
