/**
 * Tells the operator why a stop or a shutdown waits. The core logs that, but `systemctl stop` prints nothing, and nobody
 * can log in to a node that is going down.
 */

import type { Agent } from '../agent/agent.js';
import { stallOf } from '../core/node/progress.js';
import { risksOf } from '../core/node/risks.js';
import type { Clock } from '../ports/clock.js';

const pollMs = 1_000;
/** Agents that are stopped together wait for each other for a moment, which is not worth a broadcast. */
const pollsBeforeBroadcast = 5;

export interface Outlets {
  /** Replaces the status line. An empty text removes it. */
  status(text: string): void;
  broadcast(text: string): void;
}

/** Keeps the status line current, and broadcasts each lasting reason once. Returns the function that ends this. */
export function announceWait(
  agent: Pick<Agent, 'failed' | 'node'>,
  clock: Pick<Clock, 'after'>,
  outlets: Outlets,
): () => void {
  const broadcasts = new Set<string>();
  let shown = '';
  let polls = 0;
  const show = (text: string): void => {
    if (text === shown) return;
    outlets.status(text);
    shown = text;
    polls = 0;
  };
  const poll = (): void => {
    show(agent.failed === null ? waitText(agent.node) : '');
    if (shown !== '' && ++polls > pollsBeforeBroadcast && !broadcasts.has(shown)) {
      broadcasts.add(shown);
      outlets.broadcast(shown);
    }
    cancel = clock.after(pollMs, poll);
  };
  let cancel = clock.after(pollMs, poll);
  return () => {
    cancel();
    // systemd would keep showing it for the stopped unit.
    show('');
  };
}

/** systemd cuts the middle out of a line that is too long for the console, so it ends with a short way out. */
function waitText(node: Agent['node']): string {
  const { cluster, shutdown, end } = node;
  if (cluster === null) return '';
  const wait = risksOf(node, cluster).find(({ kind }) => kind === 'exit-waits');
  if (wait === undefined) return '';
  const canCommit = stallOf(node, cluster) === null;
  const reason = `${wait.text}.`;
  if (shutdown !== null)
    return `${reason} ${canCommit ? 'On another node: holdfast disarm' : 'Bring back the missing vote'}`;
  return `${reason} ${canCommit && end?.isNeeded ? 'Way out: holdfast disarm' : 'To cancel: systemctl start holdfast'}`;
}
