/** Warns if the cluster could not survive the loss of one more node. log/usable-votes.ts decides that. */

import { forceQuorum } from '../log/forced-quorum.js';
import { isQuorate } from '../log/membership.js';
import { type Attendance, canStore, consequenceOf, isJoining, mayGoDown } from '../log/usable-votes.js';
import { type Problem, prefixed, problem, textsOf } from '../problem.js';
import { notice } from '../protocol/effects.js';
import { nodeName, type Voter, votersOf } from '../state/electorate.js';
import { list, plural } from '../text.js';
import { attendanceOf, voteRemedies, whyVoteIsUnusable } from './attendance.js';
import { probationMs } from './configuration.js';
import type { ClusterPart, LocalNode, Turn } from './local-node.js';
import type { RiskWatch } from './memory.js';
import { whyShutdownWaits } from './shutdown/staying.js';

export interface Risk extends Problem {
  readonly kind: 'exit-waits' | 'forced' | 'stuck-change' | 'node-needed' | 'device-gone' | 'vote-missing';
  /** The names of the nodes that it is about. Absent if it is about none in particular. */
  readonly subjects?: readonly string[];
}

/** Returns each risk with its remedy. Empty if the cluster survives the loss of any node. */
export function risksOf(node: LocalNode, cluster: ClusterPart): Risk[] {
  const delay = whyExitWaits(node, cluster);
  if (delay !== null) return [{ ...delay, kind: 'exit-waits' }];
  if (!isQuorate(node.membership)) return [];
  const attendance = attendanceOf(node, cluster);
  if (cluster.electorate.isForced) return forcedRisks(attendance).map((risk) => ({ ...risk, kind: 'forced' }));
  const stuck = stuckChange(cluster);
  if (stuck !== null) return [{ ...stuck, kind: 'stuck-change' }];
  // Before its first view, an agent does not know who takes part.
  const losses = attendance.members.size === 0 ? [] : lossRisks(node, cluster, attendance);
  if (losses.length > 0) return losses;
  return [...(isDeviceGone(cluster) ? [deviceGone] : []), ...failingStores(node, cluster, attendance)];
}

function whyExitWaits(node: LocalNode, cluster: ClusterPart): Problem | null {
  return node.shutdown === null ? (node.end?.delay ?? null) : whyShutdownWaits(node, cluster, cluster.links.sentMs);
}

const deviceGone: Risk = {
  ...problem('the quorum device is not voting', 'check corosync-qdevice on the nodes and corosync-qnetd on its host'),
  kind: 'device-gone',
};

function isDeviceGone({ electorate, configuration }: ClusterPart): boolean {
  return (electorate.deviceVotes ?? 0) > 0 && configuration.deviceIsVoting === false;
}

const namesOf = (voters: readonly Voter[]): string[] => voters.map(({ name }) => name);

/** Names the nodes that the cluster cannot lose, in one sentence for each consequence. */
function lossRisks(node: LocalNode, cluster: ClusterPart, attendance: Attendance): Risk[] {
  const { electorate, members } = attendance;
  const voters = votersOf(electorate).filter(({ votes }) => votes > 0 || electorate.former);
  if (voters.length < 2) return [];
  const present = voters
    .filter(({ nodeId }) => members.has(nodeId))
    .map((voter) => ({ voter, prospect: mayGoDown(attendance, [voter.nodeId]) }));
  if (present.every(({ prospect }) => prospect.isSafe)) return [];
  // A host without an agent is up as well, and may fail without harm.
  const upCount = voters.filter(({ nodeId }) => node.membership.quorum?.members.includes(nodeId)).length;
  return [false, true].flatMap((keepsLeases) => {
    const needed = present.flatMap(({ voter, prospect }) =>
      !prospect.isSafe && prospect.keepsLeases === keepsLeases ? voter : [],
    );
    if (needed.length === 0) return [];
    const who = needed.length === upCount ? 'any node' : namesOf(needed).join(' or ');
    const remedy = remedyOf(node, cluster, attendance, voters.length);
    const risk = problem(`if ${who} fails now, ${consequenceOf({ keepsLeases })}`, remedy);
    return { ...risk, kind: 'node-needed', subjects: namesOf(needed) };
  });
}

