/** Checks a requested shutdown or start of the whole cluster, and turns it into a command. */

import { isDeepStrictEqual } from 'node:util';
import { HoldfastError } from '../../core/errors.js';
import { isShutDown, type ShutdownSettings, tookPart } from '../../core/state/cluster-shutdown.js';
import { counted, list, plural } from '../../core/text.js';
import { settingsOf } from '../../status/cluster-shutdown.js';
import { clusterOf, managerInputOf } from '../controlled-agent.js';
import { fulfilled, type PlannedChange, planned, type RowContext } from './planned-change.js';

/** A node that is still up this long after it began to power off has failed to. */
const powerOffMs = 120_000;

export function planClusterShutdown(context: RowContext, settings: ShutdownSettings): PlannedChange {
  const { state } = context;
  const change = planned('', { type: 'cluster-shutdown', ...settings }, shutdownWarnings(context, settings));
  // The UPS clients of several nodes may ask, and must not restart the deadline.
  const isSame = state.shutdown !== undefined && isDeepStrictEqual(settingsOf(state.shutdown), settings);
  const hasAll = Object.values(state.nodes).every(
    (node) => node.state !== 'online' || tookPart(state, node.nodeId, node.bootId),
  );
  return isShutDown(state) && isSame && hasAll ? { ...change, unchanged: true } : change;
}

/** Returns what the shutdown leaves running. */
function shutdownWarnings({ state, agent, isWitness }: RowContext, { powersOff }: ShutdownSettings): string[] {
  const { loads, members } = managerInputOf(agent);
  const ignored = Object.values(state.services).flatMap(({ sid, requested }) => (requested === 'ignored' ? sid : []));
  const ofNodes = Object.values(state.nodes).flatMap(({ nodeId, name, state: nodeState }) => {
    if (nodeState === 'gone') return [];
    if (members.get(nodeId)?.lrm.awaitsReboot)
      return `${name} was declared fenced, and takes no part: stop its unmanaged guests, and power it off`;
    if (nodeState !== 'online') return `${name} is unreachable, and takes no part: make sure that it is off`;
    if (isWitness(nodeId)) return powersOff ? `${name} stays on, because it is a witness` : [];
    const guests = loads.get(nodeId)?.otherGuests ?? 0;
    return guests === 0 ? [] : `Holdfast does not stop the ${counted(guests, 'unmanaged guest')} on ${name}`;
  });
  const whose = `${list(ignored)} ${plural(ignored.length, 'is', 'are')} ignored`;
  return [...ofNodes, ...(ignored.length === 0 ? [] : [`${whose}, and will not be stopped`])];
}

export function planClusterStart(
  { state, agent, isWitness }: RowContext,
  nodeWaitS: number | undefined,
): PlannedChange {
  const { shutdown } = state;
  if (shutdown === undefined) return fulfilled('', { type: 'cluster-start', nodeWaitS: 0 });
  const { members, nowMs } = managerInputOf(agent);
  const { stoppedMs } = clusterOf(agent).shutdownWatch;
  const isRecent = shutdown.powersOff && stoppedMs !== null && nowMs - stoppedMs < powerOffMs;
  // What started now would lose its quorum in a moment.
  if (isRecent && [...members].some(([nodeId, { bootId }]) => tookPart(state, nodeId, bootId) && !isWitness(nodeId)))
    throw new HoldfastError('HF_BUSY', 'nothing was changed, because the nodes are powering off: boot them first');
  const change = planned('', { type: 'cluster-start', nodeWaitS: nodeWaitS ?? shutdown.nodeWaitS });
  return shutdown.phase === 'starting' && nodeWaitS === undefined ? { ...change, unchanged: true } : change;
}
