/** Makes the sample output of the manual. */

import type { World } from '../../src/sim/world/world.js';
import { add } from '../fixtures/core/add-resource.js';
import { doctorSample, verdictSample } from './host-samples.js';
import { notesUntilReset, Office, resetAfter, transcript } from './office.js';

/** The steps of holdfast-guide(7) from the addition of its VM on. */
async function guideSamples(): Promise<Record<string, string>> {
  const office = await Office.start(['vm:web']);
  const statusAfter = async (ms: number): Promise<string> => {
    await office.world.runFor(ms);
    return office.run('node1', 'status');
  };
  const added = await statusAfter(0);
  await office.change({ type: 'resource-move', sid: 'vm:web', kind: 'migrate', nodeId: 2 });
  await office.world.runFor(30_000);
  office.inject({ kind: 'power-off', nodes: [2] });
  const lost = await statusAfter(20_000);
  const recovered = await statusAfter(60_000);
  office.inject({ kind: 'power-on', nodes: [2] });
  await office.world.runFor(30_000);
  const incidents = await office.run('node1', 'incidents');
  return { 'guide-added': added, 'guide-lost': lost, 'guide-recovered': recovered, 'guide-incidents': incidents };
}

/** By the name of each sample's code block. */
export async function samples(): Promise<Record<string, string>> {
  const all: Record<string, string> = {};
  const scene = async (play: (office: Office, world: World) => Promise<void>): Promise<void> => {
    const office = await Office.start();
    await play(office, office.world);
  };

  await scene(async (office, world) => {
    all.healthy = await office.run('node1', 'status');
    // A simulated node has no watchdog device to show.
    const verbose = await office.run('node1', 'status --verbose');
    all.verbose = verbose.replace(/^(lrm node[13]|watchdog|store|option) .*\n/gm, '');
    all.doctor = doctorSample(office.status('node1'));
    all.health = await office.run('node1', 'health');
    all.timing = await office.run('node1', 'timing');
    all.capacity = await office.run('node1', 'explain --without node2');
    all['dry-run'] = await office.run('node1', 'maintenance enable node3 --dry-run');
    const node3 = world.node(3);
    office.inject({ kind: 'cable', node: 3, plugged: false });
    const last = await notesUntilReset(world, node3);
    await world.runFor(90_000);
    office.inject({ kind: 'cable', node: 3, plugged: true });
    office.inject({ kind: 'power-on', nodes: [3] });
    office.resets.set('node3', [resetAfter(last, node3.clock.wallMs())]);
    await world.runFor(30_000);
    all.why = await office.run('node1', 'why --node node3');
    all.incidents = await office.run('node1', 'incidents');
    all['own-reset'] = await office.run('node3', 'why');
    all.incident = await office.run('node1', `incidents ${/\(incident (\d+)\)/.exec(all.incidents)?.[1]}`);
  });

  await scene(async (office, world) => {
    office.inject({ kind: 'cable', node: 3, plugged: false });
    await world.runFor(20_000);
    all['no-quorum'] = await office.run('node3', 'status');
    all['node-lost'] = await office.run('node1', 'status');
  });

  await scene(async (office, world) => {
    office.inject({ kind: 'stop-service', node: 3, restartMs: 3_600_000 });
    await world.runFor(20_000);
    office.inject({ kind: 'power-off', nodes: [3] });
    await world.runFor(180_000);
    all.unfenced = await office.run('node1', 'status');
  });

  await scene(async (office, world) => {
    const rule = { id: 'mail-home', type: 'node-affinity', strict: true, affinity: 'positive' } as const;
    const rest = { resources: ['vm:mail'], disabled: false, comment: '', nodes: [{ name: 'node3', priority: 0 }] };
    await office.change({ type: 'rule-set', mode: 'add', rule: { ...rule, ...rest } });
    all.without = await office.run('node1', 'explain --without node3');
    office.inject({ kind: 'power-off', nodes: [3] });
    await world.runFor(90_000);
    all.explain = await office.run('node1', 'explain vm:mail');
  });

  await scene(async (office, world) => {
    const rule = { id: 'db-home', type: 'node-affinity', strict: false, affinity: 'positive' } as const;
    const nodes = [2, 3].map((nodeId) => ({ name: `node${nodeId}`, priority: 4 - nodeId }));
    const rest = { resources: ['vm:db'], disabled: false, comment: '', nodes };
    await office.change({ type: 'rule-set', mode: 'add', rule: { ...rule, ...rest } });
    office.inject({ kind: 'power-off', nodes: [2] });
    await world.runFor(90_000);
    all['explain-running'] = await office.run('node1', 'explain vm:db');
  });

  await scene(async (office, world) => {
    office.fail('vm:wiki', 'start', "Cannot access storage file '/srv/vm/wiki.qcow2'");
    await office.change(add('vm:wiki'));
    await world.runFor(20_000);
    all['start-error'] = await office.run('node1', 'status vm:wiki');
    all['failed-starts'] = await office.run('node1', 'failed-starts vm:wiki');
  });

  await scene(async (office, world) => {
    office.fail('vm:web', 'migrate', "unable to connect to server at 'node2:49152'");
    await office.change({ type: 'resource-move', sid: 'vm:web', kind: 'migrate', nodeId: 2 });
    await world.runFor(20_000);
    all.migration = await office.run('node1', 'decisions --service vm:web');
  });

  all['no-agent'] = await transcript('node1', 'status', async () => async () => undefined);
  return { ...all, ...(await guideSamples()), verdict: await verdictSample() };
}
