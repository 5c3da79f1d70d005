/** What the status says about nodes that are VMs, which can be paused, saved and stalled from outside. */

import { echoAgeMs } from '../core/fencing/budget.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import { type Problem, problem } from '../core/problem.js';
import { holdersOf } from '../core/state/cluster-state.js';
import { hypervisorsOf } from '../core/state/fence-devices.js';
import { poweredOffAfterMs } from './fence-devices.js';
import { presentProtection, type ReportInput } from './input.js';
import { meaningOf } from './protection.js';
import type { TimingLine } from './report.js';
import type { Found } from './warnings/found.js';

/** The last pulse before a stall may be this old, and the first one after it has to arrive. */
const pulseMarginMs = 1_500;

export function vmWarning(input: ReportInput): Problem | false {
  const { hypervisor, watchdog, node } = input;
  const needsWatchdog = meaningOf(presentProtection(input)).kind !== 'not-needed';
  if (!needsWatchdog || watchdog?.kind !== 'kernel' || hypervisor === null) return false;
  if (hypervisorsOf(node.log.committed, node.cluster?.selfId ?? 0, node.options.bootId).length > 0) return false;
  return unfencedVm(hypervisor);
}

export function unfencedVm(hypervisor: string): Problem {
  return problem(
    `this node is a VM (${hypervisor}), so its resources may run twice if it is paused or saved`,
    "run 'holdfast fence scan --add --libvirt HOST' or '--proxmox-ve HOST', then 'holdfast fence validate --all'",
  );
}

/** The failover of a suspended node waits for this, unless the node comes back. */
function suspensionRemedy(name: string): string {
  return `resume it, or power it off and discard its saved state; if its hypervisor is down for good, run 'holdfast confirm-off ${name}'`;
}

export function suspendedWarnings({ log }: LocalNode): Found[] {
  return Object.values(log.committed.nodes).flatMap(({ nodeId, name, isSuspended }) => {
    const cause = `${name} was paused or saved, so its resources fail over only once its hypervisor has powered it off`;
    return isSuspended && holdersOf(log.committed).has(nodeId)
      ? { ...problem(cause, suspensionRemedy(name)), node: name }
      : [];
  });
}

/** Returns the longest stall that this node survives while it runs resources, even if its clocks keep running. */
export function survivedStall(node: LocalNode, cluster: ClusterPart): TimingLine {
  const { timeoutS, petIntervalMs, leaseMs } = cluster.times.budget;
  const poweredOffMs = poweredOffAfterMs(node, cluster) ?? Number.POSITIVE_INFINITY;
  const limits = [
    { valueMs: timeoutS * 1_000 - petIntervalMs, source: 'watchdog timeout − pet interval' },
    { valueMs: leaseMs - echoAgeMs, source: `lease − ${echoAgeMs}` },
    { valueMs: poweredOffMs - pulseMarginMs, source: `the time until a fence device acts − ${pulseMarginMs}` },
  ];
  return { name: 'survived stall', ...limits.reduce((least, each) => (each.valueMs < least.valueMs ? each : least)) };
}
