/**
 * The checks of `holdfast doctor` on one node. Each is a function of facts that were collected beforehand. The agent's
 * own warnings are not checked again; each names the check that it belongs to. cluster.ts adds the other nodes.
 */

import type { Problem } from '../../core/problem.js';
import { prefixed, problem, withoutRemedy } from '../../core/problem.js';
import type { HostFinding } from '../../core/protocol/messages.js';
import { isHypervisor } from '../../core/state/fence-devices.js';
import { counted, list, plural } from '../../core/text.js';
import { isDebianDefault } from '../../host/corosync/conf.js';
import type { MoveProblem } from '../../host/drivers/libvirt/checks/moves.js';
import { systemdRemedy } from '../../host/watchdog/devices.js';
import { doubleRunPrefix } from '../../incidents/double-runs.js';
import { activityClause } from '../../status/activity.js';
import { unprotectedCode, withoutKey } from '../../status/encryption.js';
import { meaningOf } from '../../status/protection.js';
import { aboutCorosyncConf } from '../../status/proxmox.js';
import type { CheckedHost, DoctorFinding, StatusReport, Warning } from '../../status/report.js';
import { isUnderWay, runningOf } from '../../status/running.js';
import { noCluster } from '../../status/warnings/quorum.js';
import { protectionWarning, watchdogCodeOf } from '../../status/warnings/watchdog.js';
import { upgradeSentence } from '../cluster/upgrade.js';
import type { WatchdogList } from '../watchdog/render.js';
import { type CorosyncFacts, parseNeighbours } from './corosync-facts.js';
import { type HypervisorFacts, hasVmNodes, stallNote, votesOnOneHost, whyHostsAreUnknown } from './hypervisors.js';
import { afterMutes, asNotes, asWarnings, type Line, withCode } from './lines.js';
import { lockProblems } from './nfs-locks.js';
import { missingChannel, missingDisk, missingFenceDevices, overrides, type SetupFacts, shorterBound } from './setup.js';

export interface Facts extends CorosyncFacts, SetupFacts, HypervisorFacts {
  /** The name of this node. */
  readonly name: string;
  /** What the other nodes have found; empty if they were not asked. */
  readonly hosts: readonly CheckedHost[];
  /** This node is a witness according to corosync.conf. */
  readonly isWitness: boolean;
  /** Why the agent does not answer, or would not start again. */
  readonly agentProblems: readonly Problem[];
  /** If not, the facts that depend on holdfast.conf are those for its defaults. */
  readonly isConfigValid: boolean;
  /** The state of the agent's unit, such as `enabled`; empty if there is none, null if systemd does not run here. */
  readonly unitState: string | null;
  readonly watchdogs: WatchdogList;
  /** The programs that are configured to grab the agent's watchdog when they start. */
  readonly rivals: readonly ('corosync' | 'systemd')[];
  /** A warning if the state of this node does not survive a reset; else null. */
  readonly volatileWarning: Problem | null;
  readonly files: readonly FileFacts[];
  /** Null if it is not known. */
  readonly isClockSynchronized: boolean | null;
  /** The sleep modes that systemd allows on this node, such as `suspend`; null if logind does not answer. */
  readonly sleepModes: readonly string[] | null;
  /** See host/drivers/libvirt/checks/moves.ts. */
  readonly moveProblems: readonly MoveProblem[];
  /** Problems with the heartbeat disk of this node, see host/heartbeat-disk/storage-problems.ts. */
  readonly diskProblems: readonly Problem[];
  /** See start-guard.ts. Null if there are no VMs or containers to guard. */
  readonly startGuardProblems: readonly Problem[] | null;
}

export interface FileFacts {
  readonly path: string;
  readonly userId: number;
  readonly mode: number;
  /** Only root may read it. */
  readonly isSecret: boolean;
}

export type Finding = Omit<DoctorFinding, 'survives'>;

