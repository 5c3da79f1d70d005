/** Every form of the page, while another administrator changes the same thing on the command line. */

import type { Page } from 'playwright-core';
import t, { type Test } from 'tap';
import type { Reads } from '../../src/api/answers.js';
import { button, choose, confirmChange, dialog, resource, until, visit } from '../fixtures/page/browser.js';
import { openServedPage } from '../fixtures/page/served-page.js';
import { hostsOf } from '../fixtures/sim/workloads.js';

async function start(t: Test) {
  const lines = [
    ...['a', 'b', 'c', 'd'].map((name) => `add ocf:${name} --agent Dummy --node node1 --param x=1 --param y=1 --wait`),
    'groupadd g --nodes node1',
    'rules add resource-affinity together --resources ocf:a,ocf:b --affinity positive',
  ];
  // The browser logs each refused confirmation.
  const served = await openServedPage(t, lines, { isIsolated: true });
  const read = async (path: string): Promise<unknown> => (await served.cluster.ask('GET', `/v1/${path}`)).body;
  return { ...served, read };
}

/** Submits the form, confirms its preview if it has one, and waits for the result. */
async function save(page: Page, name: string, done: string): Promise<void> {
  await confirmChange(page, name);
  const [result, question] = [page.getByText(done).last(), page.getByRole('dialog', { name: /\?$/ })];
  await result.or(question).first().waitFor();
  if (await question.isVisible()) await confirmChange(page, name);
  await result.waitFor();
  await page.getByRole('button', { name: /^Close .* alert/ }).click();
}

t.test('the page reads at once what someone else has changed', async (t) => {
  const { page, run } = await openServedPage(t, []);
  const options = `fetch('/api/v1/options', { headers: { authorization: 'Bearer ' + sessionStorage['holdfast-key'] } })
    .then((response) => response.json())`;
  await visit(page, '/settings');
  await button(page, 'Edit: Placement').waitFor();
  for (const maxBooting of [1, 2, 3, 4, 5]) {
    await run(`options max-booting=${maxBooting}`);
    t.match(await page.evaluate(options), { maxBooting });
  }
});

t.test('a form follows the cluster, and changes only what the user has changed', async (t) => {
  const { page, run, read } = await start(t);

  await t.test('the settings of a resource', async (t) => {
    await visit(page, '/resources/ocf:d');
    await button(page, 'Edit: Dependencies').click();
    await page.getByLabel('Requires', { exact: true }).fill('ocf:a');
    await run('set ocf:d --requires ocf:b --comment theirs');
    await save(page, 'Save', 'Saved ocf:d.');
    t.match(await read('resources/ocf:d'), { requires: ['ocf:b', 'ocf:a'], comment: 'theirs' });
  });

  await t.test('a conflict is shown', async (t) => {
    await button(page, 'Edit: General').click();
    await page.getByLabel('Comment').fill('mine');
    await run('set ocf:d --comment newer');
    await page.getByText('Someone else has just set Comment to "newer"').waitFor();
    await confirmChange(page, 'Cancel');
    t.match(await read('resources/ocf:d'), { comment: 'newer' });
  });

  await t.test('its parameters', async (t) => {
    await button(page, 'Edit: Parameters').click();
    await page.getByLabel('x', { exact: true }).fill('mine');
    await run('set ocf:d --param y=theirs --wait');
    await until(async () => (await page.getByLabel('y', { exact: true }).inputValue()) === 'theirs');
    await save(page, 'Save', 'Saved ocf:d.');
    t.match(await read('resources/ocf:d'), { parameters: { x: 'mine', y: 'theirs' } });
  });

  await t.test('a rule', async (t) => {
    await visit(page, '/rules');
    await button(page, 'Edit the rule together').click();
    await page.getByLabel('ocf:c').check();
    await run('rules set resource-affinity together --resources ocf:a,ocf:b,ocf:d --comment theirs');
    await save(page, 'Save rule', 'Saved the rule together.');
    const { rules } = (await read('rules')) as Reads['/v1/rules'];
    t.same(
      rules.map(({ rule }) => [[...rule.resources].sort().join(), rule.comment]),
      [['ocf:a,ocf:b,ocf:c,ocf:d', 'theirs']],
    );
  });

  await t.test('a group', async (t) => {
    await button(page, 'Edit the group g').click();
    await page.getByRole('checkbox', { name: 'node3' }).check();
    await page.getByLabel('Priority of node3').fill('10000000');
    await confirmChange(page, 'Save group');
    await page.getByText('The priority of node3 must be').waitFor();
    await page.getByLabel('Priority of node3').fill('1');
    await run('groupset g --nodes node1,node2:2 --nofailback 1');
    await save(page, 'Save group', 'Saved the group g.');
    const { groups } = (await read('groups')) as Reads['/v1/groups'];
    t.same(
      groups.map(({ nodes, nofailback }) => [
        nodes
          .map(({ name, priority }) => `${name}:${priority}`)
          .sort()
          .join(),
        nofailback,
      ]),
      [['node1:0,node2:2,node3:1', true]],
    );
  });

  await t.test('the cluster options', async (t) => {
    await visit(page, '/settings');
    await button(page, 'Edit: Placement').click();
    await page.getByLabel('overcommit').selectOption('yes');
    await confirmChange(page, 'Preview');
    await page.getByText('overcommit changes from no to yes').waitFor();
    await run('options max_workers=7');
    await confirmChange(page, 'Change options');
    await page.getByText('Saved the cluster options.').waitFor();
    t.match(await read('options'), { overcommit: true, maxWorkers: 7 });
  });

  await t.test('a conflict that arises behind the preview leads back to the form', async (t) => {
    await button(page, 'Edit: Placement').click();
    await page.getByLabel('max-booting').fill('3');
    await confirmChange(page, 'Preview');
    await page.getByText('max-booting changes from 0 to 3').waitFor();
    await run('options max-booting=9');
    await confirmChange(page, 'Change options');
    await page.getByText('The change was not made').waitFor();
    await page.getByText('Someone else has just set max-booting to "9"').waitFor();
    await confirmChange(page, 'Cancel');
    t.match(await read('options'), { maxBooting: 9 });
  });

  await t.test('an addition does not replace what someone else has added under that name', async (t) => {
    await visit(page, '/rules');
    await button(page, 'Add group').click();
    await page.getByLabel('Name').fill('new');
    await page.getByRole('checkbox', { name: 'node3' }).check();
    await run('groupadd new --nodes node2');
    await confirmChange(page, 'Add group');
    await page.getByRole('dialog', { name: 'This cannot be done' }).getByText('already exists').waitFor();
    await page.keyboard.press('Escape');
    t.equal(await page.getByLabel('Name').inputValue(), 'new', 'the form keeps what was entered');
    await confirmChange(page, 'Cancel');
    await button(page, 'Add rule').click();
    await page.getByLabel('Name').fill('new');
    await page.getByLabel('ocf:c').check();
    await page.getByRole('checkbox', { name: 'node1' }).check();
    await run('rules add node-affinity new --resources ocf:a --nodes node1');
    await confirmChange(page, 'Add rule');
    await dialog(page).getByText('already exists').waitFor();
    await page.keyboard.press('Escape');
    await confirmChange(page, 'Cancel');
    await visit(page, '/');
    await button(page, 'Add resource').click();
    await button(page, 'Any resource, by name').click();
    await page.getByLabel('Type').selectOption('ocf');
    await page.getByLabel('Agent').selectOption('ocf:test:Dummy');
    await page.getByLabel('Name').fill('new');
    await run('add ocf:new --agent Dummy --comment theirs');
    await confirmChange(page, 'Add');
    await page.getByText('Nothing was changed: it is already as requested.').waitFor();
    t.match(await read('resources/ocf:new'), { comment: 'theirs' });
  });
});

