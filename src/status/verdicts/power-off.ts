/** Decides from the cluster status whether a node is safe to power off now. Every command and display uses this. */

import { type BlockedResource, sentenceOn } from '../../core/explain/blocked.js';
import { type Problem, problem } from '../../core/problem.js';
import { mayRun, serviceStates } from '../../core/state/service-states.js';
import { list, plural } from '../../core/text.js';
import type { DrbdStatus } from '../drbd.js';
import type { NodeStatus, ServiceStatus, StatusReport } from '../report.js';
import { isHeardSince, isKept, isUp } from '../running.js';

/** `holdfast maintenance enable --wait` prints this with --json. */
export interface PowerOffAnswer {
  readonly node: string;
  /** Null while waiting may still help. */
  readonly maySwitchOff: boolean | null;
  /** One sentence. If there is a remedy, it follows the last colon. */
  readonly answer: string;
  /** Resources that run on the node, or may run there. */
  readonly remaining: readonly string[];
  /** Those that cannot leave it, each with the reason. */
  readonly staying: readonly BlockedResource[];
  /** Things to know before the node is powered off. */
  readonly warnings: readonly string[];
}

type Verdict = Pick<PowerOffAnswer, 'maySwitchOff' | 'answer'> & { readonly warnings?: readonly string[] };

/**
 * @param askedWallMs when the wait began, by this host's clock. A node that has not been heard since then may be lost,
 * and its vote must not count.
 */
export function maySwitchOff(
  report: StatusReport,
  name: string,
  askedWallMs = Number.NEGATIVE_INFINITY,
): PowerOffAnswer {
  const node = report.nodes.find((each) => each.name === name);
  const staying = node?.staying ?? [];
  const remaining = [...new Set([...servicesOn(report, name), ...staying].map(({ sid }) => sid))];
  const verdict = isInformed(report)
    ? checkNode(report, name, node, remaining)
    : waits(`it is unknown what runs on ${name}, because ${report.local.name ?? 'this node'} has no quorum`);
  const unheard = verdict.maySwitchOff === true ? unheardIn(report, askedWallMs) : [];
  const known = unheard.length === 0 ? verdict : waits(`${list(unheard)} may be lost, and must send a heartbeat first`);
  const frozen = known.maySwitchOff === true ? frozenWithout(report, name) : [];
  const pause = `if ${name} goes off while DRBD is connected, the writes of ${list(frozen)} pause until the quorum device has voted: take DRBD down on it first`;
  const warnings = [...(known.warnings ?? []), ...(frozen.length === 0 ? [] : [pause])];
  return { node: name, remaining, staying, ...known, warnings };
}

/** A primary that loses its peer is frozen until the cluster has recorded that. Returns those for which that takes long. */
export function frozenWithout({ nodes, drbd = [] }: StatusReport, name: string): string[] {
  if (!nodes.some((node) => node.name === name && node.othersNeedDevice)) return [];
  const isFrozen = ({ replicas }: DrbdStatus): boolean =>
    replicas.some(({ node }) => node === name) &&
    replicas.some(({ node, isPrimary, connection }) => node !== name && isPrimary && connection === 'Connected');
  return drbd.filter(isFrozen).map(({ sid }) => sid);
}

/** Returns the other nodes in maintenance that must stay up while this one is down, because the quorum needs them. */
export function neededMeanwhile({ nodes }: StatusReport, { name, quorumLeft }: NodeStatus): string[] {
  return nodes.flatMap((node) =>
    quorumLeft === 'bare' && node.name !== name && node.maintenance && isUp(node) ? node.name : [],
  );
}

function isInformed({ cluster, leader }: StatusReport): boolean {
  return cluster.connected && cluster.quorate && leader !== null;
}

function unheardIn(report: StatusReport, askedWallMs: number): string[] {
  return report.nodes.flatMap((node) => (isUp(node) && !isHeardSince(node, report, askedWallMs) ? node.name : []));
}

const statesThere: ReadonlySet<string> = new Set(serviceStates.filter(mayRun));

/** Returns the resources that run there, may run there, or are moving there. */
export function servicesOn({ services }: StatusReport, name: string): readonly ServiceStatus[] {
  return services.filter(({ node, target, state }) => (node === name || target === name) && statesThere.has(state));
}

function waits(answer: string): Verdict {
  return { maySwitchOff: null, answer };
}

