/** Watches a simulated cluster, and describes it for the page. */

import { describe } from '../../agent/sentences.js';
import { untilTakeoverMs } from '../../core/fencing/takeover.js';
import type { ManagerInput } from '../../core/manager/input.js';
import { LeaderState } from '../../core/manager/leader.js';
import { compareSids } from '../../core/names.js';
import { managerInput } from '../../core/node/manager-turn.js';
import type { Entry } from '../../core/protocol/messages.js';
import { holdersOf, provedDead } from '../../core/state/cluster-state.js';
import { nodeName } from '../../core/state/electorate.js';
import { mayRun, type ServiceState } from '../../core/state/service-states.js';
import { rebootMs, type UserAction } from '../../sim/recording.js';
import type { SimNode } from '../../sim/world/node.js';
import type { Reset, TruthChange, WorldObserver } from '../../sim/world/options.js';
import type { World } from '../../sim/world/world.js';
import { isolationOf } from '../../status/isolation.js';
import type { IsolationStatus, LossReport, ServiceStatus, StatusReport } from '../../status/report.js';
import { clusterVerdict } from '../../status/verdicts/cluster.js';
import { type LogEntry, lateMs, mostEntries, type OpenSpan, type Phase, type Start } from '../history.js';
import { shot } from '../text/fence-devices.js';
import { label } from '../text/labels.js';
import { isolationStates, withdrawn } from '../text/outage.js';
import { fenced, storyOf } from '../text/story.js';
import { describeAction } from './actions.js';
import { isHeard, PowerFencing, powerPhaseOf } from './fence-devices.js';
import type { SimulatedNode, SimulatedResource, SimulatorView } from './view.js';

/** `look` must be called at least this often in simulated time, so that the timeline is accurate enough. */
export const pollIntervalMs = 250;
/** The longest timeline of the page. */
const keptMs = 3_600_000;

/** What must be remembered about a node, because it cannot be read from its current state. */
interface Seen {
  phase: Phase;
  span: OpenSpan | null;
  reset: Reset | null;
  /** The last span, if a fence device has proved that the node is off. The node has run nothing since. */
  powerFencedSpan: OpenSpan | null;
}

export class Watch {
  /** Time of the world at which the page's clock begins. */
  readonly #beginMs: number;
  readonly #seen = new Map<number, Seen>();
  /** The node on which each resource last ran. */
  readonly #hosts = new Map<string, number>();
  #world: World | null = null;
  #rebootsAfterReset = true;
  #spans: OpenSpan[] = [];
  readonly #powerFencing = new PowerFencing(() => this.#nowMs - this.#beginMs);
  #starts: Start[] = [];
  #log: LogEntry[] = [];
  #entries = 0;
  readonly #onEntry: (entry: LogEntry) => void;

  constructor(beginMs: number, onEntry: (entry: LogEntry) => void = () => undefined) {
    this.#beginMs = beginMs;
    this.#onEntry = onEntry;
  }

  /** Pass this to the world. */
  readonly observer: WorldObserver = {
    truth: (change) => this.#onTruth(change),
    reset: (reset) => {
      this.#of(reset.nodeId).reset = reset;
      const why = reset.why === 'watchdog' ? 'its watchdog was no longer petted' : reset.why;
      this.#note(reset.atMs, 'error', reset.node, null, `is reset: ${why}`);
    },
    shot: ({ target }) => {
      this.#powerFencing.onPowerOffSent(this.#attached.node(target));
      this.#note(this.#nowMs, 'error', target, null, 'is powered off by its fence device');
    },
    committed: (entry) => this.#onCommitted(entry),
    violation: ({ rule, text }) =>
      this.#note(this.#nowMs, 'error', null, null, `a safety rule is violated (${rule}): ${text}`),
  };

  attach(world: World, rebootsAfterReset: boolean): void {
    this.#world = world;
    this.#rebootsAfterReset = rebootsAfterReset;
  }

