import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import type { ClientCredentials } from '../../src/api/socket.js';
import { createStatusServer } from '../../src/api/status-server.js';
import { output } from '../../src/cli/kit/output.js';
import { runProgram } from '../../src/cli/program.js';
import type { Mutation } from '../../src/control/changes/table.js';
import { HoldfastError } from '../../src/core/errors.js';
import { FakeAgentControl, fittingTiming, healthyReport, somePreview } from '../fixtures/agent/fake-agent-control.js';
import { changeLeaderAt } from '../fixtures/agent/leader-change.js';
import { runHoldfast as run, withOutput } from '../fixtures/agent/run-holdfast.js';
import { eventually } from '../fixtures/patience.js';

const directory = mkdtempSync(join(tmpdir(), 'holdfast-cli-'));
const socketPath = join(directory, 'holdfast.sock');
const control = new FakeAgentControl();
let client: ClientCredentials = { pid: process.pid, uid: 0, gid: 0 };
const log = { warn: () => undefined, error: () => undefined };
const server = createStatusServer({ socketPath, control, clientCredentials: () => client, log });
await server.listen();
process.env.HOLDFAST_SOCKET = socketPath;

t.teardown(async () => {
  await server.close();
  rmSync(directory, { recursive: true });
});

t.test('reads', async (t) => {
  const status = await run(['status']);
  t.match(status, {
    exitCode: 0,
    stderr: /^$/,
    stdout: /^quorum OK .*\nleader node1 \(active.*\nservice ocf:web \(node1, started\)/s,
  });
  t.notOk(status.stdout.includes('\u001b'), 'no colour into a pipe');
  t.same(JSON.parse((await run(['status', '--json'])).stdout), healthyReport);
  control.report = { ...healthyReport, nodes: healthyReport.nodes.map((node) => ({ ...node, unprotected: true })) };
  t.equal((await run(['status'])).exitCode, 1, 'services may run without a watchdog');
  control.report = healthyReport;
  t.same(JSON.parse((await run(['--json', 'timing'])).stdout), fittingTiming);
  t.match(await run(['timing']), { exitCode: 0, stdout: /leaseMs +\d+ ms +fenceBound.*These times are consistent\./s });
  control.budget = { ...fittingTiming, fits: false, problems: ['lower totem.token'] };
  t.match(await run(['timing']), { exitCode: 1, stdout: /Warnings:\n {2}lower totem.token/ });
  t.equal((await run(['timing', '--json'])).exitCode, 1);
  t.match(await run(['config']), { exitCode: 0, stdout: /^$/ });
  t.same(JSON.parse((await run(['config', '--json'])).stdout), { resources: [] });
});

t.test('changes', async (t) => {
  const add = [
    'add',
    'ocf:web',
    '--agent',
    'ocf:heartbeat:IPaddr2',
    'ip=10.0.0.9',
    '--param',
    'opts=a=b',
    '--param',
    'x=',
  ];
  t.match(await run([...add, '--comment', 'two words', '--max-restart', '0', '--state', 'stopped']), {
    exitCode: 0,
    stdout: 'added ocf:web\n',
  });
  const parameters = { ip: '10.0.0.9', opts: 'a=b', x: '' };
  const options = { agent: 'ocf:heartbeat:IPaddr2', parameters, comment: 'two words', maxRestart: 0, state: 'stopped' };
  t.same(control.mutations.at(-1), { path: '/v1/resources', name: '', body: { sid: 'ocf:web', ...options } });
  t.match(await run(add), {
    exitCode: 1,
    stdout: /^$/,
    stderr: 'holdfast: there is a resource ocf:web already [HF_EXISTS]\n',
  });
  t.match((await run(['config', 'ocf:web'])).stdout, /^ocf:web\n\tagent ocf:heartbeat:IPaddr2\n.*\tparam opts=a=b\n/s);
  t.match(JSON.parse((await run(['config', 'ocf:web', '--json'])).stdout), { sid: 'ocf:web', ...options });
  t.equal((await run(['config', 'ocf:web', '--definition'])).stdout, '<domain>\n  <name>ocf:web</name>\n</domain>\n');
  t.match(JSON.parse((await run(['config', 'ocf:web', '--definition', '--json'])).stdout), { owner: 'node1' });
  t.match(await run(['config', '--definition']), { stderr: /needs a VM.*HF_ARGUMENT/ });

  t.match(await run(['set', 'ocf:web', 'ip=10.0.0.8', '--unset', 'x', '--unset', 'max-restart']), { exitCode: 0 });
  const set = { parameters: { ip: '10.0.0.8' }, unset: ['x', 'max-restart'] };
  t.same(control.mutations.at(-1), { path: '/v1/resources/{sid}', name: 'ocf:web', body: set });
  t.match(await run(['disable', 'ocf:web']), { exitCode: 0, stdout: 'disabled ocf:web\n' });
  t.same(control.mutations.at(-1), { path: '/v1/resources/{sid}/disable', name: 'ocf:web', body: {} });
  t.match(await run(['enable', 'ocf:web']), { exitCode: 0, stdout: 'enabled ocf:web\n' });
  const removed = await run(['remove', 'ocf:web', '--json']);
  const answer = { sid: 'ocf:web', index: control.mutations.length, warnings: [], comigrated: [] };
  t.same(JSON.parse(removed.stdout), answer);
  t.match(await run(['remove', 'ocf:web']), { exitCode: 1, stderr: /no resource ocf:web/ });
});

t.test('notify set sends the channel to the agent and tests it, and no error repeats a URL', async (t) => {
  t.teardown(() => {
    control.channels = [];
  });
  control.channels = [{ channel: 'webhook https://192.0.2.1', problem: 'HTTP status 404' }];
  t.match(await run(['notify', 'set', 'webhook', 'https://192.0.2.1/k3y']), {
    exitCode: 1,
    stdout: /^all nodes now use the webhook https:\/\/192.0.2.1\n.*FAILED, HTTP status 404\n$/,
  });
  t.match(control.mutations.at(-1), { path: '/v1/notifications', body: { webhook: 'https://192.0.2.1/k3y' } });
  await run(['notify', 'set', 'command', '--', '/bin/sh', '-c', 'true']);
  t.match(control.mutations.at(-1), { body: { command: ['/bin/sh', '-c', 'true'] } });
  await run(['notify', 'unset', 'command']);
  t.strictSame(control.mutations.at(-1)?.body, { command: null });
  const refused = await run(['notify', 'set', 'webhook', 'htps://192.0.2.1/k3y']);
  t.match(refused, { exitCode: 2, stderr: /must be a URL/ });
  t.notMatch(refused.stderr, 'k3y');
});

t.test('notify test reports for each channel whether it worked', async (t) => {
  t.match(await run(['notify', 'test']), {
    exitCode: 1,
    stderr: /sends no notifications: .*'holdfast notify set' \[HF_CONFIG\]/,
  });
  control.channels = [{ channel: 'command /bin/tell', problem: null }];
  t.match(await run(['notify', 'test']), { exitCode: 0, stdout: 'command /bin/tell: sent\n' });
  control.channels = [...control.channels, { channel: 'webhook https://chat', problem: 'HTTP status 404' }];
  t.match(await run(['notify', 'test']), {
    exitCode: 1,
    stdout: /\nwebhook https:\/\/chat: FAILED, HTTP status 404\n$/,
  });
  const { exitCode, stdout } = await run(['notify', 'test', '--json']);
  t.strictSame([exitCode, JSON.parse(stdout)], [1, { channels: control.channels }]);
});

/** The command line, the mutation that the agent receives, and the printed text. */
const changes: readonly (readonly [string, Mutation, RegExp])[] = [
  ['add 1000', { path: '/v1/resources', name: '', body: { sid: 'vm:1000' } }, /^added vm:1000$/],
  [
    'remove 1000',
    { path: '/v1/resources/{sid}/remove', name: '1000', body: { purge: false } },
    /^stopping and removing vm:1000$/,
  ],
  [
    'add vm:100 --max_restart 2 --max_relocate 0 --failback 0 --group g --state enabled --node node2',
    {
      path: '/v1/resources',
      name: '',
      body: {
        sid: 'vm:100',
        maxRestart: 2,
        maxRelocate: 0,
        failback: false,
        group: 'g',
        state: 'started',
        node: 'node2',
      },
    },
    /^added vm:100$/,
  ],
  [
    'set 100 --max-relocate 3 --auto-rebalance 0 --priority -7 --requires vm:1,ct:2 --cpus 1.5 --memory 64',
    {
      path: '/v1/resources/{sid}',
      name: '100',
      body: {
        maxRelocate: 3,
        autoRebalance: false,
        priority: -7,
        requires: ['vm:1', 'ct:2'],
        cpus: 1.5,
        memoryMiB: 64,
        unset: [],
      },
    },
    /^changed vm:100$/,
  ],
  [
    'set vm:100 --probe http://192.0.2.7/health --probe-interval 5 --probe-failures 2 --probe-start 60',
    {
      path: '/v1/resources/{sid}',
      name: 'vm:100',
      body: { probe: 'http://192.0.2.7/health', probeIntervalS: 5, probeFailures: 2, probeStartS: 60, unset: [] },
    },
    /^changed vm:100$/,
  ],
  [
    'set vm:100 --delete max_relocate,group --unset memory',
    { path: '/v1/resources/{sid}', name: 'vm:100', body: { unset: ['memory', 'max_relocate', 'group'] } },
    /^changed vm:100$/,
  ],
  [
    'set 100 --requires vm:1 --requires ct:2,vm:3 --after a --after b --delete group --delete priority,memory',
    {
      path: '/v1/resources/{sid}',
      name: '100',
      body: { requires: ['vm:1', 'ct:2', 'vm:3'], after: ['a', 'b'], unset: ['group', 'priority', 'memory'] },
    },
    /^changed vm:100$/,
  ],
  [
    'add web --agent Dummy',
    { path: '/v1/resources', name: '', body: { sid: 'ocf:web', agent: 'Dummy' } },
    /^added ocf:web$/,
  ],
  [
    'remove web',
    { path: '/v1/resources/{sid}/remove', name: 'web', body: { purge: false } },
    /^stopping and removing ocf:web$/,
  ],
  ['restart 100', { path: '/v1/resources/{sid}/restart', name: '100', body: {} }, /^restarting vm:100$/],
  ['retry 100', { path: '/v1/resources/{sid}/retry', name: '100', body: {} }, /^retrying vm:100$/],
  [
    'stop 100 --within 9',
    { path: '/v1/resources/{sid}/stop', name: '100', body: { timeoutS: 9 } },
    /^stopping vm:100$/,
  ],
  ['start vm:100', { path: '/v1/resources/{sid}/enable', name: 'vm:100', body: {} }, /^enabled vm:100$/],
  [
    'migrate 100 node2',
    { path: '/v1/resources/{sid}/migrate', name: '100', body: { node: 'node2' } },
    /^vm:100 will move to node2$/,
  ],
  ['cancel 100', { path: '/v1/resources/{sid}/cancel', name: '100', body: {} }, /^cancelling the move of vm:100$/],
  [
    'relocate 100 node2',
    { path: '/v1/resources/{sid}/relocate', name: '100', body: { node: 'node2' } },
    /will move to node2$/,
  ],
  [
    'crm-command migrate 100 n2',
    { path: '/v1/resources/{sid}/migrate', name: '100', body: { node: 'n2' } },
    /will move to n2$/,
  ],
  [
    'crm-command relocate 100 n2',
    { path: '/v1/resources/{sid}/relocate', name: '100', body: { node: 'n2' } },
    /will move to n2$/,
  ],
  ['stop vm:100', { path: '/v1/resources/{sid}/stop', name: 'vm:100', body: {} }, /^stopping vm:100$/],
  ['stop vm:100 30', { path: '/v1/resources/{sid}/stop', name: 'vm:100', body: { timeoutS: 30 } }, /^stopping vm:100$/],
  [
    'crm-command stop 100 0',
    { path: '/v1/resources/{sid}/stop', name: '100', body: { timeoutS: 0 } },
    /^stopping vm:100$/,
  ],
  [
    'groupadd g --nodes n1:2,n2 --restricted --nofailback 0',
    {
      path: '/v1/groups',
      name: '',
      body: {
        name: 'g',
        nodes: [
          { name: 'n1', priority: 2 },
          { name: 'n2', priority: 0 },
        ],
        restricted: true,
        nofailback: false,
      },
    },
    /^added group g$/,
  ],
  [
    'groupset g --comment c --delete restricted',
    { path: '/v1/groups/{group}', name: 'g', body: { comment: 'c', unset: ['restricted'] } },
    /^changed group g$/,
  ],
  ['groupremove g', { path: '/v1/groups/{group}/remove', name: 'g', body: {} }, /^removed group g$/],
  [
    'rules add node-affinity r --resources vm:100,7 --nodes n1 --strict 1 --disable',
    {
      path: '/v1/rules',
      name: '',
      body: {
        id: 'r',
        type: 'node-affinity',
        resources: ['vm:100', '7'],
        nodes: [{ name: 'n1', priority: 0 }],
        strict: true,
        disabled: true,
      },
    },
    /^added rule r$/,
  ],
  [
    'rules set node-affinity r --affinity negative --force --delete disable',
    {
      path: '/v1/rules/{rule}',
      name: 'r',
      body: { type: 'node-affinity', affinity: 'negative', unset: ['disable'], force: true },
    },
    /^changed rule r$/,
  ],
  [
    'rules set node-affinity r --resources web --resources db,vm:1 --nodes n1 --nodes n2:3,n3',
    {
      path: '/v1/rules/{rule}',
      name: 'r',
      body: {
        type: 'node-affinity',
        resources: ['web', 'db', 'vm:1'],
        nodes: [
          { name: 'n1', priority: 0 },
          { name: 'n2', priority: 3 },
          { name: 'n3', priority: 0 },
        ],
        unset: [],
      },
    },
    /^changed rule r$/,
  ],
  ['rules remove r', { path: '/v1/rules/{rule}/remove', name: 'r', body: {} }, /^removed rule r$/],
  [
    'options isolated=keep',
    { path: '/v1/options', name: '', body: { isolated: 'keep' } },
    /^changed the cluster options$/,
  ],
  [
    'options ha=static ha-auto-rebalance-hold-duration=6 ha-auto-rebalance-threshold=0.25 freeze-limit=0',
    {
      path: '/v1/options',
      name: '',
      body: { scheduler: 'static', autoRebalanceHoldS: 60, autoRebalanceThreshold: 0.25, freezeLimitS: 0 },
    },
    /^changed the cluster options$/,
  ],
  [
    'maintenance enable n1',
    { path: '/v1/nodes/{node}/maintenance', name: 'n1', body: { enabled: true } },
    /^n1 is entering maintenance mode: /,
  ],
  [
    'crm-command node-maintenance disable n1',
    { path: '/v1/nodes/{node}/maintenance', name: 'n1', body: { enabled: false } },
    /^n1 is leaving maintenance mode$/,
  ],
  ['disarm', { path: '/v1/disarm', name: '', body: { mode: 'freeze' } }, /^disarming the cluster \(freeze\)/],
  ['disarm ignore', { path: '/v1/disarm', name: '', body: { mode: 'ignore' } }, /^disarming the cluster \(ignore\)/],
  [
    'crm-command disarm-ha ignore',
    { path: '/v1/disarm', name: '', body: { mode: 'ignore' } },
    /^disarming the cluster \(ignore\)/,
  ],
  ['arm', { path: '/v1/arm', name: '', body: {} }, /^arming the cluster$/],
  ['crm-command arm-ha', { path: '/v1/arm', name: '', body: {} }, /^arming the cluster$/],
  [
    'fence add n1 ip=192.0.2.1 cipher=3 --level 2',
    {
      path: '/v1/fence-devices',
      name: '',
      body: { node: 'n1', level: 2, agent: 'fence_ipmilan', parameters: { ip: '192.0.2.1', cipher: '3' } },
    },
    /^n1\/1 was added$/,
  ],
  [
    'fence set n1/1 ip=192.0.2.2 --unset cipher',
    { path: '/v1/fence-devices/{device}', name: 'n1/1', body: { parameters: { ip: '192.0.2.2' }, unset: ['cipher'] } },
    /^n1\/1 was changed$/,
  ],
  ['fence remove n1/1', { path: '/v1/fence-devices/{device}/remove', name: 'n1/1', body: {} }, /^n1\/1 was removed$/],
  [
    'confirm-off n1 --yes',
    { path: '/v1/nodes/{node}/confirm-off', name: 'n1', body: { confirmed: true } },
    /^n1 is confirmed to be powered off$/,
  ],
  [
    'remove 100 --purge',
    { path: '/v1/resources/{sid}/remove', name: '100', body: { purge: true } },
    /^stopping and removing vm:100$/,
  ],
];

/** Command lines as users of Proxmox VE write them. */
const pveForms: typeof changes = [
  [
    'set vm:100 -state stopped -max_restart=2 -comment -state -delete group',
    {
      path: '/v1/resources/{sid}',
      name: 'vm:100',
      body: { state: 'stopped', maxRestart: 2, comment: '-state', unset: ['group'] },
    },
    /^changed vm:100$/,
  ],
  [
    'remove --purge vm:100',
    { path: '/v1/resources/{sid}/remove', name: 'vm:100', body: { purge: true } },
    /^stopping and removing vm:100$/,
  ],
  ['add vm:100', { path: '/v1/resources', name: '', body: { sid: 'vm:100' } }, /^added vm:100$/],
  [
    'remove -purge 0 100',
    { path: '/v1/resources/{sid}/remove', name: '100', body: { purge: false } },
    /^stopping and removing vm:100$/,
  ],
  [
    'rules add --strict node-affinity r -nodes my_node:3 -disable',
    {
      path: '/v1/rules',
      name: '',
      body: { id: 'r', type: 'node-affinity', nodes: [{ name: 'my_node', priority: 3 }], strict: true, disabled: true },
    },
    /^added rule r$/,
  ],
];

t.test('every command that changes the cluster, and its dry run', async (t) => {
  for (const [typed, mutation, said] of changes) {
    const args = typed.split(' ');
    const before = control.mutations.length;
    const dry = await run([...args, '--dry-run']);
    t.match(
      dry,
      { exitCode: 0, stderr: '', stdout: /ocf:web +stops on node1, and starts on node2.*nothing was changed/s },
      typed,
    );
    t.same(control.previews.at(-1), mutation, typed);
    t.equal(control.mutations.length, before, 'a dry run changes nothing');
    const made = await run(args);
    t.match({ ...made, stdout: made.stdout.trimEnd() }, { exitCode: 0, stdout: said, stderr: '' }, typed);
    t.same(control.mutations.slice(before), [mutation], typed);
  }
  control.refusal = new HoldfastError('HF_CONFLICT', 'rule r forbids it');
  t.match(await run(['arm', '--dry-run']), {
    exitCode: 3,
    stdout: '',
    stderr: 'holdfast: rule r forbids it [HF_CONFLICT]\n',
  });
  control.refusal = null;
  t.same(JSON.parse((await run(['arm', '--dry-run', '--json'])).stdout), somePreview);
});

t.test('options as ha-manager spells them', async (t) => {
  await run(['add', 'vm:100']);
  for (const [typed, mutation, said] of pveForms) {
    const made = await run(typed.split(' '));
    t.match({ ...made, stdout: made.stdout.trimEnd() }, { exitCode: 0, stdout: said, stderr: '' }, typed);
    t.same(control.mutations.at(-1), mutation, typed);
  }
  const after = await run(['status', '--', '-json']);
  t.match(after, { exitCode: 2, stderr: /"-json" is not a resource name/ }, 'arguments after -- are not options');
});

t.test('reads on a node without quorum print a warning', async (t) => {
  control.report = { ...healthyReport, leader: null };
  for (const look of [
    ['config'],
    ['rules', 'list'],
    ['groupconfig'],
    ['options'],
    ['decisions'],
    ['config', '--json'],
  ]) {
    t.match(await run(look), {
      exitCode: 0,
      stderr: /^warning: this node is not part of a quorate cluster: .*\n$/,
    });
  }
  t.match(await run(['timing']), { stderr: '' }, 'which does not depend on the cluster');
  control.report = healthyReport;
  t.match(await run(['config']), { exitCode: 0, stderr: '' });
});

t.test('warnings of the agent are printed', async (t) => {
  await run(['add', 'vm:100']);
  control.told = { warnings: ['rule r prefers node1'], comigrated: ['vm:101'] };
  t.match(await run(['migrate', '100', 'node2']), {
    exitCode: 0,
    stdout: 'vm:100 will move to node2\nvm:101 moves too, because a rule keeps them on the same node\n',
    stderr: 'warning: rule r prefers node1\n',
  });
  control.told = { warnings: [], comigrated: [] };
  t.match(await run(['options', 'ha-auto-rebalance-margin=20']), {
    exitCode: 0,
    stderr: /^warning: ha-auto-rebalance-margin: 20 is more than 1, so it is taken as percent: 0\.2\n$/,
  });
  await run(['remove', '100']);
});

t.test('explanations, decisions, rules, groups and options', async (t) => {
  await run(['add', 'vm:100']);
  await run(['groupadd', 'g', '--nodes', 'n1']);
  await run(['rules', 'add', 'resource-affinity', 'r', '--resources', 'vm:100,vm:7', '--affinity', 'negative']);
  const looks: readonly (readonly [string, RegExp])[] = [
    ['explain 100', /^vm:100 is .*\n {2}it runs on node1 since 17\n\nNODE .*\nnode1 +here /],
    ['decisions', /decision 1\n.* 2 {2}decision 2\n$/],
    ['decisions --limit 1', /^[^\n]* 2 {2}decision 2\n$/],
    ['groupconfig', /^group: g\n\tnodes n1\n$/],
    ['rules list', /^r: vm:100, vm:7 on different nodes\n$/],
    ['rules config r', /^resource-affinity: r\n\tresources vm:100,vm:7\n\taffinity negative\n$/],
    ['rules list --resource 7', /^r: /],
    ['rules list --resource vm:8', /^$/],
    ['rules list --type node-affinity', /^$/],
    [
      'options',
      /^ha=static\n.*\nfreeze-limit=0\nmax_workers=4\nretry-errors=1\nisolated=keep\nfence-bound=60\nfence-silence=4.5\non-degraded=migrate\novercommit=0\nmax-booting=0\nheartbeat-disk=\nmigrate-uri=\nmigration-network=\nmigration-bandwidth=0\nmigration-trusted=0\nmuted-warnings=\n$/s,
    ],
    ['config --type vm', /^vm:100\n/],
    ['config --type ct', /^$/],
    ['config 100', /^vm:100\n/],
    ['status --verbose', /^quorum OK.*one resource.*option ha=basic/s],
  ];
  for (const [typed, said] of looks) {
    t.match(await run(typed.split(' ')), { exitCode: 0, stdout: said, stderr: '' }, typed);
    t.ok(JSON.parse((await run([...typed.split(' '), '--json'])).stdout), `${typed} --json`);
  }
  t.match(await run(['explain', 'vm:1']), { exitCode: 1, stderr: /no resource vm:1/ });
  t.match(await run(['explain', '--without', 'node2']), {
    exitCode: 0,
    stdout: /^if node2 failed now:\n.*\n {2}ocf:web +node1 +NOT ENOUGH MEMORY, node1 runs the fewest services \(1\)\n$/,
  });
  t.match(await run(['explain', 'web', '--without', 'node2']), { exitCode: 0, stdout: /ocf:web +node1/ });
  t.match(await run(['explain', 'vm:1', '--without', 'node2']), {
    exitCode: 1,
    stderr: /vm:1 is not running on node2: /,
  });
  t.match(await run(['explain', '--without', 'node1', '--without', 'node2']), { exitCode: 2, stderr: /one node/ });
  t.match(await run(['explain']), { exitCode: 2, stderr: /missing required argument 'resource'/ });
  await run(['remove', '100']);
});

t.test('a check says which nodes can run a resource', async (t) => {
  const all = await run(['check', 'vm:100']);
  t.match(all, { exitCode: 0, stderr: '' });
  t.same(all.stdout.split('\n'), [
    'vm:100 on node1: yes',
    'vm:100 on node2: no (as of its last check)',
    '  its disk /srv/a is missing: mount it',
    'vm:100 on node3: unknown',
    '  it is unreachable',
    '',
  ]);
  t.match(await run(['check', 'vm:100', 'node2']), { exitCode: 1, stdout: /^vm:100 on node2: no/ });
  t.match(await run(['check', 'vm:100', 'node9']), {
    exitCode: 1,
    stderr: /there is no node node9: the nodes are node1/,
  });
  t.match(JSON.parse((await run(['check', 'vm:100', '--json'])).stdout), { nodes: [{ canRun: true }, {}, {}] });
});

t.test('a check warns of what may harm a resource, and can fix it on this node', async (t) => {
  control.checkWarnings = ["its disk vda would pass errors on: run 'holdfast check --fix vm:100'"];
  t.match(await run(['check', 'vm:100']), {
    exitCode: 0,
    stdout: /^vm:100 on node1: yes/,
    stderr: "warning: its disk vda would pass errors on: run 'holdfast check --fix vm:100'\n",
  });
  t.same(control.checks.at(-1), { sid: 'vm:100' }, 'nothing is fixed unasked');
  t.match(await run(['check', 'vm:100', '--json']), { exitCode: 0, stderr: '' });
  t.same(JSON.parse((await run(['check', 'vm:100', 'node1', '--json'])).stdout).warnings, control.checkWarnings);
  control.checkWarnings = [];
  t.match(await run(['check', '--fix', 'vm:100']), { exitCode: 0, stderr: '' });
  t.same(control.checks.at(-1), { sid: 'vm:100', fix: true });
  t.match(control.user, /./, 'the log names who has changed the resource');
  const { length } = control.checks;
  t.match(await run(['check', 'vm:100', 'node2', '--fix']), {
    exitCode: 2,
    stderr: /: omit node2 \[HF_ARGUMENT\]/,
  });
  t.equal(control.checks.length, length);
});

t.test('shutdown waits until no resource runs here', async (t) => {
  const { length } = control.prepared;
  t.match(await run(['shutdown', 'reboot']), {
    exitCode: 0,
    stdout: /^this node can reboot now: it no longer runs any resources/,
    stderr: '',
  });
  control.stopping = [{ sid: 'ocf:db', reason: 'rule r allows only node1', remedy: 'change the rule' }];
  t.match(await run(['shutdown', '--json']), {
    stdout: /^\{\n {2}"prepared": true\n\}\n$/,
    stderr: 'warning: ocf:db stays down until this node is back, because rule r allows only node1\n',
  });
  control.stopping = [];
  t.same(control.prepared.slice(length), ['reboot', 'poweroff']);
  const path = join(directory, 'slow.sock');
  let asked = 0;
  const slow = createHttpServer((request, response) => {
    if (request.method === 'POST') asked += 1;
    response.end(JSON.stringify({ prepared: asked === 3 }));
  }).listen(path);
  t.match(await run(['shutdown', '--socket', path]), { exitCode: 0 });
  t.equal(asked, 3, 'it asks again until it is prepared');
  slow.close();
});

t.test('import', async (t) => {
  const files = join(directory, 'pve');
  mkdirSync(join(files, 'ha'), { recursive: true });
  writeFileSync(join(files, 'ha', 'groups.cfg'), 'group: web\n\tnodes n1,n2\n');
  writeFileSync(join(files, 'ha', 'resources.cfg'), 'vm: 100\n\tgroup web\n\tstate enabled\n\nvm: 101\n');
  writeFileSync(
    join(files, 'ha', 'rules.cfg'),
    'resource-affinity: apart\n\tresources vm:100,vm:101\n\taffinity negative\n',
  );
  writeFileSync(join(files, 'datacenter.cfg'), 'ha: shutdown_policy=migrate\n');
  const before = control.mutations.length;
  t.match(await run(['import', files]), {
    exitCode: 3,
    stdout: /refused ha\/resources.cfg:1: vm:100: this version runs only resources of type ocf/,
    stderr: /nothing was imported, because 2 items cannot be imported: .*--partial/,
  });
  t.match(JSON.parse((await run(['import', files, '--json'])).stdout), { error: { code: 'HF_CONFLICT' }, done: [] });
  t.equal(control.mutations.length, before);

  control.report = { ...healthyReport, resourceTypes: ['vm'] };
  t.match(await run(['import', files, '--dry-run']), {
    exitCode: 0,
    stdout: /changed ha\/resources.cfg:3: .*\nwould import group web\n.*dry run\): 5 to import, 0 already exist\n$/s,
  });
  t.equal(control.mutations.length, before);
  changeLeaderAt(t, control, ({ path }) => path === '/v1/rules');
  t.match(await run(['import', files]), {
    exitCode: 0,
    stdout: /imported group web\n.*5 imported, 0 already existed\n$/s,
  });
  const paths = control.mutations.slice(before).map((mutation) => mutation.path);
  t.same(
    paths,
    ['/v1/groups', '/v1/rules', '/v1/options', '/v1/resources', '/v1/resources'],
    'resources come after everything that restricts them',
  );
  const again = control.mutations.length;
  t.match(await run(['import', files]), { exitCode: 0, stdout: /0 imported, 5 already existed\n$/ });
  t.equal(control.mutations.length, again, 'repeating an import changes nothing');

  writeFileSync(join(files, 'ha', 'resources.cfg'), 'vm: 102\n\nvm: 103\n');
  control.refusal = new HoldfastError('HF_NO_QUORUM', 'no quorum');
  t.match(await run(['import', files]), {
    exitCode: 3,
    stderr: 'holdfast: no quorum [HF_NO_QUORUM]\n',
  });
  control.refusal = null;
  control.stuck = true;
  t.match(await run(['import', files, '--timeout', '1']), {
    exitCode: 4,
    stdout: /^0 imported, 3 already existed\n$|\n0 imported, 3 already existed\n$/,
    stderr:
      /the import stopped at vm:102: the change may or may not have been made, .*; everything before it was imported/,
  });
  control.stuck = false;
  control.report = healthyReport;
  t.match(await run(['import', files, '--partial']), {
    exitCode: 0,
    stdout: /skipped .*0 imported, 3 already existed/s,
  });
});

