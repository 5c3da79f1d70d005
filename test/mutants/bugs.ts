/** Bugs to plant in the source, one at a time. The fuzzer must find each of them: `npm run mutants`. */

import { claimBugs } from './claim-bugs.js';
import type { Bug } from './plant.js';
import { predictionBugs } from './prediction-bugs.js';
import { resourceBugs } from './resource-bugs.js';
import { rollingRebootBugs } from './rolling-reboot-bugs.js';

export const bugs: Readonly<Record<string, Bug>> = {
  'found-off-by-node': {
    flaw: 'A reading of `off` is kept by node and not by boot, so it fences a later boot that is merely isolated.',
    file: 'src/core/node/fence-devices/found-off.ts',
    code: '.filter(isProof).map(({ bootId }) => bootId);',
    replacement: ".filter(isProof).map(({ nodeId }) => node.log.committed.nodes[nodeId]?.bootId ?? '');",
    also: {
      file: 'src/core/node/fence-devices/found-off.ts',
      code: 'if (offReadings < neededReadings || !isStillSilent(cluster, readings)) return false;',
      replacement: 'if (offReadings < neededReadings) return false;',
    },
  },
  'pause-leaves-no-gap': {
    flaw: 'A VM that resumes alone with a quorum device takes its log for the newest one.',
    file: 'src/core/log/quorum-hold.ts',
    code: 'if (id === hold.connectionId) return;',
    replacement: 'if (id === hold.connectionId || enteredEpoch >= 0) return;',
  },
  'restart-ends-hold': {
    flaw: 'An agent that restarts during the wait for a quorum device no longer knows that its log is the newest.',
    file: 'src/core/log/quorum-hold.ts',
    code: 'if (unbrokenEpoch > viewEpoch) return;',
    replacement: 'if (viewEpoch >= 0) return;',
  },
  'diverged-leader-wins': {
    flaw: 'A diverged leader overwrites the state of the majority.',
    file: 'src/core/log/resync.ts',
    code: 'groups.find((group) => isQuorum(electorate, group)) ??',
    replacement: '',
  },
  'removed-nodes-unheard': {
    flaw: 'Nodes that were removed after a forced quorum cannot overrule it, so the returning node resets them.',
    file: 'src/core/node/lineage.ts',
    code: '  const { fromId, lineage, isCurrent, isWorking } = heard;',
    replacement: '  const { fromId, lineage, isCurrent, isWorking } = heard; if (nowMs > 0) return false;',
  },
  'fenced-node-resets-guests': {
    flaw: 'A fenced node resets itself with its unmanaged guests, although it runs nothing else.',
    file: 'src/core/node/fenced-boot.ts',
    code: 'if (killsNothing || isLrmBroken(node)',
    replacement: 'if (guests !== undefined || isLrmBroken(node)',
  },
  'core-exception-ends-lease': {
    flaw: 'An exception outside the contained parts of the core ends the agent.',
    file: 'src/core/node/step.ts',
    code: 'effects = effects.filter(outlivesBug);',
    replacement: 'throw error;',
  },
  'halted-log-powers-nothing-on': {
    flaw: 'An entry that throws keeps a stalled cluster from powering a node on.',
    file: 'src/core/log/log.ts',
    code: '        hasThrown = true;\n',
    replacement: "        throw new Error('halted');\n",
  },
  'never-takes-over': {
    flaw: 'No node is ever declared fenced by waiting.',
    file: 'src/core/fencing/takeover.ts',
    code: 'return areEnoughSilent(electorate, reports, neededSilenceMs(electorate, fenceBoundMs));',
    replacement: 'return false;',
  },
  'never-powers-on': {
    flaw: 'A node that a fence device has powered off is never powered on.',
    file: 'src/core/node/fence-devices/power-on.ts',
    code: 'if (powerOn.run.result === null) continueRun(turn, record, powerOn, powerOn.run);',
    replacement: "powerOn.run.result = 'on';",
  },
  'never-hands-over': {
    flaw: 'An isolated node never hands over its resources through the heartbeat disk.',
    file: 'src/core/node/heartbeat-disk/isolation.ts',
    code: 'if (!mustStop(node, cluster, nowMs)) return;',
    replacement: 'if (nowMs > 0) return;',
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
  },
  'older-agent-returns': {
    flaw: 'An agent that cannot read the log takes part all the same.',
    file: 'src/core/log/compatibility.ts',
    code: 'return heartbeat != null && isBelowRequired(replica, peers, protocolOf(heartbeat));',
    replacement: 'return false;',
  },
  'suspended-waited-out': {
    flaw: 'The takeover time proves a node dead that its hypervisor reports as suspended.',
    file: 'src/core/manager/nodes.ts',
    code: 'input.suspicions?.get(bootId);',
    replacement: "input.suspicions?.get('');",
  },
  'resumed-vm-unwatched': {
    flaw: 'One reading of `on` clears a VM that was paused while no node led.',
    file: 'src/core/node/fence-devices/suspension.ts',
    code: 'running.toMs - running.fromMs >= takeoverMs(fenceBoundMs)',
    replacement: 'takeoverMs(fenceBoundMs) > 0',
  },
  'virtual-bmc-resumes': {
    flaw: 'A BMC powers on a VM that it has found off, which resumes it if it was saved.',
    file: 'src/core/node/fence-devices/power-on.ts',
    code: 'hasVirtualBmc(record, powerOn) && !powerOn.hasCutPower)',
    replacement: 'false)',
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
  },
  'kept-node-restarts-nothing': {
    flaw: 'With isolated=keep, an isolated node does not restart what crashes there.',
    file: 'src/core/node/standing.ts',
    code: "if (othersView(cluster, nowMs) !== null) return node.log.committed.options.isolated === 'keep';",
    replacement: 'if (othersView(cluster, nowMs) !== null) return false;',
  },
  'restarted-agent-keeps': {
    flaw: 'A restarted agent grants leases over the disk to a node whose silence its predecessor has reported.',
    file: 'src/core/node/grants.ts',
    code: 'return grants.lastGrantMs.has(request.fromId) || hasCaughtUp(replica);',
    replacement: 'return true;',
  },
  'exception-escapes': {
    flaw: 'An exception in any part of the core ends the agent.',
    file: 'src/core/protocol/bugs.ts',
    code: 'noteBug(context, part, subject, error);',
    replacement: 'throw error;',
    also: {
      file: 'src/core/node/step.ts',
      code: "noteBug({ bugs, effects, nowMs: now.bootMs }, 'core', '', error);",
      replacement: 'throw error;',
    },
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
    code: 'if (a.clusterId !== undefined && b.clusterId !== undefined) return a.clusterId !== b.clusterId;',
    replacement: 'return false;',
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
  },
  'stale-view-device-lease': {
    flaw: 'A node that has outlived its fencing gets a lease from the quorum device alone, and acts on its old view.',
    file: 'src/core/node/quorum-device/lease.ts',
    code: 'deviceCounts(electorate, turn) && !isStale ?',
    replacement: 'deviceCounts(electorate, turn) ?',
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
  },
  'no-second-look': {
    flaw: 'The target of a move does not probe the resource again when the source is proved dead.',
    file: 'src/core/state/apply/nodes.ts',
    code: "{ ...service, state: 'fence', uid: index, running: false };",
    replacement: "{ ...service, state: 'fence', running: false };",
    // The probes before a failover are a second defence.
    also: {
      file: 'src/core/manager/services/probes.ts',
      code: 'const { addedIndex, uid } = resource;',
      replacement: "const { addedIndex, uid } = resource; if (resource.state === 'recovery') return [];",
    },
  },
  'release-pet-ignored': {
    flaw: 'The budget has room for one T_eff only: none for a stalled keeper, none for the pet of a dying process.',
    file: 'src/core/fencing/budget.ts',
    code: 'return expiriesAfterLease * effectiveMs + resetTimeMs;',
    replacement: 'return effectiveMs + resetTimeMs;',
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
  'shot-hits-next-boot': {
    flaw: 'The leader powers a node off without checking again whether it has come back.',
    file: 'src/core/node/fence-devices/fencing.ts',
    code: `const { presence, limitMs } = assess(turn, record, job);`,
    replacement: `const { presence, limitMs } = { presence: String('silent'), limitMs: 15_000 };`,
  },
  'shot-without-quorum': {
    flaw: 'Nodes that have lost quorum carry out the power-offs that a former leader has begun.',
    file: 'src/core/node/fence-devices/power-on.ts',
    code: "send(turn, 'on', devices, powerLimitMs);",
    replacement: "send(turn, run.duty === 'stalled' ? 'off' : 'on', devices, powerLimitMs);",
  },
  'takeover-by-one-clock': {
    flaw: 'One member that has waited for the takeover time is enough to declare a node fenced.',
    file: 'src/core/fencing/takeover.ts',
    code: 'meetsEveryQuorum(electorate, silentIds)',
    replacement: 'silentIds.length > 0',
  },
  'unprotected-forgotten': {
    flaw: 'A node that was disarmed over running resources may be declared fenced by waiting.',
    file: 'src/core/state/apply/policies.ts',
    code: 'state.nodes[node.nodeId] = { ...node, unprotected: true };',
    replacement: 'state.nodes[node.nodeId] = { ...node, unprotected: false };',
  },
  'unvalidated-device-counts': {
    flaw: 'The report of a fence device counts although it was never validated.',
    file: 'src/core/state/fence-devices.ts',
    code: 'devices.every((each) => each.machine !== null && each.machine === machine),',
    replacement: 'devices.every((each) => each.machine === null || each.machine === machine),',
  },
  'useless-everywhere': {
    flaw: 'A node reports lost storage only while it has a VM that waits for it, so others seem to be better.',
    file: 'src/agent/health/watch.ts',
    code: 'const isSilent = silentMs >= silentAfterMs;',
    replacement: 'const isSilent = silentMs >= silentAfterMs && this.#paused.size > 0;',
  },
  'replaced-without-archive': {
    flaw: 'A forced log overwrites the log of a returning node, and no copy is kept.',
    file: 'src/core/log/archiving.ts',
    code: 'if (forcedIndexOf(log) !== forcedIndexOf(before))',
    replacement: 'if (false)',
  },
  'replaced-without-incident': {
    flaw: 'The changes that a forced quorum has lost are archived, but not reported.',
    file: 'src/agent/archive-reports.ts',
    code: "note.reason !== 'forced' || loss.count > 0",
    replacement: "note.reason !== 'forced'",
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
  'status-names-wrong-node': {
    flaw: 'The status shows a resource on the node that it left for maintenance.',
    file: 'src/status/status.ts',
    code: 'node: name(service.nodeId),',
    replacement: 'node: name(service.maintenanceNodeId ?? service.nodeId),',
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
  },
  'device-lease-unechoed': {
    flaw: "The quorum device's vote gives a lease without the echoes of the other agents.",
    file: 'src/core/node/quorum-device/lease.ts',
    code: '? [...turn.participants.keys()] :',
    replacement: '? [] :',
  },
  'double-run-unheard': {
    flaw: 'A fenced boot that is heard again is ignored.',
    file: 'src/agent/double-runs.ts',
    code: 'if (boot === undefined) return;',
    replacement: 'if (boot === undefined || nowMs > 0) return;',
  },
  'idle-boot-alarms': {
    flaw: 'A fenced boot counts as active whenever it is heard.',
    file: 'src/agent/double-runs.ts',
    code: 'const isActiveNow = this.#isActive(cluster);',
    replacement: 'const isActiveNow = this.#isActive(cluster) || nowMs > 0;',
  },
  ...resourceBugs,
  ...claimBugs,
  ...predictionBugs,
  ...rollingRebootBugs,
};
