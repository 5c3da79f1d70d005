/**
 * What the page of a live cluster shows in a real browser, served by `holdfast ui` for an agent that reports what a test
 * wants.
 */

import type { Page } from 'playwright-core';
import t from 'tap';
import { accessibilityFaults } from '../../scripts/labs/browser.js';
import type { Incident } from '../../src/incidents/story.js';
import { button, choose, dialog, headline, resource, until, visit } from '../fixtures/page/browser.js';
import { clusterOf, openLivePage, someNode, someService } from '../fixtures/page/live-page.js';

const markup = '<img src=x><b>bold</b>';
const nodes = [someNode(1), someNode(2), someNode(3)];
const services = [someService('vm:db', 'node2'), someService('vm:web', 'node1', { title: markup, comment: markup })];
const lost = someNode(2, { state: 'unknown', lrm: 'unknown', takeoverInMs: 40_000, lastHeardAgoMs: 20_000 });
const withLostNode = () =>
  clusterOf(
    [someNode(1), lost, someNode(3)],
    [someService('vm:db', 'node2', { isUnknown: true }), ...services.slice(1)],
  );

/** The address of each screen, with the heading of a section that only it has. */
const screens = [
  ['/', 'Resources'],
  ['/nodes', 'Nodes'],
  ['/rules', 'Groups'],
  ['/activity', 'Incidents'],
  ['/settings', 'Muted warnings'],
  ['/resources/vm:db', 'Where it can run'],
  ['/nodes/node2', 'Resources'],
] as const;

async function eachScreen(page: Page, check: (address: string, text: string) => Promise<void>): Promise<void> {
  for (const [address, name] of screens) {
    await visit(page, address);
    await page.getByRole('heading', { name, exact: true }).waitFor();
    await check(address, (await page.getByRole('main').textContent()) ?? '');
  }
}

const changingButtons = (page: Page) =>
  page
    .getByRole('button', { name: /^(Add|Edit|Stop|Restart|Re(move|locate)|Migrate|Start|Actions for vm)/ })
    .allTextContents();

t.test('eight resources are in sight below the alert for their one cause', async (t) => {
  const eight = Array.from({ length: 8 }, (_, i) => someService(`vm:app${i}`, 'node2', { isUnknown: true }));
  const { page } = await openLivePage(t, clusterOf([someNode(1), lost, someNode(3)], eight));
  await headline(page, /node2 is unreachable/);
  t.equal(await page.getByRole('heading', { name: /alert/ }).count(), 1);
  const box = await resource(page, 'vm:app7').boundingBox();
  t.ok(box !== null && box.y + box.height <= 900, `the last row ends at ${box && box.y + box.height}`);
});

t.test('every screen tells of a lost node, and none shows its resource as running', async (t) => {
  const { page } = await openLivePage(t, withLostNode());
  await eachScreen(page, async (address, text) => {
    t.match(text, /node2 is unreachable.*It will be fenced in \d+ s/, address);
    t.notMatch(text, /It is running on node2|vm:dbRunning|node2 ?Online/, address);
  });
});

t.test('every screen says that it is old once the agent is silent, and offers no change', async (t) => {
  const { page, endAgent, endServer } = await openLivePage(t, clusterOf(nodes, services), { isIsolated: true });
  await resource(page, 'vm:db').waitFor();
  t.not((await changingButtons(page)).length, 0);
  await endAgent();
  await headline(page, /No answer from node1 for \d+ s/);
  await eachScreen(page, async (address, text) => {
    t.match(text, /No answer from node1.*This page shows the last known state/, address);
    t.notMatch(text, /(?<!Last known: )(Running|Online|It is running)/, address);
    t.same(await changingButtons(page), [], address);
  });
  endServer();
  await page.getByText('The command that serves this page has exited').waitFor();
});

