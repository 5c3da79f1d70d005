/** Describes in one sentence what is happening in the simulated cluster, and what comes next. */

import { capitalized, counted, list, plural } from '../../core/text.js';
import type { LossReport } from '../../status/report.js';
import { isInProgress, type RollingRebootStatus } from '../../status/rolling-reboot/report.js';
import type { ClusterVerdict } from '../../status/verdicts/cluster.js';
import type { Span, Start } from '../history.js';
import type { Offer, SimulatedNode, SimulatedResource, SimulatorView, Story } from '../simulator/view.js';
import { isBeingPowerFenced, shot } from './fence-devices.js';
import { label } from './labels.js';
import { aboutIsolation, aboutOutage, withdrawn } from './outage.js';
import { seconds } from './times.js';

/** The cause on the timeline when enough nodes have waited for a lost one. */
export const fenced = label('fenced');

interface Facts extends Omit<SimulatorView, 'story'> {
  readonly verdict: ClusterVerdict;
  /** The forecasts for the lost nodes. */
  readonly losses: readonly LossReport[];
  readonly isDisarmed: boolean;
  readonly hasLeader: boolean;
  readonly rollingReboot: RollingRebootStatus | undefined;
}

/**
 * The most serious thing comes first: a node that is about to die, one that is dead, and then whatever is moving. All
 * is well only if there is nothing else to report, and the verdict of the status agrees.
 */
export function storyOf(view: Facts): Story {
  const { nodes, services } = view;
  const outage = aboutOutage(nodes);
  if (outage !== null) return outage;
  // A single node needs no other.
  const isIsolated = (node: SimulatedNode): boolean =>
    node.phase === 'held' && brokenPart(node) !== null && nodes.length > 1;
  const isEnding = ({ phase }: SimulatedNode): boolean => phase === 'ending' || phase === 'apart';
  const ending = nodes.find(isEnding) ?? nodes.find(isIsolated);
  if (ending !== undefined) return aboutEnding(ending, view);
  const lost = nodes.find(({ phase }) => phase === 'lost');
  if (lost !== undefined) return aboutLost(lost, view);
  if (view.isDisarmed) {
    return plainStory('The cluster is disarmed: nothing is fenced or recovered', "Run 'holdfast arm' to rearm it.");
  }
  if (!view.hasLeader) return aboutNoLeader(view);
  const full = nodes.find(({ staying }) => staying.length > 0);
  if (full !== undefined) return aboutFull(full);
  const { rollingReboot: run } = view;
  const isAsPlanned = (node: SimulatedNode): boolean => node.name === run?.node || brokenPart(node) === null;
  if (run !== undefined && isInProgress(run) && run.pause === null && nodes.every(isAsPlanned))
    return plainStory(`Rolling reboot: ${run.summary}`, 'Break another node, and see the run pause.');
  const moving = services.filter(({ state }) => state === 'migrate' || state === 'relocate');
  const failed = services.filter(({ state }) => state === 'error');
  if (moving.length > 0 && failed.length === 0)
    return plainStory(`${names(moving)} ${plural(moving.length, 'is', 'are')} moving to another node`);
  const gone = lastProved(view);
  const waiting = services.filter(isWaiting);
  if (waiting.length > 0) return aboutWaiting(waiting, gone, view);
  if (failed.length > 0) return aboutFailed(failed);
  if (gone !== undefined) return aboutGone(gone, view);
  const isPowerCycling = ({ switching }: SimulatedNode): boolean => switching === 'off' || switching === 'on';
  const absent = nodes.find((node) => isPowerCycling(node) || brokenPart(node) !== null);
  if (absent !== undefined) return aboutAbsent(absent);
  for (const node of nodes) {
    const damage = aboutDamage(node, services);
    if (damage !== null) return damage;
  }
  const problem = aboutProblems(view);
  if (problem !== null) return problem;
  const last = nodes.at(-1);
  return {
    headline: `All is well: ${view.verdict.text}`,
    more: aboutPowerFencing(view),
    offer:
      last === undefined
        ? null
        : {
            lead: 'See what happens if you',
            text: `disconnect ${last.name} from the network`,
            part: 'network',
            nodeId: last.nodeId,
          },
  };
}

