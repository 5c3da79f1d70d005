/** Episodes in which two resources come to name one disk. */

import type { Fault, TimedFault } from '../../faults.js';
import { sanDisks } from '../../world/san.js';
import { add, anyNode, ask, at, maintain, migrate, mishap, oneOf, type Scene, set } from './scene.js';

const [first, second] = ['vm:331', 'vm:332'];

/** A definition is copied for a second resource, perhaps with another name for its disk, or on two nodes at once. */
export function copiedDefinition(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  const addition = (sid: string, on: number, state: string): Fault => {
    const parameters = { device: anyDisk(scene), directory: sid };
    const body = { sid, agent: 'sim', parameters, state, node: `node${on}`, unsharedDisks: 'replicated' };
    return { kind: 'request', node: on, path: '/v1/resources', name: '', body };
  };
  return [
    ...at(0, addition(first, node, 'started')),
    ...at(oneOf(random, 0, 5_000), addition(second, other, oneOf(random, 'started', 'started', 'stopped'))),
    ...at(8_000, set(scene, second, { requested: 'started' })),
    ...stirring(scene, 10_000),
  ];
}

/** An edit in libvirt gives a running VM the disk of another one, and perhaps takes it away again. */
export function borrowedDisk(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  const domain = (...disks: readonly string[]): string => `<domain>${disks.join(' ')}</domain>`;
  const edit = (...disks: readonly string[]): Fault =>
    ask(scene, {
      type: 'resource-set',
      sid: second,
      changes: { definition: domain(...disks) },
      unset: [],
      edit: { summary: 'simulated', expectUid: null },
    });
  const settings = (disk: string) => ({ definition: domain(disk), unsharedDisks: 'replicated' }) as const;
  const restart = oneOf<Fault>(
    random,
    { kind: 'resource-dies', sid: second },
    ask(scene, { type: 'resource-restart', sid: second }),
  );
  return [
    ...at(0, add(scene, first, node, settings(anyDisk(scene)))),
    ...at(0, add(scene, second, oneOf(random, node, other), settings('san:lun2'))),
    ...at(6_000, edit('san:lun2', anyDisk(scene))),
    ...at(6_000 + oneOf(random, 100, 3_000), restart),
    ...(random.chance(0.3) ? at(random.int(9_000, 20_000), edit('san:lun2')) : []),
    ...stirring(scene, 14_000),
  ];
}

function anyDisk({ random }: Scene): string {
  return random.pick(sanDisks) ?? '';
}

/** What would put the two on different nodes. */
function stirring(scene: Scene, fromMs: number): TimedFault[] {
  const { random } = scene;
  const step = (atMs: number): TimedFault[] => {
    const [sid, on] = [oneOf(random, first, second), anyNode(scene)];
    return oneOf<TimedFault[]>(
      random,
      at(atMs, migrate(scene, sid, on)),
      [...at(atMs, maintain(scene, on, true)), ...at(atMs + 9_000, maintain(scene, on, false))],
      [
        ...at(atMs, set(scene, sid, { requested: 'stopped' })),
        ...at(atMs + 500, set(scene, sid, { requested: 'started' })),
      ],
      mishap(scene, on, atMs),
    );
  };
  return Array.from({ length: random.int(1, 3) }, (_, i) => step(fromMs + 6_000 * i + random.int(0, 4_000))).flat();
}
