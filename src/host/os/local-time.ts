/** The single format for times that operators read: in the CLI, in warnings and in the evidence about resets. */

/**
 * Returns the local time with its zone, such as `2026-11-22 21:00:00 +01:00`, or `… UTC` where that is the zone. It can
 * then be compared with the wall clock, and with the logs of nodes in other zones.
 */
export function localTime(wallMs: number): string {
  const offsetMinutes = -new Date(wallMs).getTimezoneOffset();
  const shifted = new Date(wallMs + offsetMinutes * 60_000);
  if (Number.isNaN(shifted.getTime())) return 'an unknown time';
  const time = shifted.toISOString().replace('T', ' ').replace(/\..*/, '');
  return `${time} ${offsetMinutes === 0 ? 'UTC' : zoneOf(offsetMinutes)}`;
}

function zoneOf(offsetMinutes: number): string {
  const minutes = Math.abs(Math.round(offsetMinutes));
  const two = (value: number) => String(value).padStart(2, '0');
  return `${offsetMinutes < 0 ? '-' : '+'}${two(Math.floor(minutes / 60))}:${two(minutes % 60)}`;
}
