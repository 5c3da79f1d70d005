/**
 * What one node has of a VM that the cluster could not store. The log records that, so that it outlives the node: after a
 * snapshot, a start from the older definition would lose writes, and corrupt the newer images.
 */

import { type Problem, problem } from '../problem.js';

interface UnstoredCause {
  /** Without its definition, a VM starts on no other node. Without other state, only a failover starts it there. */
  readonly part: 'definition' | 'TPM state' | 'UEFI variables';
  readonly why: string;
  readonly remedy: string;
}

export const unstoredCauses = {
  length: { part: 'definition', why: 'it is too long', remedy: 'shorten its description or merge its snapshots' },
  room: { part: 'definition', why: 'there is no room', remedy: 'shorten or remove other definitions' },
  unreadable: { part: 'definition', why: 'it cannot be read', remedy: "shorten it with 'virsh edit'" },
  uncommitted: { part: 'definition', why: 'the last attempt has failed', remedy: 'wait for the next attempt' },
  tpm: { part: 'TPM state', why: 'there is no room', remedy: 'put /var/lib/libvirt/swtpm on shared storage' },
  variables: { part: 'UEFI variables', why: 'there is no room', remedy: 'put its <nvram> on shared storage' },
} as const satisfies Readonly<Record<string, UnstoredCause>>;

/** As a node reports it. */
export interface UnstoredPart {
  readonly cause: keyof typeof unstoredCauses;
  /** Identifies the newer definition, so that an operator's acceptance does not cover later edits. */
  readonly digest: string;
}

export interface Unstored extends UnstoredPart {
  readonly nodeId: number;
  /** An operator has accepted that other nodes use what the cluster has. Absent if not. */
  readonly isAccepted?: true;
}

type WithUnstored = { readonly unstored?: Unstored } | undefined;

/** Returns what keeps the VM on one node; undefined if nothing does. */
export function unacceptedOf(service: WithUnstored): Unstored | undefined {
  return service?.unstored?.isAccepted ? undefined : service?.unstored;
}

export function isDefinition({ cause }: UnstoredPart): boolean {
  return unstoredCauses[cause].part === 'definition';
}

/** Returns the only node on which the VM may start; null if there is no such limit. */
export function newestDefinitionOn(service: WithUnstored): number | null {
  const unstored = unacceptedOf(service);
  return unstored !== undefined && isDefinition(unstored) ? unstored.nodeId : null;
}

/** The part of the cluster state that has the names of the nodes. */
interface Named {
  readonly nodes: Readonly<Record<string, { readonly name: string }>>;
}

/** Returns the words for a refusal. The reason could follow "because". */
export function wordsForUnstored(
  { nodes }: Named,
  sid: string,
  { cause, nodeId }: Unstored,
): { reason: string; remedy: string } {
  const { part, why, remedy } = unstoredCauses[cause];
  const node = nodes[nodeId]?.name ?? `node ${nodeId}`;
  return {
    reason: `only ${node} has the newest ${part} of ${sid}, which the cluster cannot store (${why})`,
    remedy: `${remedy}, or run 'holdfast data accept-older ${sid}'`,
  };
}

/** Says what follows from it, for `status` and `check`. */
export function unstoredProblem(state: Named, sid: string, unstored: Unstored): Problem {
  const { reason, remedy } = wordsForUnstored(state, sid, unstored);
  const { part, remedy: repair } = unstoredCauses[unstored.cause];
  if (unstored.isAccepted) return problem(`${reason}, and an operator has accepted the older ${part}`, repair);
  const effect = isDefinition(unstored) ? 'no other node may start it' : `a failover would use the older ${part}`;
  return problem(`${reason}, so ${effect}`, remedy);
}