t.test('a node is not safe to reboot while a VM is leaving it', async (t) => {
  const leaving = someService('vm:db', 'node2', { state: 'migrate', running: false, target: 'node3' });
  const draining = someNode(2, { state: 'maintenance', maintenance: true });
  const { page, control } = await openLivePage(t, clusterOf([someNode(1), draining, someNode(3)], [leaving]));
  const card = page.getByRole('article', { name: 'node2' });
  t.match(await resource(page, 'vm:db').textContent(), /Migrating to node3node2/);
  t.match(await card.textContent(), /Do not reboot/);
  const empty = { ...draining, services: 0, empty: true, otherGuests: 0 };
  control.report = clusterOf([someNode(1), empty, someNode(3)], [someService('vm:db', 'node3')]);
  await card.getByText('Safe to reboot').waitFor();
  control.report = clusterOf([someNode(1), empty, { ...empty, nodeId: 3, name: 'node3' }], []);
  await card.getByText('Reboot it only while node3 is up').waitFor();
  await page.getByText('No resources yet').waitFor();
});

t.test('the keyboard leads to a resource and back, and so do Back and a reload', async (t) => {
  // This agent cannot ask node2 for its resets.
  const { page } = await openLivePage(t, clusterOf(nodes, services), { isIsolated: true });
  const title = (name: string | RegExp) => page.getByRole('heading', { level: 1, name }).waitFor();
  await resource(page, 'vm:web').waitFor();
  await page.keyboard.press('/');
  await page.keyboard.type('web');
  await resource(page, 'vm:db').waitFor({ state: 'detached' });
  const reached: string[] = [];
  while (reached.length < 20 && reached.at(-1) !== 'Actions for vm:web') {
    await page.keyboard.press('Tab');
    reached.push(await page.evaluate<string>('document.activeElement.ariaLabel ?? document.activeElement.textContent'));
  }
  t.same(reached.slice(-4), ['Check vm:web', 'vm:web', 'Migrate vm:web', 'Actions for vm:web']);
  await page.getByRole('link', { name: 'vm:web' }).press('Enter');
  await title('vm:web');
  await page.reload();
  await title('vm:web');
  await page.keyboard.press('Escape');
  await title(/^Cluster/);
  await page.goBack();
  await title('vm:web');
  await page.getByRole('link', { name: 'node1' }).first().press('Enter');
  await title('node1');
  await page.keyboard.press('ArrowRight');
  await title('node2');
  await page.keyboard.press('m');
  await page.getByRole('dialog', { name: 'Start the maintenance of node2?' }).waitFor();
});

for (const [who, visitor] of [
  ['a user without rights, whatever the server allows', { uid: 1_000 }],
  ['root on a read-only page', { mayChange: false }],
] as const)
  t.test(`no control is shown to ${who}`, async (t) => {
    const { page } = await openLivePage(t, clusterOf(nodes, services), visitor);
    await page.getByText(/^Read-only\. To make changes/).waitFor();
    await eachScreen(page, async (address) => void t.same(await changingButtons(page), [], address));
  });