t.test('an import skips the guests that this node does not have, and imports them when it is repeated', async (t) => {
  const files = join(directory, 'guests');
  mkdirSync(files);
  writeFileSync(
    join(files, 'resources.cfg'),
    'vm: 201\n\tstate stopped\n\tmax_restart 3\n\tmax_relocate 2\n\tcomment the shop\n\nvm: 202\n\nct: 203\n\nct: 204\n',
  );
  writeFileSync(join(files, 'rules.cfg'), 'resource-affinity: far\n\tresources vm:201,vm:202\n\taffinity negative\n');
  control.report = { ...healthyReport, resourceTypes: ['vm', 'ct'] };
  control.missing.set('vm:202', 'no VM 202: define it').set('ct:203', 'no container 203: copy it');
  const before = control.mutations.length;
  const notes =
    'skipped resources.cfg:7: vm:202: no VM 202: define it\nskipped resources.cfg:9: ct:203: no container 203: copy it\n';
  t.same(await run(['import', files, '--dry-run']), {
    exitCode: 0,
    stdout: `${notes}would import vm:201\nwould import ct:204\nwould import rule far\nnothing was changed (dry run): 3 to import, 0 already exist, 2 skipped (see above)\n`,
    stderr: '',
  });
  t.equal(control.mutations.length, before);
  t.same(await run(['import', files]), {
    exitCode: 0,
    stdout: `${notes}imported rule far\nimported vm:201\nimported ct:204\n3 imported, 0 already existed, 2 skipped (see above)\n`,
    stderr: '',
  });
  t.match(control.mutations.slice(before), [
    { path: '/v1/rules', name: '', body: { id: 'far' } },
    { body: { sid: 'vm:201', state: 'stopped', maxRestart: 3, maxRelocate: 2, comment: 'the shop' } },
    { body: { sid: 'ct:204' } },
  ]);
  t.match(await run(['import', files]), { exitCode: 0, stdout: /0 imported, 3 already existed, 2 skipped/ });
  t.equal(control.mutations.length, before + 3, 'repeating an import changes nothing');
  control.missing.clear();
  t.match(await run(['import', files]), { exitCode: 0, stdout: /imported vm:202\nimported ct:203\n2 imported, 3 / });
  control.report = healthyReport;
});

