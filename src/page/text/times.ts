/** The forms in which the page shows times and durations. */

/** Returns the local time, with the date unless that is today. */
export function localTimeText(ms: number, today = new Date()): string {
  const at = new Date(ms);
  const time = [at.getHours(), at.getMinutes(), at.getSeconds()].map(two).join(':');
  return dateOf(at) === dateOf(today) ? time : `${dateOf(at)} ${time}`;
}

/** For a time of a `History`. The simulator shows the time since its cluster began. */
export function timeText({ isLive }: { readonly isLive: boolean }, ms: number): string {
  return isLive ? localTimeText(ms) : clock(Math.max(0, ms));
}

/** Rounded up, because it is a countdown. */
export function seconds(ms: number): string {
  return `${Math.max(0, Math.ceil(ms / 1_000))} s`;
}

function dateOf(at: Date): string {
  return [at.getFullYear(), at.getMonth() + 1, at.getDate()].map(two).join('-');
}

/** `1:05`, or `1:00:05` after an hour. */
function clock(ms: number): string {
  const s = Math.floor(ms / 1_000);
  const minutes = Math.floor(s / 60);
  return minutes < 60 ? `${minutes}:${two(s % 60)}` : `${Math.floor(minutes / 60)}:${two(minutes % 60)}:${two(s % 60)}`;
}

function two(value: number): string {
  return String(value).padStart(2, '0');
}
