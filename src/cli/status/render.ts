/** The status for scripts and for `--verbose`, one line for each thing. The lines follow those of `ha-manager status`. */

import { counted, list, plural } from '../../core/text.js';
import { meaningOf } from '../../status/protection.js';
import { remedyForUnfenceable } from '../../status/remedies.js';
import type {
  HeartbeatDiskStatus,
  NodeStatus,
  ServiceStatus,
  StatusReport,
  StoreState,
  Warning,
} from '../../status/report.js';
import { isOutdated, isUnderWay, isUp, runningOf } from '../../status/running.js';
import { renderOptions } from '../cluster/options.js';
import { drbdLines } from '../drbd/render.js';
import { fenceLine, hasFenceDevice } from '../fence-devices/render.js';
import { seconds } from '../kit/format.js';
import { type Paint, printable, type Tone } from '../kit/output.js';
import { needLines, rebootLines } from '../rolling-reboot/render.js';
import { renderUnseen, shownUnseen } from './incidents.js';

export function renderStatus(report: StatusReport, paint: Paint, verbose: boolean): readonly string[] {
  return [
    ...shownWarnings(report).map((warning) => warningLine(warning, paint)),
    ...missingLines(report, paint),
    ...rebootLines(report),
    ...needLines(report),
    ...renderUnseen(report, paint),
    ...mutedLine(report, paint),
    ...detailLines(report, paint, verbose),
  ];
}

function detailLines(report: StatusReport, paint: Paint, verbose: boolean): string[] {
  return [
    quorumLine(report, paint),
    leaderLine(report, paint),
    fencingLine(report, paint),
    ...countLine(report, paint),
    ...report.nodes.map((node) => lrmLine(node, report, paint, verbose)),
    ...report.services.map((service) => serviceLine(service, report, paint, verbose)),
    ...drbdLines(report.drbd ?? [], paint),
    ...report.rulesDropped.map(
      ({ ruleId, reason }) => `rule ${printable(ruleId)} (${paint('bad', 'NOT IN FORCE')}, ${printable(reason)})`,
    ),
    leaseLine(report, paint),
    watchdogLine(report, paint),
    storeLine(report, paint),
    ...heartbeatDiskLine(report, paint),
    ...fenceLine(report, paint),
    ...(verbose ? renderOptions(report.options).map((option) => `option ${option}`) : []),
  ];
}

/** More lines than this would hide everything else. */
const maxMissing = 10;

/** Names the resources that should be running but are not. */
function missingLines(report: StatusReport, paint: Paint): readonly string[] {
  // A node without quorum has only a stale state, and its resources may have failed over since.
  if (!report.cluster.quorate) {
    const remedy =
      report.cutOff?.kind === 'no-network' ? 'no node knows more until the network is back' : 'ask another node';
    const hint = `this node does not know what is running, and shows the last known states: ${remedy}`;
    return [`${paint('bad', 'UNKNOWN:')} ${hint}`];
  }
  const { missing, unmonitored } = runningOf(report);
  const more = missing.slice(maxMissing);
  const faultOf = (services: typeof missing): string =>
    paint('bad', services.some(({ activity }) => activity === 'unknown') ? 'UNKNOWN:' : 'NOT RUNNING:');
  const left = `${counted(unmonitored, 'resource')}, left as ${unmonitored === 1 ? 'it was' : 'they were'} when the cluster was disarmed`;
  return [
    ...(unmonitored > 0 ? [`${paint('notable', 'NOT MONITORED:')} ${left}`] : []),
    ...missing.slice(0, maxMissing).map((service) => {
      const word = isUnderWay(service, report) ? paint('notable', 'NOT RUNNING YET:') : faultOf([service]);
      return `${word} ${printable(service.sid)} (${factsOf(service, report, paint, false)})`;
    }),
    ...(more.length > 0 ? [`${faultOf(more)} ${counted(more.length, 'more resource')}`] : []),
  ];
}

/** Other lines say the same as these. */
const repeatedCodes: readonly string[] = ['proxmox-observing', 'disarmed', 'resource-unknown', 'node-unfenceable'];

/** Also omits the warning about a reset if its incident is shown. */
function shownWarnings(report: StatusReport): readonly Warning[] {
  const shown = shownUnseen(report).map(({ id }): unknown => id);
  return report.warnings.filter(({ code, incidentId }) => !repeatedCodes.includes(code) && !shown.includes(incidentId));
}

function warningLine({ text }: Warning, paint: Paint): string {
  return `${paint('notable', 'WARNING:')} ${printable(text)}`;
}

export function mutedLine({ mutedWarnings }: StatusReport, paint: Paint): readonly string[] {
  const codes = printable([...new Set(mutedWarnings.map(({ code }) => code))].join(', '));
  const text = `${counted(mutedWarnings.length, 'warning')} (${codes}): see 'holdfast mute'`;
  return mutedWarnings.length === 0 ? [] : [`${paint('faint', 'MUTED:')} ${text}`];
}

