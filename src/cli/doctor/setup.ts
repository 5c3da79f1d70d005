/**
 * Finds what was never set up, and what a node's holdfast.conf overrides. A cluster is safe without a heartbeat disk,
 * fence devices or notifications, so their absence is a note, and does not change the exit code.
 */

import { type Problem, problem, withoutRemedy } from '../../core/problem.js';
import { clusterOptions, defaultOptions } from '../../core/state/settings.js';
import { list, plural } from '../../core/text.js';
import type { Config } from '../../host/config.js';
import type { DiskCandidate, StatusReport } from '../../status/report.js';

export interface SetupFacts {
  /** Null if the agent does not answer. */
  readonly status: StatusReport | null;
  readonly config: Pick<Config, 'fenceBoundMs' | 'heartbeatDisk' | 'migrateUri' | 'notify'>;
  readonly hasClusterChannel: boolean;
  /** The most suitable first. */
  readonly diskCandidates: readonly DiskCandidate[];
}

type Missing = Problem & { readonly missing: string };

export function missingDisk({ status, diskCandidates }: SetupFacts): Missing[] {
  if (status?.pulseDisk !== null) return [];
  const usable = diskCandidates.find(({ against, missingOn }) => against.length === 0 && missingOn.length === 0);
  const text = 'there is no heartbeat disk, so a total network outage resets every node that runs resources';
  const remedy = `run 'holdfast disk set ${usable?.path ?? 'PATH'}'${usable ? '' : ' with a shared device or directory'}`;
  return [{ ...problem(text, remedy), missing: 'heartbeat disk' }];
}

export function missingFenceDevices({ status }: SetupFacts): Missing[] {
  const { fenceDevices = [], nodes = [] } = status ?? {};
  const without = nodes
    .filter(({ isWitness, state }) => !isWitness && state !== 'gone')
    .map(({ name }) => name)
    .filter((name) => !fenceDevices.some(({ node }) => node === name));
  if (without.length === 0) return [];
  const text = `${list(without)} ${plural(without.length, 'has', 'have')} no fence device, so a failover waits for the watchdog`;
  const areVms = nodes.some(({ name, vmUuid }) => without.includes(name) && vmUuid !== undefined);
  const remedy = `run 'holdfast fence scan --add ${areVms ? '--libvirt HOST' : '--ssh username=USER'}', then 'holdfast fence validate --all'`;
  return [{ ...problem(text, remedy), missing: 'fence devices' }];
}

export function missingChannel({ status, config: { notify }, hasClusterChannel }: SetupFacts): Missing[] {
  if (status === null || hasClusterChannel || notify.command !== null || notify.webhook !== null) return [];
  const remedy = "run 'holdfast notify set webhook', or 'holdfast notify set command PROGRAM'";
  return [{ ...problem('there is no channel, so failures raise no alert', remedy), missing: 'notifications' }];
}

export function shorterBound({ status }: SetupFacts): Problem[] {
  const advice = status?.shorterBound;
  if (advice === undefined) return [];
  return [problem(`${withoutRemedy(advice)}, but ${advice.costs.join('; ')}`, `to accept that, ${advice.remedy}`)];
}

type Override = readonly ['warning' | 'note', Problem];

/** Each key of holdfast.conf with its cluster option, and the option's unit in that of the key. */
const overridden = [
  ['fenceBoundMs', 'fenceBoundS', 1_000],
  ['heartbeatDisk', 'heartbeatDisk', 1],
  ['migrateUri', 'migrateUri', 1],
] as const;

export function overrides({ status, config }: SetupFacts): Override[] {
  const ownDisk = status?.pulseDisk?.nodes.find(({ node }) => node === status.local.name);
  return overridden.flatMap(([key, option, unit]): Override[] => {
    const [own, common = defaultOptions[option]] = [config[key], status?.options[option]];
    const isSame = own === (typeof common === 'number' ? common * unit : common);
    if (own === null || common === defaultOptions[option] || isSame) return [];
    const text = `holdfast.conf sets ${key} to ${own}, which overrides the cluster option ${clusterOptions[option].pveName}=${common}`;
    // The key exists for a node that has the same disk under another path.
    const others = status?.pulseDisk?.nodes.filter(({ path, state }) => path === common && state === 'ok') ?? [];
    if (key === 'heartbeatDisk' && ownDisk?.state === 'ok' && ownDisk.path === own && others.length > 0) {
      return [['note', problem(`${text}, but it is the same disk`)]];
    }
    return [['warning', problem(text, `remove ${key} from holdfast.conf, then run 'systemctl restart holdfast'`)]];
  });
}
