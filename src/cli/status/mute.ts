/** `holdfast mute`: accepts the risk of a warning, or lists the muted ones. */

import { HoldfastError } from '../../core/errors.js';
import { list } from '../../core/text.js';
import { localTime } from '../../host/os/local-time.js';
import { isInForce, type Mute, parseMutes } from '../../status/warnings/mutes.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { ask, printAnswer } from '../kit/answers.js';
import { type ChangeOptions, change } from '../kit/changes.js';
import { type ExitCode, exitCodes, printable, warn } from '../kit/output.js';

export interface MuteRequest {
  readonly code: string;
  readonly names: readonly string[];
  /** Also what the warning is about in the future. */
  readonly isForAll: boolean;
  readonly forMs: number | undefined;
}

/** Without names, it mutes only what the warning is about now. */
export async function mute({ code, names, isForAll, forMs }: MuteRequest, options: ChangeOptions): Promise<ExitCode> {
  if (isForAll && names.length > 0)
    throw new HoldfastError('HF_ARGUMENT', '--all covers every name: leave out one of them');
  const path = '/v1/warnings/mute';
  const client = new AgentClient(options.socket);
  const { warnings, mutedWarnings, nodes, services, fenceDevices } = await client.get('/v1/status');
  const shown = [...warnings, ...mutedWarnings].filter((each) => each.code === code);
  const present = [...new Set(shown.flatMap((each) => each.subjects))];
  if (shown.length === 0 && names.length === 0 && !isForAll) {
    // This refuses a mistyped code.
    await client.preview(path, { code }, options.timeoutMs);
    const remedy = 'run this on the node that has it, name what it will be about, or add --all';
    throw new HoldfastError('HF_NOT_FOUND', `this node has no warning ${code} now: ${remedy}`);
  }
  const subjects = isForAll || names.length > 0 ? names : present;
  const others = subjects.length === 0 ? [] : present.filter((each) => !subjects.includes(each));
  if (others.length > 0) warn(`${code} is also about ${list(others)}, and is shown until that is muted too`);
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
  const untilMs = forMs === undefined ? undefined : Date.now() + forMs;
  const done = (): string => `muted ${textOf({ code, subject: list(subjects), untilMs: untilMs ?? null })}`;
  return change({ path, body: { code, subjects, untilMs }, done }, options);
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
