/** `npm run bench:page`: measures the CPU time that the browser's main thread spends on the page of a large cluster. */

import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import type { Browser } from 'playwright-core';
import { createStatusServer } from '../../src/api/status-server.js';
import { LocalControl } from '../../src/control/local-control.js';
import { reportsOf } from '../../src/sim/world/reports.js';
import { populatedWorld } from './bench-adding.js';
import { launchChromium } from './browser.js';
import { readOptions, root, wholeNumber } from './command.js';
import { spreadOf, spreadText } from './spread.js';

const usage = `usage: npm run bench:page -- [--resources 3000]

Opens the page of 'holdfast ui' for a simulated cluster in Chromium, five times. Prints the CPU time of the first
drawing and of a refresh in milliseconds. Exits with 1 if a median misses its target.`;

const targets = { firstMs: 500, refreshMs: 50 };
const [runs, refreshes] = [5, 10];

const size = readOptions('bench:page', usage, { resources: { type: 'string' } }, ({ resources = '3000' }) =>
  wholeNumber('--resources', resources, 1, 20_000),
);

/** Each status has another time, and another comment on a resource in sight, so that no refresh is idle. */
async function serve(socketPath: string): Promise<void> {
  const node = (await populatedWorld(size, [])).leader();
  if (node?.agent == null) throw new Error('the cluster of the benchmark has no leader');
  const reports = reportsOf(node, node.agent);
  const known = reports.status();
  const status = () => {
    const services = known.services.map((each, at) => (at === 0 ? { ...each, comment: `${Date.now()}` } : each));
    return { ...known, wallMs: Date.now(), services };
  };
  const unused = () => Promise.reject(new Error('the overview does not ask for this'));
  const resets = () => ({ resets: [], problem: null, examining: false });
  const all = { ...reports, status, resets, acknowledgeResets: unused, testNotifications: unused };
  await createStatusServer({
    socketPath,
    control: new LocalControl(node.agent, new Map(), all, null),
    clientCredentials: () => ({ pid: 1, uid: 0, gid: 0 }),
    log: { warn: () => undefined, error: (detail: object, message: string) => console.error(message, detail) },
  }).listen();
}

async function measure(browser: Browser, link: string): Promise<typeof targets> {
  const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
  const devTools = await page.context().newCDPSession(page);
  await devTools.send('Performance.enable', { timeDomain: 'threadTicks' });
  const busyMs = async (): Promise<number> => {
    const { metrics } = await devTools.send('Performance.getMetrics');
    return 1_000 * (metrics.find(({ name }) => name === 'TaskDuration')?.value ?? Number.NaN);
  };
  const nextStatus = async () => (await page.waitForResponse(/\/v1\/status$/)).finished();
  await page.goto(link);
  // A locator would load Playwright's own script into the page, and have it counted.
  while (!(await page.evaluate("document.querySelector('tbody tr') !== null"))) await setTimeout(50);
  await page.evaluate('new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)))');
  const firstMs = await busyMs();
  await nextStatus();
  const beforeMs = await busyMs();
  for (let i = 0; i < refreshes; i++) await nextStatus();
  const refreshMs = ((await busyMs()) - beforeMs) / refreshes;
  await page.close();
  return { firstMs, refreshMs };
}

const directory = mkdtempSync(join(tmpdir(), 'holdfast-page-'));
const socket = join(directory, 'socket');
await serve(socket);
const command = [join(root, 'dist/bundle/bin/holdfast.js'), '--socket', socket, 'ui', '--allow-changes'];
const server = spawn(process.execPath, command, { stdio: ['ignore', 'pipe', 'ignore'] });
process.on('exit', () => {
  server.kill();
  rmSync(directory, { recursive: true });
});

const browser = await launchChromium();
const results: (typeof targets)[] = [];
// The server prints a new link whenever one has been used.
for await (const line of createInterface(server.stdout)) {
  const link = /http:\S+/.exec(line)?.[0];
  if (link !== undefined && results.push(await measure(browser, link)) === runs) break;
}
await browser.close();

const [first, refresh] = [
  spreadOf(results.map(({ firstMs }) => firstMs)),
  spreadOf(results.map(({ refreshMs }) => refreshMs)),
];
console.log(`first drawing of ${size} resources: ${spreadText(first, 0)} ms, target ${targets.firstMs}`);
console.log(`refresh: ${spreadText(refresh, 0)} ms, target ${targets.refreshMs}`);
process.exit(first && refresh && first.median < targets.firstMs && refresh.median < targets.refreshMs ? 0 : 1);
