/** An administrator's routine through Cockpit's real login, a user without rights, and the loss of the serving node. */

import { randomBytes } from 'node:crypto';
import type { Frame, Locator, Page } from 'playwright-core';
import { accessibilityFaults } from '../../browser.js';
import { until } from '../../command.js';
import type { Step } from '../../steps.js';
import type { GuestLab } from '../lab.js';
import { becomeAdministrator, browserIn, holdfastIn, logIn, setUpCockpit, stepMs, windowOn } from './session.js';

/** It has to stay text. */
const title = 'Shop <img src=x> & co';
const sids = ['ct:small', 'vm:db', 'vm:web'];

const button = (within: Frame | Locator, name: string) => within.getByRole('button', { name, exact: true });
const link = (within: Frame | Locator, name: string) => within.getByRole('link', { name, exact: true });
const section = (frame: Frame, name: string) => frame.getByRole('region', { name, exact: true });
const heading = (frame: Frame, name: string) => frame.getByRole('heading', { level: 1, name, exact: true });
/** The line below the heading. */
const verdict = (frame: Frame) => frame.getByRole('main').getByRole('status').first();
const card = (frame: Frame, node: string) => frame.getByRole('article', { name: node });
const dialog = (frame: Frame, name: string) => frame.getByRole('dialog', { name });
const row = (frame: Frame, table: string, text: RegExp) =>
  section(frame, table).getByRole('row').filter({ hasText: text }).first();
const openTab = (frame: Frame, name: string) => frame.getByRole('tab', { name }).click();

function expect(isTrue: boolean, otherwise: string): void {
  if (!isTrue) throw new Error(otherwise);
}

async function expectAccessible(frame: Frame): Promise<void> {
  const faults = await accessibilityFaults(frame);
  expect(faults.length === 0, faults.join('\n'));
}

async function expectCommand(within: Locator, command: string): Promise<void> {
  await button(within, 'Equivalent command').click();
  await within.getByText(command).waitFor();
}

async function expectServedBy(frame: Frame, node: string): Promise<void> {
  await heading(frame, 'Cluster guests').waitFor();
  await button(frame, `Seen from ${node}`).waitFor();
}

/** Waits until the page shows the screen with this heading, and Cockpit's shell has its address. */
async function expectScreen(frame: Frame, name: string, hash: string): Promise<void> {
  await heading(frame, name).waitFor();
  await until(`the address to end with ${hash}`, () => frame.page().url().endsWith(`/holdfast${hash}`), stepMs);
}

/** Playwright's own `goBack` expects the outer document to navigate. */
async function goBack(frame: Frame): Promise<void> {
  await frame.page().evaluate('history.back()');
}

/** The page asks only if the change has consequences or warnings, and those depend on the host. */
async function confirmIfAsked(frame: Frame, question: string, answer: string, done: string): Promise<void> {
  const [asked, report] = [dialog(frame, question), frame.getByText(done)];
  await asked.or(report).first().waitFor();
  if (await asked.isVisible()) await button(asked, answer).click();
  await report.waitFor();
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
    const refused: string[] = [];
    page.on('console', (message) => {
      if (/Content.Security.Policy/.test(message.text())) refused.push(message.text());
    });
    await step('alice logs in on node1, and turns on administrative access', async () => {
      const frame = await logIn(page, 'alice', password);
      await expectServedBy(frame, 'node1');
      await verdict(frame).getByText('turn on administrative access').waitFor();
      await becomeAdministrator(page, password);
    });
    await addGuests(lab, step, await holdfastIn(page));
    await maintain(lab, step, page);
    await step("the page has its fonts, and Cockpit's policy has blocked nothing", async () => {
      const frame = await holdfastIn(page);
      for (const font of ['Red Hat Text', 'Red Hat Display', 'Red Hat Mono']) {
        const count = await frame.evaluate(`document.fonts.load('1em "${font}"').then((faces) => faces.length)`);
        expect(count !== 0, `the font ${font} is missing`);
      }
      expect(refused.length === 0, refused.join('\n'));
    });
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
    await button(frame, 'Add resource').click();
    const picker = dialog(frame, 'Add a resource');
    await picker.getByText(title, { exact: true }).waitFor();
    for (const name of ['ct:small on node3', 'vm:db on node3', 'vm:web on node2'])
      await picker.getByLabel(name).check();
    await expectCommand(picker, 'holdfast add vm:web --source node2');
    await expectAccessible(frame);
    await button(picker, 'Add').click();
    await confirmIfAsked(frame, 'Add 3 resources?', 'Add', 'Added 3 resources.');
    await verdict(frame)
      .getByText(/^3 of 3 resources are running/)
      .waitFor();
    await section(frame, 'Resources').getByText(title, { exact: true }).waitFor();
    expect((await lab.run(2, 'virsh', 'domid', 'web')) === before, 'vm:web was restarted');
    const decisions = await lab.run(3, 'holdfast', 'decisions', '--service', 'vm:web');
    expect(/was added \(alice/.test(decisions), `the change is not recorded under her name: ${decisions}`);
  });
  await step('she makes a group of two nodes, and puts a VM into it', async () => {
    await openTab(frame, 'Rules');
    await button(frame, 'Add group').click();
    const editor = dialog(frame, 'Add a group');
    await editor.getByRole('textbox', { name: 'Name' }).fill('front');
    for (const [node, priority] of Object.entries({ node2: '2', node3: '1' })) {
      await editor.getByRole('checkbox', { name: node }).check();
      await editor.getByLabel(`Priority of ${node}`).fill(priority);
    }
    await editor.getByLabel('No failback').check();
    await button(editor, 'Add group').click();
    await confirmIfAsked(frame, 'Add the group front?', 'Add group', 'Added the group front.');
    await section(frame, 'Groups').getByText('node2:2,node3:1, nofailback').waitFor();
    await openTab(frame, 'Overview');
    await link(card(frame, 'node2'), 'node2').click();
    await link(section(frame, 'Resources'), 'vm:web').click();
    await expectScreen(frame, 'vm:web', '#/resources/vm:web');
    const href = await link(frame, 'Console and disks').getAttribute('href');
    expect(href === 'https://node2:9090/machines#/vm?name=web&connection=system', `the VM is linked as ${href}`);
    await button(frame, 'Edit: Placement').click();
    await frame.getByLabel('Group', { exact: true }).selectOption('front');
    await button(frame, 'Save').click();
    await confirmIfAsked(frame, 'Change vm:web?', 'Save', 'Saved vm:web.');
    expect((await lab.run(3, 'holdfast', 'config', 'vm:web')).includes('group front'), 'vm:web is not in the group');
  });
}

