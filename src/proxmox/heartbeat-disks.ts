/** Suggests heartbeat disks from storage.cfg, which knows what is shared even where the kernel cannot tell. */

import type { SharedStorage } from '../core/protocol/messages.js';
import type { Storage, Storages } from './formats/storage.js';

const ownLun = 'it holds the disks of guests, so the heartbeat disk needs a small LUN of its own';

/** Why each type of storage is unsuitable, as a clause about "it". */
const refusals: Readonly<Record<string, string>> = {
  nfs: 'it is not mounted',
  cephfs: 'it is not mounted',
  cifs: 'it is an SMB share, which has not been tested as a heartbeat disk',
  lvm: ownLun,
  iscsi: ownLun,
  iscsidirect: ownLun,
  rbd: 'the heartbeat disk needs an image of its own that is mapped at boot, so CephFS is easier',
};

/** @param found what this node has found among its mounts and disks */
export function withProxmoxStorage(
  found: readonly SharedStorage[],
  storages: Storages,
  sharedIds: readonly string[],
  node: string,
): SharedStorage[] {
  const isFound = ({ path }: Storage): boolean => found.some((each) => `${path}/`.startsWith(`${each.path}/`));
  const others = [...storages.values()].filter(
    (storage) =>
      sharedIds.includes(storage.id) &&
      !storage.isDisabled &&
      (storage.nodes?.includes(node) ?? true) &&
      !isFound(storage),
  );
  const suggested = others.flatMap(({ id, type, path }): SharedStorage[] => {
    const against = type === 'dir' ? null : refusals[type];
    const name = `storage ${id}`;
    return against === undefined ? [] : [{ id: name, path: path ?? name, mayBeLocal: false, against }];
  });
  return [...found, ...suggested];
}
