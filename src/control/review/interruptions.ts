/** Says which resources a change would stop or restart although it does not name them. */

import { type Preview, previewSteps } from '../../core/explain/preview.js';
import type { ManagerInput } from '../../core/manager/input.js';
import { ruledAmong } from '../../core/placement/rules.js';
import { type ClusterState, type Command, copyState, isBatchPart, partsOf } from '../../core/state/cluster-state.js';
import { list } from '../../core/text.js';
import { unhurried } from '../unhurried.js';
import { impliesRules } from './policies.js';

/** A preview visits all resources, so it is skipped for a change that cannot reach another one. */
function mayInterrupt(state: ClusterState, all: readonly Command[]): boolean {
  const commands = all.filter(({ type }) => type !== 'cluster-shutdown' && type !== 'quorum-forced');
  const sids = commands.flatMap((command) => ('sid' in command ? command.sid : []));
  if (sids.length < commands.length || impliesRules({ state, parts: commands.filter(isBatchPart) })) return true;
  const resources = sids.flatMap((sid) => state.services[sid] ?? []);
  if (resources.length === 0) return false;
  if (ruledAmong(resources, Object.values(state.rules)).length > 0) return true;
  const named = new Set(resources.map(({ sid }) => sid));
  return Object.values(state.services).some(({ requires }) => requires.some((sid) => named.has(sid)));
}

/**
 * It takes its copy of the state before it first yields, so the change may be submitted meanwhile. It never rejects: a bug
 * in a preview must not hide that the change was made.
 * @param preview of these commands, if the caller has one
 */
export async function interruptions(
  input: ManagerInput,
  commands: readonly Command[],
  preview?: Preview,
): Promise<string[]> {
  if (!mayInterrupt(input.state, commands)) return [];
  return warningsOf({ ...input, state: copyState(input.state) }, commands, preview).catch(() => [
    'the effect on other resources could not be previewed',
  ]);
}

async function warningsOf(input: ManagerInput, commands: readonly Command[], preview?: Preview): Promise<string[]> {
  const { state } = input;
  const named = new Set(commands.flatMap(partsOf).flatMap((part) => ('sid' in part ? part.sid : [])));
  // A move takes the whole stack along, which is what a stack is for.
  const moved = commands.flatMap(
    (command) => (command.type === 'resource-move' && state.services[command.sid]?.stack) || [],
  );
  const { moves, interrupted = [] } = preview ?? (await unhurried(previewSteps(input, [commands])));
  const sids = interrupted.filter((sid) => !named.has(sid) && !moved.includes(state.services[sid]?.stack ?? ''));
  const lastMoves = new Map(moves.map(({ sid, how }) => [sid, how]));
  const stopped = sids.filter((sid) => lastMoves.get(sid) === 'stop');
  const restarted = sids.filter((sid) => lastMoves.get(sid) !== 'stop');
  return [
    ...(stopped.length === 0 ? [] : [`this also stops ${list(stopped)}`]),
    ...(restarted.length === 0 ? [] : [`this also restarts ${list(restarted)}`]),
  ];
}
