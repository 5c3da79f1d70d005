/** The thread in which the simulator runs, so that the page stays responsive. */

import * as z from 'zod';
import type { Mutation } from '../../control/changes/table.js';
import { HoldfastError } from '../../core/errors.js';
import { newRecording, parseRecording, type Recording } from '../../sim/recording.js';
import type { Subject } from '../history.js';
import { done, type FromSimulator, firstCluster, type Reply, type Speed, type ToSimulator } from './messages.js';
import { retryInTwoSteps } from './retry.js';
import { Simulation } from './simulation.js';

// Pages with a strict content security policy allow no eval.
z.config({ jitless: true });

/** The part of the worker's global scope that is used here. */
interface Scope {
  onmessage: ((event: { readonly data: ToSimulator }) => void) | null;
  postMessage(message: FromSimulator): void;
}
const scope = globalThis as unknown as Scope;

/** Time between two turns of the simulator. */
const frameMs = 33;
/** A view of many resources takes longer to build and draw, so it is sent less often. */
const viewMs = { least: frameMs, eachService: 0.2 } as const;
/**
 * The most time that the simulator spends on a frame. If that is not enough, time passes more slowly than requested.
 */
const workMs = 40;
/** Simulated time that passes before the clock is checked again. */
const sliceMs = 1_000;

const waiting: ToSimulator[] = [];
let simulation: Simulation | null = null;
let speed: Speed = 1;
let subject: Subject = { sid: null, node: null };

async function carryOut(message: ToSimulator): Promise<void> {
  if (message.type === 'open') simulation = await play(parseRecording(message.recording));
  if (message.type === 'new') {
    const seed = Math.floor(Math.random() * 1_000_000);
    simulation = await play(newRecording(seed, message.nodes, message.machines));
  }
  if (message.type === 'speed') speed = message.speed;
  if (message.type === 'explain') subject = message.subject;
  if (simulation === null) return;
  if (message.type === 'step' && !(await simulation.step())) answer(false, 'Nothing has happened for 10 minutes.');
  if (message.type === 'back') simulation = await play(simulation.before(message.byMs));
  if (message.type === 'act') simulation.act(message.fault);
  if (message.type === 'save') {
    scope.postMessage({ type: 'recording', recording: JSON.stringify(simulation.recording), to: message.to });
  }
  if (message.type === 'preview') {
    reply(
      message.id,
      simulation.preview(message.mutations).then((preview) => ({ ...done, preview })),
    );
  }
  if (message.type === 'change') {
    if (speed === 0) answer(false, 'The simulation is paused, so the cluster cannot commit the change yet: press Run.');
    reply(message.id, change(simulation, message.mutation));
  }
}

async function change(changed: Simulation, mutation: Mutation): Promise<Reply> {
  if (mutation.path !== '/v1/resources/{sid}/retry') return { ...done, warnings: await changed.change(mutation) };
  const stateOf = (): string | undefined => changed.view().services.find(({ sid }) => sid === mutation.name)?.state;
  await retryInTwoSteps(mutation.name, (step) => changed.change(step), stateOf);
  return done;
}

/** Answers when the promise has settled, while time keeps running. */
function reply(id: number, answered: Promise<Reply>): void {
  answered
    .catch((error: unknown) => {
      if (error instanceof HoldfastError) return { ...done, refusal: error.message };
      throw error;
    })
    .then((answer) => scope.postMessage({ type: 'reply', id, ...answer }))
    .catch(fail);
}

function play(recording: Recording): Promise<Simulation> {
  return Simulation.open(recording, { onProgress: (share) => scope.postMessage({ type: 'playing', share }) });
}

function answer(isRefused: boolean, text: string): void {
  scope.postMessage({ type: 'answer', isRefused, text });
}

/** This is a bug. It must not appear as if the cluster had stalled by itself. */
function fail(error: Error): void {
  answer(true, `the simulator has failed, so start a new cluster: ${error.message}`);
}

function refuse(error: unknown): void {
  if (!(error instanceof HoldfastError)) throw error;
  answer(true, error.message);
  // The link that the page was opened with is broken, so there is no cluster yet.
  if (simulation === null) waiting.push({ type: 'new', ...firstCluster });
}

/** Keeps simulated time in step with real time, and shows what happens. */
class Pace {
  #lastMs = performance.now();
  #nextViewMs = 0;
  /** Real time that the simulation has not caught up with yet. */
  #dueMs = 0;

  async follow(simulation: Simulation, nowMs: number): Promise<void> {
    // A background page is suspended for a while. Simulated time then pauses.
    this.#dueMs = speed === 0 ? 0 : Math.min(this.#dueMs + nowMs - this.#lastMs, 4 * frameMs);
    this.#lastMs = nowMs;
    while (this.#dueMs > 0 && speed !== 0 && performance.now() - nowMs < workMs) {
      const byMs = speed === 'most' ? sliceMs : Math.min(speed * this.#dueMs, sliceMs);
      await simulation.advance(byMs);
      if (speed !== 'most') this.#dueMs -= byMs / speed;
      if (!simulation.isOver) continue;
      speed = 0;
      answer(true, 'A run ends after 30 days: go back, or start a new cluster.');
    }
    if (nowMs < this.#nextViewMs) return;
    const view = simulation.view(subject);
    scope.postMessage({ type: 'view', view });
    this.#nextViewMs = nowMs + Math.max(viewMs.least, viewMs.eachService * view.services.length) - frameMs / 2;
  }
}

async function live(): Promise<void> {
  const pace = new Pace();
  for (;;) {
    const nowMs = performance.now();
    try {
      for (const message of waiting.splice(0)) await carryOut(message).catch(refuse);
      if (simulation !== null) await pace.follow(simulation, performance.now());
    } catch (error) {
      simulation = null;
      fail(error as Error);
    }
    await new Promise((resolve) => setTimeout(resolve, Math.max(0, frameMs - (performance.now() - nowMs))));
  }
}

scope.onmessage = ({ data }) => {
  const last = waiting.at(-1);
  if (data.type === 'back' && last?.type === 'back') {
    // Each rewind replays the whole run, so several are merged into one.
    waiting.splice(-1, 1, { type: 'back', byMs: last.byMs + data.byMs });
  } else waiting.push(data);
};
void live();
