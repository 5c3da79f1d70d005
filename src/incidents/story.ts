/** Describes incidents in sentences: what happened, why, and with what consequences. */

import { isProof, proofWords } from '../core/fencing/proofs.js';
import { sortedUnique } from '../core/names.js';
import { counted, durationText, list, plural } from '../core/text.js';
import { doubleRunText, likelyCause } from './double-runs.js';
import { endOf, type Folded, type FoldedOutage, idOf, isFailed, stoppedMs, timesOf } from './fold.js';
import { aftermathOf } from './interruptions.js';
import { lossText } from './lost-changes.js';
import { type Fate, type IncidentRecord, type Observation, recordLimits } from './record.js';

/** An incident as users and their scripts get it. */
export interface Incident {
  readonly id: string;
  /** `failure`: it needs attention. `change`: a user made it. `note`: nothing was wrong. */
  readonly kind: 'failure' | 'change' | 'note';
  /** For a lost node, its last sign of life. */
  readonly beganMs: number;
  /** Null while it lasts. */
  readonly endedMs: number | null;
  /** One clause with the cause, such as `node2 was reset: it reached no other node`. */
  readonly title: string;
  /** One sentence about its consequences; null if there were none. */
  readonly outcome: string | null;
  /** How often it has happened. The title and the outcome are those of the last time. */
  readonly count?: number;
  /** Its timeline. */
  readonly steps: readonly { readonly atMs: number; readonly text: string }[];
  readonly node: string | null;
  readonly resources: readonly string[];
  /** The kind of a change, such as `rule-remove`; null for anything else. */
  readonly change: string | null;
  /** Who made the change, and on which node. */
  readonly by: { readonly user: string; readonly node: string } | null;
  readonly acknowledged: { readonly user: string; readonly node: string; readonly atMs: number } | null;
}

export function incidentFrom(folded: Folded): Incident {
  const { lead, records } = folded;
  const { kind, node, sid, by, acknowledged } = lead;
  const sids = sid === undefined ? records.flatMap(resourcesOf) : [sid];
  const story =
    folded.form === 'outage' ? outageStory(folded) : lead.series ? seriesStory(folded, lead.series) : storyOf(lead);
  const crashes = records.filter((each) => each.restart !== undefined && kind !== each.kind);
  return {
    id: idOf(folded),
    kind: kind === 'change' ? 'change' : isFailed(folded) ? 'failure' : 'note',
    endedMs: endOf(folded),
    ...story,
    steps: [...crashes.map(({ atMs, text = '' }) => ({ atMs, text })), ...story.steps],
    count: lead.series?.count ?? timesOf(lead),
    node,
    resources: sortedUnique(sids),
    change: lead.command ?? null,
    by: by ?? null,
    acknowledged: acknowledged ?? null,
  };
}

function resourcesOf({ services = {}, doubleRun }: IncidentRecord): readonly string[] {
  return doubleRun?.sids ?? Object.keys(services);
}

type Story = Pick<Incident, 'beganMs' | 'title' | 'outcome' | 'steps'>;

/** The loss of a node begins with its last sign of life. */
export function beginOf({ atMs, heardMs, aliveMs }: IncidentRecord): number {
  return Math.min(atMs, heardMs ?? aliveMs ?? atMs);
}

function storyOf(record: IncidentRecord): Story {
  const beganMs = beginOf(record);
  const outcome = joined([unconfirmedPowerOff(record), ...consequences(record, beganMs)]);
  return { beganMs, title: titleOf(record), outcome, steps: inOrder(stepsOf(record)) };
}

/** The timeline shows this many of the latest repeats. */
const repeatsShown = 10;

function seriesStory({ lead, records }: Folded, { atMs, count }: NonNullable<IncidentRecord['series']>): Story {
  const { title, outcome } = storyOf(lead);
  const times = `${count} times in ${durationText(lead.atMs - atMs)}`;
  return {
    beganMs: atMs,
    title,
    outcome: joined([times, outcome === null ? null : `${lead.endedMs === null ? '' : 'the last time, '}${outcome}`]),
    steps: inOrder(records.slice(-repeatsShown).flatMap(stepsOf)),
  };
}