interface Check {
  readonly name:
    | Warning['about']
    | 'boot'
    | 'clock'
    | 'configuration'
    | 'hypervisors'
    | 'nfs-locks'
    | 'permissions'
    | 'sleep'
    | 'start-guard';
  /** Every node would find the same, except through `findHere`. Otherwise, each node has its own result. */
  readonly isClusterWide?: true;
  /** It is a part of `doctor --host`, and of a sign-off. */
  readonly needsNoCluster?: true;
  /** Returns false if there is nothing to check, and so nothing to report. Default: true. */
  readonly isNeeded?: (facts: Facts) => boolean;
  /** Describes the state if nothing was found. */
  readonly good: (facts: Facts) => string;
  /** Returns why the result of the check is unknown, or null. */
  readonly unknown?: (facts: Facts) => string | null;
  /** Finds what the agent does not warn about. */
  readonly find?: (facts: Facts) => readonly Line[];
  /** For a cluster-wide check: finds what only this node can see. */
  readonly findHere?: (facts: Facts) => readonly Line[];
  /** For the agent's warnings that have no remedy of their own. */
  readonly remedy?: string;
}

const withoutAgent = ({ status }: Facts): string | null => (status === null ? 'the agent does not answer' : null);
const withoutCorosync = (facts: Facts): string | null =>
  withoutAgent(facts) ?? (facts.status?.cluster.connected ? null : 'the agent cannot reach corosync');
const withoutQuorum = (facts: Facts): string | null =>
  withoutCorosync(facts) ?? (facts.status?.cluster.quorate ? null : 'this node has no quorum');
const withoutConf = ({ corosyncConf }: Facts): string | null =>
  corosyncConf === null ? 'corosync.conf cannot be read' : null;
const withoutCluster = ({ corosyncConf }: Facts): string | null =>
  corosyncConf !== null && isDebianDefault(corosyncConf) ? 'this host is not in a cluster' : null;

/** A witness or an observing agent needs no watchdog, and may sleep: it runs nothing that could run twice. */
function runsResources({ status, isWitness }: Facts): boolean {
  return status === null ? !isWitness : meaningOf(status.protection).kind !== 'not-needed';
}

function hasOtherNodes({ nodes }: StatusReport): boolean {
  return nodes.filter(({ state }) => state !== 'gone').length > 1;
}

