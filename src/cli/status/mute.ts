/** `holdfast mute`: accepts the risk of a warning, or lists the muted ones. */

import { answerMs } from '../../agent/host-checks.js';
import { replyMs } from '../../agent/inquiries.js';
import { HoldfastError } from '../../core/errors.js';
import { list } from '../../core/text.js';
import { localTime } from '../../host/os/local-time.js';
import { isInForce, type Mute, parseMutes } from '../../status/warnings/mutes.js';
import type { Row } from '../../status/warnings/row.js';
import { isWarningCode, warningTable } from '../../status/warnings/table.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { ask, printAnswer } from '../kit/answers.js';
import { type ChangeOptions, change } from '../kit/changes.js';
import { type ExitCode, exitCodes, printable, warn, withProgress } from '../kit/output.js';

export interface MuteRequest {
  readonly code: string;
  readonly names: readonly string[];
  /** Also what the warning is about in the future. */
  readonly isForAll: boolean;
  readonly forMs: number | undefined;
}

/** Without names, it mutes what the warning is about now, on all nodes. */
export async function mute({ code, names, isForAll, forMs }: MuteRequest, options: ChangeOptions): Promise<ExitCode> {
  if (isForAll && names.length > 0)
    throw new HoldfastError('HF_ARGUMENT', '--all covers every name: leave out one of them');
  const path = '/v1/warnings/mute';
  const client = new AgentClient(options.socket);
  // This refuses a mistyped code.
  await client.preview(path, { code }, options.timeoutMs);
  const { nodes, services, fenceDevices } = await client.get('/v1/status');
  const shown = isForAll ? [] : await withProgress('the nodes', occurrencesOf(code, names.length > 0, options));
  const present = [...new Set(shown.flatMap((each) => each.subjects))];
  if (shown.length === 0 && names.length === 0 && !isForAll) {
    const remedy = 'name what it will be about, or add --all';
    throw new HoldfastError('HF_NOT_FOUND', `no node has the warning ${code} now: ${remedy}`);
  }
  const subjects = isForAll || names.length > 0 ? names : present;
  const unmuted = [...new Set(shown.flatMap((each) => (each.isMuted ? [] : each.subjects)))];
  const others = subjects.length === 0 ? [] : unmuted.filter((each) => !subjects.includes(each));
  if (others.length > 0) warn(`${code} is still shown for ${list(others)}`);
  const known = [
    ...present,
    ...nodes.map(({ name }) => name),
    ...services.map(({ sid }) => sid),
    ...fenceDevices.map(({ id }) => id),
  ];
  for (const name of names.filter((each) => !known.includes(each)))
    warn(
      `there is no node, resource or fence device "${name}", so that mutes nothing yet: use the full name, such as vm:100`,
    );
  if (rowOf(code)?.onlyIn === 'health')
    warn(`this mutes ${code} in 'holdfast health' and 'holdfast doctor', but the status still shows it`);
  const untilMs = forMs === undefined ? undefined : Date.now() + forMs;
  const done = (): string => `muted ${textOf({ code, subject: list(subjects), untilMs: untilMs ?? null })}`;
  return change({ path, body: { code, subjects, untilMs }, done }, options);
}

function rowOf(code: string): Row | undefined {
  return isWarningCode(code) ? warningTable[code] : undefined;
}

interface Occurrence {
  readonly subjects: readonly string[];
  readonly isMuted: boolean;
}

/** @param isOptional the user has named the subjects, so the checks of `doctor` are not worth their time */
async function occurrencesOf(code: string, isOptional: boolean, { socket }: CommonOptions): Promise<Occurrence[]> {
  const client = new AgentClient(socket);
  if (rowOf(code)?.onlyIn === 'doctor') {
    const { findings } = isOptional ? { findings: [] } : await client.get('/v1/doctor', {}, answerMs + 10_000);
    return findings.flatMap((each) =>
      each.code === code ? { subjects: each.nodes, isMuted: each.isMuted === true } : [],
    );
  }
  const { warnings, unknown } = await client.get('/v1/warnings', {}, 2 * replyMs);
  if (!isOptional) for (const { node, reason } of unknown) warn(`${node} was not asked, because ${reason}`);
  return warnings.flatMap(({ code: its, subjects, mutedUntilMs }) =>
    its === code ? { subjects, isMuted: mutedUntilMs !== undefined } : [],
  );
}

export async function listMutes({ socket, json }: CommonOptions): Promise<ExitCode> {
  const { options, wallMs } = await ask(socket, '/v1/status');
  const mutes = parseMutes(options.mutedWarnings).filter((each) => isInForce(each, wallMs));
  await printAnswer({ mutes }, json, () => (mutes.length === 0 ? ['no warning is muted'] : mutes.map(textOf)));
  return exitCodes.done;
}

function textOf({ code, subject, untilMs }: Mute): string {
  return printable(`${code} for ${subject || 'everything'}${untilMs === null ? '' : `, until ${localTime(untilMs)}`}`);
}