/** Returns the node that was the last to be proved to run nothing, of those that still do. */
function lastProved({ nodes, spans }: Pick<Facts, 'nodes' | 'spans'>): SimulatedNode | undefined {
  const last = spans.findLast(({ phase, toMs }) => phase === 'proved' && toMs === null);
  return nodes.find(({ nodeId }) => nodeId === last?.nodeId);
}

/** Returns the node whose failover is in progress, or else the last that has ended. */
export function failingNode(view: Pick<Facts, 'nodes' | 'spans'>): SimulatedNode | undefined {
  return view.nodes.find(({ phase }) => phase === 'ending' || phase === 'lost') ?? lastProved(view);
}

/** Describes a node that cannot be evacuated. */
function aboutFull({ name, staying }: SimulatedNode): Story {
  const [first] = staying;
  const others = staying.length - 1;
  const rest = others === 0 ? '' : `, nor can ${counted(others, 'other')}`;
  return plainStory(
    `${name} cannot be evacuated: ${first?.sid} cannot leave, because ${first?.reason}${rest}`,
    others === 0 ? '' : `The page of ${name} has all of them.`,
  );
}

/** A reason that is longer than this does not fit into a headline. */
const longestReason = 80;

function aboutFailed(failed: readonly SimulatedResource[]): Story {
  if (failed.length > 1) return plainStory(`${names(failed)} are in error`, 'The list of resources has the reasons.');
  const reason = failed[0]?.detail ?? 'the reason is unknown';
  const headline = `${names(failed)} is in error`;
  return reason.length > longestReason
    ? plainStory(headline, capitalized(reason))
    : plainStory(`${headline}: ${reason}`);
}

/** Describes what is wrong although nothing is moving, starting or failing at the moment. */
function aboutProblems({ nodes, services, verdict }: Facts): Story | null {
  const missing = services.filter(({ isMissing }) => isMissing);
  const [first] = missing;
  if (first !== undefined) {
    const reason = first.waitsFor ?? first.detail;
    const why = missing.length === 1 && reason !== null ? `: ${reason}` : '';
    return plainStory(`${names(missing)} should be running, but ${plural(missing.length, 'is', 'are')} not${why}`);
  }
  for (const node of nodes.filter(({ maintenance }) => maintenance)) {
    const here = services.filter(({ runsOn, requested }) => runsOn === node.name && requested === 'started');
    if (here.length > 0)
      return plainStory(`${node.name} is in maintenance, but ${names(here)} still ${verb(here, 'run')} there`);
  }
  return verdict.mark === 'OK' ? null : plainStory(capitalized(verdict.text));
}

function plainStory(headline: string, more = ''): Story {
  return { headline, more, offer: null };
}

/** Describes a node that is up and has lost nothing, but is not in the cluster. */
function aboutAbsent(node: SimulatedNode): Story {
  const { name, nodeId, hasLeft, switching } = node;
  const part = brokenPart(node);
  if (switching === 'off' || switching === 'on') {
    return plainStory(`${name} is being powered ${switching} by its fence device`);
  }
  if (hasLeft)
    return plainStory(`${name} has left the cluster, because its links are bad`, 'Repair them under its other faults.');
  return {
    headline: part === null ? `${name} is not in the cluster` : reasons[part](name),
    more: '',
    offer: part && { lead: 'To bring it back,', text: remedies[part](name), part, nodeId },
  };
}

