/** A simulated cluster: assembles nodes, network and invariants, and advances time. */

import { HoldfastError } from '../../core/errors.js';
import { lastingMs } from '../../core/fencing/lease.js';
import { pulseMs } from '../../core/links/links.js';
import { grantFor } from '../../core/node/grants.js';
import { linkReports } from '../../core/node/pulses.js';
import type { Entry } from '../../core/protocol/messages.js';
import type { ClusterState, Command } from '../../core/state/cluster-state.js';
import { quorumVotes, votesOf } from '../../core/state/electorate.js';
import type { ServiceLoad } from '../../core/state/load.js';
import type { ClusterNode } from '../../ports/cluster.js';
import { Invariants, type Violation } from '../invariants/invariants.js';
import { SimDrbd } from './drbd.js';
import { SimBmcs } from './fence-devices/bmcs.js';
import { GivenBmcs } from './fence-devices/registration.js';
import { SimHealth } from './health.js';
import { type DiskBehaviour, SimHeartbeatDisk } from './heartbeat-disk.js';
import { ServiceLoads } from './load-meter.js';
import { SimCodec } from './network/cluster.js';
import { areQuorate, type CorosyncConf, type CorosyncTimes, type SimCorosync, votesIn } from './network/corosync.js';
import { SimNetwork, SimQuorumDevice } from './network/network.js';
import { SimNode } from './node.js';
import type { Declaration, NetworkOptions, Reset, SimNodeOptions, WorldOptions } from './options.js';
import { type ResourceBehaviour, SimResources } from './resources.js';
import type { Surroundings } from './surroundings.js';
import { Random, type SimEvent, Timeline } from './time.js';

/** Continuations of promises run at least once in this many events, even if none is known to wait. */
const settleEvery = 64;
/** Continuations that may follow from each other before the next event. No chain in the agent is longer. */
const settleTurns = 12;
/** Types of resources for which every node has a driver. */
const resourceTypes = ['vm', 'ct', 'fa', 'ocf'] as const;

/**
 * A cluster in virtual time. Every node runs the production agent, and everything around the agents is simulated. The
 * same seed and the same calls give the same sequence of events. Times are milliseconds since the world began.
 */
export class World {
  readonly seed: number;
  readonly random: Random;
  readonly network: SimNetwork;
  readonly resources: SimResources;
  readonly loads = new ServiceLoads();
  readonly invariants: Invariants;
  readonly nodes: SimNode[] = [];
  readonly witnessIds: readonly number[];
  /**
   * Hosts that were unplugged from the network, and whose node ids now belong to other hosts. They may still be
   * running.
   */
  readonly replaced: SimNode[] = [];
  readonly resets: Reset[] = [];
  readonly declarations: Declaration[] = [];
  readonly quorumDevice: SimQuorumDevice;
  readonly bmcs: SimBmcs;
  readonly supplies: SimHealth;
  readonly drbd: SimDrbd | null;
  readonly #givenBmcs = new GivenBmcs(this);
  #pulseDisk: SimHeartbeatDisk | null;
  /** See `setTimes`. */
  readonly #times: CorosyncTimes;
  readonly #timeline = new Timeline();
  readonly #options: WorldOptions;
  readonly #surroundings: Surroundings<SimNode>;
  /** The corosync.conf with which the cluster begins. */
  readonly #firstConf: CorosyncConf;
  #unsettled = true;
  #pid = 100;

