/** The answers of `proxmox-helper preconditions`. */

import { messageOf } from '../command.js';
import { parseSections, referencesIn } from './formats.js';
import type { Host } from './host.js';

export function preconditions(host: Host, sids: readonly string[]): object {
  const { cluster, view } = host;
  const storages = [...parseSections(view.read('storage.cfg')).keys()].map((id) => id.split(':')[1] ?? '');
  const answerFor = (sid: string): object | string => {
    try {
      return ofGuest(host, sid);
    } catch (error) {
      return messageOf(error);
    }
  };
  return {
    sharedStorages: storages.filter((name) => cluster.isShared(name)),
    droppedRules: droppedRules(host),
    guests: Object.fromEntries(sids.map((sid) => [sid, answerFor(sid)])),
  };
}

function ofGuest(host: Host, sid: string): object {
  const { cluster, view } = host;
  const config = view.read(view.guest(Number(sid.split(':')[1]))?.path ?? '');
  if (config === null) throw new Error(`there is no guest ${sid}`);
  const [all, unmovable] = [referencesIn(config), cluster.unmovableIn(config)];
  const stored = all.filter(({ id }) => !id.startsWith('/'));
  const lacksOf = (node: string): string[] =>
    stored.flatMap(({ id }) => {
      const { disable, nodes = node } = cluster.storageOf(id);
      return disable === undefined && nodes.split(',').includes(node) ? [] : `storage ${id.split(':')[0]}`;
    });
  return {
    volumes: all
      .filter(({ id, isMedium }) => !isMedium && !unmovable.some((each) => each.id === id))
      .map(({ id, isMarkedShared, isReplicated }) => {
        const isShared = isMarkedShared || cluster.isShared(id);
        return { id, isShared, isReplicable: !isShared && isReplicated && cluster.storageOf(id).type === 'zfspool' };
      }),
    unmovable: unmovable.map(({ id }) => ({
      id,
      isMissing: id.startsWith('/') ? !host.hasPath(id) : cluster.volumes.get(id)?.has(host.node) !== true,
    })),
    lacks: Object.fromEntries(cluster.nodes.map((node) => [`node${node}`, lacksOf(`node${node}`)])),
  };
}

/** Of Proxmox VE's checks of rules, the double has one. */
function droppedRules({ cluster, view }: Host): Record<string, string> {
  const tooLarge = [...parseSections(view.read('ha/rules.cfg'))].filter(
    ([id, { affinity, resources = '' }]) =>
      id.startsWith('resource-affinity:') &&
      affinity === 'negative' &&
      resources.split(',').length > cluster.nodes.length,
  );
  return Object.fromEntries(
    tooLarge.map(([id]) => [id.split(':')[1], 'rule defines more resources than available nodes']),
  );
}
