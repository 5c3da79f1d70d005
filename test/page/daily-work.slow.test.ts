/** The daily work on the page of a live cluster, in a real browser. */

import type { Page } from 'playwright-core';
import t from 'tap';
import { accessibilityFaults } from '../../scripts/labs/browser.js';
import { HoldfastError } from '../../src/core/errors.js';
import { button, confirmChange, headline, resource, until } from '../fixtures/page/browser.js';
import { clusterOf, openLivePage, someNode, someService } from '../fixtures/page/live-page.js';

const markup = '<img src=x><b>bold</b>';
const nodes = [someNode(1), someNode(2, { state: 'maintenance', maintenance: true }), someNode(3)];
const services = [
  someService('vm:db', 'node2', { state: 'migrate', running: false, target: 'node3', detail: '40 % copied' }),
  someService('vm:mail', 'node3', { title: markup, comment: markup }),
  someService('vm:web', 'node1'),
];
const quiet = { refused: null, before: {}, after: {}, moves: [], unplaced: [], staying: [], warnings: [] };
const card = (page: Page, name: string) => page.getByRole('article', { name });
const focused = (page: Page, text: string) => page.locator(':focus').filter({ hasText: text }).waitFor();

t.test('a migrating VM stays on its card, and the node must not be rebooted', async (t) => {
  const { page, control } = await openLivePage(t, clusterOf(nodes, services));
  await headline(page, /^vm:db is moving/);
  t.match(await card(page, 'node2').textContent(), /Do not reboot.*vm:db/);
  t.match(await card(page, 'node3').textContent(), /vm:db.*arriving from node2/);
  t.equal(await page.getByText('Not running', { exact: true }).count(), 0);
  const empty = someNode(2, { state: 'maintenance', maintenance: true, services: 0, empty: true, otherGuests: 0 });
  control.report = clusterOf([someNode(1), empty, someNode(3)], [someService('vm:db', 'node3')]);
  await card(page, 'node2').getByText('Safe to reboot').waitFor();
  control.report = clusterOf([someNode(1), empty, { ...empty, nodeId: 3, name: 'node3' }], []);
  await card(page, 'node2').getByText('Reboot it only while node3 is up').waitFor();
});

t.test('several resources change after one preview, without those that are refused or hidden', async (t) => {
  const { page, control } = await openLivePage(t, clusterOf(nodes, services));
  control.refused.set('vm:db', new HoldfastError('HF_CONFLICT', 'vm:db is migrating'));
  await page.getByLabel('Check all that match').check();
  const bulk = page.getByRole('form', { name: 'Checked resources' });
  await bulk.getByRole('button', { name: 'Restart' }).click();
  const told = await page.getByRole('dialog', { name: 'Restart 2 resources?' }).textContent();
  t.match(told, /Refused, and left outvm:db is migratingWarnings.*holdfast restart vm:mail vm:web/);
  await confirmChange(page, 'Cancel');
  await page.getByLabel('Search resources').fill('web');
  await bulk.getByLabel('Target node').selectOption('node3');
  await bulk.getByRole('button', { name: 'Migrate' }).click();
  await confirmChange(page, 'Migrate');
  await page.getByText('Requested the migration of vm:web to node3.').waitFor();
  t.same(control.mutations, [{ path: '/v1/resources/{sid}/migrate', name: 'vm:web', body: { node: 'node3' } }]);
});

t.test('an editor sends only what the user has changed', async (t) => {
  const { page, control } = await openLivePage(t, clusterOf(nodes, services));
  const first = { name: 'node1', priority: 2 };
  await control.mutate({ path: '/v1/groups', name: '', body: { name: 'g', nodes: [first], restricted: true } });
  control.mutations.length = 0;
  control.foretold = quiet;
  await page.getByText('Groups (1)').click();
  await button(page, 'Edit the group g').click();
  await page.getByRole('checkbox', { name: 'node3' }).check();
  await confirmChange(page, 'Save group');
  await until(() => control.mutations.length > 0);
  const body = { nodes: [first, { name: 'node3', priority: 0 }], unset: [] };
  t.same(control.mutations, [{ path: '/v1/groups/{group}', name: 'g', body }]);
});

