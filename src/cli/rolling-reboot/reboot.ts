/** `holdfast cluster reboot`: shows the plan, starts or steers the run, and follows it. The cluster carries it out by itself. */

import type { ChangeAnswer } from '../../api/answers.js';
import { HoldfastError } from '../../core/errors.js';
import type { Preview } from '../../core/explain/preview.js';
import { isInProgress, type RollingRebootStatus } from '../../status/rolling-reboot/report.js';
import { AgentClient } from '../kit/agent-client.js';
import { ask, printAnswer, printLines } from '../kit/answers.js';
import { type ChangeOptions, change, made } from '../kit/changes.js';
import { type ExitCode, exitCodes, paintFor, printable, printJson, warn, withProgress } from '../kit/output.js';
import { polled } from '../kit/polling.js';
import { renderPreview } from '../kit/preview.js';
import { canAsk, requireYes } from '../kit/question.js';
import { openLines, progressLine, renderPlan, renderRun } from './render.js';

export type Verb = 'status' | 'pause' | 'resume' | 'cancel';

const path = '/v1/cluster/reboot';
const following = "'holdfast cluster reboot --status --wait' follows it, on any node";

export async function start(body: object, isConfirmed: boolean, options: ChangeOptions): Promise<ExitCode> {
  const { json, dryRun } = options;
  if (!dryRun && !isConfirmed && !canAsk()) {
    const cause = 'nothing was changed, because there is no terminal to confirm on';
    throw new HoldfastError('HF_ARGUMENT', `${cause}: see the plan with --dry-run, and start it with --yes`);
  }
  const preview = await previewOf(path, body, options);
  if (dryRun) return showPreview(preview, json);
  const isUnderWay = preview.unchanged && preview.rollingReboot === undefined;
  if (isUnderWay && options.waitMs !== undefined) return follow({ ...options, waitMs: options.waitMs });
  if (isUnderWay && !json) await printLines([`this rolling reboot is already in progress: ${following}`]);
  if (!json) await printLines(planLines(preview));
  if (!isConfirmed && !preview.unchanged) await requireYes('Start the rolling reboot?');
  const done = (): string => `the rolling reboot has started: ${following}`;
  const answer = await made({ path: `${path}?preview=${preview.digest}`, body, done }, options);
  const waitMs = answer.unchanged ? undefined : options.waitMs;
  if (json && waitMs === undefined) await printJson({ ...answer, plan: preview.rollingReboot });
  if (!json && !answer.unchanged)
    await printLines(['', waitMs ? 'the rolling reboot has started: Ctrl-C ends only the wait' : done()]);
  return waitMs === undefined ? exitCodes.done : follow({ ...options, waitMs }, answer.index);
}

function previewOf(route: string, body: object, { socket, timeoutMs }: ChangeOptions): Promise<Preview> {
  return withProgress('the plan', new AgentClient(socket).preview(route, body, timeoutMs));
}

async function showPreview(preview: Preview, json: boolean): Promise<ExitCode> {
  const dry = paintFor()('faint', 'nothing was changed (dry run)');
  const hasPlan = preview.rollingReboot !== undefined;
  await printAnswer(preview, json, () => (hasPlan ? [...planLines(preview), dry] : renderPreview(preview, paintFor())));
  return exitCodes.done;
}

function planLines(preview: Preview): string[] {
  return preview.rollingReboot === undefined ? [] : renderPlan(preview, preview.rollingReboot, paintFor());
}

const outcomes: Readonly<Record<Exclude<Verb, 'status'>, readonly [done: string, unchanged: string]>> = {
  pause: [
    "the rolling reboot is paused: 'holdfast cluster reboot --resume' continues it",
    'the rolling reboot is already paused',
  ],
  resume: ['the rolling reboot continues', 'the rolling reboot is not paused'],
  cancel: ['the rolling reboot is cancelled', 'no rolling reboot is in progress'],
};

export async function steer(verb: Verb, skip: boolean, options: ChangeOptions): Promise<ExitCode> {
  const { waitMs, json, dryRun } = options;
  if (verb === 'status') return waitMs === undefined ? showRun(options) : follow({ ...options, waitMs });
  const [done, unchanged] = outcomes[verb];
  const wanted = {
    path: `${path}/${verb}`,
    body: verb === 'resume' ? { skip } : {},
    done: () => done,
    unchanged: () => `${unchanged}: nothing was changed`,
    ifUnknown: "'holdfast cluster reboot --status' shows the run",
    ...(verb !== 'resume' && { make: (client: AgentClient, timeoutMs: number) => insist(client, verb, timeoutMs) }),
  };
  if (dryRun) return showPreview(await previewOf(wanted.path, wanted.body, options), json);
  // A pause takes effect with its commit.
  if (waitMs === undefined || verb === 'pause') return change(wanted, options);
  const { warnings } = await made(wanted, options);
  // The end of the wait names the nodes that stay in maintenance.
  if (!json && verb === 'resume') for (const warning of warnings) warn(warning);
  return follow({ ...options, waitMs }, undefined, verb === 'cancel' ? 'cancelled' : 'done');
}

