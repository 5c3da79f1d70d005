/** The checks of `holdfast doctor` for nodes that are VMs. */

import type { CheckedDevice } from '../../control/fence-check.js';
import { type Problem, problem } from '../../core/problem.js';
import { isHypervisor } from '../../core/state/fence-devices.js';
import { list } from '../../core/text.js';
import type { StatusReport } from '../../status/report.js';
import type { AgentClient } from '../kit/agent-client.js';

export interface HypervisorFacts {
  readonly status: StatusReport | null;
  /** What the hypervisors say now about the nodes' VMs. Absent if they were not asked. */
  readonly vms?: readonly CheckedDevice[];
}

const checkMs = 30_000;

export async function askHypervisors(
  client: AgentClient,
  status: StatusReport | null,
): Promise<readonly CheckedDevice[]> {
  if (!status?.fenceDevices.some(({ agent }) => isHypervisor(agent))) return [];
  return (await client.act('/v1/fence-check', { local: true }, checkMs).catch(() => null))?.devices ?? [];
}

export function hasVmNodes({ status }: HypervisorFacts): boolean {
  return status?.nodes.some(({ vmUuid, state }) => vmUuid !== undefined && state !== 'gone') ?? false;
}

export function whyHostsAreUnknown({ status, vms = [] }: HypervisorFacts): string | null {
  const names = (status?.nodes ?? [])
    .filter(
      ({ name, vmUuid, state }) =>
        vmUuid !== undefined && state !== 'gone' && !vms.some(({ node, host }) => node === name && host),
    )
    .map(({ name }) => name);
  return names.length === 0 ? null : `no hypervisor has said where ${list(names)} run${names.length === 1 ? 's' : ''}`;
}

/** Returns a warning for each hypervisor without whose VMs the other nodes have no quorum. */
export function votesOnOneHost({ status, vms = [] }: HypervisorFacts): Problem[] {
  if (status === null) return [];
  const { expectedVotes: totalVotes, quorumVotes } = status.cluster;
  return [...new Set(vms.flatMap(({ host }) => host ?? []))].flatMap((host) => {
    const there = status.nodes.filter(({ name }) => vms.some((vm) => vm.node === name && vm.host === host));
    const votes = there.reduce((sum, node) => sum + (node.votes ?? 1), 0);
    if (totalVotes - votes >= quorumVotes) return [];
    const cause = `${host} hosts ${list(there.map(({ name }) => name))}, with ${votes} of ${totalVotes} votes, so the cluster stops if that host fails`;
    return problem(cause, 'spread the nodes over at least three hosts');
  });
}

export function stallNote({ status }: HypervisorFacts): Problem[] {
  const isVm = status?.nodes.some(({ nodeId, vmUuid }) => nodeId === status.local.nodeId && vmUuid !== undefined);
  if (!isVm || status?.survivedStallMs === undefined) return [];
  const cause = `a node survives a stall of ${Math.floor(status.survivedStallMs / 100) / 10} s; after a longer one it may be reset or powered off`;
  return [problem(cause, "run 'holdfast maintenance enable NODE' before a snapshot or a backup of its VM")];
}
