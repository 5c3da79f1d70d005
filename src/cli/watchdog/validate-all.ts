/** `holdfast watchdog validate --ssh`: validates the watchdogs of all nodes that need it, one at a time and this node last. */

import { HoldfastError } from '../../core/errors.js';
import { list } from '../../core/text.js';
import { meaningOf } from '../../status/protection.js';
import type { NodeStatus, StatusReport } from '../../status/report.js';
import { isHeardSince } from '../../status/running.js';
import { bySsh, type OnNode } from '../cluster/ssh.js';
import { AgentClient } from '../kit/agent-client.js';
import { printLines } from '../kit/answers.js';
import { type ExitCode, exitCodes } from '../kit/output.js';
import { polled } from '../kit/polling.js';
import { canAsk, requireYes } from '../kit/question.js';
import { type Validation, whenDispensable, whileEmpty } from '../nodes/evacuation.js';

export interface ValidateAllOptions {
  readonly socket: string;
  readonly yes: boolean;
  readonly timeoutS: number | null;
  /** Validates the watchdog of this node, and returns only if that has failed. */
  readonly validateOwn: () => Promise<ExitCode>;
  readonly onNode?: OnNode;
  readonly lookMs?: number;
}

/** A server may test its memory for a quarter of an hour before it boots. */
const returnMs = 1_200_000;
const changeMs = 30_000;
const lostConnection = 255;

export async function validateAllWatchdogs(options: ValidateAllOptions): Promise<ExitCode> {
  const client = new AgentClient(options.socket);
  const report = await client.get('/v1/status');
  refuseAbsent(report);
  const own = report.local.name;
  const names = report.nodes.filter(needsValidation).map(({ name }) => name);
  const others = names.filter((name) => name !== own);
  if (names.length === 0) {
    await printLines(["no node has a watchdog that needs validation: 'holdfast doctor' checks the rest"]);
    return exitCodes.done;
  }
  if (!options.yes) await confirm([...others, ...names.filter((name) => name === own)]);
  for (const name of others) await whileEvacuated(name, client, options, () => validateOther(name, client, options));
  if (others.length === names.length) return exitCodes.done;
  return whileEvacuated(own ?? '', client, options, async (wasEvacuated) => {
    const end = wasEvacuated ? `run 'holdfast maintenance disable ${own}', and ` : '';
    await printLines([
      `${own} is the last one: after its reset, ${end}'holdfast status' shows whether it is protected`,
    ]);
    return options.validateOwn();
  });
}

/** Keeps the node in maintenance meanwhile, if resources could run on it. */
async function whileEvacuated<T>(
  name: string,
  client: AgentClient,
  options: ValidateAllOptions,
  validate: (wasEvacuated: boolean) => Promise<T>,
): Promise<T> {
  const validation = validationOf(name, client, options);
  refuseAbsent(await client.get('/v1/status'));
  const before = await whenDispensable(validation);
  const node = before.nodes.find((each) => each.name === name);
  if (before.services.length === 0 || meaningOf(node?.protection).kind !== 'protected') return validate(false);
  return whileEmpty(before, validation, validate);
}

function validationOf(name: string, client: AgentClient, { lookMs }: ValidateAllOptions): Validation {
  return { client, name, timeoutMs: changeMs, lookMs, say: (text) => printLines([text]) };
}

function needsValidation({ protection }: NodeStatus): boolean {
  return meaningOf(protection).needsValidation === true;
}

function refuseAbsent({ nodes }: StatusReport): void {
  const absent = nodes.filter(({ protection }) => protection === null).map(({ name }) => name);
  if (absent.length > 0 || nodes.length === 0) {
    const what = `the agent of ${list(absent) || 'this node'} is not in the cluster`;
    throw new HoldfastError('HF_CONFLICT', `${what}: check 'holdfast status', and try again when all nodes are online`);
  }
}

async function confirm(names: readonly string[]): Promise<void> {
  if (!canAsk()) throw new HoldfastError('HF_ARGUMENT', `the validation resets ${list(names)}: add --yes to confirm`);
  await requireYes(
    `${list(names)} will be RESET, one at a time, after its evacuation and without a shutdown. Continue?`,
  );
}

async function validateOther(name: string, client: AgentClient, options: ValidateAllOptions): Promise<void> {
  const { onNode = bySsh, timeoutS } = options;
  const more = timeoutS === null ? '' : ` --timeout ${timeoutS}`;
  // The node itself refuses while resources may run on it. Those on the others need its vote and its replicas.
  refuseAbsent(await whenDispensable(validationOf(name, client, options)));
  await printLines([`${name} is being reset by its watchdog`]);
  const { status } = await onNode(name, `holdfast watchdog validate --yes --again${more}`);
  const remedy = "fix that, then repeat this command; 'holdfast doctor' says more";
  // If it works, the connection ends with the node.
  if (typeof status === 'number' && status !== lostConnection)
    throw new HoldfastError(
      'HF_WATCHDOG',
      `${name} was not reset, because its validation exited with ${status}: ${remedy}`,
    );
  const endedWallMs = Date.now();
  const isBack = (report: StatusReport): boolean =>
    report.nodes.some(
      (node) => node.name === name && node.protection !== null && isHeardSince(node, report, endedWallMs),
    );
  const read = () => client.get('/v1/status');
  const { last } = await polled({ ...options, waitMs: returnMs }, read, async (report) => isBack(report));
  if (!isBack(last)) throw new HoldfastError('HF_WATCHDOG', `${name} is not back yet: repeat this command when it is`);
  if (last.nodes.some((node) => node.name === name && needsValidation(node)))
    throw new HoldfastError(
      'HF_WATCHDOG',
      `the watchdog of ${name} is still not validated, or ssh has failed: ${remedy}`,
    );
  await printLines([`${name} is back, and ${last.nodes.find((node) => node.name === name)?.protection}`]);
}
