/** The requests that the page sends for the daily work, in a real browser. */

import t from 'tap';
import { HoldfastError } from '../../src/core/errors.js';
import type { Preview } from '../../src/core/explain/preview.js';
import { button, choose, confirmChange, dialog, headline, until, visit } from '../fixtures/page/browser.js';
import { clusterOf, openLivePage, someNode, someService } from '../fixtures/page/live-page.js';

const nodes = [someNode(1), someNode(2), someNode(3)];
const services = [someService('ocf:db', 'node2'), someService('ocf:web', 'node1')];
const quiet: Preview = { refused: null, before: {}, after: {}, moves: [], unplaced: [], staying: [], warnings: [] };

t.test('nothing is interrupted before the user has seen the effect', async (t) => {
  const { page, control } = await openLivePage(t, clusterOf(nodes, services));
  const adoption = { sid: 'ocf:ip', from: null, to: 'node2', how: 'adopt', reason: 'found' } as const;
  control.foretold = { ...control.foretold, moves: [adoption, ...control.foretold.moves], interrupted: ['ocf:web'] };
  await choose(page, 'ocf:web', 'Restart');
  const told = await page.getByRole('dialog', { name: 'Restart ocf:web?' }).textContent();
  t.match(
    told,
    /1 resource will be interrupted.*ocf:webstops on node1, and starts on node2.*ocf:ipis adopted on node2/,
  );
  t.match(told, /ocf:db: no node has room/);
  t.match(told, /node3 was not heard/);
  t.match(told, /holdfast restart ocf:web/);
  // A dialog takes the focus a moment after it appears.
  await dialog(page).locator(':focus').waitFor();
  await page.keyboard.press('Enter');
  await dialog(page).waitFor({ state: 'hidden' });
  t.same(control.mutations, [], 'Enter does not confirm');

  // A change that interrupts nothing needs no confirmation, but a removal always does.
  control.foretold = quiet;
  await choose(page, 'node1', 'Start maintenance');
  await until(() => control.mutations.length > 0);
  t.same(control.mutations, [{ path: '/v1/nodes/{node}/maintenance', name: 'node1', body: { enabled: true } }]);
  await choose(page, 'ocf:web', 'Stop and remove');
  await dialog(page).getByRole('checkbox').check();
  await until(() => control.previews.at(-1)?.path === '/v1/resources/{sid}/remove');
  t.equal(control.mutations.length, 1);
  await confirmChange(page, 'Remove');
  await until(() => control.mutations.length > 1);
  t.match(control.mutations[1], { path: '/v1/resources/{sid}/remove', name: 'ocf:web', body: { purge: true } });
});

t.test('rules, groups and options change only after a confirmation', async (t) => {
  const { page, control } = await openLivePage(t, clusterOf(nodes, services));
  const options = { resources: ['ocf:web', 'ocf:db'], affinity: 'positive' } as const;
  await control.mutate({ path: '/v1/rules', name: '', body: { id: 'r1', type: 'resource-affinity', ...options } });
  await control.mutate({ path: '/v1/groups', name: '', body: { name: 'g', nodes: [{ name: 'node1', priority: 1 }] } });
  control.mutations.length = 0;
  control.foretold = quiet;
  await visit(page, '/rules');
  for (const subject of ['the rule r1', 'the group g']) {
    await choose(page, subject, 'Remove');
    await page.getByRole('dialog', { name: `Remove ${subject}?` }).waitFor();
    await confirmChange(page, 'Cancel');
  }
  await visit(page, '/settings');
  await button(page, 'Edit: Rebalancing').click();
  await page.getByLabel('ha-auto-rebalance-hold-duration').fill('6');
  await button(page, 'Preview').press('ArrowLeft');
  await button(page, 'Preview').click();
  await dialog(page).getByText('duration changes from 3 to 6').waitFor();
  t.same(control.mutations, []);
  await confirmChange(page, 'Change options');
  await until(() => control.mutations.length > 0);
  t.strictSame(control.mutations, [{ path: '/v1/options', name: '', body: { autoRebalanceHoldS: 60 } }]);
});

