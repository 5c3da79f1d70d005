/** Says which HA manager is in charge, what a switchover waits for, and what stands in the way of a take-over. */

import { type Problem, prefixed, problem, withoutRemedy } from '../core/problem.js';
import type { ProxmoxStage } from '../core/protocol/messages.js';
import { list } from '../core/text.js';
import type { ProxmoxFinding, ProxmoxStatus } from '../status/proxmox.js';
import { fileErrors, fileWarnings, planConfiguration } from './bridge/configuration.js';
import { type ClusterView, guestsIn, type Host, isManaging } from './cluster-view.js';
import { differences } from './differences.js';
import type { Snapshot } from './files/snapshot.js';
import { isGuest } from './formats/guests.js';
import { policiesInForce } from './policies.js';
import { missingData } from './preconditions/guest-data.js';

/** The major versions of pve-ha-manager in Proxmox VE 8 and 9. Only the latter has been tried. */
const versions = { oldest: 4, withRules: 5, tested: 5 } as const;

type Progress = Pick<ProxmoxStatus, 'manager' | 'waitsFor'>;

/** @param files null if /etc/pve has never been read */
export function proxmoxStatus(view: ClusterView | null, files: Snapshot | null): ProxmoxStatus {
  const nodes = (view?.hosts ?? []).map(({ name, report }) => ({
    name,
    stage: report?.stage ?? null,
    version: report?.version ?? null,
  }));
  const faults = (view?.hosts ?? []).flatMap((host) => onHost(host, host.report?.faults ?? []));
  if (view === null || files === null) {
    const waitsFor = view === null ? 'corosync does not answer' : '/etc/pve cannot be read';
    return { manager: 'unknown', waitsFor, nodes, unadopted: [], differences: [], findings: graded('problem', faults) };
  }
  const progress = files.isTakenOver ? takeOverProgress(view, files) : giveBackProgress(view, files);
  const findings = [
    ...graded('problem', [...(files.isTakenOver ? quorumProblems(view) : []), ...faults, ...fileErrors(files)]),
    ...graded('problem', progress.manager === 'holdfast' ? planConfiguration(view, files).problems : []),
    ...graded(
      'warning',
      view.hosts.flatMap(({ report }) => report?.refusals ?? []),
    ),
    ...graded('warning', [
      ...fileWarnings(files),
      ...(progress.manager === 'holdfast' ? unfinishedWork(view, files) : []),
    ]),
    ...(progress.manager === 'proxmox' ? readiness(view, files) : []),
  ];
  return {
    ...progress,
    nodes,
    unadopted: unadoptedGuests(view, files),
    findings,
    differences: differences(view, files),
  };
}

/** Corosync's quorum makes /etc/pve writable, and Holdfast's lets guests run. Each has a command of its own. */
function quorumProblems({ state, hosts, isCurrent, hasCorosyncQuorum, hasVotes }: ClusterView): Problem[] {
  if (hasCorosyncQuorum && !hasVotes && !state.electorate?.isForced) {
    const cause =
      "'pvecm expected' does not prove that the other nodes are off, so this node self-fences if it runs guests";
    return [problem(cause, "check that they are off, and run 'holdfast force-quorum' at once")];
  }
  if (hasCorosyncQuorum || !isCurrent || !state.electorate?.isForced) return [];
  const present = hosts.filter(({ isReachable }) => isReachable).length;
  return [
    problem('quorum is forced, but /etc/pve is read-only, so no guest can start', `run 'pvecm expected ${present}'`),
  ];
}

/** Returns what an upgrade or a new node still needs while Holdfast manages the guests. */
function unfinishedWork({ state, hosts, isCurrent }: ClusterView, files: Snapshot): Problem[] {
  const inherited = files.hasKeptPolicies ? [] : policiesInForce(state).map(withoutRemedy);
  const again = "run 'holdfast proxmox take-over' again, which turns that off";
  const hasRules = hosts.every(
    ({ report }) => report === null || Number.parseInt(report.version ?? '', 10) >= versions.withRules,
  );
  const agentless = hosts.filter(({ name, isReachable }) => isCurrent && !isReachable && files.onlineNodes.has(name));
  const found = [
    inherited.length > 0 &&
      problem(`the take-over has applied policies that Proxmox VE does not have (${inherited.join('; ')})`, again),
    hasRules &&
      files.groups.groups.length > 0 &&
      problem(
        'no HA rule can be created or edited until pve-ha-crm has converted the HA groups',
        "run 'holdfast proxmox give-back', and take over again when groups.cfg is gone",
      ),
    agentless.length > 0 &&
      problem(
        `no agent answers on ${list(agentless.map(({ name }) => name))}, so no guest is protected there`,
        'install and start Holdfast there',
      ),
  ];
  return found.filter((each) => each !== false);
}

function unadoptedGuests({ state: { services } }: ClusterView, { resources, guests }: Snapshot): string[] {
  return resources.resources
    .filter(({ sid, state }) => guests.has(sid) && state !== 'ignored')
    .map(({ sid }) => sid)
    .filter((sid) => services[sid]?.removing !== false || services[sid].requested === 'ignored');
}

function graded(level: ProxmoxFinding['level'], problems: readonly Problem[]): ProxmoxFinding[] {
  return problems.map((each) => ({ level, ...each }));
}

function onHost({ name }: Host, problems: readonly Problem[]): Problem[] {
  return problems.map((each) => prefixed(`on ${name}, `, each));
}

/** Returns the names of the hosts that are in one of these stages; `undefined` stands for none. */
function inStage({ hosts }: ClusterView, ...stages: readonly (ProxmoxStage | undefined)[]): string {
  return list(hosts.filter(({ report }) => stages.includes(report?.stage)).map(({ name }) => name));
}

