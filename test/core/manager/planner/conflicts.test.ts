/** Of the resources that a new rule keeps apart, one stays where it is. */

import t from 'tap';
import type { ResourceSettings } from '../../../../src/core/state/settings.js';
import { MoveScene } from '../../../fixtures/core/move-scene.js';
import { apart, prefer, restrict, together } from '../../../fixtures/core/placement-world.js';

type Resources = Readonly<Record<string, Partial<ResourceSettings>>>;

/** Starts the resources on node1, and returns those that have left it after the rules were added. */
function leaving(resources: Resources, ...rules: Parameters<MoveScene['rule']>[0][]): string[] {
  const scene = new MoveScene([], '');
  for (const [sid, settings] of Object.entries(resources)) scene.start(sid, 1, settings);
  for (const rule of rules) scene.rule(rule);
  const moves: string[] = [];
  for (let round = 0; round < 20; round++, scene.nowMs += 60_000)
    for (const command of scene.round())
      if (command.type === 'service-state' && command.targetId !== null) moves.push(command.sid);
  return moves.sort();
}

t.test('of equals, all but one move', async (t) => {
  t.equal(leaving({ 'ocf:a': {}, 'ocf:b': {} }, apart('r', 'ocf:a', 'ocf:b')).length, 1);
  t.equal(leaving({ 'vm:a': {}, 'vm:b': {}, 'vm:c': {} }, apart('r', 'vm:a', 'vm:b', 'vm:c')).length, 2);
});

t.test('the one stays whose move would cost more', async (t) => {
  for (const [first, second] of [
    ['a', 'b'],
    ['b', 'a'],
  ]) {
    const [vm, one, other] = [`vm:${first}`, `ocf:${first}`, `ocf:${second}`];
    t.same(leaving({ [vm]: { priority: 9 }, [other]: {} }, apart('r', vm, other)), [vm], 'a live migration');
    const rule = apart('r', one, other);
    t.same(leaving({ [one]: { priority: -9 }, [other]: {} }, rule), [one], 'the lower priority');
    t.same(leaving({ [one]: {}, [other]: {}, 'ocf:x': {} }, together('s', other, 'ocf:x'), rule), [one], 'fewer');
    t.same(leaving({ [one]: { priority: 9 }, [other]: {} }, prefer('p', [one], 'node2'), rule), [one], 'a failback');
  }
});

t.test('the other one moves if the cheaper one may not', async (t) => {
  const rules = [restrict('pin', ['vm:a'], 'node1'), apart('r', 'vm:a', 'ocf:b')];
  t.same(leaving({ 'vm:a': {}, 'ocf:b': {} }, ...rules), ['ocf:b']);
});

t.test('a set moves as a whole, and the other set stays', async (t) => {
  const resources = { 'vm:a': {}, 'vm:b': {}, 'ocf:c': {}, 'ocf:d': {} };
  const sets = [together('s', 'vm:a', 'vm:b'), together('t', 'ocf:c', 'ocf:d')];
  t.same(leaving(resources, ...sets, apart('r', 'vm:b', 'ocf:c')), ['vm:a', 'vm:b']);
});
