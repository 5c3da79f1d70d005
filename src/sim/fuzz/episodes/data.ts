/** Episodes in which the same path leads to other data on some nodes, or on one node after a while. */

import type { Fault, TimedFault } from '../../faults.js';
import { baseImages, type DiskPlace, diskPlaces, SimDiskLocations } from '../../world/disk-locations.js';
import { add, anyNode, ask, at, maintain, migrate, mishap, oneOf, type Scene, set } from './scene.js';

/** Each node has a file of its own, or its own download of the base image. */
export function localCopies(scene: Scene): TimedFault[] {
  const { random } = scene;
  if (random.chance(0.4)) return withData(scene, 'nfs', baseImages);
  const usual = oneOf(random, 'root', 'local', 'cloned');
  return withData(scene, usual, [usual, usual, 'nfs']);
}

/** A node finds its LUNs in another order, or mounts another export. */
export function swappedLuns(scene: Scene): TimedFault[] {
  const [usual, ...others] = oneOf<readonly [DiskPlace, ...DiskPlace[]]>(
    scene.random,
    ['lun', 'other-lun', 'other-lun', 'lun'],
    ['nfs', 'other-nfs', 'nfs-alias', 'root', 'nfs'],
  );
  return withData(scene, usual, others);
}

export function unidentifiedDisks(scene: Scene): TimedFault[] {
  return withData(scene, 'unknown', scene.random.chance(0.7) ? ['unknown', 'other-unknown'] : diskPlaces);
}

/** The resource is added on `usual`. Then it is moved, its nodes fail, their storage changes, and an operator steps in. */
function withData(scene: Scene, usual: DiskPlace, others: readonly DiskPlace[]): TimedFault[] {
  const { random, nodeIds, node, other } = scene;
  const sid = oneOf(random, 'vm:322', 'vm:322', 'ct:322');
  const locate = (on: number, place = random.pick(others) ?? usual): Fault => ({
    kind: 'disk-location',
    on,
    sid,
    place,
  });
  const step = (atMs: number): TimedFault[] => {
    const on = oneOf(random, node, anyNode(scene));
    const body = { node: `node${on}`, confirmed: true };
    return oneOf<TimedFault[]>(
      random,
      at(atMs, migrate(scene, sid, other)),
      at(atMs, locate(other), migrate(scene, sid, other)),
      [...at(atMs, migrate(scene, sid, other)), ...at(atMs + 9_000, locate(node), migrate(scene, sid, node))],
      [...at(atMs, maintain(scene, node, true)), ...at(atMs + 9_000, locate(node), maintain(scene, node, false))],
      at(atMs, locate(on), { kind: 'resource-dies', sid }),
      mishap(scene, on, atMs),
      at(atMs, { kind: 'request', node: other, path: '/v1/resources/{sid}/accept-data', name: sid, body }),
      at(atMs, set(scene, sid, { unsharedDisks: oneOf(random, 'replicated', 'warn', 'refuse') })),
    );
  };
  return [
    ...at(0, ...nodeIds.map((on) => locate(on, on === node || random.chance(0.3) ? usual : undefined))),
    ...at(0, addition(scene, sid, usual)),
    ...Array.from({ length: random.int(1, 3) }, (_, i) => step(6_000 * (i + 1) + random.int(0, 4_000))).flat(),
  ];
}

/** `holdfast add` records the data. A resource from an earlier release may have no record. */
function addition(scene: Scene, sid: string, place: DiskPlace): Fault {
  const { random, node } = scene;
  const fault = add(scene, sid, node, {
    definition: sid.startsWith('vm:') ? '<domain><disk/></domain>' : '',
    unsharedDisks: 'refuse',
  });
  if (fault.kind !== 'ask' || fault.command.type !== 'resource-add' || random.chance(0.3)) return fault;
  const disks = new SimDiskLocations();
  disks.set(sid, node, place);
  const found = [...disks.locate({ sid }, node).values()].filter((location) => location !== null);
  const diskLocations = found.map((location) => ({ ...location, nodeId: node, node: `node${node}` }));
  return ask(scene, { ...fault.command, diskLocations });
}
