/** The messages between the page and the thread in which the simulator runs. */

import type { ListPreview } from '../../control/changes/change-planner.js';
import type { Mutation } from '../../control/changes/table.js';
import type { Fault } from '../../sim/faults.js';
import type { Subject, View } from '../history.js';

export const firstCluster = { nodes: 3, machines: 6 } as const;

/** Simulated time per unit of real time. 0: paused. */
export type Speed = 0 | 1 | 10 | 60 | 'most';

export type ToSimulator =
  /** Replays a recording, given as text, and continues from its end. */
  | { readonly type: 'open'; readonly recording: string }
  | { readonly type: 'new'; readonly nodes: number; readonly machines: number }
  | { readonly type: 'speed'; readonly speed: Speed }
  /** Goes to the next event. */
  | { readonly type: 'step' }
  | { readonly type: 'back'; readonly byMs: number }
  | { readonly type: 'act'; readonly fault: Fault }
  /** Requests a preview of changes. The reply has the same `id`. */
  | { readonly type: 'preview'; readonly id: number; readonly mutations: readonly Mutation[] }
  | { readonly type: 'change'; readonly id: number; readonly mutation: Mutation }
  /** Requests the explanation of a resource, or the forecast for a node, with each view from now on. */
  | { readonly type: 'explain'; readonly subject: Subject }
  /** Asks for a recording of the run. `to` comes back with it. */
  | { readonly type: 'save'; readonly to: 'person' | 'server' };

export type FromSimulator =
  | { readonly type: 'view'; readonly view: View }
  | { readonly type: 'recording'; readonly recording: string; readonly to: 'person' | 'server' }
  /** A recording is being replayed. `share` is the progress, 0 to 1. */
  | { readonly type: 'playing'; readonly share: number }
  | ({ readonly type: 'reply'; readonly id: number } & Reply)
  /** A message for the user in response to a request. */
  | { readonly type: 'answer'; readonly isRefused: boolean; readonly text: string };

/** The answer to a preview or a change. */
export interface Reply {
  /** Null on success. */
  readonly refusal: string | null;
  /** The change may have been made despite that. */
  readonly isUnknown?: boolean;
  readonly warnings: readonly string[];
  /** Null in the answer to a change. */
  readonly preview: ListPreview | null;
}

export const done: Reply = { refusal: null, warnings: [], preview: null };