function remedyOf(node: LocalNode, cluster: ClusterPart, attendance: Attendance, voterCount: number): string {
  const { electorate, members } = attendance;
  const lacksDevice = (electorate.deviceVotes ?? 0) > 0 && [...members.values()].some((each) => !each.deviceIsVoting);
  const remedies = [
    ...(lacksDevice ? [deviceGone.text] : []),
    ...voteRemedies(node, cluster, attendance),
    ...(electorate.former ? ['wait about a minute, until the change of the votes is complete'] : []),
  ];
  return remedies.join('; ') || `add a witness, a quorum device or ${voterCount === 2 ? 'a third' : 'another'} node`;
}

/** The node itself has a warning with the cause. */
function failingStores(node: LocalNode, cluster: ClusterPart, attendance: Attendance): Risk[] {
  return [...attendance.members].flatMap(([nodeId, heartbeat]) => {
    if (nodeId === cluster.selfId || isJoining(heartbeat) || canStore(heartbeat)) return [];
    const why = whyVoteIsUnusable(node, cluster, attendance, nodeId);
    const subjects = [nodeName(cluster.electorate, nodeId)];
    return why === null ? [] : { ...prefixed('a vote is missing, because ', why), kind: 'vote-missing', subjects };
  });
}

function forcedRisks({ electorate, members }: Attendance): Problem[] {
  const voteless = electorate.nodes.filter(({ votes }) => votes === 0);
  if (voteless.length === 0)
    return [problem('quorum was forced, and the votes in corosync.conf are not back in force yet')];
  const absent = namesOf(voteless.filter(({ nodeId }) => !members.has(nodeId)));
  const back = namesOf(voteless.filter(({ nodeId }) => members.has(nodeId)));
  const risks = [
    absent.length > 0 &&
      problem(
        `quorum was forced without ${list(absent)}, and resources can run twice if a node boots that cannot reach this one`,
        "connect each node before you power it on, or wipe it and run 'holdfast cluster remove' for it",
      ),
    back.length > 0 &&
      problem(
        `quorum is still forced, so ${list(back)} ${plural(back.length, 'has', 'have')} no vote and cannot take over resources`,
        `wait until a majority of the nodes has been up for ${probationMs / 60_000} minutes`,
      ),
  ];
  return risks.filter((risk) => risk !== false);
}

/** Corosync knows only the new votes, and reports a quorum even if the former ones have none. */
function stuckChange({ electorate: { former }, peers, replica }: ClusterPart): Problem | null {
  if (!former) return null;
  const absent = former.nodes.filter(({ nodeId, votes }) => votes > 0 && !peers.has(nodeId));
  // No view may have formed since, so every reachable agent counts.
  const members = new Map([...peers].flatMap(([nodeId, { heartbeat }]) => (heartbeat ? [[nodeId, heartbeat]] : [])));
  const reachable = { state: replica.log.committed, electorate: former, members };
  if (absent.length === 0 || mayGoDown(reachable, [], () => true).keepsLeases) return null;
  return problem(
    `the cluster cannot commit, because the votes were changing when ${list(namesOf(absent))} was lost`,
    `bring it back, or ${forceQuorum}`,
  );
}

/** A rebooting node, or a reconnecting device, is back before that. */
const lastingMs = 120_000;
/** The votes are counted once for each node, which is too much work for every tick. */
const checkGapMs = 5_000;

export function risksDueMs({ cluster }: Turn): number {
  return cluster.risks.checkedMs + checkGapMs;
}

/** Logs a risk once it persists, and at once if a shutdown or a stop is waiting for it. */
export function logRisks({ node, cluster, nowMs, effects }: Turn): void {
  const risks: RiskWatch = cluster.risks;
  const isUrgent = whyExitWaits(node, cluster) !== null;
  if (!isUrgent && nowMs - risks.checkedMs < checkGapMs) return;
  risks.checkedMs = nowMs;
  const text = textsOf(risksOf(node, cluster)).join('; ');
  if (text !== risks.text) Object.assign(risks, { text, sinceMs: nowMs });
  if (text === risks.logged || (nowMs - risks.sinceMs < lastingMs && !isUrgent)) return;
  risks.logged = text;
  if (text !== '') notice(effects, 'cluster', 'warn', text);
}
