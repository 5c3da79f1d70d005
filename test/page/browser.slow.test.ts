/** The simulator's page in a real browser: everything that users do with it, once. */

import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import t from 'tap';
import { root } from '../../scripts/labs/command.js';
import {
  clock,
  control,
  listener,
  node,
  opened,
  rowOf,
  setSwitch,
  showTab,
  story,
  storyHeading,
  submit,
} from '../fixtures/page/simulator-page.js';

const holdfast = join(root, 'dist/bundle/bin/holdfast.js');

const rowsOn = (page: Page, name: string) => rowOf(page, 'vm:').filter({ hasText: name });

/** Leaves the page of a node or a resource for the overview. */
async function showTabs(page: Page): Promise<void> {
  await page.getByRole('navigation', { name: 'Breadcrumb' }).getByRole('link').first().click();
  await showTab(page, 'Overview');
  await rowOf(page, 'vm:101').waitFor();
}

/** Pauses while the selected VM is in error, and lets it start. The cluster retries by itself, so a pause can be late. */
async function pauseAndRepair(page: Page, error: RegExp): Promise<void> {
  for (;;) {
    await story(page, error);
    await control(page, 'Pause').click();
    await setSwitch(page, 'Starts fail', false);
    if (await storyHeading(page, error).isVisible()) return;
    await setSwitch(page, 'Starts fail', true);
    await control(page, 'Run').click();
  }
}

t.test('a node is isolated, its resources fail over, and it comes back', async (t) => {
  const page = await opened(t);
  await control(page, 'disconnect node3 from the network').click();
  await story(page, /^node3 is isolated. It self-fences in \d+ s$/);
  await control(page, '60×').click();
  await story(page, /^vm:103 and vm:106 are running again, 6\d s after node3 failed$/);
  await control(page, 'Pause').click();
  t.match((await node(page, 'node3').textContent()) ?? '', /Boots in \d+ s|Proved to run nothing/);
  await rowsOn(page, 'node3').first().waitFor({ state: 'detached' });
  await control(page, '1×').click();
  const isOff = storyHeading(page, /^node3 is off. vm:103 and vm:106 start elsewhere in \d+ s$/);
  while ((await isOff.count()) === 0) {
    const before = (await clock(page).textContent()) ?? '';
    await page.keyboard.press(',');
    // The run is replayed up to 10 s earlier.
    await clock(page).filter({ hasNotText: before }).waitFor();
  }
  await rowsOn(page, 'node3').nth(1).waitFor();
  await control(page, '60×').click();
  await control(page, 'Run').click();
  await story(page, /are running again/);
  // It boots again by itself.
  await setSwitch(page, 'Network of node3', true);
  await story(page, /^All is well: 6 of 6 resources are running$/);
});

