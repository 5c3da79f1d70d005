/**
 * Marks the situations that a test campaign has to reach. The fuzzer also injects faults right after them. A mark decides
 * nothing, and outside the simulator nobody listens.
 */

export const marks = {
  // The log.
  'view-change-begun': 'a candidate asks for a new view',
  'log-fetched': 'a new leader fetches the newest log from another node',
  'view-without-answer': 'a view begins with a member whose disk has not confirmed the epoch',
  'entries-replaced': 'a new view replaces entries that were not committed',
  'log-compacted': 'a node folds its committed entries into a snapshot',
  'snapshot-installed': 'a node replaces its committed state by that of another',
  'log-halted': 'an entry throws, and halts the log',
  'entry-dropped': 'an entry that throws is left out of a salvaged log',
  'replica-resynchronized': 'a diverged or halted replica gets the state of another',
  'disk-overdue': 'a write to the store takes too long',
  'quorum-forced': 'a view begins with a forced quorum',
  'forced-beside-running': 'quorum is forced on a node that holds a resource',
  'logs-conflict': 'a node hears one whose log is foreign or has forked',
  'votes-changing': 'a change of the electorate is proposed',
  'leader-unfit': 'a leader that cannot decide gives way',

  // Leases and fencing.
  'lease-near-end': 'a node is about to be reset',
  'lease-saved': 'a lease is renewed shortly before its end',
  'ring-left-or-rejoined': 'a node stops or starts its corosync because of its links',
  'hand-over-begun': 'an isolated node stops its resources',
  withdrawn: 'an isolated node has stopped its resources, and says so',
  'taken-over': 'a node is proved dead by waiting',
  'fenced-boot-alive': 'a boot learns that it was declared fenced',
  'power-state-read': 'the power state of a silent node is read',
  'found-off': 'a silent node has read as off twice',
  'found-suspended': 'a lost node is reported as paused or saved',
  'power-off-begun': 'a fence device is told to power a node off',
  'powered-on-without-quorum': 'a node is powered on although nothing commits',
  'self-reset': 'a node resets itself to end a resource that cannot be stopped',
  'shutdown-announced': 'a node prepares to go down',
  'lrm-broken': 'an agent carries on without its LRM',

  // Resources.
  'probes-repeated': 'a start or a removal has waited so long that it needs new probes',
  'change-applied': 'a resource has stopped for a change of its parameters, and gets the new ones',
  'removal-awaits-probes': 'a removed resource is kept, because a node has not probed it',
  'resource-vanished': 'all nodes have to look for a resource that has left its node',
  'migration-adopted': 'a migration outside Holdfast is recorded',
  'second-copy-stopped': 'a node stops its copy of a resource that runs elsewhere',
  'error-retried': 'a resource in the state error is tried again',
  'memory-short': 'no node has the memory for a start',
  evicted: 'a rebooted node has no memory for one of its resources',
  evacuated: 'a VM has to leave a degraded node',
  shedding: 'an overcommitted node offers a resource',
  balanced: 'a resource is chosen to balance the load',
  'stop-awaits-dependant': 'an operation waits for a resource that requires it',
  'replica-alone': 'a DRBD primary records that it writes without its peer',
  'replica-accepted': 'an operator accepts a stale DRBD replica',

  // A rolling reboot.
  'reboot-granted': 'the manager lets a node reboot',
  'reboot-halted': 'the manager pauses a rolling reboot',
} as const;

export type Mark = keyof typeof marks;

export function isMark(name: string): name is Mark {
  return Object.hasOwn(marks, name);
}

let listener: ((name: Mark) => void) | null = null;

/** Says that the situation has come about. */
export function sometimes(name: Mark): void {
  listener?.(name);
}

/** There is one listener for all nodes of the process; null: none. */
export function listenToMarks(next: typeof listener): void {
  listener = next;
}