/** Counts those that should run. */
function countLine(report: StatusReport, paint: Paint): readonly string[] {
  const { wanted, missing } = runningOf(report);
  const running = `${wanted - missing.length} of ${wanted}`;
  return wanted === 0 || !report.cluster.quorate
    ? []
    : [`running ${missing.length === 0 ? running : paint('bad', running)} resources`];
}

/** Shows only these resources, plus whatever needs attention. */
export function renderServices(report: StatusReport, paint: Paint, verbose: boolean): readonly string[] {
  return [
    ...shownWarnings({ ...report, incidents: [] }).map((warning) => warningLine(warning, paint)),
    ...report.services.map((service) => serviceLine(service, report, paint, verbose)),
    ...(report.services.length === 0 ? ['no resource matches'] : countLine(report, paint)),
  ];
}

/** Returns no line if no node has a heartbeat disk. */
export function heartbeatDiskLine({ pulseDisk }: Pick<StatusReport, 'pulseDisk'>, paint: Paint): readonly string[] {
  if (pulseDisk === null) return [];
  const { nodes } = pulseDisk;
  const good = nodes.filter(({ state }) => state === 'ok');
  const took = good.flatMap(({ tookMs }) => tookMs ?? []);
  const slowest = took.length === 0 ? '' : `, ${Math.ceil(Math.max(...took))} ms`;
  const absent = nodes.filter(({ isUnreachable }) => isUnreachable).map(({ node }) => printable(node));
  const why = absent.length === 0 ? '' : `; ${list(absent)} ${plural(absent.length, 'is', 'are')} unreachable`;
  const verdict = verdictOnDisk(pulseDisk);
  return [
    `heartbeat disk ${paint(diskTones[verdict], verdict)} (${good.length} of ${counted(nodes.length, 'node')}${slowest}${why})`,
  ];
}

const diskTones = { OK: 'good', UNKNOWN: 'notable', INCOMPLETE: 'notable', USELESS: 'bad' } as const;

function verdictOnDisk({ nodes, isReachedByMajority }: HeartbeatDiskStatus): keyof typeof diskTones {
  const hasFault = nodes.some(({ state }) => state !== 'ok' && state !== 'unknown');
  if (hasFault) return isReachedByMajority ? 'INCOMPLETE' : 'USELESS';
  // A node that is down is no fault of the disk.
  const isOk = nodes.every(({ state, isUnreachable }) => state === 'ok' || (isUnreachable && isReachedByMajority));
  return isOk ? 'OK' : 'UNKNOWN';
}

function quorumLine({ cluster }: StatusReport, paint: Paint): string {
  const usable = cluster.unusableVotes === undefined ? '' : `, only ${cluster.votes - cluster.unusableVotes} usable`;
  const votes = `${cluster.votes} of ${counted(cluster.expectedVotes, 'vote')}${usable}, ${cluster.quorumVotes} needed`;
  if (!cluster.connected) return `quorum ${paint('bad', 'UNKNOWN')} (the agent is not connected to corosync)`;
  // Corosync also has quorum once its expected votes were lowered, which Holdfast does not follow.
  return cluster.quorate && cluster.votes >= cluster.quorumVotes
    ? `quorum ${paint('good', 'OK')} (${votes})`
    : `quorum ${paint('bad', 'NONE')} (${votes})`;
}

function leaderLine(report: StatusReport, paint: Paint): string {
  const { scheduler } = report.options;
  const scheduling = scheduler === 'basic' ? '' : ` - ${scheduler} load CRS`;
  if (report.leader === null) {
    const why = report.cluster.quorate
      ? 'this node has not joined a view'
      : 'this node is not part of a quorate cluster';
    return `leader ${paint('notable', 'none')} (${why})${scheduling}`;
  }
  const facts = `active, epoch ${report.epoch}, commit ${report.commitIndex}`;
  return `leader ${printable(report.leader)} (${facts})${scheduling}`;
}

function fencingLine(report: StatusReport, paint: Paint): string {
  const { disarm, proxmox } = report;
  if (proxmox === 'proxmox')
    return `fencing ${paint('notable', "left to Proxmox VE's HA manager")} (Holdfast only observes; see 'holdfast proxmox check')`;
  if (disarm === null) {
    const without = report.nodes.filter((node) => hasNoWatchdog(node, report)).map(({ name }) => printable(name));
    if (without.length === 0) return `fencing ${paint('good', 'armed')}`;
    return `fencing ${paint('notable', 'armed')}, but ${paint('bad', `not on ${without.join(', ')}`)} (no usable watchdog, so no new resources)`;
  }
  const { mode, phase } = disarm;
  const effect = phase === 'disarmed' ? 'no fencing, no recovery' : 'waiting for moves and recoveries to finish';
  return `fencing ${paint('bad', phase)} (mode ${mode}; ${effect}; 'holdfast arm' ends it)`;
}

