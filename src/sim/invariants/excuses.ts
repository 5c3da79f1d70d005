/**
 * Every case in which the checker sees a broken promise and raises no alarm. An excuse needs a reason that an operator would
 * accept. Campaigns count them, because one that begins to fire more often is a finding.
 */

export const excuses = {
  // Safety.
  'lying-resource': 'a node believes a wrong answer of its resource agent, or did so within two minutes',
  'started-twice': 'a user has started a second copy of a running resource, and that copy has not ended yet',
  'forced-split':
    'after a forced quorum, the lost nodes were powered on and cannot reach the others, against which the status warns',
  'started-unseen': 'it was started manually on a node that could not be probed',
  'paused-unheard':
    'a node was paused with a resource in error, or just as it became idle, and cannot tell what ran after the pause',

  // The reset of a healthy node.
  unstoppable:
    'a stop has failed on the node, or its driver has not answered for two minutes, so only a reset ends the resource',
  'holds-back-failover':
    'its hand-over has outlasted two leases, and the resources that it has stopped cannot be released separately',
  'fenced-while-empty':
    'it could not hand over, was declared fenced while it ran neither its resources nor unmanaged guests, and has to reboot before it runs anything',
  'equal-rival': 'another group is at least as large, and one end of a bad link has to go',
  'recent-rival': 'such a group existed until a moment ago, and corosync needs time to form a new ring',
  'agentless-rival': 'corosync chose a ring with a node that has no agent, and so cannot leave; the status warns of it',
  'partner-left-ring': 'its quorum needs a node that had left the ring because of its own links',
  'conf-differs':
    'corosync.conf differs between the nodes or gives them no quorum, so corosync forms no ring; this excuses no reset of a node that shares the heartbeat disk',
  'blocked-pulses': 'a firewall blocks direct heartbeats, so leases depend on the ring; every status warns of that',

  // Decisions and failover while a fault lasts.
  'log-may-be-stale': 'the quorum needs the quorum device, and an absent node may have a newer log',
  'ring-forming': 'a cable has just been pulled, and corosync delivers nothing until it has formed a new ring',
  'ring-disturbed': 'a node without a working agent has bad links, and cannot leave the ring; the status warns of it',
  'lossy-pair':
    'of two nodes with a lossy link, one could leave only at the cost of its resources, and maybe the wrong one',
  'large-packets': 'a link has begun to drop large packets, which takes a minute to detect and work around',
  'failing-resource':
    'an operation on it or its set has just failed, or has failed and it has not run since, so it is backing off',
  'slow-operation': 'an operation on it or its set was made to take up to 40 s',
  'start-refused': 'it or its set has failed on a node that lacks something, or fails by design, so it is backing off',
  'broken-driver': 'it has not failed over, and a node whose driver throws cannot say whether it runs there',
  'unprotected-owner': 'it may be on a lost node that had no armed watchdog, so only an operator can prove it dead',
  'isolated-node-unasked':
    'it has never run, and may be running unmanaged on an isolated node that has not heard of it, keeps its resources, has a new agent, or has more slow probes or stuck stops than its slot can list',
  'late-hand-over':
    'its isolated node is still stopping or probing a resource from which it cannot be released separately',
  'broken-owner': 'its node is reachable, and after an exception only a reset could prove that it is not running there',
  'hypervisor-refuses':
    'its lost node was suspended, or has to be seen running for the takeover time, and the hypervisor cannot power it off',
  'sick-owner': 'its node holds a lease although it is faulty, which adds a minute at most',
  'kept-until-view': 'its isolated node keeps it until the others have a view, which waits for the quorum device',
  'workers-hang': 'operations that hang hold all workers that max_workers allows',
  'ring-interrupted': 'another node keeps breaking the ring, which has not worked for 20 s since the failover was due',
  'no-free-worker': 'it has waited for one of the workers that max_workers allows',
  'max-booting': 'it has waited for VMs that were booting, as max-booting demands',
  'requirement-unready': 'it has waited for the health probe of a resource that starts before it',
  'slow-probe': 'it has waited for a probe that looks for a running copy',
  'dependant-stops': 'it has waited up to ten seconds for the stop of a dependant',

  // The order of stops.
  disarmed: 'the operator has disarmed the cluster, so a dependant on another node must be left as it is',
  'recovery-waited': 'a requirement is down, and its restart has waited ten seconds for a dependant on another node',

  // Fence devices.
  'quorum-just-lost': 'the node that sent the power-off could not yet know that it had lost quorum',
  'unheard-boot':
    'the power-off hit a later boot that the sender had not begun, and to its BMC a booting server looks like a hung one',
  'no-power-path': 'no healthy agent knows of the power cycle, or the BMC has not worked for long enough',

  // Evacuation.
  'stale-move': 'the move was decided in an earlier view, and a committed entry cannot be undone',
  'no-network-anywhere': 'the VM has no network on its current node either, as far as that node could have reported',
  'mute-switch': 'it takes two nodes that hear each other to prove that a switch port forwards nothing',
  'storage-not-mounted':
    'the storage of a VM cannot be checked on a node before the resource that provides it runs there',
  'device-loss-unseen': 'the other nodes have lost the quorum device, but their corosync still counts its vote',

  // Settling after the repair.
  'reset-twice': 'two nodes were already reset for a resource that cannot be stopped',
  'fails-for-good': 'the resource cannot be stopped, or fails to start more often than it is tried',
  'move-backs-off': 'a move has failed, and the next attempt is minutes away',
  'supply-on-probation':
    'the better node lost its storage or network, or heard no beacons there, within the last ten minutes',
  'node-keeps-crashing': 'the better node was lost twice or more within two hours',

  // The repair does what only an operator can.
  'operator-starts-corosync': 'after two failed rejoins, a node would stay out of the ring for minutes',
  'operator-confirms-off': 'a replaced host had no armed watchdog, was suspended, or ran an unmanaged resource',
  'operator-forces-quorum': 'a store was lost that may have been the only one with the newest log',
  'operator-sets-log-aside': 'the log of another cluster, or of an abandoned forced quorum, is never replaced unasked',
  'operator-resets-hung-node': 'an operation has left a process that is stuck in the kernel',
  'operator-powers-on': 'the node is in maintenance, removed or replaced, or the log with its power cycle was lost',
} as const;

export type Excuse = keyof typeof excuses;

/** For each excuse that may apply to an alarm, whether it does. */
export type Pleas = Partial<Record<Excuse, boolean>>;

/** Returns the first excuse that applies. */
export function excuseIn(pleas: Pleas): Excuse | undefined {
  return (Object.keys(pleas) as Excuse[]).find((name) => pleas[name]);
}
