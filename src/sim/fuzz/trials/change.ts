/** Compares the dry run of a change with its real effect, and the result of `--wait` with what truly runs. */

import { type ChangePath, type Mutation, parseMutation } from '../../../control/changes/table.js';
import type { LocalControl } from '../../../control/local-control.js';
import type { Preview } from '../../../core/explain/preview.js';
import { type Goal, goalsOf, isOver, type Outcome, resultOfAll, Wait } from '../../../status/verdicts/wait.js';
import type { SimNode } from '../../world/node.js';
import { addition, bystanders, type Trial } from './draw.js';
import { type Request, requests } from './requests.js';
import { describePlace, type Places, pick, type Stage } from './stage.js';

const bystanderMs = 86_400_000;
/** A drain retries a refused migration for 21 minutes, and some more for each further node. */
const limitMs = { usual: 400_000, delayed: 2_400_000 } as const;
/** holdfast-workloads(7): a start waits this long for a resource in `after` that finds no node. */
const orderWaitMs = 300_000;
/** A monitor sees the first good probe, and a heartbeat reports it. */
const lagMs = 15_000;

export async function tryChange(stage: Stage, trial: Trial & { readonly kind: ChangePath }): Promise<void> {
  const { world, upNodes } = stage;
  const [by, target] = [pick(upNodes, trial.by), pick(upNodes, trial.node)];
  const sids = Object.keys(world.state.services)
    .filter((each) => !bystanders.includes(each))
    .sort();
  const [sid, otherSid] = [pick(sids, trial.resource), pick(sids, trial.resource + 1)];
  const control = by && stage.controlOf(by);
  if (!by || !control || target === undefined || sid === undefined || otherSid === undefined) return;
  const request = requests[trial.kind]({ sid, otherSid, node: target.name, variant: trial.variant ?? 0 });
  if (!(await prepare(stage, by, request))) return;
  // In a cluster that is disarmed or shut down, the bystanders would wait for the change.
  if (trial.hasBystander && world.state.disarm === null && world.state.shutdown === undefined)
    await beginBystanders(stage, by);
  if (trial.breaksProbe && trial.kind === '/v1/resources/{sid}/restart') world.resources.breakProbe(sid, world.nowMs);
  const mutation = mutationOf(trial.kind, request);
  const preview = await stage.answerTo(control.changes.preview(mutation));
  const change = await stage.answerTo(control.changes.plan(mutation));
  const what = `${trial.kind} of ${sid} (${target.name})`;
  if (preview?.refused === null && change === null && stage.isOpen)
    stage.run.verdict.alarm('dry-run-differs', `the dry run of ${what} was accepted, and the change refused`);
  if (change === null || change.unchanged || preview === null) return;
  // What `--wait` does while the cluster cannot act is not a question of these trials.
  const goal = stage.isHealthy ? request.goal : undefined;
  const isDelayed = preview.moves.some((move) => move.isDelayed && !move.isPending && !bystanders.includes(move.sid));
  // The forecast takes the bystander's probe to have succeeded by then, and cannot know better.
  if (isDelayed && trial.hasBystander) return;
  const before = stage.watch();
  // The removal of an ignored resource leaves it running.
  const isLeftRunning = goal?.kind === 'removed' && world.state.services[sid]?.requested === 'ignored';
  const index = preview.refused === null ? await stage.commit(by, change.command) : null;
  if (index === null) return;
  if (preview.unchecked !== undefined) return compareInterruptions(stage, what, preview, isDelayed);
  const goals = goalsOf(preview.moves);
  if (goal !== undefined) for (const each of [change.subject, ...change.comigrated]) goals.set(each, goal);
  const waiter = goal && new Waiter(stage, control, new Wait({ goals, index }));
  const expected = expectedPlaces(before, preview);
  const isDoomed = [...goals.keys()].some((each) => world.resources.neverGetsReady(each));
  const isDue = (): boolean => difference(expected, stage.places()) === null && (!isDoomed || waiter?.end !== null);
  const isOrdered = world.state.services[sid]?.after.some((each) => world.where(each).length === 0) === true;
  const usualMs = limitMs.usual + (isDoomed && isOrdered ? orderWaitMs : 0);
  await stage.settle(isDelayed && !isDoomed ? limitMs.delayed : usualMs, isDue, () => waiter?.poll());
  if (!stage.isOpen) return;
  // No preview knows that a probe will fail.
  if (!isDoomed) comparePreview(stage, what, preview, before, expected);
  if (!isLeftRunning) waiter?.compare(what, [...new Set([change.subject, ...stage.interrupted])], goal);
}

/** The preview says itself that the nodes may differ. Still, nothing may be interrupted that it has not named. */
export async function compareInterruptions(
  stage: Stage,
  what: string,
  preview: Preview,
  isDelayed: boolean,
): Promise<void> {
  const endMs = stage.world.nowMs + (isDelayed ? limitMs.delayed : 0);
  await stage.settle(limitMs.delayed + limitMs.usual, () => stage.world.nowMs >= endMs);
  const surprise = [...stage.interrupted].find((sid) => !preview.interrupted?.includes(sid));
  if (stage.isOpen && surprise !== undefined)
    stage.run.verdict.alarm('dry-run-differs', `after the dry run of ${what}, ${surprise} was interrupted unannounced`);
}

function mutationOf(path: ChangePath, { name = '', body = {} }: Request): Mutation {
  return parseMutation(path, name, body);
}