  /** Logs what the user has done. */
  noteDone(fault: UserAction): void {
    const text = describeAction(fault, (nodeId) => this.#nameOf(nodeId));
    if (text !== null) this.#note(this.#nowMs, 'info', null, null, text);
  }

  get entries(): number {
    return this.#entries;
  }

  // ---- the timeline ----

  look(): void {
    const world = this.#world;
    if (world === null) return;
    // With many resources, this takes a while.
    const holders = world.nodes.every(({ up }) => up) ? null : holdersOf(world.state);
    for (const node of world.nodes) {
      this.#powerFencing.look(node, world);
      const phase = this.#phaseOf(node, holders?.has(node.nodeId) ?? false);
      const seen = this.#of(node.nodeId);
      if (phase === seen.phase) continue;
      const fromMs = this.#beginOf(phase, node, seen) - this.#beginMs;
      if (seen.span !== null) seen.span.toMs = fromMs;
      const cause = this.#powerFencing.causeOf(phase, node, world) ?? causeOf(phase, node, seen, world);
      seen.span = phase === 'idle' ? null : { nodeId: node.nodeId, phase, fromMs, toMs: null, cause };
      if (seen.span !== null) {
        this.#spans.push(seen.span);
        seen.powerFencedSpan = cause === shot ? seen.span : null;
      }
      seen.phase = phase;
    }
  }

  #phaseOf(node: SimNode, holds: boolean): Phase {
    const { state } = this.#attached;
    if (!node.up) {
      const record = state.nodes[node.nodeId];
      if (record === undefined) return 'idle';
      if (provedDead(state, node.nodeId, record.bootId)) return 'proved';
      return holds ? 'lost' : 'idle';
    }
    const cutOff = isolationNow(node);
    if (cutOff?.kind === 'withdrawn') return provedDead(state, node.nodeId, node.bootId) ? 'proved' : 'ending';
    if (!node.isWatchdogArmed) {
      // A node that has booted again runs nothing until it has rejoined.
      const isOutside = this.#of(node.nodeId).phase === 'proved' && state.nodes[node.nodeId]?.bootId !== node.bootId;
      return isOutside || this.#powerFencing.hasFenced(node, this.#attached) ? 'proved' : 'idle';
    }
    if (cutOff?.kind === 'no-network' || cutOff?.kind === 'kept') return 'apart';
    const renewedMs = renewedAtMs(node, this.#nowMs);
    return renewedMs === null || this.#nowMs - renewedMs > lateMs ? 'ending' : 'held';
  }

  /** Returns when a phase began, which may be a little before it is noticed. */
  #beginOf(phase: Phase, node: SimNode, { reset }: Seen): number {
    const { declarations } = this.#attached;
    if (phase === 'ending') return renewedAtMs(node, this.#nowMs) ?? this.#nowMs;
    if (phase === 'apart') return this.#nowMs - (isolationNow(node)?.ms ?? 0);
    if (phase === 'lost' && reset !== null && reset.bootId === node.bootId) return reset.atMs;
    const declared = declarations.findLast(({ nodeId }) => nodeId === node.nodeId);
    return phase === 'proved' && declared !== undefined ? declared.atMs : this.#nowMs;
  }

  #onTruth({ atMs, sid, node, nodeId, runs, why }: TruthChange): void {
    const fromId = this.#hosts.get(sid);
    if (runs) this.#hosts.set(sid, nodeId);
    const lost = fromId === undefined || fromId === nodeId ? undefined : this.#of(fromId);
    // A power-cycled node may be back before its resources run elsewhere.
    const proved = lost?.phase === 'proved' ? lost.span : lost?.powerFencedSpan;
    if (runs && why === 'started' && proved) {
      const { nodeId: fromId, fromMs: provedMs } = proved;
      this.#starts.push({ sid, atMs: atMs - this.#beginMs, nodeId, fromId, provedMs });
    }
    this.#note(atMs, why === 'died' ? 'warn' : 'info', node, sid, changes[runs ? 'begins' : why]);
  }

