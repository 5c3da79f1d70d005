/** Over random runs, the page never contradicts `holdfast status` of the same node. */

import t from 'tap';
import { isOn } from '../../src/page/history.js';
import { liveView } from '../../src/page/live.js';
import { rebootAdvice } from '../../src/page/text/power-off.js';
import { stateText } from '../../src/page/text/resources.js';
import { runPlan } from '../../src/sim/fuzz/run.js';
import { swarmPlan } from '../../src/sim/fuzz/swarm.js';
import type { StatusReport } from '../../src/status/report.js';
import { clusterVerdict } from '../../src/status/verdicts/cluster.js';
import { maySwitchOff } from '../../src/status/verdicts/power-off.js';
import { statusOf } from '../fixtures/sim/simulated-status.js';

const seeds = Number(process.env.HOLDFAST_PAGE_SEEDS ?? 12);
const nothingElse = {
  rules: [],
  groups: [],
  tasks: [],
  losses: [],
  events: [],
  explanation: null,
  configuration: null,
};
/** How often each situation was compared. */
const seen = { views: 0, moves: 0, safe: 0, unsafe: 0 };

function* contradictionsOf(status: StatusReport): Generator<string> {
  const { services, nodes, story } = liveView({ ...nothingElse, status, isAdmin: true });
  seen.views++;
  for (const { sid, state, node, target, running } of status.services) {
    const shown = services.find((each) => each.sid === sid);
    const cards = nodes.flatMap(({ name }) => (shown && isOn(shown, name) ? name : []));
    const isMoving = state === 'migrate' || state === 'relocate';
    const mayRunThere = running || isMoving || state === 'request_stop' || state === 'fence';
    if (isMoving) seen.moves++;
    if (mayRunThere && !cards.includes(node ?? '')) yield `${sid} is ${state} on ${node}, but not on its card`;
    if (cards.some((card) => card !== node && card !== target)) yield `${sid} is on ${node}, but shown on ${cards}`;
    if (shown && !running && stateText(shown) === 'running') yield `${sid} is ${state}, but shown as running`;
  }
  for (const { name, maintenance, powerOff } of nodes) {
    const isSafe = powerOff !== null && rebootAdvice(powerOff).tone === 'good';
    if (maintenance) seen[isSafe ? 'safe' : 'unsafe']++;
    if (maintenance && powerOff === null) yield `${name} is in maintenance, and has no verdict`;
    if (isSafe && !maySwitchOff(status, name).maySwitchOff) yield `${name} may not go down, but is shown as safe`;
    if (isSafe && services.some((each) => each.runsOn === name)) yield `${name} is shown as safe, and not as empty`;
  }
  const { mark, text } = clusterVerdict(status);
  if (story.headline.startsWith('All is well') && mark !== 'OK') yield `all is well, although ${text}`;
}

t.test('where resources run, and whether a node may go down', async (t) => {
  for (let seed = 1; seed <= seeds; seed++) {
    const found = new Set<string>();
    await runPlan(swarmPlan(seed), {
      watch: (_event, { nodes }) => {
        const running = nodes.filter(({ agent }) => agent !== null);
        // The nodes take turns, so that isolated ones are asked too.
        const node = running[seen.views % running.length];
        for (const text of node === undefined ? [] : contradictionsOf(statusOf(node))) found.add(text);
      },
    });
    t.same([...found], [], `seed ${seed}`);
  }
  for (const [situation, count] of Object.entries(seen)) t.ok(count > 0, `${count} ${situation}`);
});
