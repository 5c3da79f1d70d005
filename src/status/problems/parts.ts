/** Collects all that is wrong according to a status: its warnings, the absent nodes, and the resources that are down. */

import type { BlockedResource } from '../../core/explain/blocked.js';
import { causeOf } from '../../core/problem.js';
import { durationText, list, plural } from '../../core/text.js';
import { errorInReason, remedyForUnfenceable } from '../remedies.js';
import type { NodeStatus, ServiceStatus, StatusReport, Warning } from '../report.js';
import { isUnderWay, runningOf } from '../running.js';
import { conditions } from '../states.js';
import type { ProblemPart } from './cluster-problem.js';
import { shownIncidents } from './incidents.js';
import { resourcesAmong } from './title.js';

export function partsOf(status: StatusReport): ProblemPart[] {
  const incidentIds = status.incidents.slice(-shownIncidents).map(({ id }): unknown => id);
  const warnings = status.warnings.filter(({ incidentId }) => !incidentIds.includes(incidentId));
  const isBlocked = ({ code }: Warning): boolean => code === 'resource-blocked';
  const unmuted = new Set(warnings.filter(isBlocked).flatMap(({ subjects }) => subjects));
  // Without quorum, this node knows nothing about the others.
  const absent = status.cluster.quorate ? status.nodes.flatMap((node) => absenceOf(node, status)) : [];
  const awaited = new Set(absent.flatMap(({ resources }) => resources));
  return [
    ...absent,
    ...warnings.flatMap((warning) => (isBlocked(warning) ? [] : partOf(warning, status, absent.length > 0))),
    ...(status.cluster.quorate ? outagesOf(status, awaited) : []),
    ...status.nodes.flatMap(({ name, staying }) =>
      blockadeOf(
        name,
        staying.filter(({ sid }) => unmuted.has(sid)),
      ),
    ),
    ...status.rulesDropped.map(({ ruleId, reason }): ProblemPart => {
      const words = {
        title: 'Rules are not in force',
        detail: `${ruleId}: ${reason}`,
        remedy: "see 'holdfast rules list'",
      };
      return { code: '', level: 'warning', node: null, resources: [], ...words };
    }),
  ];
}

function partOf(warning: Warning, { local }: StatusReport, isNodeAbsent: boolean): ProblemPart {
  const { code, level, title, subjects, next, error } = warning;
  // The absent node has that remedy already.
  const remedy = code === 'quorum-at-risk' && isNodeAbsent ? undefined : warning.remedy;
  const detail = causeOf(warning) === next ? undefined : causeOf(warning);
  const isOwn = subjects.length === 1 && subjects[0] === local.name;
  const node = warning.node ?? (isOwn ? local.name : null);
  return {
    code,
    level,
    title,
    node,
    resources: resourcesAmong(subjects),
    detail,
    next,
    remedy,
    error,
  };
}

// ---- nodes ----

function absenceOf(node: NodeStatus, status: StatusReport): ProblemPart[] {
  const { name, condition, lastHeardAgoMs } = node;
  const isAbsent = conditions[condition].bearing === 'bad' || condition === 'offline';
  const isOnPurpose = status.shutdown !== undefined || node.maintenance;
  if (!isAbsent || (isOnPurpose && node.services === 0)) return [];
  const held = status.services.filter((each) => each.node === name && ['unknown', 'frozen'].includes(each.activity));
  const heard = lastHeardAgoMs === null ? undefined : `it was last heard ${durationText(lastHeardAgoMs)} ago`;
  const incident = status.incidents.findLast((each) => each.node === name && each.endedMs === null);
  const isSilent = node.lrm === 'unknown' && condition !== 'isolated';
  const part: ProblemPart = {
    code: 'node-offline',
    level: held.length > 0 ? 'problem' : 'warning',
    title: `{node} is ${conditions[condition].words}`,
    hasOwnTitle: true,
    node: name,
    resources: held.map(({ sid }) => sid),
    detail: [
      condition === 'fenced' && 'it is known to run nothing',
      (held.length === 0 && incident?.outcome) || (isSilent && heard),
    ]
      .filter(Boolean)
      .join('; '),
    next: condition === 'isolated' ? undefined : failoverOf(node, held, status),
    remedy: isSilent ? remedyFor(node, held) : undefined,
  };
  return [part];
}

function remedyFor({ name, unprotected }: NodeStatus, held: readonly ServiceStatus[]): string {
  if (!unprotected || held.length === 0) return 'power it on, or check its network, corosync and agent';
  return remedyForUnfenceable(name);
}

