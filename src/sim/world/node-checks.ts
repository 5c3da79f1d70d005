/** The invariants that concern a single node, checked at the moment when it acts. */

import type { ServiceRecord } from '../../core/state/cluster-state.js';
import { mayRun } from '../../core/state/service-states.js';
import { protocolVersion } from '../../core/versions.js';
import type { Invariants, Machine } from '../invariants/invariants.js';
import type { HostedAgent } from './agent.js';
import { plantedName } from './bugs.js';
import type { LogLine } from './options.js';
import type { Timeline, VirtualClock } from './time.js';
import type { SimKeeper } from './watchdog.js';

export interface CheckedNode extends Machine {
  readonly protocol: number;
  readonly resetWorks: boolean;
  readonly expectsRefusal: boolean;
  readonly isWatchdogArmed: boolean;
  readonly clock: VirtualClock;
  readonly agent: HostedAgent | null;
  readonly agentIsStuck: boolean;
  readonly loads: { haveGuestsRun: boolean };
}

export function checkStart(invariants: Invariants, node: CheckedNode, keeper: SimKeeper | null, sid: string): void {
  invariants.exercised.add('unprotected');
  const stats = keeper?.stats();
  if (node.isWatchdogArmed && stats?.state === 'armed' && stats.leaseDeadlineMs > node.clock.exactMs()) return;
  invariants.violate('unprotected', `start of ${sid} on ${node.name} without an armed watchdog and a lease`);
}

/** The target's lease may have expired during the move. That is safe if its watchdog is still counting down. */
export function checkArrival(invariants: Invariants, target: CheckedNode, sid: string): void {
  // An operator has stopped its agent meanwhile, so nothing fails over from there without a proof.
  if (target.isWatchdogArmed || invariants.oracle.nodes[target.nodeId]?.unprotected) return;
  invariants.violate('unprotected', `${sid} arrives on ${target.name}, whose watchdog is not armed`);
}

/** A new agent may need this long to probe its resources and count the unmanaged guests. */
const fencedProofMs = 45_000;

/** A fenced node may stay up only for unmanaged guests, and only if nothing runs that Holdfast has started and still manages. */
export function checkFencedBoot(
  { invariants, timeline }: { readonly invariants: Invariants; readonly timeline: Timeline },
  node: CheckedNode,
  agent: HostedAgent,
): void {
  const { log, cluster, options } = agent.node;
  const isFenced = cluster !== null && log.committed.nodes[node.nodeId]?.fencedBootIds.includes(options.bootId);
  if (!isFenced || options.bootId !== node.bootId) return;
  invariants.exercised.add('fenced-goes-on');
  // It was unmanaged in this boot, and has not been assigned since. So it is such a guest.
  const isLeftHere = ({ state, bootId }: ServiceRecord): boolean => bootId === options.bootId && !mayRun(state);
  node.loads.haveGuestsRun ||= Object.values(log.committed.services).some(
    (each) => isLeftHere(each) && (each.state === 'ignored' || node.running.has(each.sid)),
  );
  const check = (mayStayUp: () => boolean) => (): void => {
    const isUp = node.up && node.bootId === options.bootId && node.resetWorks && node.agent === agent;
    if (isUp && !mayStayUp())
      invariants.violate('fenced-goes-on', `${node.name} knows that its boot was declared fenced, and keeps running`);
  };
  const isUnmanaged = (sid: string): boolean => {
    const resource = invariants.oracle.services[sid];
    return resource !== undefined && (resource.state === 'ignored' || isLeftHere(resource));
  };
  timeline.after(
    0,
    check(() => [...node.running].every((sid) => node.runningByHand.has(sid) || isUnmanaged(sid))),
  );
  timeline.after(
    fencedProofMs,
    check(() => node.loads.haveGuestsRun || node.agentIsStuck),
  );
}

export function checkFailure(invariants: Invariants, { name }: CheckedNode, error: Error): void {
  if (error.name !== plantedName)
    invariants.violate('agent-failed', `the agent of ${name} has failed: ${error.stack ?? error.message}`);
}

export function checkLogLine(
  invariants: Invariants,
  { name, protocol, expectsRefusal }: CheckedNode,
  { level, detail, text }: Pick<LogLine, 'level' | 'detail' | 'text'>,
): void {
  if ('exception' in detail && detail.exception !== plantedName)
    invariants.violate('agent-failed', `${name}: ${text}: ${'stack' in detail ? detail.stack : ''}`);
  // An older agent is right to refuse a log that it cannot read.
  if (level === 'warn' && 'refusedFrom' in detail && protocol >= protocolVersion && !expectsRefusal)
    invariants.violate('message-refused', `${name}: ${text}`);
}
