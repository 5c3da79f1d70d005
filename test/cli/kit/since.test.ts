import t from 'tap';
import { parseSince } from '../../../src/cli/kit/since.js';

const now = new Date(2026, 11, 24, 8, 30).getTime();
const at = (day: number, hours = 0, minutes = 0): number => new Date(2026, 11, day, hours, minutes).getTime();

t.test('a time is an age, a day, a time of day, or both', async (t) => {
  for (const [text, expected] of [
    ['90s', now - 90_000],
    ['2h', now - 7_200_000],
    ['3 d', now - 3 * 86_400_000],
    ['today', at(24)],
    ['yesterday', at(23)],
    ['01:15', at(24, 1, 15)],
    ['22:00', at(23, 22)],
    ['2026-12-01', at(1)],
    ['2026-12-01 6:05', at(1, 6, 5)],
    ['2026-12-01T06:05:30', at(1, 6, 5) + 30_000],
  ] as const) {
    t.equal(parseSince(text, now), expected, text);
  }
});

t.test('anything else is refused', async (t) => {
  for (const text of ['', 'now', '25:00', '12:60', '2026-02-31', '2026-13-01', '12', '2026-12-01 6', '-2h']) {
    t.throws(() => parseSince(text, now), { code: 'HF_ARGUMENT' }, JSON.stringify(text));
  }
});
