/** What the parts of the agent may ask of its loop (agent.ts). */

import type { LocalNode, NodeEvent } from '../core/node/local-node.js';
import type { BugPart } from '../core/protocol/bugs.js';
import type { Command } from '../core/state/cluster-state.js';
import type { StatusReport } from '../status/report.js';

export interface AgentLoop {
  readonly node: LocalNode;
  dispatch(event: NodeEvent): void;
  request(command: Command): Promise<number>;
  noteBug(part: BugPart, subject: string, error: unknown): void;
  /** Runs work on which neither a lease nor a decision depends, and contains its exceptions. */
  report(subject: string, run: () => void): void;
  /** Returns the status, without what only the daemon knows about the host. */
  readonly status: () => StatusReport;
}
