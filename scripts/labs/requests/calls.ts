/** What `npm run bench:requests` calls: every route and every command, each with right and with wrong input. */

import { Command } from 'commander';
import { routes } from '../../../src/api/route-table.js';
import { addAllCommands } from '../../../src/cli/program.js';
import { parseMutation } from '../../../src/control/changes/table.js';
import type { Rule } from '../../../src/core/state/cluster-state.js';
import { sidOf } from '../benchmarks.js';

export interface Call {
  /** The same at every size. */
  readonly name: string;
  /** It goes to a cluster without resources. */
  readonly isOnEmpty?: boolean;
  readonly request?: { readonly method: string; readonly path: string; readonly body?: object };
  readonly words?: readonly string[];
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
const homeOf = (i: number): string => `node${(i % 3) + 1}`;

/** Each of every `step` resources prefers the node on which it runs. */
export function rulesFor(size: number, step = 10): (Rule & { type: 'node-affinity' })[] {
  const common = { type: 'node-affinity', affinity: 'positive', strict: false, disabled: false, comment: '' } as const;
  return upTo(size / step).map((i) => ({
    ...common,
    id: `home${i}`,
    resources: [sidOf(step * i)],
    nodes: [{ name: homeOf(step * i), priority: 1 }],
  }));
}

/** What stands for the braces in a path, and a name that is one letter off. */
const names: Readonly<Record<string, readonly [right: string, wrong: string]>> = {
  sid: [sidOf(0), 'vm:x01'],
  node: ['node2', 'nodx2'],
  rule: ['home0', 'homx0'],
  group: ['front', 'frxnt'],
  device: ['node2%2F1', 'nodx2%2F1'],
  agent: ['ocf:test:Dummy', 'ocf:test:Dxmmy'],
};

const nodes = [{ name: 'node2', priority: 1 }];
const confirmed = true;

/** The body of each POST that needs one. Lists and documents are in `bulkCalls`. */
const bodies: Readonly<Record<string, object>> = {
  '/v1/check': { sid: sidOf(0) },
  '/v1/resources': { sid: 'vm:new' },
  '/v1/resources/{sid}': { comment: 'changed' },
  '/v1/resources/{sid}/pause-probe': { untilMs: Date.UTC(2_100, 0) },
  '/v1/resources/{sid}/migrate': { node: 'node2' },
  '/v1/resources/{sid}/relocate': { node: 'node2' },
  '/v1/resources/{sid}/accept-replica': { node: 'node2', confirmed },
  '/v1/resources/{sid}/accept-data': { node: 'node2', confirmed },
  '/v1/resources/{sid}/accept-older': { confirmed },
  '/v1/groups': { name: 'front', nodes },
  '/v1/groups/{group}': { nodes },
  '/v1/rules': { id: 'new', type: 'node-affinity', resources: [sidOf(1)], nodes },
  '/v1/rules/{rule}': { nodes },
  '/v1/options': { maxWorkers: 8 },
  '/v1/notifications': { webhook: null },
  '/v1/warnings/mute': { code: 'migration-refused' },
  '/v1/warnings/unmute': { code: 'migration-refused' },
  '/v1/nodes/{node}/maintenance': { enabled: true },
  '/v1/nodes/{node}/confirm-off': { confirmed },
  '/v1/fence-devices': { node: 'node2', agent: 'fence_ipmilan', parameters: { ip: '192.0.2.2' } },
  '/v1/fence-devices/{device}': { level: 2 },
  '/v1/disarm': { mode: 'freeze' },
  '/v1/force-quorum': { off: ['node2'] },
  '/v1/node/shutdown/preview': { kind: 'poweroff' },
  '/v1/drbd/fence-peer': { name: 'r0' },
  '/v1/configuration/preview': { configuration: {} },
  '/v1/configuration/apply': { configuration: {} },
  '/v1/changes': {
    changes: Array.from({ length: 200 }, (_, i) => ({ path: `/v1/resources/${sidOf(i)}/stop`, body: {} })),
  },
  '/v1/preview': { changes: [] },
  '/v1/rehearsal': { changes: [] },
};

/** They never answer, or end the agent. So they get only wrong input. */
const lastingRoutes: readonly string[] = ['/v1/events', '/v1/node/shutdown', '/v1/store/set-aside'];

/** A new route is called without being listed here. If it needs a body, the benchmark fails until it has one. */
function routeCalls(): Call[] {
  return routes.flatMap((route): Call[] => {
    const { method, path } = route;
    const filled = (at: 0 | 1): string => path.replace(/\{(\w+)\}/, (_, kind: string) => names[kind]?.[at] ?? kind);
    const body = method === 'POST' ? (bodies[path] ?? {}) : undefined;
    const call = (suffix: string, to: string, sent = body): Call => ({
      name: `${method} ${path}${suffix}`,
      request: { method, path: to, ...(sent && { body: sent }) },
    });
    const unknown = body === undefined ? call(' (wrong)', `${path}?wrong=1`) : call(' (wrong)', path, { wrong: 1 });
    return [
      ...(lastingRoutes.includes(path) ? [] : [call('', filled(0))]),
      ...('change' in route ? [call('?dry-run=1', `${filled(0)}?dry-run=1`)] : []),
      path.includes('{') ? call(' (wrong)', filled(1)) : unknown,
    ];
  });
}

export function documentOf(size: number, settings: object = {}, rules = rulesFor(size)) {
  const tableOf = ({ type, resources, nodes }: (typeof rules)[number]) => ({
    type,
    resources,
    nodes: nodes.map(({ name }) => `${name}:1`),
  });
  return {
    resources: Object.fromEntries(upTo(size).map((i) => [sidOf(i), settings])),
    rules: Object.fromEntries(rules.map((rule) => [rule.id, tableOf(rule)])),
  };
}

/** The requests whose own size grows with the cluster. */
function bulkCalls(size: number): Call[] {
  const post = (path: string, what: string, body: object, isOnEmpty = false): Call => ({
    name: `POST ${path}: ${what}`,
    request: { method: 'POST', path, body },
    isOnEmpty,
  });
  const list = (what: string, action: string, body: object = {}, nameOf = sidOf): Call =>
    post('/v1/preview', what, {
      changes: upTo(size).map((i) => ({ path: `/v1/resources/${nameOf(i)}${action}`, body })),
    });
  const preview = (what: string, configuration: object, isOnEmpty = false): Call =>
    post('/v1/configuration/preview', what, { configuration }, isOnEmpty);
  const additions = [
    ...upTo(size).map((i) => ({ path: '/v1/resources', body: { sid: sidOf(i) } })),
    ...rulesFor(size).map((body) => ({ path: '/v1/rules', body })),
  ];
  return [
    list('stop all', '/stop'),
    list('set all', '', { comment: 'changed' }),
    list('restart all', '/restart'),
    list('migrate all', '/migrate', { node: 'node2' }),
    list('remove all', '/remove'),
    list('purge all', '/remove', { purge: true }),
    list('stop all (wrong)', '/stop', {}, (i) => `${sidOf(i)}x`),
    post('/v1/rehearsal', 'import', { changes: additions }, true),
    preview('all new', documentOf(size), true),
    preview('all new, up to 2,000 with a rule each', documentOf(size, {}, rulesFor(Math.min(size, 2_000), 1)), true),
    preview('all changed', documentOf(size, { comment: 'changed' })),
    preview('all after a mistyped name (wrong)', documentOf(size, { after: ['vm:x01'] })),
    post('/v1/configuration/apply', 'all new', { configuration: documentOf(size) }, true),
  ];
}

/** The arguments of each command. FILE is a configuration, and DIRECTORY one of Proxmox VE, of the cluster's size. */
const commands: Readonly<Record<string, string>> = {
  ...Object.fromEntries(
    [
      ...[
        'status',
        'incidents',
        'decisions',
        'tasks',
        'health',
        'failed-starts',
        'config',
        'timing',
        'guests',
        'groupconfig',
        'export',
      ],
      ...['rules list', 'rules config', 'fence list', 'fence check', 'disk list', 'notify list', 'notify test'],
      ...['upgrade status', 'options', 'mute', 'why'],
    ].map((name) => [name, '']),
  ),
  ...Object.fromEntries(
    Object.entries({
      ...Object.fromEntries(
        ['enable', 'disable', 'retry', 'restart', 'cancel', 'remove'].map((name) => [name, 'vm:101']),
      ),
      ...Object.fromEntries(['arm', 'balance', 'force-quorum', 'disk unset'].map((name) => [name, ''])),
      ...Object.fromEntries(['upgrade finish', 'cluster shutdown', 'cluster start'].map((name) => [name, ''])),
      'cluster reboot': '--allow-restart all',
      add: 'vm:new',
      set: 'vm:* --comment changed',
      stop: 'vm:*',
      migrate: 'vm:101 node2',
      relocate: 'vm:101 node2',
      'rules add': 'node-affinity new --resources vm:102 --nodes node2',
      'rules set': 'node-affinity home0 --nodes node2',
      'rules remove': 'home0',
      groupadd: 'front --nodes node2',
      groupset: 'front --nodes node2',
      groupremove: 'front',
      'maintenance enable': 'node2',
      'maintenance disable': 'node2',
      disarm: 'freeze',
      'confirm-off': 'node2 --yes',
      'fence add': 'node2 ip=192.0.2.2',
      'fence set': 'node2/1 ip=192.0.2.3',
      'fence remove': 'node2/1',
      'disk set': '/mnt/shared',
      'probe pause': 'vm:101',
      'probe resume': 'vm:101',
      'data accept': 'vm:101 node2',
      'data accept-older': 'vm:101',
      'drbd accept': 'vm:101 node2',
      'notify set webhook': 'https://192.0.2.9/',
      'notify set command': '/bin/true',
      'notify unset': 'webhook',
      unmute: 'migration-refused',
      apply: 'FILE',
      import: 'DIRECTORY',
    }).map(([name, words]) => [name, `${words} --dry-run`]),
  ),
  explain: 'vm:101',
  check: 'vm:101',
  'drbd fence-peer': 'r0',
};

/** The commands that are not run, with their subcommands, by the reason. */
const skipped: Readonly<Record<string, readonly string[]>> = {
  'it works on the host or its devices': [
    ...[
      'doctor',
      'report',
      'store',
      'watchdog',
      'sign-off',
      'proxmox',
      'shutdown',
      'disk prepare',
      'fence scan',
      'fence validate',
    ],
    ...['create', 'add', 'join', 'remove', 'status', 'rename'].map((name) => `cluster ${name}`),
    ...['set-address', 'add-link', 'rotate-key', 'sync', 'inspect', 'install'].map((name) => `cluster ${name}`),
  ],
  'it runs until it is stopped': ['watch', 'ui'],
  'it needs no agent': ['simulate', 'completion'],
  'it is another name for a command that is run': ['crm-command'],
};

function commandCalls(): Call[] {
  return Object.entries(commands).flatMap(([name, given]) => {
    const mistyped = given.replace(/\b(vm:|node(?=\d)|home|front)/, '$1x');
    const callOf = (suffix: string, text: string): Call => ({
      name: `holdfast ${name}${suffix}`,
      words: `${name} ${text}`.split(' ').filter(Boolean),
      isOnEmpty: name === 'import',
    });
    return [callOf('', given), callOf(' (wrong)', mistyped === given ? `${given} --wrong` : mistyped)];
  });
}

export function callsFor(size: number): Call[] {
  return [...routeCalls(), ...bulkCalls(size), ...commandCalls()];
}

/** Returns the commands that are neither run nor skipped, and the routes that lack a body or a name. */
export function missingCalls(): string[] {
  const program = new Command('holdfast');
  addAllCommands(program, () => undefined);
  const leavesOf = ({ commands: all }: Command): string[] =>
    all.flatMap((each) =>
      each.commands.length === 0 ? each.name() : leavesOf(each).map((leaf) => `${each.name()} ${leaf}`),
    );
  const isSkipped = (name: string): boolean =>
    Object.values(skipped).some((all) => all.some((each) => `${name} `.startsWith(`${each} `)));
  const unknown = routes.filter((route) => {
    const [, kind] = /\{(\w+)\}/.exec(route.path) ?? [];
    if (kind !== undefined && !(kind in names)) return true;
    if (route.method === 'GET' || lastingRoutes.includes(route.path)) return false;
    const body = bodies[route.path] ?? {};
    try {
      if ('change' in route) parseMutation(route.change, 'name', body);
      else route.body.parse(body);
      return false;
    } catch {
      return true;
    }
  });
  return [
    ...unknown.map(({ method, path }) => `${method} ${path}`),
    ...leavesOf(program).flatMap((name) => (name in commands || isSkipped(name) ? [] : `holdfast ${name}`)),
  ];
}