function outageStory(outage: FoldedOutage): Story {
  const { lead, records, downMs, isPlanned } = outage;
  const parts = records.filter((record) => record !== lead);
  const beganMs = Math.min(downMs ?? lead.atMs, lead.atMs);
  const absent = parts.flatMap(({ node, back, endedMs }) =>
    back === undefined && endedMs === null ? (node ?? []) : [],
  );
  const stops = lead.stoppedMs === undefined ? [] : [{ atMs: lead.stoppedMs, text: 'all resources have stopped' }];
  const steps = parts.flatMap((part) => {
    const atMs = stoppedMs(part, lead);
    const cause = part.outlivedMs === undefined ? part.cause : `it ${whatHappened(part)}`;
    const how = part.isPlanned ? 'shut down cleanly' : `went down${cause === undefined ? '' : `: ${cause}`}`;
    return [
      ...(atMs === null ? [] : [{ atMs, text: `${part.node} ${how}` }]),
      ...(part.back === undefined ? [] : [{ atMs: part.back.atMs, text: `${part.node} is back` }]),
    ];
  });
  const fates = parts.flatMap(({ services = {} }) => Object.entries(services));
  const failures = fates.flatMap(([sid, fate]) => failureOf(sid, fate)).slice(0, recordLimits.starts);
  return {
    beganMs,
    title: isPlanned ? 'the whole cluster was shut down' : 'the whole cluster was down',
    outcome: joined([
      downtimeOf(outage),
      ...recoveryOf(lead, downMs === null ? null : beganMs),
      absent.length === 0 ? null : `${list(absent)} ${plural(absent.length, 'is', 'are')} not back yet`,
    ]),
    steps: inOrder([...stops, ...steps, ...startsOf(lead), ...failures]),
  };
}

/** Describes the time in which no resource ran at all. Most were down for longer. */
function downtimeOf({ lead, downMs }: FoldedOutage): string {
  const { atMs, endedMs, starts, isPlanned: wasAnnounced } = lead;
  const firstMs = starts?.[0]?.atMs;
  const untilMs = firstMs ?? endedMs;
  if (wasAnnounced && untilMs === null)
    return downMs === null ? 'its resources are stopping' : 'no resource is running';
  if (wasAnnounced && downMs === null) return 'it was started again before all resources were known to have stopped';
  const duration = downMs === null ? 'an unknown time' : durationText((untilMs ?? atMs) - downMs);
  if (untilMs === null) return `it was back after ${duration}, but no resource is running yet`;
  return `${firstMs === undefined ? 'it was down' : 'it ran no resources'} for ${duration}`;
}

/** @param beganMs null if it is not known when the outage began */
function recoveryOf({ endedMs, lastStartMs, notRunning = 0 }: IncidentRecord, beganMs: number | null): string[] {
  const some = counted(notRunning, 'resource');
  if (lastStartMs === undefined) return endedMs === null || notRunning === 0 ? [] : [`${some} did not start`];
  if (endedMs === null) return [`${some} ${plural(notRunning, 'is', 'are')} not running yet`];
  const after = beganMs === null ? null : `were running again after ${durationText(lastStartMs - beganMs)}`;
  if (notRunning === 0) return after === null ? [] : [`all ${after}`];
  return [`${some} did not start${after === null ? '' : `, and the others ${after}`}`];
}

function startsOf({ endedMs, starts = [], lastStartMs, notRunning = 0 }: IncidentRecord): Incident['steps'] {
  const first = starts.map(({ sid, node, atMs }) => ({ atMs, text: `${sid} is running again on ${node}` }));
  if (endedMs === null || lastStartMs === undefined) return first;
  const text = `all resources${notRunning === 0 ? '' : ` but ${notRunning}`} are running again`;
  return [...first, { atMs: lastStartMs, text }];
}

function failureOf(sid: string, { failure }: Fate): Incident['steps'] {
  return failure === undefined
    ? []
    : [{ atMs: failure.atMs, text: `${sid} failed on ${failure.node}: ${failure.reason}` }];
}