function refuses(answer: string): Verdict {
  return { maySwitchOff: false, answer };
}

function checkNode(
  report: StatusReport,
  name: string,
  node: NodeStatus | undefined,
  remaining: readonly string[],
): Verdict {
  if (node === undefined) {
    return refuses(
      `the state of ${name} is unknown, because it is no longer in corosync's node list: check the host itself`,
    );
  }
  switch (node.state) {
    case 'released':
      if (node.heardOnDiskOnly) return checkIdle(report, node, `${name} is isolated, and runs no managed resources`);
      return checkQuorum(report, node, `${name} has shut down and runs nothing`);
    case 'fenced':
      if (node.awaitsReboot || node.heardOnDiskOnly)
        return checkIdle(report, node, `${name} was declared fenced and is still up, but runs no managed resources`);
      return checkQuorum(report, node, `${name} was reset or is off, and runs nothing`);
    case 'unknown':
    case 'fence':
    case 'gone':
      return checkLost(report, node, remaining);
    case 'online':
    case 'maintenance':
      return checkPresent(report, node, remaining);
  }
}

function checkLost(report: StatusReport, node: NodeStatus, remaining: readonly string[]): Verdict {
  const { name, unprotected, takeoverInMs, failover } = node;
  if (remaining.length === 0) return checkQuorum(report, node, `${name} is unreachable, and no resource is left on it`);
  const risk = `${name} is unreachable, and may still run ${list(remaining)}`;
  if (node.isSuspended) return waits(`${risk} until its hypervisor has powered it off, because it was paused or saved`);
  if (unprotected) {
    const remedy = `bring it back, or power it off and run 'holdfast confirm-off ${name} --yes'`;
    return refuses(`${risk}, which cannot fail over because no watchdog resets ${name}: ${remedy}`);
  }
  if (isKept(node, report)) {
    return waits(
      `${name} is isolated, and still runs ${list(remaining)}, which cannot be moved until its network is back`,
    );
  }
  // A fence device usually ends the wait much sooner.
  const bound = failover?.fenceDeviceMs == null ? 'earliest' : 'latest';
  const when =
    takeoverInMs === null || node.heardOnDiskOnly ? '' : ` in ${Math.ceil(takeoverInMs / 1_000)} s at the ${bound}`;
  return waits(`${risk} until the failover${when}`);
}

function checkPresent(report: StatusReport, node: NodeStatus, remaining: readonly string[]): Verdict {
  const { name, staying, maintenance, mode } = node;
  if (!maintenance && mode === 'active') {
    return refuses(`do not power off ${name}, because its maintenance mode was disabled: enable it again`);
  }
  const stuck = staying.filter(({ remedy }) => remedy !== undefined);
  const [first] = stuck;
  if (first !== undefined && stuck.length === remaining.length) {
    const refusal = `do not power off ${name}: `;
    if (stuck.length === 1) return refuses(refusal + sentenceOn(first, 'it').text);
    return refuses(`${refusal}${list(remaining)} cannot leave it: 'holdfast status' says why`);
  }
  if (remaining.length > 0)
    return waits(`${list(remaining)} ${plural(remaining.length, 'is', 'are')} still on ${name}`);
  if (node.empty !== true) return waits(`${name} has not yet confirmed that nothing runs there`);
  const { otherGuests } = node;
  if (otherGuests === null || otherGuests === 0) return checkQuorum(report, node, `${name} is empty`);
  return checkIdle(report, node, `${name} no longer runs any managed resources`);
}

/** The node is up, and only its unmanaged guests would suffer. */
function checkIdle(report: StatusReport, node: NodeStatus, fact: string): Verdict {
  const { name, otherGuests, heardOnDiskOnly } = node;
  const verdict = checkQuorum(report, node, fact);
  if (otherGuests === 0 && !heardOnDiskOnly) return verdict;
  const others =
    otherGuests === null || heardOnDiskOnly
      ? `unmanaged guests may still be running on ${name}: check that first`
      : `unmanaged guests are still running on ${name} (${otherGuests}): stop or move them first`;
  return { ...verdict, warnings: [...(verdict.warnings ?? []), others] };
}

/** Returns why the other nodes cannot do without this one, even if it is empty; null if they can. */
export function whyNeeded(report: StatusReport, name: string): string | null {
  const harm = harmWithout(report, name);
  return checkReplicas(report, name)?.answer ?? (harm && `without ${name}, ${harm.text}`);
}

