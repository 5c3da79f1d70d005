/**
 * Lets an exception strike in the middle of the core's work, where no failpoint is: at a read of the agent's state. So
 * the work is left half done, as by a real bug.
 */

import type { LocalNode } from '../../core/node/local-node.js';

/** Calls `onRead` from now on, whenever one of the fields through which the core reaches its state is read. */
export function trapReads({ cluster, log }: LocalNode, onRead: () => void): void {
  if (cluster === null) return;
  trap(log, ['record', 'committed'], onRead);
  trap(cluster, ['replica', 'lrm', 'manager', 'power', 'peers', 'heartbeats', 'watchdog', 'lease'], onRead);
  trap(cluster.lrm, ['state', 'resources', 'operations'], onRead);
}

function trap<Part extends object>(part: Part, fields: readonly (keyof Part)[], onRead: () => void): void {
  for (const field of fields) {
    let value = part[field];
    Object.defineProperty(part, field, {
      get: () => {
        onRead();
        return value;
      },
      set: (changed) => {
        value = changed;
      },
    });
  }
}
