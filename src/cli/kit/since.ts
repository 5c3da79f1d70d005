import { HoldfastError } from '../../core/errors.js';

const unitsMs = { s: 1_000, min: 60_000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 } as const;
const help = 'write 2h, 3d, yesterday, 01:00 or "2026-12-24 01:00"';

function durationIn(text: string): number | null {
  const [, amount = '', unit] = /^(\d{1,6}) ?(s|min|m|h|d|w)$/.exec(text) ?? [];
  return unit === undefined ? null : Number(amount) * unitsMs[unit as keyof typeof unitsMs];
}

/** Returns milliseconds. @throws HF_ARGUMENT */
export function parseDuration(text: string): number {
  const ms = durationIn(text);
  if (ms !== null && ms > 0 && ms <= 520 * unitsMs.w) return ms;
  throw new HoldfastError('HF_ARGUMENT', `"${text}" is not a duration of up to ten years: write 30m, 2h, 3d or 4w`);
}

/**
 * Parses a time: an age such as `2h`, a day, a time of day, or both. All of them are local. A time of day that is still
 * to come today means yesterday.
 * @throws HF_ARGUMENT
 */
export function parseSince(text: string, nowMs: number): number {
  const ageMs = durationIn(text);
  if (ageMs !== null) return Math.max(0, nowMs - ageMs);
  const midnight = new Date(nowMs);
  midnight.setHours(0, 0, 0, 0);
  if (text === 'today') return midnight.getTime();
  if (text === 'yesterday') return midnight.setDate(midnight.getDate() - 1);
  const [, year, month = '', day = '', hours = '0', minutes = '0', seconds = '0'] =
    /^(?:(\d{4})-(\d\d)-(\d\d))?(?:(?:^|[ T])(\d\d?):(\d\d)(?::(\d\d))?)?$/.exec(text) ?? [];
  const time = [Number(hours), Number(minutes), Number(seconds)] as const;
  const isTime = time[0] < 24 && time[1] < 60 && time[2] < 60;
  if (text !== '' && isTime && year === undefined && text.includes(':')) {
    const at = new Date(midnight).setHours(...time);
    return at <= nowMs ? at : new Date(at).setDate(new Date(at).getDate() - 1);
  }
  const at = new Date(Number(year), Number(month) - 1, Number(day), ...time);
  // JavaScript rolls the 31st of February over to the 2nd or 3rd of March.
  if (isTime && year !== undefined && at.getDate() === Number(day) && at.getMonth() === Number(month) - 1)
    return at.getTime();
  throw new HoldfastError('HF_ARGUMENT', `"${text}" is not a time: ${help}`);
}