t.test('a confirmation holds only for the preview that was shown', async (t) => {
  const { page, run, cluster } = await start(t);
  const confirmAfter = async (line: string, name: string): Promise<string | null> => {
    await dialog(page).getByText('will be interrupted').waitFor();
    await run(line);
    await confirmChange(page, name);
    await page.getByText('The cluster has changed, so nothing was done.').waitFor();
    await dialog(page).getByText('will be interrupted').waitFor();
    return dialog(page).getByRole('grid', { name: 'Interruptions' }).textContent();
  };

  await choose(page, 'ocf:c', 'Stop');
  t.match(await confirmAfter('set ocf:d --requires ocf:c', 'Stop'), /ocf:d/);
  t.equal(hostsOf(cluster.world, 'ocf:c', 'ocf:d'), '1 1');
  await confirmChange(page, 'Cancel');

  await choose(page, 'node1', 'Start maintenance');
  t.match(await confirmAfter('add ocf:e --agent Dummy --node node1 --wait', 'Start maintenance'), /ocf:e/);
  await confirmChange(page, 'Cancel');

  for (const sid of ['ocf:a', 'ocf:b']) await page.getByLabel(`Check ${sid}`).check();
  await page.getByRole('group', { name: 'Checked resources' }).getByRole('button', { name: 'Stop' }).click();
  t.match(await confirmAfter('set ocf:e --requires ocf:a', 'Stop'), /ocf:e/);
  t.equal(hostsOf(cluster.world, 'ocf:a', 'ocf:b', 'ocf:e'), '1 1 1');
  await confirmChange(page, 'Stop');
  await resource(page, 'ocf:a').getByText('Stopped').waitFor();
  t.equal(hostsOf(cluster.world, 'ocf:a', 'ocf:e'), '- -', 'the new preview holds');
});

t.test('a resource is disabled, enabled, moved and removed from its row', async (t) => {
  const { page, cluster } = await start(t);
  await choose(page, 'ocf:c', 'Disable');
  await confirmChange(page, 'Disable');
  await resource(page, 'ocf:c').getByText('Disabled').waitFor();
  t.equal(hostsOf(cluster.world, 'ocf:c'), '-');
  await button(page, 'Enable ocf:c').click();
  await resource(page, 'ocf:c').getByText('Running').waitFor();
  await button(page, 'Relocate ocf:d').click();
  await page.getByRole('combobox', { name: 'To node' }).selectOption('node3');
  await dialog(page).getByText('and starts on node3').waitFor();
  await confirmChange(page, 'Relocate');
  await resource(page, 'ocf:d')
    .filter({ hasText: /Running.*node3/ })
    .waitFor();
  t.equal(hostsOf(cluster.world, 'ocf:d'), '3');
  await choose(page, 'ocf:a', 'Stop and remove');
  await dialog(page).getByRole('checkbox').check();
  await dialog(page)
    .getByText(/rule together/)
    .first()
    .waitFor();
  await confirmChange(page, 'Remove');
  await page.getByText('Requested the removal of ocf:a.').waitFor();
  await resource(page, 'ocf:a').waitFor({ state: 'detached' });
  t.equal(hostsOf(cluster.world, 'ocf:a'), '-');
});
