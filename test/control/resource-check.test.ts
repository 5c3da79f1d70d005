/** `holdfast check` for a node that runs no resources at all, asked there and on another node. */

import t from 'tap';
import { type ChangePath, parseMutation } from '../../src/control/changes/table.js';
import type { NodeOptions } from '../../src/core/node/local-node.js';
import { FakeDriver } from '../fixtures/agent/fake-ports.js';
import { add } from '../fixtures/core/add-resource.js';
import { controlOf } from '../fixtures/sim/simulated-status.js';
import { clusterWith, request } from '../fixtures/sim/workloads.js';

/** @param options what the agent of node3 has found out about its watchdog */
async function cluster(options: Partial<NodeOptions> = {}, ownerId = 1) {
  const { world } = await clusterWith([{ ...add('ocf:web'), nodeId: ownerId }]);
  const node = world.node(3).agent?.node;
  if (node?.cluster == null) throw new Error('node3 has not joined');
  Object.assign(node.options, options);
  node.cluster.refusal = node.options.refusal;
  const checkOn = async (nodeId: number) => {
    await world.runFor(20_000);
    const control = controlOf(world.node(nodeId), new Map([['ocf', new FakeDriver()]]));
    const [{ nodes }] = await Promise.all([control.check({ sid: 'ocf:web' }), world.runFor(1_000)]);
    return nodes;
  };
  return { world, checkOn };
}

const yes = { canRun: true };
const no = (reason: RegExp) => ({ canRun: false, findings: [reason] });

t.test('a node whose watchdog is refused cannot run the resource, also in maintenance', async (t) => {
  const { world, checkOn } = await cluster({ protectionLabel: 'UNPROTECTED (unvalidated)', refusal: 'validate it' });
  t.match(await checkOn(1), [yes, yes, no(/its watchdog is not validated: 'holdfast status' there/)]);
  t.match(await checkOn(3), [yes, yes, no(/^this node gets no new resources: validate it$/)]);
  const maintenance = { path: '/v1/nodes/{node}/maintenance', name: 'node3', body: { enabled: true } } as const;
  await Promise.all([controlOf(world.node(1)).changes.mutate(maintenance), world.runFor(2_000)]);
  t.match(await checkOn(1), [yes, yes, no(/not validated/)]);
});

t.test('a node whose watchdog has gone cannot run the resource until it is back', async (t) => {
  const { world, checkOn } = await cluster({}, 3);
  const { watchdog } = world.node(3);
  if (watchdog === null) throw new Error('node3 has no watchdog');
  watchdog.trouble = 'gone';
  t.match(await checkOn(1), [yes, yes, no(/has no usable watchdog/)]);
  t.match(await checkOn(3), [yes, yes, no(/^this node gets no new resources: /)]);
  watchdog.trouble = null;
  t.match(await checkOn(1), [yes, yes, yes]);
});

t.test('an unvalidated watchdog that the node may use is no objection, nor is a disarmed cluster', async (t) => {
  const { world, checkOn } = await cluster({ protectionLabel: 'UNPROTECTED (unvalidated)' });
  t.match(await checkOn(1), [yes, yes, yes]);
  await request(world, { type: 'disarm', mode: 'freeze' });
  t.match(await checkOn(1), [yes, yes, yes]);
});

t.test("a node that observes Proxmox VE's HA manager needs no watchdog yet", async (t) => {
  const { checkOn } = await cluster({ isObserving: true, refusal: 'it only observes' });
  for (const nodeId of [1, 3]) t.match(await checkOn(nodeId), [yes, yes, yes]);
});

t.test('a node that a restricted group or a strict rule forbids cannot run the resource', async (t) => {
  const { world, checkOn } = await cluster();
  const change = async (path: ChangePath, name: string, body: object) => {
    const made = controlOf(world.node(1), new Map([['ocf', new FakeDriver()]])).changes.mutate(
      parseMutation(path, name, body),
    );
    for (let step = 0; step < 20; step++) await world.runFor(100).then(() => new Promise(setImmediate));
    await made;
  };
  const nodes = ['node1', 'node2'].map((name) => ({ name, priority: 0 }));
  await change('/v1/groups', '', { name: 'ONE', nodes });
  await request(world, { type: 'resource-set', sid: 'ocf:web', changes: { group: 'ONE' }, unset: [] });
  t.match(await checkOn(1), [yes, yes, yes], 'the group is only a preference');
  await change('/v1/groups/{group}', 'ONE', { restricted: true });
  for (const nodeId of [1, 3]) t.match(await checkOn(nodeId), [yes, yes, no(/^group ONE does not allow this node$/)]);
  await change('/v1/resources/{sid}', 'ocf:web', { unset: ['group'] });
  const rule = { type: 'node-affinity', id: 'r', resources: ['ocf:web'], strict: true };
  await change('/v1/rules', '', { ...rule, affinity: 'negative', nodes: [{ name: 'node2' }] });
  t.match(await checkOn(1), [yes, no(/^rule r does not allow/), yes]);
});
