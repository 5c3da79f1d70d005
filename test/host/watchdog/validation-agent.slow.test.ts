/** An agent that starts during or after a validation. */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { AgentClient } from '../../../src/cli/kit/agent-client.js';
import { readBootId } from '../../../src/host/os/machine.js';
import type { Begin } from '../../../src/host/watchdog/validation-record.js';
import { processStart } from '../../../src/host/watchdog/validation-verdict.js';
import { EmulatedNode } from '../../fixtures/watchdog/emulated-machine.js';

const daemon = fileURLToPath(new URL('../../../src/daemon/holdfastd.js', import.meta.url));

const begin: Begin = {
  ...{ step: 'begin', run: '0123456789abcdef', device: '/dev/watchdog0', driver: 'dog', kind: 'hardware' },
  ...{ identity: 'a dog', board: 'a board', machine: null, firmware: null, bootId: readBootId(), pid: process.pid },
  ...{ pidStarted: (await processStart(process.pid)) ?? '', bootMs: 0, wallMs: Date.now(), timeoutAskedS: 10 },
};

/** Starts an agent with this record of steps and an emulated watchdog that it could use. Returns its status. */
async function statusAfter(t: Test, run: string): Promise<unknown> {
  const machine = await EmulatedNode.start(t);
  const directory = t.testdir({});
  const [stateDir, config] = [join(directory, 'state'), join(directory, 'holdfast.conf')];
  mkdirSync(join(stateDir, 'watchdog'), { recursive: true });
  writeFileSync(join(stateDir, 'watchdog', 'run'), run);
  const socket = `${machine.socket}.agent`;
  const lines = [`stateDir = "${stateDir}"`, `socket = "${socket}"`, '[watchdog]', `emulator = "${machine.socket}"`];
  writeFileSync(config, lines.join('\n'));
  const child = spawn(process.execPath, [daemon, '--config', config], { stdio: ['ignore', 'pipe', 'inherit'] });
  t.teardown(() => ended(child));
  for await (const line of createInterface(child.stdout)) if (line.includes('UNPROTECTED')) break;
  return new AgentClient(socket).get('/v1/status');
}

async function ended(child: ChildProcess): Promise<void> {
  const exit = once(child, 'exit');
  child.kill('SIGKILL');
  await exit;
}

function noWatchdog(detail: RegExp) {
  return { protection: 'UNPROTECTED (no watchdog)', watchdog: { device: null, state: 'refused', detail } };
}

t.test('during a validation an agent uses no watchdog, not even another one', async (t) => {
  const status = await statusAfter(t, `${JSON.stringify(begin)}\n`);
  const why = /^\/dev\/watchdog0 is being validated by process \d+, which will reset this node: .* restart this agent$/;
  t.match(status, noWatchdog(why));
});

t.test('with a damaged record of steps an agent uses no watchdog', async (t) => {
  const damaged = JSON.stringify({ ...begin, wallMs: 1e18 });
  const status = await statusAfter(t, `${damaged}\n{"step":"last-pet-due","bootMs":1}\n`);
  t.match(status, noWatchdog(/watchdog\/run is damaged, /));
});

t.test('after a validation an agent uses its watchdog', async (t) => {
  const status = await statusAfter(t, `${JSON.stringify({ ...begin, bootId: 'an earlier one' })}\n`);
  t.match(status, { protection: 'UNPROTECTED (emulated)', watchdog: { kind: 'emulated', state: 'idle' } });
});