function hasNoWatchdog(node: NodeStatus, { local, watchdog }: StatusReport): boolean {
  if (node.nodeId === local.nodeId && watchdog.state === 'refused') return true;
  return node.unprotected || meaningOf(node.protection).lacksWatchdog === true;
}

const nodeTones: Readonly<Record<NodeStatus['state'], Tone>> = {
  online: 'good',
  maintenance: 'notable',
  unknown: 'notable',
  released: 'faint',
  fence: 'bad',
  fenced: 'notable',
  gone: 'faint',
};

const modes: Readonly<Record<NonNullable<NodeStatus['mode']>, string>> = {
  active: '',
  maintenance: 'maintenance mode',
  shutdown: 'shutting down',
  restart: 'about to reboot',
  disarm: 'disarmed',
};

function lrmLine(node: NodeStatus, report: StatusReport, paint: Paint, verbose: boolean): string {
  const up = isUp(node);
  const state = paint(nodeTones[node.state], node.state);
  const { isObserving, isComplete } = meaningOf(node.protection);
  const facts = node.isWitness
    ? ['witness', ...(up ? [] : [state])]
    : [up ? (isObserving ? 'observing' : node.lrm) : state];
  const mode = up && node.mode !== null ? modes[node.mode] : '';
  if (mode !== '') facts.push(paint('notable', mode));
  else if (node.maintenance) facts.push(paint('notable', 'maintenance requested'));
  if (!node.isWitness && !isObserving && node.protection !== null && !isComplete)
    facts.push(paint('notable', node.protection));
  // A node that is known to be alive hands its resources over itself, or keeps them.
  if (node.takeoverInMs !== null && !node.heardOnDiskOnly)
    facts.push(
      `failover in ${seconds(node.takeoverInMs)} at the ${hasFenceDevice(node.name, report) ? 'latest' : 'earliest'}`,
    );
  if (node.unprotected && (node.state === 'unknown' || node.state === 'fence')) {
    facts.push(paint('bad', `its resources cannot fail over: ${remedyForUnfenceable(printable(node.name))}`));
  }
  if (node.isSuspended) facts.push(paint('bad', 'suspended'));
  if (node.power !== null) facts.push(paint('notable', `being powered ${node.power} by its fence devices`));
  if (node.staying.length > 0)
    facts.push(paint('bad', `${list(node.staying.map(({ sid }) => printable(sid)))} cannot leave`));
  if (report.versions.leftOut.includes(node.name)) facts.push(paint('bad', 'excluded until it is upgraded'));
  if (node.storeOk === false) facts.push(paint('bad', 'cannot write to its disk'));
  if (verbose) facts.push(...loadOf(node));
  facts.push(...viewOf(node, report));
  return `lrm ${printable(node.name)} (${facts.join(', ')})`;
}

/** Returns the watchdog and the lease of this node. For another node, returns when this one last heard from it. */
function viewOf(node: NodeStatus, { local, watchdog, lease }: StatusReport): readonly string[] {
  if (node.nodeId !== local.nodeId) {
    if (node.heardOnDiskOnly) return ['reachable only over the heartbeat disk'];
    return [node.lastHeardAgoMs === null ? 'not heard yet' : `heard ${seconds(node.lastHeardAgoMs)} ago`];
  }
  if ((node.isWitness && watchdog.state === 'idle') || meaningOf(node.protection).isObserving) return ['this node'];
  const left = lease.held ? [`lease ${seconds(lease.remainingMs)}`] : [];
  return [`watchdog ${watchdog.state === 'idle' ? 'not armed' : watchdog.state}`, ...left, 'this node'];
}

const gib = 1024 ** 3;

function loadOf({ services, load }: NodeStatus): readonly string[] {
  const count = services === 1 ? 'one resource' : `${services} resources`;
  if (load === null) return [count];
  const cpu = `cpu ${load.usedCpus.toFixed(1)} of ${load.cpus}`;
  const memory = `memory ${(load.usedMemoryBytes / gib).toFixed(1)} of ${(load.memoryBytes / gib).toFixed(1)} GiB`;
  return [count, cpu, memory];
}

function serviceTone(state: string): Tone {
  if (state === 'started') return 'good';
  return ['error', 'fence', 'recovery', 'freeze'].includes(state) ? 'bad' : 'faint';
}

function serviceLine(service: ServiceStatus, report: StatusReport, paint: Paint, verbose: boolean): string {
  return `service ${printable(service.sid)} (${factsOf(service, report, paint, verbose)})`;
}