  constructor(options: WorldOptions) {
    this.#options = options;
    this.seed = options.seed;
    this.random = new Random(options.seed);
    this.resources = new SimResources(options.resources, options.hasChecks, options.hasEdits);
    this.#times = {
      tokenMs: options.tokenMs ?? 1_000,
      consensusMs: options.consensusMs ?? 1_200,
      deviceTimeoutMs: options.deviceTimeoutMs ?? 1_000,
      deviceSyncTimeoutMs: options.deviceSyncTimeoutMs ?? 1_000,
    };
    this.witnessIds = options.nodes.flatMap(({ nodeId, isWitness }) => (isWitness ? nodeId : []));
    this.#pulseDisk = options.hasPulseDisk ? new SimHeartbeatDisk(this.witnessIds) : null;
    this.network = new SimNetwork(
      {
        timeline: this.#timeline,
        random: this.random,
        times: this.#times,
        onReach: () => this.#noteReach(),
      },
      { ...defaultNetwork, ...options.network },
    );
    this.quorumDevice = new SimQuorumDevice({
      timeline: this.#timeline,
      random: this.random,
      times: this.#times,
      decideMs: options.deviceDecideMs ?? [50, 500],
      rings: () => this.network.rings(),
      onReach: () => this.#noteReach(),
      onVotes: () => this.#noteCuts(),
    });
    this.supplies = new SimHealth(this.#timeline);
    this.bmcs = new SimBmcs({
      timeline: this.#timeline,
      random: this.random,
      hostOf: (name) => this.nodes.find((node) => node.name === name),
      onCommand: (action, command) => options.observer?.[action === 'off' ? 'shot' : 'poweredOn']?.(command),
    });
    this.#firstConf = {
      ...(this.witnessIds.length > 0 && { witnessIds: this.witnessIds }),
      nodes: options.nodes
        .filter(({ isSpare = false }) => !isSpare)
        .map(({ nodeId, name, votes = 1 }) => ({ nodeId, name, votes })),
      deviceVotes: options.deviceVotes ?? 0,
      quorumOptions: options.quorumOptions ?? [],
    };
    this.invariants = this.#newInvariants();
    this.drbd = this.#newDrbd();
    this.#surroundings = this.#newSurroundings();
    for (const node of options.nodes) this.nodes.push(this.#newNode(node));
    for (const node of this.nodes) if (!node.options.startsPoweredOff && !node.options.isSpare) node.powerOn();
  }

  // ---- time ----

  get nowMs(): number {
    return this.#timeline.nowMs;
  }

  /** Number of events so far. */
  get events(): number {
    return this.#timeline.count;
  }