export const checks: Readonly<Record<string, readonly Check[]>> = {
  Daemons: [
    {
      name: 'agent',
      needsNoCluster: true,
      good: ({ status }) => `holdfastd ${status?.version} is running`,
      find: ({ agentProblems }) => asWarnings('agent-unreachable', agentProblems),
    },
    {
      name: 'corosync',
      good: () => 'corosync is running',
      find: (facts) => checkCorosync(facts),
    },
    {
      name: 'boot',
      needsNoCluster: true,
      good: () => 'systemd starts the agent at boot',
      unknown: ({ unitState }) => (unitState === null ? 'systemd is not running here' : null),
      find: ({ unitState }) => {
        if (unitState === null || unitState === 'enabled') return [];
        const state = unitState === '' ? 'there is no holdfast.service' : `holdfast.service is ${unitState}`;
        const cause = `nothing starts the agent at boot (${state})`;
        return asWarnings('agent-not-enabled', problem(cause, "run 'systemctl enable holdfast'"));
      },
    },
  ],
  Fencing: [
    {
      name: 'watchdog',
      needsNoCluster: true,
      isNeeded: runsResources,
      good: ({ watchdogs }) => `${watchdogs.choice?.device} resets the node, and no other program uses it`,
      unknown: ({ isConfigValid }) => (isConfigValid ? null : 'holdfast.conf is invalid'),
      find: (facts) => (facts.isConfigValid ? checkWatchdog(facts) : []),
      remedy: "see 'holdfast watchdog list'",
    },
    {
      name: 'sleep',
      needsNoCluster: true,
      isNeeded: runsResources,
      good: () => 'systemd neither suspends nor hibernates the node',
      unknown: ({ sleepModes }) => (sleepModes === null ? 'systemd-logind does not answer' : null),
      find: checkSleep,
    },
    {
      name: 'times',
      good: () => 'a failover takes no longer than configured',
      unknown: withoutCorosync,
      find: (facts) => asNotes(runsResources(facts) ? shorterBound(facts) : []),
    },
    { name: 'resets', good: () => 'all unexpected resets are acknowledged', unknown: withoutAgent },
  ],
  Cluster: [
    {
      name: 'quorum',
      isClusterWide: true,
      good: ({ status }) =>
        `${counted((status?.cluster.votes ?? 0) - (status?.cluster.unusableVotes ?? 0), 'vote')}, ${status?.cluster.quorumVotes} needed`,
      unknown: withoutCorosync,
    },
    {
      name: 'links',
      isClusterWide: true,
      good: (facts) => `corosync has ${counted(linksOf(facts), 'link')}, and no link is down`,
      unknown: (facts) => withoutConf(facts) ?? withoutCluster(facts) ?? whyLinksAreUnknown(facts),
      find: checkLinks,
      findHere: brokenLinks,
    },
    {
      name: 'disk',
      isClusterWide: true,
      isNeeded: ({ status }) => status !== null && (status.pulseDisk !== null || hasOtherNodes(status)),
      good: () => 'all nodes hear each other through the disk, and it has no known dependency on the cluster network',
      unknown: ({ status }) => {
        const names = (status?.pulseDisk?.nodes ?? []).flatMap(({ node, state }) => (state === 'ok' ? [] : [node]));
        return names.length === 0 ? null : `no node confirms that it hears ${list(names)} through the disk`;
      },
      find: (facts) => asNotes(missingDisk(facts)),
      findHere: ({ diskProblems }) => asWarnings('heartbeat-disk-unsafe', diskProblems),
    },
    {
      name: 'fence-devices',
      isClusterWide: true,
      isNeeded: ({ status }) => status !== null && (status.fenceDevices.length > 0 || hasOtherNodes(status)),
      good: () => 'every node that runs resources has a working fence device',
      find: checkFenceDevices,
      remedy: 'check the address and the credentials of the device',
    },
    {
      name: 'hypervisors',
      isClusterWide: true,
      isNeeded: hasVmNodes,
      good: () => 'the cluster keeps its quorum if one hypervisor fails',
      unknown: whyHostsAreUnknown,
      find: (facts) => asWarnings('votes-on-one-host', votesOnOneHost(facts)),
      findHere: (facts) => asNotes(runsResources(facts) ? stallNote(facts) : []),
    },
    {
      name: 'encryption',
      good: () => 'corosync accepts only messages that are authenticated with its key, and secrets are encrypted',
      // Without a cipher, the agent encrypts them itself.
      unknown: (facts) =>
        withoutConf(facts) ??
        withoutCluster(facts) ??
        (facts.corosyncConf?.isEncrypted ? null : withoutCorosync(facts)),
      find: checkEncryption,
    },
    {
      name: 'nodes',
      isClusterWide: true,
      good: () => 'all nodes are present',
      unknown: withoutCorosync,
      find: checkNodes,
    },
    {
      name: 'versions',
      isClusterWide: true,
      good: ({ status }) =>
        `all reachable agents have version ${status?.version}${status == null ? '' : `; ${upgradeSentence(status.versions)}`}`,
      unknown: withoutCorosync,
      find: checkVersions,
    },
    {
      name: 'services',
      isClusterWide: true,
      good: () => 'all resources that should run are running, and none starts by itself or runs twice',
      unknown: withoutQuorum,
      find: (facts) => [...checkDoubleRuns(facts), ...checkServices(facts)],
    },
    {
      name: 'proxmox',
      isClusterWide: true,
      isNeeded: ({ status }) => status?.proxmox !== undefined,
      good: ({ status }) =>
        status?.proxmox === 'holdfast'
          ? "Holdfast follows Proxmox VE's HA configuration"
          : "Proxmox VE's files can be read",
      find: () => [['note', aboutCorosyncConf]],
    },
    {
      name: 'start-guard',
      isNeeded: (facts) => runsResources(facts) && facts.startGuardProblems !== null,
      good: () => 'the VMs and containers of other nodes cannot be started',
      find: ({ startGuardProblems }) => asWarnings('start-guard-inactive', startGuardProblems),
    },
    {
      name: 'nfs-locks',
      isClusterWide: true,
      isNeeded: ({ status }) => status?.nodes.some(({ storage }) => storage?.some(({ locks }) => locks)) ?? false,
      good: () => 'the locks of a failed node expire with its NFS lease',
      find: ({ status }) => withCode('nfs-locks-kept', lockProblems(status?.nodes ?? [])),
    },
    {
      name: 'moves',
      isNeeded: (facts) => runsResources(facts) && facts.status?.proxmox === undefined,
      good: () => 'the nodes with VMs reach the others for live migration',
      unknown: withoutCorosync,
      find: ({ moveProblems }) => withCode('migration-unready', moveProblems),
    },
  ],
  Hosts: [
    {
      name: 'store',
      needsNoCluster: true,
      good: () => 'the cluster state can be stored, and is kept across a reset',
      remedy: 'free up space in stateDir, or repair its disk',
      unknown: withoutAgent,
      find: ({ volatileWarning }) => asWarnings('store-volatile', volatileWarning),
    },
    {
      name: 'notifications',
      good: () => "none has failed; 'holdfast notify test' tests them",
      unknown: withoutAgent,
      find: (facts) => asNotes(missingChannel(facts)),
      remedy: "fix the channel, then run 'holdfast notify test'",
    },
    {
      name: 'configuration',
      good: () => 'holdfast.conf overrides no cluster option',
      unknown: withoutAgent,
      find: (facts) => withCode('option-overridden', overrides(facts)),
    },
    {
      name: 'permissions',
      needsNoCluster: true,
      good: () => "only root can change the configuration and the store, or read corosync's key",
      find: ({ files }) => files.flatMap((file) => asWarnings('file-permissions', fileProblem(file))),
    },
    {
      name: 'clock',
      needsNoCluster: true,
      good: () => 'it is synchronized',
      unknown: ({ isClockSynchronized }) => (isClockSynchronized === null ? 'timedatectl does not answer' : null),
      find: ({ isClockSynchronized }) => {
        const drift = problem(
          "it is not synchronized, so the timestamps in the nodes' logs do not match",
          "run 'timedatectl set-ntp true'",
        );
        return asWarnings('clock-unsynchronized', isClockSynchronized === false ? drift : null);
      },
    },
  ],
};

