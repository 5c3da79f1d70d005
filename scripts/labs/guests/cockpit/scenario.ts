/** An administrator's routine through Cockpit's real login, a user without rights, and the loss of the serving node. */

import { randomBytes } from 'node:crypto';
import type { Frame, Page } from 'playwright-core';
import { accessibilityFaults } from '../../browser.js';
import { until } from '../../command.js';
import type { Step } from '../../steps.js';
import type { GuestLab } from '../lab.js';
import { becomeAdministrator, browserIn, holdfastIn, logIn, setUpCockpit, stepMs, windowOn } from './session.js';

/** It has to stay text. */
const title = 'Shop <img src=x> & co';
const sids = ['ct:small', 'vm:db', 'vm:web'];

const button = (frame: Frame, name: string) => frame.getByRole('button', { name, exact: true });
const card = (frame: Frame, node: string) => frame.getByRole('article', { name: node });
const dialog = (frame: Frame, name: string | RegExp) => frame.getByRole('dialog', { name });
const task = (frame: Frame, text: RegExp) =>
  frame.getByRole('region', { name: 'Tasks' }).getByRole('row').filter({ hasText: text }).first();

function expect(isTrue: boolean, otherwise: string): void {
  if (!isTrue) throw new Error(otherwise);
}

async function expectAccessible(frame: Frame): Promise<void> {
  const faults = await accessibilityFaults(frame);
  expect(faults.length === 0, faults.join('\n'));
}

export async function cockpit(lab: GuestLab, step: Step): Promise<void> {
  const password = randomBytes(12).toString('hex');
  await step('node2 and node3 get unmanaged guests, and all nodes Cockpit', async () => {
    await setUpCockpit(lab, password);
    await lab.addContainer('small');
    for (const [name, owner] of Object.entries({ web: 2, db: 3 })) {
      await lab.addVm(name);
      for (const node of lab.machines) await lab.run(node, 'virsh', node === owner ? 'start' : 'undefine', name);
    }
    await lab.run(2, 'virsh', 'desc', 'web', '--live', '--config', '--title', title);
  });
  const browser = await browserIn(lab);
  try {
    const page = await windowOn(browser, 1);
    await step('alice logs in on node1, and turns on administrative access', async () => {
      const frame = await logIn(page, 'alice', password);
      await frame.getByRole('heading', { name: 'Cluster guests on node1' }).waitFor();
      await frame.getByText('turn on administrative access').waitFor();
      await becomeAdministrator(page, password);
    });
    await addGuests(lab, step, await holdfastIn(page));
    await maintain(lab, step, page);
    await step('bob can read everything, and sees no control', async () =>
      read(await logIn(await windowOn(browser, 3), 'bob', password)),
    );
    await step('node1 loses power, and the page leads to node2', () => loseServingNode(lab, page, password));
  } finally {
    await browser.close();
  }
  await step('node1 returns, and the guests are removed', async () => {
    await lab.boot(1);
    await lab.untilWhole(stepMs);
    await lab.shell(2, `holdfast remove ${sids.join(' ')} --yes --wait; holdfast groupremove front`);
  });
}