t.test('a refusal is shown, and cannot be confirmed', async (t) => {
  const { page, control } = await openLivePage(t, clusterOf(nodes, services));
  control.foretold = { ...quiet, refused: 'ocf:web depends on ocf:db: change it first' };
  await choose(page, 'ocf:db', 'Disable');
  t.match(await dialog(page).textContent(), /This cannot be done.*ocf:web depends on ocf:db: change it first/);
  t.same(await dialog(page).locator('footer button').allTextContents(), ['Close']);
  t.same(control.mutations, []);
});

t.test('several resources change after one preview, without those that are refused or hidden', async (t) => {
  const all = ['db', 'mail', 'web'].map((name) => someService(`vm:${name}`, 'node1'));
  const { page, control } = await openLivePage(t, clusterOf(nodes, all));
  control.refused.set('vm:db', new HoldfastError('HF_CONFLICT', 'vm:db is migrating'));
  await page.getByLabel('Check all that match').check();
  const bulk = page.getByRole('group', { name: 'Checked resources' });
  await bulk.getByRole('button', { name: 'Restart' }).click();
  const told = await page.getByRole('dialog', { name: 'Restart 2 resources?' }).textContent();
  t.match(told, /refused, and left outvm:db is migrating.*holdfast restart vm:mail vm:web/);
  await confirmChange(page, 'Cancel');
  await page.getByLabel('Filter the resources').fill('web');
  await bulk.getByRole('button', { name: 'Migrate' }).click();
  await page.getByRole('combobox', { name: 'To node' }).selectOption('node3');
  await confirmChange(page, 'Migrate');
  await page.getByText('Requested the migration of vm:web to node3.').waitFor();
  t.same(control.mutations, [{ path: '/v1/resources/{sid}/migrate', name: 'vm:web', body: { node: 'node3' } }]);
});

t.test('the picker offers no stale copy, adds nothing after Cancel, and reports an unknown outcome', async (t) => {
  const { page, control } = await openLivePage(t, clusterOf(nodes, services), { isIsolated: true });
  const copy = (node: string, isRunning: boolean) => ({ sid: 'vm:new', node, title: '', isRunning });
  control.unmanaged = { guests: [copy('node1', false), copy('node3', true)], unknown: [] };
  const previews: (() => void)[] = [];
  control.preview = () => new Promise((resolve) => previews.push(() => resolve(quiet)));
  const add = async (): Promise<void> => {
    await button(page, 'Add resource').click();
    await page.getByLabel('vm:new on node3').check();
    t.ok(await page.getByLabel('vm:new on node1').isDisabled());
    await confirmChange(page, 'Add');
    await until(() => previews.length > 0);
  };
  await add();
  await confirmChange(page, 'Cancel');
  const answered = page.waitForResponse(/dry-run/);
  previews.shift()?.();
  await answered;
  await add();
  t.same(control.mutations, []);
  control.refusal = new HoldfastError('HF_OUTCOME_UNKNOWN', 'node3 has not answered');
  previews.shift()?.();
  await page.getByText('The outcome is unknown').waitFor();
  t.same(control.mutations, [{ path: '/v1/resources', name: '', body: { sid: 'vm:new', source: 'node3' } }]);
});