/** Explains a watchdog or disk failure, which would otherwise go unnoticed. */
function aboutDamage(
  { name, nodeId, works, bmc }: SimulatedNode,
  services: readonly SimulatedResource[],
): Story | null {
  const here = services.filter(({ runsOn }) => runsOn === name);
  if (!works.watchdog && here.length > 0) {
    const headline =
      bmc === 'works'
        ? `${name} has no watchdog. If it is lost, only its fence device can prove that it is off`
        : `${name} has no watchdog. If it is lost, nothing can prove that it is off, and ${names(here)} ${verb(here, 'stay')} down`;
    return {
      headline,
      more: '',
      offer: { lead: 'To protect it,', text: 'repair its watchdog', part: 'watchdog', nodeId },
    };
  }
  if (works.disk) return null;
  return {
    headline: `${name} cannot store the cluster's log, because its disk is full`,
    more: 'Its resources keep running. The other nodes commit without it, as long as they have a quorum.',
    offer: { lead: 'To fix it,', text: 'free up space on its disk', part: 'disk', nodeId },
  };
}

function aboutEnding(node: SimulatedNode, view: Facts): Story {
  const { name, nodeId, lease } = node;
  const broken = node.hasLeft ? null : brokenPart(node);
  const why = node.hasLeft
    ? `${name} has left the cluster, because its links are bad`
    : broken === null
      ? `${name} cannot reach enough other nodes`
      : reasons[broken](name);
  const offer = broken && {
    lead: node.cutOff === null ? 'To save it,' : 'To end this,',
    text: remedies[broken](name),
    part: broken,
    nodeId,
  };
  if (node.cutOff !== null) return { ...aboutIsolation(node, node.cutOff), offer };
  if (broken === 'network' && node.pulseDisk === 'works') {
    return {
      headline: why,
      more: 'It learns over the heartbeat disk whether the other nodes continue without it.',
      offer,
    };
  }
  const here = view.services.filter((service) => service.runsOn === name);
  const more = here.length === 0 ? '' : `Only then is it safe to start ${names(here)} elsewhere.`;
  if (node.switching === 'off') {
    return { headline: `${name} is being powered off by its fence device`, more, offer: null };
  }
  if (node.switching === 'soon') {
    const reason = here.length === 0 ? '' : `, because only then is it safe to start ${names(here)} elsewhere`;
    return { headline: `${why}, so it will be powered off soon`, more: `Its fence device does that${reason}.`, offer };
  }
  return {
    headline: `${why}. It self-fences ${lease === null ? 'soon' : `in ${seconds(lease.leftMs)}`}`,
    more: `${silentDevice(node)}${more}`,
    offer,
  };
}

/** Explains why the others have to wait for a node that has a fence device; empty if it has none. */
function silentDevice({ switching }: SimulatedNode): string {
  return switching === 'fails' ? 'Its fence device does not answer. ' : '';
}

type Reach = 'power' | 'network' | 'corosync' | 'agent';

const reasons: Readonly<Record<Reach, (name: string) => string>> = {
  power: (name) => `${name} is off`,
  network: (name) => `${name} is isolated`,
  corosync: (name) => `corosync is not running on ${name}`,
  agent: (name) => `the agent of ${name} is not running`,
};

const remedies: Readonly<Record<Reach, (name: string) => string>> = {
  power: (name) => `power on ${name}`,
  network: (name) => `reconnect ${name}`,
  corosync: () => 'start its corosync',
  agent: () => 'start its agent',
};

/** Returns the first broken part without which a node cannot be in the cluster. */
function brokenPart({ works }: SimulatedNode): Reach | null {
  return (['power', 'network', 'corosync', 'agent'] as const).find((part) => !works[part]) ?? null;
}

function bringBack(node: SimulatedNode): Offer | null {
  const { name, nodeId } = node;
  const part = brokenPart(node);
  return part && { lead: 'Bring it back:', text: remedies[part](name), part, nodeId };
}