async function addGuests(lab: GuestLab, step: Step, frame: Frame): Promise<void> {
  await step('she adds the guests of the other nodes, whose VMs keep running', async () => {
    const before = await lab.run(2, 'virsh', 'domid', 'web');
    await button(frame, 'Add VMs').click();
    const picker = dialog(frame, 'Add VMs and containers');
    await picker.getByRole('cell', { name: title }).waitFor();
    for (const name of ['ct:small on node3', 'vm:db on node3', 'vm:web on node2'])
      await picker.getByLabel(name).check();
    await picker.getByText('holdfast add vm:web --source node2').waitFor();
    await expectAccessible(frame);
    await button(frame, 'Add 3').click();
    // The lab's VMs cause warnings, or none.
    const question = dialog(frame, 'Add 3 resources?');
    await question.or(frame.getByText('Added 3 resources.')).waitFor();
    if (await question.isVisible()) await question.getByRole('button', { name: 'Add', exact: true }).click();
    await frame.getByRole('heading', { name: /^3 of 3 resources are running/ }).waitFor();
    await frame
      .getByRole('region', { name: 'Resources', exact: true })
      .getByRole('cell', { name: title, exact: true })
      .waitFor();
    expect((await lab.run(2, 'virsh', 'domid', 'web')) === before, 'vm:web was restarted');
    const decisions = await lab.run(3, 'holdfast', 'decisions', '--service', 'vm:web');
    expect(/was added \(alice/.test(decisions), `the change is not recorded under her name: ${decisions}`);
  });
  await step('she makes a group of two nodes, and puts a VM into it', async () => {
    await frame.getByText('Groups (0)').click();
    await button(frame, 'Add a group').click();
    const editor = dialog(frame, 'Add a group');
    await editor.getByLabel('Name').fill('front');
    for (const [node, priority] of Object.entries({ node2: '2', node3: '1' })) {
      await editor.getByRole('checkbox', { name: node }).check();
      await editor.getByLabel(`Priority of ${node}`).fill(priority);
    }
    await editor.getByLabel('No failback').check();
    await button(frame, 'Add group').click();
    await frame.getByText('node2:2,node3:1, nofailback').waitFor();
    await card(frame, 'node2').getByRole('button', { name: 'vm:web' }).click();
    const link = await frame.getByRole('link', { name: 'Console and disks on node2' }).getAttribute('href');
    expect(link === 'https://node2:9090/machines#/vm?name=web&connection=system', `the VM is linked as ${link}`);
    await frame.getByText('Settings', { exact: true }).click();
    await frame.getByLabel('Group', { exact: true }).selectOption('front');
    await button(frame, 'Save').click();
    await frame.getByText('Saved vm:web.').waitFor();
    expect((await lab.run(3, 'holdfast', 'config', 'vm:web')).includes('group front'), 'vm:web is not in the group');
  });
}

async function maintain(lab: GuestLab, step: Step, page: Page): Promise<void> {
  const frame = await holdfastIn(page);
  await step('during the maintenance of node2, its VM stays on its card until it has migrated', async () => {
    await lab.run(2, 'virsh', 'migrate-setspeed', 'web', '1');
    await frame.getByRole('button', { name: /^node2/ }).click();
    await button(frame, 'Start maintenance').click();
    const question = dialog(frame, 'Start the maintenance of node2?');
    await question.getByText('holdfast maintenance enable node2').waitFor();
    await expectAccessible(frame);
    await question.getByRole('button', { name: 'Start maintenance' }).click();
    await task(frame, /vm:web.*live migration from node2 to node3.*% of its memory is copied.*running/).waitFor();
    const shown = (await card(frame, 'node2').textContent()) ?? '';
    expect(/Do not reboot yet.*vm:web migrating to node3/s.test(shown), `the card of node2 says: ${shown}`);
    await lab.run(2, 'virsh', 'migrate-setspeed', 'web', '1000');
    await card(frame, 'node2').getByText('Safe to reboot').waitFor();
    const left = (await lab.run(2, 'virsh', 'list', '--name')).trim();
    expect(left === '', `node2 is called safe to reboot, and runs ${left}`);
    await task(frame, /vm:web.*live migration from node2 to node3.*done/).waitFor();
  });
  await step('a reload keeps the selection, and the page follows the dark theme', async () => {
    await page.evaluate("localStorage.setItem('shell:style', 'dark')");
    await page.reload();
    const again = await holdfastIn(page);
    await again.getByRole('heading', { name: 'node2', exact: true }).waitFor();
    const scheme = await again.evaluate('getComputedStyle(document.documentElement).colorScheme');
    expect(scheme === 'dark', `the colour scheme is ${scheme}`);
    await expectAccessible(again);
    await button(again, 'End maintenance').click();
    const question = dialog(again, 'End the maintenance of node2?');
    await question.or(again.getByText('node2 is leaving maintenance.')).waitFor();
    if (await question.isVisible()) await question.getByRole('button', { name: 'End maintenance' }).click();
    await card(again, 'node2').getByText('Online').waitFor();
    await again.getByRole('complementary').getByRole('button', { name: 'Close' }).click();
    await button(again, 'Check the cluster').click();
    await dialog(again, 'Checks of the cluster').getByText('node-failure').waitFor();
    await button(again, 'Close').last().click();
  });
}

async function read(frame: Frame): Promise<void> {
  await frame.getByText('Read-only.').waitFor();
  await frame.getByRole('region', { name: 'Resources', exact: true }).getByRole('button', { name: 'vm:db' }).click();
  await frame.getByText('Node by node').waitFor();
  const controls = frame.getByRole('button', { name: /^(Add|Stop|Restart|Remove|Check the|Start maintenance)/ });
  expect((await controls.or(frame.getByRole('checkbox')).count()) === 0, 'he sees a control');
  await expectAccessible(frame);
  const status =
    await frame.evaluate(`new Promise((resolve) => cockpit.http('/run/holdfast/holdfast.sock', { superuser: 'try' })
    .post('/v1/resources/vm:db/stop', {}).then(() => resolve(200), ({ status }) => resolve(status)))`);
  expect(status === 403, `the agent has answered his change with ${status}`);
}

async function loseServingNode(lab: GuestLab, page: Page, password: string): Promise<void> {
  const frame = await holdfastIn(page);
  // Without the cut, the kernel would close the node's connections, which a power loss does not.
  await lab.cut(1);
  await lab.powerOff(1);
  await frame
    .getByRole('heading', { name: /^No answer from node1 for \d+ s: the state of cluster guests is unknown/ })
    .waitFor();
  await frame.getByText('Continue on').getByRole('link', { name: 'node2' }).click();
  await until('the login page of node2', () => page.url().startsWith('https://node2:9090/'), stepMs);
  const other = await logIn(page, 'alice', password);
  await other.getByRole('heading', { name: 'Cluster guests on node2' }).waitFor();
  await card(other, 'node1')
    .getByText(/Unreachable|Fenced/)
    .waitFor();
  await lab.heal();
}
