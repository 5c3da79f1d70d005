/** `scripts/lab` restarts, holds and pauses the agent of a node. A small program stands in for the agent. */

import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import type { Lab } from '../../scripts/labs/cluster/lab.js';
import { labFor, machinePid } from '../fixtures/labs/lab-cluster.js';
import { needsRoot } from '../fixtures/needs-root.js';
import { eventually } from '../fixtures/patience.js';

const agent = fileURLToPath(new URL('../fixtures/labs/lab-agent.js', import.meta.url));

const isRunning = async (lab: Lab) => (await lab.try('agent-pid', 1)).code === 0;
const starts = async (lab: Lab) => (await lab.run('log', 1)).split('\n').length;
const state = (pid: string) => /^State:\s+(\S)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1];

async function restarts(t: Test, lab: Lab): Promise<void> {
  for (const verb of ['agent-kill', 'agent-term']) {
    const before = await lab.run('agent-pid', 1);
    const count = await starts(lab);
    await lab.run(verb, 1);
    const isBack = async () => (await isRunning(lab)) && (await starts(lab)) > count;
    await eventually(`a restart after ${verb}`, isBack);
    t.not(await lab.run('agent-pid', 1), before, 'a new process');
  }
}

async function holds(t: Test, lab: Lab): Promise<void> {
  await lab.run('agent-hold', 1);
  t.ok(await isRunning(lab), 'agent-hold does not end the agent');
  await lab.run('agent-kill', 1);
  await sleep(1_000);
  t.notOk(await isRunning(lab), 'not restarted after three times RESTART_MS');
  t.match((await lab.try('agent-kill', 1)).err, /^lab: no agent runs on node 1$/);
  await lab.run('agent-unhold', 1);
  await eventually('a restart after agent-unhold', () => isRunning(lab));
  await lab.run('agent-stop', 1);
  await lab.run('agent-stop', 1);
  await eventually('the end after agent-stop', async () => !(await isRunning(lab)));
  await lab.run('agent-start', 1);
  await lab.run('agent-start', 1);
  t.ok(await isRunning(lab), 'started');
}

async function pauses(t: Test, lab: Lab): Promise<void> {
  const pid = await lab.run('agent-pid', 1);
  await lab.run('agent-pause', 1);
  t.equal(state(pid), 'T');
  await lab.run('agent-resume', 1);
  t.not(state(pid), 'T');
}

async function boots(t: Test, lab: Lab): Promise<void> {
  await lab.run('agent-stop', 1);
  await lab.run('power-off', 1);
  t.match((await lab.try('emulator', 1, 'status')).err, /no power/);
  await lab.run('boot', 1);
  await eventually('the agent, which agent-stop holds until the next boot', () => isRunning(lab));
  const emulatorLines = () => readFileSync(lab.path(1, 'emulator.log'), 'utf8').split('\n').length;
  const before = emulatorLines();
  process.kill(machinePid(lab, 1), 'SIGKILL');
  await eventually('the agent to die with its machine', async () => !(await isRunning(lab)));
  const status = await lab.run('emulator', 1, 'status');
  t.doesNotThrow(() => JSON.parse(status), 'the watchdog is still there after a reset');
  await lab.run('boot', 1);
  t.equal(emulatorLines(), before, 'and a boot does not start a new one');
}

t.test('the agent of a node', needsRoot, async (t) => {
  const lab = labFor(t, { NOAGENT: '', AGENT: agent, AGENT_ENV: 'GREETING=hello' });
  await lab.run('up', 1);
  const said = await eventually('the agent to start', async () => (await lab.try('log', 1)).out);
  t.match(JSON.parse(said), { greeting: 'hello', arguments: ['--config', lab.path(1, 'holdfast.conf')] });
  await lab.run('in', 1, 'test', '-S', lab.path(1, 'watchdog.sock'));
  await lab.run('emulator', 1, 'no-reboot', 'on');
  const status = await lab.run('emulator', 1, 'status');
  t.doesNotThrow(() => JSON.parse(status), 'the emulator answers');
  for (const [name, part] of Object.entries({ restarts, holds, pauses, boots })) {
    await t.test(name, (t) => part(t, lab));
  }
});
