/** `holdfast disk set`: prepares a heartbeat disk, makes it the cluster's, and waits until the nodes hear each other on it. */

import { resolve } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { list } from '../../core/text.js';
import type { NodeHeartbeatDisk, StatusReport } from '../../status/report.js';
import { AgentClient, type Change } from '../kit/agent-client.js';
import { printAnswer } from '../kit/answers.js';
import { type ChangeOptions, change, interruptibly, made } from '../kit/changes.js';
import { type ExitCode, exitCodes, paintFor, printable, warn } from '../kit/output.js';
import { polled } from '../kit/polling.js';
import { renderPreview } from '../kit/preview.js';
import { asStep } from '../kit/waiting.js';
import { prepared } from './prepare.js';
import { nodeLine } from './show.js';

export interface SetSteps {
  readonly prepare: (path: string) => Promise<{ readonly warnings: readonly string[] }>;
  /** A node that is not heard is reported after 12 s, and its report takes up to 10 s more. The rest is for slow hosts. */
  readonly waitMs: number;
  readonly pollMs: number;
}

const realSteps: SetSteps = { prepare: prepared, waitMs: 60_000, pollMs: 500 };

export function diskChange(path: string): Change {
  return {
    path: '/v1/options',
    body: { heartbeatDisk: path },
    done: () =>
      path === '' ? 'the cluster option names no heartbeat disk now' : `the heartbeat disk is ${printable(path)}`,
  };
}

export async function setDisk(typed: string, options: ChangeOptions, steps = realSteps): Promise<ExitCode> {
  const path = resolve(typed);
  const wanted = diskChange(path);
  const client = new AgentClient(options.socket);
  const unlessUnprepared = (error: unknown): null => {
    if (error instanceof HoldfastError && error.code === 'HF_UNPREPARED') return null;
    throw error;
  };
  if (options.dryRun) {
    const code = await change(wanted, options).catch(unlessUnprepared);
    const preview = { refused: null, before: {}, after: {}, moves: [], unplaced: [], staying: [] };
    const warnings = [`${path} would be prepared first, unless it has other data`];
    if (code === null)
      await printAnswer({ ...preview, warnings }, options.json, () =>
        renderPreview({ ...preview, warnings }, paintFor()),
      );
    return code ?? exitCodes.done;
  }
  // The disk is not written to unless the cluster would accept it.
  await client.preview(wanted.path, wanted.body, options.timeoutMs).catch(unlessUnprepared);
  const { heartbeatDisk: previous } = await client.get('/v1/options');
  const { warnings } = await steps.prepare(path);
  const answer = await made(wanted, options);
  const interrupted = "interrupted: the heartbeat disk is set, and 'holdfast disk' shows whether it works";
  const status = await interruptibly('the nodes', interrupted, settled(client, path, steps));
  const nodes = status.pulseDisk?.nodes ?? [];
  const broken = nodes.filter((each) => each.path === path && (each.state === 'failed' || each.state === 'other'));
  if (previous !== path && broken.length > 0 && status.pulseDisk?.isReachedByMajority === false) {
    await made(asStep(diskChange(previous)), options);
    throw unusable(path, broken);
  }
  const all = [...warnings, ...answer.warnings, ...overrides(path, nodes)];
  await printAnswer({ ...answer, path, unchanged: previous === path, nodes, warnings: all }, options.json, () => [
    wanted.done(''),
    ...nodes.map((node) => `\t${nodeLine(node, paintFor())}`),
  ]);
  if (!options.json) for (const warning of all) warn(warning);
  return nodes.length > 0 && nodes.every(({ state }) => state === 'ok') ? exitCodes.done : exitCodes.failed;
}

/** Returns the status once all online nodes use the disk, or when the time is up. */
async function settled(client: AgentClient, path: string, { waitMs, pollMs }: SetSteps): Promise<StatusReport> {
  const isDone = async (status: StatusReport): Promise<boolean> => {
    const isUp = ({ node }: NodeHeartbeatDisk): boolean =>
      status.nodes.some(({ name, state }) => name === node && (state === 'online' || state === 'maintenance'));
    return status.pulseDisk?.nodes.filter(isUp).every((each) => each.path === path && each.state === 'ok') === true;
  };
  return (await polled({ waitMs, lookMs: pollMs }, () => client.get('/v1/status'), isDone)).last;
}

function unusable(path: string, broken: readonly NodeHeartbeatDisk[]): HoldfastError {
  const problem = broken[0]?.problem ?? 'is not the same storage as on this node: mount the same storage there';
  const where = list(broken.map(({ node }) => node));
  return new HoldfastError(
    'HF_CONFLICT',
    `the heartbeat disk was not changed, because on ${where}, ${path} ${problem}`,
  );
}

function overrides(path: string, nodes: readonly NodeHeartbeatDisk[]): string[] {
  const others = nodes.filter((each) => each.path !== null && each.path !== path && each.state !== 'unknown');
  if (others.length === 0) return [];
  const remedy = "unless that is the same disk, remove the key there and run 'systemctl restart holdfast'";
  return [`heartbeatDisk in holdfast.conf overrides this on ${list(others.map(({ node }) => node))}: ${remedy}`];
}
