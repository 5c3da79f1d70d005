/**
 * A node's part in each phase of a rolling reboot (§10). A task is polled at every tick until its step is over, and returns
 * what it still waits for. The manager decides what follows from that.
 */

import { sentenceOn } from '../../core/explain/blocked.js';
import { playTurn, restartsText } from '../../core/explain/rolling-reboot.js';
import { lastIndex } from '../../core/log/log.js';
import { hasCaughtUp } from '../../core/log/replica.js';
import type { ManagerInput } from '../../core/manager/input.js';
import { leftoverHook, missingNode, unsettledResources } from '../../core/manager/rolling-reboot/waits.js';
import { Round } from '../../core/manager/round.js';
import type { LocalNode } from '../../core/node/local-node.js';
import { hasCurrentView } from '../../core/node/members.js';
import { type Problem, problem, withoutRemedy } from '../../core/problem.js';
import type { OkToStop, RebootAnswer } from '../../core/protocol/rolling-reboot.js';
import { activeReboot, type RollingReboot, type TurnPhase } from '../../core/state/rolling-reboot.js';
import { counted, durationText } from '../../core/text.js';
import type { Clock } from '../../ports/clock.js';
import type { HookRun, RebootHost } from '../../ports/rolling-reboot.js';
import type { StatusReport } from '../../status/report.js';
import { awaitsResync, maySwitchOff, whyNeeded } from '../../status/verdicts/power-off.js';

type Wait = RebootAnswer['wait'];
export type Task = () => Wait;

export interface TurnContext {
  readonly node: LocalNode;
  readonly name: string;
  readonly run: RollingReboot;
  readonly host: RebootHost;
  readonly clock: Clock;
  /** Aborted when the step is over, or the run pauses. */
  readonly signal: AbortSignal;
  readonly input: () => ManagerInput;
  readonly status: () => StatusReport;
  readonly okToStop: () => OkToStop | undefined;
  /** True while some resources have not been checked on this host yet. */
  readonly hasUnchecked: () => boolean;
  readonly log: (text: string) => void;
}

export const tasks: Readonly<Record<TurnPhase, (context: TurnContext) => Task>> = {
  waiting: rehearsal,
  evacuating: (context) => both(verdict(context), checked(context)),
  preparing: (context) => hook(context, 'before-reboot'),
  rebooting: reboot,
  checking: (context) => both(hook(context, 'after-reboot'), checked(context)),
};

const waiting = (text: string): Wait => ({ kind: 'waiting', problem: problem(text) });
const refused = (found: Problem): Wait => ({ kind: 'refused', problem: found });

function both(first: Task, second: Task): Task {
  return () => first() ?? second();
}

// ---- before the evacuation ----

/** An obstacle may end, or appear while the run waits for something else. */
const rehearsalGapMs = 15_000;
/** A step of a forecast visits every resource at worst. This many visits take a few milliseconds. */
const visitsPerTick = 5_000;

/** Finds what would keep the turn from ending, before any resource has moved for it. */
function rehearsal(context: TurnContext): Task {
  const { clock, name } = context;
  const checking = waiting(`${name} is checking whether its resources can leave`);
  let last = checking;
  let steps: Generator<undefined, Wait> | null = null;
  let dueMs = 0;
  /** The bases of the newest rehearsal, and of the one that has given `last`. */
  let [basis, answered] = ['', ''];
  return () => {
    if (steps === null && clock.bootMs() >= dueMs) {
      dueMs = Number.POSITIVE_INFINITY;
      void context.host.testMigrationLinks().then(() => {
        [basis, steps] = [rehearsalBasis(context), obstacleSteps(context)];
      });
    }
    const resources = context.node.cluster?.lrm.resources.size ?? 0;
    for (let visits = 0; steps !== null && visits < visitsPerTick; visits += 1 + resources) {
      const step = steps.next();
      if (!step.done) continue;
      [last, steps, dueMs, answered] = [step.value, null, clock.bootMs() + rehearsalGapMs, basis];
    }
    // A rehearsal that is in progress keeps `dueMs` at infinity.
    if (last === null && answered !== rehearsalBasis(context))
      [last, dueMs] = [checking, dueMs === Number.POSITIVE_INFINITY ? dueMs : 0];
    return last;
  };
}

