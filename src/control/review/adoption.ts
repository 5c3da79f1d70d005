/**
 * Asks all hosts whether the new resources are already running, and decides which copy is kept: that on the named node,
 * or else that on this one. The manager adopts the copy on the node of the addition, and the other nodes stop theirs.
 * Among copies of which none is on that node it chooses none (core/manager/services/adoption.ts), so a host that does
 * not answer here costs only the preview its certainty.
 */

import { probeForCopy } from '../../agent/copies.js';
import { HoldfastError } from '../../core/errors.js';
import type { Sighting, SoughtResource } from '../../core/protocol/messages.js';
import { newResource } from '../../core/state/apply/resources.js';
import { versionOfState } from '../../core/state/needed-version.js';
import { isOutgoing, Removals } from '../../core/state/workloads.js';
import { list, plural } from '../../core/text.js';
import { hostLimits } from '../../wire/codec.js';
import { slicesOf } from './prechecks.js';
import { changesIdentity, eachPart, type Part, partsIn, type Scene } from './scene.js';

/** Each probe runs a program on every node. A longer list is a restored cluster, whose preview must not take minutes. */
const maxProbes = 200;
/** The manager of an older release adopts the copy that it hears of first. */
const choosesSince = 7;

/** What a host has of a new resource. `copy` is undefined if it has not said. */
export interface HostCopy {
  readonly node: string;
  readonly copy: Sighting['copy'];
}

/** The VMs are looked for by vms.ts, which asks the hosts anyway. */
export async function findRunning(scene: Scene): Promise<void> {
  const added = partsIn(scene, 'resource-add').filter(({ definition }) => definition === '');
  const parts = new Map(added.slice(0, maxProbes).map((part) => [part.sid, part]));
  const sought = [...parts.values()].map(({ sid, agent, parameters }) => ({ sid, agent, parameters }));
  /** The resources about which some reachable nodes have not answered, by the names of those. */
  const unanswered = new Map<string, string[]>();
  for (const slice of slicesOf(sought, hostLimits.sightings)) {
    const replies = await scene.hosts.askHosts({ kind: 'precheck', resources: [], sought: slice });
    const asked = slice.flatMap(({ sid }) => parts.get(sid) ?? []);
    await eachPart(scene, asked, async (part) => {
      const copies = replies.map(({ node, sightings }) => ({
        node,
        copy: sightings?.find(({ about }) => about === part.sid)?.copy,
      }));
      const silent = list(silentAmong(scene, copies).filter((node) => isReachable(scene, node)));
      if (silent !== '') unanswered.set(silent, [...(unanswered.get(silent) ?? []), part.sid]);
      return keepOneCopy(scene, part, [...copies, ...(await ownCopy(scene, part, copies))]);
    });
  }
  for (const [nodes, sids] of unanswered)
    scene.warn(`it is not known yet whether ${list(sids)} ${plural(sids.length, 'is', 'are')} running on ${nodes}`);
}

/** An agent without access to the hosts can still preview what it runs itself. */
async function ownCopy(
  { state, selfId, isReal, drivers }: Scene,
  { sid, agent, parameters }: SoughtResource,
  copies: readonly HostCopy[],
): Promise<HostCopy[]> {
  const node = state.nodes[selfId ?? 0]?.name;
  if (isReal || node === undefined || copies.some((each) => each.node === node)) return [];
  return [{ node, copy: (await probeForCopy(drivers, { sid, agent, parameters })) ?? 'none' }];
}

/**
 * Notes the copy that is kept, for the forecast and in the addition itself. Returns what happens to the others.
 * @throws HF_CONFLICT if there are several, and nothing says which is right
 */
