/** Checks the DRBD resources behind new resources, and says what is left behind by removed ones. */

import type { Replica } from '../../agent/drbd/replica.js';
import { HoldfastError } from '../../core/errors.js';
import { textsOf } from '../../core/problem.js';
import { type Part, partsIn, type Scene } from './scene.js';

export async function reviewDrbd(scene: Scene): Promise<void> {
  for (const { sid } of partsIn(scene, 'resource-remove')) {
    if (scene.state.services[sid]?.drbd === undefined) continue;
    scene.warn(
      `DRBD keeps Holdfast's fence-peer handler for the disks of ${sid}, which now freezes their I/O when the peer is lost: remove it from /etc/drbd.d before you use them again`,
    );
  }
  const drbd = scene.agent?.drbd;
  const added = partsIn(scene, 'resource-add').filter((part) => drbd?.uses(part));
  if (drbd == null || added.length === 0) return;
  const replicaOf = await drbd.finder();
  const users = Object.values(scene.after().services).filter((each) => !each.removing && drbd.uses(each));
  for (const part of added) {
    const replica = replicaOf(part);
    scene.warn(...textsOf(replica.parts.flatMap(({ remarks }) => remarks)));
    const [flaw] = replica.parts.flatMap((each) => each.flaw ?? each.hazard ?? []);
    if (flaw && (replica.isManaged || part.unsharedDisks !== 'replicated'))
      scene.refuse(part, notAdded(part, flaw.text));
    if (flaw || !replica.isManaged) continue;
    const names = replica.parts.map(({ name }) => name);
    const twin = users.find(
      (each) => each.sid !== part.sid && replicaOf(each).parts.some(({ name }) => names.includes(name)),
    );
    if (twin === undefined) reviewReplica(scene, part, replica);
    else {
      const remedy = `give each its own, or put them in a stack on drbd:${names[0]}`;
      const text = `${part.sid} would use the same DRBD resource as ${twin.sid}, and each would demote it for the other: ${remedy}`;
      scene.refuse(part, new HoldfastError('HF_EXISTS', text));
    }
  }
}

/** The first record needs a connection, because nothing else shows which replica is the newer one. */
function reviewReplica(scene: Scene, part: Part<'resource-add'>, { parts }: Replica): void {
  const { sid } = part;
  for (const { name, state } of parts.filter(({ isShared }) => !isShared)) {
    const hasData = state.disk === 'UpToDate' || state.peer?.disk === 'UpToDate';
    if (state.peer !== null && hasData) continue;
    const text =
      state.peer === null
        ? `the DRBD resource ${name} is not connected: bring it up on both nodes, and check 'drbdadm status'`
        : `no replica of the DRBD resource ${name} has data yet: run 'drbdadm primary --force ${name}' on one node`;
    scene.object(part, notAdded(part, text), `${sid} cannot start yet, because ${text}`);
  }
}

function notAdded({ sid }: Part<'resource-add'>, reason: string): HoldfastError {
  return new HoldfastError('HF_CONFLICT', `${sid} was not added, because ${reason}`);
}
