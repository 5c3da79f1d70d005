/**
 * Lets the waits of an agent that take hours pass at once, because simulating an hour costs as much as twenty runs. No
 * lease and no proof depends on these waits.
 */

import type { Timers } from '../../core/manager/leader.js';
import type { SimNode } from './node.js';

export function age(node: SimNode, byMs: number): void {
  const { agent, clock } = node;
  const cluster = agent?.node.cluster;
  if (agent === null || cluster == null) return;
  const nowMs = clock.bootMs();
  const ageTimer = timerAging(nowMs, byMs);
  const { lasting, inOffice, failedTargets } = cluster.manager.leader;
  const { services, nodes } = agent.node.log.committed;
  for (const { sid, uid, state, running } of Object.values(services)) {
    ageTimer(lasting, sid, uid);
    if (state === 'started' && running) ageTimer(inOffice, sid, uid);
  }
  for (const { nodeId, bootId } of Object.values(nodes)) {
    ageTimer(lasting, `boot of ${nodeId}`, bootId);
    ageTimer(inOffice, `gone ${nodeId}`, bootId);
  }
  for (const failure of failedTargets.values()) failure.atMs -= byMs;
  if (cluster.upgrade !== null) cluster.upgrade = { ...cluster.upgrade, sinceMs: cluster.upgrade.sinceMs - byMs };
  ageRollingReboot(node, byMs);
}

/** Only the current phase of a rolling reboot grows older. */
export function ageRollingReboot({ agent, clock }: SimNode, byMs: number): void {
  const timers = agent?.node.cluster?.manager.leader.inOffice;
  const step = agent?.node.log.committed.rollingReboot?.step;
  if (timers !== undefined) timerAging(clock.bootMs(), byMs)(timers, 'rolling reboot', step);
}

function timerAging(nowMs: number, byMs: number) {
  return (timers: Timers, subject: string, phase: unknown): void => {
    const ageMs = timers.peekMs(subject, phase, nowMs);
    if (ageMs === null) return;
    timers.reset(subject);
    timers.ageMs(subject, phase, nowMs, ageMs + byMs);
  };
}
