/** `holdfast doctor`: collects facts about this node and its cluster, checks them, and prints the findings. */

import { existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { HoldfastError } from '../../core/errors.js';
import { typeOf } from '../../core/names.js';
import type { Problem } from '../../core/problem.js';
import { migrateUriOf } from '../../core/state/settings.js';
import { counted } from '../../core/text.js';
import { defaultConfigFile, loadConfigOrDefaults } from '../../host/config.js';
import { findSelf } from '../../host/corosync/setup.js';
import { Bus } from '../../host/drivers/dbus/bus.js';
import { findMoveProblems } from '../../host/drivers/libvirt/checks/moves.js';
import { Libvirt } from '../../host/drivers/libvirt/libvirt.js';
import { storageProblems } from '../../host/heartbeat-disk/storage-problems.js';
import { volatileWarning } from '../../host/os/machine.js';
import { deviceKey } from '../../host/watchdog/devices.js';
import type { StatusReport } from '../../status/report.js';
import { AgentClient } from '../kit/agent-client.js';
import { section } from '../kit/format.js';
import {
  type ExitCode,
  exitCodes,
  type Paint,
  paintFor,
  print,
  printable,
  printJson,
  type Tone,
  withProgress,
} from '../kit/output.js';
import { readWatchdogs } from '../watchdog/list.js';
import { checks, diagnose, type Facts, type FileFacts, type Finding } from './checks.js';
import { type CorosyncFacts, corosyncFacts, linkAddresses, outputOf } from './corosync-facts.js';
import { allowedSleepModes } from './sleep-modes.js';
import { startGuardProblems } from './start-guard.js';

export interface DoctorOptions {
  readonly json: boolean;
  /** The agent's socket; null for the configured one. */
  readonly socket: string | null;
  /** The agent's configuration file, if the user named one. */
  readonly config: string | undefined;
}

export async function doctor({ json, socket, config }: DoctorOptions): Promise<ExitCode> {
  if (process.getuid?.() !== 0) {
    throw new HoldfastError('HF_FORBIDDEN', 'only root can run all checks: run this as root');
  }
  const findings = diagnose(await withProgress('the checks', collect(socket, config)));
  if (json) await printJson(findings);
  else await print(renderFindings(findings, paintFor()).join('\n'));
  return exitCodeFor(findings);
}

export function exitCodeFor(findings: readonly Finding[]): ExitCode {
  if (findings.some(({ level }) => level === 'problem')) return exitCodes.failed;
  return findings.some(({ level }) => level === 'warning') ? exitCodes.warned : exitCodes.done;
}

// ---- the facts ----

async function collect(socket: string | null, configFile: string | undefined): Promise<Facts> {
  const { config, problem } = loadConfigOrDefaults(configFile);
  const agent = await statusFrom(socket ?? config.socket);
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
    status: agent.status,
    isWitness: (await findSelf(corosync.corosyncConf?.nodes ?? []).catch(() => undefined))?.isWitness === true,
    agentProblems: [problem, agent.problem].filter((each) => each !== null),
    unitState: await outputOf('systemctl', 'show', '--property=UnitFileState', '--value', 'holdfast.service'),
    watchdogs,
    rivals: await rivalsFor(watchdogs.choice?.device ?? null, corosync.corosyncConf?.watchdogDevice ?? 'off'),
    ...corosync,
    volatileWarning: await volatileWarning(config.stateDir),
    files: (await Promise.all(files)).filter((file) => file !== null),
    isClockSynchronized: clock === null ? null : clock === 'yes',
    sleepModes: await allowedSleepModes(),
    moveProblems: await moveProblems(agent.status, migrateUriOf(config.migrateUri, agent.status?.options ?? {})),
    diskProblems: await diskProblems(agent.status, corosync),
    startGuardProblems: await guardProblems(agent.status),
  };
}

async function moveProblems(status: StatusReport | null, migrateUri: string): Promise<Facts['moveProblems']> {
  if (status?.proxmox !== undefined) return [];
  const self = status?.local.name;
  const nodes = (status?.nodes ?? []).filter(
    ({ name, state, isWitness }) => name !== self && state === 'online' && !isWitness,
  );
  const here = (status?.services ?? []).filter(({ sid, node }) => sid.startsWith('vm:') && node === self);
  const settings = { migrateUri, nodes: nodes.map(({ name }) => name), sids: here.map(({ sid }) => sid) };
  const bus = new Bus();
  return findMoveProblems(settings, new Libvirt(bus)).finally(() => bus.close());
}

async function guardProblems(status: StatusReport | null): Promise<Facts['startGuardProblems']> {
  // Proxmox VE itself keeps `qm` and `pct` from starting a managed guest.
  if (status?.proxmox !== undefined) return null;
  const types = status?.services.map(({ sid }) => typeOf(sid)).filter((type) => type === 'vm' || type === 'ct') ?? [];
  // The override is meant for when the agent does not answer.
  if (status === null && existsSync('/var/lib/holdfast/start-guard')) return startGuardProblems(['vm']);
  return types.length === 0 ? null : startGuardProblems(types);
}

async function diskProblems(status: StatusReport | null, corosync: CorosyncFacts): Promise<readonly Problem[]> {
  const own = status?.pulseDisk?.nodes.find(({ node }) => node === status.local.name);
  return own?.path == null ? [] : storageProblems(own.path, linkAddresses(corosync));
}

async function statusFrom(
  socket: string,
): Promise<{ readonly status: StatusReport | null; readonly problem: Problem | null }> {
  try {
    return { status: await new AgentClient(socket).get('/v1/status'), problem: null };
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    return { status: null, problem: error.problem };
  }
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

// ---- the output ----

const marks: Readonly<Record<Finding['level'], readonly [string, Tone]>> = {
  good: ['good', 'good'],
  note: ['note', 'faint'],
  warning: ['WARNING', 'notable'],
  problem: ['PROBLEM', 'bad'],
};
const markWidth = 9;

/** The first line is a summary, because monitoring shows only that. */
export function renderFindings(findings: readonly Finding[], paint: Paint): readonly string[] {
  const named = (level: Finding['level']) => findings.filter((each) => each.level === level).map(({ check }) => check);
  const count = (level: Finding['level']) => {
    const names = named(level);
    return names.length === 0 ? [] : [`${counted(names.length, level)} (${[...new Set(names)].join(', ')})`];
  };
  const summary = [...count('problem'), ...count('warning')].join(', ') || 'no problems found';
  const groups = Object.entries(checks).flatMap(([heading, group]) => {
    const found = group.flatMap(({ name }) => findings.filter(({ check }) => check === name));
    return section(
      heading,
      found.flatMap((finding) => renderFinding(finding, paint)),
    );
  });
  return [summary, ...groups];
}

function renderFinding({ check, level, text, remedy }: Finding, paint: Paint): readonly string[] {
  const [mark, tone] = marks[level];
  const line = `${paint(tone, mark)}${' '.repeat(markWidth - mark.length)}${check}: ${printable(text)}`;
  return remedy === null ? [line] : [line, `${' '.repeat(markWidth)}-> ${printable(remedy)}`];
}
