/**
 * Which faults may be added to a plan. The generators in src/sim/fuzz only draw what their cluster can have and what a
 * careful operator would do. A fault that moves to another plan has to keep to that too.
 */

import { type Fault, nodesIn, type TimedFault } from '../../../../src/sim/faults.js';
import type { FuzzPlan } from '../../../../src/sim/fuzz/plan.js';

/** The operator vouches for what follows such a fault, so a plan that has one gets no other. */
export function isClosed({ faults }: FuzzPlan): boolean {
  return faults.some(({ fault }) => fault.kind === 'abandon-force');
}

/** When the commands that set the cluster up are sent. */
export function setUpMs({ faults }: FuzzPlan): number {
  return faults[0]?.atMs ?? 0;
}

export function faultsAfterSetUp(plan: FuzzPlan): TimedFault[] {
  return plan.faults.filter(({ atMs }) => atMs > setUpMs(plan));
}

export function fits(plan: FuzzPlan, { fault }: TimedFault): boolean {
  const nodeIds = plan.nodes.map(({ nodeId }) => nodeId);
  return nodesIn(fault).every((nodeId) => nodeIds.includes(nodeId)) && isPossible(plan, fault);
}

function isPossible(plan: FuzzPlan, fault: Fault): boolean {
  switch (fault.kind) {
    // These depend on the electorate, the bounds or the outage for which they were drawn.
    case 'abandon-force':
    case 'bound':
    case 'corosync-conf':
      return false;
    case 'bmc':
    case 'test-bmc':
      return plan.hasFenceDevices === true;
    case 'pulse-disk':
      return plan.hasPulseDisk === true;
    case 'storage':
    case 'uplink':
      return plan.hasSupplies === true;
    case 'device':
    case 'device-reach':
      return plan.deviceVotes > 0;
    case 'pause':
      return plan.deviceVotes === 0;
    case 'drbd':
      return plan.drbd?.nodeIds.includes(fault.node) === true;
    case 'by-hand':
      return fault.sid !== plan.drbd?.sid;
    case 'replace':
      return plan.drbd?.nodeIds.includes(fault.node) !== true;
    case 'ask':
      return fault.command.type !== 'options-set' || fault.command.changes.fenceBoundS === undefined;
    default:
      return true;
  }
}