t.test('an import reports every setting that it does not import', async (t) => {
  const files = join(directory, 'lost-settings');
  mkdirSync(join(files, 'ha'), { recursive: true });
  writeFileSync(
    join(files, 'ha', 'fence.cfg'),
    'device pdu fence_apc password=secret\nconnect pdu node=node1 port=4\n',
  );
  writeFileSync(join(files, 'ha', 'later.cfg'), '');
  const settings = ['fencing: hardware', 'ha: freeze-limit=60', 'keyboard: de', 'max_workers: 8', 'language: de'];
  writeFileSync(join(files, 'datacenter.cfg'), settings.join('\n'));
  const { stdout, exitCode } = await run(['import', files, '--dry-run']);
  t.equal(exitCode, 0);
  const fenced =
    "fence devices are not imported: add them with 'holdfast fence add'; until then, a failed node is reset by its own watchdog";
  t.same(stdout.split('\n'), [
    'ignored ha/later.cfg: Holdfast does not know this file, and imports nothing from it',
    `ignored ha/fence.cfg: ${fenced}`,
    'ignored datacenter.cfg: unrelated to high availability: keyboard, language',
    `ignored datacenter.cfg:1: fencing: ${fenced}`,
    'would import the cluster options freeze-limit=60, max_workers=8',
    'nothing was changed (dry run): 1 to import, 0 already exist',
    '',
  ]);
});