/** It promises no start, because there may be no node for that. */
function failoverOf(node: NodeStatus, held: readonly ServiceStatus[], status: StatusReport): string | undefined {
  if (held.length === 0) return undefined;
  const who = list(held.map(({ sid }) => sid));
  const then = `Only then can ${who} start on another node`;
  if (node.power === 'off') return `its fence devices are powering it off. ${then}`;
  if (node.takeoverInMs === null || status.disarm !== null || node.isSuspended) {
    const why = held.find(({ waitsFor }) => waitsFor !== undefined)?.waitsFor;
    return `${who} cannot start on another node${why === undefined ? ' yet' : `, because ${why}`}`;
  }
  const hasDevice = node.failover?.fenceDeviceMs != null;
  return `it will be fenced in ${durationText(node.takeoverInMs)}${hasDevice ? ' at the latest' : ''}. ${then}`;
}

// ---- resources ----

/** @param awaited those that the problem of their node has already */
function outagesOf(status: StatusReport, awaited: ReadonlySet<string>): ProblemPart[] {
  const missing = runningOf(status).missing.filter((each) => !isUnderWay(each, status) && !awaited.has(each.sid));
  // One that should not run is in error if it cannot be stopped.
  const down = new Set([...missing, ...status.services.filter(({ activity }) => activity === 'failed')]);
  // A warning may explain the outage of only some of those that have the same symptom.
  const warningOf = new Map(status.warnings.flatMap(({ subjects }, at) => subjects.map((sid) => [sid, at] as const)));
  const isFailed = ({ activity }: ServiceStatus): boolean => activity === 'failed';
  const groups = groupedBy([...down], (each) => `${isFailed(each) || warningOf.get(each.sid)} ${each.detail}`);
  const failures = groups.filter(([first]) => isFailed(first));
  const isRetried = status.options.retryErrors && status.disarm === null;
  return groups.map(([first, all]): ProblemPart => {
    const resources = all.map(({ sid }) => sid);
    const why = first.waitsFor ?? first.detail ?? '';
    const part = { code: 'resource-down', level: 'problem', hasOwnTitle: true, node: null, resources } as const;
    if (!isFailed(first)) {
      const remedy = `run 'holdfast explain ${groups.length - failures.length > 1 ? 'RESOURCE' : first.sid}'`;
      return { ...part, title: '{resources} cannot run now', detail: why && `${list(resources)}: ${why}`, remedy };
    }
    const name = failures.length + all.length > 2 ? 'RESOURCE' : first.sid;
    return {
      ...part,
      title: '{resources} failed',
      isCause: true,
      next: isRetried
        ? 'Holdfast tries again by itself, at growing intervals'
        : 'Holdfast does not try again by itself',
      remedy: `fix the cause, then run 'holdfast retry ${name}'`,
      error: failures.length === 1 ? why : `${list(resources)}: ${why}`,
    };
  });
}

function blockadeOf(node: string, staying: readonly BlockedResource[]): ProblemPart[] {
  const part = { code: 'resource-blocked', level: 'warning', title: '{resources} cannot leave {node}', node } as const;
  const failed = staying.filter(({ error }) => error !== undefined);
  const groups = groupedBy(staying, ({ reason, error }) => (error === undefined ? reason : errorInReason(error)));
  return groups.map(([{ reason, error, remedy, shortcut }, all]) => {
    const resources = all.map(({ sid }) => sid);
    const named = (text: string): string => (groups.length === 1 ? text : `${list(resources)}: ${text}`);
    const advice = { ...part, resources, remedy: remedy ?? (shortcut && `wait, or ${shortcut}`) };
    // A broken link is no reason why a rule keeps a resource.
    if (error === undefined) return { ...advice, detail: named(reason), explainsNothing: true };
    const detail = `the last ${plural(failed.length, 'move has', 'moves have')} failed`;
    return { ...advice, detail, next: retryOf(failed), error: named(errorInReason(error)) };
  });
}

function retryOf(staying: readonly BlockedResource[]): string | undefined {
  const delays = staying.flatMap(({ retryInS }) => retryInS ?? []);
  if (delays.length === 0) return undefined;
  const retry = `Holdfast tries again within ${delays.reduce((a, b) => Math.min(a, b))} s`;
  const restarted = staying.filter(({ restart }) => restart !== undefined);
  if (restarted.length === 0) return retry;
  return `${retry}. It restarts ${list(restarted.map(({ sid }) => sid))} on another node ${restarted[0]?.restart}`;
}

/** Returns each group with its first member. */
function groupedBy<Each>(all: readonly Each[], keyOf: (each: Each) => string): [first: Each, all: Each[]][] {
  const groups = new Map<string, [Each, Each[]]>();
  for (const each of all) {
    const group = groups.get(keyOf(each)) ?? [each, []];
    groups.set(keyOf(each), group);
    group[1].push(each);
  }
  return [...groups.values()];
}
