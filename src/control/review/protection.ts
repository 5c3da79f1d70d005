/** Says what protection a command removes. */

import { isSecret } from '../../core/secrets.js';
import type { ClusterState, SingleCommand } from '../../core/state/cluster-state.js';
import { noChannels } from '../../core/state/cluster-state.js';
import { asConfigured } from '../../core/state/pending-change.js';
import { secretMarksOf } from '../../core/state/settings.js';
import { list } from '../../core/text.js';

/** Returns null if it removes none. */
export function lostProtection(state: ClusterState, command: SingleCommand): string | null {
  switch (command.type) {
    case 'options-set':
      if (command.changes.heartbeatDisk !== '' || state.options.heartbeatDisk === '') return null;
      return 'this removes the heartbeat disk: a network outage then resets the nodes, unless their holdfast.conf names one';
    case 'channels-set': {
      const before = state.channels ?? noChannels;
      const gone = (['command', 'webhook'] as const).filter((kind) => before[kind] && !command.channels[kind]);
      return gone.length === 0 ? null : `this removes the notification ${gone.join(' and ')}: no more alerts go there`;
    }
    case 'fence-device-remove': {
      const { machine = null, nodeId = 0 } = state.fenceDevices?.[command.id] ?? {};
      if (machine === null) return null;
      return `this removes the validated fence device ${command.id}: a failover of ${state.nodes[nodeId]?.name} may then wait for its watchdog`;
    }
    case 'resource-set': {
      const { sid, changes } = command;
      const known = state.services[sid];
      if (known === undefined) return null;
      const { requested, probe, parameters } = asConfigured(known);
      const [before, after] = [secretMarksOf(sid, known), secretMarksOf(sid, { ...known, ...changes })];
      const exposed = Object.entries(parameters).flatMap(([name, value]) =>
        !command.unset.includes(name) && isSecret(name, value, before) && !isSecret(name, value, after) ? name : [],
      );
      if (exposed.length > 0) return `'holdfast export' may now print ${list(exposed)} of ${sid}, which was a secret`;
      if (changes.requested === 'ignored' && requested === 'started')
        return `${sid} is no longer monitored or recovered while it is ignored`;
      return changes.probe === '' && probe !== ''
        ? `this removes the health probe of ${sid}: a hang then goes unnoticed`
        : null;
    }
    case 'disarm':
      return 'no node is fenced and no resource is recovered while the cluster is disarmed';
    default:
      return null;
  }
}
