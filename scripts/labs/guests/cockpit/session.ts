/** Cockpit on the nodes, and a browser in their network that logs in to it. */

import { writeFileSync } from 'node:fs';
import type { Browser, Frame, Page } from 'playwright-core';
import { chromiumPath, launchChromium } from '../../browser.js';
import { until } from '../../command.js';
import { address, type GuestLab } from '../lab.js';

export const cockpitPackages = ['cockpit-ws', 'cockpit-bridge', 'cockpit-system', 'cockpit-machines', 'sudo'];

/** The page polls once a second, but a busy host may need this long for a login or a migration. */
export const stepMs = 180_000;

/** Gives all nodes the page, the administrator alice, and bob, who has no rights. */
export async function setUpCockpit(lab: GuestLab, password: string): Promise<void> {
  const script = `
    ln -s /usr/lib/holdfast/dist/cockpit /usr/share/cockpit/holdfast
    useradd --create-home --groups sudo alice
    useradd --create-home bob
    printf '%s:${password}\\n' alice bob | chpasswd
    systemctl start cockpit.socket`;
  for (const node of lab.machines) await lab.shell(node, script);
}

/** The browser knows the nodes by name, and no other host. */
export async function browserIn(lab: GuestLab): Promise<Browser> {
  const { enter } = await lab.clientHost();
  const program = lab.shared('chromium');
  writeFileSync(program, `#!/bin/sh\nexec ${enter.join(' ')} ${chromiumPath} "$@"\n`, { mode: 0o755 });
  const names = lab.machines.map((node) => `MAP node${node} ${address(node)}`);
  return launchChromium(program, ['--no-proxy-server', `--host-resolver-rules=${names.join(', ')}, MAP * ~NOTFOUND`]);
}

/** Returns a window of its own, with Cockpit's login page of that node. */
export async function windowOn(browser: Browser, node: number, viewport = { width: 1440, height: 900 }): Promise<Page> {
  // Cockpit's certificate is self-signed.
  const page = await (await browser.newContext({ ignoreHTTPSErrors: true, viewport })).newPage();
  page.setDefaultTimeout(stepMs);
  await page.goto(`https://node${node}:9090/holdfast`);
  return page;
}

export async function logIn(page: Page, user: string, password: string): Promise<Frame> {
  await page.locator('#login-user-input').fill(user);
  await page.locator('#login-password-input').fill(password);
  await page.locator('#login-button').click();
  return holdfastIn(page);
}

/** Returns the frame in which Cockpit shows the page, once that has heard from the agent. */
export async function holdfastIn(page: Page): Promise<Frame> {
  const frame = await until(
    'the page to load',
    () => page.frames().find((each) => each.url().includes('/holdfast/index.html')),
    stepMs,
  );
  await frame.getByRole('main').getByRole('status').first().waitFor();
  return frame;
}

export async function becomeAdministrator(page: Page, password: string): Promise<void> {
  await page.getByRole('button', { name: 'Limited access' }).click();
  const dialog = page.getByRole('dialog');
  await dialog.locator('input[type=password]').fill(password);
  await dialog.getByRole('button', { name: 'Authenticate' }).click();
  await page.getByText('Administrative access', { exact: true }).first().waitFor();
  // Some versions of Cockpit confirm it in the dialog.
  await page.keyboard.press('Escape');
}
