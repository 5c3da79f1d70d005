import type { Bug, Change } from './plant.js';

/** A schedule that once broke a rule of the random runs, and the change that takes its fix out of the source. */
export interface Regression extends Change, Pick<Bug, 'also'> {
  /** What holds with the fix. */
  readonly title: string;
}

const failover = 'src/sim/invariants/rules/failover.ts';
const order = 'src/core/lrm/order.ts';

const killedRequirement: Change = {
  file: failover,
  code: 'if (allRequirementsOf(state, service).some(isKilled)) return [];',
  replacement: '',
};

const unlinkedRemoval: Change = {
  file: 'src/core/state/workloads.ts',
  code: 'if (this.#byTrait.size === 0 || ',
  replacement: "if (this.#byTrait.has('entry unknown') || ",
};

const wholeWithdrawal: Omit<Regression, 'title'> = {
  file: 'src/core/manager/nodes.ts',
  code: 'Object.values(state.services).filter(isThere);',
  replacement: "Object.values(state.services).filter((each) => isThere(each) || each.state !== 'ignored');",
  also: {
    file: 'src/core/manager/services/services.ts',
    code: 'return resource.targetBootId === null && covers(withdrawal, resource);',
    replacement: 'return false;',
  },
};

/**
 * By the name of the schedule in test/fixtures/sim. Each must pass with its fix (test/sim/fuzz/schedules.slow.test.ts),
 * and fail without it (`npm run mutants`), because a change of timing can make a schedule miss its bug.
 */
