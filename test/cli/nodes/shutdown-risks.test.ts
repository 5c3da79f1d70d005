import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { packageVersion, versionHeader } from '../../../src/api/version.js';
import { output } from '../../../src/cli/kit/output.js';
import { withDelayWarnings } from '../../../src/cli/nodes/shutdown-risks.js';

t.test('while a shutdown is prepared, what it waits for is printed once', async (t) => {
  // A path in a socket address has at most 107 bytes.
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const socket = join(directory, 'agent.sock');
  let end = (_code: number): void => undefined;
  const shutdown = new Promise<number>((resolve) => {
    end = resolve;
  });
  let asked = 0;
  const warnings = [
    { about: 'quorum', text: 'this node is not powered off yet' },
    { about: 'watchdog', text: 'something else' },
  ];
  const server = createServer(({ url }, response) => {
    response.setHeader(versionHeader, packageVersion);
    if (url === '/v1/resources') return response.end('{"resources":[{"sid":"vm:1","timeoutMigrateS":1200}]}');
    asked += 1;
    if (asked === 4) end(7);
    if (asked === 2) return response.destroy();
    const blocked = { sid: 'vm:2', reason: 'it failed', retryInS: 30 - asked, restart: 'if 1 more attempt fails' };
    const nodes = ['a', 'b'].map((name) => ({ name, staying: [blocked] }));
    const services = [{ sid: 'vm:1', state: 'migrate', node: 'a' }];
    return response.end(JSON.stringify({ local: { name: 'a' }, warnings, nodes, services }));
  });
  await new Promise<void>((listening) => server.listen(socket, listening));
  t.teardown(() => server.close());
  const printed: string[] = [];
  const { write } = output.stderr;
  t.teardown(() => Object.assign(output.stderr, { write }));
  Object.assign(output.stderr, { write: (text: string) => printed.push(text) });
  t.equal(await withDelayWarnings({ socket }, shutdown, 1), 7);
  t.match(printed, [/this node is not powered off yet/, /vm:2 cannot leave a yet/, /vm:1 is still .* than 20 min/]);
  t.equal(printed.length, 3);
  await t.rejects(withDelayWarnings({ socket }, Promise.reject(new Error('refused')), 1), { message: 'refused' });
});
