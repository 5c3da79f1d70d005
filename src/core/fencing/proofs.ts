/** The wording for each proof that a node runs nothing. Every text that names a proof takes it from this table. */

import type { FencingProof } from '../state/cluster-state.js';

/** An isolated node gives the last one itself, over the heartbeat disk. The log has it as `node-released`. */
export type Proof = FencingProof | 'withdrawal';

interface ProofWords {
  /** Follows the name of the node, in the log and in the steps of an incident. */
  readonly event: string;
  /** Follows the name of the node, in the title of a notification. */
  readonly title: string;
  /** Follows "because", in the evidence that the node itself finds after its reset. */
  readonly evidence: string;
}

export const proofWords: Readonly<Record<Proof, ProofWords>> = {
  takeover: {
    event: 'is fenced: its watchdog must have reset it by now',
    title: 'must have been reset by now',
    evidence: 'its takeover time had passed',
  },
  reboot: {
    event: 'has rebooted: nothing from its previous boot is running',
    title: 'has rebooted without a shutdown',
    evidence: 'it had come back with another boot id',
  },
  operator: {
    event: 'is confirmed to be powered off: nothing is running there',
    title: 'is confirmed to be off',
    evidence: 'an operator had confirmed that it was off',
  },
  device: {
    event: 'is fenced: its fence devices have powered it off',
    title: 'was lost, and its fence devices have powered it off',
    evidence: 'its fence devices had powered it off',
  },
  'found-off': {
    event: 'is fenced: its fence devices have found it powered off',
    title: 'was lost, and its fence devices have found it powered off',
    evidence: 'its fence devices had found it powered off',
  },
  withdrawal: {
    event: 'has released its resources, so they can start elsewhere',
    title: 'is isolated',
    evidence: 'it had released its resources',
  },
};

/** Stored incidents may name a proof that a later version has added. */
export function isProof(name: string): name is Proof {
  return Object.hasOwn(proofWords, name);
}
