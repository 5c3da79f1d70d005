/** Types command lines into an interactive bash, so that readline splits the words and inserts the completions. */

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync } from 'node:fs';
import { createServer } from 'node:http';
import { promisify } from 'node:util';
import t from 'tap';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';
import { exampleCluster, oddGuest } from '../../fixtures/help.js';
import { holdfastProgram } from '../../fixtures/host/node-program.js';

const cluster = await exampleCluster(t);
cluster.write('script.bash', (await runHoldfast(['completion'])).stdout);
cluster.write('cluster.toml', '');
cluster.write('pve.txt', '');
mkdirSync(cluster.path('pve-copy'));

/** Returns the words after `holdfast` when these keys have been typed. */
async function afterTyping(keys: string, socket = cluster.path('socket')): Promise<string[]> {
  const env = { PATH: process.env.PATH, HOLDFAST_SOCKET: socket, INPUTRC: '/dev/null', HISTFILE: '', TERM: 'dumb' };
  const shell = promisify(execFile)('bash', ['--norc', '-i'], { cwd: cluster.directory, env });
  const preparation = `holdfast() { '${process.execPath}' '${holdfastProgram}' "$@"; }; . ./script.bash`;
  // Ctrl-A goes to the beginning of the line, so that the line is printed and not run.
  shell.child.stdin?.end(`${preparation}\nholdfast ${keys}\x01printf '%s\\n' \n`);
  return (await cluster.whileTimePasses(shell)).stdout.split('\n').slice(1, -1);
}

/** What is typed before Tab, and the last word after it. */
const cases: Readonly<Record<string, readonly (readonly [typed: string, completed: string])[]>> = {
  'commands and options': [
    ['mainten', 'maintenance'],
    ['maintenance en', 'enable'],
    ['help rules rem', 'remove'],
    ['--json start vm:web --wait-t', '--wait-timeout'],
    ['status --soc', '--socket'],
    ['cluster ins', 'ins'],
  ],
  'files, directories and programs': [
    ['apply clu', 'cluster.toml'],
    ['import pv', 'pve-copy/'],
    ['export --store pv', 'pve-copy/'],
    ['doctor --config=clu', '--config=cluster.toml'],
    ['add ocf:x --from password=clu', 'password=cluster.toml'],
    ['notify set command -- printen', 'printenv'],
  ],
  choices: [
    ['status --state er', 'error'],
    ['set vm:web --state ig', 'ignored'],
    ['set vm:web --on-migrate-failure=w', '--on-migrate-failure=wait'],
    ['disarm i', 'ignore'],
    ['rules add res', 'resource-affinity'],
    ['set vm:web --unset prio', 'priority'],
  ],
  'nodes and resources': [
    ['explain --without ', 'node'],
    ['explain vm:w', 'vm:web'],
    ["stop 'vm:w", 'vm:web'],
    ['migrate vm:web n', 'node'],
    ['remove --purge oc', 'ocf:ip'],
    ['check --param "a=b c" vm:web ', 'node'],
    ['rules add resource-affinity x --resources vm:web,vm:t', 'vm:web,vm:test'],
  ],
  'other names': [
    ['set vm:web --group ', 'rack1'],
    ['set vm:web --stack ', 'front'],
    ['rules remove ', 'web-home'],
    ['mute no-failover-t', 'no-failover-target'],
    ['add vm:m', 'vm:mail'],
    ['add comp', 'compose:'],
    ['add ocf:x --agent IP', 'IPaddr2'],
  ],
  'cluster options': [
    ['options shutd', 'shutdown_policy='],
    ['options shutd\tm', 'shutdown_policy=migrate'],
    ['options on-degraded=r', 'on-degraded=restart'],
  ],
  'nothing for free text': [
    ['set vm:web --comment clu', 'clu'],
    ['groupadd ra', 'ra'],
  ],
};

for (const [kind, rows] of Object.entries(cases)) {
  t.test(kind, async (t) => {
    for (const [typed, completed] of rows) t.equal((await afterTyping(`${typed}\t`)).at(-1), completed, typed);
  });
}

t.test('fence devices and incidents', async (t) => {
  const device = { id: 'node2/1', nodeId: 2, agent: 'fence_ipmilan', level: 1, parameters: { ip: '192.0.2.2' } };
  await cluster.whileTimePasses(cluster.world.request(1, { type: 'fence-device-set', mode: 'add', device }));
  t.same(await afterTyping('fence remove \t'), ['fence', 'remove', 'node2/1']);
  // A simulated agent keeps no incidents.
  const server = createServer((_request, response) => response.end('{"incidents":[{"id":"a1b2"}]}'));
  t.teardown(() => void server.close());
  await once(server.listen(cluster.path('history')), 'listening');
  t.same(await afterTyping('incidents \t', cluster.path('history')), ['incidents', 'a1b2']);
});

t.test('a name stays text', async (t) => {
  t.same(await afterTyping('add vm:o\t'), ['add', oddGuest]);
  t.same(await afterTyping('add "vm:o\t"'), ['add', 'vm:o'], 'it cannot be escaped within quotes');
  t.notOk(existsSync(cluster.path('expanded')));
});

t.test('it asks the socket on the command line, and is silent without an agent', async (t) => {
  const missing = cluster.path('missing');
  t.same(await afterTyping('--socket socket stop oc\t', missing), ['--socket', 'socket', 'stop', 'ocf:ip']);
  t.same(await afterTyping('stop oc\t', missing), ['stop', 'oc']);
});