export const regressions: Readonly<Record<string, Regression>> = {
  'banned-set': {
    title: 'colocated resources may run apart if a strict rule bans one of them from every node',
    file: 'src/sim/fuzz/liveness.ts',
    code: 'if (!Object.values(state.nodes).some(isAllowed)) return [];',
    replacement: '',
  },
  'slow-watchdog-leader': {
    title: 'a leader with a slow watchdog still powers off a lost node',
    file: 'src/core/fencing/budget.ts',
    code: 'Math.min(ownMs, wantedEffectiveMs(fenceBoundMs))',
    replacement: 'ownMs',
  },
  'slow-member-disk': {
    title: 'with a quorum device, a commit may wait for a disk that is slow but works',
    file: 'src/sim/invariants/rules/decisions.ts',
    code: 'answerMs + writeMs',
    replacement: 'answerMs',
  },
  'booting-rival': {
    title: 'a node keeps a short lease when a booting node with a bad link takes its place in the ring',
    file: 'src/core/fencing/lease.ts',
    code: 'grants.lastIncarnations.get(nodeId) === incarnation',
    replacement: 'grants.echoes.get(nodeId)?.incarnation === incarnation',
  },
  'view-waits-for-device': {
    title: 'a node outside the view keeps its lease while the next view waits for the quorum device',
    file: 'src/core/node/progress.ts',
    code: ' && !awaitsDeviceView(cluster)',
    replacement: '',
  },
  'unstoppable-refuge': {
    title: 'a VM without storage is evacuated to a node that cannot stop another one',
    file: 'src/core/placement/filters.ts',
    code: 'members.some(isDegraded) ? null : unstoppable(node)',
    replacement: 'unstoppable(node)',
  },
  'unstoppable-last-refuge': {
    title: 'a VM without storage is evacuated to a node whose reset would strand another one',
    file: 'src/core/manager/round.ts',
    code: 'isStuck && this.toReset === null ? placementOf(input, this.pending, false) : withoutStuckNodes',
    replacement: 'withoutStuckNodes',
  },
  'deaf-refuge': {
    title: 'no VM is evacuated to a node that has never heard a beacon while another node hears them',
    file: 'src/core/manager/health/faults.ts',
    code: 'deafS === null && hearing.length === 0',
    replacement: 'deafS === null && !isIsolated',
  },
  'resumed-disk-grants': {
    title: 'the bound begins again when grants resume on the heartbeat disk after a long break',
    file: 'src/sim/world/world.ts',
    code: 'this.pulseDisk === null ? lastingMs : node.longestBoundMs',
    replacement: 'lastingMs',
  },
  'killed-dependant-restart': {
    title: 'a killed dependant is recognised after an agent restart',
    file: order,
    code: "cause === 'last-writes' || cause === 'no-answer'",
    replacement: "cause === 'last-writes' && isDown(local)",
    // A late hand-over would keep the lease meanwhile.
    also: {
      file: 'src/core/node/heartbeat-disk/isolation.ts',
      code: 'if (late === null ||',
      replacement: 'if (true ||',
    },
  },
  'rename-before-upgrade': {
    title: 'a renamed resource waits for the old one, although the log is too old to link them',
    ...unlinkedRemoval,
  },
  'unfit-repaired': {
    title: 'a resource that has failed on all nodes ends its back-off, although they were repaired',
    file: failover,
    code: 'resources.refused.has(each)',
    replacement: 'resources.unfit.some((one) => one.sid === each)',
  },
  'rename-during-upgrade': {
    title: 'a renamed resource waits for the old one when the cluster version is raised meanwhile',
    ...unlinkedRemoval,
  },
  'stray-died': {
    title: 'a resource that was started manually is not adopted after it has died',
    file: 'src/core/lrm/duplicates.ts',
    code: 'isDue : isStale',
    replacement: 'isDue : false',
    // The background probes find that out too.
    also: { file: 'src/core/lrm/duplicates.ts', code: ' || seeksNode(resource.state));', replacement: ');' },
  },
  'void-stop': {
    title: 'a stop that waits for a stuck dependant is withdrawn when it is no longer needed',
    file: 'src/core/manager/services/services.ts',
    code: 'isOnSteadyNode && stopIfNeeded(resource, round) === undefined',
    replacement: 'false',
  },
  'kill-past-stuck-dependant': {
    title: 'an evacuation by kill does not wait for a dependant that cannot be stopped',
    file: order,
    code: ' || isDoomed(lrm, resource)',
    replacement: ' || isToBeKilled(resource)',
  },
  'dependant-just-managed': {
    title: 'a stop waits for a dependant that was ignored until a moment ago',
    file: order,
    code: "isOrderManaged ? 'unassigned'",
    replacement: 'isOrderManaged ? null',
  },
  'killed-requirement': {
    title: 'a dependant may wait for the last writes of its killed requirement',
    ...killedRequirement,
  },
  'killed-requirement-again': {
    title: 'a VM may wait for the last writes of its killed requirement',
    ...killedRequirement,
  },
  'room-just-taken': {
    title: 'a resource makes no room on a node to which one that is kept apart from it has just been sent',
    file: 'src/core/manager/planner/planner.ts',
    code: 'const { nodeId: targetId, reason } = selectFor(intent, round);',
    replacement:
      "const { nodeId: targetId, reason } = { ...selectFor(intent, round), ...(intent.cause === 'room' && { nodeId: intent.targetId }) };",
    // That limit alone postpones the move, because the other resource is moving.
    also: {
      file: 'src/core/manager/planner/planner.ts',
      code: '!isPostponed(causes[cause], round)',
      replacement: "!isPostponed(cause === 'room' ? { ...causes[cause], limit: undefined } : causes[cause], round)",
    },
  },
  'error-kept-out': {
    title: 'a resource stays in error while all nodes run resources that it is kept apart from',
    file: 'src/sim/fuzz/liveness.ts',
    code: ' || isKeptOut(world.state, rules, sid)',
    replacement: '',
  },
  'slow-remote-dependant': {
    title: 'a recovery waits only ten seconds for a dependant on another node',
    file: 'src/sim/invariants/rules/workloads.ts',
    code: 'hasHeld(dependant.sid, recoveryMs)',
    replacement: 'hasHeld(dependant.sid, 1e9)',
  },
  'kept-until-view': {
    title: 'with a quorum device and isolated=keep, a node hands over half a lease after the view has begun',
    file: failover,
    code: 'owners.some(isKeptForNow)',
    replacement: 'false',
  },
  'dependant-being-monitored': {
    title: 'a dependant is stopped at once if its requirement has failed during its own monitor',
    file: 'src/core/lrm/reconcile.ts',
    code: 'isAnySkipped ||= resource.requires.length > 0;',
    replacement: '',
  },
  'stopped-requirement-migrates': {
    title: 'a dependant waits for a requirement that is down on its node, although the log has that migrating',
    file: order,
    code: 'return local === undefined || !isDown(local);',
    replacement: 'return true;',
  },
  'clean-up-during-upgrade': {
    title: 'a drained node is reset after a manual clean-up if its leader is too old to retry the stop',
    file: 'src/sim/invariants/rules/resets.ts',
    code: ' || isAwaited),',
    replacement: '),',
  },
  'slow-foreign-probe': {
    title: "an isolated node hands over although its probe of another node's resource outlasts its lease",
    file: 'src/core/node/heartbeat-disk/isolation.ts',
    code: '|| lrm.unknown.size > mostUnprobed',
    replacement: '|| lrm.unknown.size > 0',
  },
  'retried-after-failover': {
    title: 'a failover may take longer if the resource fails to start twice on its new node',
    file: failover,
    code: 'isRetried || ',
    replacement: '',
  },
  'flapping-cable': {
    title: 'nothing has to be committed while corosync forms a ring after each flap of a cable',
    file: 'src/sim/invariants/rules/decisions.ts',
    code: "fault.kind === 'cable' && !fault.plugged",
    replacement: 'false',
  },
  'validation-before-shutdown': {
    title: 'a node whose fence devices are being validated stays off while the cluster is shut down',
    file: 'src/sim/invariants/rules/fence-devices.ts',
    code: " && (this.#world.state.shutdown?.phase ?? 'starting') === 'starting'",
    replacement: '',
  },
  'rename-after-power-cycle': {
    title: 'a node that is renamed during a power cycle gets its name when that has ended',
    file: 'src/sim/fuzz/liveness.ts',
    code: 'record.name !== name',
    replacement: 'false',
  },
  'slow-ocf-stop': {
    title: 'an isolated node keeps a short lease until the stop of an OCF resource has ended',
    file: 'src/core/node/heartbeat-disk/grants.ts',
    code: 'disk.slots.get(nodeId)?.pulse.needsTime === true',
    replacement: 'false',
  },
  'slow-commit-index': {
    title: 'a slow disk does not keep each command waiting while it stores that the last one is committed',
    file: 'src/core/log/saving.ts',
    code: '500 + 2 * slowSaveMs',
    replacement: '500',
  },
  'unprobed-start': {
    title: 'a new resource is not started while its probes fail',
    file: 'src/sim/fault-injection.ts',
    code: ' && !isAwaited',
    replacement: '',
  },
  'unprobed-migration': {
    title: 'an isolated node is not reset for a slow probe of a VM that migrates between other nodes',
    ...wholeWithdrawal,
  },
  'stranger-in-the-ring': {
    title: 'of the two ends of a bad link, the node with the log of another cluster leaves the ring',
    file: 'src/core/node/pulses.ts',
    code: 'foreignIds.length > 0 &&',
    replacement: 'false &&',
  },
  'degraded-on-drbd': {
    title: 'a VM on DRBD stays on a degraded node unless it may be restarted',
    file: failover,
    code: 'drbd !== undefined &&',
    replacement: 'false &&',
  },
  'unprobed-failover': {
    title: 'an isolated node is not reset for a slow probe of a resource that runs nowhere',
    ...wholeWithdrawal,
  },
  'snapshot-over-stale-entry': {
    title: 'an uncommitted entry that the snapshot of a later view replaces does not count as committed',
    file: 'src/sim/invariants/invariants.ts',
    code: 'from.viewEpoch === to.viewEpoch ? from : to',
    replacement: 'from',
  },
  'start-on-lost-requirement': {
    title: 'a resource is not started on a requirement that is no longer requested to run',
    file: 'src/core/manager/services/requirements.ts',
    code: 'round.lostRequirement(resource) ??',
    replacement: '',
  },
  'deaf-node': {
    title: 'a resource fails over from a node that sends but receives nothing',
    file: 'src/core/node/grants.ts',
    code: '(pulses === countedPulses ? nodeId : [])',
    replacement: '(pulses > countedPulses ? nodeId : [])',
  },
  'broken-leader': {
    title: 'a healthy quorum commits although the leader throws at every command',
    file: 'src/core/node/leads-last.ts',
    code: 'return givesWay || ',
    replacement: 'return ',
  },
  'vanished-beside-idle-node': {
    title: 'a VM that has vanished waits for a lost node to which it may have been migrated',
    file: 'src/sim/invariants/rules/failover.ts',
    code: ' || mayHaveMoved);',
    replacement: ');',
  },
  'requirement-died-unseen': {
    title: 'a dependant may start on a requirement that has died while its driver could not be asked',
    file: 'src/sim/invariants/rules/workloads.ts',
    code: "if (why === 'stopped') this.#stopped.add(sid);",
    replacement: "if (operation === 'stop') this.#stopped.add(sid);",
  },
  'force-on-removed-node': {
    title: 'no operator can force quorum on a node that its own corosync.conf does not list',
    file: 'src/sim/operator.ts',
    code: ' || !by.corosync.lists(by.nodeId))',
    replacement: ')',
  },
  'thawed-beside-unseen-copy': {
    title: 'a frozen resource starts again although a user has started it on an unreachable node',
    file: 'src/sim/invariants/unseen-copies.ts',
    code: " || before.state === 'freeze';",
    replacement: ';',
  },
  'remains-unreported': {
    title: 'a node reports at once that it has found parts of a resource that is not assigned to it',
    file: 'src/core/lrm/lrm.ts',
    code: 'return isActive(local) || mine',
    replacement: "return conditionOf(local) === 'running' || mine",
  },
  'failover-awaits-slow-probe': {
    title: 'a failover may take ten seconds longer while a probe of the resource is slow',
    file: 'src/sim/invariants/rules/failover.ts',
    code: '(each) => each.sid === sid && each.isAlive())',
    replacement: '() => false)',
  },
  'fork-without-forced-agent': {
    title: 'lost nodes continue their own log while the agent of the forced node is down',
    file: 'src/sim/invariants/invariants.ts',
    code: 'this.#mayFork ||= !this.#reachesTrueLog(node);',
    replacement: '',
  },
  'migration-outlasts-pause': {
    title: 'a VM whose migration ends after its source was paused is not started there again',
    file: 'src/core/manager/services/services.ts',
    code: "if (onHost === 'stopped' && !isTargetDead) {",
    replacement: "if (onHost === 'stopped' && isTargetDead && isHostDead) {",
  },
  'fenced-before-its-probe': {
    title: 'a fenced idle node probes a resource that was assigned to it before it resets its guests',
    file: 'src/core/node/fenced-boot.ts',
    code: ' && guests === undefined);',
    replacement: ');',
  },
  'copy-after-crash': {
    title: 'an operator stops a second copy that is only reported',
    file: 'src/sim/fault-injection.ts',
    code: ' || this.#isOnlyReported(sid))',
    replacement: ')',
  },
  'reset-while-connecting': {
    title: "corosync works after a reset during the agent's connection to it",
    file: 'src/sim/world/network/corosync.ts',
    code: 'if (this.client !== client) return true;',
    replacement: '',
  },
  'storage-not-yet-watched': {
    title: 'a node knows nothing of a storage before some resource needs it',
    file: 'src/sim/invariants/rules/evacuations.ts',
    code: '!this.#mustKnow(sid, targetId, name)',
    replacement: 'false',
  },
  'paused-in-error': {
    title: 'a resource that was in error on a paused node may have run twice',
    file: 'src/sim/invariants/rules/double-runs.ts',
    code: ' || hasRemains)',
    replacement: ')',
  },
  'victim-not-yet-reported': {
    title: 'the manager learns from the next report that a new VM needs a failed storage',
    file: 'src/sim/invariants/rules/evacuations.ts',
    code: ' && this.#needed.hasHeld(sid, reportGapMs)',
    replacement: '',
  },
  'isolated-after-reboot': {
    title: 'a first start waits for a node that has rebooted and is isolated',
    file: 'src/sim/invariants/rules/failover.ts',
    code: 'agent?.node.cluster?.acting.hasKnownAll === false',
    replacement: 'agent === null',
  },
  'crash-during-pause': {
    title: 'nothing crashes on a paused node',
    file: 'src/sim/by-hand.ts',
    code: '.filter(({ isPaused }) => !isPaused)',
    replacement: '',
  },
  'stale-log-after-pause': {
    title: 'a node that resumes starts no view without the commits of a partner whose disk is slow',
    file: 'src/core/log/device-views.ts',
    code: 'if (answer === undefined || answer.storing) return false;',
    replacement: 'if (answer === undefined || !answer.storing) return false;',
  },
  'nine-hung-probes': {
    title: 'a failover may wait one more lease for more probes than a withdrawal can leave out',
    file: 'src/sim/invariants/rules/failover.ts',
    code: 'Math.max(busy.length, stuckCount)',
    replacement: 'busy.length',
  },
  'failed-stop-in-hand-over': {
    title: 'a resource whose stop has failed in a hand-over may be relocated',
    file: 'src/sim/invariants/rules/stops.ts',
    code: 'host?.hasFailedToStop(sid) === true ||',
    replacement: '',
  },
  'rule-into-storage-fault': {
    title: 'a strict rule moves no running VM to a node whose storage has just failed',
    file: 'src/core/manager/services/moves.ts',
    code: "{ cause: 'rule', resource, canWait: true, reason",
    replacement: "{ cause: 'rule', resource, reason",
  },
  'storage-unknown-after-restart': {
    title: 'a VM that is down may try a node whose agent has just started',
    file: 'src/sim/invariants/rules/evacuations.ts',
    code: 'return hasWatched && ',
    replacement: 'return ',
  },
  'fenced-node-as-target': {
    title: 'a fenced node that waits for its reboot takes no failover',
    file: 'src/sim/invariants/rules/failover.ts',
    code: '.filter(({ nodeId, fencedBootIds }) => !fencedBootIds.includes(this.#world.node(nodeId).bootId))',
    replacement: '',
  },
  'recovery-behind-dependant': {
    title: 'a recovery waits ten seconds for a dependant that stops slowly',
    file: 'src/sim/invariants/rules/failover.ts',
    code: '&& this.#hasStoppingDependant(sid)',
    replacement: '&& false',
  },
  'mute-agent-with-device': {
    title: 'a quorum that needs the device waits for an agent that only renews leases',
    file: 'src/sim/invariants/conditions.ts',
    code: ' || isMute(node)',
    replacement: '',
  },
  'power-cycle-behind-halt': {
    title: 'a node powers another on only once its log has got to the power cycle',
    file: 'src/sim/invariants/rules/fence-devices.ts',
    code: '`, powerOnMs);',
    replacement: '`);',
  },
  'candidates-change-places': {
    title: 'an agent that restarts while all logs are halted gets its lease in time',
    file: 'src/core/log/view-change.ts',
    code: ' || isReranked ||',
    replacement: ' ||',
  },
  'redefined-during-move': {
    title: 'an operator may overfill a node by changing a resource there',
    file: 'src/sim/invariants/rules/workloads.ts',
    code: '(part.changes.memoryMiB ?? part.changes.definition)',
    replacement: 'part.changes.memoryMiB',
  },
  'start-on-draining-node': {
    title: 'a node that is drained for its reset takes no start',
    file: 'src/sim/invariants/rules/failover.ts',
    code: 'if (this.#world.node(nodeId).agent?.node.cluster?.unstoppable.due) return true;',
    replacement: '',
  },
  'first-start-beside-kept': {
    title: 'a first start waits for an isolated node that keeps its resources',
    file: 'src/sim/invariants/rules/failover.ts',
    code: "(world.state.options.isolated === 'keep' && running.size > 0) ||",
    replacement: '',
  },
  'start-during-power-off': {
    title: 'an operator powers on a node that was powering off when the cluster was started',
    file: 'src/sim/fuzz/run.ts',
    code: ' || isOffByRequest(world, node)',
    replacement: '',
  },
  'agent-stopped-on-target': {
    title: 'a VM may arrive on a node whose agent an operator has just stopped',
    file: 'src/sim/world/node-checks.ts',
    code: ' || invariants.oracle.nodes[target.nodeId]?.unprotected',
    replacement: '',
  },
  'drain-to-unchecked': {
    title: 'maintenance waits until a restarted agent has checked its storage',
    file: 'src/core/manager/services/moves.ts',
    code: 'canWait: !round.isNodeLeaving(resource),',
    replacement: '',
  },
  'votes-change-while-broken': {
    title: 'the votes do not change under an agent that only renews its lease',
    file: 'src/core/node/configuration.ts',
    code: ' || (!present.isForced && hasLeaseOnlyHolder(turn))',
    replacement: '',
  },
  'first-start-with-broken-driver': {
    title: 'a first start waits for a node whose driver throws',
    file: 'src/sim/invariants/rules/failover.ts',
    code: ' || cannotProbe || ',
    replacement: ' || ',
  },
  'dependant-of-booting-vm': {
    title: 'under max-booting, a dependant waits until the VM counts as booted',
    file: 'src/sim/invariants/rules/failover.ts',
    code: 'if (maxBooting > 0 && [...requires, ...after].some(isBooting)) return true;',
    replacement: '',
  },
  'ignored-during-promotion': {
    title: 'a resource that is ignored while DRBD promotes its replica does not start',
    file: 'src/agent/drbd/promotion.ts',
    code: "service?.state === 'started' && ",
    replacement: 'service !== undefined && ',
  },
  'paused-drbd-primary': {
    title: 'a paused DRBD primary neither reads nor writes',
    file: 'src/sim/world/drbd.ts',
    code: 'this.#sides.filter(({ nodeId }) => !isSilent(nodeId))',
    replacement: '[...this.#sides]',
  },
  'stale-health-report': {
    title: 'a node that has stopped reporting does not count as healthy',
    file: 'src/core/log/membership.ts',
    code: '{ ...rest, staleSupplies: supplies }',
    replacement: 'rest',
  },
  'storage-lost-unreported': {
    title: 'a running VM does not fail back to a node that has stopped reporting',
    file: 'src/core/manager/planner/nodes.ts',
    code: 'report === undefined || isStale || ',
    replacement: 'report === undefined || ',
  },
  'fault-outlasts-report': {
    title: 'a storage fault lasts until a report clears it, even for a VM that has to leave',
    file: 'src/core/manager/planner/nodes.ts',
    code: 'isStale ? staleFaults(nodeId) : faults.get(nodeId)',
    replacement: 'faults.get(nodeId)',
  },
  'old-report-in-new-view': {
    title: 'a new view does not make an old health report current',
    file: 'src/core/node/heartbeats.ts',
    code: 'isFirstInView && nowMs - heartbeats.reportMs < repeatReportMs',
    replacement: 'isFirstInView',
  },
  'health-watch-throws': {
    title: 'a node whose health monitoring keeps throwing does not count as checked',
    file: 'src/agent/health/watch.ts',
    code: ' || nowMs - this.#advancedMs > 3 * gapMs',
    replacement: '',
  },
  'idle-foreign-force': {
    title: 'an idle node with a forced foreign log does not keep a booted majority from working',
    file: 'src/core/log/lineage.ts',
    code: 'mayHaveView && !staysIdle(other)',
    replacement: 'mayHaveView',
  },
  'slow-monitors-take-turns': {
    title: 'slow monitors that take turns at the workers starve nothing',
    file: 'src/sim/invariants/rules/workloads.ts',
    code: 'return turns.get(sid) === running.atMs;',
    replacement: 'return false;',
  },
  'oversized-set-blocks-failback': {
    title: 'a set that fits on no node keeps no other resource from failing back',
    file: 'src/core/manager/planner/context.ts',
    code: "if (now === 'request_start' && neverFits(sid, placement))",
    replacement: 'if (false)',
  },
  'new-vm-sent-to-lost-storage': {
    title: 'a VM that was just added is not sent to a node that has long lost its storage',
    file: 'src/agent/health/watch.ts',
    code: 'this.#hasFailingDisk = failing.length > 0;',
    replacement: 'this.#hasFailingDisk = false;',
  },
  'failovers-overtake': {
    title: 'failovers are placed as forecast, in whichever order their probes end',
    file: 'src/core/manager/planner/planner.ts',
    code: "intent.cause === 'failover' && awaitsOnlyProbes(resource, round)",
    replacement: 'false',
  },
  'preview-awaits-health-check': {
    title: 'a preview expects the first health check of a node to end',
    file: 'src/core/explain/later-loads.ts',
    code: 'report.supplies?.isLooking !== true',
    replacement: 'report.supplies?.isLooking !== false',
  },
  'stray-beside-stuck-removal': {
    title: 'an unwanted copy is stopped although a similar resource is stuck in its removal elsewhere',
    file: 'src/core/manager/services/services.ts',
    code: 'replaced !== undefined && !isLeftOver',
    replacement: 'replaced !== undefined',
  },
  'shutdown-with-stray': {
    title: 'a node that was declared fenced reboots, although a resource was started there by hand',
    file: 'src/core/node/shutdown/shutdown.ts',
    code: '!gone && hasOnlyStrays(node, cluster, shutdown, nowMs)',
    replacement: 'false',
  },
  'failover-keeps-its-node': {
    title: 'a failover that was overtaken starts on the node that was kept for it',
    file: 'src/core/manager/planner/planner.ts',
    code: 'kept?.uid !== uid ||',
    replacement: 'kept?.uid !== -uid ||',
  },
  'forecast-keeps-huge-pages': {
    title: 'a forecast does not count the pool of huge pages as memory that becomes free',
    file: 'src/core/explain/later-loads.ts',
    code: 'Math.max(poolBytes, ',
    replacement: 'Math.max(0 * poolBytes, ',
  },
  'loss-trial-awaits-fence': {
    title: 'the loss of a node whose resources cannot start is followed until it is fenced',
    file: 'src/sim/fuzz/trials/node-loss.ts',
    code: '(fenceMs ?? 0) + slack.lateMs',
    replacement: '(fenceMs ?? 0)',
  },
  'trial-beside-ordered-start': {
    title: 'no forecast is tried while a start waits for a resource that finds no node',
    file: 'src/sim/fuzz/trials/stage.ts',
    code: "now === 'request_start' && after.some(isDown)",
    replacement: "now === 'request_start' && after.some(isDown) && false",
  },
  'memory-of-removal-reserved': {
    title: 'a start that waits for a removal gets its memory before a drain does',
    file: 'src/core/manager/planner/reservations.ts',
    code: '(isAboutToGo || ',
    replacement: '(false || ',
  },
  'removal-of-ignored-trial': {
    title: 'the removal of an ignored resource succeeds while it keeps running',
    file: 'src/sim/fuzz/trials/change.ts',
    code: 'if (!isLeftRunning) waiter',
    replacement: 'waiter',
  },
  'trial-awaits-power-cycle': {
    title: 'no forecast is tried before the power cycle of a node that is back has ended',
    file: 'src/sim/fuzz/trials/stage.ts',
    code: '!isSame || isCycling || ',
    replacement: '!isSame || (isCycling && false) || ',
  },
  'failback-to-unknown-memory': {
    title: 'no failback goes to a node that has never reported its memory',
    file: 'src/core/placement/filters.ts',
    code: 'node.isMemoryUnknown && ',
    replacement: 'false && ',
  },
  'stopped-move-awaits-running-mate': {
    title: 'the move of a stopped resource does not wait for a running member of its set',
    file: 'src/control/changes/nodes.ts',
    code: ' && follows(other)',
    replacement: ' && (follows(other) || true)',
  },
  'start-waits-for-reserved-memory': {
    title: 'a start may wait for memory that a higher priority has reserved',
    file: 'src/sim/invariants/eligibility.ts',
    code: '!mayBeReserved(state, service, nodeId)',
    replacement: '(!mayBeReserved(state, service, nodeId) || true)',
  },
  'migration-outwaits-its-target': {
    title: 'a migration that waits for a backup does not go to a target that has rebooted',
    file: 'src/core/lrm/reconcile.ts',
    code: 'permission.isTargetLost?.(resource))',
    replacement: 'permission.isTargetLost?.(resource) && false)',
  },
  'operator-migrates-to-degraded-node': {
    title: 'Holdfast only records a migration that an operator has made',
    file: 'src/sim/invariants/rules/evacuations.ts',
    code: '!isThere',
    replacement: '(!isThere || true)',
  },
  'fenced-node-keeps-ignored': {
    title: 'a fenced node may stay up with a resource that is no longer managed',
    file: 'src/sim/world/node-checks.ts',
    code: ' || isUnmanaged(sid)',
    replacement: ' || (isUnmanaged(sid) && false)',
  },
  'request-awaits-storage-check': {
    title: 'a requested move waits until its target has checked its storage',
    file: 'src/core/manager/services/moves.ts',
    code: ' || awaitsCheck(resource, nodeId, round)',
    replacement: ' || (awaitsCheck(resource, nodeId, round) && false)',
  },
  'huge-pages-count-once': {
    title: 'the simulated kernel counts the memory of a VM in huge pages once',
    file: 'src/sim/world/resources.ts',
    code: '(!isPooled)',
    replacement: '(!isPooled || true)',
  },
  'apply-keeps-definition': {
    title: 'apply keeps a definition that the driver cannot read',
    file: 'src/control/configuration/plan-resource.ts',
    code: "known?.definition ?? '' }",
    replacement: "'' }",
  },
  'suspended-node-is-not-booting': {
    title: 'a suspended node is powered off although no running agent has heard it',
    file: 'src/core/node/fence-devices/hearing.ts',
    code: '?.isSuspended === true',
    replacement: '?.isSuspended === null',
  },
  'shutdown-ends-late': {
    title: 'the end of a shutdown begins a new failover',
    file: 'src/sim/invariants/rules/failover.ts',
    code: 'agent?.stopRequest)',
    replacement: 'agent?.stopRequest && false)',
  },
  'power-off-pauses-drbd': {
    title: 'the verdict warns of a long freeze of DRBD',
    file: 'src/status/votes.ts',
    code: 'isSafe && !isQuorum(',
    replacement: 'isSafe && false && !isQuorum(',
  },
  'shutdown-after-cancelled-move': {
    title: 'in a cluster shutdown, a resource whose move has ended waits for its dependants',
    file: 'src/core/manager/cluster-shutdown.ts',
    code: 'nextStep(mustWait ?',
    replacement: 'nextStep(mustWait && false ?',
  },
  'stall-of-paused-node': {
    title: 'the agent of a paused node cannot stall',
    file: 'src/sim/world/node.ts',
    code: 'process === null || this.isPaused) return;\n    const timeline',
    replacement: 'process === null) return;\n    const timeline',
  },
  'apart-from-stopping-dependant': {
    title: 'a failover does not depend on how fast a dependant stops that is kept apart from it',
    file: 'src/core/placement/filters.ts',
    code: 'isPresentOn(asker, nodeId) ? undefined : context.conflictOn(',
    replacement: 'isPresentOn(asker, nodeId) || true ? undefined : context.conflictOn(',
  },
  'removed-nodes-have-quorum': {
    title: 'a node that has booted waits while nodes that its force has removed have a quorum',
    file: 'src/sim/invariants/conditions.ts',
    code: '|| isRemoved(node)',
    replacement: '|| (isRemoved(node) && false)',
  },
  'readings-repeated': {
    title: 'a new leader does not repeat the failed readings of a lost VM',
    file: 'src/core/node/fence-devices/suspension.ts',
    code: 'Math.max(watch.failures, failedReadings);',
    replacement: 'Math.max(watch.failures, failedReadings * 0);',
  },
  'unasked-node-shuts-down': {
    title: 'a first start waits for an isolated node until shortly after it has shut down',
    file: 'src/sim/invariants/rules/failover.ts',
    code: 'isDown && this.#awaitsIsolatedNode(',
    replacement: 'isDown && this.#down.hasHeld(sid, 70_000) && this.#awaitsIsolatedNode(',
  },
  'vm-watched-after-slow-view': {
    title: 'a lost VM is watched while its cluster waits for a view',
    file: 'src/core/node/fence-devices/suspension.ts',
    code: 'silent.length > 0 &&',
    replacement: 'silent.length < 0 &&',
  },
  'discarded-packing': {
    title: 'an order of placement that was given up does not change the nodes kept for a failover',
    file: 'src/core/manager/manager.ts',
    code: 'leader.keptPlaces = keptPlaces;',
    replacement: 'void keptPlaces;',
  },
  'saved-after-power-on': {
    title: 'a virtual BMC does not resume a VM that was saved after it came back',
    file: 'src/core/node/fence-devices/power-on.ts',
    code: 'powerOn.isBackOn && hasV',
    replacement: 'false && hasV',
  },
  'idle-agent-restarted': {
    title: 'a restarted agent reports no activity if its predecessor had none',
    file: 'src/agent/double-runs.ts',
    code: 'this.#wasIdle && this.#activeMs',
    replacement: 'false && this.#activeMs',
  },
};