t.test('VMs, rules, groups and maintenance, and a recording that replays the same way', async (t) => {
  const page = await opened(t);
  await control(page, '60×').click();
  const dialog = page.getByRole('dialog');
  const main = (name: string) => page.getByRole('main').getByRole('button', { name, exact: true });
  await main('Add resource').click();
  await dialog.getByRole('combobox', { name: /^Type/ }).selectOption('vm');
  await dialog.getByRole('textbox', { name: 'Name' }).fill('107');
  await dialog.getByRole('combobox', { name: 'Node' }).selectOption('node1');
  await submit(page, 'Add', 'Added vm:107');
  await story(page, /^All is well: 7 of 7 resources are running$/);

  await showTab(page, 'Rules');
  await main('Add rule').click();
  await dialog.getByRole('textbox', { name: 'Name' }).fill('apart');
  for (const name of ['vm:101', 'vm:107']) await dialog.getByRole('checkbox', { name }).check();
  await dialog.getByRole('combobox').selectOption('keep apart');
  await dialog.getByRole('button', { name: 'Add rule' }).click();
  // They are on the same node, so one has to move.
  const question = page.getByRole('dialog', { name: 'Add the rule apart?' });
  await question.getByRole('row', { name: /vm:10[17] migrates live from node1 to node\d/ }).waitFor();
  await question.getByRole('button', { name: 'Add rule' }).click();
  await main('Edit the rule apart').waitFor();

  await node(page, 'node1').getByRole('link').click();
  await main('Start maintenance').click();
  await dialog
    .getByRole('row', { name: /vm:10\d migrates live from node1 to node\d/ })
    .first()
    .waitFor();
  await dialog.getByRole('button', { name: 'Start maintenance' }).click();
  await node(page, 'node1').getByText('In maintenance').waitFor();
  await page.getByRole('main').getByText('Safe to reboot').first().waitFor();
  await showTabs(page);
  t.equal(await rowsOn(page, 'node1').count(), 0);

  // A VM that cannot start is tried on the other nodes, and then left in error.
  await rowOf(page, 'vm:102').getByRole('link', { name: 'vm:102' }).click();
  await page.getByRole('heading', { level: 1, name: 'vm:102' }).waitFor();
  await setSwitch(page, 'Starts fail', true);
  await control(page, 'Crash it').click();
  await pauseAndRepair(page, /^vm:102 is in error/);
  await main('Retry').first().click();
  await dialog.getByRole('button', { name: 'Retry' }).click();
  await page.getByText('Requested the retry of vm:102').waitFor();
  await control(page, '1×').click();
  await control(page, 'Run').click();
  // With node1 in maintenance, the two that keep apart have no failover target.
  await story(page, /^7 of 7 resources are running, \d warnings?$/);
  await control(page, 'Pause').click();
  await showTabs(page);
  await showTab(page, 'Activity');
  await main('Log').click();

  const download = page.waitForEvent('download');
  await control(page, 'Save').click();
  const saved = await (await download).path();
  const shown = await page.getByRole('list', { name: 'Log' }).getByRole('listitem').allInnerTexts();
  const replayed = execFileSync(process.execPath, [holdfast, 'simulate', `${saved}`, '--json'], { encoding: 'utf8' });
  const { log, violations } = JSON.parse(replayed) as { log: { text: string }[]; violations: unknown[] };
  const simulated = shown.reverse();
  const last = log.slice(-simulated.length).map(({ text }) => text);
  t.ok(simulated.length > 40);
  t.ok(
    simulated.every((text, i) => text.endsWith(last[i] ?? '?')),
    'the terminal prints the log of the page',
  );
  t.same(violations, []);
});

t.test('everything can be reached with the keyboard, and changes are announced once', async (t) => {
  const page = await opened(t, listener);
  await page.keyboard.press('?');
  const help = page.getByRole('dialog', { name: 'Keyboard shortcuts' });
  await help.waitFor();
  await page.keyboard.press('Escape');
  await help.waitFor({ state: 'detached' });
  await page.keyboard.press('ArrowRight');
  await page.getByRole('heading', { name: 'node1', exact: true }).waitFor();
  await page.keyboard.press('ArrowLeft');
  await page.getByRole('heading', { name: 'node3', exact: true }).waitFor();
  await page.keyboard.press('n');
  await story(page, /^node3 is isolated/);
  await page.keyboard.press('3');
  await story(page, /are running again/);
  const said = await page.evaluate(() => Reflect.get(globalThis, 'said') as string[]);
  const kinds = said.map((text) => text.replace(/\d+ s\b/g, 'N s'));
  t.match(kinds[0], /^node3 is isolated/);
  t.equal(new Set(kinds).size, kinds.length, 'no sentence is repeated while only its seconds change');
  await showTabs(page);
  await control(page, 'Pause').click();
  const reached = new Set<string>();
  const focused = page.locator(':focus');
  for (let i = 0; i < 110; i++) {
    await page.keyboard.press('Tab');
    if ((await focused.count()) === 0) continue;
    // A switch has its name from its label.
    const named = (await focused.getAttribute('role')) === 'switch' ? focused.locator('..') : focused;
    reached.add((await named.getAttribute('aria-label')) ?? (await named.textContent()) ?? '');
  }
  for (const name of ['Back', '60×', 'Power of node1', 'Crash it', 'Save', 'Open', 'vm:101', 'Add resource', 'Rules']) {
    t.ok(reached.has(name), `${name} is reached with the Tab key`);
  }
});
