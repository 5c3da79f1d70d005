/**
 * An agent that does not answer may still run resources. It is known to be down only if no process listens on its
 * socket.
 */

import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { refuseIfInUse } from '../../../src/cli/watchdog/refusals.js';

async function listening(t: Test, answer: (socket: Socket) => void): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-'));
  const server = createServer(answer);
  t.teardown(() => {
    server.close();
    rmSync(directory, { recursive: true });
  });
  server.listen(join(directory, 'socket'));
  await once(server, 'listening');
  return directory;
}

const answers: Readonly<Record<string, (socket: Socket) => void>> = {
  'is silent': (socket) => setTimeout(() => socket.destroy(), 12_000).unref(),
  'hangs up': (socket) => socket.destroy(),
  'speaks another language': (socket) => socket.end('HTTP/1.0 200 OK\r\n\r\nhello'),
};

t.test('a process that listens but does not answer may be an agent with resources', { jobs: 3 }, async (t) => {
  for (const [name, answer] of Object.entries(answers))
    t.test(name, async (t) => {
      const directory = await listening(t, answer);
      await t.rejects(refuseIfInUse(join(directory, 'socket'), directory, 'now'), {
        code: 'HF_CONFLICT',
        message: /^resources may be running here: cannot reach holdfastd on .*; or restart the agent, then validate$/,
      });
    });
});

t.test('without a socket, or with that of a killed process, no agent runs', async (t) => {
  const directory = await listening(t, () => undefined);
  await t.resolves(refuseIfInUse(join(directory, 'none'), directory, 'now'));
  const dead = join(directory, 'dead');
  const killed = 'require("net").createServer().listen(process.argv[1], () => process.kill(process.pid, "SIGKILL"))';
  t.equal(spawnSync(process.execPath, ['-e', killed, dead]).signal, 'SIGKILL');
  t.ok(existsSync(dead));
  await t.resolves(refuseIfInUse(dead, directory, 'now'));
});
