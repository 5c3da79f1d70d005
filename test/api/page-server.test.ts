/** The page's server refuses every client that does not have its link. */

import { request } from 'node:http';
import { connect, type Socket } from 'node:net';
import t, { type Test } from 'tap';
import { PageServer, type PageServerOptions } from '../../src/api/page-server.js';
import { HoldfastError } from '../../src/core/errors.js';

const html = `<!doctype html><html lang="en">
<meta http-equiv="content-security-policy" content="default-src 'none'"><p>the page`;

interface Reply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly text: string;
}

async function started(t: Test, options: Partial<PageServerOptions> = {}) {
  const links: string[] = [];
  const server = await PageServer.start({
    html,
    kind: 'live',
    port: 0,
    maxBodyBytes: 1_000,
    answer: async ({ method, path, query, body }) => ({ method, path, query: query.toString(), body }),
    onLink: (link) => links.push(link),
    ...options,
  });
  t.teardown(() => server.close());
  const port = Number(new URL(links[0] ?? '').port);
  const ask = (method: string, path: string, headers: Record<string, string> = {}, body?: string): Promise<Reply> =>
    new Promise((resolve, reject) => {
      const sent = { 'content-type': 'application/json', connection: 'close', ...headers };
      const asked = request({ host: '127.0.0.1', port, method, path, headers: sent }, async (response) => {
        let text = '';
        for await (const part of response) text += part;
        resolve({ status: response.statusCode ?? 0, headers: response.headers, text });
      });
      asked.once('error', reject).end(body);
    });
  const token = (link = links.at(-1)): string => link?.split('#token=')[1] ?? '';
  const exchange = (given: string) => ask('POST', '/key', {}, JSON.stringify({ token: given }));
  const enter = async () => ({ authorization: `Bearer ${JSON.parse((await exchange(token())).text).key}` });
  return { links, port, ask, token, exchange, enter };
}

t.test('the page is served with its policy, and says what it shows', async (t) => {
  const { ask } = await started(t);
  const { status, headers, text } = await ask('GET', '/');
  t.equal(status, 200);
  t.match(text, '<html data-server="live" lang="en">');
  t.equal(headers['content-security-policy'], "default-src 'none'; frame-ancestors 'none'");
  t.match(headers, { 'x-content-type-options': 'nosniff', 'referrer-policy': 'no-referrer' });
});

t.test('only a browser with the link gets answers', async (t) => {
  const { ask, links, token, exchange, enter } = await started(t);
  const first = token();
  t.equal((await ask('GET', '/api/cluster')).status, 403);
  t.equal((await ask('GET', '/api/cluster', { authorization: 'Bearer ' })).status, 403);
  t.equal((await ask('GET', '/api/cluster', { authorization: `Bearer ${first}` })).status, 403, 'the link is no key');
  t.equal((await exchange('wrong')).status, 403);
  const key = await enter();
  const { status, text } = await ask('GET', '/api/cluster?after=3', key);
  t.equal(status, 200);
  t.same(JSON.parse(text), { method: 'GET', path: '/cluster', query: 'after=3' });
  t.equal((await exchange(first)).status, 403, 'a link works once');
  t.equal(links.length, 2, 'so there is a new one');
  t.equal((await ask('PUT', '/api/cluster', key)).status, 404);
  t.equal((await ask('GET', '/etc/passwd', key)).status, 404);
  for (let browser = 0; browser < 8; browser++) await enter();
  t.equal((await ask('GET', '/api/cluster', key)).status, 403, 'the first of nine browsers has to make room');
});

t.test('a foreign web site gets nothing, even with a name that resolves to this host', async (t) => {
  const { ask, port, enter } = await started(t);
  const key = await enter();
  const own = `http://127.0.0.1:${port}`;
  t.equal((await ask('GET', '/api/cluster', { ...key, origin: own })).status, 200);
  for (const origin of ['https://evil.example', 'null', `${own}.evil.example`, `http://localhost:${port}`]) {
    t.equal((await ask('GET', '/api/cluster', { ...key, origin })).status, 403, origin);
  }
  // A tunnel may begin at any port.
  for (const host of ['localhost:8000', '127.0.0.1:8000', '[::1]:8000']) {
    t.equal((await ask('GET', '/api/cluster', { ...key, host, origin: `http://${host}` })).status, 200, host);
  }
  for (const host of [`evil.example:${port}`, 'evil.example', '127.0.0.1.evil.example', 'evil.localhost']) {
    t.equal((await ask('GET', '/', { host })).status, 403, host);
    t.equal((await ask('GET', '/api/cluster', { ...key, host })).status, 403, host);
  }
});

t.test('requests that are too large or malformed are refused', async (t) => {
  const { ask, enter } = await started(t);
  const key = await enter();
  const large = JSON.stringify('x'.repeat(1_001));
  t.equal((await ask('POST', '/api/change', key, large)).status, 413);
  t.equal((await ask('POST', '/api/change', { ...key, 'transfer-encoding': 'chunked' }, large)).status, 413);
  t.equal((await ask('POST', '/api/change', key, '{')).status, 400);
  t.equal((await ask('POST', '/api/change', { ...key, 'content-type': 'text/plain' }, '{}')).status, 415);
  t.equal((await ask('POST', '/key', {}, JSON.stringify({ token: 'x'.repeat(2_000) }))).status, 413);
  t.equal((await ask('GET', '/', { cookie: 'x'.repeat(10_000) })).status, 431);
  t.equal((await ask('POST', '/api/change', key, '{"a":1}')).status, 200, 'and the server keeps running');
});

t.test('a refusal and a bug each have a message', async (t) => {
  const errors = [new HoldfastError('HF_FORBIDDEN', 'not this'), new Error('undefined is not a function')];
  const answer = async () => Promise.reject(errors.shift());
  const { ask, enter } = await started(t, { answer });
  const key = await enter();
  t.match(JSON.parse((await ask('GET', '/api/a', key)).text), { error: { code: 'HF_FORBIDDEN', message: 'not this' } });
  t.match(JSON.parse((await ask('GET', '/api/a', key)).text), { error: { code: 'HF_INTERNAL', message: /a bug/ } });
});

t.test('a thousand idle connections do not lock the browser out', async (t) => {
  const { ask, port, enter } = await started(t);
  const key = await enter();
  const sockets: Socket[] = [];
  t.teardown(() => {
    for (const socket of sockets) socket.destroy();
  });
  for (let i = 0; i < 1_000; i++) sockets.push(connect(port, '127.0.0.1').on('error', () => undefined));
  t.equal((await ask('GET', '/api/cluster', key)).status, 200);
  t.equal((await ask('GET', '/')).status, 200);
});

t.test('a port that is in use is named', async (t) => {
  const { port } = await started(t);
  const options = {
    html,
    kind: 'live',
    port,
    maxBodyBytes: 1,
    answer: async () => null,
    onLink: () => undefined,
  } as const;
  await t.rejects(PageServer.start(options), { code: 'HF_ARGUMENT', message: new RegExp(`port ${port} .*--port`) });
});
