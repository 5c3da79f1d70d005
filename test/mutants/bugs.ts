import type { OutageName } from '../../src/sim/fuzz/outages.js';

/** Bugs to plant in the source, one at a time. The random faults must find each of them: `npm run mutants`. */
export interface Bug extends Change {
  /** What is wrong with the source once the bug is in it. */
  readonly flaw: string;
  /** Two parts of the source may prevent the same harm. Then a bug shows only if both are wrong. */
  readonly also?: Change;
  /**
   * It shows so rarely that every seed of the hunt needs this feature, this outage, or a storm of faults in a plain
   * cluster. After `with` comes a word that one of the faults has to contain.
   */
  readonly needs?:
    | 'fence-devices'
    | 'supplies'
    | 'two-nodes'
    | 'storms'
    | 'stack'
    | 'busy'
    | 'large'
    | OutageName
    | `${'storms' | 'supplies' | 'two-nodes'} with ${string}`;
}

export interface Change {
  readonly file: string;
  /** Occurs exactly once in the file. */
  readonly code: string;
  readonly replacement: string;
}

export const bugs: Readonly<Record<string, Bug>> = {
  'never-takes-over': {
    flaw: 'No node is ever declared fenced by waiting.',
    file: 'src/core/fencing/takeover.ts',
    code: 'return areEnoughSilent(electorate, reports, neededSilenceMs(electorate, fenceBoundMs));',
    replacement: 'return false;',
  },
  'stops-in-any-order': {
    flaw: 'A resource is stopped while its dependants on the same node still run.',
    file: 'src/core/lrm/order.ts',
    code: 'if (!mayBeUp || !(stopsAll || isEnding)) return null;',
    replacement: 'if (waitedMs >= 0) return null;',
    needs: 'stack',
  },
  'ignores-remote-dependants': {
    flaw: 'A resource is stopped while its dependants on other nodes still run.',
    file: 'src/core/lrm/order.ts',
    code: 'if (!isOrderManaged || !isInView(record.nodeId)) return null;',
    replacement: 'if (waitedMs >= 0) return null;',
    needs: 'stack',
  },
  'starts-without-requirement': {
    flaw: 'A resource that has moved starts before what it requires.',
    file: 'src/core/manager/planner/start-gate.ts',
    code: 'whyNotReplaced, whyOrderWaits];',
    replacement: 'whyNotReplaced];',
    also: { file: 'src/core/lrm/order.ts', code: '!isReady(lrm, each, local)', replacement: 'false' },
    needs: 'stack',
  },
  'monitors-in-list-order': {
    flaw: 'The first resources in the list get the workers, however long the others have waited.',
    file: 'src/core/lrm/queue.ts',
    code: 'overdueAtMs(a) - overdueAtMs(b));',
    replacement: 'a.local.sid.localeCompare(b.local.sid));',
    needs: 'busy',
  },
  'overfills-nodes': {
    flaw: 'Memory is not treated as a limit.',
    file: 'src/core/placement/memory.ts',
    code: 'neededBytes > freeBytes ? { neededBytes, freeBytes } : null',
    replacement: 'null',
    needs: 'large',
  },
  'never-powers-on': {
    flaw: 'A node that a fence device has powered off is never powered on.',
    file: 'src/core/node/fence-devices/power-on.ts',
    code: 'if (powerOn.run.result === null) continueRun(turn, record, powerOn, powerOn.run);',
    replacement: "powerOn.run.result = 'on';",
  },
  'never-shoots': {
    flaw: 'Fence devices are never used against a lost node.',
    file: 'src/core/manager/nodes.ts',
    code: 'node.power === undefined && powerFencingLimitMs(node, input) !== null',
    replacement: 'false',
  },
  'never-hands-over': {
    flaw: 'An isolated node never hands over its resources through the heartbeat disk.',
    file: 'src/core/node/heartbeat-disk/isolation.ts',
    code: 'if (!mustStop(node, cluster, nowMs)) return;',
    replacement: 'if (nowMs > 0) return;',
  },
  'never-evacuates': {
    flaw: 'No VM ever leaves a degraded node.',
    file: 'src/core/manager/health/evacuation.ts',
    code: "if (state.options.uselessNodes === 'tell' || usableVersion",
    replacement: 'if (true || usableVersion',
  },
  'withdrawn-node-flaps': {
    flaw: 'A node that has handed over its resources may start them again as soon as it has entered a view.',
    file: 'src/core/node/heartbeat-disk/isolation.ts',
    code: 'if (hasCurrentView(cluster) && hasCaughtUp(replica)) {',
    replacement: 'if (hasCurrentView(cluster)) {',
    also: {
      file: 'src/core/node/standing.ts',
      code: '!declaresReleased(node.log, cluster.selfId, node.options.bootId) &&',
      replacement: '',
    },
    needs: 'looseCable',
  },
  'older-agent-returns': {
    flaw: 'An agent that cannot read the log takes part all the same.',
    file: 'src/core/log/compatibility.ts',
    code: 'return protocolOf(heartbeat) < requiredVersion(replica, peers);',
    replacement: 'return false;',
  },
  'rescue-with-node-off': {
    flaw: 'A node that is off counts as one with an older agent.',
    file: 'src/core/log/compatibility.ts',
    code: 'if (protocol !== undefined && protocol >= version) return false;',
    replacement:
      'if (!peers.has(nodeId)) return true; if (protocol !== undefined && protocol >= version) return false;',
    needs: 'degradedNode',
  },
  'dry-run-older-agent': {
    flaw: 'A dry run does not ask whether a command is too new.',
    file: 'src/control/changes/cluster-changes.ts',
    code: '?? this.#agent.whyTooNew(change.command);',
    replacement: '?? (isReal ? this.#agent.whyTooNew(change.command) : null);',
  },
  'shot-machine-left-off': {
    flaw: 'Without a leader that commits, a node is powered on only by nodes that have left their view.',
    file: 'src/core/node/fence-devices/power-on.ts',
    code: 'const isStalled = cluster.progress.stalledMs >= stalledMs;',
    replacement: 'const isStalled = cluster.progress.stalledMs >= stalledMs && replica.view === null;',
  },
  'shot-when-switch-returns': {
    flaw: 'The silence of a node includes the time in which the listener was isolated itself.',
    file: 'src/core/node/fence-devices/hearing.ts',
    code: 'Math.max(lastMs, quorumSinceMs - ringAllowanceMs(node, cluster))',
    replacement: 'lastMs',
    needs: 'switchReboot',
  },
  'stale-node-switches-on': {
    flaw: 'An isolated node keeps powering on the node of an old power cycle.',
    file: 'src/core/node/fence-devices/power-on.ts',
    code: "if (isOn && run.passMs - run.sinceMs >= lateMs) run.result = 'on';",
    replacement:
      "if (isOn && run.duty === 'stalled') run.sinceMs = nowMs; else if (isOn && run.passMs - run.sinceMs >= lateMs) run.result = 'on';",
  },
  'switched-on-under-repair': {
    flaw: 'A node in maintenance is powered on.',
    file: 'src/core/node/fence-devices/power-on.ts',
    code: "return record.maintenance || isRequested ? 'it is in maintenance' : null;",
    replacement: 'return null;',
    needs: 'repair',
  },
  'kept-node-restarts-nothing': {
    flaw: 'With isolated=keep, an isolated node does not restart what crashes there.',
    file: 'src/core/node/standing.ts',
    code: "if (othersView(cluster, nowMs) !== null) return node.log.committed.options.isolated === 'keep';",
    replacement: 'if (othersView(cluster, nowMs) !== null) return false;',
    needs: 'crashWhileIsolated',
  },
  'slow-bmc': {
    flaw: 'A fence device gets only 15 s to power a node off.',
    file: 'src/core/manager/fence-devices.ts',
    code: 'export const powerLimitMs = 60_000;',
    replacement: 'export const powerLimitMs = 15_000;',
    needs: 'validation',
  },
  'restarted-agent-keeps': {
    flaw: 'A restarted agent grants leases over the disk to a node whose silence its predecessor has reported.',
    file: 'src/core/node/grants.ts',
    code: 'return grants.lastGrantMs.has(request.fromId) || hasCaughtUp(replica);',
    replacement: 'return true;',
    needs: 'frozenOwner',
  },
  'exception-escapes': {
    flaw: 'An exception in any part of the core ends the agent.',
    file: 'src/core/protocol/bugs.ts',
    code: 'noteBug(context, part, subject, error);',
    replacement: 'throw error;',
  },
  'halted-log-ends-lease': {
    flaw: 'A node that cannot apply an entry renews no lease.',
    file: 'src/core/node/acting.ts',
    code: 'if (!fenced && ',
    replacement: 'if (node.log.halt === null && !fenced && ',
  },
  'slow-disk-ends-lease': {
    flaw: 'A node with a slow disk is granted no lease.',
    file: 'src/core/node/grants.ts',
    code: 'isExcluded(replica, peers, nodeId) ||',
    replacement: 'isExcluded(replica, peers, nodeId) || peers.get(nodeId)?.heartbeat?.slowSaveMs ||',
  },
  'foreign-store-joins': {
    flaw: 'The log of another cluster passes for a replica.',
    file: 'src/core/state/lineage.ts',
    code: 'b: Lineage): boolean {',
    replacement: 'b: Lineage): boolean { return false;',
  },
  'digests-agree': {
    flaw: 'A replica that has diverged is never noticed.',
    file: 'src/core/log/resync.ts',
    code: 'digestOf(log.committed)',
    replacement: '0',
  },
  'ack-before-fsync': {
    flaw: 'A node acknowledges entries before it has stored them.',
    file: 'src/core/log/replication.ts',
    code: `undeliveredSinceMs = 0;
  advance(replica, message.commitIndex, effects);
  save(replica, effects);
`,
    replacement: `undeliveredSinceMs = 0;
  advance(replica, message.commitIndex, effects);
  save(replica, effects);
  effects.push({ type: 'send', message: { type: 'ack', epoch: view.epoch, index: lastIndex(log.record), valid: true } });
`,
  },
  'act-before-commit': {
    flaw: 'A node acts on commands as soon as the leader has ordered them, without waiting for the commit.',
    file: 'src/core/log/replication.ts',
    code: `undeliveredSinceMs = 0;
  advance(replica, message.commitIndex, effects);
  save(replica, effects);
`,
    replacement: `undeliveredSinceMs = 0;
  advance(replica, lastIndex(log.record), effects);
  save(replica, effects);
`,
  },
  'arrivals-forgotten': {
    flaw: 'The target of a move reports that it runs nothing while the resource is on its way there.',
    file: 'src/core/lrm/report.ts',
    code: '(incoming.length > 0 && !areMovesOver) || present.size > 0',
    replacement: 'present.size > 0',
  },
  'both-ends-step-aside': {
    flaw: 'Both ends of a broken link leave the ring, and stay away as long as it is broken.',
    file: 'src/core/links/exclusion.ts',
    code: `
  const links = badLinks(inRing);
`,
    replacement: `
  const links = badLinks(reports);
  if (links.length > 0) return [...new Set(links.flatMap(({ a, b }) => [a, b]))];
`,
    needs: 'lostNode',
  },
  'epoch-entered-twice': {
    flaw: 'A node enters one epoch for two leaders.',
    file: 'src/core/log/view-change.ts',
    code: 'if (isFar || message.epoch <= enteredEpoch) {',
    replacement: 'if (isFar || message.epoch < enteredEpoch) {',
  },
  'entered-epoch-forgotten': {
    flaw: 'A restarted agent forgets which epoch it has entered.',
    file: 'src/core/log/log.ts',
    code: 'record: { ...record, commitIndex: record.snapshot.index },',
    replacement: 'record: { ...record, enteredEpoch: 0, commitIndex: record.snapshot.index },',
  },
  'error-never-left': {
    flaw: 'A resource stays in error until an operator disables it.',
    file: 'src/core/manager/services/failures.ts',
    code: 'if (!retryErrors || round.toReset?.nodeId === nodeId || !isDueAgain(resource, failedMs, round)) return null;',
    replacement: 'if (resource.bootId !== null) return null;',
  },
  'grants-not-noted': {
    flaw: 'Only the first grant to a node is recorded, so the silence reported later is too long.',
    file: 'src/core/fencing/lease.ts',
    code: 'grants.lastGrantMs.set(nodeId, nowMs);',
    replacement: 'if (!grants.lastGrantMs.has(nodeId)) grants.lastGrantMs.set(nodeId, nowMs);',
  },
  'kappa-ignored': {
    flaw: 'The budget mistakes a watchdog that resets after twice its timeout for one that resets after its timeout.',
    file: 'src/core/node/times.ts',
    code: 'kappa: watchdog?.kappa ?? 1,',
    replacement: 'kappa: 1,',
    needs: 'storms with reset-broken',
  },
  'killed-is-silent': {
    flaw: 'A resource that was killed counts as stopped at once, although it may still write.',
    file: 'src/core/lrm/outcome.ts',
    code: "return isIdle ? { ...reported, outcome: 'stopped' }",
    replacement: "return isIdle || reported.outcome === 'killed' ? { ...reported, outcome: 'stopped' }",
    needs: 'storms with killed',
  },
  'left-service-kept': {
    flaw: 'A node still counts a resource as its own after it has left.',
    file: 'src/core/lrm/follow.ts',
    code: 'lrm.mine.delete(sid);',
    replacement: '',
  },
  'migrate-unawaited': {
    flaw: 'A live migration begins before its target is protected.',
    file: 'src/core/lrm/reconcile.ts',
    code: "if (permission.isAwaited(resource)) return 'migrate';",
    replacement: "return 'migrate';",
    needs: 'frozenTarget',
  },
  'stale-view-device-lease': {
    flaw: 'A node that has outlived its fencing gets a lease from the quorum device alone, and acts on its old view.',
    file: 'src/core/node/quorum-device/lease.ts',
    code: 'deviceCounts(electorate, turn) && !isStale ?',
    replacement: 'deviceCounts(electorate, turn) ?',
    needs: 'two-nodes with ct:299',
  },
  'new-boot-id-is-proof': {
    flaw: 'Another host with the same node id proves by its boot id that the old host is off.',
    file: 'src/core/state/cluster-state.ts',
    code: 'return bootId === otherBootId || machineOf(bootId) === machineOf(otherBootId);',
    replacement: 'return true;',
  },
  'nobody-steps-aside': {
    flaw: "A node whose links are broken stays in corosync's ring.",
    file: 'src/core/links/aside.ts',
    code: 'if (aside.unrestMs >= situation.patienceMs &&',
    replacement: 'if (false &&',
    needs: 'lostNode',
  },
  'no-second-look': {
    flaw: 'The target of a move does not probe the resource again when the source is proved dead.',
    file: 'src/core/state/apply/nodes.ts',
    code: "{ ...service, state: 'fence', uid: index, running: false };",
    replacement: "{ ...service, state: 'fence', running: false };",
    needs: 'lostInMigration',
  },
  'outcome-unnoticed': {
    flaw: 'A node uses what it derived before the last operation finished.',
    file: 'src/core/lrm/outcome.ts',
    code: '  else noteChange(lrm, wasHere || isHere(lrm, local));',
    replacement: '',
  },
  'order-overlooked': {
    flaw: 'A resource whose move was requested counts as at rest.',
    file: 'src/core/manager/resource-index.ts',
    code: 'if (order !== null || removing) return false;',
    replacement: 'if (removing) return false;',
    also: {
      file: 'src/core/manager/agenda.ts',
      code: '[...changed, ...index.pending,',
      replacement: '[...index.pending,',
    },
  },
  'release-ends-lease': {
    flaw: 'A watchdog that could not be stopped is petted only until the current lease expires.',
    file: 'src/sim/world/watchdog.ts',
    code: `
      device.park();
      this.#state = 'parked';
`,
    replacement: `
      this.#state = 'armed';
`,
  },
  'release-pet-ignored': {
    flaw: 'The budget has room for one T_eff only: none for a stalled keeper, none for the pet of a dying process.',
    file: 'src/core/fencing/budget.ts',
    code: 'const expiriesAfterLease = 3;',
    replacement: 'const expiriesAfterLease = 1;',
    needs: 'storms with reset-broken',
  },
  'released-for-ever': {
    flaw: 'A release by one agent counts for the next agents of the same boot, too.',
    file: 'src/core/state/apply/nodes.ts',
    code: 'releasedBootId: null,\n    // ',
    replacement: 'releasedBootId: sameBoot ? (old?.releasedBootId ?? null) : null,\n    // ',
  },
  'restart-forgets-grants': {
    flaw: 'A restarted agent reports that it never granted anything, instead of nothing since its start.',
    file: 'src/core/fencing/lease.ts',
    code: 'return Math.max(0, nowMs - Math.max(grants.startedMs, grants.lastGrantMs.get(nodeId) ?? 0, quorateSinceMs));',
    replacement: 'return Math.max(0, nowMs - (grants.lastGrantMs.get(nodeId) ?? 0));',
  },
  'same-boot-as-reboot': {
    flaw: 'A lost node that comes back in the same boot counts as rebooted.',
    file: 'src/core/manager/nodes.ts',
    code: 'if (known.bootId !== bootId) {',
    replacement: "if (known.bootId !== bootId || known.state === 'fence') {",
    needs: 'storms',
  },
  'stale-answers': {
    flaw: 'A leader counts answers to an earlier view change, and answers meant for another node.',
    file: 'src/core/log/view-change.ts',
    code: 'if (leadership === null || leadership.epoch !== message.epoch || message.to !== replica.selfId) return;',
    replacement: 'if (leadership === null) return;',
  },
  'stamp-after-send': {
    flaw: 'A lease counts from when the echo is heard, instead of from before the heartbeat was sent.',
    file: 'src/core/node/heartbeats.ts',
    code: 'noteEcho(lease,',
    replacement: `lease.sent = lease.sent.map((one) => (one.seq === echo.seq ? { ...one, atMs: nowMs } : one));
  noteEcho(lease,`,
    needs: 'storms',
  },
  'start-without-lease': {
    flaw: 'A node starts resources without a lease that its watchdog is armed on.',
    file: 'src/core/node/standing.ts',
    code: `
    cluster.watchdog.state === 'armed' &&
    isHeld(cluster.lease, nowMs) &&
`,
    replacement: `
    cluster.watchdog.state !== 'expired' &&
`,
  },
  'stray-adopted-early': {
    flaw: 'A resource that is found running is assigned to its node before the watchdog there is armed.',
    file: 'src/core/manager/services/services.ts',
    code: 'if (!round.isProtected(nodeId)) return noteFound(resource, nodeId, round);',
    replacement: '',
    needs: 'startedByHand',
  },
  'started-by-hand-overlooked': {
    flaw: 'A stopped resource is not probed again before it is started.',
    file: 'src/core/manager/services/probes.ts',
    code: "const isFresh = state === 'request_start' || ",
    replacement: 'const isFresh = ',
  },
  'strict-as-preference': {
    flaw: 'A strict rule is treated as a preference.',
    file: 'src/core/placement/rules.ts',
    code: 'const classes = rule.strict ? wanted : [...wanted, unwanted];',
    replacement: 'const classes = [...wanted, unwanted];',
  },
  'shot-at-the-living': {
    flaw: 'A node is powered off although its pulses arrive, because it has left the ring.',
    file: 'src/core/manager/fence-devices.ts',
    code: 'ageMs < freshMs && silenceMs >= fenceSilenceMs && unheardMs >= fenceSilenceMs,',
    replacement: 'ageMs < freshMs && silenceMs >= fenceSilenceMs && unheardMs >= 0,',
    needs: 'fence-devices',
  },
  'shot-hits-next-boot': {
    flaw: 'The leader powers a node off without checking again whether it has come back.',
    file: 'src/core/node/fence-devices/fencing.ts',
    code: `const { presence, limitMs } = assess(turn, record, job);`,
    replacement: `const { presence, limitMs } = { presence: String('silent'), limitMs: 15_000 };`,
    needs: 'fence-devices',
  },
  'shot-without-quorum': {
    flaw: 'Nodes that have lost quorum carry out the power-offs that a former leader has begun.',
    file: 'src/core/node/fence-devices/power-on.ts',
    code: "send(turn, 'on', devices, powerLimitMs);",
    replacement: "send(turn, run.duty === 'stalled' ? 'off' : 'on', devices, powerLimitMs);",
    needs: 'fence-devices',
  },
  'takeover-by-one-clock': {
    flaw: 'One member that has waited for the takeover time is enough to declare a node fenced.',
    file: 'src/core/fencing/takeover.ts',
    code: `
  return meetsEveryQuorum(
    electorate,
    silent.map((report) => report.fromId),
  );
`,
    replacement: `
  return silent.length > 0;
`,
    needs: 'storms',
  },
  'unbegun-is-stopped': {
    flaw: 'An operation that could not begin counts as proof that the resource is stopped.',
    file: 'src/core/lrm/outcome.ts',
    code: "operation === 'stop' && reported.outcome === 'unable' && isStopped(local)",
    replacement: "reported.outcome === 'unclear' || reported.outcome === 'unable' || isStopped(local)",
  },
  'unprotected-forgotten': {
    flaw: 'A node that was disarmed over running resources may be declared fenced by waiting.',
    file: 'src/core/state/apply/policies.ts',
    code: 'state.nodes[node.nodeId] = { ...node, unprotected: true };',
    replacement: 'state.nodes[node.nodeId] = { ...node, unprotected: false };',
    needs: 'storms',
  },
  'unvalidated-device-counts': {
    flaw: 'The report of a fence device counts although it was never validated.',
    file: 'src/core/state/fence-devices.ts',
    code: 'devices.every((each) => each.machine !== null && each.machine === machine),',
    replacement: 'devices.every((each) => each.machine === null || each.machine === machine),',
    needs: 'fence-devices',
  },
  'useless-everywhere': {
    flaw: 'A node reports lost storage only while it has a VM that waits for it, so others seem to be better.',
    file: 'src/agent/health/watch.ts',
    code: 'const isSilent = silentMs >= silentAfterMs;',
    replacement: 'const isSilent = silentMs >= silentAfterMs && this.#paused.size > 0;',
    needs: 'supplies',
  },
  'useless-all-at-once': {
    flaw: 'All VMs leave a degraded node at once.',
    file: 'src/core/manager/planner/intents.ts',
    code: "{ ...move('should-leave'), limit: 'workers' }",
    replacement: "move('should-leave')",
    needs: 'supplies with vm:111',
  },
  'useless-again': {
    flaw: 'A VM moves again and again if the fault follows it.',
    file: 'src/core/manager/health/evacuation.ts',
    code: 'if (wasEvacuated(resource))',
    replacement: 'if (false)',
    needs: 'supplies',
  },
  'useless-by-old-news': {
    flaw: 'When storage comes back for all nodes, the last one to report it appears degraded.',
    file: 'src/core/manager/health/evacuation.ts',
    code: 'const contrastMs = 25_000;',
    replacement: 'const contrastMs = 0;',
    also: {
      file: 'src/core/manager/health/evacuation.ts',
      code: 'const reportSpreadMs = 3_000;',
      replacement: 'const reportSpreadMs = 0;',
    },
    needs: 'sharedOutage',
  },
  'useless-last-writes': {
    flaw: 'A VM that was killed starts elsewhere while its last writes may still reach the disk.',
    file: 'src/core/lrm/outcome.ts',
    code: 'awaitLastWrites(result, outcome.waitMs);',
    replacement: "afterStop({ ...result, outcome: { ...outcome, outcome: 'stopped' } });",
    needs: 'supplies with hangs',
  },
  'resets-unmanaged-guests': {
    flaw: 'A node resets itself for a failed stop although it runs unmanaged guests.',
    file: 'src/core/manager/unstoppable.ts',
    code: 'if ((loads.get(nodeId)?.otherGuests ?? 0) > 0) continue;',
    replacement: '',
    also: {
      file: 'src/core/node/shutdown/self-reset.ts',
      code: ' || cluster.heartbeats.report?.otherGuests !== 0',
      replacement: '',
    },
    needs: 'failedStop',
  },
  'resets-after-clean-up': {
    flaw: 'A node resets itself for a resource that an operator has cleaned up.',
    file: 'src/core/lrm/outcome.ts',
    code: "if (outcome === 'stopped') local.endedUid ??= uid;",
    replacement: "if (outcome === 'stopped') local.endedUid = null;",
    needs: 'failedStop',
  },
  'useless-ends-quorum': {
    flaw: 'A node that cannot kill a VM is reset although the others have no quorum without it.',
    file: 'src/core/manager/unstoppable.ts',
    code: 'if (!mayGoDown({ state, members, electorate }, [nodeId]).isSafe) continue;',
    replacement: '',
    also: {
      file: 'src/core/manager/unstoppable.ts',
      code: 'if (electorate.nodes.some(isMissing)) return null;',
      replacement: '',
    },
    needs: 'supplies with vm:111',
  },
  'useless-after-boot': {
    flaw: 'A VM returns to a node that has just booted, and has not checked its storage yet.',
    file: 'src/core/placement/filters.ts',
    code: 'running && node.isUnchecked(sid)',
    replacement: 'false',
    needs: 'supplies',
  },
  'useless-moved-frozen': {
    flaw: 'A VM on hung storage is migrated live.',
    file: 'src/core/manager/health/evacuation.ts',
    code: 'if (silent.length === 0 || isHalted(round.input, resource)) {',
    replacement: 'if (true) {',
    needs: 'supplies',
  },
  'replaced-without-archive': {
    flaw: 'A forced log overwrites the log of a returning node, and no copy is kept.',
    file: 'src/core/log/archiving.ts',
    code: 'if (forcedIndexOf(log) !== forcedIndexOf(before))',
    replacement: 'if (false)',
    needs: 'forcedQuorum',
  },
  'replaced-without-incident': {
    flaw: 'The changes that a forced quorum has lost are archived, but not reported.',
    file: 'src/agent/archive-reports.ts',
    code: "note.reason !== 'forced' || loss.count > 0",
    replacement: "note.reason !== 'forced'",
    needs: 'forcedQuorum',
  },
  'view-without-quorum': {
    flaw: 'A view starts with any number of nodes.',
    file: 'src/core/log/view-change.ts',
    code: 'if (isQuorum(electorate, nodeIds)) return null;',
    replacement: 'if (nodeIds.length > 0) return null;',
  },
  'wall-clock': {
    flaw: 'The core measures time by the wall clock.',
    file: 'src/core/node/step.ts',
    code: 'nowMs: now.bootMs,',
    replacement: 'nowMs: now.wallMs - ((node as { skewMs?: number }).skewMs ??= now.wallMs - now.bootMs),',
  },
  'rename-overlaps': {
    flaw: 'A renamed resource starts while the old one still runs.',
    file: 'src/core/manager/planner/start-gate.ts',
    code: 'if (removed === undefined) return null;',
    replacement: 'if (removed === undefined || addedIndex > 0) return null;',
  },
  'drain-stops-vms': {
    flaw: 'Maintenance stops a VM without trying a live migration.',
    file: 'src/core/manager/services/moves.ts',
    code: 'if (isOutOfTime(member, round)) return true;',
    replacement: 'if (targetId > 0) return true;',
  },
  'rivals-share-node': {
    flaw: 'Anti-affinity is only a preference.',
    file: 'src/core/placement/filters.ts',
    code: "'anti-affinity': { scope: 'set', ...always,",
    replacement: "'anti-affinity': { scope: 'set', forbidsUpTo: null,",
  },
  'cluster-start-never-ends': {
    flaw: 'The start of the cluster after a shutdown never finishes.',
    file: 'src/core/manager/services/cluster-start.ts',
    code: "if (shutdown?.phase !== 'starting' || round.commands.length > 0) return [];",
    replacement: "if (shutdown?.phase !== 'starting' || round.commands.length >= 0) return [];",
  },
  'disarm-stops-resources': {
    flaw: 'Disarming with `freeze` stops the resources.',
    file: 'src/core/manager/disarm.ts',
    code: "mode === 'freeze' ? 'freeze' : 'ignored'",
    replacement: "mode === 'freeze' ? 'request_stop' : 'ignored'",
  },
  'status-names-wrong-node': {
    flaw: 'The status shows a resource on the node that it left for maintenance.',
    file: 'src/status/status.ts',
    code: 'node: name(service.nodeId),',
    replacement: 'node: name(service.maintenanceNodeId ?? service.nodeId),',
  },
  'witness-gets-resources': {
    flaw: 'A witness counts as a target.',
    file: 'src/core/manager/planner/nodes.ts',
    code: 'return canRun ? null :',
    replacement: 'return canRun || witnessIds.includes(nodeId) ? null :',
    also: {
      file: 'src/core/manager/planner/nodes.ts',
      code: "if (witnessIds.includes(nodeId)) return { reason: 'is a witness', kind: 'idle' };",
      replacement: '',
    },
  },
  'dependants-sleep-on': {
    flaw: 'A node overlooks the dependants of a resource that has crashed.',
    file: 'src/core/lrm/lrm.ts',
    code: 'for (const dependant of dependants.get(each) ?? []) all.add(dependant);',
    replacement: '',
  },
  'preflight-ignored': {
    flaw: 'A resource is sent to a node that reports that it cannot run it.',
    file: 'src/core/placement/filters.ts',
    code: 'const text = obstacles.get(member.sid);',
    replacement: "const text = obstacles.get('');",
  },
  'huge-pages-unlimited': {
    flaw: 'A pool of huge pages takes any number of VMs.',
    file: 'src/core/placement/pools.ts',
    code: 'if (neededBytes > freeBytes && !account.canGrow) return { neededBytes, freeBytes, isOfHugePages: true };\n      coveredBytes += Math.min(neededBytes, freeBytes);',
    replacement: 'coveredBytes += neededBytes;',
    needs: 'large',
  },
  'frozen-for-ever': {
    flaw: 'A frozen resource is not resumed when its node is back.',
    file: 'src/core/manager/services/services.ts',
    code: "mode === 'active' || (mode === 'maintenance' && !leaving)",
    replacement: "mode === 'maintenance' && !leaving",
  },
  'never-fails-back': {
    flaw: 'No resource returns to a node that its rule prefers.',
    file: 'src/core/manager/services/moves.ts',
    code: 'if (!set.failback || (isInBestClass && resource.maintenanceNodeId === null)) return null;',
    replacement: 'if (!set.failback || resource.maintenanceNodeId === null) return null;',
  },
  'never-gathers': {
    flaw: 'Colocated resources that run apart stay apart.',
    file: 'src/core/manager/services/moves.ts',
    code: 'placement.setOf(resource.sid)).size < 2',
    replacement: 'placement.setOf(resource.sid)).size < 99',
  },
  'move-target-unasked': {
    flaw: 'A VM whose source was lost during a migration fails over, although it may have arrived.',
    file: 'src/core/manager/services/services.ts',
    code: "if (onTarget !== 'stopped') return null;",
    replacement: '',
    also: {
      file: 'src/core/manager/services/services.ts',
      code: 'if (strayOn !== undefined) return adopt(resource, strayOn, round);',
      replacement: '',
    },
    needs: 'lostInMigration',
  },
  'crash-unnoticed': {
    flaw: 'A resource that is found stopped still counts as running.',
    file: 'src/core/lrm/states.ts',
    code: "'seen-stopped': { ...fromRunning('crashed'),",
    replacement: "'seen-stopped': { ...fromRunning('running'),",
  },
  'apply-removes-nothing': {
    flaw: 'A removal in a batch is acknowledged, and has no effect.',
    file: 'src/core/state/apply/batch.ts',
    code: 'state.services[part.sid] = { ...service, removing: true, stopFailed: false };',
    replacement: '',
  },
  'kept-while-pending': {
    flaw: 'With isolated=keep, an isolated node keeps a resource that it has yet to start or stop.',
    file: 'src/core/node/heartbeat-disk/grants.ts',
    code: '? isPending(service)',
    replacement: '? false',
    needs: 'isolatedBeforeStart',
  },
  'device-lease-unechoed': {
    flaw: "The quorum device's vote gives a lease without the echoes of the other agents.",
    file: 'src/core/node/quorum-device/lease.ts',
    code: '? [...turn.participants.keys()] :',
    replacement: '? [] :',
  },
  'storage-fault-ignored': {
    flaw: 'A resource fails over to a node that has lost its storage.',
    file: 'src/core/placement/filters.ts',
    code: "test: fault('storage', 'lasting') }",
    replacement: 'test: () => null }',
    needs: 'unfitTarget',
  },
};
