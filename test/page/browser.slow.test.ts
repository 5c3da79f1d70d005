/** The simulator's page in a real browser: everything that users do with it, once. */

import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import t from 'tap';
import { root } from '../../scripts/labs/command.js';
import { button, confirmChange, headline, resource } from '../fixtures/page/browser.js';
import { listener, node, opened } from '../fixtures/page/simulator-page.js';

const holdfast = join(root, 'dist/bundle/bin/holdfast.js');

const servicesOn = (page: Page, name: string) => page.getByRole('list', { name: `Resources on ${name}` }).textContent();

/** Toggles whether starts fail. The view that shows it is newer than all earlier clicks. */
async function setStartsFail(page: Page, pressed: boolean): Promise<void> {
  await button(page, 'Make starts fail').click();
  await page.getByRole('button', { name: 'Make starts fail', pressed }).waitFor();
}

/** Pauses while the selected VM is in error, and lets it start. The cluster retries by itself, so a pause can be late. */
async function pauseAndRepair(page: Page, error: RegExp): Promise<void> {
  for (;;) {
    await headline(page, error);
    await button(page, 'Pause').click();
    await setStartsFail(page, false);
    if (await button(page, 'Retry').isVisible()) return;
    await setStartsFail(page, true);
    await button(page, 'Run').click();
  }
}

t.test('a node is isolated, its resources fail over, and it comes back', async (t) => {
  const page = await opened(t);
  await button(page, 'disconnect node3 from the network').click();
  await headline(page, /^node3 is isolated. It self-fences in \d+ s$/);
  await button(page, '60×').click();
  await headline(page, /^vm:103 and vm:106 are running again, 6\d s after node3 failed$/);
  t.match((await node(page, 'node3').textContent()) ?? '', /Fenced/);
  t.notMatch(await servicesOn(page, 'node3'), /vm:/);
  await button(page, 'Pause').click();
  await button(page, '1×').click();
  const isOff = page.getByRole('heading', { name: /^node3 is off. vm:103 and vm:106 start elsewhere in \d+ s$/ });
  const clock = page.locator('header time');
  while ((await isOff.count()) === 0) {
    const before = (await clock.textContent()) ?? '';
    await page.keyboard.press(',');
    // The run is replayed up to 10 s earlier.
    await clock.filter({ hasNotText: before }).waitFor();
  }
  await button(page, '60×').click();
  await button(page, 'Run').click();
  await headline(page, /are running again/);
  await page.getByRole('switch', { name: 'Network of node3' }).click();
  await button(page, 'power on node3').click();
  await headline(page, /^All is well: 6 of 6 resources are running$/);
});

t.test('VMs, rules, groups and maintenance, and a recording that replays the same way', async (t) => {
  const page = await opened(t);
  await button(page, '60×').click();
  await page.getByText('Add a VM').click();
  await page.getByRole('combobox', { name: /^Type/ }).selectOption('vm');
  await page.getByRole('textbox', { name: 'Name' }).fill('107');
  await button(page, 'Add').first().click();
  await headline(page, /^All is well: 7 of 7 resources are running$/);

  await page.getByText('Rules (0)').click();
  await button(page, 'Add a rule').click();
  const editor = page.getByRole('dialog', { name: 'Add a rule' });
  await editor.getByRole('textbox', { name: 'Name' }).fill('apart');
  for (const name of ['vm:101', 'vm:107']) await editor.getByRole('checkbox', { name }).check();
  await editor.getByRole('combobox').selectOption('keep apart');
  await confirmChange(page, 'Add rule');
  // They are on the same node, so one has to move.
  const question = page.getByRole('dialog', { name: 'Add the rule apart?' });
  t.match((await question.textContent()) ?? '', /vm:10[17] migrates live from node1 to node\d/);
  await confirmChange(page, 'Add rule');
  await button(page, 'Edit the rule apart').waitFor();
  await editor.waitFor({ state: 'detached' });

  await page.keyboard.press('Escape');
  await node(page, 'node1')
    .getByRole('button', { name: /^node1/ })
    .click();
  await button(page, 'Start maintenance').click();
  await page.getByText('What happens, in this order').waitFor();
  t.match((await page.getByRole('dialog').textContent()) ?? '', /vm:10\d migrates live from node1 to node\d/);
  await confirmChange(page, 'Start maintenance');
  await page.getByText('In maintenance').first().waitFor();
  await node(page, 'node1').getByText('Safe to reboot').waitFor();
  t.notMatch(await servicesOn(page, 'node1'), /vm:/);
  await page.keyboard.press('Escape');

  // A VM that cannot start is tried on the other nodes, and then left in error.
  await resource(page, 'vm:102').click();
  await button(page, 'Make starts fail').click();
  await button(page, 'Crash it').click();
  await pauseAndRepair(page, /^vm:102 is in error: /);
  await button(page, 'Retry').click();
  await page.getByRole('dialog').waitFor();
  await confirmChange(page, 'Retry');
  await button(page, '1×').click();
  await button(page, 'Run').click();
  // With node1 in maintenance, the two that keep apart have no failover target.
  await headline(page, /^7 of 7 resources are running, \d warnings?$/);
  await button(page, 'Pause').click();
  await page.keyboard.press('Escape');

  await page.getByText('Keep this run').click();
  const download = page.waitForEvent('download');
  await button(page, 'Save').click();
  const saved = await (await download).path();
  const shown = await page.locator('.log li span').allInnerTexts();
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
  const help = page.getByRole('dialog', { name: 'Keys' });
  await help.waitFor();
  await page.keyboard.press('Escape');
  await help.waitFor({ state: 'hidden' });
  // The focus stays in a closed dialog until the next frame.
  await page.locator('dialog[aria-label=Keys] button').dispatchEvent('keydown', { key: 'ArrowRight' });
  await page.getByRole('heading', { name: 'node1', exact: true }).waitFor();
  await page.keyboard.press('ArrowLeft');
  await page.getByRole('heading', { name: 'node3', exact: true }).waitFor();
  await page.keyboard.press('n');
  await headline(page, /^node3 is isolated/);
  await page.keyboard.press('3');
  await headline(page, /are running again/);
  const said = await page.evaluate(() => Reflect.get(globalThis, 'said') as string[]);
  const kinds = said.map((text) => text.replace(/\d+ s\b/g, 'N s'));
  t.match(kinds[0], /^node3 is isolated/);
  t.equal(new Set(kinds).size, kinds.length, 'no sentence is repeated while only its seconds change');
  await page.keyboard.press('Escape');
  const reached = new Set<string>();
  const focused = page.locator(':focus');
  for (let i = 0; i < 110; i++) {
    await page.keyboard.press('Tab');
    if ((await focused.count()) === 0) continue;
    reached.add((await focused.getAttribute('aria-label')) ?? (await focused.textContent()) ?? '');
  }
  for (const name of ['Back', '60×', 'Power of node1', 'vm:101', 'Add a VM', 'Rules (0)', '10 min']) {
    t.ok(reached.has(name), `${name} is reached with the Tab key`);
  }
});