t.test('a dry run of an import prints the warnings and errors of the import', async (t) => {
  const files = join(directory, 'rehearsed');
  mkdirSync(files);
  writeFileSync(join(files, 'groups.cfg'), 'group: first\n\tnodes n1\n');
  writeFileSync(join(files, 'rules.cfg'), 'resource-affinity: ra\n\tresources vm:1\n\taffinity positive\n');
  const made = control.mutations.length;
  const rehearsed = control.rehearsed.length;
  const both = async (...options: readonly string[]) => {
    const dry = await run(['import', files, '--dry-run', ...options]);
    t.same(await run(['import', files, ...options]), dry);
    return dry;
  };
  control.refusal = new HoldfastError('HF_CONFLICT', 'rule ra: it needs two resources');
  const message =
    'nothing was imported, because the agent refuses group first (groups.cfg:1): rule ra: it needs two resources';
  t.match(await both(), { exitCode: 3, stdout: '', stderr: `holdfast: ${message} [HF_CONFLICT]\n` });
  t.match(JSON.parse((await both('--json')).stdout), { error: { code: 'HF_CONFLICT', message }, done: [] });
  t.match(control.rehearsed.slice(rehearsed), [
    { path: '/v1/groups', name: '', body: { name: 'first' } },
    { path: '/v1/rules', name: '', body: { id: 'ra' } },
  ]);
  control.refusal = null;
  writeFileSync(join(files, 'resources.cfg'), 'ocf: zz\n\tstate started\n\nvm: 1\n\tstate on\n');
  t.match(await both(), {
    exitCode: 3,
    stdout: /^refused resources.cfg:1: ocf:zz: .*'holdfast add'\nrefused resources.cfg:5: vm: 1: state/,
    stderr: /2 items cannot be imported/,
  });
  t.equal(control.mutations.length, made);
  control.report = { ...healthyReport, leader: null };
  control.told = { warnings: ['there is no node n1'], comigrated: [] };
  const told = await run(['import', files, '--dry-run', '--partial']);
  t.match(told, {
    exitCode: 0,
    stdout: /would import rule ra\nnothing was changed \(dry run\): 2 to import, 0 already exist/,
  });
  t.equal(told.stderr.match(/may be out of date/g)?.length, 1, 'the warning is printed once');
  t.match(told.stderr, /warning: there is no node n1\n/);
  control.report = healthyReport;
  control.told = { warnings: [], comigrated: [] };
  t.equal(control.mutations.length, made);
});

