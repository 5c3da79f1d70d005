/** Records where the data of a new resource is, and lets an operator say that a node has the right data. */

import { bindsToNode, firstRecord, sharingRemarks } from '../../agent/data/record.js';
import { HoldfastError } from '../../core/errors.js';
import { typeOf } from '../../core/names.js';
import { type Command, limits } from '../../core/state/cluster-state.js';
import { siteOf, wordsForDisk } from '../../core/state/data-evidence.js';
import { awaitsMount, dependsOnOthers, presumedOn } from '../../core/state/disk-locations.js';
import { list } from '../../core/text.js';
import { serviceNamed } from '../known-names.js';
import { knownNode } from '../known-nodes.js';
import { type ChangeContext, type PlannedChange, planned } from './planned-change.js';

type Addition = Command & { type: 'resource-add' };

/**
 * Refuses to start a guest of this node on another one that cannot be shown to have its data. That node may have an old copy
 * under the same path.
 */
export async function refuseOtherData({ checks, state, selfId }: ChangeContext, command: Addition): Promise<void> {
  const { sid, nodeId, unsharedDisks } = command;
  const other = nodeId === selfId ? undefined : state.nodes[nodeId ?? 0];
  if (other === undefined || selfId === null || unsharedDisks !== 'refuse') return;
  const located = (await checks.locateDisks(command)) ?? new Map();
  const bound = firstRecord(command, located, siteOf(state, selfId)).find((each) => bindsToNode(each, command));
  if (bound === undefined) return;
  const cause = `${other.name} is not known to have ${wordsForDisk(bound)}, which ${bound.node} has on ${bound.storage}`;
  const accept = `add it with --state stopped instead, and run 'holdfast data accept ${sid} ${other.name}'`;
  const remedy = `leave out the node, or, if ${other.name} has the right data, ${accept}`;
  throw new HoldfastError('HF_CONFLICT', `${sid} was not added, because ${cause}: ${remedy}`);
}

/**
 * The data is on this node's storage, unless the resource is added for another node.
 * @param isOwnGuest it is a guest of this node, so what this node has is its data wherever it starts
 */
export async function withDiskLocations(
  context: ChangeContext,
  given: Addition,
  isOwnGuest = false,
): Promise<{ readonly added: Addition; readonly unshared: readonly string[] }> {
  const { checks, state, selfId } = context;
  const command = await nearItsData(context, given);
  const located = await checks.locateDisks(command);
  if (located === null) return { added: command, unshared: [] };
  const unshared = sharingRemarks(command, located);
  if (selfId === null) return { added: command, unshared };
  const own = firstRecord(command, located, siteOf(state, selfId));
  const other = command.nodeId === selfId ? undefined : state.nodes[command.nodeId ?? 0];
  if (other === undefined) {
    // The manager may place it before the other nodes have reported that they cannot run it.
    const isBound = command.unsharedDisks !== 'replicated' && own.some((each) => bindsToNode(each, command));
    return { added: { ...command, diskLocations: own, nodeId: isBound ? selfId : command.nodeId }, unshared };
  }
  // That node may be down, so the record cannot wait for it: any other one would start the resource from its own copy.
  const diskLocations = [...located].flatMap(([path, found]) => {
    const isShared =
      found === null || awaitsMount(found, command) ? dependsOnOthers(command) : found.kind === 'network';
    const isHere = isOwnGuest && own.some((each) => each.path === path);
    return isShared || isHere ? own.filter((each) => each.path === path) : presumedOn(other.nodeId, other.name, path);
  });
  return { added: { ...command, diskLocations: diskLocations.slice(0, limits.diskLocations) }, unshared };
}

/** Only its first run shows where a service keeps its data, so that takes place on the node which probably has it. */
async function nearItsData({ drivers, selfId }: ChangeContext, command: Addition): Promise<Addition> {
  if (command.nodeId !== null || command.unsharedDisks === 'replicated') return command;
  const declared = await drivers
    .get(typeOf(command.sid))
    ?.observer?.declaredData?.(command)
    .catch(() => ({ mayHaveMore: true }));
  return declared?.mayHaveMore ? { ...command, nodeId: selfId } : command;
}

export function refuseUnconfirmedData(sid: string, isConfirmed: boolean): void {
  if (isConfirmed) return;
  const text = `accepting other data for ${sid} may lose its newest writes: send "confirmed": true, at first in a dry run`;
  throw new HoldfastError('HF_ARGUMENT', text);
}

export async function planAcceptData(context: ChangeContext, name: string, node: string): Promise<PlannedChange> {
  const { state, checks, isWitness } = context;
  const service = serviceNamed(state, name);
  const { sid, uid, diskLocations: before = [] } = service;
  const { nodeId, name: host } = knownNode(state, node);
  const refuse = (text: string) => new HoldfastError('HF_CONFLICT', `nothing was changed, because ${text}`);
  if (isWitness(nodeId)) throw refuse(`${host} is a witness, and runs no resources: choose another node`);
  if (service.running && service.nodeId !== nodeId) {
    const owner = state.nodes[service.nodeId ?? 0]?.name;
    throw refuse(`${sid} is running on ${owner}, and still writes to its data there: run 'holdfast stop ${sid}' first`);
  }
  // This node only supplies the paths, so its own storage may well be broken.
  const located = await checks.locateDisks(service).catch(() => null);
  const paths = [...new Set([...before.map(({ path }) => path), ...(located?.keys() ?? [])])];
  if (paths.length === 0) throw refuse(`${sid} has no data that Holdfast compares: see 'holdfast check ${sid}'`);
  const diskLocations = paths.slice(0, limits.diskLocations).map((path) => presumedOn(nodeId, host, path));
  const places = list([...new Set(before.map((each) => `${each.storage} of ${each.node}`))]);
  const loss = `${sid} will use whatever ${host} has under ${list(paths)}`;
  const warning = places === '' ? loss : `${loss}. Anything newer on ${places} is left behind`;
  const delay =
    service.state === 'error' ? [`${sid} is in error: to start it at once, run 'holdfast retry ${sid}'`] : [];
  return planned(sid, { type: 'service-disks-located', sid, expectUid: uid, diskLocations }, [warning, ...delay]);
}
