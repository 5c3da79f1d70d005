/** Says which storage and networks of guests a node has lost, and who suffers from it. The core compares the nodes. */

import { loadsOf } from '../core/log/membership.js';
import type { LoadReport, Obstacle } from '../core/log/messages.js';
import { type SupplyTrouble, silentStorage, supplyTroubles, wordsForLack } from '../core/manager/supplies.js';
import { list } from '../core/names.js';
import type { ClusterPart } from '../core/node/local-node.js';
import type { ClusterState } from '../core/state/cluster-state.js';
import { nodeName } from '../core/state/electorate.js';
import type { LostSupply } from './status-report.js';

type Known = Pick<ClusterPart, 'electorate' | 'peers'>;

/** Returns what nodes have lost for more than half a minute, by name. */
export function lostSupplies({ services }: ClusterState, { electorate, peers }: Known, nowMs: number): LostSupply[] {
  return supplyTroubles(loadsOf(peers, nowMs)).map((trouble) => {
    const { kind, name, nodeId, better, sids } = trouble;
    return {
      kind: kind === 'storage' ? 'storage' : 'bridge',
      name,
      node: nodeName(electorate, nodeId),
      isElsewhere: better.length > 0,
      sids: sids.filter((sid) => services[sid]?.nodeId === nodeId && services[sid]?.bootId !== null),
      text: sentenceOn(trouble, (id) => nodeName(electorate, id)),
    };
  });
}

function sentenceOn(trouble: SupplyTrouble, nameOf: (nodeId: number) => string): string {
  const { kind, name, lastsS, error, isShared } = trouble;
  const node = nameOf(trouble.nodeId);
  const better = list(trouble.better.map(nameOf));
  const time = lastsS === null ? '' : ` (for ${duration(lastsS)}${error === null ? '' : `, ${error}`})`;
  switch (kind) {
    case 'storage':
      if (better !== '')
        return `${node} cannot read ${name}${time}, while ${better} can: check the way from ${node} to it`;
      return `${node} cannot read ${name}${time}${isShared ? ', and no other node can either' : ''}: repair the storage`;
    case 'uplink':
      return `the bridge ${name} of ${node} has no uplink${time}: check its cable and its port on the switch`;
    case 'silence':
      if (better === '') return `${node} hears no other node on the bridge ${name}${time}: check the switch`;
      return `${node} hears no other node on the bridge ${name}${time}, while ${better} hear each other: check its port on the switch`;
  }
}

function duration(s: number): string {
  return s < 120 ? `${s} s` : `${Math.round(s / 60)} min`;
}

/** Returns them as warnings, with the resources that suffer from them. */
export function supplyWarnings(lost: readonly LostSupply[]): string[] {
  return lost.map(({ text, sids }) => {
    if (sids.length === 0) return text;
    const [first = ''] = sids;
    const who = sids.length === 1 ? `${first} suffers` : `${sids.length} resources there suffer`;
    const at = text.lastIndexOf(': ');
    return `${text.slice(0, at)}; ${who} from it${text.slice(at)}`;
  });
}

/** Returns all that a node reports against running the resource. */
export function obstaclesIn(load: Pick<LoadReport, 'obstacles' | 'supplies'> | null, sid: string): Obstacle[] {
  return load === null ? [] : [...load.obstacles.filter((each) => each.sid === sid), ...storageObstacles(load, sid)];
}

/** Returns the storage of the resource that the node cannot read. A driver's check misses it if a cache still knows the files. */
export function storageObstacles(load: Pick<LoadReport, 'supplies'>, sid: string): Obstacle[] {
  return silentStorage(load, sid).map((name) => ({
    sid,
    text: `its ${wordsForLack({ kind: 'storage', name })}`,
    prevents: true,
  }));
}
