/** The messages between the page and the thread in which the simulator runs. */

import type { Fault } from '../../sim/faults.js';
import type { SimulatorView } from './view.js';

export const firstCluster = { nodes: 3, machines: 6 } as const;

/** The page's clock starts here. By then, the cluster is complete and its first VMs are running. */
export const beginMs = 30_000;

/** Simulated time per unit of real time. 0: paused. */
export type Speed = 0 | 1 | 10 | 60 | 'most';

/** A request for an agent's socket. */
export interface PageRequest {
  readonly method: 'GET' | 'POST';
  /** With its query. */
  readonly path: string;
  readonly body?: unknown;
}

/** Why a run takes the place of another. */
export type Replacement = 'open' | 'new' | 'back' | 'undo' | 'resume';

export type ToSimulator =
  /** Replays a recording, given as text, and continues from its end. */
  | { readonly type: 'open'; readonly recording: string; readonly why: Replacement }
  | { readonly type: 'new'; readonly nodes: number; readonly machines: number }
  | { readonly type: 'speed'; readonly speed: Speed }
  /** Goes to the next event. */
  | { readonly type: 'step' }
  | { readonly type: 'back'; readonly byMs: number }
  /** Goes back to a time of the page's clock. */
  | { readonly type: 'go'; readonly toMs: number }
  | { readonly type: 'act'; readonly fault: Fault }
  /** The reply has the same `id`. */
  | ({ readonly type: 'request'; readonly id: number } & PageRequest)
  /** Asks for a recording of the run, as text. The reply has the same `id`. */
  | { readonly type: 'record'; readonly id: number };

export type FromSimulator =
  | { readonly type: 'view'; readonly view: SimulatorView }
  /** Sent after each action, before its reply, and from time to time. `isChange` is false if only time has passed. */
  | { readonly type: 'save'; readonly recording: string; readonly isChange: boolean }
  /** Another run is shown now. `discarded` is the recording of the one before; null if there was none. */
  | { readonly type: 'replaced'; readonly why: Replacement; readonly discarded: string | null }
  /** A recording is being replayed. `share` is the progress, 0 to 1. */
  | { readonly type: 'playing'; readonly share: number }
  /** `answer` is what the agent would send: a result, or `{error}`. */
  | { readonly type: 'reply'; readonly id: number; readonly answer: unknown }
  | { readonly type: 'notice'; readonly isRefused: boolean; readonly text: string };
