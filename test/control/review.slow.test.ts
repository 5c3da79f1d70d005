/** Every kind of change gets the same verdict as a command and through `apply`, whether it is made or previewed. */

import t, { type Test } from 'tap';
import type { HostAccess } from '../../src/control/changes/planned-change.js';
import { type ChangePath, changePaths } from '../../src/control/changes/table.js';
import { HoldfastError } from '../../src/core/errors.js';
import { problem } from '../../src/core/problem.js';
import type { ResourceDriver } from '../../src/ports/resource-driver.js';
import { checkingDrivers } from '../fixtures/configuration.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

const drivers = checkingDrivers.map((driver): ResourceDriver => {
  if (driver.type !== 'ocf') return driver;
  return {
    ...driver,
    claimsOf: async ({ parameters }) => (parameters.ip === undefined ? [] : [{ kind: 'workload', id: parameters.ip }]),
    remarks: async ({ timeoutStopS }) => (timeoutStopS === 1 ? ['the agent advises a longer stop timeout'] : []),
    validate: async (resource) => {
      await driver.validate(resource);
      if (resource.parameters.ip === 'none') throw new HoldfastError('HF_AGENT', problem('no address', 'give one'));
    },
  };
});

/** The disk `/on/N` is usable on the first N nodes, and only webhooks on port 443 answer. */
const hosts: HostAccess = {
  askHosts: async (question) =>
    [1, 2, 3].map((id) => {
      const lacksDisk = question.kind === 'heartbeat-disk' && id > Number(question.path.at(-1));
      const sought = (question.kind === 'precheck' && question.sought) || [];
      const copies = sought.map(({ sid }) => ({ about: sid, problem: null, copy: 'none' }) as const);
      return { node: `node${id}`, sightings: lacksDisk ? [{ about: 'missing', problem: 'does not exist' }] : copies };
    }),
  forward: async () => [],
  tryChannels: async ({ webhook }) => [{ channel: 'webhook', problem: webhook?.includes(':9/') ? 'refused' : null }],
};

interface Change {
  readonly path: ChangePath;
  readonly command: string;
  /** A file with the same change, or the table that an export lacks for it. */
  readonly file: string | { readonly lacks: string };
  /** Matches the error or the warnings, one on each line. */
  readonly says: RegExp;
  /** What a dry run cannot know. */
  readonly isHiddenFromPreview?: true;
}

const ocf = (name: string, more = ''): string => `[resources."ocf:${name}"]\nagent = "Dummy"\n${more}\n`;
const rule = (id: string, resources: string, more: string): string =>
  `[rules.${id}]\nresources = "${resources}"\n${more}\n`;
const pin = (nodes: string): string => `type = "node-affinity"\nstrict = true\nnodes = "${nodes}"`;
const device = (id: string, ip: string): string =>
  `[fence-devices."${id}"]\nagent = "fence_x"\nparameters.ip = "${ip}"\n`;
const nothing = /^$/;

function change(path: ChangePath, command: string, file: Change['file'], says: RegExp): Change {
  return { path, command, file, says };
}

