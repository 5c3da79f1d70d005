/**
 * Checks the use of fence devices. A lost node is powered off in the promised time, and one that could be heard is not. What a
 * device has powered off is powered on again, and nothing else is.
 */

import type { Entry } from '../../../core/protocol/messages.js';
import { type Command, provedDead } from '../../../core/state/cluster-state.js';
import { hypervisorsOf, provingLevels } from '../../../core/state/fence-devices.js';
import type { Fault } from '../../faults.js';
import type { SimPowerOff } from '../../world/fence-devices/bmcs.js';
import type { SimNode } from '../../world/node.js';
import type { World } from '../../world/world.js';
import { type Conditions, isRequest, linkOf } from '../conditions.js';
import { deviceMs, leaseMs, newViewMs, takeoverMs } from '../promises.js';
import { Spans } from '../spans.js';
import type { Verdict } from '../verdict.js';

/** Pulses come every second, members report them as often, and a fence agent has to log in. */
const reportMs = 3_000;
/** A node that has lost its quorum knows that by then, because it gets no reports any more. */
const unawareMs = 6_000;
/** A shorter network interruption may cost only one pulse, and goes unnoticed. */
const outageMs = 4_000;
/** A cluster that has had no fault for this long is in one view, and all leases are full. */
const calmMs = 15_000;
/** From the power-off until the proof is committed: two readings, the first perhaps after a pause. */
const confirmMs = 6_000;
/**
 * Nodes stop waiting for a leader after 30 s, a BMC may need as long, and calls that failed earlier are retried after a
 * delay.
 */
const powerOnMs = 180_000;
/** A run of power-on commands ends when the devices have reported `on` for a minute. */
const runEndsMs = 120_000;
/** Time for a command that is in flight when maintenance begins. */
const inFlightMs = 5_000;
/** A reading that began before the device was back has failed by then, and the next one has been answered. */
const readingMs = 30_000;

/** A node was lost in a calm cluster, and nothing else has happened since. */
interface Loss {
  readonly node: SimNode;
  readonly bootId: string;
  readonly byMs: number;
  readonly survivors: readonly { readonly nodeId: number; readonly bootId: string }[];
  /** The survivors, if they need the vote of the quorum device. */
  readonly votedIds: readonly number[];
}

function hasStored({ disk: { record } }: SimNode, { index, epoch }: Entry): boolean {
  if (record === null) return false;
  return record.snapshot.index >= index || record.entries.some((each) => each.index === index && each.epoch === epoch);
}

function hasBugIn(recent: Iterable<string>): boolean {
  return [...recent].some((key) => key.startsWith('fence-devices '));
}

export class PowerChecker {
  readonly #world: World;
  readonly #conditions: Conditions;
  readonly #verdict: Verdict;
  readonly #bmcWorks: Spans<number>;
  readonly #answers: Spans<number>;
  readonly #fails: Spans<number>;
  /** Its device has not answered for longer than a hiccup. */
  readonly #unreachable: Spans<number>;
  readonly #leftOff: Spans<number>;
  /** By a node and one that is held off: the first has committed the power cycle of the second. */
  readonly #knowsCycle: Spans<string>;
  /** Its links let it hear a quorum. */
  readonly #connected: Spans<number>;
  /** By `linkOf`: the corosync.conf of one end lacks the other, so no pulses count. */
  readonly #unlisted: Spans<string>;
  /** When each node could last hear a quorum again after an outage. */
  readonly #reconnectedMs = new Map<number, number>();
  /** By node: the entry that began its last power cycle, and the one that last began or ended its maintenance. */
  readonly #cycles = new Map<number, Entry>();
  /** The power cycles that no store has any more. A slow BMC may still carry out the power-off. */
  readonly #lostCycles = new Set<Entry | undefined>();
  readonly #maintenance = new Map<
    number,
    { readonly index: number; readonly atMs: number; readonly enabled: boolean }
  >();
  /** By node, the end of the last boot that lasted for `runEndsMs` with a working BMC, since its last power cycle began. */
  readonly #provenOnMs = new Map<number, number>();
  /** By node, the agents that have powered it on since its last power cycle began. */
  readonly #poweredOnBy = new Map<number, Set<SimNode['agent']>>();
  readonly #on: Spans<number>;
  #faultMs = 0;
  #wasCalm: readonly number[] = [];
  #loss: Loss | null = null;
  /** The node whose working BMC is being validated in a calm cluster. */
  #validation: number | null = null;

