/** Evacuates a node, and follows the verdict on whether it may be powered off. */

import type { ChangeAnswer } from '../../api/answers.js';
import { HoldfastError } from '../../core/errors.js';
import type { StatusReport } from '../../status/report.js';
import { awaitsResync, maySwitchOff, type PowerOffAnswer, whyNeeded } from '../../status/verdicts/power-off.js';
import { type AgentClient, segment } from '../kit/agent-client.js';
import { polled } from '../kit/polling.js';
import { commitStep, retried, unlessMade } from '../kit/waiting.js';

interface Following {
  readonly waitMs: number;
  readonly lookMs?: number | undefined;
  /** Sees each status. Resolves with false if the wait has to continue although there is an answer. */
  readonly onStatus: (report: StatusReport, answer: PowerOffAnswer) => Promise<boolean>;
}

/** Polls the cluster until there is an answer, the timeout expires or the user interrupts. */
export async function followVerdict(client: AgentClient, name: string, { onStatus, ...times }: Following) {
  let askedWallMs: number | undefined;
  const read = async () => {
    const report = await client.get('/v1/status');
    askedWallMs ??= report.wallMs;
    return { report, answer: maySwitchOff(report, name, askedWallMs) };
  };
  let before: string | null = null;
  const { last, isInterrupted } = await polled(times, read, async ({ report, answer }) => {
    // A node that leaves or joins can make a refusal wrong for a moment.
    const isSure = answer.maySwitchOff === true || (answer.maySwitchOff === false && answer.answer === before);
    before = answer.answer;
    return (await onStatus(report, answer)) && isSure;
  });
  return { ...last, isInterrupted };
}

/** Live-migrating the resources of a node takes minutes. */
const emptyMs = 1_800_000;
/** A vote that is unusable for longer needs the operator. */
const settleMs = 60_000;

export interface Validation {
  readonly client: AgentClient;
  readonly name: string;
  readonly timeoutMs: number;
  readonly lookMs?: number | undefined;
  readonly say: (text: string) => Promise<unknown>;
  /** True if the cluster ends the maintenance by itself. */
  readonly hasEndedMaintenance?: () => boolean;
}

/**
 * Returns why a vote is unusable, if this node is needed in its place; null otherwise. The cluster refuses a power-off that
 * ends its quorum even if no resource would suffer.
 */
function missingVote(report: StatusReport, name: string): string | null {
  const endsQuorum = report.nodes.some((node) => node.name === name && node.quorumLeft === 'none');
  if (!endsQuorum && whyNeeded(report, name) === null) return null;
  return report.nodes.find((node) => node.name !== name && node.voteProblem)?.voteProblem?.text ?? null;
}

/** Returns a test for whether a missing vote may still settle. */
function votePatience(name: string): (report: StatusReport) => boolean {
  let firstWallMs: number | undefined;
  return (report) => {
    if (missingVote(report, name) === null) return false;
    firstWallMs ??= report.wallMs;
    return report.wallMs - firstWallMs < settleMs;
  };
}

/**
 * Returns a status in which the other nodes can do without this one. It waits for what the reset of the previous node has
 * caused: a resync, or a vote that is unusable while the node joins or its disk is busy with the boot.
 * @throws HF_CONFLICT
 */
export async function whenDispensable({ client, name, lookMs, say }: Validation): Promise<StatusReport> {
  let isSaid = false;
  const read = () => client.get('/v1/status');
  const awaitsVote = votePatience(name);
  const { last, isInterrupted } = await polled({ waitMs: emptyMs, lookMs }, read, async (report) => {
    if (!awaitsResync(report, name) && !awaitsVote(report)) return true;
    if (!isSaid) await say(whyNeeded(report, name) ?? `the quorum needs ${name}, because ${missingVote(report, name)}`);
    isSaid = true;
    return false;
  });
  const need = isInterrupted ? `${name} was not reset: interrupted` : whyNeeded(last, name);
  if (need !== null) throw new HoldfastError('HF_CONFLICT', need);
  return last;
}

function maintenance(name: string, enabled: boolean) {
  return { path: `/v1/nodes/${segment(name)}/maintenance`, body: { enabled } };
}

/** Returns false if someone else has begun it since the last status. It is then theirs to end. */
async function beginMaintenance({ client, name, timeoutMs, say }: Validation): Promise<boolean> {
  let begun: ChangeAnswer | null;
  let isFirstTry = true;
  try {
    begun = await commitStep(client, maintenance(name, true), timeoutMs);
  } catch (error) {
    const code = error instanceof HoldfastError ? error.code : null;
    if (code === 'HF_EXISTS') return false;
    if (code !== 'HF_OUTCOME_UNKNOWN') throw error;
    isFirstTry = false;
    begun = await retried(client, maintenance(name, true), timeoutMs).catch(unlessMade);
  }
  if (begun?.unchanged && isFirstTry) return false;
  await say(`${name} is being evacuated: its resources move to other nodes`);
  for (const warning of begun?.warnings ?? []) await say(warning);
  return true;
}

async function endMaintenance({ client, name, timeoutMs, say }: Validation): Promise<void> {
  await retried(client, maintenance(name, false), timeoutMs).catch(unlessMade);
  await say(`${name} accepts resources again`);
}

/**
 * Resets a node for a validation once it may be powered off, and keeps it in maintenance meanwhile.
 * @param reset learns whether the maintenance was begun for it
 */
export async function whileEmpty<Result>(
  before: StatusReport,
  validation: Validation,
  reset: (isEvacuated: boolean) => Promise<Result>,
): Promise<Result> {
  const { client, name, lookMs, hasEndedMaintenance } = validation;
  const nodeIn = ({ nodes }: StatusReport) => nodes.find((node) => node.name === name);
  const isOwn = nodeIn(before)?.maintenance !== true && (await beginMaintenance(validation));
  try {
    const awaitsVote = votePatience(name);
    // The watchdog stays armed for some seconds after the last resource.
    const onStatus = async (report: StatusReport, { maySwitchOff }: PowerOffAnswer) =>
      maySwitchOff === false ? !awaitsVote(report) : nodeIn(report)?.lrm !== 'active';
    const { report, answer, isInterrupted } = await followVerdict(client, name, { waitMs: emptyMs, lookMs, onStatus });
    if (isInterrupted || answer.maySwitchOff !== true)
      throw new HoldfastError('HF_CONFLICT', `${name} was not reset: ${isInterrupted ? 'interrupted' : answer.answer}`);
    if (nodeIn(report)?.state !== 'maintenance')
      throw new HoldfastError('HF_CONFLICT', `${name} is unreachable: bring it back first`);
    return await reset(isOwn);
  } finally {
    if (isOwn && !hasEndedMaintenance?.()) await endMaintenance(validation);
  }
}