t.test('invalid arguments are refused, and nothing is done', async (t) => {
  const before = control.mutations.length;
  const cases: readonly (readonly [readonly string[], RegExp])[] = [
    [[], /a command is missing; see "holdfast --help"/],
    [['statsu'], /unknown command 'statsu' \(Did you mean status\?\)/],
    [['help', 'bogus'], /^holdfast: unknown command 'bogus': see "holdfast --help" \[HF_ARGUMENT\]\n$/],
    [['help', 'statsu'], /^holdfast: unknown command 'statsu': did you mean status\? \[HF_ARGUMENT\]\n$/],
    [['help', 'rules', 'bogus'], /^holdfast: unknown command 'bogus': see "holdfast rules --help"/],
    [['rules', 'help', 'ad'], /^holdfast: unknown command 'ad': did you mean add\?/],
    [['timing', '-state', 'x'], /unknown option '-state'/],
    [['status', '--state', 'stoped'], /there is no state "stoped": did you mean stopped\?/],
    [['status', '--sort', 'age'], /Allowed choices are name, node, state/],
    [['remove', '--purge'], /missing required argument 'resource'; see "holdfast remove --help"/],
    [['status', '--jsno'], /unknown option '--jsno' \(Did you mean --json\?\)/],
    [['timing', 'extra'], /too many arguments/],
    [['watch', 'extra'], /too many arguments/],
    [['timing', '--param', 'x'], /unknown option '--param'/],
    [['config', '-web'], /unknown option '-web'/],
    [['config', 'a/b'], /the name of the resource must be written TYPE:NAME, .*, not "a\/b"/],
    [['add'], /missing required argument 'resource'/],
    [['add', 'ocf:web', '--agnet', 'x'], /unknown option '--agnet' \(Did you mean --agent\?\)/],
    [
      ['add', 'ocf:web', '--agent', 'heartbeat:IPaddr2'],
      /agent must be written ocf:PROVIDER:TYPE, .*, not "heartbeat:IPaddr2" \[HF_ARGUMENT\]$/m,
    ],
    [['add', '../x', '--agent', 'ocf:a:b'], /sid must be written TYPE:NAME, .*, not "\.\.\/x"/],
    [['add', 'ocf:web', '--agent', 'ocf:a:b', 'ip'], /the parameter "ip" must be written NAME=VALUE/],
    [['add', 'ocf:web', '--agent', 'ocf:a:b', '=x'], /the parameter "=x" must be written NAME=VALUE/],
    [['add', 'ocf:web', '--agent', 'ocf:a:b', 'a=1', '--param', 'a=2'], /"a" is given twice/],
    [['add', 'ocf:web', '--agent', 'ocf:a:b', '1a=1'], /the name of the parameter "1a" must consist of/],
    [['add', 'ocf:web', '--agent', 'ocf:a:b', '--state', 'on'], /Allowed choices are started, stopped, disabled/],
    [['add', 'ocf:web', '--agent', 'ocf:a:b', '--max-restart', '1.5'], /--max-restart must be an integer/],
    [['add', 'ocf:web', '--agent', 'ocf:a:b', '--comment'], /argument missing/],
    [['add', 'ocf:web', '--agent', 'ocf:a:b', '--comment', 'x'.repeat(4_097)], /comment must be at most 4096 bytes/],
    [['add', 'x'], /x could mean vm:x, ct:x, compose:x or unit:x: use the full name, or name its --agent/],
    [['add', 'vm:1', '--failback', 'maybe'], /--failback must be 0 or 1, not "maybe"/],
    [['add', 'vm:1', '--cpus', '-1'], /argument missing|must be a number from 0 to 4096/],
    [['add', 'vm:1', '--priority', '1001'], /--priority must be an integer from -1000 to 1000/],
    [['add', 'vm:1', '--probe', 'http://web/'], /--probe must be tcp:IP:PORT, http.*, not "http:\/\/web\/"/],
    [['set', 'vm:1', '--probe-interval', '0'], /--probe-interval must be an integer from 1 to 3600/],
    [['migrate', 'vm:100'], /missing required argument 'node'/],
    [['migrate', 'vm:100', 'a b'], /node must consist of/],
    [['stop', 'vm:100', '1h'], /the time limit must be an integer from 0 to 86400/],
    [['groupadd', 'g'], /required option '--nodes <node\[:priority\],...>' not specified/],
    [['groupadd', 'g', '--nodes', 'n1:x'], /"n1:x" must be written NODE or NODE:PRIORITY/],
    [['groupadd', 'g', '--nodes', 'n1,n2:3,n1:2'], /nodes must not contain n1 twice/],
    [['groupset', 'g'], /no change to group g was requested/],
    [['rules'], /a command is missing; see "holdfast rules --help"/],
    [['rules', 'ad'], /unknown command 'ad'/],
    [['rules', 'add', 'affinity', 'r'], /type must be one of "node-affinity", "resource-affinity", not "affinity"/],
    [['rules', 'add', 'node-affinity', 'r', '--strict', '2'], /--strict must be 0 or 1/],
    [['rules', 'add', 'resource-affinity', 'r', '--affinity', 'both'], /Allowed choices are positive, negative/],
    [['options', 'shutdown_polcy=freeze'], /no cluster option "shutdown_polcy": did you mean shutdown_policy\?/],
    [['options', 'shutdown_policy=never'], /must be one of conditional, freeze, failover, migrate, not "never"/],
    [['options', 'ha'], /the option "ha" must be written NAME=VALUE/],
    [['maintenance', 'on', 'node1'], /unknown command 'on'/],
    [['disarm', 'now'], /Allowed choices are freeze, ignore/],
    [['crm-command', 'disarm-ha'], /missing required argument 'mode'/],
    [['confirm-off', 'node1'], /will run twice and damage their data: check that it is powered off, then add --yes/],
    [['fence', 'add', 'node1', 'ip'], /the parameter "ip" must be written NAME=VALUE/],
    [['fence', 'set', 'node1', 'ip=1'], /must be the name of a node, a slash and a number, such as node3\/1/],
    [['fence', 'set', 'node1/1'], /no change to node1\/1 was requested/],
    [['fence', 'validate', 'node2', '--level', '0'], /--level must be an integer from 1 to 9/],
    [['shutdown', 'now'], /Allowed choices are reboot, poweroff/],
    [['decisions', '--limit', '0'], /--limit must be an integer from 1 to 1000/],
    [['simulate', '--fuzz', '--init'], /--init has no effect with --fuzz: omit it/],
    [['simulate', 'x', '--nodes', '5'], /--nodes has no effect without --fuzz: omit it/],
    [['simulate', 'x', '--init', '--seed', '5'], /--seed has no effect with --init/],
    [['import', '/nonexistent'], /neither \/nonexistent nor its subdirectory ha has a resources.cfg/],
    [['set', 'ocf:web'], /no change to ocf:web was requested/],
    [['set', 'ocf:web', '--unset', 'a b'], /unset\[0\] must consist of/],
    [['set', 'ocf:web', 'a=1', '--unset', 'a'], /"a" cannot be both set and unset/],
    [['remove'], /missing required argument 'resource'/],
    [['remove', 'ocf:web/../x'], /must be written TYPE:NAME/],
    [['enable', 'ocf:web', '--timeout', '0'], /--timeout must be an integer from 1 to 120, not "0"/],
    [['disable', 'ocf:web', '--timeout', 'soon'], /--timeout must be an integer/],
    [['status', '--socket', ''], /the socket path "" must be 1 to 107 bytes long: check --socket and HOLDFAST_SOCKET/],
    [['status', '--socket', 'x'.repeat(108)], /must be 1 to 107 bytes long/],
  ];
  for (const [args, message] of cases) {
    const { exitCode, stdout, stderr } = await run(args);
    t.match({ exitCode, stdout, stderr }, { exitCode: 2, stdout: /^$/, stderr: message }, args.slice(0, 5).join(' '));
    t.notMatch(stderr, /\n\s+at /, 'no stack');
  }
  for (const args of [['statsu'], ['add', '_', '--agent', 'ocf:a:b'], ['enable', 'x', '--timeout', '0']]) {
    const { exitCode, stdout, stderr } = await run([...args, '--json']);
    t.match(JSON.parse(stdout), { error: { code: 'HF_ARGUMENT', message: String } });
    t.match({ exitCode, stderr }, { exitCode: 2, stderr: /^$/ });
  }
  t.equal(control.mutations.length, before);
});

