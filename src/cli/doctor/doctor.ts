/** `holdfast doctor`: collects facts about this node, checks them, adds what the other nodes have found, and prints the findings. */

import { existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { hostname } from 'node:os';
import { answerMs } from '../../agent/host-checks.js';
import { HoldfastError } from '../../core/errors.js';
import { typeOf } from '../../core/names.js';
import type { Problem } from '../../core/problem.js';
import { migrateUriOf } from '../../core/state/settings.js';
import { defaultConfigFile, loadConfigOrDefaults } from '../../host/config.js';
import { findSelf } from '../../host/corosync/setup.js';
import { Bus } from '../../host/drivers/dbus/bus.js';
import { findMoveProblems } from '../../host/drivers/libvirt/checks/moves.js';
import { Libvirt } from '../../host/drivers/libvirt/libvirt.js';
import { storageProblems } from '../../host/heartbeat-disk/storage-problems.js';
import { volatileWarning } from '../../host/os/machine.js';
import { deviceKey } from '../../host/watchdog/devices.js';
import type { CheckedHost, StatusReport } from '../../status/report.js';
import { AgentClient } from '../kit/agent-client.js';
import { printAnswer } from '../kit/answers.js';
import { asResult } from '../kit/failures.js';
import { type ExitCode, exitCodes, paintFor, withProgress } from '../kit/output.js';
import { readWatchdogs } from '../watchdog/list.js';
import { diagnoseHost, type Facts, type FileFacts, type Finding } from './checks.js';
import { diagnoseCluster } from './cluster.js';
import { type CorosyncFacts, corosyncFacts, linkAddresses, outputOf } from './corosync-facts.js';
import { askHypervisors } from './hypervisors.js';
import { sharedLinkNotes } from './migration-link.js';
import { renderFindings } from './render.js';
import { allowedSleepModes } from './sleep-modes.js';
import { startGuardProblems } from './start-guard.js';

export interface DoctorOptions {
  readonly json: boolean;
  /** The agent's socket; null for the configured one. */
  readonly socket: string | null;
  /** The agent's configuration file, if the user named one. */
  readonly config: string | undefined;
  /** The other nodes are not asked. */
  readonly isLocal: boolean;
  /** Only the checks that need no cluster. */
  readonly isHostOnly?: boolean;
}

export async function doctor(options: DoctorOptions): Promise<ExitCode> {
  if (process.getuid?.() !== 0) {
    throw new HoldfastError('HF_FORBIDDEN', 'only root can run all checks: run this as root');
  }
  const checked = options.isHostOnly ? hostFindings(options) : collect(options).then(diagnoseCluster);
  const findings = await withProgress('the checks', checked);
  await printAnswer(findings, options.json, () => renderFindings(findings, paintFor()));
  return exitCodeFor(findings);
}

export async function hostFindings(options: Omit<DoctorOptions, 'isLocal'>): Promise<readonly Finding[]> {
  return diagnoseHost(await collect({ ...options, isLocal: true }));
}

export function exitCodeFor(findings: readonly Finding[]): ExitCode {
  if (findings.some(({ level }) => level === 'problem')) return exitCodes.failed;
  return findings.some(({ level }) => level === 'warning') ? exitCodes.warned : exitCodes.done;
}

// ---- the facts ----

async function collect({ socket, config: configFile, isLocal }: DoctorOptions): Promise<Facts> {
  const { config, problem } = loadConfigOrDefaults(configFile);
  const client = new AgentClient(socket ?? config.socket);
  const answer = await client.get('/v1/status').catch(asResult);
  const [status, agentProblem] = answer instanceof HoldfastError ? [null, answer.problem] : [answer, null];
  // The other nodes check their hosts while this one checks its own.
  const hosts = isLocal || status === null ? [] : otherHosts(client, status);
  const vms = isLocal ? [] : askHypervisors(client, status);
  const disks = status?.pulseDisk === null ? await client.get('/v1/disks').catch(() => null) : null;
  const notifications = status && (await client.get('/v1/notifications').catch(() => null));
  const watchdogs = await readWatchdogs(config);
  const { confPath, keyPath, ...corosync } = await corosyncFacts();
  const files = [
    // A webhook URL often contains a password.
    factsOf(configFile ?? defaultConfigFile, config.notify.webhook !== null),
    factsOf(config.stateDir, false),
    factsOf(confPath, false),
    factsOf(keyPath, true),
  ];
  const clock = await outputOf('timedatectl', 'show', '--property=NTPSynchronized', '--value');
  return {
    status,
    name: status?.local.name ?? hostname(),
    config,
    hasClusterChannel: (notifications?.channels.length ?? 0) > 0,
    diskCandidates: disks?.candidates ?? [],
    isWitness: (await findSelf(corosync.corosyncConf?.nodes ?? []).catch(() => undefined))?.isWitness === true,
    agentProblems: [problem, agentProblem].filter((each) => each !== null),
    isConfigValid: problem === null,
    unitState: await outputOf('systemctl', 'show', '--property=UnitFileState', '--value', 'holdfast.service'),
    watchdogs,
    rivals: await rivalsFor(watchdogs.choice?.device ?? null, corosync.corosyncConf?.watchdogDevice ?? 'off'),
    ...corosync,
    volatileWarning: await volatileWarning(config.stateDir),
    files: (await Promise.all(files)).filter((file) => file !== null),
    isClockSynchronized: clock === null ? null : clock === 'yes',
    sleepModes: await allowedSleepModes(),
    moveProblems: await moveProblems(status, migrateUriOf(config.migrateUri, status?.options ?? {}), corosync),
    diskProblems: await diskProblems(status, corosync),
    startGuardProblems: await guardProblems(status),
    hosts: await hosts,
    vms: await vms,
  };
}

async function otherHosts(client: AgentClient, { nodes, local }: StatusReport): Promise<readonly CheckedHost[]> {
  const answer = await client.get('/v1/host-checks', undefined, answerMs + 5_000).catch(asResult);
  if (!(answer instanceof HoldfastError)) return answer.hosts;
  const failure = `this node's agent could not ask it (${answer.message})`;
  return nodes.flatMap(({ name }) => (name === local.name ? [] : { node: name, state: 'failed', failure }));
}

async function moveProblems(
  status: StatusReport | null,
  migrateUri: string,
  corosync: CorosyncFacts,
): Promise<Facts['moveProblems']> {
  if (status?.proxmox !== undefined) return [];
  const self = status?.local.name;
  const nodes = (status?.nodes ?? []).filter(
    ({ name, state, isWitness }) => name !== self && state === 'online' && !isWitness,
  );
  const here = (status?.services ?? []).filter(({ sid, node }) => sid.startsWith('vm:') && node === self);
  const settings = { migrateUri, nodes: nodes.map(({ name }) => name), sids: here.map(({ sid }) => sid) };
  const bus = new Bus();
  const found = await findMoveProblems(settings, new Libvirt(bus)).finally(() => bus.close());
  return [...found, ...(await sharedLinkNotes(settings, status?.options ?? {}, corosync))];
}

async function guardProblems(status: StatusReport | null): Promise<Facts['startGuardProblems']> {
  // Proxmox VE itself keeps `qm` and `pct` from starting a managed guest.
  if (status?.proxmox !== undefined) return null;
  const types =
    status?.services.map(({ sid }) => typeOf(sid)).filter((type) => ['vm', 'ct', 'unit'].includes(type)) ?? [];
  // The override is meant for when the agent does not answer.
  if (status === null && existsSync('/var/lib/holdfast/start-guard')) return startGuardProblems(['vm']);
  return types.length === 0 ? null : startGuardProblems(types);
}

async function diskProblems(status: StatusReport | null, corosync: CorosyncFacts): Promise<readonly Problem[]> {
  const own = status?.pulseDisk?.nodes.find(({ node }) => node === status.local.name);
  return own?.path == null ? [] : storageProblems(own.path, linkAddresses(corosync));
}

/** Returns null if the file does not exist. */
async function factsOf(path: string, isSecret: boolean): Promise<FileFacts | null> {
  return stat(path).then(
    ({ uid, mode }) => ({ path, userId: uid, mode, isSecret }),
    () => null,
  );
}

async function rivalsFor(device: string | null, ofCorosync: string): Promise<Facts['rivals']> {
  const own = device && (await deviceKey(device));
  if (own === null) return [];
  const isSet = !['0', null].includes(await managerProperty('RuntimeWatchdogUSec'));
  const ofSystemd = isSet ? (await managerProperty('WatchdogDevice')) || '/dev/watchdog0' : 'off';
  const rivals = [
    ['corosync', ofCorosync],
    ['systemd', ofSystemd],
  ] as const;
  const keys = await Promise.all(rivals.map(([, path]) => deviceKey(path)));
  return rivals.filter((_, i) => keys[i] === own).map(([program]) => program);
}

function managerProperty(name: string): Promise<string | null> {
  return outputOf('systemctl', 'show', `--property=${name}`, '--value');
}
