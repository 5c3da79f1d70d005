/**
 * What administrators do during a random run. The table has a row for each change that the status socket accepts, so a
 * new one does not compile until it is drawn.
 */

import { type ChangePath, changePaths } from '../../control/changes/table.js';
import type { Fault, TimedFault } from '../faults.js';
import { Random } from '../world/time.js';
import type { FuzzPlan } from './plan.js';
import { bootstrapMs, withFaults } from './plan.js';
import { someOptions, someSettings } from './settings.js';

interface Scene {
  readonly random: Random;
  readonly plan: FuzzPlan;
  readonly sid: string;
  readonly nodeId: number;
  readonly node: string;
}

/** A request, or the fault that makes it if a careful operator would. */
type Drawn = { readonly name?: string; readonly body?: object } | Fault;

const ofResource = ({ sid }: Scene): Drawn => ({ name: sid });
const move = ({ sid, node }: Scene): Drawn => ({ name: sid, body: { node } });
const group = ({ random }: Scene): string => random.pick(['g1', 'g2']) ?? '';
const rule = ({ random }: Scene): string => random.pick(['r1', 'r2', 'r3']) ?? '';
/** The third device of a node is the first that a user adds. Nobody validates it. */
const device = ({ node }: Scene): string => `${node}/3`;

const changes: Readonly<Record<ChangePath, (scene: Scene) => Drawn>> = {
  '/v1/resources': ({ random, plan, sid }) => ({
    body: { sid, agent: 'ocf:sim:sim', ...someSettings(random, plan.sids) },
  }),
  '/v1/resources/{sid}': ({ random, plan, sid }) => ({ name: sid, body: someSettings(random, plan.sids) }),
  '/v1/resources/{sid}/remove': ({ random, sid }) => ({ name: sid, body: { purge: random.chance(0.7) } }),
  '/v1/resources/{sid}/enable': ofResource,
  '/v1/resources/{sid}/disable': ofResource,
  '/v1/resources/{sid}/retry': ofResource,
  '/v1/resources/{sid}/stop': ofResource,
  '/v1/resources/{sid}/restart': ofResource,
  '/v1/resources/{sid}/pause-probe': ({ sid }) => ({ name: sid, body: { untilMs: Date.UTC(2_100, 0) } }),
  '/v1/resources/{sid}/resume-probe': ofResource,
  '/v1/resources/{sid}/migrate': move,
  '/v1/resources/{sid}/cancel': ofResource,
  '/v1/resources/{sid}/relocate': move,
  '/v1/resources/{sid}/accept-replica': ({ plan, sid, node }) => ({
    name: plan.drbd?.sid ?? sid,
    body: { node, confirmed: true },
  }),
  '/v1/resources/{sid}/accept-data': ({ sid, node }) => ({ name: sid, body: { node, confirmed: true } }),
  '/v1/resources/{sid}/accept-older': ({ sid }) => ({ name: sid, body: { confirmed: true } }),
  '/v1/groups': (scene) => ({ body: { name: group(scene), nodes: someNodes(scene) } }),
  '/v1/groups/{group}': (scene) => ({ name: group(scene), body: { restricted: scene.random.chance(0.5) } }),
  '/v1/groups/{group}/remove': (scene) => ({ name: group(scene) }),
  '/v1/rules': (scene) => ({ body: { id: rule(scene), ...someRule(scene) } }),
  '/v1/rules/{rule}': (scene) => ({ name: rule(scene), body: { disabled: scene.random.chance(0.5) } }),
  '/v1/rules/{rule}/remove': (scene) => ({ name: rule(scene) }),
  '/v1/options': ({ random }) => ({ body: someOptions(random) }),
  '/v1/notifications': ({ random }) => ({
    body: random.chance(0.5) ? { command: ['/bin/true'] } : { webhook: 'https://192.0.2.1/hook' },
  }),
  '/v1/warnings/mute': ({ sid }) => ({ body: { code: 'no-failover-target', subjects: [sid] } }),
  '/v1/warnings/unmute': () => ({ body: { code: 'no-failover-target' } }),
  '/v1/nodes/{node}/maintenance': ({ random, node }) => ({ name: node, body: { enabled: random.chance(0.7) } }),
  '/v1/nodes/{node}/confirm-off': (scene) => ({ kind: 'confirm-off', node: scene.nodeId, by: anyNode(scene) }),
  '/v1/fence-devices': ({ node }) => ({ body: { node, level: 9, agent: 'fence_ipmilan', parameters: { ip: 'liar' } } }),
  '/v1/fence-devices/{device}': (scene) => ({ name: device(scene), body: { level: 8 } }),
  '/v1/fence-devices/{device}/remove': (scene) => ({ name: device(scene) }),
  '/v1/nodes/{node}/fence-validation': ({ node }) => ({ name: node, body: { level: 2 } }),
  '/v1/disarm': ({ random }) => ({ body: { mode: random.pick(['freeze', 'ignore']) } }),
  '/v1/arm': () => ({}),
  '/v1/cluster/shutdown': shutdown,
  '/v1/cluster/start': () => ({}),
  '/v1/cluster/reboot': ({ random, node }) => ({
    body: { nodes: random.chance(0.7) ? [] : [node], allowRestart: random.chance(0.5) ? 'all' : [] },
  }),
  '/v1/cluster/reboot/pause': () => ({}),
  '/v1/cluster/reboot/resume': ({ random }) => ({ body: { skip: random.chance(0.3) } }),
  '/v1/cluster/reboot/cancel': () => ({}),
  '/v1/force-quorum': ({ nodeId }) => ({ kind: 'force-quorum', node: nodeId }),
  '/v1/upgrade/finish': () => ({}),
};