async function maintain(lab: GuestLab, step: Step, page: Page): Promise<void> {
  const frame = await holdfastIn(page);
  await step("the browser's Back button leads from the VM to its node", async () => {
    await goBack(frame);
    await expectScreen(frame, 'node2', '#/nodes/node2');
  });
  await step('during the maintenance of node2, its VM stays on its page until it has migrated', async () => {
    await lab.run(2, 'virsh', 'migrate-setspeed', 'web', '1');
    await button(frame, 'Start maintenance').click();
    const question = dialog(frame, 'Start the maintenance of node2?');
    await expectCommand(question, 'holdfast maintenance enable node2');
    await expectAccessible(frame);
    await button(question, 'Start maintenance').click();
    await link(section(frame, 'Resources'), 'vm:web').click();
    const migration = (end: string) =>
      row(frame, 'Recent activity', new RegExp(`vm:web.*Live migration from node2 to node3.*${end}`));
    await migration('% of its memory is copied.*Running').waitFor();
    await goBack(frame);
    await heading(frame, 'node2').waitFor();
    const shown = (await frame.getByRole('main').textContent()) ?? '';
    expect(/Do not reboot yet/.test((await verdict(frame).textContent()) ?? ''), `the page of node2 says: ${shown}`);
    expect(await row(frame, 'Resources', /vm:web.*Migrating to node3/).isVisible(), `the page of node2 says: ${shown}`);
    await lab.run(2, 'virsh', 'migrate-setspeed', 'web', '1000');
    await verdict(frame).getByText('Safe to reboot').waitFor();
    const left = (await lab.run(2, 'virsh', 'list', '--name')).trim();
    expect(left === '', `node2 is called safe to reboot, and runs ${left}`);
    await page.evaluate('history.forward()');
    await migration('Done').waitFor();
    await goBack(frame);
    await expectScreen(frame, 'node2', '#/nodes/node2');
  });
  await step('a reload keeps the screen, and the page follows the dark theme', async () => {
    await page.evaluate("localStorage.setItem('shell:style', 'dark')");
    await frame.locator('html.pf-v6-theme-dark').waitFor();
    await page.reload();
    const again = await holdfastIn(page);
    await expectScreen(again, 'node2', '#/nodes/node2');
    const scheme = await again.evaluate('getComputedStyle(document.documentElement).colorScheme');
    expect(scheme === 'dark', `the colour scheme is ${scheme}`);
    await expectAccessible(again);
    await button(again, 'End maintenance').click();
    await confirmIfAsked(again, 'End the maintenance of node2?', 'End maintenance', 'node2 is leaving maintenance.');
    await verdict(again).getByText('Online').waitFor();
    await link(again, 'Nodes').click();
    await openTab(again, 'Overview');
    await button(again, 'Check cluster').click();
    const checks = dialog(again, 'Checks of the cluster');
    await checks.getByText('node-failure').first().waitFor();
    await button(checks, 'Close').last().click();
  });
}

async function read(frame: Frame): Promise<void> {
  const expectNoControl = async (): Promise<void> => {
    const name = /^(Add|Edit|Migrate|Stop|Restart|Remove|Check cluster|Start maintenance|More actions|Actions for vm:)/;
    const controls = frame.getByRole('button', { name }).or(frame.getByRole('checkbox'));
    expect((await controls.count()) === 0, `he sees a control: ${await controls.allTextContents()}`);
    await expectAccessible(frame);
  };
  await frame.getByText('Read-only.').waitFor();
  await expectNoControl();
  await link(section(frame, 'Resources'), 'vm:db').click();
  await link(section(frame, 'Where it can run'), 'node1').waitFor();
  await section(frame, 'Settings').getByText('Placement').waitFor();
  await expectNoControl();
  await link(section(frame, 'Where it can run'), 'node3').click();
  await heading(frame, 'node3').waitFor();
  await expectNoControl();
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
  await frame.getByRole('heading', { name: /No answer from node1 for \d+ s/ }).waitFor();
  await verdict(frame).getByText('Last known:').waitFor();
  await link(frame, 'Continue on node2').click();
  await until('the login page of node2', () => page.url().startsWith('https://node2:9090/'), stepMs);
  const other = await logIn(page, 'alice', password);
  await expectServedBy(other, 'node2');
  await card(other, 'node1')
    .getByText(/Unreachable|Fenced/)
    .waitFor();
  await lab.heal();
}