t.test('each error of the agent has its exit code', async (t) => {
  const codes = {
    HF_CONFLICT: 3,
    HF_NO_QUORUM: 3,
    HF_BUSY: 3,
    HF_OUTCOME_UNKNOWN: 4,
    HF_AGENT: 1,
    HF_EXISTS: 1,
  } as const;
  for (const code of Object.keys(codes) as (keyof typeof codes)[]) {
    control.refusal = new HoldfastError(code, 'for a reason');
    t.match(
      await run(['remove', 'ocf:x']),
      { exitCode: codes[code], stderr: `holdfast: for a reason [${code}]\n` },
      code,
    );
    const { exitCode, stdout } = await run(['remove', 'ocf:x', '--json']);
    t.equal(exitCode, codes[code]);
    t.same(JSON.parse(stdout), { error: { code, message: 'for a reason' } });
  }
  control.refusal = null;
  client = { pid: 0, uid: 1000, gid: 1000 };
  t.match(await run(['remove', 'ocf:x']), { exitCode: 6, stderr: /only root and members of the admin group/ });
  t.equal((await run(['status'])).exitCode, 0, 'reading is allowed');
  client = { pid: process.pid, uid: 0, gid: 0 };
});

t.test('only clients that may change a resource see its parameter values in messages', async (t) => {
  await run(['add', 'ocf:hidden', '--agent', 'ocf:a:b', 'password=s3cret']);
  const [plain] = healthyReport.services;
  const detail = 'login failed with (password)';
  control.report = { ...healthyReport, services: plain ? [{ ...plain, sid: 'ocf:hidden', detail }] : [] };
  control.refused.set('hidden', new HoldfastError('HF_CONFLICT', `ocf:hidden is in error (${detail}): disable it`));
  t.match((await run(['status'])).stdout, /login failed with s3cret/);
  t.match(await run(['enable', 'hidden']), { exitCode: 3, stderr: /login failed with s3cret/ });
  client = { pid: 0, uid: 1000, gid: 1000 };
  for (const args of [['status'], ['status', '--json'], ['enable', 'hidden'], ['config', 'hidden']]) {
    const { stdout, stderr } = await run(args);
    t.notMatch(stdout + stderr, /s3cret/, args.join(' '));
  }
  client = { pid: process.pid, uid: 0, gid: 0 };
  control.report = healthyReport;
  await run(['remove', 'ocf:hidden']);
});

