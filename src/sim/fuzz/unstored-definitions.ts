/** Gives a VM a definition that the cluster cannot store, and then a reason to leave its node. */

import type { Fault, TimedFault } from '../faults.js';
import { Random } from '../world/time.js';
import { add, anyNode, ask, at, confine, drawEpisode, maintain, mishap, oneOf, type Scene } from './episodes/scene.js';
import { bootstrapMs, type FuzzPlan, withFaults } from './plan.js';

/** Keeps these draws independent of all others. */
const definitionSalt = 331 * 2 ** 32;
const sid = 'vm:331';

export function withUnstoredDefinition(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + definitionSalt);
  if (!random.chance(0.15)) return plan;
  const faults = drawEpisode(unstoredDefinition, plan, random).map((timed) => ({
    ...timed,
    atMs: bootstrapMs + 2_000 + timed.atMs,
  }));
  const faultsEndMs = Math.max(plan.faultsEndMs, ...faults.map(({ atMs }) => atMs + 5_000));
  return withFaults({ ...plan, faultsEndMs, sources: [...(plan.sources ?? []), 'unstored definition'] }, faults);
}

function unstoredDefinition(scene: Scene): TimedFault[] {
  const { random, plan, node, other } = scene;
  const edit = (isTooLong: boolean): Fault => ({ kind: 'edit-definition', sid, isTooLong });
  const move = (kind: 'migrate' | 'relocate'): Fault => ask(scene, { type: 'resource-move', sid, kind, nodeId: other });
  const accept: Fault = {
    kind: 'request',
    node: other,
    path: '/v1/resources/{sid}/accept-older',
    name: sid,
    body: { confirmed: true },
  };
  const editMs = random.int(8_000, 12_000);
  // The cause may overtake the edit, or come when the node has long had time to report it.
  const causeMs = editMs + oneOf(random, random.int(-2_000, 200), random.int(200, 5_000), 36_000);
  const cause = oneOf(
    random,
    [
      ...at(causeMs, { kind: 'power-off', nodes: [node] }),
      ...at(causeMs + 1.5 * plan.fenceBoundMs + 10_000, { kind: 'power-on', nodes: [node] }),
    ],
    mishap(scene, node, causeMs),
    at(causeMs, move('relocate')),
    at(causeMs, move('migrate')),
    [
      ...at(causeMs, maintain(scene, node, true)),
      ...at(causeMs + 3_000, ask(scene, { type: 'resource-restart', sid })),
    ],
    at(causeMs, { kind: 'shutdown', nodes: [node], how: 'poweroff', offMs: 20_000 }),
    at(
      causeMs,
      confine(
        scene,
        sid,
        [other, anyNode(scene)].filter((each, i) => i === 0 || each !== other),
      ),
    ),
  );
  const laterMs = (): number => causeMs + random.int(0, 30_000);
  return [
    ...at(0, add(scene, sid, node, { definition: '<domain/>' })),
    ...at(editMs, edit(true)),
    ...cause,
    ...(random.chance(0.3) ? at(laterMs(), accept) : []),
    ...(random.chance(0.3) ? at(laterMs(), edit(random.chance(0.5))) : []),
  ];
}
