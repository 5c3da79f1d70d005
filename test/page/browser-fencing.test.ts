/** The simulator's page in a real browser: the heartbeat disk and fence devices. */

import type { Locator } from 'playwright-core';
import t from 'tap';
import { headline } from '../fixtures/page/browser.js';
import { button, listener, node, opened } from '../fixtures/page/simulator-page.js';

t.test('the whole network fails without a pulse disk, and with one', async (t) => {
  const page = await opened(t);
  t.equal(
    await page.getByText('pulse disk').filter({ visible: true }).count(),
    0,
    'nobody is told of it who does not ask',
  );
  await page.getByText('When the whole network fails').click();
  const links = page.getByRole('switch', { name: 'All links' });
  await links.click();
  await headline(page, /^No node reaches another over the network\. All that run services reset themselves in \d+ s$/);
  await button(page, 'repair the switch').click();
  await headline(page, /^All is well/);
  await page.getByRole('switch', { name: 'Pulse disk' }).click();
  await button(page, '10×').click();
  await links.click();
  await headline(page, /^No node reaches another over the network, and the services go on$/);
  await page.locator('.legend').getByText('held by the pulse disk').waitFor();
  await node(page, 'node3')
    .getByRole('button', { name: /^node3/ })
    .click();
  await button(page, 'The pulse disk fails on node3').click();
  await headline(page, /^No node reaches another over the network\. node3 resets itself in \d+ s$/);
  await button(page, 'The pulse disk works on node3').click();
  await button(page, 'repair the switch').click();
  await headline(page, /^All is well: 6 of 6 services run$/);
});

t.test('the machines get BMCs, and one of them falls silent, all with the keyboard', async (t) => {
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
  await headline(page, /^vm:103 and vm:106 run again, \d+ s after node3 failed$/);
  const steps = (await page.locator('.steps').textContent()) ?? '';
  t.match(steps, /network cut.*powering off.*fenced by its device.*powering on.*runs again/);
  t.match(await page.locator('.line svg').textContent(), /off, .*fenced.*, .*on/);
  t.equal(await page.getByRole('switch', { name: 'Power of node3' }).getAttribute('aria-checked'), 'true');
  const said = await page.evaluate(() => Reflect.get(globalThis, 'said') as string[]);
  t.equal(said[0], 'node3 is cut off from the others, so it is switched off soon');

  await page.keyboard.press('ArrowLeft');
  await page.keyboard.press('n');
  await headline(page, /^All is well/);
  await page.keyboard.press('ArrowLeft');
  await press(button(page, 'The BMC of node2 is silent'));
  await page.keyboard.press('2');
  await page.keyboard.press('n');
  await page.getByText('Its fence device does not answer.').waitFor();
  await headline(page, /run again, 6\d s after node2 failed$/);
});