t.test('a change that is not committed in time has an unknown outcome', async (t) => {
  control.stuck = true;
  t.match(await run(['remove', 'ocf:x', '--timeout', '1']), {
    exitCode: 4,
    stdout: /^$/,
    stderr: /may or may not have been made, because there was no answer within 1 s: check before you retry/,
  });
  control.stuck = false;
});

t.test('the agent dies during a change', async (t) => {
  const path = join(directory, 'dying.sock');
  const dying = createServer((socket) => socket.once('data', () => socket.destroy())).listen(path);
  t.match(await run(['remove', 'ocf:x', '--socket', path]), { exitCode: 4, stderr: /may or may not have been made/ });
  t.match(await run(['status', '--socket', path]), { exitCode: 5, stderr: /closed the connection/ });
  t.match(await run(['watch', '--socket', path]), { exitCode: 5, stderr: /closed the connection/ });
  dying.close();
});

t.test('watch exits with an error when the agent stops', async (t) => {
  const path = join(directory, 'going.sock');
  const going = new FakeAgentControl();
  const second = createStatusServer({ socketPath: path, control: going, clientCredentials: () => client, log });
  await second.listen();
  const watch = run(['watch', '--socket', path]);
  while (going.listeners === 0) await sleep(10);
  await second.close();
  t.match(await watch, { exitCode: 5, stderr: /^holdfast: .*closed the event stream/ });
});

