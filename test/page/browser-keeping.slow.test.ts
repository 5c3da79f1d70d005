/** The simulator's page never loses confirmed work: not to a reload, Back, Open, New, another tab or a restart. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Page } from 'playwright-core';
import t, { type Test } from 'tap';
import { root } from '../../scripts/labs/command.js';
import { newRecording } from '../../src/sim/recording.js';
import { browserFor, until } from '../fixtures/page/browser.js';
import {
  allIsWell,
  clock,
  control,
  controls,
  node,
  opened,
  rowOf,
  setSwitch,
  showTab,
  simulatorFile,
  story,
  submit,
  switchOf,
} from '../fixtures/page/simulator-page.js';

const main = (page: Page, name: string) => page.getByRole('main').getByRole('button', { name, exact: true });
const isBroken = (page: Page, name: string) => switchOf(page, name, false).waitFor({ state: 'attached' });

t.test('every form is followed by a reload, and nothing is lost', async (t) => {
  const page = await opened(t);
  const dialog = page.getByRole('dialog');
  const shown = (text: string) => page.getByRole('main').getByText(text).first().waitFor();

  await main(page, 'Add resource').click();
  await dialog.getByRole('combobox', { name: /^Type/ }).selectOption('vm');
  await dialog.getByRole('textbox', { name: 'Name' }).fill('107');
  await submit(page, 'Add', 'Added vm:107');
  await page.reload();
  await rowOf(page, 'vm:107').waitFor();

  await showTab(page, 'Rules');
  await main(page, 'Add rule').click();
  await dialog.getByRole('textbox', { name: 'Name' }).fill('web on node1');
  for (const name of ['vm:101', 'node1']) await dialog.getByRole('checkbox', { name }).check();
  await dialog.getByRole('button', { name: 'Add rule' }).click();
  await dialog.getByText(/must .*"web on node1"/).waitFor();
  if (await dialog.getByRole('textbox', { name: 'Name' }).isHidden()) await page.keyboard.press('Escape');
  await dialog.getByRole('textbox', { name: 'Name' }).fill('home');
  await submit(page, 'Add rule', 'Added the rule home');
  await page.reload();
  await main(page, 'Edit the rule home').waitFor();

  await main(page, 'Add group').click();
  await dialog.getByRole('textbox', { name: 'Name' }).fill('pair');
  await dialog.getByRole('checkbox', { name: 'node2' }).check();
  await submit(page, 'Add group', 'Added the group pair');
  await page.reload();
  await main(page, 'Edit the group pair').waitFor();

  await page.goto(`${simulatorFile}#/resources/vm:102`);
  await page
    .getByRole('main')
    .getByRole('button', { name: /^Edit: / })
    .first()
    .click();
  await dialog.getByRole('textbox', { name: /comment/i }).fill('the wiki');
  await submit(page, 'Save', 'Saved vm:102');
  await page.reload();
  await shown('the wiki');

  await page.goto(`${simulatorFile}#/settings`);
  const topic = page.getByRole('main').getByRole('region').filter({ hasText: 'shutdown_policy' });
  await topic.getByRole('button', { name: /^Edit: / }).click();
  await dialog.getByRole('combobox', { name: 'shutdown_policy' }).selectOption('failover');
  await submit(page, 'Preview', 'Saved the cluster options', 'Change options');
  await page.reload();
  await topic.getByText('failover', { exact: true }).waitFor();

  await node(page, 'node2').getByRole('link').click();
  await control(page, 'Pause').click();
  await main(page, 'Start maintenance').click();
  await submit(page, 'Start maintenance', 'node2 is entering maintenance', 'none');
  await page.reload();
  await main(page, 'End maintenance').waitFor();

  await setSwitch(page, 'Network of node3', false);
  await page.reload();
  await isBroken(page, 'Network of node3');
  await page.goto(`${simulatorFile}#/rules`);
  await main(page, 'Edit the rule home').waitFor();
  await main(page, 'Edit the group pair').waitFor();
  t.pass('the earliest changes are still there');
});

t.test('whatever discards a run can be undone, also after a reload', async (t) => {
  const page = await opened(t, '', { permissions: ['clipboard-read', 'clipboard-write'] });
  await control(page, 'Step').click();
  await setSwitch(page, 'Agent of node1', false);
  const undo = async (what: string): Promise<void> => {
    await switchOf(page, 'Agent of node1', true).waitFor({ state: 'attached' });
    await page.reload();
    await control(page, `Undo ${what}`).click();
    await isBroken(page, 'Agent of node1');
  };
  await control(page, 'Max').click();
  await control(page, 'Pause').click();
  await control(page, 'New').click();
  await page.getByRole('spinbutton', { name: 'Nodes' }).fill('4');
  await page.getByRole('button', { name: 'Start cluster' }).click();
  await node(page, 'node4').waitFor();
  await undo('New');

  const recording = JSON.stringify(newRecording(5, 2, 1));
  await page
    .locator('input[type=file]')
    .setInputFiles({ name: 'run.json', mimeType: 'application/json', buffer: Buffer.from(recording) });
  await undo('Open');

  await control(page, 'Copy a link').click();
  await controls(page).getByText('The link is copied.').waitFor();
  const link = await page.evaluate<string>('navigator.clipboard.readText()');
  // This is the form of earlier releases. The page is not loaded again for it.
  await page.goto(`${simulatorFile}#run=${encodeURIComponent(recording)}`);
  await undo('Open');

  await control(page, 'Pause').click();
  await control(page, 'Max').click();
  while ((await clock(page).textContent()) !== '0:00') await control(page, 'Back').click();
  await undo('Back');

  const other = await page.context().newPage();
  await other.goto(link);
  await isBroken(other, 'Agent of node1');
  t.notMatch(other.url(), /run=/, 'a reload does not open the link again');
});

/** Starts `holdfast simulate --ui`, and collects the links that it prints. */
async function served(t: Test, directory: string, port: string) {
  const holdfast = join(root, 'dist/bundle/bin/holdfast.js');
  const child = spawn(process.execPath, [
    holdfast,
    'simulate',
    directory,
    '--ui',
    '--json',
    ...(port ? ['--port', port] : []),
  ]);
  t.teardown(() => child.kill());
  const links: string[] = [];
  createInterface(child.stdout).on('line', (line) => links.push(...(/http:[^"]+/.exec(line) ?? [])));
  const nextLink = async (): Promise<string> => {
    await until(() => links.length > 0);
    return links.shift() ?? '';
  };
  return { nextLink, stop: () => Promise.all([once(child, 'exit'), child.kill()]) };
}

t.test('a directory keeps the work of two tabs, and of a tab whose command was restarted', async (t) => {
  const directory = t.testdir();
  const saved = (name: string): string => readFileSync(join(directory, name), 'utf8');
  const browser = await browserFor(t, { viewport: { width: 1_440, height: 900 } }, true);
  const [first, second] = [await browser.newPage(), await browser.newPage()];
  const command = await served(t, directory, '');
  for (const page of [first, second]) {
    await page.goto(await command.nextLink());
    await story(page, allIsWell);
  }
  await setSwitch(first, 'Corosync of node1', false);
  await until(() => saved('run.json').includes('"corosync"'));
  await setSwitch(second, 'Agent of node2', false);
  await controls(second)
    .getByText(/is now in .*run-1\.json/)
    .waitFor();
  t.match(saved('run-1.json'), '"corosync"');
  t.match(saved('run.json'), '"kill-agent"');
  await first.reload();
  await isBroken(first, 'Corosync of node1');
  await first.close();

  await command.stop();
  await setSwitch(second, 'Network of node3', false);
  await controls(second).getByText('This run is not saved').waitFor();
  const again = await served(t, directory, new URL(second.url()).port);
  await second.goto(await again.nextLink());
  await until(() => saved('run.json').includes('"cable"'));
  await isBroken(second, 'Network of node3');
  t.equal(await controls(second).getByText('This run is not saved').count(), 0);
  // It would keep saving while the directory is being removed.
  await again.stop();
});
