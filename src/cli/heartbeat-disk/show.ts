/** `holdfast disk`: shows the heartbeat disk, and the storage that could serve as one. */

import { textsOf } from '../../core/problem.js';
import { list } from '../../core/text.js';
import { storageProblems } from '../../host/heartbeat-disk/storage-problems.js';
import { measureWrite } from '../../host/heartbeat-disk/write-time.js';
import type { DiskCandidate, DiskReport, NodeHeartbeatDisk } from '../../status/report.js';
import { corosyncFacts, linkAddresses } from '../doctor/corosync-facts.js';
import type { CommonOptions } from '../kit/agent-client.js';
import { ask } from '../kit/answers.js';
import { section, shellWord } from '../kit/format.js';
import {
  type ExitCode,
  exitCodes,
  type Paint,
  paintFor,
  print,
  printable,
  printJson,
  withProgress,
} from '../kit/output.js';
import { heartbeatDiskLine } from '../status/render.js';

/** A candidate that this node has examined. */
export interface ExaminedCandidate extends DiskCandidate {
  /** The problems that would make it ineffective, each with a remedy. */
  readonly problems: readonly string[];
  /** The slowest of three writes; null if it was not measured, as on block devices. */
  readonly writeMs: number | null;
}

export interface ExaminedDisks extends DiskReport {
  readonly candidates: readonly ExaminedCandidate[];
}

export async function listDisks({ socket, json }: CommonOptions): Promise<ExitCode> {
  const report = await ask(socket, '/v1/disks');
  const disks = { ...report, candidates: await withProgress('the storage', examine(report.candidates)) };
  if (json) await printJson(disks);
  else await print(renderDisks(disks, paintFor()).join('\n'));
  const isFaulty = report.pulseDisk?.nodes.some(({ state }) => state !== 'ok');
  return isFaulty ? exitCodes.failed : exitCodes.done;
}

async function examine(candidates: readonly DiskCandidate[]): Promise<ExaminedCandidate[]> {
  const links = linkAddresses(await corosyncFacts());
  return Promise.all(
    candidates.map(async (candidate) => {
      const { path, against, missingOn } = candidate;
      if (against.length > 0 || missingOn.length > 0) return { ...candidate, problems: [], writeMs: null };
      const problems = textsOf(await storageProblems(path, links));
      // Writing to a device would damage the data on it.
      const took = path.startsWith('/dev/') ? null : await measureWrite(path);
      if (took !== 'late') return { ...candidate, problems, writeMs: took };
      const late = `${path} does not answer: check the storage and the path to it`;
      return { ...candidate, problems: [...problems, late], writeMs: null };
    }),
  );
}

// ---- the output ----

/** More lines than this would hide the others. */
const maxUnsuitable = 10;

export function renderDisks({ pulseDisk, candidates }: ExaminedDisks, paint: Paint): readonly string[] {
  const others = candidates.filter(({ path }) => pulseDisk?.nodes.every((node) => node.path !== path) ?? true);
  const suitable = others.filter(({ against, missingOn }) => against.length === 0 && missingOn.length === 0);
  const unsuitable = others.filter((candidate) => !suitable.includes(candidate));
  const rest = unsuitable.length - maxUnsuitable;
  const lines = [
    ...(pulseDisk === null ? ['no node has a heartbeat disk'] : heartbeatDiskLine({ pulseDisk }, paint)),
    ...(pulseDisk?.nodes ?? []).map((node) => `\t${nodeLine(node, paint)}`),
    ...group(
      'storage that all nodes share',
      suitable.flatMap((candidate) => suitableLines(candidate, paint)),
    ),
    ...group('storage that is currently unsuitable as the heartbeat disk', [
      ...unsuitable.slice(0, maxUnsuitable).map(unsuitableLine),
      ...(rest > 0 ? [`${rest} more: --json lists them`] : []),
    ]),
  ];
  return pulseDisk === null ? [...lines, ...nextStep(suitable)] : lines;
}

function group(heading: string, lines: readonly string[]): readonly string[] {
  return lines.length === 0 ? [] : section(heading, lines);
}

export function nodeLine(
  { node, state, isUnreachable, path, tookMs, problem }: NodeHeartbeatDisk,
  paint: Paint,
): string {
  const where = path === null ? '' : `${path} `;
  const texts: Readonly<Record<NodeHeartbeatDisk['state'], string>> = {
    ok: `${where}${paint('good', 'OK')}${tookMs === null ? '' : ` (${Math.ceil(tookMs)} ms)`}`,
    failed: `${where}${paint('bad', 'FAILED')}: it ${problem}`,
    other: `${where}${paint('bad', 'is not the same disk')} as on the other nodes`,
    none: paint('notable', 'none is configured'),
    unknown: `${where}${paint('notable', 'UNKNOWN')}: ${isUnreachable ? 'it is unreachable' : 'no other node confirms that it is heard through the disk'}`,
  };
  return `${printable(node)}: ${texts[state]}`;
}

function suitableLines({ id, path, writeMs, problems }: ExaminedCandidate, paint: Paint): readonly string[] {
  const facts = [
    ...(path.endsWith(id) ? [] : [id]),
    ...(writeMs === null ? [] : [`a write takes ${Math.ceil(writeMs)} ms`]),
    // udev does not notice what another host writes.
    ...(path.startsWith('/dev/') ? ["may be in use: only 'holdfast disk set' checks its content"] : []),
  ];
  return [
    printable(`${path}${facts.length === 0 ? '' : ` (${facts.join(', ')})`}`),
    ...problems.map((problem) => `\t${paint('notable', 'WARNING:')} ${printable(problem)}`),
  ];
}

function unsuitableLine({ path, against, missingOn }: DiskCandidate): string {
  const missing = missingOn.length === 0 ? [] : [`it is missing on ${list(missingOn)}`];
  return printable(`${path}: ${[...against, ...missing].join('; ')}`);
}

function nextStep(suitable: readonly ExaminedCandidate[]): readonly string[] {
  const best = suitable.find(({ problems }) => problems.length === 0);
  if (best === undefined) {
    return ["no suitable storage was found: see 'Choosing a disk' in holdfast-heartbeat-disk(7)"];
  }
  return [`to use the first suitable one, run: holdfast disk set ${shellWord(best.path)}`];
}