function joined(parts: readonly (string | null)[]): string | null {
  return parts.filter((part) => part !== null).join('; ') || null;
}

function inOrder(steps: Incident['steps']): Incident['steps'] {
  return [...steps].sort((a, b) => a.atMs - b.atMs);
}

function unconfirmedPowerOff({ powerOffAskedMs, proved }: IncidentRecord): string | null {
  if (powerOffAskedMs === undefined || proved === undefined) return null;
  const waits: Readonly<Record<string, string>> = {
    takeover: 'its watchdog',
    reboot: 'its reboot',
    operator: 'an operator',
  };
  const awaited = waits[proved.proof];
  return awaited === undefined
    ? null
    : `its fence devices did not confirm a power-off, so the failover waited for ${awaited}`;
}

function titleOf(record: IncidentRecord): string {
  const { kind, node, text } = record;
  if (kind === 'node') return `${node} ${whatHappened(record)}`;
  if (record.doubleRun !== undefined) return doubleRunText(node, record.doubleRun);
  if (kind !== 'services') return text ?? 'an incident of a kind that this version does not know';
  const failed = Object.entries(record.services ?? {});
  const [first] = failed;
  if (first === undefined) return 'resources have failed';
  const [sid, { failure }] = first;
  const names = failed.length === 1 ? sid : list(failed.map(([each]) => each));
  return `${names} failed${failure === undefined ? '' : `: ${failure.reason}`}`;
}

function whatHappened({ isPlanned, proved, back, cause, outlivedMs, isReplaced }: IncidentRecord): string {
  if (outlivedMs !== undefined) return 'was declared fenced, but was still running';
  if (isReplaced) return `was ${isPlanned ? 'shut down' : 'lost'}, and was replaced by another host`;
  if (isPlanned && back === undefined) return 'was shut down, or its agent was stopped';
  if (isPlanned) return back?.hasBooted === true ? 'was rebooted' : 'ran without its agent for a while';
  if (cause !== undefined) return `was reset: ${cause}`;
  if (proved?.proof === 'withdrawal') return 'was isolated, and released its resources';
  if (proved?.proof === 'found-off') return 'was lost, and was found powered off';
  if (back?.hasBooted === true) return proved?.proof === 'device' ? 'was lost, and was power-cycled' : 'was reset';
  if (proved?.proof === 'operator') return 'was lost, and is confirmed to be off';
  if (proved?.proof === 'device') return 'was lost, and was powered off by its fence devices';
  if (proved !== undefined) return 'was lost, and must have been reset';
  return back === undefined ? 'is unreachable' : 'was unreachable, but kept running';
}

/** Returns the resources in one state, by name. */
function inState({ services = {} }: IncidentRecord, ...states: readonly Fate['state'][]): [string, Fate][] {
  return Object.entries(services).filter(([, { state }]) => states.includes(state));
}

function consequences(record: IncidentRecord, beganMs: number): (string | null)[] {
  const runs = inState(record, 'runs');
  const down = inState(record, 'away', 'failed');
  return [
    runs.length === 0 ? null : `${whoRuns(runs)} again${placesOf(runs)} after ${durationText(lastOf(runs) - beganMs)}`,
    down.length === 0 ? null : `${whoRuns(down, 'not')} yet`,
    aftermathOf(record),
    dependantsOf(record),
    wrongProofOf(record),
    record.archive === undefined ? null : lossText(record.node, record.archive.name, record.archive),
    record.kind === 'trouble' && record.endedMs !== null
      ? `resolved after ${durationText(record.endedMs - record.atMs)}`
      : null,
    record.observed === undefined ? null : comparison(record.observed),
    record.uncounted === undefined ? null : 'further resources were affected, but not tracked individually',
  ];
}

function wrongProofOf({ doubleRun, outlivedMs, proved }: IncidentRecord): string | null {
  const proof = outlivedMs === undefined ? doubleRun?.proof : proved?.proof;
  return proof === undefined ? null : likelyCause(proof);
}

