/** Whether secrets are safe on their way between the nodes, and who encrypts them. */

import type { LocalNode } from '../core/node/local-node.js';
import { type Problem, problem } from '../core/problem.js';

export const unprotectedCode = 'secrets-unprotected';

/** True if the agent has to encrypt what corosync does not. That holds for a log of any version. */
export function needsSealing({ cluster }: LocalNode): boolean {
  return cluster?.configuration.crypto !== 'cipher';
}

/** Returns why others on the network can get the secrets; null if they cannot, or if nothing crosses a network. */
export function exposureOf(node: LocalNode): Problem | null {
  // Only the simulator reports nothing.
  const { crypto = 'cipher', nodes = [] } = node.cluster?.configuration ?? {};
  return crypto === 'none' && nodes.length >= 2 ? withoutKey : null;
}

export const withoutKey = problem(
  'corosync has no key, so anyone on its network can pose as a node, get all secrets and make resources run twice',
  'set crypto_cipher to aes256 and crypto_hash to sha256 in corosync.conf, and copy a key from corosync-keygen to all nodes',
);
