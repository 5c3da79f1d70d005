/** Says what the person at the page has done to the simulated cluster, for the log. */

import { list } from '../../core/text.js';
import type { Fault } from '../../sim/faults.js';

/** Returns null for changes of the cluster. It writes those into the log itself. */
export function deedOf(fault: Fault, nameOf: (nodeId: number) => string): string | null {
  const names = 'nodes' in fault ? list(fault.nodes.map(nameOf)) : 'node' in fault ? nameOf(fault.node) : '';
  switch (fault.kind) {
    case 'power-on':
      return `you switch ${names} on`;
    case 'power-off':
      return `you cut the power of ${names}`;
    case 'shutdown':
      return fault.how === 'reboot' ? `you reboot ${names}` : `you shut ${names} down`;
    case 'cable':
      return fault.plugged ? `you connect ${names} to the network` : `you cut ${names} off from the network`;
    case 'switch':
      return fault.works ? 'you repair the switch, and with it all links' : 'you let the switch between all nodes fail';
    case 'share-disk':
      return fault.shared ? 'you give all nodes a pulse disk' : 'you take the pulse disk away from all nodes';
    case 'pulse-disk':
      if (fault.how === 'works') return `you repair the pulse disk on ${names}`;
      return `you let the pulse disk ${fault.how === 'hangs' ? 'hang' : 'fail'} on ${names}`;
    case 'give-bmcs':
      return fault.given ? 'you give each machine a BMC' : 'you take the BMCs away from all machines';
    case 'bmc':
      return fault.how === 'works' ? `you repair the BMC of ${names}` : `you let the BMC of ${names} fall silent`;
    case 'link':
      return `you ${fault.works ? 'mend' : 'cut'} the link from ${nameOf(fault.from)} to ${nameOf(fault.to)}`;
    case 'corosync':
      return `you ${fault.runs ? 'start' : 'stop'} corosync on ${names}`;
    case 'start-agent':
      return `you start the agent of ${names}`;
    case 'kill-agent':
      return `you end the agent of ${names}`;
    case 'watchdog-fails':
      return fault.how === null ? `you repair the watchdog of ${names}` : `you take the watchdog of ${names} away`;
    case 'disk-full':
      return fault.full ? `you fill the disk of ${names}` : `you make room on the disk of ${names}`;
    case 'resource-dies':
      return `you let ${fault.sid} crash`;
    case 'resource-behaves':
      return fault.how === 'well' ? `you repair ${fault.sid}` : `you break ${fault.sid}, so that it cannot start`;
    default:
      return null;
  }
}