/** Returns the findings of this node. */
export function diagnose(facts: Facts): readonly Finding[] {
  return Object.values(checks)
    .flat()
    .filter(({ isNeeded }) => isNeeded?.(facts) ?? true)
    .flatMap((check) => {
      const finding = ([level, each]: Line, isLocal: boolean): Finding => ({
        check: check.name,
        level,
        text: withoutRemedy(each),
        remedy: each.remedy ?? check.remedy ?? null,
        nodes: isLocal || !check.isClusterWide ? [facts.name] : [],
        ...(each.missing && { missing: each.missing }),
        ...(each.code && { code: each.code }),
        ...(each.isMuted && { isMuted: true }),
      });
      const { warnings = [], mutedWarnings = [] } = facts.status ?? {};
      const muted = mutedWarnings.map((each) => ({ ...each, level: 'note', isMuted: true }) as const);
      const reported = [...warnings, ...muted].filter(({ about }) => about === check.name);
      // A running agent has some of these warnings itself.
      const own = (lines: readonly Line[] = [], isLocal = false): Finding[] =>
        lines
          .filter(([, { code }]) => !reported.some((each) => each.code === code))
          .map((line) =>
            finding(afterMutes(line, isLocal || !check.isClusterWide ? [facts.name] : [], facts.status), isLocal),
          );
      const found = [
        ...reported.map((warning) => finding([warning.level, warning], warning.isLocal === true)),
        ...own(check.find?.(facts)),
        ...own(check.findHere?.(facts), true),
      ];
      return found.some(rulesOutGood) ? found : [verdict(check, facts), ...found];
    });
}

