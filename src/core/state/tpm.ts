/**
 * The state of a VM's emulated TPM, as the cluster stores it. It holds the keys to the guest's disks, so it is no part of
 * the definition, which is shown, exported and compared.
 */

export interface TpmState {
  /** Identifies the TPM. A VM gets another one when its UUID or its TPM version changes. */
  readonly id: string;
  /** A secret, which only the driver decodes. */
  readonly data: string;
}

export interface StoredTpm extends TpmState {
  /** The node that read it, or has run the VM since. */
  readonly nodeId: number;
}

interface Whereabouts {
  readonly nodeId: number | null;
  readonly lastRun?: { readonly nodeId: number };
  readonly tpm?: StoredTpm;
}

/**
 * Returns the node whose TPM state can be newer than the cluster's, and which may therefore replace it. That need
 * not be the owner: a stopped VM can move, and its new owner may have a file from an earlier run.
 */
export function tpmSourceOf({ lastRun, tpm, nodeId }: Whereabouts): number | null {
  return tpm?.nodeId ?? lastRun?.nodeId ?? nodeId;
}