/** Makes the changes that the request needs. Resolves with false if the cluster is not at rest afterwards. */
async function prepare(stage: Stage, by: SimNode, { before = [] }: Request): Promise<boolean> {
  for (const [path, request] of before) {
    if (!(await prepare(stage, by, request))) return false;
    const control = stage.controlOf(by);
    const change = control && (await stage.answerTo(control.changes.plan(mutationOf(path, request))));
    if (change && !change.unchanged) await stage.commit(by, change.command);
    if (!(await stage.settle(limitMs.usual)) || !stage.isPredictable) return false;
  }
  return true;
}

async function beginBystanders(stage: Stage, by: SimNode): Promise<void> {
  const [slow = '', waiting = ''] = bystanders;
  stage.world.resources.traits.set(slow, { readyMs: bystanderMs });
  await stage.commit(by, addition(slow, { probeStartS: bystanderMs / 1_000 }));
  await stage.commit(by, addition(waiting, { after: [slow] }));
  await stage.settle(60_000);
}

export function expectedPlaces(before: Places, { before: was, after, interrupted = [] }: Preview): Places {
  const places = new Map(before);
  for (const [sid, { state, node }] of Object.entries(after)) {
    if (state === 'started' && node !== null) places.set(sid, node);
    else if (interrupted.includes(sid)) places.delete(sid);
  }
  for (const [sid, { state }] of Object.entries(was)) if (!(sid in after) && state !== 'ignored') places.delete(sid);
  return places;
}

export function difference(expected: Places, real: Places): string | null {
  const sid = [...expected.keys(), ...real.keys()].find(
    (each) => !bystanders.includes(each) && expected.get(each) !== real.get(each),
  );
  return sid === undefined
    ? null
    : `${sid} runs ${describePlace(real.get(sid))}, and not ${describePlace(expected.get(sid))}`;
}

export function comparePreview(stage: Stage, what: string, preview: Preview, before: Places, expected: Places): void {
  const { interrupted = [], moves } = preview;
  const { verdict } = stage.run;
  const alarm = (text: string): void => verdict.alarm('dry-run-differs', `after the dry run of ${what}, ${text}`);
  verdict.exercised.add('dry-run-differs');
  const wrong = difference(expected, stage.places());
  if (wrong !== null) alarm(wrong);
  const [said, real] = [interrupted, stage.interrupted].map((sids) => [...sids].sort().join(' ') || 'nothing');
  if (said !== real) alarm(`${real} was interrupted, and not ${said}`);
  const [slow = '', waiting] = bystanders;
  const isListed = moves.some(({ sid, isPending }) => !isPending && sid === waiting);
  // If no node could take the first bystander, both have been waiting for the change that lets it start.
  const isEnabled = !before.has(slow) && stage.places().has(slow);
  if (isListed && !isEnabled) alarm(`the unrelated ${waiting} was listed`);
}

/** A user who runs the command with `--wait`. */
class Waiter {
  /** What the wait has ended with, and what was true at that moment. */
  end: { readonly outcomes: readonly Outcome[]; readonly ready: Places } | null = null;
  readonly #stage: Stage;
  readonly #control: LocalControl;
  readonly #wait: Wait;
  #eventNumber: number;
  #last: readonly Outcome[] = [];

  constructor(stage: Stage, control: LocalControl, wait: Wait) {
    this.#stage = stage;
    this.#control = control;
    this.#wait = wait;
    this.#eventNumber = 0;
  }

  poll(): void {
    if (this.end !== null) return;
    const { events } = this.#control.history(this.#eventNumber);
    this.#eventNumber = events.at(-1)?.number ?? this.#eventNumber;
    this.#last = this.#wait.judge(events, this.#control.reports.status());
    if (isOver(this.#last)) this.end = { outcomes: this.#last, ready: this.#ready(0) };
  }

  /** @param affected the resource that was changed, and those that were truly interrupted */
  compare(what: string, affected: readonly string[], goal: Goal | undefined): void {
    const { world, run } = this.#stage;
    const [subject = ''] = affected;
    const isAchieved = (ready: Places): boolean =>
      affected.every((sid) => {
        const { requested = 'removed', state } = world.state.services[sid] ?? {};
        // A dependant stays down with what it requires.
        const shouldRun = requested === 'started' && (sid === subject || state !== 'stopped');
        if (sid === subject && goal?.kind === 'moved' && shouldRun) return ready.get(sid) === goal.node;
        return requested === 'ignored' || ready.has(sid) === shouldRun;
      });
    const result = this.end === null ? 'pending' : resultOfAll(this.end.outcomes);
    const texts = this.#last.map(({ text }) => text).join('; ');
    const alarm = (text: string): void => run.verdict.alarm('wait-untrue', `the wait for ${what} ${text}: ${texts}`);
    run.verdict.exercised.add('wait-untrue');
    if (result === 'done' && !isAchieved(this.end?.ready ?? new Map())) alarm('has succeeded too early');
    if (
      result !== 'done' &&
      isAchieved(this.#ready(lagMs)) &&
      this.#last.every((each) => this.#isStranger(each, affected))
    )
      alarm(`is ${result}, although the change has had its effect`);
    if (result === 'pending' && world.resources.neverGetsReady(subject) && world.where(subject).length > 0)
      alarm('has not failed, although the probe never succeeds');
  }

  /** The wait also follows what the change starts or migrates, which may find no node or stay where it is. */
  #isStranger({ sid, result }: Outcome, affected: readonly string[]): boolean {
    return result === 'done' || affected.includes(sid) || sid === bystanders[1] || this.#ready(lagMs).has(sid);
  }

  /** Returns the resources that run, and whose health probe has succeeded for this long. */
  #ready(forMs: number): Places {
    const { resources, nowMs } = this.#stage.world;
    return new Map([...this.#stage.places()].filter(([sid]) => resources.isReady(sid, nowMs - forMs)));
  }
}
