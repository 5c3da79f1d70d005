/**
 * The page of a live cluster in a real browser, served by `holdfast ui` for an agent that reports what a test wants.
 */

import type { Page } from 'playwright-core';
import t from 'tap';
import type { Preview } from '../../src/core/explain/preview.js';
import { clusterOptions } from '../../src/core/state/settings.js';
import type { Incident } from '../../src/incidents/story.js';
import { button, confirmChange, headline, resource, until } from '../fixtures/page/browser.js';
import { clusterOf, openLivePage, someNode, someService } from '../fixtures/page/live-page.js';

const nodes = [someNode(1), someNode(2), someNode(3)];
const services = [someService('ocf:db', 'node2'), someService('ocf:web', 'node1')];
const quiet: Preview = { refused: null, before: {}, after: {}, moves: [], unplaced: [], staying: [], warnings: [] };

const dialog = (page: Page) => page.getByRole('dialog');
const choice = (page: Page, name: string) => page.getByRole('combobox', { name: new RegExp(`^${name}`) });

t.test('nothing is interrupted before the user has seen the effect', async (t) => {
  const { page, control } = await openLivePage(t, clusterOf(nodes, services));
  await headline(page, /^All is well: 2 of 2 resources are running$/);
  const adoption = { sid: 'ocf:ip', from: null, to: 'node2', how: 'adopt', reason: 'found' } as const;
  control.foretold = { ...control.foretold, moves: [...control.foretold.moves, adoption], interrupted: ['ocf:web'] };
  await resource(page, 'ocf:web').click();
  await button(page, 'Stop').click();
  const told = (await dialog(page).textContent()) ?? '';
  t.match(told, /Stop ocf:web\?/);
  t.match(told, /ocf:web stops on node1, and starts on node2 node1 is entering maintenance/);
  t.match(told, /^Stop ocf:web\?Warnings.*Resources that are interruptedocf:web.*ocf:ip is adopted on node2/);
  t.match(told, /holdfast stop ocf:web/);
  t.match(told, /ocf:db cannot run: no node has room/);
  t.match(told, /node3 was not heard/);
  t.equal(await page.locator(':focus').textContent(), 'Cancel');
  await page.keyboard.press('Enter');
  await dialog(page).waitFor({ state: 'hidden' });
  t.same(control.mutations, []);

  // The maintenance shortcut behaves the same way.
  await page.keyboard.press('Escape');
  await page.keyboard.press('ArrowRight');
  await page.getByRole('heading', { name: 'node1', exact: true }).waitFor();
  await page.keyboard.press('m');
  await dialog(page).waitFor();
  t.same(control.mutations, []);
  await confirmChange(page, 'Start maintenance');
  await dialog(page).waitFor({ state: 'hidden' });
  await until(() => control.mutations.length > 0);
  t.same(control.mutations, [{ path: '/v1/nodes/{node}/maintenance', name: 'node1', body: { enabled: true } }]);

  // A change that interrupts nothing needs no confirmation, but a removal always does.
  control.foretold = quiet;
  control.mutations.length = 0;
  await resource(page, 'ocf:web').click();
  await button(page, 'Stop').click();
  await until(() => control.mutations.length > 0);
  t.same(control.mutations, [{ path: '/v1/resources/{sid}/stop', name: 'ocf:web', body: {} }]);
  await button(page, 'Remove').click();
  await dialog(page).getByRole('checkbox').check();
  await until(() => control.previews.at(-1)?.path === '/v1/resources/{sid}/remove');
  t.equal(control.mutations.length, 1);
  await confirmChange(page, 'Stop and remove');
  await until(() => control.mutations.length > 1);
  t.match(control.mutations[1], { path: '/v1/resources/{sid}/remove', name: 'ocf:web', body: { purge: true } });
});

