/** `holdfast cluster shutdown` and `holdfast cluster start`: request it, show the progress, and report how it has ended. */

import { HoldfastError } from '../../core/errors.js';
import type { ShutdownSettings } from '../../core/state/cluster-shutdown.js';
import { counted, list, plural } from '../../core/text.js';
import type { ShutdownStatus } from '../../status/cluster-shutdown.js';
import { AgentClient, type Change } from '../kit/agent-client.js';
import { printAnswer, printLines } from '../kit/answers.js';
import { type ChangeOptions, change } from '../kit/changes.js';
import { type ExitCode, exitCodes, paintFor, printJson, warn, withProgress } from '../kit/output.js';
import { polled } from '../kit/polling.js';
import { renderPreview } from '../kit/preview.js';
import { canAsk, requireYes } from '../kit/question.js';
import { commit, type WaitOptions } from '../kit/waiting.js';

export interface ClusterOptions extends WaitOptions {
  /** False: the command returns as soon as the request is committed. */
  readonly waits: boolean;
}

/** The nodes power off two seconds after the end, and take the agent with them. */
const lookMs = 250;

export async function shutDownCluster(
  settings: ShutdownSettings,
  isConfirmedAlready: boolean,
  options: ClusterOptions,
): Promise<ExitCode> {
  const done = (): string => "the cluster is shutting down: 'holdfast status' shows the progress";
  const wanted: Change = { path: '/v1/cluster/shutdown', body: settings, done };
  if (options.dryRun) return preview(wanted, settings, options);
  if (!isConfirmedAlready) await confirm(wanted, settings, options);
  if (!options.waits) return change(wanted, options);
  await request(wanted, 'the cluster is shutting down', options, isConfirmedAlready);
  const last = await follow(options, ({ phase, isCutOff }) => phase !== 'stopping' || isCutOff);
  const problem = whyNotShutDown(last);
  const next = settings.powersOff ? 'the nodes are powering off' : 'you can power off the nodes now, in any order';
  return report(last, problem, `the cluster is shut down: ${next}`, options);
}

export async function startCluster(nodeWaitS: number | undefined, options: ClusterOptions): Promise<ExitCode> {
  const done = (): string => "the cluster is starting: 'holdfast status' shows the progress";
  const unchanged = (): string => 'the cluster is not shut down, or is starting already: nothing was changed';
  const wanted: Change = {
    path: '/v1/cluster/start',
    body: nodeWaitS === undefined ? {} : { nodeWaitS },
    done,
    unchanged,
  };
  try {
    if (options.dryRun || !options.waits) return await change(wanted, options);
    const isUnchanged = await request(wanted, 'the cluster is starting', options, true);
    const status = isUnchanged ? await new AgentClient(options.socket).get('/v1/cluster/shutdown') : null;
    if (status !== null && status.phase !== 'starting')
      return await report({ ...status, isInterrupted: false }, null, unchanged(), options);
  } catch (error) {
    // It may have started by itself, or on the request of another node's boot script.
    if (!(error instanceof HoldfastError) || error.code !== 'HF_EXISTS') throw error;
    const status = await new AgentClient(options.socket).get('/v1/cluster/shutdown');
    return report({ ...status, isInterrupted: false }, null, error.message, options);
  }
  const last = await follow(options, ({ phase }) => phase !== 'starting');
  return report(last, whyNotStarted(last), 'the cluster has started: all resources are running as requested', options);
}

async function preview(wanted: Change, settings: ShutdownSettings, options: ChangeOptions): Promise<ExitCode> {
  const answer = await previewOf(wanted, options);
  const lines = renderPreview(answer, paintFor());
  await printAnswer(answer, options.json, () => [...lines.slice(0, -1), afterwards(settings), ...lines.slice(-1)]);
  return exitCodes.done;
}

/** The resources are meant to have no node afterwards. */
async function previewOf({ path, body }: Change, { socket, timeoutMs }: ChangeOptions) {
  const answer = await withProgress('the preview', new AgentClient(socket).preview(path, body, timeoutMs));
  return { ...answer, unplaced: [], staying: [] };
}

function afterwards({ powersOff, autoStart }: ShutdownSettings): string {
  const start = autoStart ? 'when they have rebooted' : "with 'holdfast cluster start'";
  return `then the nodes ${powersOff ? 'power off' : 'stay on'}, and the resources start again ${start}`;
}