  constructor(world: World, conditions: Conditions, verdict: Verdict) {
    this.#world = world;
    this.#conditions = conditions;
    this.#verdict = verdict;
    this.#bmcWorks = new Spans(world);
    this.#answers = new Spans(world);
    this.#fails = new Spans(world);
    this.#unreachable = new Spans(world);
    this.#leftOff = new Spans(world);
    this.#knowsCycle = new Spans(world);
    this.#connected = new Spans(world);
    this.#unlisted = new Spans(world);
    this.#on = new Spans(world);
  }

  noteCommit(entry: Entry): void {
    const { command, index } = entry;
    if (command.type === 'node-fenced' && command.proof !== 'operator') this.#checkSuspended(command);
    if (command.type === 'node-power' && command.phase === 'off') {
      this.#cycles.set(command.nodeId, entry);
      this.#poweredOnBy.set(command.nodeId, new Set());
      this.#on.restart(command.nodeId);
      this.#provenOnMs.delete(command.nodeId);
      const isHonest = Object.values(this.#world.state.fenceDevices ?? {}).some(
        ({ nodeId, level, parameters: { ip } }) =>
          nodeId === command.nodeId && level === command.testedLevel && ip !== 'liar',
      );
      this.#validation = isHonest && this.#isValidatable(command.nodeId) ? command.nodeId : null;
    } else if (command.type === 'node-fenced' && command.proof === 'found-off') {
      this.#on.restart(command.nodeId);
      this.#provenOnMs.delete(command.nodeId);
    } else if (command.type === 'fence-device-judged' && this.#validation !== null) {
      this.#verdict.exercised.add('not-validated');
      this.#validation = null;
      if (command.machine === null)
        this.#verdict.alarm(
          'not-validated',
          `${command.ids.join(' ')} works, and is not validated: ${command.problem}`,
        );
    }
    // A rolling reboot begins and ends maintenance too.
    for (const { nodeId, maintenance: enabled } of Object.values(this.#world.state.nodes)) {
      if (enabled !== (this.#maintenance.get(nodeId)?.enabled ?? false))
        this.#maintenance.set(nodeId, { index, atMs: this.#world.nowMs, enabled });
    }
  }

  noteFault(fault: Fault): void {
    const { nowMs } = this.#world;
    if (this.#world.state.fenceDevices === undefined) return;
    this.#loss = nowMs - this.#faultMs >= calmMs && !isRequest(fault) ? this.#newLoss() : null;
    this.#validation = null;
    this.#faultMs = nowMs;
    this.check();
  }

  check(): void {
    const world = this.#world;
    if (world.state.fenceDevices === undefined) return;
    for (const node of world.nodes) {
      const { nodeId, name, up } = node;
      this.#noteConnection(nodeId);
      this.#noteListing(node);
      this.#bmcWorks.note(nodeId, world.bmcs.works(name));
      this.#answers.note(nodeId, world.bmcs.answers(name));
      this.#fails.note(nodeId, !world.bmcs.answers(name));
      this.#unreachable.note(nodeId, this.#fails.hasHeld(nodeId, outageMs));
      this.#on.note(nodeId, up && world.bmcs.works(name));
      if (this.#on.hasHeld(nodeId, runEndsMs) && !this.#provenOnMs.has(nodeId))
        this.#provenOnMs.set(nodeId, world.nowMs);
      // While the cluster is shut down, the nodes are meant to be off.
      this.#leftOff.note(nodeId, node.isHeldOff && (this.#world.state.shutdown?.phase ?? 'starting') === 'starting');
      if (node.isHeldOff) this.#checkLeftOff(node);
    }
    for (const cycle of this.#cycles.values())
      if (!world.nodes.some((node) => hasStored(node, cycle))) this.#lostCycles.add(cycle);
    const [calm = []] = this.#conditions.healthyQuorums(calmMs);
    const areInRing = calm.every((nodeId) => !this.#conditions.aside.heldWithin(nodeId, calmMs));
    this.#wasCalm = areInRing && calm.length === world.nodes.filter(({ up }) => up).length ? calm : [];
    this.#checkLoss();
  }

  /** A boot that was suspended may outlive its takeover time. Its hypervisor knows, if it can be asked. */
  #checkSuspended({ nodeId, bootId, proof }: Command & { type: 'node-fenced' }): void {
    const { state, nodes } = this.#world;
    if (hypervisorsOf(state, nodeId, bootId).length === 0) return;
    this.#verdict.exercised.add('fenced-while-suspended');
    const node = nodes.find((each) => each.bootId === bootId && each.up && each.isDelayed && each.running.size > 0);
    // An exception in the use of fence devices costs what an unreachable hypervisor does.
    const isBroken = nodes.some(({ agent }) => agent !== null && hasBugIn(agent.node.bugs.recent.keys()));
    const wasUnreachable = this.#unreachable.heldWithin(nodeId, takeoverMs(this.#world) + readingMs);
    if (node !== undefined && (this.#answers.hasHeld(nodeId, readingMs) || !wasUnreachable) && !isBroken)
      this.#verdict.alarm(
        'fenced-while-suspended',
        `${node.name} is declared fenced (${proof}), and was only suspended`,
      );
  }

  #isValidatable(nodeId: number): boolean {
    const { nodes, state } = this.#world;
    const isCalm = this.#wasCalm.length === nodes.length && nodes.length > 2;
    return isCalm && state.disarm === null && this.#bmcWorks.hasHeld(nodeId);
  }

  // ---- powering off ----

  #noteConnection(nodeId: number): void {
    const conditions = this.#conditions;
    const isHeard = (id: number): boolean => this.#world.network.isLinked(id, nodeId);
    const always = (): boolean => true;
    const isConnected = conditions.quorums(isHeard, always, always).some((group) => group.includes(nodeId));
    if (isConnected && !this.#connected.heldWithin(nodeId, outageMs + 2_000))
      this.#reconnectedMs.set(nodeId, this.#world.nowMs);
    this.#connected.note(nodeId, isConnected);
  }

  #noteListing({ nodeId, corosync }: SimNode): void {
    for (const other of this.#world.nodes.filter((each) => each.nodeId > nodeId)) {
      const isListed = corosync.lists(other.nodeId) && other.corosync.lists(nodeId);
      this.#unlisted.note(linkOf(nodeId, other.nodeId), !isListed);
    }
  }

  /** True if corosync.conf has only just come to list the two for each other. The next pulse has yet to be reported. */
  #isJustListed(a: number, b: number): boolean {
    const lists = (id: number, otherId: number): boolean => this.#world.node(id).corosync.lists(otherId);
    return lists(a, b) && lists(b, a) && this.#unlisted.heldWithin(linkOf(a, b), reportMs);
  }

  #newLoss(): Loss | null {
    const world = this.#world;
    const conditions = this.#conditions;
    const { state, nowMs } = world;
    const [rest = []] = conditions.healthyQuorums(calmMs);
    const [nodeId, ...more] = this.#wasCalm.filter((id) => !rest.includes(id));
    if (nodeId === undefined || more.length > 0 || rest.length === 0 || state.disarm !== null) return null;
    if (state.shutdown !== undefined) return null;
    // A cluster is not calm while a validation may power off one of the survivors.
    if (rest.some((id) => state.nodes[id]?.power?.testedLevel != null)) return null;
    const node = world.node(nodeId);
    const { bootId, name } = node;
    const record = state.nodes[nodeId];
    const isSilent =
      !node.up || node.isPaused || (node.agent !== null && !rest.some((id) => conditions.mayBeHeard(node, id)));
    const isHolder = Object.values(state.services).some((each) => each.bootId === bootId && each.state === 'started');
    const hasDevice = provingLevels(state, nodeId, bootId).length > 0 && this.#bmcWorks.hasHeld(nodeId);
    const { lagMs, linkOutageMs } = world.bmcs.behaviourOf(name);
    if (!isSilent || !isHolder || !hasDevice || linkOutageMs > 0) return null;
    if (record?.state !== 'online' || record.power !== undefined || world.network.options.blocksPulses) return null;
    const silenceMs = state.options.fenceSilenceS * 1_000;
    // Silence counts from the vote of a quorum device on, and a view that needs this vote waits for the lost node to notice.
    const votedMs = deviceMs(world) > 0 ? world.times.tokenMs + world.times.consensusMs : 0;
    const needsDevice = conditions.needsDevice(rest);
    const viewMs = needsDevice
      ? votedMs + newViewMs(world) + deviceMs(world) + reportMs
      : votedMs > 0
        ? 0
        : newViewMs(world);
    const sentMs = Math.max(viewMs, votedMs + silenceMs + reportMs);
    const provedMs = sentMs + (node.up ? lagMs : 0) + confirmMs;
    // Near the end of the lease, the node is left to its watchdog, unless no view could begin before that.
    const isTooLate = !needsDevice && sentMs + reportMs > leaseMs(record.fenceBoundMs);
    if (isTooLate || provedMs >= takeoverMs(world)) return null;
    const survivors = rest.map((id) => ({ nodeId: id, bootId: world.node(id).bootId }));
    return { node, bootId, byMs: nowMs + provedMs, survivors, votedIds: needsDevice ? rest : [] };
  }

  #checkLoss(): void {
    const { state, nowMs } = this.#world;
    if (this.#loss === null || nowMs < this.#loss.byMs) return;
    const { node, bootId, survivors, votedIds } = this.#loss;
    this.#loss = null;
    // A shutdown that was requested before the cluster became calm may end only now.
    const isUp = (each: SimNode, id: string): boolean => each.up && each.bootId === id;
    if (!survivors.every((each) => isUp(this.#world.node(each.nodeId), each.bootId))) return;
    // The device may give its vote to a node that boots in another partition. The survivors then have no quorum.
    if (!votedIds.every((nodeId) => this.#conditions.voted.hasHeld(nodeId))) return;
    this.#verdict.exercised.add('no-power-off');
    const isHolder = Object.values(state.services).some((each) => each.bootId === bootId && each.state !== 'ignored');
    if (provedDead(state, node.nodeId, bootId) || !isHolder) return;
    const lostS = Math.round((nowMs - this.#faultMs) / 1_000);
    this.#verdict.alarm('no-power-off', `${node.name} was lost ${lostS} s ago, its BMC works, and it is not fenced`);
  }

  notePowerOff(shot: SimPowerOff): void {
    const world = this.#world;
    const { nowMs, state } = world;
    const [by, target] = [world.node(shot.by), world.node(shot.target)];
    const cycle = this.#cycles.get(target.nodeId)?.command;
    if (cycle?.type === 'node-power' && cycle.testedLevel !== null) return;
    this.#verdict.exercised.add('shot-alive');
    const text = `${by.name} powers off ${target.name}`;
    if (by.cutSinceMs !== null) {
      this.#verdict.alarm('shot-alive', `${text} without a quorum`, {
        'quorum-just-lost': nowMs - by.cutSinceMs <= unawareMs,
      });
    }
    const listenedMs = nowMs - (this.#reconnectedMs.get(by.nodeId) ?? 0);
    if (listenedMs < state.options.fenceSilenceS * 1_000 - 2_000) {
      this.#verdict.alarm('shot-alive', `${text} ${Math.round(listenedMs)} ms after its own network outage`);
    }
    const listener = by.corosync.ring?.members.find(
      ({ nodeId }) =>
        (shot.sender?.ringIds.includes(nodeId) ?? true) &&
        !this.#isJustListed(nodeId, target.nodeId) &&
        (this.#couldHear(nodeId, target) || this.#hasHeard(nodeId, target)),
    );
    if (listener !== undefined)
      this.#verdict.alarm('shot-alive', `${text}, although node ${listener.nodeId} can hear it`);
    if (cycle?.type !== 'node-power' || cycle.bootId !== target.bootId) {
      const record = state.nodes[target.nodeId];
      const isOwnDoing = this.#poweredOnBy.get(target.nodeId)?.has(by.agent) === true && record?.unprotected !== true;
      this.#verdict.alarm('shot-alive', `${text} in a boot that the log has not condemned`, {
        'unheard-boot': cycle !== undefined && record?.bootId !== target.bootId && !isOwnDoing,
      });
    }
  }

  /** True if a single pulse has reached the listener within `fence-silence`, early enough for its report to reach the leader. */
  #hasHeard(listenerId: number, { nodeId }: SimNode): boolean {
    const { nowMs, state } = this.#world;
    const { pulses, corosync } = this.#world.node(listenerId);
    if (!corosync.lists(nodeId) || !this.#conditions.healthy.hasHeld(listenerId, reportMs + 2_000)) return false;
    const counts = (atMs: number): boolean =>
      nowMs - atMs >= reportMs && nowMs - atMs < state.options.fenceSilenceS * 1_000;
    return pulses?.arrivalsMs.get(nodeId)?.some(counts) ?? false;
  }

  /** True if the pulses of a healthy target have had a good path to a healthy listener for long enough. */
  #couldHear(listenerId: number, { nodeId, corosync }: SimNode): boolean {
    const { healthy, linked, onDisk } = this.#conditions;
    const { network } = this.#world;
    // An agent learns the addresses and the key from corosync.
    const isReady = (id: number): boolean => healthy.hasHeld(id, reportMs + 2_000);
    if (listenerId === nodeId || !isReady(listenerId) || !isReady(nodeId) || !corosync.lists(listenerId)) return false;
    const isLossless = network.lossOf(nodeId) + network.lossOf(listenerId) === 0 && !network.options.blocksPulses;
    const hasDisk = [listenerId, nodeId].every((id) => onDisk.hasHeld(id, reportMs + 2_000));
    const isListed = this.#world.node(listenerId).corosync.lists(nodeId);
    return (isLossless && linked.hasHeld(linkOf(listenerId, nodeId), reportMs)) || (hasDisk && isListed);
  }

  // ---- powering on ----

  #checkLeftOff({ nodeId, name }: SimNode): void {
    this.#verdict.exercised.add('left-off');
    const index = this.#cycles.get(nodeId)?.index ?? 0;
    for (const node of this.#world.nodes) this.#knowsCycle.note(`${node.nodeId} ${nodeId}`, node.commitIndex >= index);
    if (!this.#leftOff.hasHeld(nodeId, powerOnMs) || this.#isLeftToOperator(nodeId)) return;
    const knows = ({ nodeId: id }: SimNode): boolean =>
      this.#conditions.healthy.hasHeld(id, powerOnMs) && this.#knowsCycle.hasHeld(`${id} ${nodeId}`, powerOnMs);
    this.#verdict.alarm('left-off', `${name} has been off for ${powerOnMs / 1_000} s since its BMC powered it off`, {
      'no-power-path': !this.#world.nodes.some(knows) || !this.#bmcWorks.hasHeld(nodeId, powerOnMs),
    });
  }

  /** True if a fence device has powered the node off, and only an operator can power it on. */
  needsOperator({ nodeId, isHeldOff }: SimNode): boolean {
    const isForgotten =
      this.#lostCycles.has(this.#cycles.get(nodeId)) ||
      !this.#world.nodes.some(({ up, disk, hasLostStore }) => up && disk.record?.valid && !hasLostStore);
    return (
      isHeldOff && this.#verdict.isExcused({ 'operator-powers-on': isForgotten || this.#isLeftToOperator(nodeId) })
    );
  }

  /** True if the manual says that Holdfast does not power this node on. */
  #isLeftToOperator(nodeId: number): boolean {
    const { state } = this.#world;
    const cycle = this.#cycles.get(nodeId);
    const isValidation = cycle?.command.type === 'node-power' && cycle.command.testedLevel !== null;
    const record = state.nodes[nodeId];
    const wasInMaintenance =
      record?.maintenance === true || (this.#maintenance.get(nodeId)?.index ?? 0) > (cycle?.index ?? 0);
    const hasDevice = record !== undefined && provingLevels(state, nodeId, record.bootId).length > 0;
    const isVoter = state.electorate?.nodes.some((node) => node.nodeId === nodeId) === true;
    const hasVirtualBmc = record?.vmUuid !== undefined && hypervisorsOf(state, nodeId, record.bootId).length === 0;
    return !isVoter || (!isValidation && (wasInMaintenance || !hasDevice || hasVirtualBmc));
  }

  notePowerOn(command: SimPowerOff): void {
    const world = this.#world;
    const [by, target] = [world.node(command.by), world.node(command.target)];
    const { nodeId } = target;
    const text = `${by.name} powers on ${target.name}`;
    this.#verdict.exercised.add('powered-on-wrongly');
    if (target.isPaused && world.state.nodes[nodeId]?.vmUuid !== undefined && !this.#wasTested(nodeId))
      this.#verdict.alarm('powered-on-wrongly', `${text}, which resumes it`);
    if (by.agent !== null) this.#poweredOnBy.get(nodeId)?.add(by.agent);
    const cycle = this.#cycles.get(nodeId)?.command;
    const isValidation = cycle?.type === 'node-power' && cycle.testedLevel !== null;
    const { index = 0, atMs = 0 } = this.#maintenance.get(nodeId) ?? {};
    const isKnown = (command.sender ?? by).commitIndex >= index && world.nowMs - atMs > inFlightMs;
    if (!isValidation && world.state.nodes[nodeId]?.maintenance === true && isKnown) {
      this.#verdict.alarm('powered-on-wrongly', `${text}, which is in maintenance`);
    }
    // A node with a stale log makes one run each time its agent starts, and each time it stops seeing a quorum.
    const provenMs = this.#provenOnMs.get(nodeId);
    const isLongIsolated =
      by.cutSinceMs !== null && this.#isLongBefore(Math.max(by.cutSinceMs, by.agentSinceMs), target);
    if (provenMs !== undefined && isLongIsolated) {
      this.#verdict.alarm('powered-on-wrongly', `${text}, which was on for minutes since its power cycle`);
    }
  }

  /** True if its last power cycle was a validation, in which it runs no resources. */
  #wasTested(nodeId: number): boolean {
    const cycle = this.#cycles.get(nodeId)?.command;
    return cycle?.type === 'node-power' && cycle.testedLevel !== null;
  }

  /** True if the node has been on for a whole run of power-on commands since that time. */
  #isLongBefore(sinceMs: number, { nodeId }: SimNode): boolean {
    return this.#on.heldWithin(nodeId, this.#world.nowMs - sinceMs - runEndsMs - 40_000);
  }
}