t.test("axe-core finds nothing, users' text stays text, and no request leaves the host", async (t) => {
  const failed = someService('ocf:mail', 'node3', { state: 'error', detail: markup });
  const report = withLostNode();
  const { page, control } = await openLivePage(t, { ...report, services: [...report.services, failed] });
  const task = { kind: 'migrate', from: 'node2', to: 'node3', beganMs: 1, endedMs: null, index: null } as const;
  control.knownTasks = [{ ...task, sid: 'vm:db', state: 'running', detail: markup, user: markup }];
  control.unmanaged = { guests: [{ sid: 'vm:new', node: 'node3', title: markup, isRunning: true }], unknown: [] };
  await control.mutate({ path: '/v1/groups', name: '', body: { name: 'g', comment: markup } });
  const origins = new Set<string>();
  page.on(
    'request',
    (request) => void (request.url().startsWith('data:') || origins.add(new URL(request.url()).origin)),
  );
  await resource(page, 'vm:web').getByText(markup).waitFor();
  await page.reload();
  const check = async (what: string): Promise<void> => {
    t.equal(await page.locator('img, b').count(), 0, what);
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' });
      await until(() =>
        page.evaluate<boolean>(`document.documentElement.className.includes('dark') === ${colorScheme === 'dark'}`),
      );
      await until(() =>
        page.evaluate<boolean>('document.getAnimations().every((each) => !(each instanceof CSSTransition))'),
      );
      t.same(await accessibilityFaults(page), [], `${what}, ${colorScheme}`);
    }
  };
  await eachScreen(page, check);
  for (const [address, open, shown] of [
    ['/', () => button(page, 'Add resource').click(), markup],
    ['/', () => choose(page, 'vm:web', 'Stop'), 'will be interrupted'],
    ['/resources/vm:web', () => button(page, 'Edit: Placement').click(), 'Group'],
    ['/rules', () => button(page, 'Add rule').click(), 'They should'],
    ['/rules', () => button(page, 'Edit the group g').click(), 'Restricted'],
    ['/settings', () => button(page, 'Edit: Fencing').click(), 'fence-bound'],
  ] as const) {
    control.foretold = { ...control.foretold, interrupted: ['ocf:web'] };
    await visit(page, address);
    await open();
    await dialog(page).getByText(shown).first().waitFor();
    await check(`the dialog with ${shown}`);
    await page.keyboard.press('Escape');
  }
  await page.setViewportSize({ width: 390, height: 844 });
  await eachScreen(page, async (address) => {
    const overflowing =
      "[...document.querySelectorAll('main, .pf-v6-c-card')].filter((each) => each.scrollWidth > each.clientWidth).length";
    t.equal(await page.evaluate(overflowing), 0, `nothing sticks out of ${address} on a phone`);
  });
  t.same([...origins], [new URL(page.url()).origin]);
});

t.test('three thousand resources are shown page by page, and can be filtered and sorted', async (t) => {
  const many = Array.from({ length: 3_000 }, (_, i) =>
    someService(`ocf:app${i}`, `node${(i % 32) + 1}`, i === 2_007 ? { state: 'error' } : {}),
  );
  const { page } = await openLivePage(
    t,
    clusterOf(
      Array.from({ length: 32 }, (_, i) => someNode(i + 1)),
      many,
    ),
  );
  const names = () => page.getByRole('grid', { name: 'Resources' }).getByRole('link').allTextContents();
  await resource(page, 'ocf:app0').waitFor();
  t.same((await names()).slice(0, 3), ['ocf:app2007', 'ocf:app0', 'ocf:app1'], 'the one in error comes first');
  t.equal((await names()).length, 20);
  await page.getByRole('button', { name: 'Go to next page' }).click();
  t.equal((await names())[0], 'ocf:app19');
  await page.getByLabel('Filter the resources').fill('app19 node8');
  t.same(await names(), ['ocf:app199', 'ocf:app1927', 'ocf:app1959', 'ocf:app1991']);
  await page.getByLabel('State', { exact: true }).selectOption('failed');
  await button(page, 'Show all').click();
  await button(page, 'Node').click();
  t.same((await names()).slice(0, 2), ['ocf:app0', 'ocf:app32']);
});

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
  await headline(page, /^(Info alert: ?)?1 incident is not acknowledged/);
  await page.getByRole('link', { name: 'Show all incidents' }).click();
  const list = page.getByRole('grid', { name: 'Incidents' });
  await list.getByRole('row', { name: /rule r was removed alice on node1/ }).waitFor();
  await button(page, 'Steps of incident 23').click();
  await list.getByText('node2 was lost').waitFor();
  control.knownIncidents = [{ ...failure, id: '20', title: 'node3 was reset' }, failure, change];
  await list.getByText('node3 was reset').waitFor();
  await list.getByRole('button', { name: 'Acknowledge' }).first().dblclick();
  await until(() => control.acknowledged.length > 0);
  await page.waitForResponse(/status/);
  t.same(control.acknowledged, ['23'], 'a double click acknowledges one');
});