/** A yes is void once this changes: a VM that has arrived since may be one that cannot migrate. */
function rehearsalBasis({ node }: TurnContext): string {
  const { configurationIndex, services } = node.log.committed;
  const selfId = node.cluster?.selfId;
  const own = Object.values(services).filter(({ nodeId, targetId }) => (targetId ?? nodeId) === selfId);
  return `${configurationIndex} ${own.map(({ sid, state }) => `${sid} ${state}`)}`;
}

function* obstacleSteps(context: TurnContext): Generator<undefined, Wait> {
  const { name, node } = context;
  const status = context.status();
  const need = whyNeeded(status, name);
  if (need !== null) return awaitsResync(status, name) ? waiting(need) : refused(problem(need));
  const input = context.input();
  const selfId = node.cluster?.selfId ?? 0;
  // The results of the test reach the copy of this node's report only with its next heartbeat.
  const own = node.cluster?.heartbeats.report;
  const loads = own ? new Map(input.loads).set(selfId, own) : input.loads;
  const { obstacle, unaccepted } = yield* playTurn({ ...input, loads }, context.run);
  if (obstacle !== null) return obstacle.remedy === undefined ? waiting(obstacle.text) : refused(obstacle);
  const restarts = restartsText(unaccepted);
  if (restarts === null) return unmanagedGuests(context, status);
  return refused(problem(restarts, 'fix that, or cancel the run and start another with --allow-restart'));
}

function unmanagedGuests({ name, run, node }: TurnContext, { nodes }: StatusReport): Wait {
  // Such an agent does not see the guests.
  if (node.options.isObserving)
    return {
      kind: 'failed',
      problem: problem(`Holdfast only observes on ${name}`, "run 'holdfast proxmox take-over'"),
    };
  const guests = nodes.find((each) => each.name === name)?.otherGuests ?? 0;
  if (guests === 0 || run.stopsUnmanaged) return null;
  return refused(
    problem(`the reboot of ${name} would stop ${counted(guests, 'unmanaged guest')}`, 'stop or move them'),
  );
}

// ---- the verdict on a power-off ----

/** A status takes about 25 µs for each resource, so this keeps it to a few per cent of a core. */
const statusGapPerResourceMs = 1;
/** An agent that has missed its ticks for this long may have unread messages, such as a cancellation. */
const stallMs = 2_000;

/** Waits for a yes, and then until every other node has been heard, because the log shows a loss only after seconds. */
function verdict(context: TurnContext, doubt: Task = () => null): Task {
  const { clock, name } = context;
  let [last, dueMs] = [waiting(`${name} is being evacuated`), 0];
  let yesSinceMs: number | null = null;
  let polledMs = clock.bootMs();
  return () => {
    const nowMs = clock.bootMs();
    if (nowMs - polledMs > stallMs) yesSinceMs = null;
    polledMs = nowMs;
    // A yes holds only for the moment at which it is given.
    if (nowMs < dueMs && last !== null) return last;
    const status = context.status();
    dueMs = nowMs + status.services.length * statusGapPerResourceMs;
    yesSinceMs = maySwitchOff(status, name).maySwitchOff === true ? (yesSinceMs ?? nowMs) : null;
    const { maySwitchOff: may, answer } = maySwitchOff(status, name, status.wallMs - (nowMs - (yesSinceMs ?? nowMs)));
    const no = may === null ? waiting(answer) : refused(refusalOf(status, name, answer));
    last = may ? (unmanagedGuests(context, status) ?? doubt()) : no;
    return last;
  };
}

/** The verdict's own sentence tells an operator not to power the node off, which is no cause of a pause. */
function refusalOf(status: StatusReport, name: string, answer: string): Problem {
  const stuck = status.nodes.find((node) => node.name === name)?.staying.find(({ remedy }) => remedy !== undefined);
  return stuck === undefined ? problem(whyNeeded(status, name) ?? answer) : sentenceOn(stuck, name);
}

