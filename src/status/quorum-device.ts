/** The times of `holdfast timing` that a quorum device changes. `npm run faults` measures each of them. */

import { noticeMs } from '../core/log/device-views.js';
import type { ClusterPart } from '../core/node/local-node.js';
import { hasDevice, isQuorum } from '../core/state/electorate.js';
import type { TimingLine } from './report.js';

/** corosync-qnetd drops a silent node after up to this many of the device's timeouts, and only then moves its vote (measured). */
const dropFactor = 1.2;

/** Returns the time from the loss of a node until corosync has a ring without it, and the vote of the device if there is one. */
export function newRingMs({ times }: ClusterPart): number {
  const { tokenMs, consensusMs, deviceTimeoutMs = 0 } = times.budgetInput;
  return Math.max(tokenMs + consensusMs, Math.round(dropFactor * deviceTimeoutMs));
}

/** Returns how long the others then wait before they begin a view; 0 if they have a quorum without the device. */
export function deviceWaitMs({ electorate, configured, times: { budget } }: ClusterPart): number {
  const nodeIds = electorate.nodes.map(({ nodeId }) => nodeId);
  const survives = (lostId: number): boolean =>
    isQuorum(
      electorate,
      nodeIds.filter((nodeId) => nodeId !== lostId),
    );
  if (!hasDevice(electorate) || nodeIds.every(survives)) return 0;
  return noticeMs(electorate, { configured, rideThroughMs: budget.rideThroughMs });
}

/** Returns the lines of the budget, adjusted for a quorum device. */
export function withDeviceTimes(lines: readonly TimingLine[], cluster: ClusterPart): readonly TimingLine[] {
  if (!hasDevice(cluster.electorate)) return lines;
  const ringMs = newRingMs(cluster);
  const waitMs = deviceWaitMs(cluster);
  const ring = `the vote of the quorum device (${ringMs}: token + consensus, or ${dropFactor} × its timeout)`;
  const newView = {
    name: 'new view after a loss',
    valueMs: ringMs + waitMs,
    source: `${ring} + ${waitMs}, until the lost node must have noticed that it has lost the device's vote`,
  };
  const failover = {
    name: 'failover',
    valueMs: ringMs + Math.max(waitMs, cluster.times.budget.takeoverMs),
    source: `${ring} + takeover wait`,
  };
  return [...lines.map((line) => (waitMs > 0 && line.name === newView.name ? newView : line)), failover];
}