function factsOf(service: ServiceStatus, report: StatusReport, paint: Paint, verbose: boolean): string {
  const { node, state, running, target, order, failedNodes, origin, restarts, detail } = service;
  const facts = [printable(node ?? '---')];
  facts.push(paint(serviceTone(state), printable(state)));
  if (!report.cluster.quorate) facts.push(paint('bad', 'last known'));
  else if (isOutdated(service, report)) {
    const isIsolated = report.nodes.some(({ name, heardOnDiskOnly }) => name === node && heardOnDiskOnly);
    facts.push(paint('bad', `${facts[0]} is ${isIsolated ? 'isolated' : 'unreachable'}`));
  }
  const isCalledBack = state === 'migrate' && order?.node === node;
  if (target !== null) facts.push(`to ${printable(target)}`);
  if (isCalledBack) facts.push('being cancelled');
  if (state !== service.requested) facts.push(`requested ${service.requested}`);
  if (order !== null && !isCalledBack) facts.push(`${order.kind} to ${printable(order.node)} requested`);
  if (detail !== null) facts.push(printable(detail));
  if (restarts !== null && restarts > 0) facts.push(`restarted ${restarts === 1 ? 'once' : `${restarts} times`}`);
  const failed = failedNodes.filter((name) => !running || name !== node);
  if (failed.length > 0) facts.push(paint('notable', `failed on ${printable(failed.join(', '))}`));
  if (verbose && origin !== null) facts.push(`will return to ${printable(origin)}`);
  return facts.join(', ');
}

function leaseLine({ lease }: StatusReport, paint: Paint): string {
  if (!lease.held) return `lease ${paint('faint', 'not held')}`;
  // After the fence bound was shortened, the present lease is longer than the next ones.
  const whole = lease.remainingMs > lease.leaseMs ? '' : ` of ${seconds(lease.leaseMs)}`;
  return `lease ${paint('good', 'held')} (${seconds(lease.remainingMs)}${whole} left)`;
}

function watchdogLine({ watchdog, protection }: StatusReport, paint: Paint): string {
  if (meaningOf(protection).kind === 'not-needed') return `watchdog ${paint('faint', protection)}`;
  const healthy = watchdog.state === 'armed' || watchdog.state === 'idle' || watchdog.state === 'open';
  const state = watchdog.state === 'idle' ? 'not armed' : watchdog.state;
  const facts = [paint(watchdog.state === 'armed' ? 'good' : healthy ? 'faint' : 'bad', state)];
  if (!meaningOf(protection).isComplete) facts.push(paint('notable', protection));
  if (watchdog.identity !== null) facts.push(printable(watchdog.identity));
  const { secondary } = watchdog;
  if (secondary)
    facts.push(
      `secondary ${printable(secondary.identity === 'unknown' ? secondary.device : secondary.identity)} ${secondary.isArmed ? 'armed' : 'not armed'}`,
    );
  if (watchdog.timeoutS !== null) facts.push(`timeout ${watchdog.timeoutS} s`);
  if (watchdog.effectiveMs !== null) facts.push(`resets ${seconds(watchdog.effectiveMs)} after the last pet`);
  if (watchdog.lastPetAgoMs !== null && watchdog.state !== 'idle')
    facts.push(`last pet ${seconds(watchdog.lastPetAgoMs)} ago`);
  if (watchdog.state === 'armed') {
    facts.push(
      `pets at most ${watchdog.worstLatenessMs.toFixed(2)} ms late`,
      watchdog.realtime ? 'realtime' : paint('notable', 'not realtime'),
    );
  }
  if (watchdog.detail !== null) facts.push(printable(watchdog.detail));
  return `watchdog ${printable(watchdog.device ?? 'none')} (${facts.join(', ')})`;
}

const storeWords: Readonly<Record<StoreState, readonly [Tone, string, string | null]>> = {
  ok: ['good', 'OK', null],
  failed: ['bad', 'FAILED', null],
  halted: ['bad', 'HALTED', 'an entry of the log cannot be applied'],
  lost: ['bad', 'LOST', 'it was damaged or set aside, and this node has not received the log again'],
  empty: ['notable', 'EMPTY', 'this node has not received the log of the cluster yet'],
  conflict: ['bad', 'IN CONFLICT', 'another node has a different log'],
  slow: ['notable', 'SLOW', 'its last write took more than a second'],
};

function storeLine({ store: { ok, state, detail, clusterId } }: StatusReport, paint: Paint): string {
  const [tone, word, meaning] = storeWords[ok ? (state ?? 'ok') : 'failed'] ?? ['notable', 'UNKNOWN', null];
  const facts = [ok ? meaning : detail, clusterId && `cluster id ${clusterId}`].filter(Boolean).join('; ');
  return `store ${paint(tone, word)}${facts === '' ? '' : ` (${printable(facts)})`}`;
}
