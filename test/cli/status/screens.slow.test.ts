/** What the screens say during the runs of the fuzzer's corpus. */

import t from 'tap';
import { corpusDirectory, planFilesIn, readPlan } from '../../../scripts/labs/fuzz/corpus.js';
import { plain } from '../../../src/cli/kit/output.js';
import { renderExplanation } from '../../../src/cli/status/explain.js';
import { renderTasks } from '../../../src/cli/status/tasks.js';
import { renderOnTerminal } from '../../../src/cli/status/terminal.js';
import { runPlan } from '../../../src/sim/fuzz/run.js';
import type { SimNode } from '../../../src/sim/world/node.js';
import { activityClause, activityText } from '../../../src/status/activity.js';
import type { StatusReport } from '../../../src/status/report.js';
import { runningOf } from '../../../src/status/running.js';
import { type Activity, activities } from '../../../src/status/states.js';
import { Wait } from '../../../src/status/verdicts/wait.js';
import { controlOf } from '../../fixtures/sim/simulated-status.js';

const seen = { steps: 0, screens: 0, merged: 0, errors: 0, activities: new Set<Activity>() };
const runs: readonly Activity[] = ['running', 'paused', 'warming-up', 'migrating'];
const nested = /\([^()]*\(/;

function* faultsOf(node: SimNode): Generator<string> {
  const control = controlOf(node);
  const status = control.reports.status();
  const { problems, warnings, services } = status;
  const screen = renderOnTerminal(status, plain, { rows: 9_999, columns: 9_999 }, true);
  const tasks = control.tasks(status);
  const taskLines = renderTasks(tasks, plain);
  const service = services[seen.screens++ % services.length];
  const explained = service ? renderExplanation(control.work.explain(service.sid), service, plain) : [];
  for (const { title } of [...problems, ...warnings])
    if (title.length > 80 || /[{}]/.test(title)) yield `title: ${title}`;
  for (const line of [...screen, ...taskLines, ...explained, ...warnings.map(({ text }) => text)])
    if (nested.test(line) || /\[object |\bundefined\b|\bNaN\b/.test(line)) yield `sentence: ${line}`;
  for (const error of problems.flatMap(({ errors }) => errors)) {
    seen.errors++;
    if (screen.filter((line) => line.endsWith(error) || line.includes(`(${error})`)).length > 1)
      yield `twice: ${error}`;
  }
  const failures = taskLines.filter((line) => / failed {2}/.test(line)).map((line) => line.split(/ {2,}/).at(-1));
  for (const [at, error] of failures.entries())
    if (failures.indexOf(error) < at && error !== 'the same error as below') yield `twice in the tasks: ${error}`;
  const codes = problems.flatMap((problem) => problem.codes);
  for (const { code } of warnings) if (!codes.includes(code)) yield `${code} is in no problem`;
  if (problems.some((problem) => problem.codes.length > 1)) seen.merged++;
  if (service && explained[0] !== `${service.sid} ${activityClause(service)}.`) yield `explain says ${explained[0]}`;
  yield* disagreementsIn(status, screen);
}

function* disagreementsIn(status: StatusReport, screen: readonly string[]): Generator<string> {
  const { missing } = runningOf(status);
  const goals = new Map(status.services.map(({ sid }) => [sid, { kind: 'removed' }] as const));
  const outcomes = new Wait({ goals, index: 0 }).judge([], status);
  for (const [at, service] of status.services.entries()) {
    const { sid, activity, requested, isRemoving } = service;
    seen.activities.add(activity);
    const cells = screen.map((line) => line.split(/ {2,}/)).findLast(([first]) => first === sid);
    if (cells?.[1] !== activityText(service)) yield `${sid} is ${activity}, but its row says ${cells?.[1]}`;
    const waited = outcomes[at]?.text.replace('is still running', 'is running');
    if (!waited?.startsWith(`${sid} ${activityClause(service)}`))
      yield `${sid} is ${activity}, but --wait says ${waited}`;
    const isCounted =
      status.cluster.quorate && requested === 'started' && !isRemoving && !status.disarm && !status.shutdown;
    if (isCounted && missing.includes(service) === runs.includes(activity))
      yield `${sid} is ${activity}, and miscounted`;
  }
}

t.test('titles are short, sentences flat, errors shown once, and all displays agree', async (t) => {
  for (const file of planFilesIn(corpusDirectory)) {
    const found = new Set<string>();
    await runPlan(readPlan(file), {
      watch: (_event, { nodes }) => {
        // A screen takes much longer than a step of the run.
        if (++seen.steps % 4 !== 0) return;
        const running = nodes.filter(({ agent }) => agent?.node.cluster && agent.node.bugs.broken.size === 0);
        // The nodes take turns, so that isolated ones are asked too.
        const node = running[seen.screens % running.length];
        for (const fault of node === undefined ? [] : faultsOf(node)) found.add(fault.replace(/\d+/g, 'N'));
      },
    });
    t.same([...found], [], file);
  }
  t.ok(seen.merged > 0 && seen.errors > 0, `${seen.screens} screens, ${seen.merged} with merged problems`);
  t.same(
    Object.keys(activities).filter((each) => !seen.activities.has(each as Activity)),
    [],
    'every activity was seen',
  );
});
