/** What becomes of the hosts' answers about new addresses, parameters and probes. */

import t, { type Test } from 'tap';
import type { ResourceDefinition, ResourceDriver } from '../../src/ports/resource-driver.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

const driver: ResourceDriver = {
  type: 'ocf',
  validate: async () => undefined,
  run: () => Promise.reject(new Error('the simulator runs it')),
  monitorIntervalMs: async () => 10_000,
  addressOf: ({ parameters }) => parameters.ip ?? null,
  readsFilesAtStart: true,
};

/** ocf:ip runs on node2. Node N has the address N, and only the nodes from N on have an interface for `farN`. */
async function start(t: Test): Promise<ServedCluster> {
  const cluster = await ServedCluster.start(t, [driver]);
  for (const { nodeId, drivers } of cluster.world.nodes) {
    const lacks = ({ parameters }: ResourceDefinition) => Number(/^far(\d)/.exec(parameters.ip ?? '')?.[1]) > nodeId;
    const host: Partial<ResourceDriver> = {
      harmOf: async ({ parameters }) => (parameters.ip === `${nodeId}` ? 'it is its own address' : null),
      precheck: async (resource) => (lacks(resource) ? { effect: 'obstacle', problem: 'no interface' } : null),
      tryProbe: async ({ probe }) => (probe?.endsWith('true') && nodeId === 2 ? null : 'exit status 1'),
    };
    Object.assign(drivers.get('ocf') ?? {}, host);
  }
  await cluster.holdfast('add', 'ocf:ip', '--agent', 'ocf:test:IP', 'ip=free', '--node', 'node2');
  await cluster.world.runFor(20_000);
  return cluster;
}

t.test("another node's own address is refused by add, set and apply, and by their dry runs", async (t) => {
  const cluster = await start(t);
  const file = cluster.write(
    'c.toml',
    'format = 1\n[resources."ocf:ip"]\nagent = "ocf:test:IP"\nparameters.ip = "3"\n',
  );
  const requests = [
    ['add', 'ocf:b', '--agent', 'ocf:test:IP', 'ip=3'],
    ['set', 'ocf:ip', 'ip=3'],
    ['apply', '--yes', file],
  ];
  for (const args of requests.flatMap((each) => [each, [...each, '--dry-run']]))
    t.match(await cluster.holdfast(...args), { stderr: /node3 refuses ocf:\w+: it is its own address.*HF_CONFLICT/ });
  t.match(cluster.world.state.services, {
    'ocf:ip': { parameters: { ip: 'free' }, running: true },
    'ocf:b': undefined,
  });
});

t.test('new parameters need one node that can start them', async (t) => {
  const cluster = await start(t);
  t.match(await cluster.holdfast('set', 'ocf:ip', 'ip=far4'), { exitCode: 3, stderr: /stay down: .*no interface/ });
  t.match(await cluster.holdfast('set', 'ocf:ip', 'ip=far3'), { exitCode: 0 });
});

t.test('a restart is refused if its own node cannot read its files', async (t) => {
  const cluster = await start(t);
  t.match(await cluster.holdfast('restart', 'ocf:ip', '--dry-run'), { exitCode: 0 });
  const precheck: ResourceDriver['precheck'] = async () => ({ effect: 'obstacle', problem: 'a typo' });
  Object.assign(cluster.world.node(2).drivers.get('ocf') ?? {}, { precheck });
  t.match(await cluster.holdfast('restart', 'ocf:ip'), {
    exitCode: 3,
    stderr: /could not start again on node2: a typo/,
  });
});

t.test('a new probe is tried on the node that runs the resource', async (t) => {
  const cluster = await start(t);
  const set = (probe: string, ...more: string[]) => cluster.holdfast('set', 'ocf:ip', '--probe', probe, ...more);
  t.match(await set('command:/bin/true'), { exitCode: 0 });
  t.match(await set('command:/bin/false'), {
    exitCode: 3,
    stderr: /new probe of ocf:ip fails on node2 \(exit status 1\)/,
  });
  t.equal(cluster.world.state.services['ocf:ip']?.probe, 'command:/bin/true');
  t.match(await set('command:/bin/false', '--force'), { exitCode: 0, stderr: /fails on node2/ });
});

t.test('a change that the hosts refuse has no part in the later ones of its list', async (t) => {
  const cluster = await start(t);
  await cluster.holdfast('add', 'ocf:top', '--agent', 'ocf:test:IP', 'ip=top', '--state', 'stopped');
  const ended = await cluster.holdfast('set', 'ip', 'top', '--stack', 's', '--probe', 'command:/bin/false', '--yes');
  t.match(ended, { exitCode: 1, stderr: /not done: .*new probe of ocf:ip fails/ });
  t.match(cluster.world.state.services['ocf:top'], { stack: 's', requires: { length: 0 } });
});

t.test('the effect of a list on other resources is printed, also if its last change is none', async (t) => {
  const cluster = await start(t);
  await cluster.holdfast('add', 'ocf:top', '--agent', 'ocf:test:IP', 'ip=top', '--requires', 'ocf:ip');
  await cluster.holdfast('add', 'ocf:there', '--agent', 'ocf:test:IP', 'ip=there', '--node', 'node3');
  await cluster.world.runFor(20_000);
  const ended = await cluster.holdfast('relocate', 'ip', 'there', 'node3', '--yes');
  t.match(ended, { exitCode: 0, stdout: /ocf:there is already on node3/, stderr: /this also restarts ocf:top/ });
});

t.test('a monitor that is slow on all nodes is no reason to refuse', async (t) => {
  const cluster = await start(t);
  const precheck: ResourceDriver['precheck'] = async () => ({ effect: 'unprobed', problem: 'timed out' });
  for (const { drivers } of cluster.world.nodes) Object.assign(drivers.get('ocf') ?? {}, { precheck });
  t.match(await cluster.holdfast('relocate', 'ocf:ip', 'node3', '--dry-run'), { exitCode: 0 });
  t.match(await cluster.holdfast('set', 'ocf:ip', 'ip=other'), { exitCode: 0 });
});

t.test('the address of a running resource may pass to its successor', async (t) => {
  const cluster = await start(t);
  const harmOf: ResourceDriver['harmOf'] = async () => 'it is its own address';
  Object.assign(cluster.world.node(2).drivers.get('ocf') ?? {}, { harmOf });
  const renamed = (await cluster.holdfast('export', '--with-secrets')).stdout.replace('ocf:ip', 'ocf:vip');
  t.match(await cluster.holdfast('apply', '--prune', '--dry-run', cluster.write('c.toml', renamed)), { exitCode: 0 });
});