t.test('rules, groups and the shutdown policy change only after a confirmation', async (t) => {
  const { page, control } = await openLivePage(t, clusterOf(nodes, services));
  const options = { resources: ['ocf:web', 'ocf:db'], affinity: 'positive' } as const;
  await control.mutate({ path: '/v1/rules', name: '', body: { id: 'r1', type: 'resource-affinity', ...options } });
  await control.mutate({ path: '/v1/groups', name: '', body: { name: 'g', nodes: [{ name: 'node1', priority: 1 }] } });
  control.mutations.length = 0;
  const refuse = async (question: RegExp): Promise<void> => {
    t.match((await dialog(page).textContent()) ?? '', question);
    await button(page, 'Cancel').click();
    await dialog(page).waitFor({ state: 'hidden' });
  };
  await page.getByText('Rules (1)').click();
  await button(page, 'Remove the rule r1').click();
  await refuse(/Remove the rule r1\?/);
  await page.getByText('Groups (1)').click();
  await button(page, 'Remove the group g').click();
  await refuse(/Remove the group g\?/);
  await page.getByText('When a node shuts down').click();
  const policy = choice(page, 'Its resources');
  await policy.selectOption('failover');
  await refuse(/Change the cluster options\?/);
  t.equal(await policy.inputValue(), 'conditional', 'the list shows what is in force');
  t.same(control.mutations, []);
});

t.test('only the options that were changed are sent, and only after their preview', async (t) => {
  const { page, control } = await openLivePage(t, clusterOf(nodes, services));
  control.foretold = quiet;
  await page.getByText('Cluster options').click();
  t.equal(await page.locator('form.options .field').count(), Object.keys(clusterOptions).length);
  await page.getByLabel('on-degraded').selectOption('restart');
  await page.getByLabel('ha-auto-rebalance-hold-duration').fill('6');
  await page.getByLabel('overcommit').selectOption('yes');
  await button(page, 'Preview').click();
  t.match((await dialog(page).textContent()) ?? '', /duration changes from 3 to 6.*from migrate to restart/);
  t.same(control.mutations, []);
  await confirmChange(page, 'Change options');
  await until(() => control.mutations.length > 0);
  const body = { autoRebalanceHoldS: 60, uselessNodes: 'all', overcommit: true };
  t.strictSame(control.mutations, [{ path: '/v1/options', name: '', body }]);
});

t.test('on a phone, three incidents leave the nodes on the first screen', async (t) => {
  const title = 'node2 was reset: the node stopped without a trace, as after a power loss or a hardware reset';
  const incidents = ['a', 'b', 'c'].map((id) => ({ id, beganMs: 1, endedMs: 2, title, outcome: title }));
  const screen = { width: 390, height: 844, mayChange: false };
  const { page } = await openLivePage(t, { ...clusterOf(nodes, services), incidents }, screen);
  for (const shown of [page.getByRole('article', { name: 'node3' }), button(page, '3 incidents below')]) {
    const box = await shown.boundingBox();
    t.ok(box !== null && box.y + box.height <= screen.height);
  }
  await page.getByText('Cluster options').click();
  t.ok(await page.getByLabel('on-degraded').isDisabled(), 'a read-only page changes no option');
});

t.test('a refusal is shown, and cannot be confirmed', async (t) => {
  const { page, control } = await openLivePage(t, clusterOf(nodes, services));
  control.foretold = { ...quiet, refused: 'ocf:web depends on ocf:db: change it first' };
  await resource(page, 'ocf:db').click();
  await button(page, 'Remove').click();
  t.match((await dialog(page).textContent()) ?? '', /This cannot be done.*ocf:web depends on ocf:db: change it first/);
  t.same(await dialog(page).getByRole('button').allTextContents(), ['Close']);
  await dialog(page).getByRole('button', { name: 'Close' }).click();
  t.same(control.mutations, []);
});

