/** `holdfast incidents`: shows what has happened, for example last night, and who changed what. */

import { HoldfastError } from '../../core/errors.js';
import { counted } from '../../core/text.js';
import { localTime } from '../../host/os/local-time.js';
import type { Incident } from '../../incidents/story.js';
import { shownIncidents } from '../../status/problems/incidents.js';
import type { StatusReport } from '../../status/report.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { ask, printAnswer } from '../kit/answers.js';
import { type ExitCode, exitCodes, type Paint, paintFor, printable } from '../kit/output.js';

export interface IncidentsOptions extends CommonOptions {
  readonly sinceMs: number;
  /** Only these. */
  readonly ids: readonly string[];
}

const answerMs = 30_000;

export async function incidents({ socket, json, sinceMs, ids }: IncidentsOptions): Promise<ExitCode> {
  const query = `since=${ids.length > 0 ? 0 : Math.max(0, Math.floor(sinceMs))}`;
  const answer = await ask(socket, '/v1/incidents', { query });
  const chosen = answer.incidents.filter(({ id }) => ids.length === 0 || ids.includes(id));
  const missing = ids.find((id) => !chosen.some((each) => each.id === id));
  if (missing !== undefined) {
    throw new HoldfastError(
      'HF_NOT_FOUND',
      `there is no incident ${missing}: 'holdfast incidents --since 52w' lists them all`,
    );
  }
  const paint = paintFor();
  await printAnswer({ incidents: chosen }, json, () =>
    ids.length > 0 ? chosen.flatMap((each) => renderIncident(each, paint)) : renderIncidents(chosen, sinceMs, paint),
  );
  return exitCodes.done;
}

export async function acknowledge({ socket, json }: CommonOptions, ids: readonly string[]): Promise<ExitCode> {
  const body = ids.length === 0 ? {} : { ids };
  const answer = await new AgentClient(socket).act('/v1/incidents/acknowledge', body, answerMs);
  await printAnswer(answer, json, () => renderAcknowledged(answer.acknowledged, 'incident'));
  return exitCodes.done;
}

export function renderAcknowledged(count: number, what: string): string[] {
  return [count === 0 ? 'there was nothing to acknowledge' : `acknowledged ${counted(count, what)}`];
}

export function shownUnseen({ incidents }: Pick<StatusReport, 'incidents'>): StatusReport['incidents'] {
  return incidents.slice(-shownIncidents);
}

/** Returns the newest unacknowledged failures, for the status. */
export function renderUnseen({ incidents }: Pick<StatusReport, 'incidents'>, paint: Paint): readonly string[] {
  const lines = shownUnseen({ incidents }).map(({ beganMs, endedMs, title, outcome }) => {
    const mark = paint(endedMs === null ? 'bad' : 'notable', 'INCIDENT:');
    return `${mark} ${localTime(beganMs)} ${printable([title, outcome].filter((part) => part !== null).join('; '))}`;
  });
  const rest = incidents.length - lines.length;
  const hint = `${rest > 0 ? `${rest} more: ` : ''}run 'holdfast incidents' for details; add --ack to dismiss them`;
  return lines.length === 0 ? [] : [...lines, paint('faint', hint)];
}

/** A longer series of changes by one user, such as from a script, is collapsed into one line. */
const mostChanges = 5;
const pauseMs = 60_000;

export function renderIncidents(all: readonly Incident[], sinceMs: number, paint: Paint): readonly string[] {
  if (all.length === 0) return [`nothing has happened since ${localTime(sinceMs)}`];
  const unseen = all.filter(({ kind, acknowledged }) => kind === 'failure' && acknowledged === null).length;
  const hint = `${unseen === 1 ? 'one failure is' : `${unseen} failures are`} not acknowledged: run 'holdfast incidents --ack'`;
  return [
    ...inSeries(all).flatMap((series) => renderSeries(series, paint)),
    ...(unseen === 0 ? [] : [paint('faint', hint)]),
  ];
}

/** Groups changes of one kind that the same user made in quick succession. */
function inSeries(all: readonly Incident[]): readonly (readonly Incident[])[] {
  const series: Incident[][] = [];
  for (const each of all) {
    const last = series.at(-1)?.at(-1);
    const isNext =
      last !== undefined &&
      each.by !== null &&
      last.change === each.change &&
      last.by?.user === each.by.user &&
      last.by.node === each.by.node &&
      each.beganMs - last.beganMs < pauseMs;
    if (isNext) series.at(-1)?.push(each);
    else series.push([each]);
  }
  return series;
}

function renderSeries(series: readonly Incident[], paint: Paint): readonly string[] {
  const [first] = series;
  if (series.length <= mostChanges || first === undefined) return series.flatMap((each) => renderLines(each, paint));
  const user = first.by?.user.split(' ')[0] ?? '';
  const text = `made ${series.length} changes, from "${first.title}" to "${series.at(-1)?.title}"`;
  return [
    `${paint('faint', localTime(first.beganMs))}  ${who(first)} ${printable(text)}`,
    `    ${paint('faint', `'holdfast decisions --user ${printable(user)} --limit 1000' lists them`)}`,
  ];
}

/** The time and the title, with the consequences below. */
function renderLines(incident: Incident, paint: Paint): readonly string[] {
  const { id, kind, beganMs, endedMs, title, outcome, acknowledged } = incident;
  const time = paint('faint', localTime(beganMs));
  if (kind === 'change') return [`${time}  ${who(incident)}: ${printable(title)}`];
  const isOpen = endedMs === null;
  const tone = kind === 'note' ? 'faint' : isOpen ? 'bad' : acknowledged === null ? 'notable' : 'good';
  const more = [outcome, isOpen ? 'ongoing' : null].filter((part) => part !== null);
  return [
    `${time}  ${paint(tone, printable(title))} ${paint('faint', `(incident ${printable(id)})`)}`,
    ...more.map((part) => `    ${printable(part)}`),
  ];
}

function who({ by }: Incident): string {
  return by === null ? 'an unknown user' : printable(`${by.user} on ${by.node}`);
}

/** Everything that is known about one incident. */
export function renderIncident(incident: Incident, paint: Paint): readonly string[] {
  const { steps, acknowledged } = incident;
  return [
    ...renderLines(incident, paint),
    ...steps.map(({ atMs, text }) => `    ${paint('faint', localTime(atMs))}  ${printable(text)}`),
    ...(acknowledged === null
      ? []
      : [
          printable(
            `    acknowledged by ${acknowledged.user} on ${acknowledged.node}, ${localTime(acknowledged.atMs)}`,
          ),
        ]),
  ];
}
