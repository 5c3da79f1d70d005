/** Reads the schedule of a replication job, which is a calendar event: `[WEEKDAYS] [[HOURS:]MINUTES]`, or a word. */

const dayMinutes = 24 * 60;
const weekdays = ['monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday', 'sunday'];
const words = new Map(Object.entries({ minutely: '*', hourly: '0', daily: '0:0', weekly: 'mon' }));
/** For a schedule with dates, which is not read. */
const monthMs = 31 * dayMinutes * 60_000;

/** Returns the longest time between two runs. */
export function longestGapMs(schedule: string): number {
  const text = schedule.trim().toLowerCase();
  const [, days = '*', hours = '*', minutes] =
    /^(?:([a-z.,]+) +)?(?:([\d*/.,]+):)?([\d*/.,]+)$/.exec((words.get(text) ?? text).replace(/^[a-z.,]+$/, '$& 0:0')) ??
    [];
  if (minutes === undefined) return monthMs;
  const numbered = days.replace(/[a-z]+/g, (name) => String(weekdays.findIndex((day) => day.startsWith(name))));
  // Sunday may also begin a range.
  const ranges = numbered.replace(/^6\.\.(?!6)|(?<=,)6\.\.(?!6)/g, '6,0..');
  const [inDay, inHour] = [valuesOf(hours, 24), valuesOf(minutes, 60)];
  const runs = valuesOf(ranges, 7).flatMap((day) =>
    inDay.flatMap((hour) => inHour.map((minute) => day * dayMinutes + hour * 60 + minute)),
  );
  const [first] = runs;
  if (first === undefined) return monthMs;
  return (
    60_000 * runs.reduce((longest, run, at) => Math.max(longest, (runs[at + 1] ?? first + 7 * dayMinutes) - run), 0)
  );
}

/** Returns the numbers below `count` that a list such as `1,8..17,0/5` names, in ascending order. */
function valuesOf(list: string, count: number): number[] {
  const parts = list.split(',').map((part) => /^(\*|\d+)(?:\.\.(\d+))?(?:\/(\d+))?$/.exec(part));
  const names = (value: number, part: RegExpExecArray | null): boolean => {
    if (part === null) return false;
    const [, start, end, step] = part;
    const from = start === '*' ? 0 : Number(start);
    const to = Number(end ?? (start === '*' || step !== undefined ? count : from));
    return value >= from && value <= to && (value - from) % Number(step ?? 1) === 0;
  };
  return Array.from({ length: count }, (_, value) => value).filter((value) => parts.some((part) => names(value, part)));
}