t.test('on a terminal, watch says that it is connected', async (t) => {
  const path = join(directory, 'connected.sock');
  const watched = new FakeAgentControl();
  const second = createStatusServer({ socketPath: path, control: watched, clientCredentials: () => client, log });
  await second.listen();
  const watch = withOutput(() => {
    Object.assign(output.stderr, { isTTY: true });
    return runProgram('holdfast', ['watch', '--socket', path]);
  });
  while (watched.listeners === 0) await sleep(10);
  await second.close();
  t.match(await watch, { stdout: /^$/, stderr: /^waiting for events/ });
});

t.test('watch --json escapes characters that could mislead a reader', async (t) => {
  const path = join(directory, 'watched.sock');
  const watched = new FakeAgentControl();
  const second = createStatusServer({ socketPath: path, control: watched, clientCredentials: () => client, log });
  await second.listen();
  let hasPrinted = false;
  const watch = withOutput(() => {
    const write = output.stdout.write.bind(output.stdout);
    output.stdout.write = (...args) => {
      hasPrinted = true;
      return write(...args);
    };
    return runProgram('holdfast', ['watch', '--json', '--socket', path]);
  });
  while (watched.listeners === 0) await sleep(10);
  watched.emit({
    number: 1,
    type: 'node',
    level: 'info',
    wallMs: 0,
    bootMs: 0,
    text: 'a\u009b\u2028\u202e',
    detail: {},
  });
  await eventually('the event to be printed', () => hasPrinted);
  await second.close();
  t.match((await watch).stdout, '"text":"a\\u009b\\u2028\\u202e"');
});

/** Leaves behind the socket of a killed process. */
function leaveSocket(path: string): void {
  const listen = `require('node:net').createServer().listen(${JSON.stringify(path)}, () => process.kill(process.pid, 'SIGKILL'))`;
  spawnSync(process.execPath, ['-e', listen]);
}

t.test('the agent does not answer', async (t) => {
  const file = join(directory, 'file');
  writeFileSync(file, '');
  const dead = join(directory, 'dead.sock');
  leaveSocket(dead);
  const strange = join(directory, 'strange.sock');
  const other = createServer((socket) => socket.end('HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nhi')).listen(strange);
  const cases: readonly (readonly [string, RegExp])[] = [
    [join(directory, 'none.sock'), /none\.sock: there is no such socket: start holdfastd/],
    [dead, /dead\.sock: no process is listening on it: start holdfastd/],
    [file, /file: it is not a socket: check --socket and HOLDFAST_SOCKET/],
    [directory, /: it is not a socket: check --socket and HOLDFAST_SOCKET/],
    [join(file, 'x'), /is not a directory/],
    [strange, /the program that answers is not holdfastd/],
  ];
  for (const [path, message] of cases) {
    for (const command of [['status'], ['watch'], ['config']]) {
      t.match(await run([...command, '--socket', path]), { exitCode: 5, stdout: /^$/, stderr: message });
    }
  }
  const change = await run(['remove', 'ocf:x', '--socket', join(directory, 'none.sock')]);
  t.match(change, { exitCode: 5 }, 'a change that was never sent has no unknown outcome');
  const json = await run(['status', '--json', '--socket', file]);
  t.match(JSON.parse(json.stdout), { error: { code: 'HF_UNREACHABLE' } });
  other.close();
});

t.test('help and version', async (t) => {
  t.match(await run(['--help']), {
    exitCode: 0,
    stdout: /^Usage: holdfast .*holdfast help --all/s,
    stderr: /^$/,
  });
  t.match(await run(['set', '--help']), { exitCode: 0, stdout: /--unset <name>.*--json/s });
  t.match(await run(['help', 'rules', 'add']), {
    exitCode: 0,
    stdout: /^Usage: holdfast rules add .*--force/s,
    stderr: '',
  });
  t.match(await run(['rules', 'help', 'set']), { exitCode: 0, stdout: /^Usage: holdfast rules set / });
  t.match(await run(['help', 'start']), { exitCode: 0, stdout: /^Usage: holdfast enable\|start / });
  t.match(await run(['help', '--all']), { exitCode: 0, stdout: /^Usage: holdfast .*Exit codes:\n {2}0 {4}success/s });
  t.match(await run(['--version']), { exitCode: 0, stdout: /^\d+\.\d+\.\d+\nNode\.js \d+\.\d+\.\d+\n$/ });
});
