/** Describes what protects a node, and what it depends on, also when all is well. */

import { capitalized, list } from '../../core/text.js';
import { meaningOf } from '../../status/protection.js';
import type {
  FailureVerdict,
  FenceDeviceStatus,
  MonitoredPart,
  NodeStatus,
  StatusReport,
} from '../../status/report.js';
import { ifNodeFails } from '../../status/verdicts/failure.js';

export type Tone = 'good' | 'plain' | 'notable' | 'bad';

export interface DetailLine {
  readonly text: string;
  readonly tone: Tone;
  /** How much of it is in use, from 0 to 1. */
  readonly share?: number;
}

/** Something that protects a node, or that it depends on. */
export interface NodeDetail {
  readonly title: string;
  readonly lines: readonly DetailLine[];
}

const line = (tone: Tone, text: string): DetailLine => ({ tone, text });

export function nodeDetails(node: NodeStatus, status: StatusReport): NodeDetail[] {
  // The last report of a silent node says nothing about the present.
  const isHeard = node.name === status.local.name || (node.lastHeardAgoMs ?? Number.POSITIVE_INFINITY) < silentMs;
  const unknown = line('plain', isHeard ? 'Unknown: its agent does not report it' : 'Unknown: the node is unreachable');
  const known = (lines: readonly DetailLine[] | null): readonly DetailLine[] => (isHeard && lines ? lines : [unknown]);
  const load = { title: 'Load', lines: known(loadLines(node)) };
  if (node.isWitness) return [{ title: 'Role', lines: [line('plain', 'A witness votes, and runs nothing')] }, load];
  return [
    { title: 'Watchdog', lines: known(watchdogLines(node)) },
    { title: 'Fence devices', lines: fenceLines(status.fenceDevices.filter((device) => device.node === node.name)) },
    { title: 'Heartbeat disk', lines: [diskLine(node, status)] },
    { title: 'VM storage', lines: known(partLines(node.storage)) },
    { title: 'VM networks', lines: known(partLines(node.networks)) },
    load,
    ...(isHeard ? failoverDetail(node, status) : []),
  ];
}

/** Agents send a heartbeat every second. */
const silentMs = 5_000;

function watchdogLines({ watchdog, protection, lrm }: NodeStatus): DetailLine[] | null {
  if (protection === null) return null;
  const { kind, isComplete } = meaningOf(protection);
  const tone = isComplete ? 'good' : kind === 'unprotected' ? 'bad' : 'notable';
  const state = `${protection}, ${lrm === 'active' ? 'armed' : 'not armed'}`;
  return [line(tone, watchdog ? `${watchdog.device} (${watchdog.identity}): ${state}` : state)];
}

export function fenceLines(devices: readonly FenceDeviceStatus[]): DetailLine[] {
  if (devices.length === 0) return [line('plain', 'None')];
  return devices.map(({ id, agent, parameters: { ip }, state, problem, failures }) => {
    const name = `${id} (${ip ? `${agent}, ${ip}` : agent})`;
    if (state === 'new') return line('notable', `${name}: not validated, so it is not used`);
    if (state === 'doubted') return line('bad', `${name}: not used, because ${problem}`);
    const [first] = failures;
    if (first === undefined) return line('good', `${name}: validated`);
    return line('bad', `${name}: ${list(failures.map(({ node }) => node))} cannot use it, because it ${first.problem}`);
  });
}

function diskLine({ name }: NodeStatus, { pulseDisk }: StatusReport): DetailLine {
  const disk = pulseDisk?.nodes.find(({ node }) => node === name);
  if (disk === undefined) return line('plain', 'None');
  const { state, path, tookMs, problem } = disk;
  switch (state) {
    case 'ok': {
      const write = tookMs === null ? '' : `, a write takes ${Math.ceil(tookMs)} ms`;
      return line('good', `${path === null ? '' : `${path}: `}works${write}`);
    }
    case 'failed':
      return line('bad', `${path ?? 'It'} ${problem}`);
    case 'other':
      return line('bad', `${path ?? 'It'} is not the disk that the other nodes use`);
    case 'none':
      return line('notable', 'None, although other nodes have one');
    case 'unknown':
      return line('plain', 'Unknown: no other node confirms that it is heard there');
  }
}

const partStates = { ok: ['good', 'works'], failed: ['bad', 'failed'], unknown: ['plain', 'unknown'] } as const;

function partLines(parts: readonly MonitoredPart[] | undefined): DetailLine[] | null {
  if (parts === undefined) return null;
  if (parts.length === 0) return [line('plain', 'None monitored')];
  return parts.map(({ name, state, detail }) => {
    const [tone, word] = partStates[state];
    return line(tone, `${name}: ${word}${detail === null ? '' : ` (${detail})`}`);
  });
}

function loadLines({ load }: NodeStatus): DetailLine[] | null {
  if (load === null) return null;
  const { cpus, usedCpus, memoryBytes, usedMemoryBytes } = load;
  const gib = (bytes: number): string => (bytes / 2 ** 30).toFixed(1);
  const meter = (text: string, share: number): DetailLine => ({ tone: 'plain', text, share: Math.min(1, share || 0) });
  return [
    meter(`CPU: ${usedCpus.toFixed(1)} of ${cpus}`, usedCpus / cpus),
    meter(`Memory: ${gib(usedMemoryBytes)} of ${gib(memoryBytes)} GiB`, usedMemoryBytes / memoryBytes),
  ];
}

const outcomeTones: Readonly<Record<FailureVerdict['outcome'], Tone>> = {
  unknown: 'plain',
  suspended: 'notable',
  'no-quorum': 'bad',
  'no-commit': 'bad',
  idle: 'good',
  unfenced: 'bad',
  failover: 'good',
};

function failoverDetail(node: NodeStatus, status: StatusReport): NodeDetail[] {
  if (node.failover === undefined || node.quorumLeft === null) return [];
  const verdict = ifNodeFails(status, node);
  const words = verdict.outcome === 'unknown' ? `Unknown: ${verdict.text}` : capitalized(verdict.text);
  return [{ title: 'If it fails now', lines: [line(toneOfFailure(verdict), words)] }];
}

export function toneOfFailure({ outcome, stranded, onlyReplicas }: FailureVerdict): Tone {
  const tone = outcomeTones[outcome];
  return tone === 'good' && stranded.length + onlyReplicas.length > 0 ? 'notable' : tone;
}