/** True if the node has the only current replica of a resource, but only until a resync is complete. */
export function awaitsResync(report: StatusReport, name: string): boolean {
  return checkReplicas(report, name)?.maySwitchOff === null;
}

export function onlyReplicasOn({ drbd = [] }: StatusReport, name: string): DrbdStatus[] {
  return drbd
    .filter(({ replicas }) => replicas.some(({ node }) => node === name))
    .filter(({ replicas }) => replicas.every(({ node, state }) => (node === name) === (state === 'current')));
}

/** Returns null unless the node has the only current DRBD replica of a resource. */
function checkReplicas(report: StatusReport, name: string): Verdict | null {
  const needed = onlyReplicasOn(report, name);
  if (needed.length === 0) return null;
  const fact = `has the only current DRBD replica of ${list(needed.map(({ sid }) => sid))}`;
  return needed.every(({ replicas }) => replicas.some(({ state }) => state === 'resyncing' || state === 'synced'))
    ? waits(`${name} ${fact} until the resync is complete`)
    : refuses(`do not power off ${name}, because it ${fact}: 'holdfast status' says why`);
}

/** Returns null unless the node's hooks cannot spare it, or have not answered. A no usually ends by itself, as in Ceph. */
function checkHooks({ name, okToStop }: NodeStatus): Verdict | null {
  if (okToStop?.answer === 'no') return waits(`${name} cannot be spared yet, because ${okToStop.problem.text}`);
  return okToStop?.answer === 'unknown' ? waits(`${name} has not yet confirmed that it can be spared`) : null;
}

/** The node itself is empty, but the others may need its DRBD replicas, its vote, or what its hooks know of. */
function checkQuorum(report: StatusReport, node: NodeStatus, fact: string): Verdict {
  const verdict = checkVotes(report, node, fact);
  return (verdict.maySwitchOff === true ? checkHooks(node) : null) ?? verdict;
}

function checkVotes(report: StatusReport, { name, quorumLeft }: NodeStatus, fact: string): Verdict {
  const needed = checkReplicas(report, name);
  if (needed !== null) return needed;
  const yes = { maySwitchOff: true, answer: `${fact}: you can power it off now` };
  const others = report.nodes.filter((node) => node.name !== name && node.state !== 'gone');
  if (quorumLeft === null) return waits(`it is unknown whether the other nodes have a quorum without ${name}`);
  if (quorumLeft === 'spare' || others.length === 0) return yes;
  if (quorumLeft === 'bare') {
    const text = `until ${name} is back, the loss of one more node ends the quorum and stops all resources`;
    return { ...yes, warnings: [text] };
  }
  const harm = harmWithout(report, name);
  if (harm !== null) return refuses(`do not power off ${name}, because ${harm.text}`);
  // A watchdog stays armed for some seconds after the last resource, and is not released without a quorum.
  const armed = others.flatMap((node) => (node.lrm === 'active' && node.services === 0 ? node.name : []));
  if (armed.length > 0) return waits(`the watchdog of ${list(armed)} is still armed`);
  return { ...yes, warnings: [`until ${name} is back, the other nodes have no quorum, and start no resources`] };
}

/** Returns what the nodes that run resources would suffer without the vote of this one; null if nothing. */
function harmWithout({ nodes, disarm }: StatusReport, name: string): Problem | null {
  const lost = nodes.find((node) => node.name === name);
  if (lost?.quorumLeft !== 'none' || disarm?.phase === 'disarmed') return null;
  const others = nodes.filter((node) => node !== lost && node.state !== 'gone');
  const inNeed = others.filter((node) => node.services > 0 && (isUp(node) || node.heardOnDiskOnly));
  if (inNeed.length === 0) return null;
  const absent = others.filter((node) => !isUp(node) && node.voteProblem === undefined);
  const remedies = [
    ...(absent.length === 0 ? [] : [`bring back ${list(absent.map((node) => node.name))}`]),
    ...others.flatMap(({ voteProblem }) => voteProblem?.text ?? []),
    "run 'holdfast disarm' first",
  ];
  const fate = lost.othersKeepLeases
    ? 'could not commit, so nothing would fail over'
    : 'would lose quorum and self-fence';
  return problem(`${list(inNeed.map((node) => node.name))} ${fate}`, remedies.join(', or '));
}