async function confirm(wanted: Change, settings: ShutdownSettings, options: ChangeOptions): Promise<void> {
  if (!canAsk())
    throw new HoldfastError('HF_ARGUMENT', 'nothing was changed, because this stops all resources: add --yes');
  const { moves, warnings } = await previewOf(wanted, options);
  for (const warning of warnings) warn(warning);
  const stops = counted(moves.filter(({ how }) => how === 'stop').length, 'resource');
  await requireYes(`This stops ${stops}; ${afterwards(settings)}. Shut down the cluster?`);
}

/** Resolves with true if the cluster was already as requested. */
async function request(wanted: Change, what: string, options: ChangeOptions, showsWarnings: boolean): Promise<boolean> {
  const { warnings, unchanged } = await commit(wanted, options);
  if (showsWarnings) for (const warning of warnings) warn(warning);
  if (!options.json && !unchanged) await printLines([`${what}: Ctrl-C ends only the wait`]);
  return unchanged === true;
}

type Last = ShutdownStatus & { readonly isInterrupted: boolean };

/** Prints what has stopped or started, until the end, the time limit or Ctrl-C. */
async function follow(options: ClusterOptions, isOver: (status: ShutdownStatus) => boolean): Promise<Last> {
  const client = new AgentClient(options.socket);
  let before: ShutdownStatus | null = null;
  const { last, isInterrupted } = await polled(
    { lookMs, ...options },
    () => client.get('/v1/cluster/shutdown'),
    async (now) => {
      if (!options.json) await printLines(newsOf(before, now));
      before = now;
      return isOver(now);
    },
  );
  return { ...last, isInterrupted };
}

function newsOf(before: ShutdownStatus | null, now: ShutdownStatus): string[] {
  const [running, missing] = [new Set(now.running.map(({ sid }) => sid)), new Set(now.missing)];
  const isClean = (sid: string): boolean => !running.has(sid) && !now.forcedOff.includes(sid);
  const stopped = before?.phase === 'stopping' ? before.running.map(({ sid }) => sid).filter(isClean) : [];
  const forced = now.phase === 'starting' ? [] : now.forcedOff.filter((sid) => !before?.forcedOff.includes(sid));
  const wereForced = `${list(forced)} did not stop in time, and ${plural(forced.length, 'was', 'were')} forced off`;
  const started = before?.phase === 'starting' ? before.missing.filter((sid) => !missing.has(sid)) : [];
  const isWaitNew = now.awaitedNodes.length > 0 && now.awaitedNodes.join() !== before?.awaitedNodes.join();
  return [
    ...(stopped.length === 0 ? [] : [`${list(stopped)} ${plural(stopped.length, 'has', 'have')} stopped`]),
    ...(forced.length === 0 ? [] : [wereForced]),
    ...(started.length === 0 ? [] : [`${list(started)} ${plural(started.length, 'is', 'are')} running`]),
    ...(isWaitNew ? [now.summary] : []),
  ];
}

function whyNotShutDown({ phase, running, armedNodes, isCutOff, summary }: Last): string | null {
  if (phase === 'starting' || phase === 'running') return "the shutdown was cancelled by 'holdfast cluster start'";
  if (phase === 'stopping' && isCutOff)
    return 'this node has lost the others, so each node stops its own resources: power them off';
  if (phase === 'stopping') return `the wait has ended, but ${summary}`;
  if (running.length === 0 && armedNodes.length === 0) return null;
  const left = running.map(
    ({ sid, node, problem }) => `${sid} may still be running on ${node} (${problem ?? 'slow stop'})`,
  );
  const armed = `a watchdog is still armed on ${list(armedNodes)}, which must power off before the others`;
  return `the cluster is shut down, but ${[...left, ...(armedNodes.length === 0 ? [] : [armed])].join('; ')}`;
}

function whyNotStarted({ phase, missing, summary }: Last): string | null {
  if (phase === 'starting') return `the wait has ended, but ${summary}`;
  if (phase !== 'running') return "the start was cancelled by 'holdfast cluster shutdown'";
  const what = `${list(missing)} ${plural(missing.length, 'is', 'are')} not running`;
  return missing.length === 0 ? null : `the cluster has started, but ${what}: 'holdfast status' says why`;
}

async function report(last: Last, problem: string | null, success: string, options: ChangeOptions): Promise<ExitCode> {
  const { isInterrupted, ...status } = last;
  const answer = problem ?? success;
  if (options.json) await printJson({ ...status, isComplete: problem === null, answer });
  else await printLines([answer]);
  if (problem === null) return exitCodes.done;
  return isInterrupted ? exitCodes.interrupted : exitCodes.failed;
}