t.test('an OCF resource is added with the fields of its metadata, and nothing is prefilled', async (t) => {
  const { page, control } = await openLivePage(t, clusterOf(nodes, services));
  control.foretold = quiet;
  const agent = 'ocf:heartbeat:IPaddr2';
  const parameters = ['ip', 'nic'].map((name) => ({
    name,
    required: name === 'ip',
    summary: '',
    type: 'string',
    default: 'x',
  }));
  control.installed = { [agent]: { agent, summary: 'an address', parameters } };
  await button(page, 'Add resource').click();
  await page.getByLabel('Type').selectOption('ocf');
  await page.getByLabel('Agent').selectOption(agent);
  await confirmChange(page, 'Add');
  await dialog(page).getByText('Enter a name.').waitFor();
  await page.getByLabel('Name').fill('ip');
  await page.getByRole('textbox', { name: /^ip/ }).fill('10.0.0.7');
  await button(page, 'More settings').click();
  await page.getByLabel('Topic').selectOption({ label: 'After a failure' });
  await page.getByLabel('Max restart').fill('3');
  await confirmChange(page, 'Add');
  await until(() => control.mutations.length > 0);
  t.same(control.mutations, [
    { path: '/v1/resources', name: '', body: { sid: 'ocf:ip', agent, parameters: { ip: '10.0.0.7' }, maxRestart: 3 } },
  ]);
});

t.test('a changed parameter leaves the others as they are, and a reader sees no values', async (t) => {
  const agent = 'ocf:test:db';
  const parameters = ['user', 'password', 'script'].map((name) => ({
    ...{ name, required: true, summary: '', type: 'string', default: null },
  }));
  const open = async (mayChange: boolean) => {
    const live = await openLivePage(t, clusterOf(nodes, services), { mayChange });
    const body = { agent, parameters: { user: 'old', password: ' secret ', script: 'one\ntwo' }, unset: [] };
    await live.control.mutate({ path: '/v1/resources/{sid}', name: 'ocf:db', body });
    const answer = live.page.waitForResponse((response) => response.url().endsWith('/resources/ocf%3Adb'));
    await visit(live.page, '/resources/ocf:db');
    return { ...live, answer: await (await answer).json() };
  };
  const { page, control } = await open(true);
  control.foretold = quiet;
  control.installed = { [agent]: { agent, summary: '', parameters } };
  control.mutations.length = 0;
  await button(page, 'Edit: Parameters').click();
  await page.getByRole('textbox', { name: /^user/ }).fill('new');
  await confirmChange(page, 'Save');
  await until(() => control.mutations.length > 0);
  t.same(control.mutations, [
    { path: '/v1/resources/{sid}', name: 'ocf:db', body: { parameters: { user: 'new' }, unset: [] } },
  ]);
  t.notMatch(await page.getByRole('main').textContent(), 'secret');
  t.match((await open(false)).answer, { agent, parameters: { password: null } });
});

t.test('the alert for a resource in error has a button that retries it', async (t) => {
  const failed = someService('ocf:mail', 'node3', { state: 'error', detail: 'stop failed' });
  const { page, control } = await openLivePage(t, clusterOf(nodes, [...services, failed]));
  await headline(page, /ocf:mail failed/);
  await button(page, 'Retry now').click();
  await page.getByRole('dialog', { name: 'Retry ocf:mail?' }).waitFor();
  t.same(control.mutations, []);
  await confirmChange(page, 'Retry');
  await until(() => control.mutations.length > 0);
  t.same(control.mutations, [{ path: '/v1/resources/{sid}/retry', name: 'ocf:mail', body: {} }]);
});

t.test('a second change does not discard one whose preview is still on its way', async (t) => {
  const stopped = ['ocf:a', 'ocf:b'].map((sid) => someService(sid, null, { state: 'stopped', requested: 'stopped' }));
  const { page, control } = await openLivePage(t, clusterOf(nodes, stopped));
  const previews: (() => void)[] = [];
  control.preview = () => new Promise((resolve) => previews.push(() => resolve(quiet)));
  for (const { sid } of stopped) await button(page, `Start ${sid}`).click();
  await until(() => {
    previews.shift()?.();
    return control.mutations.length === 2;
  });
  t.same(control.mutations.map(({ name }) => name).sort(), ['ocf:a', 'ocf:b']);
});
