/** Over random runs, the page in a browser never contradicts `holdfast status` of the same node. */

import t from 'tap';
import { capitalized } from '../../src/core/text.js';
import { runPlan } from '../../src/sim/fuzz/run.js';
import { swarmPlan } from '../../src/sim/fuzz/swarm.js';
import { activityText, placeOf } from '../../src/status/activity.js';
import type { StatusReport } from '../../src/status/report.js';
import { conditions } from '../../src/status/states.js';
import { clusterVerdict } from '../../src/status/verdicts/cluster.js';
import { maySwitchOff } from '../../src/status/verdicts/power-off.js';
import { visit } from '../fixtures/page/browser.js';
import { clusterOf, openLivePage, someNode } from '../fixtures/page/live-page.js';
import { statusOf } from '../fixtures/sim/simulated-status.js';

const seeds = Number(process.env.HOLDFAST_PAGE_SEEDS ?? 12);

/** Returns one status for each combination of a resource's activity with its node's condition, and each kind of problem. */
async function recordedStatuses(): Promise<StatusReport[]> {
  const seen = new Set<string>();
  const statuses: StatusReport[] = [];
  let turn = 0;
  for (let seed = 1; seed <= seeds; seed++)
    await runPlan(swarmPlan(seed), {
      watch: (_event, { nodes }) => {
        const running = nodes.filter(({ agent }) => agent !== null);
        // The nodes take turns, so that isolated ones are asked too.
        const node = running[turn++ % running.length];
        if (node === undefined) return;
        const status = statusOf(node);
        const situations = situationsIn(status).filter((each) => !seen.has(each));
        if (situations.length > 0 && status.services.length > 0) statuses.push(structuredClone(status));
        if (status.services.length > 0) for (const each of situations) seen.add(each);
      },
    });
  return statuses;
}

function situationsIn(status: StatusReport): string[] {
  const conditionOf = new Map(status.nodes.map(({ name, condition }) => [name, condition]));
  return [
    ...status.services.map(({ activity, node }) => `${activity} ${conditionOf.get(node ?? '')}`),
    ...status.problems.map(({ codes }) => `${codes[0]}`),
    ...status.nodes.flatMap(({ name, maintenance }) =>
      maintenance ? `off ${maySwitchOff(status, name).maySwitchOff}` : [],
    ),
  ];
}

t.test('what resources do and where, what is wrong, and whether a node may go down', async (t) => {
  const statuses = await recordedStatuses();
  const { page, control } = await openLivePage(t, clusterOf([someNode(1)], []), { mayChange: false });
  const rowsOf = async (name: string): Promise<Map<string, string[]>> => {
    const rows = await page.getByRole('grid', { name }).locator('tbody tr').allInnerTexts();
    return new Map(
      rows.map((row) => row.split('\t').map((cell) => cell.trim())).map(([key = '', ...cells]) => [key, cells]),
    );
  };
  const seen = { statuses: 0, moves: 0, safe: 0, unsafe: 0 };
  for (const status of statuses) {
    const name = `run${++seen.statuses}`;
    const wrong: string[] = [];
    control.report = { ...status, cluster: { ...status.cluster, name } };
    await visit(page, '/');
    await page.getByRole('heading', { name: `Cluster ${name}`, exact: true }).waitFor();
    const resources = await rowsOf('Resources');
    for (const service of status.services) {
      const { sid, running, requested, target } = service;
      const [, state = '', node] = resources.get(sid) ?? [];
      if (target !== null) seen.moves++;
      if (node !== (placeOf(service) ?? '')) wrong.push(`${sid} is on ${placeOf(service)}, but shown on ${node}`);
      if (!state.startsWith(capitalized(activityText(service))) && requested !== 'disabled')
        wrong.push(`${sid} is shown as ${state}`);
      if (!running && state.startsWith('Running')) wrong.push(`${sid} is shown as running`);
    }
    const text = await page.getByRole('main').textContent();
    for (const told of [capitalized(clusterVerdict(status).text), status.problems[0]?.title ?? ''])
      if (!text?.includes(told)) wrong.push(`it does not say: ${told}`);
    await visit(page, '/nodes');
    await page.getByRole('grid', { name: 'Nodes' }).waitFor();
    const nodes = await rowsOf('Nodes');
    for (const { name, condition, maintenance } of status.nodes) {
      const [state = '', , , outlook] = nodes.get(name) ?? [];
      const isSafe = outlook === 'Safe to reboot';
      if (maintenance) seen[isSafe ? 'safe' : 'unsafe']++;
      if (!state.startsWith(capitalized(conditions[condition].words))) wrong.push(`${name} is shown as ${state}`);
      if (isSafe && !maySwitchOff(status, name).maySwitchOff)
        wrong.push(`${name} may not go down, but is shown as safe`);
      if (isSafe && status.services.some((each) => each.running && each.node === name))
        wrong.push(`${name} is shown as safe, and is not empty`);
    }
    t.same(wrong, [], name);
  }
  for (const [situation, count] of Object.entries(seen)) t.ok(count > 0, `${count} ${situation}`);
});
