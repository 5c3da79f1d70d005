/** The simulator's page in a real browser: the heartbeat disk and fence devices. */

import type { Locator } from 'playwright-core';
import t from 'tap';
import { button, headline } from '../fixtures/page/browser.js';
import { listener, node, opened } from '../fixtures/page/simulator-page.js';

t.test('the whole network fails without a heartbeat disk, and with one', async (t) => {
  const page = await opened(t);
  t.equal(
    await page.getByText('heartbeat disk').filter({ visible: true }).count(),
    0,
    'it is not mentioned until the user asks',
  );
  await page.getByText('When the whole network fails').click();
  const links = page.getByRole('switch', { name: 'All links' });
  await links.click();
  await headline(page, /^The network between the nodes is down\. All nodes with resources self-fence in \d+ s$/);
  await button(page, 'repair the switch').click();
  await headline(page, /^All is well/);
  await page.getByRole('switch', { name: 'Heartbeat disk' }).click();
  await button(page, '10×').click();
  await links.click();
  await headline(page, /^The network between the nodes is down, but the resources keep running$/);
  await page.locator('.legend').getByText('heartbeat disk only').waitFor();
  await node(page, 'node3')
    .getByRole('button', { name: /^node3/ })
    .click();
  // At 10×, the two clicks that save node3 would have three seconds.
  await button(page, '1×').click();
  await button(page, 'The heartbeat disk fails on node3').click();
  await headline(page, /^The network between the nodes is down\. node3 self-fences in \d+ s$/);
  await button(page, 'The heartbeat disk works on node3').click();
  await button(page, 'repair the switch').click();
  await headline(page, /^All is well: 6 of 6 resources are running$/);
});

t.test('the nodes get BMCs, and one of them stops answering, all with the keyboard', async (t) => {
  const page = await opened(t, listener);
  const press = async (control: Locator): Promise<void> => {
    await control.focus();
    await page.keyboard.press('Enter');
  };
  await press(page.getByText('When a node is lost'));
  const bmcs = page.getByRole('switch', { name: 'BMCs' });
  await press(bmcs);
  await page.locator('[role=switch][aria-label=BMCs][aria-checked=true]').waitFor();
  await page.keyboard.press('ArrowLeft');
  await page.keyboard.press('n');
  await page.keyboard.press('Escape');
  await headline(page, /^vm:103 and vm:106 are running again, \d+ s after node3 failed$/);
  const steps = (await page.locator('.steps').textContent()) ?? '';
  t.match(steps, /network cut.*powering off.*fenced by its device.*powering on.*is running again/);
  t.match(await page.locator('.line svg').textContent(), /off, .*fenced.*, .*on/);
  t.equal(await page.getByRole('switch', { name: 'Power of node3' }).getAttribute('aria-checked'), 'true');
  const said = await page.evaluate(() => Reflect.get(globalThis, 'said') as string[]);
  t.equal(said[0], 'node3 is isolated, so it will be powered off soon');

  await page.keyboard.press('ArrowLeft');
  await page.keyboard.press('n');
  await headline(page, /^All is well/);
  await page.keyboard.press('ArrowLeft');
  await press(button(page, 'The BMC of node2 is silent'));
  await page.keyboard.press('2');
  await page.keyboard.press('n');
  await page.getByText('Its fence device does not answer.').waitFor();
  await headline(page, /are running again, 6\d s after node2 failed$/);
});
