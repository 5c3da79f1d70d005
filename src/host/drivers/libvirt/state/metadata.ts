/**
 * libvirt's records of a VM's snapshots and backup checkpoints. Their data is in the disks, but the records are on one
 * node. Without them a snapshot cannot be reverted, and the bitmap of a checkpoint is in the way of the next backup.
 */

import { z } from 'zod';
import { parseXml } from '../../../os/xml.js';
import { edited, unindented } from '../definitions/definition.js';
import { childOf, devicesOf } from '../domain.js';
import { lostCheckpoints } from './bitmaps.js';
import type { Kind, Subject } from './kind.js';

/** Parents come first. */
const recordsSchema = z.array(z.object({ xml: z.string(), isCurrent: z.boolean() }));
export type Records = z.infer<typeof recordsSchema>;

interface Catalogue extends Pick<Kind, 'rereadMs' | 'ifTooLarge' | 'prune'> {
  readonly item: 'snapshots' | 'checkpoints';
  list(subject: Subject, path: string): Promise<Records>;
  /** Changes no disk. */
  redefine(subject: Subject, path: string, records: Records): Promise<void>;
  /** Removes all records, and changes no disk. */
  clear(subject: Subject, path: string): Promise<void>;
}

export const snapshots = kindOf({
  item: 'snapshots',
  rereadMs: 50_000,
  ifTooLarge: 'it cannot be live-migrated, and its newest snapshots stay behind in a move: delete some',
  async list({ libvirt }, path) {
    return (await libvirt.snapshotsOf(path)).map(({ xml, isCurrent }) => ({ xml: migratable(xml), isCurrent }));
  },
  async redefine({ libvirt }, path, records) {
    for (const record of records) await libvirt.redefineSnapshot(path, record);
  },
  clear: async ({ libvirt }, path) => libvirt.forgetSnapshots(await libvirt.snapshotPaths(path)),
});

/** libvirt-dbus has no calls for these. */
export const checkpoints = kindOf({
  item: 'checkpoints',
  // Backups create them, and each backup changes the status file.
  rereadMs: 600_000,
  ifTooLarge: 'its next backup may fail after a move: delete old ones, for instance with a full backup',
  async list({ virsh, vm: { domain } }) {
    const all = domain.hasQcow2 ? await virsh.checkpointsOf(domain.uuid) : [];
    return all.map((xml) => ({ xml, isCurrent: false }));
  },
  redefine: ({ virsh, vm }, _, records) =>
    virsh.redefineCheckpoints(
      vm.domain.uuid,
      records.map(({ xml }) => xml),
    ),
  clear: ({ virsh, vm }) => virsh.forgetCheckpoints(vm.domain.uuid),
  async prune({ virsh, files, vm: { domain, cluster } }) {
    const lost = await lostCheckpoints(await virsh.checkpointsOf(domain.uuid), cluster.xml, files);
    await virsh.forgetCheckpoints(domain.uuid, lost);
    return lost.length > 0;
  },
});

function kindOf({ item, list, redefine, clear, ...traits }: Catalogue): Kind {
  const keep: Kind['keep'] = ({ archive, vm }, local) =>
    archive.keepMetadata(
      vm.resource.sid,
      item,
      recordsIn(local).map(({ xml }) => xml),
    );
  return {
    ...traits,
    home: 'libvirt',
    changesWithStatus: true,
    keep,
    async read(subject) {
      const records = subject.path === null ? [] : ordered(await list(subject, subject.path));
      return records.length === 0 ? null : Buffer.from(JSON.stringify(records));
    },
    async rewrite(subject, path) {
      const records = await list(subject, path);
      if (records.length > 0) await redefine(subject, path, records);
    },
    async place(subject, local, origin) {
      const { path, stored } = subject;
      if (path === null) return null;
      // What was created right after the VM had arrived is kept beside the cluster's.
      const own = origin === 'foreign' ? recordsIn(local) : [];
      if (local !== null && origin === 'stale') await keep(subject, local);
      if (local !== null && origin !== 'foreign') await clear(subject, path);
      const names = new Set(own.map(({ xml }) => namesIn(xml).name));
      const hasCurrent = own.some(({ isCurrent }) => isCurrent);
      const missing = recordsIn(stored).filter(({ xml }) => !names.has(namesIn(xml).name));
      if (missing.length > 0)
        await redefine(subject, path, hasCurrent ? missing.map(({ xml }) => ({ xml, isCurrent: false })) : missing);
      return null;
    },
  };
}

/**
 * libvirt prints the definitions in a snapshot only in its own form. Since 9.1 it lists the watchdog that every Q35 machine has,
 * for which older versions refuse the record. Newer ones add it again.
 */
function migratable(snapshot: string): string {
  const builtIn = parseXml(snapshot)
    .children.flatMap(devicesOf)
    .filter(({ place }) => snapshot.slice(place.from, place.to) === "<watchdog model='itco' action='reset'/>");
  return edited(
    snapshot,
    builtIn.map(({ place }) => ({ ...place, by: '' })),
  );
}

function recordsIn(state: Buffer | null): Records {
  return state === null ? [] : recordsSchema.parse(JSON.parse(state.toString()));
}

function namesIn(xml: string): { readonly name: string; readonly parent: string | undefined } {
  const root = parseXml(xml);
  return { name: childOf(root, 'name')?.text ?? '', parent: childOf(childOf(root, 'parent'), 'name')?.text };
}

/** libvirt lists siblings in any order, which must not look like a change. */
function ordered(records: Records): Records {
  const depths = new Map<string | undefined, number>();
  const ranked = records.map(({ xml, isCurrent }) => {
    const { name, parent } = namesIn(xml);
    const depth = (depths.get(parent) ?? 0) + 1;
    depths.set(name, depth);
    return { name, depth, record: { xml: unindented(xml), isCurrent } };
  });
  return ranked.sort((a, b) => a.depth - b.depth || (a.name < b.name ? -1 : 1)).map(({ record }) => record);
}
