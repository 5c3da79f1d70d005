/** Describes what the user has done to the simulated cluster, for the log. */

import { list } from '../../core/text.js';
import type { UserAction } from '../../sim/recording.js';

/** Returns null for cluster changes, which the cluster logs itself. */
export function describeAction(fault: UserAction, nameOf: (nodeId: number) => string): string | null {
  const names = 'nodes' in fault ? list(fault.nodes.map(nameOf)) : 'node' in fault ? nameOf(fault.node) : '';
  switch (fault.kind) {
    case 'power-on':
      return `you power ${names} on`;
    case 'power-off':
      return `you cut the power to ${names}`;
    case 'shutdown':
      return fault.how === 'reboot' ? `you reboot ${names}` : `you shut ${names} down`;
    case 'cable':
      return fault.plugged ? `you connect ${names} to the network` : `you disconnect ${names} from the network`;
    case 'switch':
      return fault.works ? 'you repair the switch, and with it all links' : 'you break the switch between all nodes';
    case 'share-disk':
      return fault.shared ? 'you give all nodes a heartbeat disk' : 'you remove the heartbeat disk from all nodes';
    case 'pulse-disk':
      if (fault.how === 'works') return `you repair the heartbeat disk on ${names}`;
      return `you make the heartbeat disk ${fault.how === 'hangs' ? 'hang' : 'fail'} on ${names}`;
    case 'give-bmcs':
      return fault.given ? 'you give each node a BMC' : 'you remove the BMCs from all nodes';
    case 'bmc':
      return fault.how === 'works' ? `you repair the BMC of ${names}` : `you make the BMC of ${names} unresponsive`;
    case 'link':
      return `you ${fault.works ? 'repair' : 'cut'} the link from ${nameOf(fault.from)} to ${nameOf(fault.to)}`;
    case 'corosync':
      return `you ${fault.runs ? 'start' : 'stop'} corosync on ${names}`;
    case 'start-agent':
      return `you start the agent of ${names}`;
    case 'kill-agent':
      return `you kill the agent of ${names}`;
    case 'watchdog-fails':
      return fault.how === null ? `you repair the watchdog of ${names}` : `you remove the watchdog of ${names}`;
    case 'disk-full':
      return fault.full ? `you fill the disk of ${names}` : `you free up space on the disk of ${names}`;
    case 'resource-dies':
      return `you crash ${fault.sid}`;
    case 'resource-behaves':
      return fault.how === 'well' ? `you repair ${fault.sid}` : `you break ${fault.sid}, so that it cannot start`;
    default:
      return null;
  }
}