function aboutLost(node: SimulatedNode, view: Facts): Story {
  const { name, takeoverInMs, isUnprotected } = node;
  const state = `${name} is off`;
  const offer = bringBack(node);
  const had = view.services.filter((service) => service.node === name && service.runsOn === null);
  const what = had.length === 0 ? 'its resources' : names(had);
  const loss = view.losses.find((each) => each.node === name);
  if (isBeingPowerFenced(node))
    return failover(state, loss, 'soon', 'Its fence device has to confirm first that it is off.');
  if (isUnprotected) {
    const more = 'It had no working watchdog, so nothing can prove that it is off.';
    return { headline: `${state}, and ${what} ${verb(had, 'wait')} until it is back`, more, offer };
  }
  if (takeoverInMs === null && !view.hasLeader) {
    const story = aboutNoLeader(view);
    return { ...story, headline: `${state}. ${story.headline}` };
  }
  if (takeoverInMs === null) {
    return { headline: `${state}, and too few other nodes are left for a failover`, more: '', offer };
  }
  const more = `${silentDevice(node)}The other nodes cannot see that it is off. They wait until its watchdog must have reset it.`;
  return { ...failover(state, loss, `in ${seconds(takeoverInMs)}`, more), offer };
}

/** Promises a start only to the resources for which the forecast has found a node. */
function failover(state: string, loss: LossReport | undefined, when: string, more: string): Story {
  if (loss === undefined || loss.resources.length === 0) return plainStory(`${state}. It is fenced ${when}`, more);
  const placed = loss.resources.filter(({ node }) => node !== null);
  const stranded = loss.resources.filter(({ node }) => node === null);
  const start = `${state}. ${names(placed)} ${verb(placed, 'start')} elsewhere ${when}`;
  if (stranded.length === 0) return plainStory(start, more);
  if (placed.length > 0) return plainStory(`${start}, but ${names(stranded)} cannot`, `${reasonsOf(stranded)} ${more}`);
  return plainStory(`${state}, and ${names(stranded)} cannot start elsewhere`, reasonsOf(stranded));
}

/** More reasons than this would push the nodes off the screen. The list of resources has them all. */
const mostReasons = 2;

function reasonsOf(held: readonly { readonly sid: string; readonly reason: string }[]): string {
  const reasons = [...new Set(held.map(({ reason }) => reason))].slice(0, mostReasons);
  return reasons.map((reason) => `${names(held.filter((each) => each.reason === reason))}: ${reason}.`).join(' ');
}

/** The proof that a lost node runs nothing, by the cause on its timeline. */
const proofs: Readonly<Record<string, string>> = {
  [fenced]: 'Its watchdog must have reset it by now.',
  [shot]: 'Its fence device has powered it off.',
  [withdrawn]: 'It is isolated, and has reported that over the heartbeat disk.',
};

function aboutWaiting(waiting: readonly SimulatedResource[], gone: SimulatedNode | undefined, { spans }: Facts): Story {
  const start = `${names(waiting)} ${verb(waiting, 'start')}`;
  const proof = proofs[spans.findLast(({ nodeId }) => nodeId === gone?.nodeId)?.cause ?? ''];
  // Without such a reason, it is about to start.
  const held = waiting.flatMap(({ sid, waitsFor: reason }) => (reason === undefined ? [] : { sid, reason }));
  if (held.length === 1) return plainStory(`${held[0]?.sid} is not running: ${held[0]?.reason}`);
  if (held.length > 1) return plainStory(`${names(held)} are not running`, reasonsOf(held));
  if (gone === undefined || proof === undefined) return plainStory(start);
  return plainStory(`${gone.name} no longer runs anything, so ${start} on other nodes`, proof);
}

function aboutGone(gone: SimulatedNode, { spans, starts }: Facts): Story {
  const { name, nodeId } = gone;
  const offer = bringBack(gone);
  const proved = spans.findLast((span) => span.nodeId === nodeId && span.phase === 'proved');
  const headline = proved === undefined ? null : takeover(proved, name, spans, starts);
  if (headline === null) {
    if (proved?.cause === withdrawn) return { headline: `${name} is isolated, and runs nothing`, more: '', offer };
    const part = brokenPart(gone);
    return { headline: part === null ? `${name} is not in the cluster` : reasons[part](name), more: '', offer };
  }
  const more = proved?.cause === shot ? 'Its fence device had powered it off.' : '';
  return { headline, more, offer };
}