  #onCommitted({ command }: Entry): void {
    // The log already shows that the resource is running, and that the user has added fence devices.
    if (command.type === 'service-running' || command.type.startsWith('fence-device-')) return;
    this.#powerFencing.onCommitted(command, this.#attached);
    const text = describe(command, (nodeId) => this.#nameOf(nodeId));
    this.#note(this.#nowMs, 'info', null, 'sid' in command ? command.sid : null, text);
  }

  #nameOf(nodeId: number | null): string {
    return this.#attached.nodes.find((node) => node.nodeId === nodeId)?.name ?? '?';
  }

  #note(atMs: number, level: LogEntry['level'], node: string | null, sid: string | null, text: string): void {
    const entry = { number: ++this.#entries, atMs: atMs - this.#beginMs, level, node, sid, text };
    this.#log.push(entry);
    this.#onEntry(entry);
    if (this.#log.length > 2 * mostEntries) this.#log = this.#log.slice(-mostEntries);
  }

  // ---- the present ----

  /** The nodes whose resources wait for a failover. */
  get lostNodes(): string[] {
    return [...this.#seen].flatMap(([nodeId, { phase }]) => (phase === 'lost' ? this.#nameOf(nodeId) : []));
  }

  /**
   * @param status that of the best informed agent; null if none is running
   * @param losses the forecasts for `lostNodes`
   */
  view(status: StatusReport | null, losses: readonly LossReport[]): SimulatorView {
    const world = this.#attached;
    const nowMs = this.#nowMs - this.#beginMs;
    const isRecent = (toMs: number | null): boolean => toMs === null || nowMs - toMs < keptMs;
    this.#spans = this.#spans.filter(({ toMs }) => isRecent(toMs));
    this.#powerFencing.marks = this.#powerFencing.marks.filter(({ atMs }) => isRecent(atMs));
    this.#starts = this.#starts.filter(({ atMs }) => isRecent(atMs)).sort((a, b) => compareSids(a.sid, b.sid));
    const leader = world.leader();
    const services = this.#services(status);
    const facts = {
      isLive: false,
      nowMs,
      shared: {
        network: world.nodes.some(({ nodeId }) => world.hasNetwork(nodeId)),
        pulseDisk: world.pulseDisk !== null,
        bmcs: world.hasBmcs,
      },
      nodes: world.nodes.map((node) => this.#viewOf(node, leader, status)),
      services,
      spans: this.#spans,
      marks: this.#powerFencing.marks,
      starts: this.#starts,
      log: this.#log.slice(-mostEntries),
    };
    // The story is about the present, and an incident is past.
    const verdict = status === null ? noAgent : clusterVerdict({ ...status, incidents: [] });
    const cluster = { verdict, losses, hasLeader: leader !== null, isDisarmed: world.state.disarm !== null };
    return { ...facts, story: storyOf({ ...facts, ...cluster, rollingReboot: status?.rollingReboot }) };
  }

  /** Unlike an agent, the simulator sees where a resource truly runs. */
  #services(status: StatusReport | null): SimulatedResource[] {
    const world = this.#attached;
    const { electorate, services } = world.state;
    const reported = new Map(status?.services.map((service) => [service.sid, service]));
    const nameOf = (nodeId: number | null): string | null =>
      nodeId === null || electorate === undefined ? null : nodeName(electorate, nodeId);
    return Object.values(services)
      .sort((a, b) => compareSids(a.sid, b.sid))
      .map(({ sid, state, requested, nodeId, targetId, order, group, reason, comment }) => {
        const known = reported.get(sid);
        const { waitsFor, detail = state === 'error' ? reason : null } = known ?? {};
        const arrivesOn = known === undefined ? null : arrivalOf(known);
        const runsOn = world.where(sid)[0]?.name ?? null;
        return {
          ...{ sid, state, requested, group, comment, runsOn, waitsFor, detail, title: '' },
          node: nameOf(nodeId),
          arrivesOn: world.nodes.some(({ name, up }) => up && name === arrivesOn) ? arrivesOn : null,
          isMissing: requested === 'started' && (runsOn === null || state === 'error'),
          target: nameOf(targetId ?? order?.nodeId ?? null),
          isBroken: world.resources.hasFault(sid),
        };
      });
  }

  #viewOf(node: SimNode, leader: SimNode | null, status: StatusReport | null): SimulatedNode {
    const world = this.#attached;
    const { nodeId, name, up, agent, watchdog } = node;
    const { phase, reset } = this.#of(nodeId);
    const record = world.state.nodes[nodeId];
    const reported = status?.nodes.find((each) => each.nodeId === nodeId);
    const lease = agent?.node.cluster?.lease;
    const endsMs = watchdog === null ? 0 : watchdog.petMs + watchdog.effectiveMs - world.nowMs;
    const leftMs = lease === undefined ? endsMs : lease.deadlineMs - node.clock.bootMs();
    const hasLease = phase === 'held' || phase === 'apart' || phase === 'ending';
    const cutOff = isolationNow(node);
    const disk = world.pulseDisk?.behaviourOn(nodeId);
    const isLost = phase === 'ending' || phase === 'lost';
    // This takes a while with many resources.
    const input = isLost || (phase === 'held' && !isHeard(node, world)) ? inputOf(leader) : null;
    const switching = powerPhaseOf(node, phase, input, world);
    const isRebooting = this.#rebootsAfterReset && !up && !node.isHeldOff && reset?.bootId === node.bootId;
    return {
      nodeId,
      name,
      resources: up ? node.running.size : this.#heldBy(nodeId),
      bootsInMs: isRebooting ? Math.max(0, reset.atMs + rebootMs - world.nowMs) : null,
      state: switching === 'off' && up ? 'Being powered off' : this.#stateOf(node, leader),
      phase,
      lease: hasLease ? { leftMs: Math.max(0, leftMs), lengthMs: lease?.leaseMs ?? Math.max(1, leftMs) } : null,
      takeoverInMs:
        cutOff === null && isLost && input !== null
          ? untilTakeoverMs(input.electorate, input.silences.get(nodeId) ?? [], record?.fenceBoundMs ?? 0)
          : null,
      works: {
        power: up,
        network: world.hasNetwork(nodeId),
        corosync: node.corosync.state === 'running',
        agent: agent !== null && !node.agentIsStuck,
        watchdog: watchdog !== null && watchdog.trouble === null,
        disk: !node.disk.full,
      },
      pulseDisk: disk === undefined ? null : disk.fails ? 'fails' : disk.hangs ? 'hangs' : 'works',
      bmc: !world.hasBmcs ? null : world.bmcs.isSilent(name) ? 'silent' : 'works',
      switching,
      cutOff,
      maintenance: record?.maintenance ?? false,
      staying: reported?.staying ?? [],
      isUnprotected: record?.unprotected ?? false,
      hasLeft: agent?.node.cluster != null && agent.node.cluster.aside.state !== 'in',
      links: world.nodes
        .filter((other) => other !== node)
        .map((other) => ({
          to: other.name,
          toId: other.nodeId,
          sends: world.network.isLinked(nodeId, other.nodeId),
          receives: world.network.isLinked(other.nodeId, nodeId),
        })),
    };
  }

  #heldBy(nodeId: number): number {
    const all = Object.values(this.#attached.state.services);
    return all.filter((each) => each.nodeId === nodeId && mayRun(each.state)).length;
  }

  #stateOf(node: SimNode, leader: SimNode | null): string {
    const record = this.#attached.state.nodes[node.nodeId];
    if (!node.up) return record?.fencedBootIds.includes(record.bootId) ? 'Fenced' : 'Off';
    const cutOff = isolationNow(node);
    if (cutOff !== null) return isolationStates[cutOff.kind];
    if (this.#of(node.nodeId).phase === 'ending') return 'Lease expiring';
    if (node.agent === null) return 'No agent';
    const isMember = leader?.agent?.node.cluster?.replica.view?.members.some(({ nodeId }) => nodeId === node.nodeId);
    // For some seconds after a failure, the others have no leader either.
    if (!isMember && leader === null && node.cutSinceMs !== null) return 'No quorum';
    if (!isMember) return leader === null ? 'Online' : 'Not in the cluster';
    if (record?.maintenance) return 'In maintenance';
    return ['Online', node.options.isWitness && 'witness', node === leader && 'leader'].filter(Boolean).join(', ');
  }

  // ---- the world ----

  get #attached(): World {
    if (this.#world === null) throw new Error('the watch has no world yet');
    return this.#world;
  }

  get #nowMs(): number {
    return this.#world?.nowMs ?? 0;
  }

  #of(nodeId: number): Seen {
    const seen = this.#seen.get(nodeId) ?? { phase: 'idle', span: null, reset: null, powerFencedSpan: null };
    this.#seen.set(nodeId, seen);
    return seen;
  }
}

