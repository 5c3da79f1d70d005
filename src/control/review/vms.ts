/** Compares new VMs with the definitions that the hosts have of them. A VM must not start from under its snapshot. */

import { HoldfastError } from '../../core/errors.js';
import { typeOf } from '../../core/names.js';
import { list } from '../../core/text.js';
import { hostLimits } from '../../wire/codec.js';
import { type HostCopy, keepOneCopy } from './adoption.js';
import { eachPart, partsIn, type Scene } from './scene.js';

export async function reviewVms(scene: Scene): Promise<void> {
  scene.warn(...understatedSizes(scene));
  const added = partsIn(scene, 'resource-add').filter(({ definition }) => definition !== '');
  for (let at = 0; at < added.length; at += hostLimits.sightings) {
    const slice = added.slice(at, at + hostLimits.sightings);
    const vms = slice.flatMap(({ sid, definition }) => {
      const outline = scene.drivers.get(typeOf(sid))?.vms?.format.outlineOf(definition);
      return outline === undefined ? [] : { sid, ...outline };
    });
    const replies = vms.length === 0 ? [] : await scene.hosts.askHosts({ kind: 'vms', vms });
    const silent = replies.flatMap(({ node, sightings }) => (sightings === null ? node : []));
    if (silent.length > 0)
      scene.warn(`${list(silent)} could not be asked for newer definitions of the VMs that are added`);
    for (const part of slice) {
      const seen = replies.flatMap(({ node, sightings }) =>
        (sightings ?? []).flatMap(({ about, problem }) => (about === part.sid ? { node, disk: problem } : [])),
      );
      const [other] = seen;
      const copies = replies.map(({ node, sightings }): HostCopy => {
        const runs = seen.some((each) => each.node === node && each.disk === null);
        return { node, copy: sightings === null ? undefined : runs ? 'running' : 'none' };
      });
      await eachPart(scene, [part], async () => keepOneCopy(scene, part, copies));
      // A VM that runs with these disks proves all other definitions outdated.
      if (other === undefined || seen.some(({ disk }) => disk === null)) continue;
      const cause = `${other.node} defines it with another disk, ${other.disk}, so it might start from old data`;
      const remedy = `run 'holdfast add ${part.sid}' on ${other.node}, or 'virsh undefine' there if that definition is outdated`;
      scene.refuse(part, new HoldfastError('HF_CONFLICT', `${part.sid} was not added, because ${cause}: ${remedy}`));
    }
  }
}

/** An old export may have the size that a VM had then. */
function understatedSizes(scene: Scene): string[] {
  return partsIn(scene, 'resource-set').flatMap(({ sid, changes: { memoryMiB = 0, definition } }) => {
    const xml = definition ?? scene.state.services[sid]?.definition ?? '';
    const format = memoryMiB > 0 && xml !== '' ? scene.drivers.get(typeOf(sid))?.vms?.format : undefined;
    const definedMiB = format?.sizeOf(xml).memoryMiB ?? 0;
    const remedy = `'holdfast set ${sid} --unset memory' makes it follow the definition`;
    return memoryMiB < definedMiB
      ? `${sid} counts as ${memoryMiB} MiB, although it has ${definedMiB} MiB: ${remedy}`
      : [];
  });
}