/** The loss of a node is a reason to stop a run, and that of the leader loses the request. To repeat it is harmless. */
function insist(client: AgentClient, verb: 'pause' | 'cancel', timeoutMs: number): Promise<ChangeAnswer> {
  const send = (): Promise<ChangeAnswer> => client.change(`${path}/${verb}`, {}, timeoutMs);
  return send().catch((error: unknown) => {
    if (error instanceof HoldfastError && error.code === 'HF_OUTCOME_UNKNOWN') return send();
    throw error;
  });
}

const neverRun = 'this cluster has had no rolling reboot';

async function showRun({ socket, json }: ChangeOptions): Promise<ExitCode> {
  const answer = await ask(socket, path);
  const { rollingReboot: run } = answer;
  await printAnswer(answer, json, () => (run === null ? [neverRun] : renderRun(run, paintFor())));
  return exitCodes.done;
}

/** What the run waits for is printed only once it has lasted this long. Most waits are over within seconds. */
const lastingMs = 3_000;

/**
 * Prints the progress until the run has ended or paused.
 * @param id that of the run; undefined for whichever is in progress
 */
async function follow(
  options: ChangeOptions & { readonly waitMs: number },
  id?: number,
  goal: RollingRebootStatus['phase'] = 'done',
): Promise<ExitCode> {
  const client = new AgentClient(options.socket);
  const { local } = await client.get('/v1/status');
  const progress = new Progress(local.name);
  const read = async () => (await client.get(path)).rollingReboot ?? false;
  const { last: run, isInterrupted } = await polled(options, read, async (now) => {
    if (now === false || now.id !== (id ?? now.id) || isOver(now)) return true;
    if (!options.json) await printLines(progress.news(now));
    return false;
  });
  if (run === false) throw new HoldfastError('HF_NOT_FOUND', `${neverRun}: there is nothing to wait for`);
  if (run.id !== (id ?? run.id))
    throw new HoldfastError('HF_OUTCOME_UNKNOWN', `the run has ended, and another has begun since: ${following}`);
  const hasEnded = isOver(run);
  const isComplete = hasEnded && run.phase === goal && run.cleanups.every(({ problem }) => problem === null);
  const lines = hasEnded
    ? [progressLine(run), ...openLines(run, paintFor())]
    : [`the wait has ended, but not the run: ${following}`];
  await printAnswer({ rollingReboot: run, isComplete }, options.json, () => lines);
  if (hasEnded) return isComplete ? exitCodes.done : exitCodes.failed;
  return isInterrupted ? exitCodes.interrupted : exitCodes.outcomeUnknown;
}

function isOver({ phase, pause, cleanups }: RollingRebootStatus): boolean {
  if (isInProgress({ phase })) return pause !== null;
  return cleanups.every(({ isOnline, problem }) => !isOnline || problem !== null);
}

class Progress {
  readonly #localName: string | null;
  #summary = '';
  #wait = { text: '', sinceMs: 0 };
  /** The waits of this phase that need no line any more. One may return, as when a hook restarts the agent. */
  #told = new Set(['']);

  constructor(localName: string | null) {
    this.#localName = localName;
  }

  news({ summary, waitsFor, phase, node }: RollingRebootStatus): string[] {
    const isEnding = !isInProgress({ phase });
    const text = isEnding ? 'the nodes are running their after-run hooks' : (waitsFor ?? '');
    if (text !== this.#wait.text) this.#wait = { text, sinceMs: performance.now() };
    if (summary !== this.#summary && !isEnding) {
      this.#summary = summary;
      this.#told = new Set(['']);
      const isLocal = phase === 'preparing' && node === this.#localName;
      return [
        printable(summary),
        ...(isLocal ? [`  the reboot of this node ends this command, but not the run: ${following}`] : []),
      ];
    }
    if (this.#told.has(text) || performance.now() - this.#wait.sinceMs < lastingMs) return [];
    this.#told.add(text);
    return [printable(`  ${text}`)];
  }
}