/** Each starts from what the ones before it have left. */
const changes: readonly Change[] = [
  change(
    '/v1/resources',
    'add ocf:a --agent Dummy ip=1 --node node1',
    ocf('a', 'parameters.ip = "1"\nnode = "node1"'),
    nothing,
  ),
  change(
    '/v1/resources',
    'add ocf:b --agent Dummy ip=1',
    ocf('b', 'parameters.ip = "1"'),
    /^HF_EXISTS.*would conflict with ocf:a/,
  ),
  change(
    '/v1/resources',
    'add ocf:b --agent Dummy ip=none',
    ocf('b', 'parameters.ip = "none"'),
    /^HF_AGENT no address/,
  ),
  change(
    '/v1/resources',
    'add ocf:b --agent Dummy --probe guest-agent',
    ocf('b', 'probe = "guest-agent"'),
    /^HF_ARGUMENT.*only libvirt VMs/,
  ),
  change(
    '/v1/resources',
    'add ocf:b --agent Dummy --requires ocf:a --stop-timeout 1',
    ocf('b', 'requires = "ocf:a"\nstop-timeout = 1'),
    /longer stop timeout/,
  ),
  change(
    '/v1/resources',
    'add ocf:c --agent Dummy --probe tcp:192.0.2.1:1 --node node3',
    ocf('c', 'probe = "tcp:192.0.2.1:1"\nnode = "node3"'),
    nothing,
  ),
  change('/v1/resources/{sid}', 'set ocf:c --unset probe', ocf('c'), /removes the health probe of ocf:c/),
  change('/v1/resources/{sid}', 'set ocf:c --state ignored', ocf('c', 'state = "ignored"'), /no longer monitored/),
  change('/v1/resources/{sid}/disable', 'disable ocf:c', ocf('c', 'state = "disabled"'), nothing),
  change(
    '/v1/resources/{sid}',
    'set ocf:c ip=1',
    ocf('c', 'state = "disabled"\nparameters.ip = "1"'),
    /^HF_EXISTS.*would conflict/,
  ),
  change('/v1/resources/{sid}/enable', 'start ocf:c', ocf('c'), nothing),
  change(
    '/v1/resources/{sid}/stop',
    'stop ocf:a',
    ocf('a', 'parameters.ip = "1"\nstate = "stopped"'),
    /^this also stops ocf:b$/m,
  ),
  change('/v1/resources/{sid}/enable', 'start ocf:a', ocf('a', 'parameters.ip = "1"'), nothing),
  change(
    '/v1/groups',
    'groupadd g --nodes node3 --restricted',
    '[groups.g]\nnodes = "node3"\nrestricted = true',
    nothing,
  ),
  change('/v1/resources/{sid}', 'set ocf:c --group g', ocf('c', 'group = "g"'), nothing),
  change(
    '/v1/groups/{group}',
    'groupset g --nodes node2',
    '[groups.g]\nnodes = "node2"\nrestricted = true',
    /^this also restarts ocf:c$/m,
  ),
  change('/v1/groups', 'groupadd h --nodes node9', '[groups.h]\nnodes = "node9"', /node9/),

  change('/v1/groups/{group}/remove', 'groupremove h', { lacks: 'groups.h' }, nothing),
  change(
    '/v1/rules',
    'rules add node-affinity o --resources ocf:c --nodes node2 --strict',
    rule('o', 'ocf:c', pin('node2')),
    nothing,
  ),
  change(
    '/v1/rules',
    'rules add node-affinity p --resources ocf:c --nodes node1 --strict',
    rule('p', 'ocf:c', pin('node1')),
    /^HF_CONFLICT.*--force/,
  ),
  change(
    '/v1/rules',
    'rules add node-affinity p --resources ocf:c --nodes node1 --strict --force',
    `# --force\n${rule('p', 'ocf:c', pin('node1'))}`,
    /rule/,
  ),
  change(
    '/v1/rules/{rule}',
    'rules set node-affinity p --resources ocf:a --nodes node2',
    rule('p', 'ocf:a', pin('node2')),
    /^this also restarts ocf:a and ocf:b$/m,
  ),
  change('/v1/resources/{sid}/remove', 'remove ocf:c', { lacks: 'resources."ocf:c"' }, /still named in these rules: o/),
  change('/v1/rules/{rule}/remove', 'rules remove p', { lacks: 'rules.p' }, nothing),
  change(
    '/v1/options',
    'options heartbeat-disk=/on/0',
    '[options]\nheartbeat-disk = "/on/0"',
    /^HF_NOT_FOUND on node1, node2 and node3/,
  ),
  change(
    '/v1/options',
    'options heartbeat-disk=/on/1',
    '[options]\nheartbeat-disk = "/on/1"',
    /^HF_NOT_FOUND on node2 and node3/,
  ),
  change(
    '/v1/options',
    'options heartbeat-disk=/on/2',
    '[options]\nheartbeat-disk = "/on/2"',
    /^on node3, the heartbeat disk/,
  ),
  change('/v1/options', 'options heartbeat-disk=', '[options]\nheartbeat-disk = ""', /removes the heartbeat disk/),
  change('/v1/options', 'options ha-auto-rebalance=1', '[options]\nha-auto-rebalance = true', /ha-auto-rebalance/),
  change(
    '/v1/notifications',
    'notify set webhook https://192.0.2.9/a',
    '[notify]\nwebhook = "https://192.0.2.9/a"',
    nothing,
  ),
  {
    ...change(
      '/v1/notifications',
      'notify set webhook https://192.0.2.9:9/a',
      '[notify]\nwebhook = "https://192.0.2.9:9/a"',
      /^HF_CONFLICT.*test message/,
    ),
    isHiddenFromPreview: true,
  },
  change('/v1/notifications', 'notify unset webhook', { lacks: 'notify' }, /removes the notification webhook/),
  change('/v1/fence-devices', 'fence add node2 ip=x --agent fence_x', device('node2/1', 'x'), /node2\/1/),
  change('/v1/fence-devices', 'fence add node3 ip=y --agent fence_x', device('node3/1', 'y'), /node3\/1/),
  change('/v1/fence-devices/{device}', 'fence set node3/1 ip=x', device('node3/1', 'x'), /same address as node2\/1/),
  change('/v1/fence-devices/{device}/remove', 'fence remove node3/1', { lacks: 'fence-devices."node3/1"' }, nothing),
];

