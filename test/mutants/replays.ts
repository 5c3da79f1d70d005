/**
 * The schedules in test/schedules/regressions that once showed a fault of the simulator itself, mostly a false alarm, each
 * with what holds now. They are only replayed, because bugs are planted in the product alone.
 */
export const replays: Readonly<Record<string, string>> = {
  'banned-set': 'colocated resources may run apart if a strict rule bans one of them from every node',
  'slow-member-disk': 'with a quorum device, a commit may wait for a disk that is slow but works',
  'resumed-disk-grants': 'the bound begins again when grants resume on the heartbeat disk after a long break',
  'unfit-repaired': 'a resource that has failed on all nodes ends its back-off, although they were repaired',
  'killed-requirement': 'a dependant may wait for the last writes of its killed requirement',
  'killed-requirement-again': 'a VM may wait for the last writes of its killed requirement',
  'error-kept-out': 'a resource stays in error while all nodes run resources that it is kept apart from',
  'slow-remote-dependant': 'a recovery waits only ten seconds for a dependant on another node',
  'kept-until-view': 'with a quorum device and isolated=keep, a node hands over half a lease after the view has begun',
  'clean-up-during-upgrade':
    'a drained node is reset after a manual clean-up if its leader is too old to retry the stop',
  'retried-after-failover': 'a failover may take longer if the resource fails to start twice on its new node',
  'flapping-cable': 'nothing has to be committed while corosync forms a ring after each flap of a cable',
  'validation-before-shutdown':
    'a node whose fence devices are being validated stays off while the cluster is shut down',
  'rename-after-power-cycle': 'a node that is renamed during a power cycle gets its name when that has ended',
  'unprobed-start': 'a new resource is not started while its probes fail',
  'degraded-on-drbd': 'a VM on DRBD stays on a degraded node unless it may be restarted',
  'snapshot-over-stale-entry':
    'an uncommitted entry that the snapshot of a later view replaces does not count as committed',
  'vanished-beside-idle-node': 'a VM that has vanished waits for a lost node to which it may have been migrated',
  'requirement-died-unseen': 'a dependant may start on a requirement that has died while its driver could not be asked',
  'force-on-removed-node': 'no operator can force quorum on a node that its own corosync.conf does not list',
  'thawed-beside-unseen-copy': 'a frozen resource starts again although a user has started it on an unreachable node',
  'failover-awaits-slow-probe': 'a failover may take ten seconds longer while a probe of the resource is slow',
  'fork-without-forced-agent': 'lost nodes continue their own log while the agent of the forced node is down',
  'copy-after-crash': 'an operator stops a second copy that is only reported',
  'reset-while-connecting': "corosync works after a reset during the agent's connection to it",
  'storage-not-yet-watched': 'a node knows nothing of a storage before some resource needs it',
  'paused-in-error': 'a resource that was in error on a paused node may have run twice',
  'victim-not-yet-reported': 'the manager learns from the next report that a new VM needs a failed storage',
  'crash-during-pause': 'nothing crashes on a paused node',
  'nine-hung-probes': 'a failover may wait one more lease for more probes than a withdrawal can leave out',
  'failed-stop-in-hand-over': 'a resource whose stop has failed in a hand-over may be relocated',
  'storage-unknown-after-restart': 'a VM that is down may try a node whose agent has just started',
  'fenced-node-as-target': 'a fenced node that waits for its reboot takes no failover',
  'recovery-behind-dependant': 'a recovery waits ten seconds for a dependant that stops slowly',
  'mute-agent-with-device': 'a quorum that needs the device waits for an agent that only renews leases',
  'power-cycle-behind-halt': 'a node powers another on only once its log has got to the power cycle',
  'redefined-during-move': 'an operator may overfill a node by changing a resource there',
  'start-on-draining-node': 'a node that is drained for its reset takes no start',
  'first-start-beside-kept': 'a first start waits for an isolated node that keeps its resources',
  'start-during-power-off': 'an operator powers on a node that was powering off when the cluster was started',
  'agent-stopped-on-target': 'a VM may arrive on a node whose agent an operator has just stopped',
  'first-start-with-broken-driver': 'a first start waits for a node whose driver throws',
  'dependant-of-booting-vm': 'under max-booting, a dependant waits until the VM counts as booted',
  'paused-drbd-primary': 'a paused DRBD primary neither reads nor writes',
  'slow-monitors-take-turns': 'slow monitors that take turns at the workers starve nothing',
  'loss-trial-awaits-fence': 'the loss of a node whose resources cannot start is followed until it is fenced',
  'trial-beside-ordered-start': 'no forecast is tried while a start waits for a resource that finds no node',
  'removal-of-ignored-trial': 'the removal of an ignored resource succeeds while it keeps running',
  'trial-awaits-power-cycle': 'no forecast is tried before the power cycle of a node that is back has ended',
  'start-waits-for-reserved-memory': 'a start may wait for memory that a higher priority has reserved',
  'operator-migrates-to-degraded-node': 'Holdfast only records a migration that an operator has made',
  'fenced-node-keeps-ignored': 'a fenced node may stay up with a resource that is no longer managed',
  'huge-pages-count-once': 'the simulated kernel counts the memory of a VM in huge pages once',
  'shutdown-ends-late': 'the end of a shutdown begins a new failover',
  'stall-of-paused-node': 'the agent of a paused node cannot stall',
  'removed-nodes-have-quorum': 'a node that has booted waits while nodes that its force has removed have a quorum',
  'unasked-node-shuts-down': 'a first start waits for an isolated node until shortly after it has shut down',
  'ignored-during-removal': 'a resource that is set to ignored during its removal is left running',
  'reserved-by-equal': 'a dependant keeps its memory from a later resource of the same priority',
  'requirement-never-ready': 'a resource waits while the probe of an indirect requirement keeps failing',
  'power-off-without-commit':
    'an operator powers on a node that powered off for a cluster shutdown while it could not commit',
  'fenced-in-lost-log': 'a trial times the fencing that it has caused, and not an earlier one in a log that was lost',
  'recovery-waits-for-reserved-memory':
    'a recovery may wait for memory that a higher priority has reserved, two places down a start order',
  'failed-stop-awaits-device':
    'a resource that its isolated node cannot stop may wait for the quorum device, and then for the reset',
  'fenced-and-never-probed':
    'a fenced node may reset itself if every probe of its new agent has thrown until a moment ago',
  'restart-in-device-wait':
    'the wait for the quorum device starts over if all agents restart before their view has begun',
  'removed-and-ignored': 'a resource that one batch removes and sets to ignored is left running',
  'affinity-without-a-node': 'an affinity stays broken if the only node that its rules allow lacks the memory',
  'suspended-and-replaced':
    'a suspended node whose id another host has taken is not waited out, so an operator confirms that it is off',
  'only-other-node-has-just-booted':
    'a VM that is down may try a node without a network while no other node is known to have one',
  'ignored-copy-and-power-off':
    'an ignored VM that was started by hand on another node does not keep that node from being powered off',
  'release-ends-lease': 'a watchdog that could not be stopped is petted beyond the current lease',
  'isolated-after-reboot':
    'a node that has rebooted and is isolated hands over, so that a first start need not wait for it',
};
