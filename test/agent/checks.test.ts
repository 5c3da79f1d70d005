/** The pace of the periodic checks, in virtual time. */

import { setImmediate as turn } from 'node:timers/promises';
import t from 'tap';
import { Checks } from '../../src/agent/checks.js';
import { apply } from '../../src/core/state/apply/apply.js';
import { emptyState } from '../../src/core/state/cluster-state.js';
import type { Finding } from '../../src/ports/finding.js';
import type { ResourceDefinition } from '../../src/ports/resource-driver.js';
import { world } from '../fixtures/agent/fake-ports.js';
import { add } from '../fixtures/core/add-resource.js';

/** Returns the seconds at which checks of three resources begin in ten minutes, if each takes `takesMs`. */
async function beginnings(takesMs: number, findings: readonly Finding[] = []): Promise<number[]> {
  const state = emptyState();
  for (const [i, sid] of ['ocf:a', 'ocf:b', 'ocf:c'].entries()) apply(state, add(sid), i + 1);
  const begun: number[] = [];
  const ends = new Map<number, () => void>();
  let nowMs = 0;
  const check = ({ sid }: ResourceDefinition) => {
    begun.push(nowMs / 1_000);
    return new Promise<readonly Finding[]>((resolve) =>
      ends.set(nowMs + takesMs, () => resolve(sid === 'ocf:a' ? findings : [])),
    );
  };
  const checks = new Checks(new Map([['ocf', Object.assign(world().driver, { check })]]));
  for (; nowMs < 600_000; nowMs += 500) {
    ends.get(nowMs)?.();
    await turn();
    checks.advance(state, 1, nowMs);
  }
  return begun;
}

t.test('fast checks are repeated every minute', async (t) => {
  t.same((await beginnings(500)).slice(0, 7), [0, 1, 2, 60, 61, 62, 120]);
});

t.test('many VMs are first checked at once, and then in rounds of at most five minutes', async (t) => {
  for (const [type, count, roundS] of [
    ['vm', 12, 60],
    ['vm', 50, 250],
    ['vm', 100, 300],
    ['ocf', 50, 60],
  ] as const) {
    const state = emptyState();
    for (let i = 1; i <= count; i++) apply(state, add(`${type}:${i}`), i);
    const begun: number[] = [];
    let nowS = 0;
    const check = async () => {
      begun.push(nowS);
      return [];
    };
    const checks = new Checks(new Map([[type, Object.assign(world().driver, { check })]]));
    for (; begun.length <= 2 * count; nowS++) {
      checks.advance(state, 1, nowS * 1_000);
      await turn();
    }
    t.same([begun[count - 1], (begun[2 * count] ?? 0) - (begun[count] ?? 0)], [count - 1, roundS]);
  }
});

t.test('slow checks take a tenth of the time, once each resource has a result', async (t) => {
  const begun = await beginnings(10_000);
  t.same(begun.slice(0, 3), [0, 10, 20]);
  t.equal(begun.slice(3).length, 5);
});

t.test('a blocked resource is checked again without a rest', async (t) => {
  t.same((await beginnings(10_000, [{ text: 'no disk', effect: 'cannot-run-yet' }])).slice(0, 5), [0, 10, 20, 30, 40]);
});