function takeOverProgress(view: ClusterView, files: Snapshot): Progress {
  const isAdopted = files.isLockedOut && files.managerStatus.isByHoldfast;
  const late = view.hosts.filter((host) => host.report !== null && !isManaging(host)).map(({ name }) => name);
  if (isAdopted && late.length === 0) return { manager: 'holdfast', waitsFor: null };
  const waits = [
    [files.isLockedOut ? '' : inStage(view, undefined), 'the agent of'],
    [inStage(view, 'observing', 'switching'), 'pve-ha-lrm to stop on'],
    [inStage(view, 'lrm-stopped'), 'pve-ha-crm and watchdog-mux to stop on'],
    [list(late), 'the agent to restart on'],
  ] as const;
  const [nodes, what] = waits.find(([names]) => names !== '') ?? [];
  return { manager: 'taking-over', waitsFor: nodes === undefined ? 'the adoption of the guests' : `${what} ${nodes}` };
}

function giveBackProgress(view: ClusterView, files: Snapshot): Progress {
  const guests = guestsIn(view.state);
  const lost = view.hosts.filter(
    ({ nodeId, isReachable }) => !isReachable && guests.some((each) => each.nodeId === nodeId),
  );
  const waits = [
    [list(lost.map(({ name }) => name)), 'the fencing or return of', ", or 'holdfast confirm-off'"],
    [list(Object.keys(view.state.services)), 'Holdfast to let go of', ''],
    [inStage(view, 'managing'), 'the watchdog to be released on', ''],
    [files.isLockedOut ? 'its lock' : '', 'the removal of', ''],
    [inStage(view, 'switching', 'lrm-stopped', 'daemons-stopped'), "Proxmox VE's daemons to start on", ''],
  ] as const;
  const wait = waits.find(([names]) => names !== '');
  if (wait === undefined) return { manager: 'proxmox', waitsFor: null };
  return { manager: 'giving-back', waitsFor: `${wait[1]} ${wait[0]}${wait[2]}` };
}

// ---- before a take-over ----

/** Returns why a take-over may not begin now; null if it may. */
export function takeOverObstacle(view: ClusterView | null, files: Snapshot | null): Problem | null {
  const { manager, waitsFor, findings } = proxmoxStatus(view, files);
  if (manager !== 'giving-back') return findings.find(({ level }) => level === 'problem') ?? null;
  // A give-back can be undone at any time, unless the lock was lifted by hand. Proxmox VE's daemons are then running, while
  // the guests in the log would have them locked out at once.
  if (view === null || files?.isLockedOut || guestsIn(view.state).length === 0) return null;
  const cause = `the give-back was done by hand, and Holdfast is still waiting for ${waitsFor}`;
  return problem(cause, "start holdfastd on all nodes, and run 'holdfast proxmox give-back' first");
}

function readiness(view: ClusterView, files: Snapshot): ProxmoxFinding[] {
  const majors = view.hosts.flatMap(({ report }) =>
    report?.version == null ? [] : Number.parseInt(report.version, 10),
  );
  const problems = [
    !view.isCurrent && problem('this node is not in a working, quorate cluster', "see 'holdfast status'"),
    ...view.hosts.flatMap(hostProblems),
    new Set(majors).size > 1 && problem('the nodes run different releases of Proxmox VE', 'finish the upgrade first'),
    files.managerStatus.isDamaged === true &&
      problem(
        '/etc/pve/ha/manager_status is not understood, so a disarm or a maintenance would be missed',
        "see 'ha-manager status'",
      ),
    files.managerStatus.isDisarmed &&
      problem(
        "Proxmox VE's HA manager is disarmed",
        "run 'ha-manager crm-command arm-ha' when the maintenance is over",
      ),
  ];
  const untested =
    majors.some((major) => major !== versions.tested) &&
    problem('Holdfast has been tried only with Proxmox VE 9', 'try it on a test cluster first');
  return [
    ...graded(
      'problem',
      problems.filter((each) => each !== false),
    ),
    ...graded('warning', [...(untested ? [untested] : []), ...confinedGuests(view, files)]),
  ];
}

function hostProblems(host: Host): Problem[] {
  const { name, isReachable, report } = host;
  if (!isReachable) return [problem(`no agent answers on ${name}`, 'start that node, and install Holdfast there')];
  if (report === null) {
    const remedy = 'wait ten seconds, or upgrade Holdfast there and remove the resources that it runs';
    return [problem(`the agent on ${name} has not reported on Proxmox VE`, remedy)];
  }
  const isTooOld = Number.parseInt(report.version ?? '', 10) < versions.oldest;
  const old = problem(`pve-ha-manager ${report.version} is too old`, 'upgrade to Proxmox VE 9');
  return onHost(host, [...report.obstacles, ...(isTooOld ? [old] : [])]);
}

/** Names the guests that could not fail over, which Proxmox VE's HA manager would try all the same. */
function confinedGuests({ hosts }: ClusterView, { resources, guests }: Snapshot): Problem[] {
  return resources.resources.flatMap(({ sid, state }) => {
    const guest = guests.get(sid);
    if (state === 'ignored' || !isGuest(sid)) return [];
    if (guest === undefined)
      return [problem(`${sid} is an HA resource, but there is no such guest`, `run 'ha-manager remove ${sid}'`)];
    const obstacles = hosts.filter(({ name }) => name !== guest.node).map(({ name }) => missingData(guest, name));
    const [first] = obstacles;
    return first == null || obstacles.includes(null) ? [] : [prefixed(`${sid} cannot fail over, because `, first)];
  });
}
