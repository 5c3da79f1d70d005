/** Messages that only a faulty agent sends. The others have to refuse them, and carry on. */

import type { NodeEvent } from '../../core/node/local-node.js';
import type { SimNode } from './node.js';

export const badMessages = ['malformed', 'decision', 'acknowledgement'] as const;
export type BadMessage = (typeof badMessages)[number];

/** Every agent in the sender's ring gets the message at once. */
export function sendBadMessage(sender: SimNode, nodes: readonly SimNode[], what: BadMessage): void {
  const { ring } = sender.corosync;
  if (sender.agent === null || ring === null) return;
  for (const node of nodes) {
    const view = node.agent?.node.cluster?.replica.view;
    if (node === sender || node.corosync.ring !== ring || node.agentIsStuck || !view?.isEstablished) continue;
    node.expectsRefusal = true;
    node.agent?.dispatch(eventFor(what, sender.nodeId, node, view.epoch));
    node.expectsRefusal = false;
  }
}

function eventFor(what: BadMessage, fromId: number, { nodeId, bootId }: SimNode, epoch: number): NodeEvent {
  switch (what) {
    case 'malformed':
      return { type: 'malformed', fromId, detail: 'simulated: it cannot be decoded' };
    case 'decision': {
      const command = { type: 'node-state', nodeId, state: 'unknown' } as const;
      return { type: 'message', fromId, message: { type: 'request', requestId: `${bootId}-bad`, command } };
    }
    case 'acknowledgement':
      return { type: 'message', fromId, message: { type: 'ack', epoch, index: 2 ** 50, valid: true } };
  }
}
