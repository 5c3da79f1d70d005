/**
 * The state of a VM's emulated TPM, as the cluster stores it. It holds the keys to the guest's disks, so it is no part of
 * the definition, which is shown, exported and compared.
 */

import { mayRun, type ServiceState } from './service-states.js';

export interface TpmState {
  /** Identifies the TPM. A VM gets another one when its UUID or its TPM version changes. */
  readonly id: string;
  /** A secret, which only the driver decodes. Empty if it could not be stored. */
  readonly data: string;
  /** The source has a newer state, which it could not store. */
  readonly isOutdated?: true;
}

export interface StoredTpm extends TpmState {
  /** The node that had it when the VM was added, or has run the VM since. */
  readonly nodeId: number;
}

interface Whereabouts {
  readonly state: ServiceState;
  readonly uid: number;
  readonly nodeId: number | null;
  readonly lastRun?: { readonly nodeId: number };
  readonly tpm?: StoredTpm;
}

/**
 * Returns the node whose TPM state can be newer than the cluster's, and which may therefore replace it. That need
 * not be the owner: a stopped VM can move, and its new owner may have a file from an earlier run. Null if
 * there is no evidence for any node.
 */
export function tpmSourceOf({ lastRun, tpm }: Whereabouts): number | null {
  return tpm?.nodeId ?? lastRun?.nodeId ?? null;
}

/** Returns the `uid` with which a node that sees the VM running becomes the source; null if that would be a duplicate. */
export function tpmClaimUidOf({ state, uid, nodeId }: Whereabouts, claimantId: number): number | null {
  return state === 'ignored' || (mayRun(state) && nodeId === claimantId) ? uid : null;
}
