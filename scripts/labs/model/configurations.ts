/** The configurations of the model in `src/model`, each with the result that it must have. */

/** The names of the model's assertions. `noFailover` and `noThaw` are meant to fail, which shows that these are reachable. */
export type Property =
  | 'oneCopy'
  | 'ownerStarts'
  | 'logStable'
  | 'logKept'
  | 'leaseKept'
  | 'poweredBackOn'
  | 'quorumRuns'
  | 'survivorRuns'
  | 'forcedRuns'
  | 'changeEnds'
  | 'currentRuns'
  | 'noSplitBrain'
  | 'neverResumed'
  | 'terminates'
  | 'noThaw'
  | 'noFailover';

export interface Configuration {
  readonly name: string;
  /** The number of faults and repairs in one run. */
  readonly events: number;
  /** Macros for Spin's `-D`. */
  readonly switches: readonly string[];
  readonly properties: readonly Property[];
  /** The property that must be violated; null if all must hold. */
  readonly violates: Property | null;
  /** Default: cluster.pml. */
  readonly file?: string;
}

function holds(name: string, events: number, switches: string, properties: readonly Property[]): Configuration {
  return { name, events, switches: switches.split(' '), properties, violates: null };
}

function fails(name: string, events: number, switches: string, violates: Property): Configuration {
  return { name, events, switches: switches.split(' '), properties: [violates], violates };
}

function inFile(file: string): (configuration: Configuration) => Configuration {
  return (configuration) => ({
    ...configuration,
    switches: configuration.switches.filter((each) => each !== ''),
    file,
  });
}

const ofDrbd = inFile('drbd.pml');
const ofVms = inFile('suspension.pml');

const safety: readonly Property[] = ['oneCopy', 'ownerStarts', 'logStable'];
const progress: readonly Property[] = [...safety, 'quorumRuns', 'terminates'];
const survival: readonly Property[] = [...progress, 'leaseKept', 'survivorRuns'];
const flapping = 'DISK NETWORK FLAP';
const keeping = 'DISK KEEP NETWORK POWER DISK_LOSS';
const fencing = 'FENCE NETWORK POWER RESTART';
const reading = 'FENCE FOUND_OFF NETWORK POWER';
const twoNodes = 'DEVICE NETWORK POWER RESTART';
const absence = 'DEVICE ABSENCE NETWORK POWER RESTART';
const twoStores = `${twoNodes} FULL_STORE LOST_STORE`;
const forced: readonly Property[] = [...safety, 'forcedRuns', 'terminates'];
const changed: readonly Property[] = [...safety, 'leaseKept', 'changeEnds', 'terminates'];
const forcing = 'FORCE DEVICE OUTAGE_POWER OUTAGE_STORE NETWORK POWER';
const lostMajority = 'FORCE OUTAGE_POWER AFTER_FORCE NETWORK';
const lostStores = 'FORCE OUTAGE_STORE AFTER_FORCE NETWORK';
const splitForce = 'FORCE OUTAGE_MIXED AFTER_FORCE NETWORK';
const replacing = `${twoNodes} NEW_NODES=5`;
const shrinking = 'DEVICE NEW_NODES=1 NETWORK POWER RESTART';
const leased: readonly Property[] = [...safety, 'leaseKept'];
const slow = 'SLOW_STORE NETWORK POWER RESTART';
const halting = 'HALT DISK NETWORK RESTART';
const breaking = 'BROKEN NETWORK POWER RESTART';
const twoLogs = 'FORCE TWO_LOGS OUTAGE_POWER FORCED_DIES SURVIVOR=2';