t.test('an OCF resource is added with the fields of its metadata, and nothing is prefilled', async (t) => {
  const { page, control } = await openLivePage(t, clusterOf(nodes, services));
  control.foretold = quiet;
  const parameter = (name: string, required: boolean, summary = '') => ({
    ...{ name, required, summary, type: 'string', default: null },
  });
  const agent = 'ocf:heartbeat:IPaddr2';
  const parameters = [parameter('ip', true, 'the address'), parameter('nic', false)];
  control.installed = { [agent]: { agent, summary: 'an address', parameters } };
  await page.getByText('Add a resource').click();
  const form = page.locator('details[open] form').first();
  t.same(
    await form.locator('input, select').evaluateAll((fields) => fields.map((field) => Reflect.get(field, 'value'))),
    (await form.locator('input, select').all()).map((_, i, all) => (i === all.length - 1 ? 'on' : '')),
    'only the check box has a value, which it does not send',
  );
  await choice(page, 'Type').selectOption('ocf');
  await choice(page, 'Agent').selectOption(agent);
  await page.getByRole('textbox', { name: 'Name' }).fill('ip');
  await button(page, 'Add').first().click();
  t.same(control.previews, [], 'the browser asks for the required parameter');
  await page.getByRole('textbox', { name: 'ip *' }).fill('10.0.0.7');
  await page.getByText('More settings').click();
  await page.getByLabel('Max restart').fill('3');
  await button(page, 'Add').first().click();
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
  const known = { user: 'old', password: ' secret ', script: 'one\ntwo' };
  const { page, control } = await openLivePage(t, clusterOf(nodes, services));
  control.foretold = quiet;
  control.installed = { [agent]: { agent, summary: '', parameters } };
  await control.mutate({ path: '/v1/resources/{sid}', name: 'ocf:db', body: { agent, parameters: known, unset: [] } });
  control.mutations.length = 0;
  await resource(page, 'ocf:db').click();
  await page.getByText('Settings and parameters').click();
  await page.getByLabel('user *').fill('new');
  await button(page, 'Save').click();
  await until(() => control.mutations.length > 0);
  t.same(control.mutations, [
    { path: '/v1/resources/{sid}', name: 'ocf:db', body: { parameters: { user: 'new' }, unset: [] } },
  ]);

  const reader = await openLivePage(t, clusterOf(nodes, services), { mayChange: false });
  await reader.control.mutate({
    path: '/v1/resources/{sid}',
    name: 'ocf:db',
    body: { agent, parameters: known, unset: [] },
  });
  const answer = reader.page.waitForResponse((response) => response.url().endsWith('/resources/ocf%3Adb'));
  await resource(reader.page, 'ocf:db').click();
  t.match(await (await answer).json(), { agent, parameters: { password: null } });
  t.equal(await button(reader.page, 'Stop').count(), 0);
});

t.test('a resource in error is shown as such, and can be retried', async (t) => {
  const failed = someService('ocf:mail', 'node3', { state: 'error', detail: 'stop failed' });
  const { page, control } = await openLivePage(t, clusterOf(nodes, [...services, failed]));
  await headline(page, /^ocf:mail is in error: stop failed$/);
  const chip = page.getByRole('list', { name: 'Resources on node3' }).getByRole('button', { name: 'ocf:mail error' });
  const mark = await page.evaluate("getComputedStyle(document.querySelector('.chip.error'), '::before').content");
  t.match(mark, /^"!"/, 'not only its colour differs');
  await chip.click();
  await button(page, 'Retry').click();
  // Part of it is still running, and has to be stopped first.
  t.match((await dialog(page).textContent()) ?? '', /^Retry ocf:mail\?.*ocf:web stops on node1/);
  t.same(control.mutations, []);
  await confirmChange(page, 'Retry');
  await until(() => control.mutations.length > 0);
  t.same(control.mutations, [{ path: '/v1/resources/{sid}/retry', name: 'ocf:mail', body: {} }]);
});

t.test('a stale state is never shown as current', async (t) => {
  const { page, endAgent, endServer } = await openLivePage(t, clusterOf(nodes, services), { isIsolated: true });
  await headline(page, /^All is well/);
  await endAgent();
  await headline(page, /^No answer from node1 for \d+ s: the state of cluster \S+ is unknown$/);
  t.equal(await page.getByText('All is well').count(), 0);
  t.equal(await page.locator('.page.old').count(), 1);
  t.match((await page.locator('header time').textContent()) ?? '', /^last seen /);
  endServer();
  await page.getByText('The command that serves this page has exited').waitFor();
});

