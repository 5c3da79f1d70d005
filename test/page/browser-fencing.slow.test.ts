/** The simulator's page in a real browser: the heartbeat disk and fence devices. */

import type { Locator } from 'playwright-core';
import t from 'tap';
import {
  control,
  controls,
  listener,
  opened,
  setSwitch,
  showTab,
  story,
  switchOf,
} from '../fixtures/page/simulator-page.js';

t.test('the whole network fails without a heartbeat disk, and with one', async (t) => {
  const page = await opened(t);
  t.equal(
    await page.getByText('heartbeat disk').filter({ visible: true }).count(),
    0,
    'it is not mentioned until the user asks',
  );
  await page.getByText('When the whole network fails').click();
  await setSwitch(page, 'All links', false);
  await story(page, /^The network between the nodes is down\. All nodes with resources self-fence in \d+ s$/);
  await control(page, 'repair the switch').click();
  await story(page, /^All is well/);
  await setSwitch(page, 'Heartbeat disk', true);
  await control(page, '10×').click();
  await setSwitch(page, 'All links', false);
  await story(page, /^The network between the nodes is down, but the resources keep running$/);
  await showTab(page, 'Activity');
  await page.getByRole('main').getByText('heartbeat disk only').first().waitFor();
  await control(page, 'Other faults of node3').click();
  // At 10×, the two clicks that save node3 would have three seconds.
  await control(page, '1×').click();
  await control(page, 'The heartbeat disk fails on node3').click();
  await story(page, /^The network between the nodes is down\. node3 self-fences in \d+ s$/);
  await control(page, 'The heartbeat disk works on node3').click();
  await control(page, 'repair the switch').click();
  await story(page, /^All is well: 6 of 6 resources are running$/);
});

t.test('the nodes get BMCs, and one of them stops answering, all with the keyboard', async (t) => {
  const page = await opened(t, listener);
  const press = async (target: Locator): Promise<void> => {
    await target.focus();
    await page.keyboard.press('Space');
  };
  const showNode = async (name: string): Promise<void> => {
    await page.keyboard.press('ArrowLeft');
    await page.getByRole('heading', { level: 1, name }).waitFor();
  };
  await press(control(page, 'When a node is lost'));
  await press(switchOf(page, 'BMCs'));
  await switchOf(page, 'BMCs', true).waitFor({ state: 'attached' });
  await showNode('node3');
  await page.keyboard.press('n');
  await story(page, /^vm:103 and vm:106 are running again, \d+ s after node3 failed$/);
  const steps = (await page.getByRole('list', { name: 'Failover from node3' }).textContent()) ?? '';
  t.match(steps, /network cut.*powering off.*fenced by its device.*powering on.*is running again/);
  await page.keyboard.press('Escape');
  await showTab(page, 'Activity');
  t.match(await page.locator('.timeline svg').textContent(), /off, .*fenced.*, .*on/);
  t.ok(await switchOf(page, 'Power of node3').isChecked());
  const said = await page.evaluate(() => Reflect.get(globalThis, 'said') as string[]);
  t.equal(said[0], 'node3 is isolated, so it will be powered off soon');

  await showNode('node3');
  await page.keyboard.press('n');
  await story(page, /^All is well/);
  await showNode('node2');
  await press(control(page, 'The BMC of node2 is silent'));
  await page.keyboard.press('2');
  await page.keyboard.press('n');
  await controls(page).getByText('Its fence device does not answer.').waitFor();
  await story(page, /are running again, 6\d s after node2 failed$/);
});