/** Returns the findings that matter before this host joins a cluster. */
export function diagnoseHost(facts: Facts): readonly Finding[] {
  const names: readonly string[] = Object.values(checks).flatMap((group) =>
    group.flatMap(({ name, needsNoCluster }) => (needsNoCluster ? name : [])),
  );
  return diagnose(facts).filter(({ check }) => names.includes(check));
}

export function rulesOutGood({ level, missing, isMuted }: HostFinding): boolean {
  return level === 'warning' || level === 'problem' || missing !== undefined || isMuted === true;
}

/** Returns the finding of a check that has found nothing wrong. */
function verdict({ name, good, unknown, isClusterWide }: Check, facts: Facts): Finding {
  const why = unknown?.(facts) ?? null;
  const rest = { remedy: null, nodes: isClusterWide ? [] : [facts.name] };
  if (why !== null) return { check: name, level: 'note', text: `unknown, because ${why}`, ...rest };
  return { check: name, level: 'good', text: good(facts), ...rest };
}

// ---- corosync ----

function checkCorosync({ status, neighbours, corosyncConf, confProblem }: Facts): Line[] {
  if (confProblem !== null) return asWarnings('corosync-conf-invalid', confProblem);
  const isRunning = neighbours !== null || status?.cluster.connected === true;
  if (corosyncConf === null ? !isRunning : isDebianDefault(corosyncConf)) return asWarnings('no-cluster', noCluster);
  const silence = problem('corosync does not answer', "run 'systemctl start corosync', or check its journal");
  return asWarnings('corosync-unreachable', status === null && !isRunning ? silence : null);
}

export function linksOf({ corosyncConf }: CorosyncFacts): number {
  return Math.max(0, ...(corosyncConf?.nodes ?? []).map(({ addresses }) => addresses.length));
}

function whyLinksAreUnknown({ corosyncConf, neighbours }: Facts): string | null {
  if (neighbours === null) return 'corosync does not answer';
  const parsed = parseNeighbours(neighbours);
  if (parsed === null) return "the output of 'corosync-cfgtool -n' is not understood";
  const missing = (corosyncConf?.nodes.length ?? 0) - 1 - parsed.reachable;
  return missing > 0 ? `corosync cannot reach ${missing} of the other nodes` : null;
}

const checkCables = 'check the cables and switches';

function checkLinks(facts: Facts): Line[] {
  const { status, corosyncConf } = facts;
  const lines: Line[] = [];
  const isolated = (status?.nodes ?? []).filter(({ heardOnDiskOnly }) => heardOnDiskOnly).map(({ name }) => name);
  if (isolated.length > 0) {
    lines.push(...asWarnings('all-links-down', problem(`all links to ${list(isolated)} are down`, checkCables)));
  } else if (status?.cutOff) {
    // Corosync may still list its neighbours, or a node may not write to the disk.
    lines.push(...asWarnings('all-links-down', problem(`all links of ${facts.name} are down`, checkCables)));
  }
  if (corosyncConf !== null && !isDebianDefault(corosyncConf) && linksOf(facts) < 2) {
    const text = 'corosync has a single link, so one cable or switch failure can isolate a node';
    const remedy = "add a second network with 'holdfast cluster add-link'; on a bond, run 'holdfast mute single-link'";
    lines.push(...asWarnings('single-link', problem(text, remedy)));
  }
  return lines;
}

function brokenLinks({ neighbours }: Facts): Line[] {
  const pairs = parseNeighbours(neighbours ?? '')?.broken ?? [];
  if (pairs.length === 0) return [];
  return asWarnings('link-down', problem(`corosync has no connection ${list(pairs)}`, 'check that network'));
}