export function keepOneCopy(scene: Scene, part: Part<'resource-add'>, copies: readonly HostCopy[]): string[] {
  const { sid, requested } = part;
  const nodesWith = (copy: HostCopy['copy']): string[] =>
    copies.flatMap((each) => (each.copy === copy && !isPredecessorOn(scene, part, each.node) ? each.node : []));
  const [running, silent] = [nodesWith('running'), silentAmong(scene, copies)];
  const [first] = running;
  if (first === undefined) return [];
  const [named, self] = [part.nodeId, scene.selfId].map((nodeId) => scene.state.nodes[nodeId ?? 0]?.name);
  // A node that has not answered may have the copy that takes precedence.
  const chosen = [named, self].find((node) => node !== undefined && [...running, ...silent].includes(node));
  const kept = running.find((node) => node === chosen);
  const nodeId = idOf(scene, kept ?? first);
  if (nodeId !== null) scene.found.set(sid, nodeId);
  const others = running.filter((node) => node !== (kept ?? first));
  const runsOn = `${sid} is running on ${list(running)}`;
  if (requested !== 'started')
    return requested === 'ignored' || others.length === 0 ? [] : [`${runsOn}, and is stopped on all of them`];
  if (others.length > 0) refuseChoice(scene, sid, { running, kept, chosen, broken: nodesWith('parts') });
  const elsewhere = named === undefined || named === (kept ?? first) || silent.includes(named) ? [] : [named];
  const notThere = elsewhere.map((node) => `${sid} is adopted on ${kept ?? first}, and does not start on ${node}`);
  if (chosen === undefined || others.length + silent.length === 0) return notThere;
  // With `mayBeRunning`, the manager waits for that node instead of settling for another copy. The part is completed in
  // place, so that no way in can submit it without the choice.
  Object.assign(part, { nodeId: idOf(scene, chosen), mayBeRunning: true } satisfies Partial<typeof part>);
  if (others.length === 0) return notThere;
  const stopped = `${plural(others.length, 'that', 'those')} on ${list(others)} ${plural(others.length, 'is', 'are')} stopped`;
  return [`${runsOn}: the copy on ${kept} is kept, and ${stopped}`, ...notThere];
}

interface Choice {
  readonly running: readonly string[];
  readonly broken: readonly string[];
  /** The node whose copy takes precedence, and the same if it is known to have one. */
  readonly chosen: string | undefined;
  readonly kept: string | undefined;
}

function refuseChoice({ state }: Scene, sid: string, { running, broken, chosen, kept }: Choice): void {
  const refuse = (rest: string): never => {
    throw new HoldfastError('HF_CONFLICT', `${sid} was not added, because it is running on ${list(running)}${rest}`);
  };
  if (versionOfState(state) < choosesSince)
    refuse(', and the upgrade of the cluster is not finished: stop all copies but the right one');
  const remedy = "name the node whose copy is to be kept in --node, or in 'node' in a file";
  if (kept === undefined) refuse(`${chosen === undefined ? '' : `, and ${chosen} has not answered`}: ${remedy}`);
  // The manager would first assign the resource to that node for a stop, and so forget the choice.
  if (broken.length > 0) refuse(`, and has failed on ${list(broken)}: stop it there first`);
}

/** True if the probe may have seen a resource that this one replaces, and that is stopped under its own name. */
function isPredecessorOn(scene: Scene, part: Part<'resource-add'>, node: string): boolean {
  const removals = removalsByNode(scene).get(idOf(scene, node));
  return removals?.predecessorOf(newResource(scene.state, part, 0)) !== undefined;
}

/** A file may add thousands of VMs that are running. */
const knownRemovals = new WeakMap<Scene, ReadonlyMap<number | null, Removals>>();

function removalsByNode(scene: Scene): ReadonlyMap<number | null, Removals> {
  const known = knownRemovals.get(scene);
  if (known !== undefined) return known;
  const ending = new Set(
    partsIn(scene, 'resource-remove', 'resource-set').flatMap((each) =>
      each.type === 'resource-remove' || changesIdentity(each) ? each.sid : [],
    ),
  );
  const byNode = new Map<number | null, Removals>();
  for (const each of Object.values(scene.state.services)) {
    if (each.state === 'ignored' || !(isOutgoing(each) || ending.has(each.sid))) continue;
    const removals = byNode.get(each.nodeId) ?? new Removals(scene.state);
    removals.add(each);
    byNode.set(each.nodeId, removals);
  }
  knownRemovals.set(scene, byNode);
  return byNode;
}

/** A witness runs nothing, and neither does a node that was never online. */
function silentAmong(scene: Scene, copies: readonly HostCopy[]): string[] {
  return copies.flatMap(({ node, copy }) => {
    const nodeId = copy === undefined ? idOf(scene, node) : null;
    return nodeId === null || scene.isWitness(nodeId) ? [] : node;
  });
}

function isReachable(scene: Scene, node: string): boolean {
  return scene.state.nodes[idOf(scene, node) ?? 0]?.state === 'online';
}

function idOf({ state }: Scene, node: string): number | null {
  return Object.values(state.nodes).find(({ name }) => name === node)?.nodeId ?? null;
}
