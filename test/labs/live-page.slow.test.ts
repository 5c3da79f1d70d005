/** `holdfast ui`: the page follows a real failover, and cannot be used to disturb the agent. */

import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import t, { type Test } from 'tap';
import { root, until } from '../../scripts/labs/command.js';
import { repair } from '../../scripts/labs/runner/node-faults.js';
import { WebServer } from '../../scripts/labs/stages.js';
import { needsRoot } from '../fixtures/needs-root.js';
import { browserFor, button, confirmChange, dialog, headline, resource } from '../fixtures/page/browser.js';
import { patienceMs } from '../fixtures/patience.js';

/** Longer than the lease of these agents, 7 s. */
const floodMs = 10_000;

/** Starts `holdfast ui` for an agent, and returns a function that reads the next link. */
function serveFrom(t: Test, socket: string, ...options: readonly string[]): () => Promise<string> {
  const holdfast = join(root, 'dist/bundle/bin/holdfast.js');
  const server = spawn(process.execPath, [holdfast, '--socket', socket, 'ui', ...options], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  t.teardown(() => server.kill());
  const lines = createInterface(server.stdout)[Symbol.asyncIterator]();
  return async () => {
    for (;;) {
      const { value, done } = await lines.next();
      if (done) throw new Error('holdfast ui has ended');
      const link = /http:\S+/.exec(value)?.[0];
      if (link !== undefined) return link;
    }
  };
}

t.test('the page shows a failover, and changes the cluster if it may', needsRoot, async (t) => {
  const stage = new WebServer();
  const { lab, sid } = stage;
  t.teardown(() => lab.down());
  await lab.up();
  await stage.addService();
  const victim = await until('the service to start', () => lab.runsOn(sid), patienceMs);
  const [witness = 0] = lab.machines.filter((node) => node !== victim);
  const nextLink = serveFrom(t, lab.path(witness, 'run/holdfast.sock'), '--allow-changes');
  const context = await browserFor(t, { viewport: { width: 1280, height: 800 } });
  context.setDefaultTimeout(patienceMs);
  const page = await context.newPage();
  await page.goto(await nextLink());
  const calm = () => page.getByText('3 of 3 up').waitFor();
  const runsOn = (node: number | null) =>
    resource(page, sid)
      .filter({ hasText: new RegExp(`Running.*node${node}`) })
      .waitFor();
  await calm();
  await runsOn(victim);

  await lab.cut(victim);
  await headline(page, new RegExp(`node${victim} is unreachable`));
  const newHost = async () => {
    const node = await lab.runsOn(sid, [witness]);
    return node === victim ? null : node;
  };
  const elsewhere = await until('the failover', newHost, patienceMs);
  await runsOn(elsewhere);
  await repair(lab, victim);
  await calm();

  const [other = 0] = lab.machines.filter((node) => node !== elsewhere);
  await button(page, `Relocate ${sid}`).click();
  await page.getByRole('combobox', { name: 'To node' }).selectOption(`node${other}`);
  await dialog(page).getByText(`stops on node${elsewhere}, and starts on node${other}`).waitFor();
  t.equal(await lab.runsOn(sid), elsewhere, 'nothing moves before a person has seen this');
  await confirmChange(page, 'Relocate');
  const isThere = async () => (await lab.runsOn(sid)) === other;
  t.ok(await until('the service to move', isThere, patienceMs));

  const before = await lab.status(witness);
  const answered = await flood(await nextLink());
  const after = await lab.status(witness);
  t.ok(answered > 0, 'some of a thousand clients get an answer');
  t.equal(after?.epoch, before?.epoch, 'the agent has sent its heartbeats all the while');
  t.ok(after?.lease.held);
  await calm();
});

/** Asks a thousand times at once, as often as it goes for some seconds. Returns the number of answers. */
async function flood(link: string): Promise<number> {
  const { origin, hash } = new URL(link);
  const headers = { 'content-type': 'application/json' };
  const body = JSON.stringify({ token: hash.slice('#token='.length) });
  const { key } = (await (await fetch(`${origin}/key`, { method: 'POST', headers, body })).json()) as { key: string };
  const endMs = performance.now() + floodMs;
  let answered = 0;
  const ask = async (): Promise<void> => {
    while (performance.now() < endMs) {
      // The server closes connections of which there are too many.
      const answer = await fetch(`${origin}/api/v1/status`, { headers: { authorization: `Bearer ${key}` } }).catch(
        () => null,
      );
      if ((await answer?.text().catch(() => '')) && answer?.ok) answered++;
    }
  };
  await Promise.all(Array.from({ length: 1_000 }, ask));
  return answered;
}