function checkFenceDevices(facts: Facts): Line[] {
  const { status, corosyncConf } = facts;
  const { fenceDevices = [] } = status ?? {};
  const addresses = (corosyncConf?.nodes ?? []).flatMap((node) => node.addresses);
  // Most networks have such prefixes, and a wrong guess only costs a note.
  const networkOf = (address: string): string => address.slice(0, address.lastIndexOf('.') + 1);
  const shared = fenceDevices.filter(({ agent, parameters: { ip = '' } }) => {
    return (
      !isHypervisor(agent) &&
      ip !== null &&
      networkOf(ip) !== '' &&
      addresses.some((address) => networkOf(address) === networkOf(ip))
    );
  });
  const lines = asNotes(missingFenceDevices(facts));
  if (shared.length > 0) {
    const text = `corosync and the ${plural(shared.length, 'fence device')} ${list(shared.map(({ id }) => id))} seem to share a network, so both may fail together`;
    lines.push(['note', problem(text, 'connect the devices to a different switch if you can')]);
  }
  return lines;
}

function checkEncryption({ corosyncConf }: Facts): Line[] {
  if (corosyncConf === null || corosyncConf.isAuthenticated || isDebianDefault(corosyncConf)) return [];
  return asWarnings(unprotectedCode, withoutKey);
}

// ---- the watchdog ----

const rivalTexts = {
  corosync: problem('corosync will grab it at its next start', 'set watchdog_device to off in corosync.conf'),
  systemd: problem('systemd will grab it at the next boot', systemdRemedy),
} as const;

function checkWatchdog({
  status,
  watchdogs: { watchdogs, choice, notes: remarks, unloadedDrivers = [] },
  rivals,
}: Facts): Line[] {
  const lines = asWarnings(
    'watchdog-contended',
    remarks.map((remark) => problem(remark)),
  );
  if (choice === null) return lines;
  const { device, protection, remedy, holder, holderRemedy } = choice;
  const cause = choice.problem === null ? (choice.caveat ?? null) : { text: choice.problem, ...(remedy && { remedy }) };
  // A running agent has its own warning about this.
  const warning = status === null ? protectionWarning(protection, device, cause) : null;
  lines.push(...asWarnings(watchdogCodeOf(protection), warning));
  if (protection === 'protected (not by hardware)')
    lines.push(...unloadedDrivers.map(({ module: _, ...found }): Line => ['note', found]));
  if (holder !== null)
    lines.push(...asWarnings('watchdog-held', { text: holder, ...(holderRemedy && { remedy: holderRemedy }) }));
  else
    lines.push(
      ...asWarnings(
        'watchdog-contended',
        rivals.map((rival) => prefixed(`${device} is free, but `, rivalTexts[rival])),
      ),
    );
  if (watchdogs.some((each) => each.device === device && each.nowayout)) {
    const text = `${device} cannot be stopped, so this node is reset if its agent stops for more than 10 minutes`;
    lines.push(['note', problem(text, 'to avoid that, load the driver with nowayout=0')]);
  }
  return lines;
}

/** A watchdog does not count while its node sleeps, so the node outlives its lease. */
function checkSleep({ sleepModes }: Facts): Line[] {
  if (sleepModes === null || sleepModes.length === 0) return [];
  const text = `systemd allows ${list(sleepModes)} here, and on resume this node's resources would briefly run twice`;
  const settings = 'AllowSuspend, AllowHibernation, AllowHybridSleep and AllowSuspendThenHibernate';
  return asWarnings(
    'sleep-allowed',
    problem(text, `set ${settings} to no in /etc/systemd/sleep.conf.d, see systemd-sleep.conf(5)`),
  );
}

// ---- nodes and files ----

