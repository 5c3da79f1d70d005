/** Episodes with a service whose data shows only while it runs. */

import type { Fault, TimedFault } from '../../faults.js';
import { differenceKinds, type ServiceHabits } from '../../world/services.js';
import { add, anyNode, at, maintain, migrate, mishap, oneOf, type Scene, set } from './scene.js';

const sid = 'ct:341';

/** It opens its data some time after its start, perhaps just before it is moved. */
export function lateWriter(scene: Scene): TimedFault[] {
  const { random, other } = scene;
  const storage = oneOf(random, 'local', 'local', 'local', 'shared', 'none');
  const opensAfterMs = oneOf(random, 500, 2_500, 9_000, random.int(0, 20_000));
  const movedMs = opensAfterMs + random.int(3_000, 6_000);
  // After a restart, it has to open its data again.
  const again = [
    ...at(movedMs + 9_000, { kind: 'resource-dies', sid }),
    ...mishap(scene, scene.node, movedMs + 24_000),
  ];
  const late = [...at(movedMs, migrate(scene, sid, other)), ...(random.chance(0.4) ? again : [])];
  return [...withService(scene, { storage, opensAfterMs }, 0), ...(random.chance(0.7) ? late : [])];
}

/** Some nodes have another uid for it, another image or another configuration. */
export function differingNodes(scene: Scene): TimedFault[] {
  return withService(scene, { storage: oneOf(scene.random, 'shared', 'shared', 'none'), opensAfterMs: 0 }, 0.6);
}

function withService(scene: Scene, habits: ServiceHabits, chanceToDiffer: number): TimedFault[] {
  const { random, nodeIds, node, other } = scene;
  const differ = (on: number): Fault[] =>
    random.chance(chanceToDiffer)
      ? [{ kind: 'node-differs', on, sid, what: random.pick([...differenceKinds, null]) ?? null }]
      : [];
  const step = (atMs: number): TimedFault[] => {
    const on = oneOf(random, node, anyNode(scene));
    return oneOf<TimedFault[]>(
      random,
      at(atMs, ...differ(other), migrate(scene, sid, other)),
      at(atMs, migrate(scene, sid, anyNode(scene))),
      [...at(atMs, maintain(scene, on, true)), ...at(atMs + 9_000, maintain(scene, on, false))],
      [
        ...at(atMs, set(scene, sid, { requested: 'stopped' })),
        ...at(atMs + 4_000, set(scene, sid, { requested: 'started' })),
      ],
      at(atMs, { kind: 'resource-dies', sid }),
      mishap(scene, on, atMs),
    );
  };
  return [
    ...at(0, { kind: 'service', sid, ...habits }, ...nodeIds.filter((on) => on !== node).flatMap(differ)),
    ...at(0, add(scene, sid, node, { unsharedDisks: 'refuse' })),
    ...Array.from({ length: random.int(1, 3) }, (_, i) => step(6_000 * (i + 1) + random.int(0, 4_000))).flat(),
  ];
}
