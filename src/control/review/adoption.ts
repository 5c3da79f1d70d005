/** Finds the new resources that are already running on this node, so that a preview announces their adoption. */

import { driverOf } from '../drivers.js';
import { eachPart, partsIn, type Scene } from './scene.js';

/** Each probe runs a program. A longer list is a restored cluster, whose preview must not take minutes. */
const maxProbes = 200;

/** The VMs of all nodes have been looked for by vms.ts. A real addition needs no probe here, because every node makes one. */
export async function findRunning(scene: Scene): Promise<void> {
  const { selfId, isReal, found } = scene;
  const added = partsIn(scene, 'resource-add').filter(({ definition }) => definition === '');
  if (isReal || selfId === null) return;
  await eachPart(scene, added.slice(0, maxProbes), async ({ sid, agent, parameters, definition }) => {
    const probe = async () => driverOf(scene, sid).run('monitor', { sid, agent, parameters, definition });
    if ((await probe().catch(() => null))?.outcome === 'running') found.set(sid, selfId);
    return [];
  });
}
