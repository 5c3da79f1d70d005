/** The alert about a shutdown of the whole cluster. All other alerts are suppressed while it lasts. */

import type { LocalNode } from '../core/node/local-node.js';
import { isShutDown } from '../core/state/cluster-shutdown.js';
import type { AgentEvent } from '../status/report.js';
import type { Alert } from './alerts.js';

/** With `--auto-start`, a UPS has probably requested it, and nobody is watching. */
export function shutdownAlert({ log }: LocalNode, { autoStart, user }: AgentEvent['detail'], by: string): Alert {
  const request = `It was requested ${typeof user === 'string' ? `by ${user} ` : ''}on ${by}.`;
  const next =
    autoStart === true
      ? "It starts again by itself when the power is back. 'holdfast cluster start' starts it now."
      : "All resources stay off until 'holdfast cluster start'.";
  return {
    event: 'cluster-shutdown',
    node: null,
    begin: () => ({ title: 'The cluster is shutting down', more: `${request} ${next}`, isProblem: autoStart === true }),
    isOver: () => !isShutDown(log.committed),
    end: () => ({ title: 'The cluster is starting again', more: '' }),
    repeats: ({ command }) => command === 'cluster-shutdown',
  };
}