t.test('the picker offers no stale copy, adds nothing after Cancel, and reports an unknown outcome', async (t) => {
  const { page, control } = await openLivePage(t, clusterOf(nodes, services), { isIsolated: true });
  const copy = (node: string, isRunning: boolean) => ({ sid: 'vm:new', node, title: '', isRunning });
  control.unmanaged = { guests: [copy('node1', false), copy('node3', true)], unknown: [] };
  const previews: (() => void)[] = [];
  control.preview = () => new Promise((resolve) => previews.push(() => resolve(quiet)));
  const add = async (): Promise<void> => {
    await button(page, 'Add VMs').click();
    await page.getByLabel('vm:new on node3').check();
    t.ok(await page.getByLabel('vm:new on node1').isDisabled());
    await button(page, 'Add 1').click();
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
  await page.getByRole('dialog', { name: 'The outcome is unknown' }).waitFor();
  t.same(control.mutations, [{ path: '/v1/resources', name: '', body: { sid: 'vm:new', source: 'node3' } }]);
});

t.test('the focus follows the selection, and a reload keeps it', async (t) => {
  const { page } = await openLivePage(t, clusterOf(nodes, services));
  await resource(page, 'vm:web').focus();
  await page.keyboard.press('Enter');
  await page.locator('aside :focus').waitFor();
  await page.keyboard.press('Escape');
  await page.locator('main :focus').waitFor();
  await focused(page, 'vm:web');
  await page.keyboard.press('Enter');
  await page.reload();
  const title = page.getByRole('heading', { name: 'vm:web', exact: true });
  await title.waitFor();
  t.ok(await title.isVisible());
});

t.test('a user without rights sees no control, whatever the server allows', async (t) => {
  const { page } = await openLivePage(t, clusterOf(nodes, services), { uid: 1_000 });
  await resource(page, 'vm:web').click();
  await page.getByText('Node by node').waitFor();
  t.same(await page.getByRole('button', { name: /^(Add|Stop|Restart|Remove|Migrate)/ }).allTextContents(), []);
  t.equal(await page.getByRole('checkbox').count(), 0);
});

t.test("axe-core finds nothing, and users' text stays text", async (t) => {
  const { page, control } = await openLivePage(t, clusterOf(nodes, services));
  const task = { kind: 'migrate', from: 'node2', to: 'node3', beganMs: 1, endedMs: null, index: null } as const;
  control.knownTasks = [{ ...task, sid: 'vm:db', state: 'running', detail: markup, user: markup }];
  control.unmanaged = { guests: [{ sid: 'vm:new', node: 'node3', title: markup, isRunning: true }], unknown: [] };
  await control.mutate({ path: '/v1/groups', name: '', body: { name: 'g', comment: markup } });
  const check = async (what: string): Promise<void> => {
    t.equal(await page.locator('img').count(), 0, what);
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' });
      t.same(await accessibilityFaults(page), [], `${what}, ${colorScheme}`);
    }
    await page.keyboard.press('Escape');
  };
  await page.getByText('Groups (1)').click();
  await page.getByText('Rules (0)').click();
  await page.getByRole('region', { name: 'Tasks' }).getByText(markup).first().waitFor();
  await check('the overview');
  for (const name of ['Add VMs', 'Add a rule', 'Edit the group g', 'Remove the group g']) {
    await button(page, name).click();
    await page
      .getByRole('dialog')
      .getByText(name === 'Add VMs' ? markup : 'Cancel')
      .waitFor();
    await check(name);
  }
  await resource(page, 'vm:mail').click();
  await page.getByText('Node by node').waitFor();
  await check('a resource');
  await page.setViewportSize({ width: 390, height: 844 });
  t.equal(await page.evaluate('document.documentElement.scrollWidth'), 390, 'nothing sticks out on a phone');
  await card(page, 'node2')
    .getByRole('button', { name: /^node2/ })
    .click();
  await check('a node on a phone');
});