  /** Runs until that time. */
  async run(untilMs: number): Promise<void> {
    await this.#settle();
    let untilSettle = settleEvery;
    while (this.#timeline.step(untilMs)) {
      if (!this.#unsettled && --untilSettle > 0) continue;
      await this.#settle();
      untilSettle = settleEvery;
    }
    this.#timeline.nowMs = Math.max(this.#timeline.nowMs, untilMs);
  }

  async runFor(whileMs: number): Promise<void> {
    await this.run(this.nowMs + whileMs);
  }

  /** Runs the next event; false: there is none. */
  async step(): Promise<boolean> {
    await this.#settle();
    const happened = this.#timeline.step(Number.POSITIVE_INFINITY);
    await this.#settle();
    return happened;
  }

  /** Runs until `condition` holds, and checks it after each event; false: it did not hold by `untilMs`. */
  async runUntil(condition: () => boolean, untilMs: number): Promise<boolean> {
    await this.#settle();
    while (!condition()) {
      if (!this.#timeline.step(untilMs)) {
        this.#timeline.nowMs = Math.max(this.#timeline.nowMs, untilMs);
        return condition();
      }
      await this.#settle();
    }
    return true;
  }

  at(atMs: number, run: () => void): SimEvent {
    return this.#timeline.at(atMs, () => {
      this.#unsettled = true;
      run();
    });
  }

  after(delayMs: number, run: () => void): SimEvent {
    return this.at(this.nowMs + delayMs, run);
  }

  cancel(event: SimEvent): void {
    this.#timeline.cancel(event);
  }

  /**
   * Runs the continuations of promises. `process.nextTick` would call back after all of them, but browsers do not have
   * it, and a run must be the same everywhere.
   */
  async #settle(): Promise<void> {
    this.#unsettled = false;
    for (let turn = 0; turn < settleTurns; turn++) await null;
  }

  // ---- nodes ----

  /** @throws HoldfastError HF_ARGUMENT if no node has that name or id */
  node(which: string | number): SimNode {
    const node = this.nodes.find(({ name, nodeId }) => name === which || nodeId === which);
    if (node === undefined) throw new HoldfastError('HF_ARGUMENT', `there is no node ${which} in this world`);
    return node;
  }

  #newNode(options: SimNodeOptions): SimNode {
    const { fenceBoundMs = 60_000, initial = null } = this.#options;
    const record = options.isSpare ? null : initial;
    return new SimNode(this.#surroundings, options, { fenceBoundMs, conf: this.#firstConf, record });
  }

  /**
   * Unplugs a host from the network as it is, with everything that runs on it. A new host with an empty disk gets its
   * name and node id, and is powered on.
   */
  replace(which: string | number): void {
    const old = this.node(which);
    // Grants over the heartbeat disk may have resumed, which no event marks.
    this.#noteCut(old);
    old.corosync.unplugged = true;
    this.replaced.push(old);
    this.bmcs.replaced(old.name);
    const { fenceBoundMs, options, nextGeneration: generation } = old;
    const node = new SimNode(this.#surroundings, options, {
      fenceBoundMs,
      generation,
      conf: old.corosync.conf,
      record: null,
    });
    this.nodes[this.nodes.indexOf(old)] = node;
    node.powerOn();
    this.network.changed();
  }

  /** Changes corosync.conf on these nodes, or on all, and reloads it there. */
  configure(
    change: Partial<CorosyncConf>,
    on: readonly (string | number)[] = this.nodes.map(({ name }) => name),
  ): void {
    for (const which of on) this.node(which).corosync.configure(change);
    this.network.changed();
  }

  get times(): Readonly<CorosyncTimes> {
    return this.#times;
  }

  /** Changes the timeouts in corosync.conf everywhere, and reloads it. */
  setTimes(times: Partial<CorosyncTimes>): void {
    Object.assign(this.#times, times);
    this.configure({});
  }

  /** A nodelist for `configure`. Each node has one vote unless `votes` says otherwise. */
  nodeList(which: readonly (string | number)[], votes: ReadonlyMap<number, number> = new Map()): ClusterNode[] {
    return which.map((one) => {
      const { nodeId, name } = this.node(one);
      return { nodeId, name, votes: votes.get(nodeId) ?? 1 };
    });
  }

  // ---- the network ----

  /** Cuts or heals links. With `oneWay`, only from the first node of each pair to the second. */
  setLinks(pairs: readonly (readonly [string | number, string | number])[], works: boolean, oneWay = false): void {
    for (const [from, to] of pairs) {
      const [a, b] = [this.node(from).nodeId, this.node(to).nodeId];
      this.network.setLink(a, b, works);
      if (!oneWay) this.network.setLink(b, a, works);
    }
    this.network.changed();
  }

  /** Null: the nodes share none. */
  get pulseDisk(): SimHeartbeatDisk | null {
    return this.#pulseDisk;
  }

  /** Gives the nodes a heartbeat disk, or takes it away. Agents read their configuration only when they start. */
  shareHeartbeatDisk(isShared: boolean): void {
    if (isShared === (this.#pulseDisk !== null)) return;
    this.#pulseDisk = isShared ? new SimHeartbeatDisk(this.witnessIds) : null;
    for (const node of this.nodes) node.endAgent(0);
    this.#noteReach();
  }

  /** Changes how the heartbeat disk behaves on these nodes; null: it is healthy there again. */
  setHeartbeatDisk(which: readonly (string | number)[], change: Partial<DiskBehaviour> | null): void {
    for (const one of which) this.pulseDisk?.behave(this.node(one).nodeId, change);
    this.#noteReach();
  }

  /** True if `giveBmcs` has given the nodes BMCs. */
  get hasBmcs(): boolean {
    return this.#givenBmcs.areGiven;
  }

  /** Gives the nodes BMCs, or takes them away. The agents use them as soon as one of them leads. */
  giveBmcs(areGiven: boolean): void {
    this.#givenBmcs.give(areGiven);
  }

  /** Nodes of one group reach each other and no other node. A node in no group is alone. */
  partition(groups: readonly (readonly (string | number)[])[]): void {
    const groupOf = new Map(groups.flatMap((group, i) => group.map((which) => [this.node(which).nodeId, i] as const)));
    for (const a of this.nodes) {
      for (const b of this.nodes) {
        const [x, y] = [groupOf.get(a.nodeId), groupOf.get(b.nodeId)];
        this.network.setLink(a.nodeId, b.nodeId, x !== undefined && x === y);
      }
    }
    this.network.changed();
  }

  /** Clears all link faults. */
  heal(): void {
    this.#networkOff.clear();
    for (const a of this.nodes) {
      this.network.setLoss(a.nodeId, 0);
      for (const b of this.nodes) this.network.setLink(a.nodeId, b.nodeId, true);
    }
    this.network.setNarrow(null, false);
    this.network.changed();
  }

  networkOff(which: string | number): void {
    this.#setNetwork(this.node(which), false);
  }

  /** Heals all links of that node, except to nodes whose network is off. */
  networkOn(which: string | number): void {
    this.#setNetwork(this.node(which), true);
  }

  hasNetwork(which: string | number): boolean {
    return !this.#networkOff.has(this.node(which).nodeId);
  }

  readonly #networkOff = new Set<number>();
  /** For each node, the nodes that can grant it a lease now, and when others last could. */
  readonly #reach = new Map<SimNode, { readonly nodeIds: ReadonlySet<number>; readonly lostMs: Map<number, number> }>();

  #setNetwork(node: SimNode, on: boolean): void {
    if (on) this.#networkOff.delete(node.nodeId);
    else this.#networkOff.add(node.nodeId);
    for (const other of this.nodes) {
      const works = on && !this.#networkOff.has(other.nodeId);
      this.network.setLink(node.nodeId, other.nodeId, works);
      this.network.setLink(other.nodeId, node.nodeId, works);
    }
    this.network.changed();
  }

  setNetworkOptions(options: Partial<NetworkOptions>): void {
    Object.assign(this.network.options, options);
  }

  // ---- resources ----

  /** The nodes on which the resource truly runs. More than one is a violation. */
  where(sid: string): SimNode[] {
    return [...this.nodes, ...this.replaced].filter((node) => node.running.has(sid));
  }

  setBehaviour(sid: string, behaviour: Partial<ResourceBehaviour> | null): void {
    this.resources.setBehaviour(sid, behaviour);
  }

  setServiceLoad(sid: string, load: Partial<ServiceLoad>): void {
    this.loads.set(sid, load);
  }

  // ---- the cluster's state ----

  /**
   * Asks the agent of a node for a change. Resolves with the log index, or rejects as the agent does. The world has to
   * run meanwhile.
   */
  request(which: string | number, command: Command, user?: string): Promise<number> {
    const node = this.node(which);
    const { agent, name } = node;
    if (agent === null) return Promise.reject(new HoldfastError('HF_NO_QUORUM', `no agent is running on ${name}`));
    if (!node.agentIsStuck) return agent.request(command, user);
    return new Promise((resolve) => node.whenAgentResumes(() => resolve(agent.request(command, user))));
  }

  /** The state that the true log adds up to. No agent knows more than this. */
  get state(): ClusterState {
    return this.invariants.oracle;
  }

  /** The entries that have been committed, each as the first agent committed it. */
  get trueLog(): readonly Entry[] {
    return this.invariants.trueLog;
  }

  get violations(): readonly Violation[] {
    return this.invariants.violations;
  }

  /**
   * The leader; null: there is none. A former leader may not have noticed yet that it was replaced. Of several leaders,
   * the one that has committed the most is returned.
   */
  leader(): SimNode | null {
    const leads = this.nodes.filter((node) => node.agent?.node.cluster?.replica.leadership?.phase === 'active');
    const index = (node: SimNode): number => node.agent?.node.log.record.commitIndex ?? 0;
    return leads.sort((a, b) => index(b) - index(a))[0] ?? null;
  }

  // ---- nodes that have lost quorum ----

  #noteReach(): void {
    this.quorumDevice.reconsider();
    this.#noteCuts();
  }

  #noteCuts(): void {
    for (const node of [...this.nodes, ...this.replaced]) this.#noteCut(node);
  }

  /**
   * Based on links and not on rings, so that quorum is lost at once and not when corosync notices. A node without
   * corosync has quorum as long as the agents of a quorum grant it leases.
   */
  #isQuorate({ corosync }: SimNode, reachableIds: readonly SimCorosync[]): boolean {
    const { ring, conf } = corosync;
    const nodeIds = reachableIds.map(({ nodeId }) => nodeId);
    const isUndecided = ring === null || ring.awaitsDevice || !ring.whole;
    const mayHaveVotes = ring?.hasDeviceVotes || (isUndecided && this.quorumDevice.mayVoteFor(reachableIds));
    if (areQuorate(conf, nodeIds, mayHaveVotes)) return true;
    return this.#couldGrant(nodeIds);
  }

  /** Leases depend on the votes in the log. These follow a change of corosync.conf only when a quorum has agreed. */
  #couldGrant(nodeIds: readonly number[]): boolean {
    const { electorate } = this.state;
    const sides = electorate === undefined ? [] : [electorate, ...(electorate.former ? [electorate.former] : [])];
    return sides.some((side) => votesOf(side, nodeIds) >= quorumVotes(side));
  }

  #grants(giver: SimNode, node: SimNode): boolean {
    if (giver === node) return node.up;
    if (node.corosync.unplugged || giver.isPaused) return false;
    const agent = giver.agent?.node;
    const receiver = node.agent?.node;
    if (!agent?.cluster || !receiver?.cluster) return false;
    const nowMs = giver.clock.bootMs();
    const haveDisk = this.pulseDisk?.connects(giver.nodeId, node.nodeId) === true;
    const request = { fromId: node.nodeId, sender: receiver.options, nowMs };
    if (haveDisk && grantFor(agent, agent.cluster, { ...request, path: 'disk' }) !== null) return true;
    // The answer to a pulse over the network may come over the disk.
    const isAnswered = haveDisk || this.network.isLinked(giver.nodeId, node.nodeId);
    if (!isAnswered || !this.network.isLinked(node.nodeId, giver.nodeId)) return false;
    const reports = linkReports(receiver.cluster, node.clock.bootMs());
    return (
      grantFor(agent, agent.cluster, { ...request, sender: { ...receiver.options, reports }, path: 'network' }) !== null
    );
  }

  #reachable(node: SimNode): SimCorosync[] {
    return (this.replaced.includes(node) ? [node, ...this.nodes] : this.nodes)
      .filter((other) => this.network.reaches(node.corosync, other.corosync) || this.#grants(other, node))
      .map((other) => other.corosync);
  }

  #noteCut(node: SimNode): void {
    const reachableIds = this.#reachable(node);
    const lastGrantMs = this.#noteGrants(node, new Set(reachableIds.map(({ nodeId }) => nodeId)));
    // The bound of a paused node begins when it resumes.
    if (!node.up || node.isPaused || this.#isQuorate(node, reachableIds)) {
      node.cutSinceMs = null;
      return;
    }
    if (node.running.size > 0) this.invariants.exercised.add('outlives-bound');
    if (node.cutSinceMs === null) node.cutIndex = Math.min(node.commitIndex, this.invariants.settledIndex);
    const sinceMs = node.cutSinceMs === null ? this.nowMs : Math.max(node.cutSinceMs, lastGrantMs);
    if (sinceMs === node.cutSinceMs) return;
    node.cutSinceMs = sinceMs;
    this.#watchBound(node, sinceMs);
    this.#watchResumption(node, this.nowMs, sinceMs);
  }

  /**
   * Grants resume if a bad link is detected soon after they have stopped. Those on the heartbeat disk may resume until
   * the bound is over, see `grantFor`. No event of the world marks that moment.
   */
  #watchResumption(node: SimNode, notedMs: number, sinceMs: number): void {
    const spanMs = this.pulseDisk === null ? lastingMs : node.longestBoundMs;
    if (this.nowMs + pulseMs > notedMs + spanMs) return;
    this.#timeline.after(pulseMs, () => {
      if (node.cutSinceMs !== sinceMs) return;
      if (this.#isQuorate(node, this.#reachable(node))) this.#noteCut(node);
      else this.#watchResumption(node, notedMs, sinceMs);
    });
  }

  /**
   * Records which nodes can grant the node a lease now, and returns when a quorum could last do so. Its nodes need not
   * have been reachable at the same time: each of them waits since its own last grant.
   */
  #noteGrants(node: SimNode, nodeIds: ReadonlySet<number>): number {
    const known = this.#reach.get(node) ?? { nodeIds, lostMs: new Map<number, number>() };
    for (const nodeId of known.nodeIds) if (!nodeIds.has(nodeId)) known.lostMs.set(nodeId, this.nowMs);
    for (const nodeId of nodeIds) known.lostMs.delete(nodeId);
    this.#reach.set(node, { nodeIds, lostMs: known.lostMs });
    const granted = [...nodeIds];
    for (const [nodeId, atMs] of [...known.lostMs].sort(([, a], [, b]) => b - a)) {
      granted.push(nodeId);
      if (this.#couldGrant(granted)) return atMs;
    }
    return Number.NEGATIVE_INFINITY;
  }

  /** Checks the node when its bound is over. The bound may have grown until then. */
  #watchBound(node: SimNode, sinceMs: number): void {
    const overMs = sinceMs + node.longestBoundMs;
    this.#timeline.at(overMs, () => {
      // The others may have kept granting it leases without a new view.
      this.#noteCut(node);
      if (node.cutSinceMs !== sinceMs) return;
      if (this.nowMs < sinceMs + node.longestBoundMs) this.#watchBound(node, sinceMs);
      else this.#checkBound(node);
    });
  }

  #checkBound(node: SimNode): void {
    if (node.cutSinceMs === null) return;
    const outMs = Math.round(this.nowMs - node.cutSinceMs);
    const outlives = this.invariants.mustHaveEnded(node, node.cutIndex);
    if (outMs < node.longestBoundMs || outlives.length === 0) return;
    const what = `${node.name} has been out of quorum for ${outMs} ms and runs ${outlives.join(' ')}`;
    this.invariants.violate('outlives-bound', what, outlives);
  }

  // ---- its parts ----

  #newInvariants(): Invariants {
    const { initial, observer } = this.#options;
    return new Invariants(initial, {
      nowMs: () => this.nowMs,
      machines: () => (this.replaced.length === 0 ? this.nodes : [...this.nodes, ...this.replaced]),
      configured: { ...this.#firstConf, expectedVotes: votesIn(this.#firstConf) },
      peersOf: (nodeId) => this.node(nodeId).corosync.groupView.map((member) => this.node(member.nodeId)),
      onViolation: (violation) => observer?.violation?.(violation),
      onCommitted: (entry, result) => observer?.committed?.(entry, result),
      onDeclared: ({ nodeId, bootId, proof }, index) => {
        const declaration = { atMs: this.nowMs, nodeId, bootId, index, proof };
        this.declarations.push(declaration);
        observer?.declared?.(declaration);
      },
    });
  }

  #newDrbd(): SimDrbd | null {
    const { drbd } = this.#options;
    if (drbd === undefined) return null;
    const reaches = (from: number, to: number): boolean =>
      this.network.isLinked(from, to) && !this.node(from).corosync.unplugged;
    return new SimDrbd(drbd, {
      timeline: this.#timeline,
      random: this.random,
      hostOf: (nodeId) => this.node(nodeId),
      isLinked: (a, b) => reaches(a, b) && reaches(b, a),
      isSilent: (nodeId) => this.node(nodeId).isPaused || this.invariants.outlivesFencing(this.node(nodeId)),
      isAccepted: (nodeId) => {
        const record = this.state.services[drbd.sid]?.drbd;
        return record?.isAccepted === true && record.currentIds.includes(nodeId);
      },
      violate: (text) => this.invariants.violate('stale-replica', text),
      settle: () => {
        this.#unsettled = true;
      },
    });
  }

  #newSurroundings(): Surroundings<SimNode> {
    const { bootMs = [500, 1_500], offAfterResetMs = null, restartAgentMs = [1_000, 2_000] } = this.#options;
    const { saveMs = [1, 30], codec, log, observer } = this.#options;
    const { invariants } = this;
    return {
      timeline: this.#timeline,
      random: this.random,
      network: this.network,
      resources: this.resources,
      loads: this.loads,
      codec: new SimCodec({
        wireEvery: codec?.wireEvery ?? 64,
        freeze: codec?.freeze ?? false,
        onDifference: (text) => invariants.violate('wire-differs', text),
        onSent: (message) => observer?.sent?.(message),
      }),
      invariants,
      resourceTypes,
      bootMs,
      offAfterResetMs,
      restartAgentMs,
      saveMs,
      times: this.#times,
      pulseDisk: () => this.#pulseDisk,
      bmcs: this.bmcs,
      supplies: this.supplies,
      drbd: this.drbd,
      monitorsHealth: this.#options.monitorsHealth ?? false,
      portsOf: this.#options.portsOf,
      beaconSenders: () => this.nodes.flatMap(({ nodeId, agent }) => (agent === null ? [] : nodeId)),
      nodeByName: (name) => this.nodes.find((node) => node.name === name),
      nodeById: (nodeId) => this.nodes.find((node) => node.nodeId === nodeId),
      onView: () => this.#noteCuts(),
      settle: () => {
        this.#unsettled = true;
      },
      onOperation: (begun) => observer?.operation?.(begun),
      onTruth: (change) => {
        observer?.truth?.(change);
        if (!change.runs) return;
        if (change.sid === this.drbd?.sid) this.drbd.noteStart();
        for (const node of this.nodes) if (node.nodeId === change.nodeId) this.#checkBound(node);
      },
      onReset: (reset) => {
        this.resets.push(reset);
        observer?.reset?.(reset);
      },
      onRollingReboot: (event) => observer?.rollingReboot?.(event),
      onLog: (line) => log?.(line),
      nextPid: () => ++this.#pid,
    };
  }
}

const defaultNetwork: NetworkOptions = { orderMs: [0.2, 3], skewMs: [0, 0], lossRate: 0, blocksPulses: false };
