import type { Bug, Change } from './plant.js';

/** A schedule that once broke a rule of the random runs, and the change that takes its fix out of the product. */
export interface Regression extends Change, Pick<Bug, 'also'> {
  /** What holds with the fix. */
  readonly title: string;
}

const order = 'src/core/lrm/order.ts';

const wholeWithdrawal: Omit<Regression, 'title'> = {
  file: 'src/core/manager/nodes.ts',
  code: 'Object.values(state.services).filter(isThere);',
  replacement: "Object.values(state.services).filter((each) => isThere(each) || each.state !== 'ignored');",
  also: {
    file: 'src/core/manager/services/services.ts',
    code: 'return covers(withdrawal, resource);',
    replacement: 'return false;',
  },
};

/**
 * By the name of the schedule in test/schedules/regressions. Each must pass with its fix, and fail without it
 * (`npm run mutants`), because a change of timing can make a schedule miss its bug.
 */
export const regressions: Readonly<Record<string, Regression>> = {
  'reboot-after-stall': {
    title: 'an agent that was frozen just before its reboot first reads the cancellation',
    file: 'src/agent/rolling-reboot/turn.ts',
    code: 'if (nowMs - polledMs > stallMs) yesSinceMs = null;',
    replacement: '',
  },
  'reboot-stale-rehearsal': {
    title: 'a VM that arrives just before the turn of its node is not restarted unasked',
    file: 'src/agent/rolling-reboot/turn.ts',
    code: 'answered !== rehearsalBasis(context)',
    replacement: 'answered === null',
  },
  'reboot-of-witness': {
    title: 'a rolling reboot does not wait for a witness to check storage that it never monitors',
    file: 'src/core/manager/rolling-reboot/fitness.ts',
    code: 'isLooking && !witnessIds.includes(nodeId)',
    replacement: 'isLooking',
  },
  'slow-watchdog-leader': {
    title: 'a leader with a slow watchdog still powers off a lost node',
    file: 'src/core/fencing/budget.ts',
    code: 'Math.min(ownMs, wantedEffectiveMs(fenceBoundMs))',
    replacement: 'ownMs',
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
    also: { file: 'src/core/node/heartbeat-disk/grants.ts', code: 'lacksMember || ', replacement: '' },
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
  'restart-after-halted-log': {
    title: 'an agent takes over the watchdog although its predecessor has stored the commit index of a halted log',
    file: 'src/core/node/standing.ts',
    code: ' ?? unappliedBoundMs(node, cluster);',
    replacement: ';',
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
  'slow-foreign-probe': {
    title: "an isolated node hands over although its probe of another node's resource outlasts its lease",
    file: 'src/core/node/heartbeat-disk/isolation.ts',
    code: 'if (lrm.unknown.size > mostUnprobed && ',
    replacement: 'if (lrm.unknown.size > 0 && ',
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
  'unprobed-failover': {
    title: 'an isolated node is not reset for a slow probe of a resource that runs nowhere',
    ...wholeWithdrawal,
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
  'remains-unreported': {
    title: 'a node reports at once that it has found parts of a resource that is not assigned to it',
    file: 'src/core/lrm/lrm.ts',
    code: 'return isActive(local) || mine',
    replacement: "return conditionOf(local) === 'running' || mine",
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
  'stale-log-after-pause': {
    title: 'a node that resumes starts no view without the commits of a partner whose disk is slow',
    file: 'src/core/log/device-views.ts',
    code: 'if (answer === undefined || answer.storing) return false;',
    replacement: 'if (answer === undefined || !answer.storing) return false;',
    // This is the second defence, for a node that does not know that it is a VM.
    also: {
      file: 'src/core/log/quorum-hold.ts',
      code: 'hold.connectionId = id;',
      replacement: 'if (enteredEpoch >= 0) return;',
    },
  },
  'rule-into-storage-fault': {
    title: 'a strict rule moves no running VM to a node whose storage has just failed',
    file: 'src/core/manager/services/moves.ts',
    code: '      canWait: true,\n',
    replacement: '',
  },
  'candidates-change-places': {
    title: 'an agent that restarts while all logs are halted gets its lease in time',
    file: 'src/core/log/view-change.ts',
    code: ' || isReranked ||',
    replacement: ' ||',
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
  'ignored-during-promotion': {
    title: 'a resource that is ignored while DRBD promotes its replica does not start',
    file: 'src/agent/drbd/promotion.ts',
    code: "service?.state === 'started' && ",
    replacement: 'service !== undefined && ',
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
    code: ' && report.staleSupplies === undefined',
    replacement: '',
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
  'oversized-set-blocks-failback': {
    title: 'a set that fits on no node keeps no other resource from failing back',
    file: 'src/core/manager/planner/context.ts',
    code: "if (now === 'request_start' && neverFits(sid, placement))",
    replacement: 'if (false)',
  },
  'new-vm-sent-to-lost-storage': {
    title: 'a VM that was just added is not sent to a node that has long lost its storage',
    file: 'src/agent/health/watch.ts',
    code: 'this.#hasFault = failing.length + lost.length > 0;',
    replacement: 'this.#hasFault = false;',
  },
  'failovers-overtake': {
    title: 'failovers are placed as forecast, in whichever order their probes end',
    file: 'src/core/manager/planner/planner.ts',
    code: 'keepsNode && awaitsOnlyItsTurn(resource, round)',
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
    code: 'kept?.nodeId == null ||',
    replacement: 'kept?.nodeId == null || kept.nodeId > 0 ||',
  },
  'forecast-keeps-huge-pages': {
    title: 'a forecast does not count the pool of huge pages as memory that becomes free',
    file: 'src/core/explain/later-loads.ts',
    code: 'Math.max(poolBytes, ',
    replacement: 'Math.max(0 * poolBytes, ',
  },
  'memory-of-removal-reserved': {
    title: 'a start that waits for a removal gets its memory before a drain does',
    file: 'src/core/manager/planner/reservations.ts',
    code: '(isAboutToGo || ',
    replacement: '(false || ',
  },
  'failback-to-unknown-memory': {
    title: 'no failback goes to a node that has never reported its memory',
    file: 'src/core/placement/filters.ts',
    code: 'if (needsUnknownMemory(situation, node))',
    replacement: 'if (false)',
  },
  'stopped-move-awaits-running-mate': {
    title: 'the move of a stopped resource does not wait for a running member of its set',
    file: 'src/control/changes/nodes.ts',
    code: ' && follows(other)',
    replacement: ' && (follows(other) || true)',
  },
  'migration-outwaits-its-target': {
    title: 'a migration that waits for a backup does not go to a target that has rebooted',
    file: 'src/core/lrm/reconcile.ts',
    code: 'permission.isTargetLost?.(resource))',
    replacement: 'permission.isTargetLost?.(resource) && false)',
  },
  'request-awaits-storage-check': {
    title: 'a requested move waits until its target has checked its storage',
    file: 'src/core/manager/services/moves.ts',
    code: ' || awaitsCheck(resource, nodeId, round)',
    replacement: ' || (awaitsCheck(resource, nodeId, round) && false)',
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
  'apart-from-stopping-dependant': {
    title: 'a failover does not depend on how fast a dependant stops that is kept apart from it',
    file: 'src/core/placement/filters.ts',
    code: 'isPresentOn(asker, nodeId) ? undefined : context.conflictOn(',
    replacement: 'isPresentOn(asker, nodeId) || true ? undefined : context.conflictOn(',
  },
  'readings-repeated': {
    title: 'a new leader does not repeat the failed readings of a lost VM',
    file: 'src/core/node/fence-devices/suspension.ts',
    code: 'watch.failures ||= 1;',
    replacement: 'watch.failures ||= 0;',
  },
  'vm-watched-after-slow-view': {
    title: 'a lost VM is watched while its cluster waits for a view',
    file: 'src/core/node/fence-devices/suspension.ts',
    code: 'silent.length > 0 &&',
    replacement: 'silent.length < 0 &&',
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
  'idle-restart-hands-over': {
    title: 'an idle agent that was restarted while isolated hands over what it was assigned',
    file: 'src/core/node/heartbeat-disk/isolation.ts',
    code: 'const isIdle = hasProbed(',
    replacement: 'const isIdle = cluster.acting.hasKnownAll && hasProbed(',
  },
  'refusal-follows-vm': {
    title: 'a preview expects no live migration of a VM that cannot migrate, also after its relocation',
    file: 'src/core/explain/forecast.ts',
    code: 'nodeId), ...predicted]',
    replacement: 'nodeId), ...predicted.slice(0, 0)]',
  },
  'broken-agent-spares-guests': {
    title: 'a fenced idle node stays up when its next agent hits a bug',
    file: 'src/core/node/fenced-boot.ts',
    code: 'node.options.awaitedReboot === true',
    replacement: 'node.options.awaitedReboot === undefined',
  },
  'forecast-forgets-crashes': {
    title: 'the delays that a forecast skips do not make a crashing node stable',
    file: 'src/core/explain/forecast.ts',
    code: '!unforeseeable.includes(subject))',
    replacement: '!unforeseeable.slice(0, 2).includes(subject))',
  },
  'empty-node-kept': {
    title: 'a first start waits for an isolated node that has nothing to keep',
    file: 'src/core/node/heartbeat-disk/isolation.ts',
    code: "isolated === 'keep' && !isHolder(node, cluster, cluster.selfId)",
    replacement: "isolated === 'keep' && isHolder(node, cluster, cluster.selfId)",
  },
  'fenced-node-kills-ignored': {
    title: 'a fenced node stays up for an ignored resource',
    file: 'src/core/node/fenced-boot.ts',
    code: "(state === 'ignored' || lrm.present.has(sid))",
    replacement: "state !== 'ignored' && lrm.present.has(sid)",
  },
  'drain-to-lost-network': {
    title: 'a drain waits while its only target has no network',
    file: 'src/core/manager/planner/nodes.ts',
    code: "if (fault.lastsS === null) return 'undated';",
    replacement: "if (fault.lastsS === null) return 'suspected';",
  },
  'after-stopping-dependant': {
    title: 'a start waits for an earlier resource that is being stopped for a restart',
    file: 'src/core/state/dependencies.ts',
    code: "now === 'request_stop' || now === 'stopped'",
    replacement: "now === 'stopped'",
  },
  'drain-overtakes-probed-start': {
    title: 'a drain does not take the node of a start that is probed again',
    file: 'src/core/manager/services/probes.ts',
    code: 'antiAffinities.length === 0',
    replacement: 'antiAffinities.length >= 0',
  },
  'failback-without-reports': {
    title: 'a leader that has no reports yet moves no VM back to a node that has lost its storage',
    file: 'src/core/manager/planner/nodes.ts',
    code: ' || (nodeId !== null && !hasChecked(input.loads.get(nodeId)))',
    replacement: '',
  },
  'fenced-with-broken-driver': {
    title: 'a fenced idle node spares its guests if a resource that it cannot probe was last seen stopped',
    file: 'src/core/node/fenced-boot.ts',
    code: "lastKnown !== 'stopped'",
    replacement: 'lastKnown !== undefined',
  },
  'takeover-across-rings': {
    title: 'a node that returns does not restart the takeover wait of a quorum that needs no quorum device',
    file: 'src/core/fencing/takeover.ts',
    code: ' || isQuorum(electorate, apartIds)',
    replacement: '',
  },
  'hand-over-with-short-lease': {
    title: 'a node with a short lease hands over in time for the grant that an incomplete withdrawal needs',
    file: 'src/core/node/heartbeat-disk/isolation.ts',
    code: 'Math.max(answerMs, ',
    replacement: 'Math.max(0, ',
  },
  'hand-over-with-good-links': {
    title: 'a node that hands over with a short lease uses the disk at every tick, although its links have recovered',
    file: 'src/core/node/short-lease.ts',
    code: 'if (isIsolated(cluster)) return isLeaseShort(cluster, nowMs);',
    replacement: '',
  },
  'wait-for-delayed-move': {
    title: 'a wait does not fail on a live migration that its preview has expected to fail',
    file: 'src/status/verdicts/wait.ts',
    code: ' || goal.isDelayed',
    replacement: '',
  },
  'new-vm-and-lost-network': {
    title: 'a node that has lost a network reports at once that a new VM needs it',
    file: 'src/agent/health/watch.ts',
    code: 'if (state !== null && isLost(state)) lost.push(condition.bridge);',
    replacement: '',
  },
  'bad-link-and-longer-conf': {
    title: 'the end of a bad link leaves whose corosync.conf lists a node that the others do not know',
    file: 'src/core/node/pulses.ts',
    code: ' || listsOthers',
    replacement: '',
  },
  'late-hand-over-of-target': {
    title: 'a VM whose source is dead does not wait for a target that is late in handing over another one',
    file: 'src/core/manager/services/services.ts',
    code: 'isHostDead && isTargetAbsent && ',
    replacement: 'false && ',
  },
  'forecast-of-split-set': {
    title: 'a dry run foresees that a resource returns to the member of its set that cannot follow it',
    file: 'src/core/explain/forecast.ts',
    code: ' || this.failedMigrations.size > 0',
    replacement: '',
  },
  'failover-and-lower-reservation': {
    title: 'a failover gets the memory that is reserved for a dependant of a lower priority',
    file: 'src/core/manager/planner/planner.ts',
    code: 'priorityOf(each) < priority',
    replacement: 'priorityOf(each) < priority && false',
  },
  'failback-after-pause': {
    title: 'nothing fails back to a node that has resumed from a pause before it has checked its storage again',
    file: 'src/agent/health/watch.ts',
    code: 'this.#isRechecking(nowMs) || ',
    replacement: '',
  },
  'released-source-of-move': {
    title: 'the source of a migration is not reset after its hand-over, while the VM waits for the isolated target',
    file: 'src/core/node/heartbeat-disk/grants.ts',
    code: ' || node.log.committed.nodes[nodeId]?.releasedBootId === pulse.bootId',
    replacement: '',
  },
  'unable-probe-and-stale-log': {
    title: 'a restarted agent does not withdraw from a VM that it cannot probe, and whose arrival its log lacks',
    file: 'src/core/lrm/outcome.ts',
    code: 'outcome.operationId < lrm.firstInformedId',
    replacement: 'false',
  },
  'isolated-and-view-lost': {
    title: 'an isolated node gets leases as soon as too few agents are left for a view to which it could hand over',
    file: 'src/core/node/heartbeat-disk/grants.ts',
    code: 'lacksMember || ',
    replacement: '',
  },
  'unprobed-and-newly-armed': {
    title: 'a fenced node that arms its watchdog for a resource that it has yet to probe reports no double run',
    file: 'src/agent/double-runs.ts',
    code: ' || node.options.watchdog?.active !== true',
    replacement: '',
  },
  'error-before-drbd-record': {
    title: 'a resource that has failed to start for lack of a DRBD record is retried as soon as there is one',
    file: 'src/core/manager/services/failures.ts',
    code: ' && !isUnrecorded',
    replacement: '',
  },
  'file-applied-twice': {
    title: 'a second apply of a file that renames a requirement keeps the stops in order',
    file: 'src/control/configuration/plan-resource.ts',
    code: '{ ...wanted, ...kept }',
    replacement: 'wanted',
  },
  'agent-ends-in-view-change': {
    title: 'an agent whose predecessor has ended in the middle of a view change gets a new view at once',
    file: 'src/core/log/view-change.ts',
    code: 'isNewAgent || ',
    replacement: '',
  },
  'start-on-unreported-memory': {
    title: 'a stack that fits nowhere does not start on a node that has stopped reporting its memory',
    file: 'src/core/placement/filters.ts',
    code: 'situation.asker.isPlainStart && ',
    replacement: 'false && ',
  },
  'many-hung-probes': {
    title: 'an idle, isolated node vouches for a resource although nine other probes hang',
    file: 'src/core/node/heartbeat-disk/isolation.ts',
    code: ' && isEnforced(cluster.watchdog)) return false;',
    replacement: ') return false;',
  },
  'back-after-its-share': {
    title: 'a node that returns late in a cluster shutdown with a deadline still stops its resources in order',
    file: 'src/core/manager/cluster-shutdown.ts',
    code: ' || isBeingForced(resource, round)',
    replacement: '',
  },
  'resumed-beside-lost-store': {
    title: 'a node that has just resumed does not vouch for its log while the only other one has lost its store',
    file: 'src/core/log/device-views.ts',
    code: 'return isRingNew && ',
    replacement: 'return false && ',
  },
  'kept-places-of-worse-packing': {
    title: 'a failover that waits for probes chooses the same nodes as its forecast when memory is short',
    file: 'src/core/manager/resources-round.ts',
    code: ' || (keepsNodes && lacksRoom(other))',
    replacement: '',
  },
  'failback-in-shared-outage': {
    title: 'a VM does not fail back to a node without a carrier, even if its own node has none either',
    file: 'src/core/placement/filters.ts',
    code: "running && query.urgency === 'optional' ? faultOf",
    replacement: 'false ? faultOf',
  },
  'loss-freezes-dependant': {
    title: 'the forecast of a loss does not count on the memory of a VM that loses its last DRBD replica',
    file: 'src/core/explain/forecast.ts',
    code: ' || this.#hasLostData(sid, nodeId)',
    replacement: '',
  },
};