export const configurations: readonly Configuration[] = [
  // The protocol as the core implements it.
  holds('three-nodes', 3, 'NETWORK POWER RESTART LOST_STORE', progress),
  holds('hand-over', 3, flapping, progress),
  holds('hand-over-long', 4, `${flapping} RESTART`, safety),
  holds('slow-probe', 3, `${flapping} SLOW_PROBE`, progress),
  holds('slow-stop', 3, `${flapping} SLOW_PROBE SLOW_STOP DISK_LOSS`, progress),
  holds('guests', 3, `${flapping} GUESTS`, progress),
  holds('guests-device', 2, 'DEVICE NETWORK GUESTS', safety),
  holds('disk', 2, 'DISK NETWORK POWER RESTART LOST_STORE DISK_LOSS', progress),
  holds('held-back', 3, 'DISK NETWORK RESTART HELD_BACK', progress),
  holds('keep', 3, keeping, safety),
  holds('keep-runs', 2, 'DISK KEEP NETWORK POWER', progress),
  holds('fence', 2, fencing, [...progress, 'poweredBackOn']),
  holds('found-off', 2, reading, [...safety, 'poweredBackOn']),
  holds('device', 3, twoNodes, survival),
  holds('device-stores', 4, twoStores, safety),
  holds('device-absence', 3, absence, progress),
  holds('partner-full', 2, 'DEVICE RESTART FULL_STORE', survival),
  holds('partner-empty', 3, 'DEVICE RESTART LOST_STORE', survival),
  holds('device-fence', 2, `${twoNodes} FENCE`, [
    ...safety,
    'leaseKept',
    'quorumRuns',
    'survivorRuns',
    'poweredBackOn',
  ]),
  holds('force-majority', 1, lostMajority, forced),
  holds('force-stores', 2, lostStores, forced),
  holds('force-split', 3, splitForce, safety),
  holds('force-device', 2, `${forcing} WIPE`, [...safety, 'forcedRuns']),
  holds('force-twice', 1, `${forcing} FORCES=2`, forced),
  holds('votes-replace', 1, replacing, [...safety, 'leaseKept', 'changeEnds']),
  holds('votes-shrink', 1, shrinking, changed),
  holds('slow', 2, slow, [...leased, 'quorumRuns']),
  holds('slow-long', 3, 'SLOW_STORE NETWORK RESTART', leased),
  holds('slow-disk', 2, 'SLOW_STORE DISK NETWORK RESTART', safety),
  holds('halt', 2, 'HALT NETWORK POWER RESTART', [...leased, 'quorumRuns']),
  holds('halt-disk', 2, halting, leased),
  holds('halt-device', 2, `HALT ${twoNodes}`, leased),
  holds('broken', 2, breaking, [...progress, 'leaseKept']),
  holds('broken-device', 2, `${breaking} DEVICE`, [...progress, 'leaseKept']),
  holds('two-logs', 2, `${twoLogs} NETWORK RESTART`, [...safety, 'logKept']),
  holds('two-logs-asked', 1, 'FORCE TWO_LOGS OUTAGE_MIXED AFTER_FORCE', [...safety, 'logKept']),
  holds('two-logs-removed', 2, `${twoLogs} REMOVED NETWORK RESTART`, [...safety, 'logKept']),
  ofDrbd(holds('drbd', 5, '', ['currentRuns', 'noSplitBrain'])),
  ofDrbd(holds('drbd-force', 4, 'FORCE', ['currentRuns'])),
  ofVms(holds('suspension', 8, '', ['oneCopy', 'neverResumed'])),

  // Planted bugs, each within the bounds of a configuration that holds without it, except `bug-votes` with two events.
  fails('bug-hand-over', 3, `${flapping} BUG_HAND_OVER`, 'oneCopy'),
  fails('bug-early-catch-up', 3, 'DISK NETWORK BUG_EARLY_CATCH_UP', 'oneCopy'),
  fails('bug-any-view', 3, `${flapping} HELD_BACK BUG_ANY_VIEW`, 'oneCopy'),
  fails('bug-uncovered', 1, `${flapping} SLOW_PROBE BUG_UNCOVERED`, 'oneCopy'),
  fails('bug-fenced-target', 3, `${flapping} GUESTS BUG_FENCED_TARGET`, 'quorumRuns'),
  fails('bug-one-report', 1, 'NETWORK BUG_ONE_REPORT', 'oneCopy'),
  fails('bug-unconfirmed-off', 1, `${fencing} BUG_UNCONFIRMED_OFF`, 'oneCopy'),
  fails('bug-no-reading', 1, `${reading} BUG_NO_READING`, 'oneCopy'),
  fails('bug-no-device-wait', 3, `${twoNodes} BUG_NO_DEVICE_WAIT`, 'oneCopy'),
  fails('bug-old-slot', 3, `${flapping} BUG_OLD_SLOT`, 'ownerStarts'),
  fails('bug-counts-lost-store', 3, 'NETWORK LOST_STORE BUG_COUNTS_LOST_STORE', 'logStable'),
  fails('bug-ignores-gap', 3, `${twoNodes} BUG_IGNORES_GAP`, 'logStable'),
  fails('bug-confirms-any-peer', 4, `${twoNodes} BUG_CONFIRMS_ANY_PEER`, 'logStable'),
  fails('bug-absent-keeps-hold', 4, 'DEVICE POWER FULL_STORE BUG_ABSENT_KEEPS_HOLD', 'logStable'),
  fails('bug-early-hold', 4, `${twoNodes} BUG_EARLY_HOLD`, 'logStable'),
  fails('bug-pause-leaves-no-gap', 2, `${absence} BUG_PAUSE_LEAVES_NO_GAP`, 'logStable'),
  fails('bug-always-inherits', 2, `${absence} BUG_ALWAYS_INHERITS`, 'logStable'),
  fails('bug-restart-ends-hold', 2, `${absence} BUG_RESTART_ENDS_HOLD`, 'quorumRuns'),
  fails('bug-survivor-forgets', 2, 'DEVICE POWER BUG_SURVIVOR_FORGETS', 'survivorRuns'),
  fails('bug-kept-before-start', 2, 'DISK KEEP NETWORK POWER BUG_KEPT_BEFORE_START', 'quorumRuns'),
  fails('bug-no-lease-by-vote', 1, `${twoNodes} BUG_NO_LEASE_BY_VOTE`, 'leaseKept'),
  fails('bug-no-view-no-echo', 2, 'DEVICE RESTART LOST_STORE BUG_NO_VIEW_NO_ECHO', 'leaseKept'),
  fails('bug-only-leader-powers-on', 2, `${fencing} BUG_ONLY_LEADER_POWERS_ON`, 'poweredBackOn'),
  fails('bug-forgets-late-off', 2, `${fencing} BUG_FORGETS_LATE_OFF`, 'poweredBackOn'),
  fails('bug-never-takes-over', 1, 'POWER BUG_NEVER_TAKES_OVER', 'quorumRuns'),
  fails('bug-endless-views', 0, `${twoNodes} BUG_ENDLESS_VIEWS`, 'terminates'),
  fails('bug-force-ignores-news', 1, `${lostMajority} BUG_IGNORES_NEWS`, 'oneCopy'),
  fails('bug-force-follows-older', 3, `${splitForce} BUG_FOLLOWS_OLDER`, 'oneCopy'),
  fails('bug-force-no-probe', 2, `${forcing} BUG_NO_PROBE`, 'oneCopy'),
  fails('bug-force-probes-view', 1, `${lostStores} BUG_PROBES_VIEW_ONLY`, 'oneCopy'),
  fails('bug-force-non-voter-runs', 2, `${forcing} WIPE BUG_NON_VOTER_RUNS`, 'oneCopy'),
  fails('bug-force-old-log-wins', 2, `${forcing} BUG_OLD_LOG_WINS`, 'logStable'),
  fails('bug-force-never-runs', 0, `${forcing} BUG_NO_OWN_LEASE`, 'forcedRuns'),
  fails('bug-votes-new-side', 2, `${replacing} BUG_ONLY_NEW_SIDE`, 'oneCopy'),
  fails('bug-votes-hold', 2, `${replacing} BUG_HOLD_WITHOUT_VOTE`, 'oneCopy'),
  fails('bug-votes-early-end', 2, `${replacing} BUG_EARLY_COMPLETION`, 'oneCopy'),
  fails('bug-votes-no-wait', 2, `${replacing} BUG_NO_CHANGE_WAIT`, 'oneCopy'),
  fails('bug-votes-not-cast', 2, `${replacing} BUG_NO_CAST_VOTE`, 'oneCopy'),
  fails('bug-votes-one-proof', 1, `${shrinking} BUG_PROOF_OF_ONE_SIDE`, 'logStable'),
  fails('bug-votes-no-device', 0, `${replacing} BUG_NO_DEVICE_IN_CHANGE`, 'changeEnds'),
  fails('bug-forgets-members', 2, `${slow} BUG_FORGETS_MEMBERS`, 'leaseKept'),
  fails('bug-slow-early-ack', 3, 'SLOW_STORE NETWORK RESTART BUG_EARLY_ACK', 'logStable'),
  fails('bug-slow-left-out', 2, `${slow} BUG_SLOW_LEFT_OUT`, 'leaseKept'),
  fails('bug-halted-starts', 2, `${halting} BUG_HALTED_STARTS`, 'oneCopy'),
  fails('bug-halted-no-grants', 2, `${halting} BUG_HALTED_NO_GRANTS`, 'leaseKept'),
  fails('bug-keeps-office', 2, `${breaking} BUG_KEEPS_OFFICE`, 'quorumRuns'),
  fails('bug-reclaims-office', 1, `${breaking} BUG_RECLAIMS_OFFICE`, 'terminates'),
  fails('bug-rotates-office', 1, `${breaking} BUG_ROTATES_OFFICE`, 'terminates'),
  fails('bug-force-always-wins', 1, `${twoLogs} BUG_FORCE_ALWAYS_WINS`, 'logKept'),
  fails('bug-overrules-running', 2, `${twoLogs} BUG_OVERRULES_RUNNING`, 'oneCopy'),
  fails('bug-discards-running', 2, `${twoLogs} BUG_DISCARDS_RUNNING`, 'oneCopy'),
  fails('bug-removed-give-way', 1, `${twoLogs} REMOVED BUG_REMOVED_GIVE_WAY`, 'logKept'),
  fails('bug-removed-unheard', 1, `${twoLogs} REMOVED BUG_REMOVED_UNHEARD`, 'oneCopy'),
  ofDrbd(fails('bug-drbd-no-record', 2, 'BUG_NO_RECORD', 'currentRuns')),
  ofDrbd(fails('bug-drbd-split-brain', 2, 'BUG_NO_RECORD', 'noSplitBrain')),
  ofDrbd(fails('bug-drbd-no-disk-check', 2, 'BUG_NO_DISK_CHECK', 'currentRuns')),
  ofDrbd(fails('bug-drbd-stale-vouches', 2, 'BUG_STALE_VOUCHES', 'currentRuns')),
  ofDrbd(fails('bug-drbd-no-index', 2, 'BUG_NO_INDEX', 'currentRuns')),
  ofDrbd(fails('bug-drbd-skips-commit', 2, 'BUG_SKIPS_COMMIT', 'currentRuns')),
  ofDrbd(fails('bug-drbd-force-log', 3, 'FORCE BUG_FORCE_TRUSTS_LOG', 'currentRuns')),
  ofDrbd(fails('bug-drbd-force-role', 3, 'FORCE BUG_FORCE_TRUSTS_ROLE', 'currentRuns')),
  ofVms(fails('bug-vm-saved-is-off', 1, 'BUG_SAVED_IS_OFF', 'oneCopy')),
  ofVms(fails('bug-vm-no-watch', 1, 'BUG_NO_WATCH', 'oneCopy')),
  ofVms(fails('bug-vm-one-reading', 3, 'BUG_ONE_READING', 'oneCopy')),
  ofVms(fails('bug-vm-forgets', 3, 'BUG_FORGETS_SUSPENSION', 'oneCopy')),
  ofVms(fails('bug-vm-resumed', 1, 'BUG_STARTS_SUSPENDED', 'neverResumed')),

  // Each proof leads to a failover, so the properties do not hold merely because nothing moves.
  fails('reach-takeover', 1, 'NETWORK PROOF=BY_TAKEOVER', 'noFailover'),
  fails('reach-reboot', 1, 'POWER PROOF=BY_REBOOT', 'noFailover'),
  fails('reach-release', 1, `${flapping} PROOF=BY_RELEASE`, 'noFailover'),
  fails('reach-fence-device', 1, 'FENCE NETWORK PROOF=BY_DEVICE', 'noFailover'),
  fails('reach-quorum-device', 1, 'DEVICE NETWORK PROOF=BY_TAKEOVER', 'noFailover'),
  fails('reach-both-devices', 1, 'DEVICE FENCE NETWORK PROOF=BY_DEVICE', 'noFailover'),
  fails('reach-force', 0, 'FORCE OUTAGE_POWER NETWORK PROOF=BY_PROBE', 'noFailover'),
  fails('reach-new-votes', 1, 'DEVICE POWER NEW_NODES=5', 'noFailover'),
  ofDrbd(fails('reach-drbd', 1, '', 'noFailover')),
  ofDrbd(fails('reach-drbd-thaw', 2, 'FORCE', 'noThaw')),
  ofVms(fails('reach-vm-suspended', 1, 'AFTER_SUSPENSION=1', 'noFailover')),
  ofVms(fails('reach-vm-no-hypervisor', 2, 'AFTER_SUSPENSION=0', 'noFailover')),
];

/** Returns the configurations that have one of these names, or whose name begins with one and a hyphen; all for none. */
export function select(names: readonly string[]): Configuration[] {
  const chosen = names.flatMap((name) => {
    const exact = configurations.filter((each) => each.name === name);
    const found = exact.length > 0 ? exact : configurations.filter((each) => each.name.startsWith(`${name}-`));
    if (found.length === 0) throw new Error(`there is no configuration '${name}': see --help`);
    return found;
  });
  return configurations.filter((each) => names.length === 0 || chosen.includes(each));
}
