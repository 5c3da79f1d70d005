/** `holdfast health`: a monitoring plugin (https://www.monitoring-plugins.org/doc/guidelines.html). */

import { HoldfastError } from '../../core/errors.js';
import type { Health } from '../../status/health-check.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { printAnswer } from '../kit/answers.js';
import { asResult } from '../kit/failures.js';
import { type ExitCode, printable } from '../kit/output.js';

type Verdict = Omit<Health, 'status'> & { readonly status: Health['status'] | 'unknown' };

const pluginCodes = { ok: 0, warning: 1, critical: 2, unknown: 3 } as const;

export async function health({ socket, json }: CommonOptions): Promise<ExitCode> {
  const answer = await new AgentClient(socket).get('/v1/health').catch(asResult);
  const verdict = answer instanceof HoldfastError ? verdictOn(answer) : answer;
  await printAnswer(verdict, json, () => [lineOf(verdict)]);
  return pluginCodes[verdict.status];
}

/** A node without its agent is not protected. Any other error is a fault of the check. */
function verdictOn({ code, message }: HoldfastError): Verdict {
  return { status: code === 'HF_UNREACHABLE' ? 'critical' : 'unknown', text: message, warnings: [], muted: 0 };
}

/** A bar separates the performance data, so the text must have none. */
function lineOf({ status, text, warnings, muted }: Verdict): string {
  const problems = warnings.filter(({ level }) => level === 'problem').length;
  const data = `problems=${problems};;0;0 warnings=${warnings.length - problems};0;;0 muted=${muted};;;0`;
  return `HOLDFAST ${status.toUpperCase()} - ${printable(text).replaceAll('|', '/')} | ${data}`;
}
