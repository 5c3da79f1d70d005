/** On real corosync, requests run into an endless loop for twice the fence bound. That costs only their own answers. */

import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { plantedBundle } from '../fixtures/agent/planted-bundle.js';
import { labFor } from '../fixtures/labs/lab-cluster.js';
import { needsRoot } from '../fixtures/needs-root.js';
import { eventually } from '../fixtures/patience.js';

const [boundMs, requestMs] = [14_000, 30_000];

t.test('an endless preview and an endless review fail, and no node loses its lease', { ...needsRoot }, async (t) => {
  const lab = labFor(t, {
    NOAGENT: '',
    BOUND: String(boundMs),
    AGENT: join(plantedBundle(t, requestMs), 'holdfastd.js'),
  });
  await lab.up();
  for (const node of lab.machines) {
    await lab.run('cli', node, 'add', `ocf:r${node}`, '--agent', 'Dummy', '--node', `node${node}`, `fake=${node}`);
    await eventually(`ocf:r${node} to run`, async () => (await lab.runsOn(`ocf:r${node}`)) === node);
  }
  const boots = lab.machines.map((node) => lab.pidOf(node));
  const before = await lab.status(1);
  const isProtected = { lease: { held: true }, watchdog: { state: 'armed' }, epoch: before?.epoch };
  t.match(await lab.statuses(), [isProtected, isProtected, isProtected]);

  const set = (query: string, comment: string) =>
    lab.ask(1, 'POST', `/v1/resources/ocf:r1${query}`, { comment }, 3 * requestMs);
  let isOver = false;
  const endless = Promise.all([set('?dry-run=1', 'endless-preview'), set('', 'endless-review')]).finally(() => {
    isOver = true;
  });
  await sleep(1_000);
  t.match(
    await lab.ask(1, 'POST', '/v1/resources/ocf:r2', { comment: 'fine' }),
    { code: 200 },
    'other changes are made',
  );
  t.notOk(isOver);
  let lapses = 0;
  while (!isOver) {
    lapses += (await lab.statuses()).filter((status) => status !== null && !status.lease.held).length;
    await sleep(500);
  }

  const failure = { code: 503, body: { error: { code: 'HF_BUSY', message: /nothing was changed.* within 30 s/ } } };
  t.match(await endless, [failure, failure]);
  t.equal(lapses, 0);
  t.same(
    lab.machines.map((node) => lab.pidOf(node)),
    boots,
    'no node was reset',
  );
  t.match(await lab.statuses(), [isProtected, isProtected, isProtected], 'and none has left the view');
  t.not(JSON.parse(await lab.run('cli', 1, '--json', 'config', 'ocf:r1')).comment, 'endless-review');
  t.match(await set('?dry-run=1', 'fine'), { code: 200 });
});
