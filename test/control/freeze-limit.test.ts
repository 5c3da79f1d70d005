/** `freeze-limit` follows the shutdown policy until it is set, and always shows the limit in force. */

import t, { type Test } from 'tap';
import { apply } from '../../src/core/state/apply/apply.js';
import { emptyState } from '../../src/core/state/cluster-state.js';
import { freezeLimitOf } from '../../src/core/state/freeze-limit.js';
import { keepPolicies } from '../../src/proxmox/policies.js';
import { checkingDrivers } from '../fixtures/configuration.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

async function started(t: Test) {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  const limitAfter = async (...args: string[]): Promise<number> => {
    t.has(await cluster.holdfast(...args), { exitCode: 0 });
    await cluster.world.runFor(1_000);
    const { state } = cluster.world;
    t.equal(state.options.freezeLimitS, freezeLimitOf(state) ?? 0, 'it shows the limit in force');
    return state.options.freezeLimitS;
  };
  return { cluster, limitAfter };
}

t.test('it follows the policy until it is set, even to the value that it has', async (t) => {
  const { cluster, limitAfter } = await started(t);
  t.equal(await limitAfter('options', 'shutdown_policy=freeze'), 0);
  t.equal(await limitAfter('options', 'shutdown_policy=conditional'), 600);
  t.equal(await limitAfter('options', 'freeze-limit=600'), 600);
  t.equal(await limitAfter('options', 'shutdown_policy=freeze'), 600);
  t.same(cluster.world.violations, []);
});

t.test('a file gets the limit that it has, and otherwise that of its policy', async (t) => {
  const { cluster, limitAfter } = await started(t);
  const exported = (await cluster.holdfast('export')).stdout.replace('"conditional"', '"freeze"');
  const explicit = cluster.write('explicit.toml', exported);
  const implied = cluster.write('implied.toml', '[options]\nshutdown_policy = "freeze"\n');
  t.equal(await limitAfter('apply', '--yes', explicit), 600);
  t.equal(await limitAfter('apply', '--yes', implied), 600, 'what a file lacks is left alone');
  t.equal(await limitAfter('apply', '--yes', '--prune', implied), 0);
});

t.test('the upgrade keeps the limit in force', async (t) => {
  for (const [shutdownPolicy, freezeLimitS, limitS, laterS] of [
    ['freeze', 600, 0, 600],
    ['freeze', 300, 300, 300],
    ['conditional', 600, 600, 600],
    ['conditional', 0, 0, 0],
  ] as const) {
    const state = { ...emptyState(), clusterVersion: 5 };
    apply(state, { type: 'options-set', changes: { shutdownPolicy, freezeLimitS } }, 1);
    t.same([state.options.freezeLimitS, state.isFreezeLimitSet], [freezeLimitS, undefined], 'as 0.4.0 computes it');
    t.equal(freezeLimitOf(state) ?? 0, limitS);
    apply(state, { type: 'cluster-version', version: 6 }, 2);
    t.same([state.options.freezeLimitS, freezeLimitOf(state) ?? 0], [limitS, limitS]);
    apply(state, { type: 'options-set', changes: { shutdownPolicy: 'migrate' } }, 3);
    t.equal(state.options.freezeLimitS, laterS);
  }
});

t.test('a take-over from Proxmox VE keeps a chosen 600, and otherwise turns the limit off for good', async (t) => {
  for (const [changes, limitS] of [
    [{ freezeLimitS: 600 }, 600],
    [{ shutdownPolicy: 'freeze' }, null],
  ] as const) {
    const state = { ...emptyState(), clusterVersion: 6 };
    apply(state, { type: 'options-set', changes }, 1);
    for (const command of keepPolicies(state)) apply(state, command, 2);
    apply(state, { type: 'options-set', changes: { shutdownPolicy: 'conditional' } }, 3);
    t.equal(freezeLimitOf(state), limitS);
  }
});
