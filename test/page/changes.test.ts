/** Tests how the page reads a preview, and the settings that a user enters. */

import t from 'tap';
import type { Mutation } from '../../src/control/changes/table.js';
import type { ShownResource } from '../../src/control/control.js';
import type { Preview } from '../../src/core/explain/preview.js';
import { resourceSettings, settingDefaults } from '../../src/core/state/settings.js';
import { changeFrom, settingRows } from '../../src/page/entered-settings.js';
import { requestOf } from '../../src/page/requests.js';
import { isHarmless } from '../../src/page/text/consequences.js';
import { everything, found } from '../../src/page/text/resources.js';
import { moveText, quietChanges } from '../../src/status/moves.js';
import { plainResource } from '../fixtures/agent/fake-agent-control.js';
import { someService } from '../fixtures/page/live-page.js';

const quiet: Preview = { refused: null, before: {}, after: {}, moves: [], unplaced: [], staying: [], warnings: [] };
const maintenance: Mutation = { path: '/v1/nodes/{node}/maintenance', name: 'node1', body: { enabled: true } };
const here = { node: 'node1', state: 'started' };

t.test('only a change that interrupts nothing needs no confirmation', async (t) => {
  const move = (how: 'start' | 'stop' | 'migrate') => ({
    ...quiet,
    moves: [{ sid: 'vm:1', from: 'node1', to: 'node2', how, reason: '' }],
  });
  t.ok(isHarmless(maintenance, quiet));
  t.ok(isHarmless(maintenance, move('start')));
  t.notOk(isHarmless(maintenance, move('stop')));
  t.notOk(isHarmless(maintenance, move('migrate')));
  t.notOk(isHarmless(maintenance, { ...quiet, refused: 'no' }));
  t.notOk(isHarmless(maintenance, { ...quiet, warnings: ['rule r1 has no effect'] }));
  const removals: readonly Mutation[] = [
    { path: '/v1/resources/{sid}/remove', name: 'vm:1', body: { purge: false } },
    { path: '/v1/rules/{rule}/remove', name: 'r1', body: {} },
    { path: '/v1/groups/{group}/remove', name: 'g', body: {} },
  ];
  for (const removal of removals) t.notOk(isHarmless(removal, quiet), removal.path);
  // It had no node before, either.
  const homeless = { ...quiet, unplaced: [{ sid: 'vm:1', reason: 'no node has room' }] };
  t.ok(isHarmless(maintenance, homeless));
  t.notOk(isHarmless(maintenance, { ...homeless, after: { 'vm:1': { node: null, state: 'request_start' } } }));
  const ignored = { ...quiet, before: { 'vm:1': here }, after: { 'vm:1': { ...here, state: 'ignored' } } };
  t.notOk(isHarmless(maintenance, ignored), 'nothing would restart it');
  t.same(quietChanges(ignored), [{ sid: 'vm:1', text: 'changes from started to ignored' }]);
  t.equal(moveText({ sid: 'vm:1', from: 'node1', to: null, how: 'stop', reason: '' }), 'stops on node1');
});

t.test('only what the user has touched and changed is sent', async (t) => {
  const before: ShownResource = {
    ...{ ...plainResource, sid: 'ocf:db', agent: 'ocf:test:db', priority: 5, group: 'g', requires: ['ocf:ip'] },
    parameters: { user: 'a', password: null, port: '1' },
  };
  const entered = (settings: Record<string, string>, parameters: Record<string, string> = {}) => ({
    settings: new Map(Object.entries(settings)),
    parameters: new Map(Object.entries(parameters)),
  });
  t.same(changeFrom(entered({}), before, settingDefaults), { options: {}, unset: [] });
  t.same(
    changeFrom(entered({ priority: '5', requires: 'ocf:ip' }, { user: 'a', password: '' }), before, settingDefaults),
    {
      ...{ options: {}, unset: [] },
    },
  );
  t.same(changeFrom(entered({ priority: '', group: '', failback: '0' }), before, settingDefaults), {
    ...{ options: { priority: 0, failback: false }, unset: ['setting.group'] },
  });
  t.same(changeFrom(entered({}, { password: ' new ', port: '' }), before, settingDefaults), {
    ...{ options: { parameters: { password: ' new ' } }, unset: ['param.port'] },
  });
  const both = { ...before, parameters: { group: 'dba' } };
  const unset = (...fields: Parameters<typeof entered>) => changeFrom(entered(...fields), both, settingDefaults).unset;
  t.strictSame(unset({ group: '' }), ['setting.group'], 'a parameter may have the name of a setting');
  t.strictSame(unset({}, { group: '' }), ['param.group']);
  t.throws(() => changeFrom(entered({ maxRestart: '1000' }), null, settingDefaults), {
    ...{ code: 'HF_ARGUMENT', message: 'Max restart must be an integer from 0 to 100, not "1000"' },
  });
  t.same(
    settingRows.map(([name]) => name),
    Object.keys(resourceSettings),
  );
});

t.test('each change has its request', async (t) => {
  t.same(requestOf({ path: '/v1/resources/{sid}/stop', name: 'vm:1', body: { timeoutS: 0 } }), {
    ...{ path: '/v1/resources/vm%3A1/stop', body: { timeoutS: 0 } },
  });
  t.same(requestOf({ path: '/v1/resources/{sid}/stop', name: 'vm:1', body: {} }).body, {});
  t.same(requestOf({ path: '/v1/resources/{sid}/cancel', name: 'vm:1', body: {} }).path, '/v1/resources/vm%3A1/cancel');
});

t.test('resources are found by all words, and sorted', async (t) => {
  const all = [
    someService('ocf:a', 'node2', { group: 'shop' }),
    someService('ocf:b10', 'node1', { group: 'shop' }),
    someService('ocf:b9', 'node1'),
    someService('ocf:c', 'node1', { group: 'shop', activity: 'failed' }),
  ];
  const sids = (search: Partial<typeof everything>) =>
    found(all, { ...everything, ...search }, new Set(['ocf:b10']))
      .map(({ sid }) => sid.slice('ocf:'.length))
      .join();
  t.equal(sids({}), 'c,b10,a,b9', 'those in trouble come first');
  t.equal(sids({ text: 'NODE1 shop', by: 'name' }), 'b10,c');
  const far = someService('ocf:d', 'node10', { comment: 'was on node1' });
  t.equal(
    found([...all, far], { ...everything, text: 'node1' }, new Set()).length,
    3,
    "a node's name matches only that node",
  );
  t.equal(sids({ activity: 'failed' }), 'c');
  t.equal(sids({ by: 'state' }), 'c,a,b9,b10');
  t.equal(sids({ by: 'node' }), 'b9,b10,c,a');
});
