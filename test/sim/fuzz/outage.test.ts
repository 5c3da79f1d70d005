/** No excuse of a failover lasts beyond its limit and its grace. */

import t from 'tap';
import { Conditions } from '../../../src/sim/invariants/conditions.js';
import { excuseIn } from '../../../src/sim/invariants/excuses.js';
import { OutageHistory } from '../../../src/sim/invariants/failover/history.js';
import { Outage, type OutageExcuse } from '../../../src/sim/invariants/failover/outage.js';
import { checked } from '../../fixtures/sim/checked-cluster.js';

const { world } = await checked(3);
const service = world.state.services['vm:1'];
if (service === undefined) throw new Error('vm:1 was not added');
const conditions = new Conditions(world);
const history = new OutageHistory(world, conditions, new Map());
const facts = { world, conditions, history, service, members: [], owners: [], group: [], promisedMs: 60_000 };

interface Cause {
  readonly fromS?: number;
  readonly isOn?: (second: number) => boolean;
  readonly limitS: number;
  /** Absent: it is a queue. */
  readonly graceS?: number;
}

/** Returns the second at which an outage that is promised to end within a minute has no excuse left. */
function alarmS(...causes: readonly Cause[]): number {
  const clock = { nowMs: 0 };
  const excuses = causes.map(
    ({ fromS = 0, isOn = () => true, limitS, graceS }): OutageExcuse => ({
      name: graceS === undefined ? 'no-free-worker' : 'sick-owner',
      holds: () => clock.nowMs > fromS * 1_000 && isOn(clock.nowMs / 1_000),
      limitMs: () => limitS * 1_000,
      graceMs: graceS === undefined ? null : () => graceS * 1_000,
    }),
  );
  const outage = new Outage(excuses, clock);
  outage.promisedMs = facts.promisedMs;
  for (; clock.nowMs < 1_000_000; clock.nowMs += 1_000)
    if (excuseIn(outage.sample([facts], 1_000)) === undefined && outage.isOverdue) break;
  return clock.nowMs / 1_000;
}

t.test('a queue stops the clock, up to its limit', async (t) => {
  t.equal(alarmS(), 60);
  t.equal(alarmS({ limitS: 100, isOn: (second) => second <= 20 }), 80);
  t.equal(alarmS({ limitS: 100 }), 160);
});

t.test('any other cause counts up to its limit, also if it comes and goes, and is followed by its grace', async (t) => {
  t.equal(alarmS({ limitS: 100, graceS: 10 }), 111);
  t.equal(alarmS({ limitS: 100, graceS: 10, isOn: (second) => second % 2 === 0 }), 211);
  t.equal(alarmS({ limitS: 100, graceS: 10, isOn: (second) => second <= 30 }), 60);
});

t.test('a queue uses up no grace', async (t) => {
  t.equal(alarmS({ limitS: 100, graceS: 10 }, { fromS: 105, limitS: 20 }), 131);
});
