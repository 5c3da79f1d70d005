/** Every kind of change is refused with another digest, and accepted with that of its preview while the cluster rests. */

import t from 'tap';
import { type ChangePath, changePaths } from '../../src/control/changes/table.js';
import type { Preview } from '../../src/core/explain/preview.js';
import { type Request, requests } from '../../src/sim/fuzz/trials/requests.js';
import { add } from '../fixtures/core/add-resource.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

const driver = {
  type: 'vm',
  validate: async () => undefined,
  run: () => Promise.reject(),
  monitorIntervalMs: async () => 1,
};

/** They have no preview here, because they need faulty storage or a fence device that answers. */
const inapplicable = /accept-|fence-validation/;
/** The nodes that have to be lost first. */
const lost: Partial<Record<ChangePath, string[]>> = {
  '/v1/nodes/{node}/confirm-off': ['node2'],
  '/v1/force-quorum': ['node2', 'node3'],
};

for (const path of changePaths)
  t.test(path, async (t) => {
    const cluster = await ServedCluster.start(t, [driver]);
    const { world } = cluster;
    cluster.stepMs = 20;
    for (const sid of ['vm:1', 'vm:2'])
      await Promise.all([world.request(1, { ...add(sid), nodeId: sid === 'vm:1' ? 3 : 2 }), world.runFor(20_000)]);
    const send = (kind: ChangePath, { name = '', body = {} }: Request, query = '') =>
      cluster.ask('POST', kind.replace(/\{\w+\}/, encodeURIComponent(name)) + query, body);
    const prepare = async ({ before = [] }: Request): Promise<void> => {
      for (const [kind, request] of before) {
        await prepare(request);
        await send(kind, request);
        await world.runFor(20_000);
      }
    };
    const picks = { sid: 'vm:1', otherSid: 'vm:2', node: 'node2', variant: 0 };
    const off = lost[path] ?? [];
    const request = path === '/v1/force-quorum' ? { body: { off } } : requests[path](picks);
    if (path.includes('{device}')) await send('/v1/fence-devices', requests['/v1/fence-devices'](picks));
    await prepare(request);
    if (path.startsWith('/v1/cluster/reboot/')) {
      world.node('node2').rebootHost.hooks['before-reboot'] = { tookMs: 3_600_000 };
      await send('/v1/cluster/reboot', { body: { nodes: ['node2'] } });
    }
    if (path === '/v1/cluster/reboot/resume') await send('/v1/cluster/reboot/pause', {});
    for (const name of off) world.node(name).powerOff();
    // The confirmation that a node is off has an effect only until its watchdog's time is up.
    const isAwaited = off.length === 1;
    if (isAwaited) await world.runUntil(() => world.state.services['vm:2']?.state === 'fence', world.nowMs + 60_000);
    else await world.runFor(60_000);
    if (isAwaited) cluster.betweenRequestsMs = 1_000;
    const preview = await send(path, request, '?dry-run=1');
    t.equal(preview.status === 200, !inapplicable.test(path), JSON.stringify(preview.body));
    const other = await send(path, request, '?preview=0');
    if (preview.status !== 200) return void t.same(other, preview);
    t.match(other, { status: 409, body: { error: { code: 'HF_PREVIEW_OUTDATED' } } });
    if (!isAwaited) await world.runFor(60_000);
    t.match(await send(path, request, `?preview=${(preview.body as Preview).digest}`), { status: 200 });
  });
