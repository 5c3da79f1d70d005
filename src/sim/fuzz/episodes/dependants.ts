/** An outage of what other resources require, on their own node and on another. */

import type { Fault, TimedFault } from '../../faults.js';
import { add, ask, at, maintain, oneOf, type Scene, set } from './scene.js';

/**
 * The base of three tiers crashes on a quiet node, where no monitor draws attention to the others. Later, a server on that
 * node has to stop while its client runs elsewhere.
 */
export function lostRequirement(scene: Scene): TimedFault[] {
  const { random, plan, node, other } = scene;
  const [base, middle, top, server, client] = ['ct:394', 'ct:395', 'ct:396', 'ct:397', 'ct:398'];
  const seldom = { monitorIntervalS: oneOf(random, 0, 40, 40) };
  const blow = oneOf<Fault>(
    random,
    { kind: 'shutdown', nodes: [node], how: oneOf(random, 'reboot', 'poweroff'), offMs: 10_000 },
    maintain(scene, node, true),
    ask(scene, { type: 'resource-move', sid: server, kind: 'relocate', nodeId: other }),
    ask(scene, { type: 'resource-restart', sid: server }),
  );
  return [
    ...at(0, ...plan.sids.map((sid) => set(scene, sid, { requested: 'stopped' })), add(scene, base, node)),
    ...at(0, add(scene, middle, node, { ...seldom, requires: [base] })),
    ...at(0, add(scene, top, node, { ...seldom, requires: [middle] })),
    ...at(0, add(scene, server, node, seldom), add(scene, client, other, { requires: [server] })),
    ...at(random.int(12_000, 16_000), { kind: 'resource-dies', sid: base }),
    ...at(random.int(35_000, 45_000), blow),
  ];
}