/** These change nothing that a file holds, except that a mute sets an option. */
const operations =
  /\/(retry|restart|migrate|cancel|relocate|accept-\w+|\w+-probe|arm|disarm|force-quorum|finish)$|^\/v1\/(nodes|cluster|warnings)\//;

t.test('the list has every change of the configuration', async (t) => {
  const covered = new Set(changes.map(({ path }) => path));
  t.strictSame(
    changePaths.filter((path) => !operations.test(path) && !covered.has(path)),
    [],
  );
});

/** `apply` puts the place in the file before an error. */
async function verdictOf(cluster: ServedCluster, args: readonly string[]): Promise<string> {
  const { stdout } = await cluster.holdfast('--json', ...args);
  const { error, warnings = [] } = JSON.parse(stdout);
  return error ? `${error.code} ${error.message.replace(/^(\S+\.toml(:\d+)*|notify): /, '')}` : warnings.join('\n');
}

async function applyArguments(cluster: ServedCluster, file: Change['file']): Promise<string[]> {
  if (typeof file === 'string')
    return ['apply', cluster.write('c.toml', file), '--yes', ...(/^# (--\S+)/.exec(file)?.slice(1) ?? [])];
  const tables = (await cluster.holdfast('export')).stdout.split(/^(?=\[|# End)/m);
  const text = tables.filter((table) => !table.startsWith(`[${file.lacks}]`)).join('');
  return ['apply', cluster.write('c.toml', text), '--yes', '--prune'];
}

const start = (t: Test): Promise<ServedCluster> => ServedCluster.start(t, drivers, 1, { hosts });

t.test('a command and a file get the same verdict, and have the same effect', async (t) => {
  const [byCommand, byFile] = [await start(t), await start(t)];
  for (const { command, file, says, isHiddenFromPreview } of changes) {
    const ways = [
      [byCommand, command.split(' ')],
      [byFile, await applyArguments(byFile, file)],
    ] as const;
    const [previews, verdicts, exports]: [string[], string[], string[]] = [[], [], []];
    const interrupted: string[][] = [];
    for (const [cluster, args] of ways) {
      previews.push(await verdictOf(cluster, [...args, '--dry-run']));
      interrupted.push(JSON.parse((await cluster.holdfast(...args, '--dry-run', '--json')).stdout).interrupted ?? []);
      verdicts.push(await verdictOf(cluster, args));
      await cluster.world.runFor(8_000);
      exports.push((await cluster.holdfast('export', '--with-secrets')).stdout);
    }
    const [verdict = ''] = verdicts;
    t.match(verdict, says, command);
    t.equal(verdicts[1], verdict, `${command}, through apply`);
    // A preview lists the interruptions, in place of this warning.
    const [warning = ''] = /^this also .*\n?/m.exec(verdict) ?? [];
    const rest = isHiddenFromPreview ? '' : verdict.replace(warning, '').trim();
    t.strictSame(previews, [rest, rest], `${command}, as a dry run`);
    for (const sid of warning.match(/ocf:\w+/g) ?? [])
      t.ok(
        interrupted.every((sids) => sids.includes(sid)),
        sid,
      );
    t.equal(exports[1], exports[0], `the effect of ${command}`);
  }
});