/** The only place that reboots a node. Its caller has made sure that the committed record names this boot. */
function reboot(context: TurnContext): Task {
  const { name, host } = context;
  const mayGoDown = verdict(context, () => lastDoubt(context));
  let outcome: Wait = null;
  return () => {
    const wait = outcome ?? mayGoDown();
    if (wait !== null) return wait;
    outcome = waiting(`${name} has not gone down for its reboot yet`);
    context.log('this node is rebooting, because it is its turn in the rolling reboot');
    void host.reboot().then((failure) => {
      if (failure !== null) outcome = { kind: 'failed', problem: failure };
    });
    return outcome;
  };
}

function lastDoubt({ node, name, input, okToStop }: TurnContext): Wait {
  const { cluster, log } = node;
  const run = activeReboot(log.committed);
  // An entry that is not known to be committed here may be a cancellation that the operator has seen succeed.
  const isCurrent = cluster && hasCurrentView(cluster) && hasCaughtUp(cluster.replica);
  if (run === undefined || !isCurrent || lastIndex(log.record) > log.record.commitIndex)
    return waiting(`${name} is catching up with the log`);
  // The status may still have the answer from before this step.
  if ((okToStop()?.answer ?? 'yes') !== 'yes') return waiting(`${name} is asking its ok-to-stop hooks`);
  const round = new Round(input());
  const wait =
    missingNode(round.input, run) ?? leftoverHook(round, run, cluster.selfId) ?? unsettledResources(round, run);
  return wait && waiting(wait.problem.text);
}

// ---- hooks and checks ----

function hook(context: TurnContext, name: HookRun['hook'], attempt = `${context.run.step}`): Task {
  const { node, name: nodeName, run, host, signal } = context;
  let wait = waiting(`${nodeName} is running its ${name} hooks`);
  const onProgram = (program: string): void => {
    wait = waiting(`${nodeName} is running its ${name} hook ${program}`);
    context.log(`running the ${name} hook ${program}`);
  };
  const key = `${node.options.bootId}/${run.index}`;
  void host.runHook({ hook: name, node: nodeName, key, attempt, signal, onProgram }).then((failure) => {
    wait = failure && { kind: 'failed', problem: failure };
  });
  return () => wait;
}

export function leftoverHooks({ host, name }: TurnContext): Task {
  let wait = waiting(`${name} is waiting for a hook to end`);
  void host.hooksEnded().then(() => {
    wait = null;
  });
  return () => wait;
}

const cleanupGapMs = 60_000;
/** After this, a hook that is still running is reported, because it blocks the next run. */
const longestCleanupMs = 600_000;

/** Runs the after-run hooks until they succeed. No operator resumes a run that has ended. */
export function cleanup(context: TurnContext): Task {
  const { clock } = context;
  const begin = () => ({ atMs: clock.bootMs(), task: hook(context, 'after-run', `${Math.round(clock.bootMs())}`) });
  const failure = (cause: string, remedy: string): Wait => ({ kind: 'failed', problem: problem(cause, remedy) });
  let attempt = begin();
  let failed: { readonly wait: Wait; readonly retryMs: number } | null = null;
  return () => {
    const wait = attempt.task();
    if (wait === null) return null;
    const { problem: found } = wait;
    if (wait.kind !== 'failed') {
      if (clock.bootMs() - attempt.atMs < longestCleanupMs) return failed?.wait ?? wait;
      return failure(`after ${durationText(longestCleanupMs)}, ${found.text}`, 'wait for it, or end its process there');
    }
    if (failed === null || failed.retryMs <= attempt.atMs) {
      const wait = failure(withoutRemedy(found), `${found.remedy ?? 'fix that'}; it is retried every minute`);
      failed = { wait, retryMs: clock.bootMs() + cleanupGapMs };
    }
    if (clock.bootMs() >= failed.retryMs) attempt = begin();
    return failed.wait;
  };
}

/** A host checks one resource a second. With hundreds, the first ones have to stand for the rest. */
const longestChecksMs = 120_000;

/** The manager compares the findings of the checks before and after the reboot. */
function checked({ clock, name, hasUnchecked }: TurnContext): Task {
  const endMs = clock.bootMs() + longestChecksMs;
  return () => (hasUnchecked() && clock.bootMs() < endMs ? waiting(`${name} is checking the resources`) : null);
}
