/** Says which resources a change would stop or restart although it does not name them. */

import { type Preview, previewSteps } from '../../core/explain/preview.js';
import type { ManagerInput } from '../../core/manager/input.js';
import { ruledAmong } from '../../core/placement/rules.js';
import { type ClusterState, type Command, copyState, isBatchPart, partsOf } from '../../core/state/cluster-state.js';
import { list } from '../../core/text.js';
import { unhurried } from '../unhurried.js';
import { impliesRules } from './policies.js';

/** A preview visits all resources, so it is skipped for a change that cannot reach another one. */
function mayInterrupt(state: ClusterState, command: Command): boolean {
  if (command.type === 'cluster-shutdown' || command.type === 'quorum-forced') return false;
  if (!('sid' in command)) return true;
  if (isBatchPart(command) && impliesRules({ state, parts: [command] })) return true;
  const resource = state.services[command.sid];
  if (resource === undefined) return false;
  if (ruledAmong([resource], Object.values(state.rules)).length > 0) return true;
  return Object.values(state.services).some(({ requires }) => requires.includes(command.sid));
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
  if (!commands.some((command) => mayInterrupt(input.state, command))) return [];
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