/** Reports that a node's resources are running again after it was proved to run nothing; null if none failed over. */
function takeover(proved: Span, name: string, spans: readonly Span[], starts: readonly Start[]): string | null {
  const { nodeId, fromMs, cause } = proved;
  const taken = starts.filter(({ fromId, provedMs }) => fromId === nodeId && provedMs === fromMs);
  if (taken.length === 0 || proofs[cause] === undefined) return null;
  // After a later outage, the time would be taken for that one's.
  if (spans.some((span) => span.phase === 'lost' && span.fromMs > fromMs)) return null;
  const sids = [...new Set(taken.map(({ sid }) => sid))];
  const before = spans.filter((span) => span.fromMs <= fromMs);
  const tookMs = Math.max(...taken.map(({ atMs }) => atMs)) - (spansOfLoss(nodeId, before)[0]?.fromMs ?? 0);
  const state = cause === withdrawn ? 'was isolated' : 'failed';
  return `${few(sids, 'resources')} ${plural(sids.length, 'is', 'are')} running again, ${seconds(tookMs)} after ${name} ${state}`;
}

/** Power fencing is still reported for this long, because the node may be back immediately. */
const powerFencingShownMs = 60_000;

/** Describes a node that was powered off and is back; empty if there is none. */
function aboutPowerFencing({ nodes, spans, starts, nowMs }: Facts): string {
  const last = spans.findLast(({ cause, fromMs }) => cause === shot && nowMs - fromMs < powerFencingShownMs);
  const name = nodes.find(({ nodeId }) => nodeId === last?.nodeId)?.name;
  if (last === undefined || name === undefined) return '';
  const text = takeover(last, name, spans, starts);
  return text === null ? '' : `${text}. Its fence device had power-cycled it.`;
}

function aboutNoLeader({ nodes, services }: Facts): Story {
  const broken = nodes.flatMap((node) => {
    const part = brokenPart(node);
    return part === null ? [] : [{ node, part }];
  });
  const [first] = broken;
  if (first === undefined || 2 * broken.length < nodes.length) {
    const able = nodes.filter((node) => brokenPart(node) === null).map(({ name }) => name);
    return plainStory(`${few(able, 'nodes')} ${plural(able.length, 'is', 'are')} electing a new leader`);
  }
  // A node that is booting needs no help.
  const { node, part } = broken.find((each) => each.node.bootsInMs === null) ?? first;
  const waiting = services.filter(isWaiting);
  const wait = waiting.length === 0 ? '' : `${names(waiting)} ${verb(waiting, 'wait')} until more nodes are back. `;
  return {
    headline: 'No partition has more than half of the votes, so there is no quorum',
    more: `${wait}Nothing can be started twice now, but nothing can be recovered either.`,
    offer: { lead: 'To continue,', text: remedies[part](node.name), part, nodeId: node.nodeId },
  };
}

function isWaiting({ state, requested, runsOn }: SimulatedResource): boolean {
  if (requested !== 'started' || runsOn !== null) return false;
  return ['request_start', 'request_start_balance', 'started', 'recovery', 'fence'].includes(state);
}

function verb(subjects: readonly unknown[], infinitive: string): string {
  return plural(subjects.length, `${infinitive}s`, infinitive);
}

/** Returns a node's spans since it stopped renewing its lease, or was powered off. */
export function spansOfLoss(nodeId: number, spans: readonly Span[]): readonly Span[] {
  const own = spans.filter((span) => span.nodeId === nodeId);
  // An idle node has no span, so a gap also separates two outages.
  const isBefore = ({ phase, toMs }: Span, at: number): boolean => {
    const next = own[at + 1];
    return (
      phase === 'held' || phase === 'apart' || (next !== undefined && (phase === 'proved' || toMs !== next.fromMs))
    );
  };
  return own.slice(own.findLastIndex(isBefore) + 1);
}

function names(services: readonly { readonly sid: string }[]): string {
  return few(
    services.map(({ sid }) => sid),
    'resources',
  );
}

/** Returns the names, or only their number if a sentence with all of them would be too long. */
function few(names: readonly string[], plural: string): string {
  return names.length > 4 ? `${names.length} ${plural}` : list(names);
}
