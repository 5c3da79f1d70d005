/** Formats the faults of a schedule for display. */

import type { Fault, TimedFault } from './faults.js';

/** One line of a schedule, `   12.345 s  power off node1 node2` for example. */
export function scheduleLine({ atMs, fault, trigger }: TimedFault): string {
  const when = trigger === undefined ? '' : `${trigger.delayMs} ms after the next ${trigger.step}: `;
  return `${(atMs / 1_000).toFixed(3).padStart(9)} s  ${when}${describeFault(fault)}`;
}

export function describeFault(fault: Fault): string {
  switch (fault.kind) {
    case 'partition':
      return `partition ${fault.groups.map((group) => names(group) || 'no node').join(' | ')}`;
    case 'cut':
      return `cut node${fault.from} ${fault.oneWay ? '->' : '<->'} node${fault.to}`;
    case 'link':
      return `the link node${fault.from} -> node${fault.to} ${fault.works ? 'works' : 'is cut'}`;
    case 'narrow':
      return `${fault.on === null ? 'all paths' : `the path of node${fault.on}`} ${fault.narrow ? 'lose' : 'carry'} large packets`;
    case 'switch':
      return `the switch between all nodes ${fault.works ? 'works' : 'fails'}`;
    case 'share-disk':
      return `the nodes ${fault.shared ? 'share a' : 'have no'} heartbeat disk`;
    case 'give-bmcs':
      return `the nodes have ${fault.given ? '' : 'no '}BMCs`;
    case 'heal':
      return 'heal all links';
    case 'network':
      return `network ${JSON.stringify(fault.options)}`;
    case 'bug':
      return `${fault.bug === null ? 'no more bugs' : `bug ${JSON.stringify(fault.bug)}`} on ${names(fault.nodes)}`;
    case 'power-off':
      return `power off ${names(fault.nodes)}`;
    case 'power-on':
      return `power on ${names(fault.nodes)}`;
    case 'corosync-conf':
      return describeConf(fault);
    case 'resource-dies':
      return `${fault.sid} ${fault.isRebooting ? 'shuts down to reboot' : 'dies'}`;
    case 'supervised-crash':
      return `${fault.sid} crashes ${fault.count === 1 ? 'once' : `${fault.count} times`}, and its supervisor restarts it`;
    case 'guest-reboots':
      return `the guest of ${fault.sid} reboots, which takes ${fault.forMs} ms`;
    case 'left-over':
      return `parts of ${fault.sid} are left on node${fault.on}`;
    case 'bad-message':
      return `node${fault.by} sends a bad message (${fault.what})`;
    case 'by-hand':
      return `${fault.sid} is started on node${fault.node} by hand`;
    case 'second-copy':
      return `a second copy of ${fault.sid} is started on node${fault.on} by hand`;
    case 'installed':
      return `${fault.sid} is installed and started on ${fault.on.map((nodeId) => `node${nodeId}`).join(' ')}`;
    case 'vanish':
      return `${fault.sid} ${fault.on === null ? 'vanishes' : `is migrated to node${fault.on} by hand`}`;
    case 'load':
      return `${fault.sid} uses ${fault.cpus} cores and ${Math.round(fault.memoryShare * 100)} % of its memory`;
    case 'disk-location':
      return `the disk of ${fault.sid} on node${fault.on}: ${fault.place}`;
    case 'service':
      return `${fault.sid} is a service with ${fault.storage} data, which it opens after ${fault.opensAfterMs} ms`;
    case 'node-differs':
      return `node${fault.on} has ${fault.what === null ? 'all that is usual' : `another ${fault.what}`} for ${fault.sid}`;
    case 'edit-definition':
      return `the definition of ${fault.sid} is edited${fault.isTooLong ? ', and too long to store' : ''}`;
    case 'tpm':
      return `node${fault.on} has a new TPM state of ${fault.sid}`;
    case 'bad-entry':
      return `the last ${fault.type} entry throws from now on`;
    case 'age':
      return `long waits advance by ${fault.byMs} ms`;
    case 'watch':
      return `a user watches on node${fault.on} for ${fault.whileMs} ms`;
    case 'resource-behaves':
      return `${fault.sid} ${fault.how} in ${Math.round(fault.rate * 100)} % of its operations (seed ${fault.seed})`;
    case 'device':
      return `quorum device ${fault.up ? 'up' : 'down'}`;
    case 'device-reach':
      return `node${fault.node} ${fault.works ? 'can reach' : 'cannot reach'} the quorum device`;
    case 'ask':
      return `ask node${fault.node}: ${JSON.stringify(fault.command)}`;
    case 'confirm-off':
      return `confirm to node${fault.by} that node${fault.node} is off, if it is`;
    case 'shutdown':
      return `shut down (${fault.how}) ${names(fault.nodes)}, ${fault.offMs === null ? 'cancelled' : `off for ${fault.offMs} ms`}`;
    default:
      return describeOfNode(fault);
  }
}

function describeConf({ votes, deviceVotes, except, renamed }: Fault & { kind: 'corosync-conf' }): string {
  const voters = Object.entries(votes).map(([nodeId, each]) =>
    each === 1 ? `node${nodeId}` : `node${nodeId}:${each}`,
  );
  const device = deviceVotes === 0 ? '' : ` device:${deviceVotes}`;
  const renames = renamed === undefined ? '' : ` and renames ${names(renamed)}`;
  return `corosync.conf lists ${voters.join(' ')}${device}${renames}${except.length === 0 ? '' : `, but not on ${names(except)}`}`;
}

/** `stall-agent node2 whileMs 300` for example. */
function describeOfNode({ kind, node, ...rest }: Extract<Fault, { node: number }>): string {
  const details = Object.entries(rest).map(([name, value]) => ` ${name} ${JSON.stringify(value)}`);
  return `${kind} node${node}${details.join('')}`;
}

function names(nodes: readonly number[]): string {
  return nodes.map((node) => `node${node}`).join(' ');
}