const noAgent = { mark: 'UNKNOWN', text: 'no agent is running' } as const;

/** Returns the node that is starting a resource, or to which it is being moved. */
function arrivalOf({ state, running, isUnknown, node, target }: ServiceStatus): string | null {
  if (state === 'started' && !running && !isUnknown) return node;
  return mayRun(state as ServiceState) ? target : null;
}

const changes = {
  begins: 'runs',
  started: 'runs',
  stopped: 'has stopped',
  migrated: 'has left',
  died: 'died with its node',
  set: 'has crashed',
} as const;

/** Returns what the leader knows, without changing anything in it; null if there is no leader. */
function inputOf(leader: SimNode | null): ManagerInput | null {
  const agent = leader?.agent?.node;
  if (leader === null || !agent?.cluster) return null;
  const manager = { ...agent.cluster.manager, leader: new LeaderState() };
  return managerInput(agent, { ...agent.cluster, manager }, leader.clock.bootMs());
}

function isolationNow({ agent, clock }: SimNode): IsolationStatus | null {
  const cluster = agent?.node.cluster ?? null;
  return agent && cluster && isolationOf(agent.node, cluster, clock.bootMs());
}

/** Returns when the last heartbeat that enough nodes have echoed was sent; null if no agent is running. */
function renewedAtMs({ agent, clock }: SimNode, nowMs: number): number | null {
  if (agent === null) return null;
  const { cluster, options } = agent.node;
  // A restarted agent has a moment to renew the lease.
  const renewedMs = Math.max(cluster?.lease.echoedMs ?? 0, options.startedMs);
  return nowMs - clock.trueMs(clock.exactMs() - renewedMs);
}

/** The event that a phase begins with, for the timeline. */
function causeOf(phase: Phase, node: SimNode, { reset }: Seen, world: World): string {
  if (phase === 'ending' || phase === 'apart') {
    if (!world.hasNetwork(node.nodeId)) return label('networkCut');
    if (node.corosync.state !== 'running') return label('corosyncStopped');
    return node.agent === null ? label('agentStopped') : label('notRenewed');
  }
  if (phase === 'lost') {
    if (reset === null || reset.bootId !== node.bootId) return label('powerCut');
    return reset.why === 'watchdog' ? label('watchdogReset') : label('selfFenced');
  }
  if (phase !== 'proved') return '';
  if (node.up) return withdrawn;
  const record = world.state.nodes[node.nodeId];
  return record?.fencedBootIds.includes(record.bootId) ? fenced : label('shutDown');
}
