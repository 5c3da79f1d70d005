/** Whether secrets are safe on their way between the nodes, and who encrypts them. */

import type { LocalNode } from '../core/node/local-node.js';
import { type Problem, problem } from '../core/problem.js';
import { sealedSince } from '../core/state/needed-version.js';

export const unprotectedCode = 'secrets-unprotected';

/** True if the agent has to encrypt what corosync does not, and all agents that take part can read that. */
export function needsSealing({ cluster, log }: LocalNode): boolean {
  return cluster?.configuration.crypto !== 'cipher' && log.version >= sealedSince;
}

/** Returns why others on the network can get the secrets; null if they cannot, or if nothing crosses a network. */
export function exposureOf(node: LocalNode): Problem | null {
  // Only the simulator reports nothing.
  const { crypto = 'cipher', nodes = [] } = node.cluster?.configuration ?? {};
  if (crypto === 'cipher' || nodes.length < 2) return null;
  if (crypto === 'none') return withoutKey;
  return needsSealing(node)
    ? null
    : problem(
        'corosync does not encrypt, so secrets cross the network in clear until the upgrade is finished',
        "set crypto_cipher to aes256 in corosync.conf on all nodes, or upgrade them all and run 'holdfast upgrade finish'",
      );
}

export const withoutKey = problem(
  'corosync has no key, so anyone on its network can pose as a node, get all secrets and make resources run twice',
  'set crypto_cipher to aes256 and crypto_hash to sha256 in corosync.conf, and copy a key from corosync-keygen to all nodes',
);
