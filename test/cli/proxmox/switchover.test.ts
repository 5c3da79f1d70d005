/** `holdfast proxmox`, against an agent that answers from a script. */

import t from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { exitCodes } from '../../../src/cli/kit/output.js';
import { HoldfastError } from '../../../src/core/errors.js';
import type { ProxmoxStatus } from '../../../src/status/proxmox.js';
import { FakeAgentControl } from '../../fixtures/agent/fake-agent-control.js';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';
import { directory } from '../../fixtures/proxmox/pve-directory.js';

const socketPath = directory(t).path('holdfast.sock');
const control = new FakeAgentControl();
control.report = { ...control.report, services: [] };
const log = { warn: () => undefined, error: () => undefined };
const clientCredentials = () => ({ pid: process.pid, uid: 0, gid: 0 });
const server = createStatusServer({ socketPath, control, clientCredentials, log });
await server.listen();
process.env.HOLDFAST_SOCKET = socketPath;
t.teardown(() => server.close());

const node = { name: 'node1', stage: 'observing', version: '5.2.0' } as const;
const observing: ProxmoxStatus = { manager: 'proxmox', waitsFor: null, nodes: [node], unadopted: [], findings: [] };
const managing: ProxmoxStatus = { ...observing, manager: 'holdfast' };
const takingOver: ProxmoxStatus = { ...observing, manager: 'taking-over', waitsFor: 'a daemon' };
const finding = (level: 'problem' | 'warning'): ProxmoxStatus => ({
  ...observing,
  findings: [{ level, text: 'odd\x1b[2J' }],
});

/** The agent gives these answers in turn, and repeats the last. */
async function run(words: string, ...answers: ProxmoxStatus[]) {
  const requests: string[] = [];
  const request = (name: string) => async () => {
    if (answers[0]?.findings[0]?.level === 'problem') throw new HoldfastError('HF_CONFLICT', 'not ready');
    requests.push(name);
    return observing;
  };
  const status = () => (answers.length > 1 ? answers.shift() : answers[0]) ?? observing;
  control.proxmoxControl = {
    status,
    takeOver: request('take-over'),
    giveBack: request('give-back'),
    refusal: () => null,
  };
  return { ...(await runHoldfast(['proxmox', ...words.split(' ')])), requests: requests.join() };
}

t.test('check changes nothing, and its exit code says whether the cluster is ready', async (t) => {
  t.not((await runHoldfast(['proxmox', 'check'])).exitCode, exitCodes.done, 'it fails on other hosts');
  for (const [status, exitCode] of [
    [observing, exitCodes.done],
    [finding('warning'), exitCodes.warned],
    [finding('problem'), exitCodes.failed],
    [takingOver, exitCodes.failed],
  ] as const) {
    const ended = await run('check', status);
    t.has(ended, { exitCode, requests: '' });
    t.notOk(ended.stdout.includes('\x1b'));
  }
});

t.test('a switchover is requested once, and followed until every agent is back', async (t) => {
  const taken = await run('take-over', observing, takingOver, takingOver, managing);
  t.has(taken, { exitCode: exitCodes.done, requests: 'take-over' });
  t.equal(taken.stderr.match(/a daemon/g)?.length, 1);
  const givingBack: ProxmoxStatus = { ...takingOver, manager: 'giving-back' };
  const restarting: ProxmoxStatus = {
    ...observing,
    nodes: [
      { ...node, stage: null },
      { ...node, name: 'node2' },
    ],
  };
  const given = await run('give-back --json', managing, givingBack, restarting, observing);
  t.has(given, { exitCode: exitCodes.done, requests: 'give-back' });
  t.strictSame(JSON.parse(given.stdout), observing);
});

t.test('a take-over that is refused, undone or unfinished does not succeed', async (t) => {
  t.match(await run('take-over', finding('problem')), { exitCode: exitCodes.nothingDone, stderr: /PROBLEM/ });
  t.has(await run('take-over', observing, observing), { exitCode: exitCodes.nothingDone });
  t.has(await run('take-over --timeout 1', observing, takingOver), { exitCode: exitCodes.outcomeUnknown });
});

t.test('a take-over ends only when the guests are adopted', async (t) => {
  const answers = [observing, managing, { ...managing, unadopted: ['vm:100'] }, managing, managing];
  let asked = 0;
  control.proxmoxControl = {
    status: () => answers[asked++] ?? managing,
    takeOver: async () => observing,
    giveBack: async () => observing,
    refusal: () => null,
  };
  t.has(await runHoldfast(['proxmox', 'take-over']), { exitCode: exitCodes.done });
  t.equal(asked, 4);
});
