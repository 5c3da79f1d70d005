/** Checks new, changed and removed resources with their drivers. */

import { HoldfastError } from '../../core/errors.js';
import { loggedNodeName } from '../../core/names.js';
import type { NodePriority, ServiceRecord } from '../../core/state/cluster-state.js';
import { dependsOnOthers } from '../../core/state/disk-locations.js';
import { asConfigured } from '../../core/state/pending-change.js';
import { rulesNaming } from '../../core/state/references.js';
import { guestAgentProbe } from '../../core/state/settings.js';
import { mayBeActive } from '../../core/state/workloads.js';
import { list } from '../../core/text.js';
import { consequencesOf } from '../../ports/finding.js';
import type { ResourceDefinition } from '../../ports/resource-driver.js';
import { driverOf } from '../drivers.js';
import { eachPart, type Part, partsIn, type Scene } from './scene.js';

type Judged = Omit<Part<'resource-add'>, 'type' | 'diskLocations' | 'tpm' | 'mayBeRunning'>;

export async function reviewResources(scene: Scene): Promise<void> {
  const remarked = new Set<string>();
  /** The new resources that are accepted although they cannot run on this node, by the reason. */
  const prevented = new Map<string, string[]>();
  await eachPart(scene, partsIn(scene, 'resource-add'), async (part) => {
    const { diskLocations: _, ...resource } = part;
    refuseUnreachableProbe(scene, resource);
    // The remarks on a resource agent are the same for all its resources with one check level.
    const subject = `${resource.agent} ${resource.checkLevel}`;
    const isNew = resource.agent === '' || !remarked.has(subject);
    remarked.add(subject);
    const advice = await judgeFindings(scene, resource, prevented, 'added');
    return [...advice, ...(isNew ? await remarksOn(scene, resource) : [])];
  });
  await eachPart(scene, partsIn(scene, 'resource-set'), async ({ sid, changes }) => {
    const known = scene.state.services[sid];
    if (known === undefined) return [];
    const resource = { ...asConfigured(known), ...changes };
    if ((changes.probe ?? changes.definition) !== undefined) refuseUnreachableProbe(scene, resource);
    const isTimed =
      (changes.timeoutStartS ?? changes.timeoutStopS ?? changes.checkLevel ?? changes.agent) !== undefined;
    return [...(await reviewRestart(scene, known, prevented)), ...(isTimed ? await remarksOn(scene, resource) : [])];
  });
  for (const [why, sids] of prevented) scene.warn(`${list(sids)} cannot run on this node, because ${why}`);
  for (const { sid } of partsIn(scene, 'resource-remove'))
    scene.warn(...riskOfRemoval(scene, sid), ...leftBehind(scene, sid));
}

/** New parameters are judged like those of a new resource. outages.ts makes sure that it starts again. */
async function reviewRestart(scene: Scene, known: ServiceRecord, prevented: Map<string, string[]>): Promise<string[]> {
  const { sid } = known;
  if (!known.running || known.pendingChange) return [];
  const now = scene.after().services[sid];
  if (now?.pendingChange === undefined || !now.isRestarting) return [];
  const advice = await judgeFindings(scene, { ...asConfigured(now), nodeId: null }, prevented, 'changed');
  return [`this restarts ${sid} with its new parameters`, ...advice];
}

/** If the driver does not answer, there are no remarks. `holdfast doctor` asks again. */
async function remarksOn(scene: Scene, resource: ResourceDefinition): Promise<readonly string[]> {
  return (
    (await driverOf(scene, resource.sid)
      .remarks?.(resource)
      .catch(() => [])) ?? []
  );
}

/** The probe would never succeed, and a healthy VM would be restarted for ever. */
function refuseUnreachableProbe(scene: Scene, resource: ResourceDefinition): void {
  if (resource.probe !== guestAgentProbe) return;
  const guestAgent = driverOf(scene, resource.sid).vms?.guestAgent;
  const obstacle = guestAgent ? guestAgent.obstacleOf(resource) : 'only libvirt VMs have one: choose another probe';
  if (obstacle === null) return;
  throw new HoldfastError('HF_ARGUMENT', `${resource.sid} cannot be probed through a guest agent, because ${obstacle}`);
}

/**
 * Refuses a resource that would start here outside Holdfast's control, and one that cannot run on this node unless it is
 * meant for another. Returns the findings that are only advice.
 */
async function judgeFindings(
  scene: Scene,
  resource: Judged,
  prevented: Map<string, string[]>,
  verb: 'added' | 'changed',
) {
  const { sid, nodeId } = resource;
  const mayStartHere = (nodeId ?? scene.selfId) === scene.selfId && !dependsOnOthers(resource);
  // What the agent's checks find counts for the managed resource, which still has its old parameters.
  const all =
    verb === 'added' ? await scene.checks.of(resource) : ((await driverOf(scene, sid).check?.(resource)) ?? []);
  const advice: string[] = [];
  for (const finding of all) {
    const { text, fix } = finding;
    const { add } = consequencesOf(finding);
    if (add === 'advised') advice.push(scene.parts.length > 1 ? `${sid}: ${text}` : text);
    const isLocal = add === 'refused-here';
    if (add === 'advised' || (isLocal && !mayStartHere)) continue;
    if (fix !== undefined && scene.scope.fixes) scene.fixes.push(finding);
    else if (isLocal && (scene.scope.isForced || isMeantForOthers(scene, resource))) {
      const sids = prevented.get(text) ?? [];
      prevented.set(text, sids);
      sids.push(sid);
    } else {
      const how = fix === undefined || verb === 'changed' ? '' : ', or repeat the command with --fix';
      const what = isLocal ? 'cannot run on this node' : `was not ${verb}`;
      throw new HoldfastError('HF_CONFLICT', `${sid} ${what}, because ${text}${how}`);
    }
  }
  return advice;
}

/** True if its group or a rule prefers all its nodes to this one. */
function isMeantForOthers(scene: Scene, { sid, group }: Judged): boolean {
  const { groups, nodes } = scene.after();
  const self = loggedNodeName(nodes[scene.selfId ?? 0]?.name ?? '');
  const hasSelf = (listed: readonly NodePriority[]): boolean => listed.some(({ name }) => name === self);
  const own = groups[group ?? ''];
  if (own !== undefined && !hasSelf(own.nodes)) return true;
  return rulesNaming(scene.after(), sid).some(
    (rule) => rule.type === 'node-affinity' && !rule.disabled && hasSelf(rule.nodes) === (rule.affinity === 'negative'),
  );
}

function riskOfRemoval({ state, after }: Scene, sid: string): string[] {
  const known = state.services[sid];
  if (known === undefined || !mayBeActive(state, known)) return [];
  if (known.requested === 'ignored') return [];
  if (state.disarm !== null) return [`${sid} is not stopped while the cluster is disarmed: run 'holdfast arm'`];
  if (after().services[sid]?.removal?.isConfirmed !== true) return [];
  return [`if ${sid} cannot be stopped, it is now forgotten, and what replaces it starts: make sure that it has ended`];
}

function leftBehind(scene: Scene, sid: string): string[] {
  const named = rulesNaming(scene.after(), sid).map(({ id }) => id);
  const dependants = scene.after().services[sid]?.removal?.dependants ?? [];
  return [
    ...(named.length === 0
      ? []
      : [
          `${sid} is still named in these rules: ${named.join(', ')}. 'holdfast remove --purge' also removes a resource from its rules`,
        ]),
    ...dependants.map((each) => `${each} runs on ${sid}, so it is stopped first, and then restarted without it`),
  ];
}
