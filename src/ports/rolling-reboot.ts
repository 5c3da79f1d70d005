/** What a rolling reboot needs from the host: the site's hooks, and the reboot itself. */

import type { Problem } from '../core/problem.js';

/** Each is a directory of programs. holdfast-reboot(7) says when they run. */
export const hookNames = ['ok-to-stop', 'before-reboot', 'after-reboot', 'after-run'] as const;
export type HookName = (typeof hookNames)[number];

export interface HookRun {
  readonly hook: Exclude<HookName, 'ok-to-stop'>;
  /** This node's name in the cluster. */
  readonly node: string;
  /** A program that has succeeded for this key is not run again, not even by another agent. One word. */
  readonly key: string;
  /** One that has failed is run again only for another attempt. One word. */
  readonly attempt: string;
  /** No further program starts once this is aborted. The one that runs is left to finish. */
  readonly signal: AbortSignal;
  /** Called with the name of each program as it starts. */
  readonly onProgram: (name: string) => void;
}

export interface HookProgram {
  readonly hook: HookName;
  readonly name: string;
  /** Why it cannot be run; null if it can. */
  readonly fault: Problem | null;
}

/** No promise rejects unless it says so. */
export interface RebootHost {
  /** Resolves with why this node needs a reboot, as a clause; null if nothing calls for one. */
  need(): Promise<string | null>;
  programs(): Promise<readonly HookProgram[]>;
  /** Resolves with why the site cannot spare this node now; null if it can. Absent if nothing ever has a say. */
  readonly askOkToStop?: (node: string) => Promise<Problem | null>;
  /** Runs the programs one after another. Resolves with the first failure; null if there is none. */
  runHook(run: HookRun): Promise<Problem | null>;
  /** Resolves once no program of `runHook` is running, even one that an earlier agent has started. */
  hooksEnded(): Promise<unknown>;
  /** Resolves once this node's report has fresh results. */
  testMigrationLinks(): Promise<unknown>;
  /** Has the operating system reboot. Resolves with why it does not; null once it has agreed. */
  reboot(): Promise<Problem | null>;
}