t.test('two thousand resources can be searched, and are drawn quickly', async (t) => {
  const many = Array.from({ length: 2_000 }, (_, i) => someService(`ocf:app${i}`, `node${(i % 32) + 1}`));
  const cluster = clusterOf(
    Array.from({ length: 32 }, (_, i) => someNode(i + 1)),
    many.map((service) => (service.sid === 'ocf:app7' ? { ...service, state: 'error' } : service)),
  );
  const { page } = await openLivePage(t, cluster);
  const rows = page.getByRole('region', { name: 'Resources', exact: true }).locator('tbody tr');
  await headline(page, /^ocf:app7 is in error/);
  await page.keyboard.press('/');
  await page.keyboard.type('app19 node8');
  await page.getByText(/^\d+ of 2000$/).waitFor();
  const found = await rows.locator('td.name button').allTextContents();
  t.ok(((await rows.last().boundingBox())?.y ?? 800) < 800, 'they are in sight');
  t.same(found, ['ocf:app199', 'ocf:app1927', 'ocf:app1959', 'ocf:app1991']);
  await button(page, 'Show all').click();
  await button(page, 'State').click();
  t.equal(await rows.first().locator('td.name button').textContent(), 'ocf:app7', 'those with a fault come first');
  await choice(page, 'Node of the resources').selectOption('node3');
  await page.getByText('63 of 2000').waitFor();
  await button(page, 'Show all').click();
  // From a key press to the frame with its result, including all that the page does meanwhile.
  const takenMs = await page.evaluate<number>(`(async () => {
    const field = document.querySelector('input[type=search]');
    const times = [];
    for (const text of ['a', 'ap', 'app', 'app1', 'app', 'ap', 'a', '']) {
      const startMs = performance.now();
      field.value = text;
      field.dispatchEvent(new Event('input', { bubbles: true }));
      await new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
      times.push(performance.now() - startMs);
    }
    return times.sort((a, b) => a - b)[4];
  })()`);
  t.comment(`a render takes ${Math.round(takenMs)} ms`);
  // A busy computer needs several times as long as an idle one.
  t.ok(takenMs < 600, `${takenMs} ms`);
  t.equal(await rows.count(), 100, 'the others are drawn on demand');
});

t.test('on a phone, a touch leads to the details, and there is a way back', async (t) => {
  const { page } = await openLivePage(t, clusterOf(nodes, services), { width: 390, height: 844 });
  for (const name of ['ocf:web', 'node3 Online']) {
    await button(page, name).first().click();
    const title = page.getByRole('heading', { name: name.split(' ')[0] ?? '', exact: true, level: 3 });
    const box = await title.boundingBox();
    t.ok(box !== null && box.y >= 0 && box.y < 200, `${name}: the details are at the top of the screen`);
    t.notOk(await headingIsInFront(page), `${name}: they cover the rest`);
    await button(page, 'Close').click();
    await title.waitFor({ state: 'hidden' });
    t.ok(await headingIsInFront(page), `${name}: the way back`);
  }
});

/** Would a touch on the headline reach it, and one at the bottom of the screen something other than the details? */
function headingIsInFront(page: Page): Promise<boolean> {
  return page.evaluate<boolean>(`(() => {
    const heading = document.querySelector('h2');
    heading.scrollIntoView();
    const { x, y } = heading.getBoundingClientRect();
    const isBehind = document.elementFromPoint(x + 5, y + 5) !== heading;
    const atBottom = document.elementFromPoint(innerWidth / 2, innerHeight - 5).closest('aside.chosen') !== null;
    if (isBehind !== atBottom) throw new Error('the details cover only a part of the screen');
    return !isBehind;
  })()`);
}

t.test('the page shows an incident until it is acknowledged', async (t) => {
  const began = Date.now() - 3_600_000;
  const failure: Incident = {
    id: '23',
    kind: 'failure',
    beganMs: began,
    endedMs: began + 90_000,
    title: 'node2 was reset: it had no quorum',
    outcome: '2 resources are running again on node1 after 62 s',
    steps: [{ atMs: began, text: 'node2 was lost' }],
    node: 'node2',
    resources: ['ocf:db'],
    change: null,
    by: null,
    acknowledged: null,
  };
  const by = { user: 'alice', node: 'node1' };
  const change: Incident = {
    ...failure,
    id: '40',
    kind: 'change',
    title: 'rule r was removed',
    outcome: null,
    steps: [],
    by,
  };
  const { page, control } = await openLivePage(t, { ...clusterOf(nodes, services), incidents: [failure] });
  control.knownIncidents = [failure, change];
  const section = page.getByRole('region', { name: 'Incidents' });
  await section.getByText('node2 was reset: it had no quorum').waitFor();
  await button(page, 'What has happened since yesterday?').click();
  await section.getByText('alice on node1: rule r was removed').waitFor();
  await section.locator('summary').click();
  await section.getByText('node2 was lost').waitFor();
  await section.getByRole('button', { name: /^Acknowledge: node2/ }).click();
  await until(() => control.acknowledged.length > 0);
  t.same(control.acknowledged, ['23']);
  await section.getByRole('button', { name: /^Acknowledge/ }).waitFor({ state: 'detached' });
});