/** They have the most values, or the most consequences. */
const frequent: readonly (ChangePath | 'apply')[] = [
  '/v1/resources/{sid}',
  '/v1/options',
  '/v1/rules',
  '/v1/cluster/shutdown',
  '/v1/disarm',
  'apply',
];

/** Keeps these draws independent of all others. */
const administrationSalt = 107 * 2 ** 32;

export function withAdministration(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + administrationSalt);
  if (!random.chance(0.4)) return plan;
  const added = Array.from({ length: random.int(1, 8) }, (): TimedFault => {
    const nodeId = anyNode({ random, plan });
    const scene = { random, plan, sid: random.pick(plan.sids) ?? '', nodeId, node: `node${nodeId}` };
    const path = random.pick(random.chance(0.4) ? frequent : changePaths) ?? 'apply';
    return { atMs: random.int(bootstrapMs + 1_000, plan.faultsEndMs), fault: faultOf(path, scene) };
  });
  return withFaults(plan, [...added, ...added.flatMap((timed) => correctionOf(timed, random))]);
}

/** A rename may be corrected while the old resource is still stopping. */
function correctionOf({ atMs, fault }: TimedFault, random: Random): TimedFault[] {
  if (fault.kind !== 'apply' || !random.chance(0.5)) return [];
  return [
    { atMs: atMs + random.int(100, 2_000), fault: { ...fault, sid: fault.renamed, renamed: `${fault.renamed}0` } },
  ];
}

function faultOf(path: ChangePath | 'apply', scene: Scene): Fault {
  const node = anyNode(scene);
  // A suffix leaves the digits that say how the resource behaves.
  if (path === 'apply') return { kind: 'apply', node, sid: scene.sid, renamed: `${scene.sid}0` };
  const drawn = changes[path](scene);
  return 'kind' in drawn ? drawn : { kind: 'request', node, path, name: drawn.name ?? '', body: drawn.body ?? {} };
}

/** Some go straight to the log, as when the cluster changes between the agent's checks and the commit. */
function shutdown({ random, nodeId }: Scene): Drawn {
  const body = { autoStart: random.chance(0.5), nodeWaitS: random.pick([0, 30]) ?? 0 };
  if (random.chance(0.7)) return { body };
  const deadlineS = random.pick([null, 20, 120]) ?? null;
  return { kind: 'ask', node: nodeId, command: { type: 'cluster-shutdown', powersOff: false, deadlineS, ...body } };
}

function anyNode({ random, plan }: Pick<Scene, 'random' | 'plan'>): number {
  return random.pick(plan.nodes)?.nodeId ?? 1;
}

function someNodes(scene: Scene): object[] {
  return [...new Set([scene.nodeId, anyNode(scene)])].map((nodeId) => ({ name: `node${nodeId}`, priority: 0 }));
}

function someRule(scene: Scene): object {
  const { random, plan, sid } = scene;
  const resources = [...new Set([sid, random.pick(plan.sids)])];
  return random.chance(0.3)
    ? { type: 'node-affinity', resources, nodes: someNodes(scene), strict: random.chance(0.5) }
    : { type: 'resource-affinity', resources, affinity: random.chance(0.7) ? 'positive' : 'negative' };
}
