/** Mutes and unmutes warnings, by changing the option that lists them. */

import * as z from 'zod';
import { HoldfastError } from '../../core/errors.js';
import { nearestName } from '../../core/names.js';
import { limits } from '../../core/state/cluster-state.js';
import { isInForce, type Mute, parseMutes, showMutes } from '../../status/warnings/mutes.js';
import { isWarningCode, warningTable } from '../../status/warnings/table.js';
import { instant } from '../fields.js';
import { type ChangeContext, type PlannedChange, planned } from './planned-change.js';

const subject = z.string().regex(/^[^\s,\p{C}]{1,256}$/u, { error: 'must be the name of a node, resource or device' });

export const unmuteBody = z.strictObject({
  code: z.string().max(64),
  subjects: z.array(subject).max(1_000).default([]),
});
export const muteBody = unmuteBody.extend({ untilMs: z.exactOptional(instant) });

export function planMute(
  context: ChangeContext,
  { code, subjects, untilMs }: z.output<typeof muteBody>,
): PlannedChange {
  refuseUnknown(code);
  const added = [...new Set(subjects.length === 0 ? [''] : subjects)];
  const all = mutesIn(context);
  const kept = all.filter((mute) => mute.code !== code || !added.includes(mute.subject));
  const wanted = added.map((each) => ({ code, subject: each, untilMs: untilMs ?? null }));
  const isKnown = (mute: Mute): boolean => all.some((each) => showMutes([each]) === showMutes([mute]));
  return { ...changeTo([...kept, ...wanted]), ...(wanted.every(isKnown) && { unchanged: true }) };
}

export function planUnmute(context: ChangeContext, { code, subjects }: z.output<typeof unmuteBody>): PlannedChange {
  const all = mutesIn(context);
  const kept = all.filter((mute) => mute.code !== code || (subjects.length > 0 && !subjects.includes(mute.subject)));
  if (kept.some((mute) => mute.code === code && mute.subject === ''))
    throw new HoldfastError(
      'HF_CONFLICT',
      `${code} is muted for everything: run 'holdfast unmute ${code}' without names`,
    );
  if (kept.length === all.length) refuseUnknown(code);
  return { ...changeTo(kept), ...(kept.length === all.length && { unchanged: true }) };
}

/** Every change drops the entries that have expired. */
function mutesIn({ state }: ChangeContext): Mute[] {
  return parseMutes(state.options.mutedWarnings).filter((mute) => isInForce(mute, Date.now()));
}

function changeTo(mutes: readonly Mute[]): PlannedChange {
  const mutedWarnings = showMutes(mutes);
  if (mutedWarnings.length <= limits.text) return planned('', { type: 'options-set', changes: { mutedWarnings } });
  throw new HoldfastError('HF_CONFLICT', 'too many warnings would be muted: unmute some, or mute a code with --all');
}

function refuseUnknown(code: string): void {
  if (isWarningCode(code)) return;
  const near = nearestName(code, Object.keys(warningTable));
  const hint = near === undefined ? 'holdfast-warnings(7) lists them' : `did you mean ${near}?`;
  throw new HoldfastError('HF_NOT_FOUND', `there is no warning with the code "${code}": ${hint}`);
}
