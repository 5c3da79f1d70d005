/** A rolling reboot on the simulator's page, in a real browser. */

import type { Page } from 'playwright-core';
import t from 'tap';
import { allIsWell, control, opened, setSwitch, showTab, story } from '../fixtures/page/simulator-page.js';

const button = (page: Page, name: string) => page.getByRole('main').getByRole('button', { name, exact: true });
const confirm = (page: Page, name: string) =>
  page.getByRole('dialog').getByRole('button', { name, exact: true, disabled: false }).click();

async function planOf(page: Page): Promise<string[]> {
  await showTab(page, 'Nodes');
  await button(page, 'Reboot all nodes').click();
  const plan = page.getByRole('dialog', { name: 'Reboot all nodes?' }).getByRole('grid', { name: 'Plan' });
  await plan.waitFor();
  return (await plan.getByRole('row').allTextContents()).slice(1);
}

t.test('the plan is shown first, and the run can be followed to its end', async (t) => {
  const page = await opened(t);
  t.match(await planOf(page), [/^1\. node2vm:102 to node/, /^2\. node3/, /^3\. node1/, /^At the end.*to node1$/]);
  await confirm(page, 'Start rolling reboot');
  await page.getByRole('list', { name: 'Turn of node2' }).waitFor();
  t.equal(await button(page, 'Reboot all nodes').count(), 0);
  await story(page, /^Rolling reboot: node2 is/);
  await control(page, '60×').click();
  await story(page, allIsWell);
  await button(page, 'Reboot all nodes').waitFor();
});

t.test('a lost node pauses the run, which can then be cancelled', async (t) => {
  const page = await opened(t);
  // The clock then runs only for the change, so the fault comes before any reboot.
  await control(page, 'Pause').click();
  await planOf(page);
  await confirm(page, 'Start rolling reboot');
  await page.getByRole('list', { name: 'Turn of node2' }).waitFor();
  await setSwitch(page, 'Power of node3', false);
  await control(page, 'Run').click();
  await control(page, '60×').click();
  await button(page, 'Resume').waitFor();
  t.match(await page.getByRole('main').textContent(), /has paused, because node3 is unreachable\.\s*Bring it back/);
  await button(page, 'Resume').click();
  const dialog = page.getByRole('dialog');
  await dialog.getByRole('button', { name: 'Resume', disabled: false }).waitFor();
  t.match(await dialog.textContent(), /the plan ends here, because node3 is unreachable/);
  await confirm(page, 'Cancel');
  await button(page, 'Cancel the run').click();
  await confirm(page, 'Cancel the run');
  await button(page, 'Reboot all nodes').waitFor();
  t.equal(await button(page, 'Resume').count(), 0);
});
