import t from 'tap';
import { localTime } from '../../../src/host/os/local-time.js';

t.teardown(() => {
  process.env.TZ = 'UTC';
});

t.test('a time is local, and names its date and zone', async (t) => {
  const winterMs = Date.UTC(2026, 10, 22, 23, 30, 5, 999);
  const summerMs = Date.UTC(2026, 6, 1, 12);
  const cases: readonly (readonly [zone: string, wallMs: number, shown: string])[] = [
    ['UTC', winterMs, '2026-11-22 23:30:05 UTC'],
    ['Europe/Berlin', winterMs, '2026-11-23 00:30:05 +01:00'],
    ['Europe/Berlin', summerMs, '2026-07-01 14:00:00 +02:00'],
    ['America/St_Johns', winterMs, '2026-11-22 20:00:05 -03:30'],
    ['UTC', Number.NaN, 'an unknown time'],
    ['Europe/Berlin', 8.64e15, 'an unknown time'],
  ];
  for (const [zone, wallMs, shown] of cases) {
    process.env.TZ = zone;
    t.equal(localTime(wallMs), shown, `${zone} ${wallMs}`);
  }
});