/** A node that was checked reports its own faults in detail. */
function checkNodes({ status, hosts }: Facts): Line[] {
  if (!status?.cluster.connected) return [];
  const others = status.nodes.filter(({ nodeId, state }) => nodeId !== status.local.nodeId && state !== 'gone');
  const faults = others.flatMap(({ name, mode, protection, storeOk, heardOnDiskOnly }): Problem | Problem[] => {
    const host = hosts.find(({ node }) => node === name);
    if (host?.state === 'checked') return [];
    if (mode === null || host?.state === 'unreachable') {
      return problem(
        `${name} is unreachable, so its state is unknown`,
        heardOnDiskOnly ? 'check its network' : 'power it on, or check its network, corosync and agent',
      );
    }
    return [
      ...(host === undefined ? [] : [notChecked(host)]),
      ...(meaningOf(protection).kind === 'unprotected'
        ? [problem(`${name} is ${protection}`, "run 'holdfast watchdog list' there")]
        : []),
      ...(storeOk === false ? [problem(`${name} cannot write to its disk`, 'free up space there, or repair it')] : []),
    ];
  });
  return asWarnings('node-unchecked', faults);
}

function notChecked(host: CheckedHost): Problem {
  const unknown = `the state of ${host.node} is unknown, because`;
  const why = host.state === 'failed' ? host.failure : 'it did not answer in time';
  return problem(`${unknown} ${why}`, "try again, or run 'holdfast doctor --local' there");
}

function checkDoubleRuns({ status }: Facts): Line[] {
  return (status?.incidents ?? [])
    .filter(({ id }) => id.startsWith(doubleRunPrefix))
    .flatMap(({ id, title }) =>
      asWarnings('double-run', problem(title, `when that is done, run 'holdfast incidents --ack ${id}'`)),
    );
}

/** More lines than this would hide the others. */
const maxServices = 5;

function checkServices({ status }: Facts): Line[] {
  // Without quorum, this node does not know what runs elsewhere. The lost quorum is reported separately.
  if (!status?.cluster.connected || !status.cluster.quorate) return [];
  const { missing } = runningOf(status);
  // Without the detail, which may contain parameter values: this output often goes to a log.
  const lines = missing.slice(0, maxServices).flatMap((service) => {
    const { sid } = service;
    const found = problem(`${sid} should be running, but ${activityClause(service)}`, `run 'holdfast explain ${sid}'`);
    return asWarnings(isUnderWay(service, status) ? 'resource-starting' : 'resource-down', {
      ...found,
      subjects: [sid],
    });
  });
  const more = missing.length - maxServices;
  if (more <= 0) return lines;
  const rest = `${counted(more, 'more resource')} should be running, but ${plural(more, 'is', 'are')} not`;
  return [
    ...lines,
    ...asWarnings('resource-down', {
      ...problem(rest, "see 'holdfast status'"),
      subjects: missing.slice(maxServices).map(({ sid }) => sid),
    }),
  ];
}

function checkVersions({ status }: Facts): Line[] {
  const heard = (status?.nodes ?? []).filter(({ mode }) => mode !== null);
  const labelOf = ({ version }: (typeof heard)[number]): string => version ?? 'an unknown version';
  const labels = [...new Set(heard.map(labelOf))];
  if (labels.length < 2) return [];
  const nodesWith = (label: string) => heard.filter((node) => labelOf(node) === label).map(({ name }) => name);
  const texts = labels.map((label) => `${label} on ${list(nodesWith(label))}`);
  const cause = `the agents have different versions (${texts.join('; ')})`;
  return asWarnings('versions-differ', problem(cause, 'upgrade all nodes to the newest'));
}

const writableByOthers = 0o022;
const openToOthers = 0o077;

function fileProblem({ path, userId, mode, isSecret }: FileFacts): Problem | null {
  const excess = mode & (isSecret ? openToOthers : writableByOthers);
  if (userId !== 0) return problem(`${path} is not owned by root`, `run 'chown root ${path}'`);
  if (excess === 0) return null;
  const verb = (excess & writableByOthers) === 0 ? 'read' : 'change';
  return problem(`users other than root can ${verb} ${path}`, `run 'chmod ${isSecret ? 'go=' : 'go-w'} ${path}'`);
}