function dependantsOf({ node, dependants = {} }: IncidentRecord): string | null {
  const sids = Object.keys(dependants);
  if (sids.length === 0) return null;
  return sids.length === 1
    ? `that includes ${sids[0]}, which requires a resource of ${node}`
    : `that includes ${sids.length} that require resources of ${node}`;
}

function comparison({ guests, provedAfterMs, recoveredAfterMs }: Observation): string {
  const inSeconds = (ms: number): string => `${Math.round(ms / 1_000)} s`;
  const own = `Holdfast would have recovered ${counted(guests, 'guest')} after ${inSeconds(provedAfterMs)}`;
  if (recoveredAfterMs === undefined) return own;
  return `${own}, and Proxmox VE's HA manager recovered ${plural(guests, 'it', 'them')} after ${inSeconds(recoveredAfterMs)}`;
}

function whoRuns(services: readonly [string, Fate][], not?: 'not'): string {
  const [first] = services;
  const isOne = services.length === 1;
  const who = isOne ? String(first?.[0]) : `${services.length} resources`;
  return not === undefined ? `${who} ${isOne ? 'was' : 'were'} running` : `${who} ${isOne ? 'is' : 'are'} not running`;
}

function placesOf(services: readonly [string, Fate][]): string {
  const nodes = sortedUnique(services.flatMap(([, { node }]) => node ?? []));
  return nodes.length === 0
    ? ''
    : ` on ${nodes.length === 1 ? nodes[0] : `${nodes.slice(0, -1).join(', ')} and ${nodes.at(-1)}`}`;
}

function lastOf(services: readonly [string, Fate][]): number {
  return Math.max(...services.map(([, { atMs }]) => atMs));
}

function stepsOf(record: IncidentRecord): Incident['steps'] {
  const { kind, node, atMs, endedMs, heardMs, powerOffAskedMs, proved, back, isPlanned, series, text } = record;
  if (kind === 'change') return [];
  if (record.archive !== undefined) return record.archive.changes.map((change) => ({ atMs, text: change }));
  if (record.doubleRun !== undefined)
    return record.doubleRun.sids.map((sid) => ({ atMs, text: `${sid} may have run on both ${node} and another node` }));
  if (kind === 'trouble' && series !== undefined)
    return [{ atMs, text: text ?? '' }, ...(endedMs === null ? [] : [{ atMs: endedMs, text: 'resolved' }])];
  if (record.miss !== undefined) return series === undefined ? [] : [{ atMs, text: text ?? '' }];
  const aftermath = aftermathOf(record);
  if (aftermath !== null) return series === undefined ? [] : [{ atMs, text: `${text}; ${aftermath}` }];
  const steps = Object.entries(record.services ?? {}).flatMap(([sid, fate]) => [
    ...failureOf(sid, fate),
    ...(fate.state === 'runs' ? [{ atMs: fate.atMs, text: `${sid} is running again on ${fate.node}` }] : []),
    ...(fate.state === 'left' ? [{ atMs: fate.atMs, text: `${sid} is no longer supposed to run` }] : []),
  ]);
  for (const [sid, stopMs] of Object.entries(record.dependants ?? {}))
    steps.push({ atMs: stopMs, text: `${sid} is being stopped, because it requires a resource of ${node}` });
  if (kind === 'node') {
    if (heardMs !== undefined) steps.push({ atMs: Math.min(heardMs, atMs), text: `${node} was last heard` });
    steps.push({ atMs, text: `${node} ${isPlanned ? 'shut down cleanly' : 'was lost'}` });
    if (powerOffAskedMs !== undefined)
      steps.push({ atMs: powerOffAskedMs, text: `the fence devices of ${node} were asked to power it off` });
    if (proved !== undefined)
      steps.push({
        atMs: proved.atMs,
        text: `${node} ${isProof(proved.proof) ? proofWords[proved.proof].event : 'runs nothing'}`,
      });
    if (proved !== undefined && record.outlivedMs !== undefined)
      steps.push({ atMs: proved.atMs + record.outlivedMs, text: `${node} was still running resources` });
    if (back !== undefined) steps.push({ atMs: back.atMs, text: `${node} is back` });
  }
  return steps;
}
