/** Compares a rolling reboot with its preview. A pause in its middle must make no difference. */

import { type ChangePath, parseMutation } from '../../../control/changes/table.js';
import type { PreviewedMove } from '../../../core/explain/forecast.js';
import type { Preview } from '../../../core/explain/preview.js';
import { activeReboot } from '../../../core/state/rolling-reboot.js';
import type { SimNode } from '../../world/node.js';
import { compareInterruptions, comparePreview, difference, expectedPlaces, tryChange } from './change.js';
import type { Trial } from './draw.js';
import { requests } from './requests.js';
import { pick, type Stage } from './stage.js';

const start = '/v1/cluster/reboot';
/** A drain retries a refused migration for 21 minutes, and some more for each further node. */
const turnLimitMs = 2_400_000;
const settleMs = 400_000;

export function isOfReboot(kind: Trial['kind']): kind is ChangePath & `${typeof start}${string}` {
  return kind.startsWith(start);
}

export async function tryRollingReboot(stage: Stage, trial: Trial & { readonly kind: ChangePath }): Promise<void> {
  const { world, upNodes, run } = stage;
  const [by, target] = [pick(upNodes, trial.by), pick(upNodes, trial.node)];
  const control = by && stage.controlOf(by);
  if (!by || !control || target === undefined) return;
  const variant = trial.variant ?? 0;
  const { body = {} } = requests[start]({ sid: '', otherSid: '', node: target.name, variant });
  const mutation = parseMutation(start, '', body);
  const preview = await stage.answerTo(control.changes.preview(mutation));
  const change = await stage.answerTo(control.changes.plan(mutation));
  if (preview?.refused === null && change === null && stage.isOpen)
    run.verdict.alarm('dry-run-differs', `the dry run of ${start} was accepted, and the change refused`);
  if (change === null || change.unchanged || preview?.refused !== null) return;
  const before = stage.watch();
  const from = { reboots: run.reboots.length, arrivals: run.arrivals.length };
  if ((await stage.commit(by, change.command)) === null) return;
  if (trial.kind !== start) {
    await proceed(stage, 400 * variant);
    await request(stage, '/v1/cluster/reboot/pause');
    if (trial.kind === '/v1/cluster/reboot/cancel') return cancel(stage, trial);
    if (trial.kind === '/v1/cluster/reboot/resume') await stage.settle(settleMs);
    await request(stage, '/v1/cluster/reboot/resume');
  }
  await proceed(stage, upNodes.length * turnLimitMs);
  const left = activeReboot(world.state);
  const expected = expectedPlaces(before, preview);
  // A failback waits for the back-off of the migrations that have failed in the run.
  const mayLag = Object.values(world.state.services).some(({ failedMoves }) => failedMoves > 0);
  if (left === undefined)
    await stage.settle(turnLimitMs, () => !mayLag || difference(expected, stage.places()) === null);
  // A node that is degraded may well be found unfit.
  if (!stage.isOpen || (left !== undefined && !stage.isHealthy)) return;
  const alarm = (text: string): void => run.verdict.alarm('dry-run-differs', `after the dry run of ${start}, ${text}`);
  const why = left?.pause?.by === 'manager' ? `has paused, because ${left.pause.problem.text}` : 'has not ended';
  if (left !== undefined) alarm(`the run ${why}`);
  const order = preview.rollingReboot?.turns.map(({ node }) => node).join(' ');
  const rebooted = run.reboots.slice(from.reboots).join(' ');
  if (rebooted !== order) alarm(`${rebooted || 'no node'} rebooted, and not ${order}`);
  if (preview.unchecked !== undefined) return compareInterruptions(stage, start, preview, false);
  const detour = detourIn(preview, run.arrivals.slice(from.arrivals));
  if (detour !== null) alarm(detour);
  comparePreview(stage, start, preview, before, expected);
}

/** Waits until the run pauses or ends, at most for that long. */
async function proceed(stage: Stage, forMs: number): Promise<void> {
  const { world } = stage;
  const untilMs = world.nowMs + forMs;
  while (world.nowMs < untilMs && activeReboot(world.state)?.pause === null && (await stage.step()));
}

/** The node that is asked may be about to reboot, so the operator tries the others too. */
async function request(stage: Stage, path: ChangePath): Promise<void> {
  const isDone = async (node: SimNode): Promise<boolean> => {
    const planning = stage.controlOf(node)?.changes.plan(parseMutation(path, '', {}));
    const change = planning && (await stage.answerTo(planning));
    return change != null && (change.unchanged || (await stage.commit(node, change.command)) !== null);
  };
  for (let left = 100; left > 0 && (await stage.step()); left--) {
    const leader = stage.world.leader();
    if (leader !== null && (await isDone(leader))) return;
  }
}

/** Once the paused run has come to rest, its cancellation is a change like any other. */
async function cancel(stage: Stage, trial: Trial & { readonly kind: ChangePath }): Promise<void> {
  const { nodes } = stage.world;
  const isBack = (): boolean =>
    nodes.every(({ nodeId, bootId, up }) => up && stage.world.state.nodes[nodeId]?.bootId === bootId);
  if ((await stage.settle(settleMs, isBack)) && stage.isPredictable) await tryChange(stage, trial);
}

/** Describes a resource that has taken another way than the preview has said; null if none has. */
function detourIn({ moves }: Preview, arrivals: Stage['run']['arrivals']): string | null {
  // A relocation that has to wait for a requirement is listed with the start that ends it.
  const endsRelocation = ({ sid, to, how }: PreviewedMove, at: number): boolean => {
    const last = moves.slice(0, at).findLast((each) => each.sid === sid);
    return how === 'start' && last?.how === 'relocate' && last.to === to;
  };
  const said = moves
    .filter((move, at) => !endsRelocation(move, at))
    .flatMap(({ sid, to, how }) => (how === 'stop' || to === null ? [] : { sid, node: to, isLive: how === 'migrate' }));
  const real = arrivals.map(({ sid, node, why }) => ({ sid, node, isLive: why === 'migrated' }));
  const wayOf = (sid: string, all: typeof said): string =>
    all.flatMap((each) => (each.sid === sid ? each.node + (each.isLive ? ' (live)' : '') : [])).join(', ') || 'no node';
  const { sid } = [...said, ...real].find((each) => wayOf(each.sid, said) !== wayOf(each.sid, real)) ?? {};
  return sid === undefined ? null : `${sid} went to ${wayOf(sid, real)}, and not to ${wayOf(sid, said)}`;
}
