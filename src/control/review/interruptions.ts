/** Says which resources a change would stop or restart although it does not name them. */

import { previewCommands } from '../../core/explain/preview.js';
import type { ManagerInput } from '../../core/manager/input.js';
import { ruledAmong } from '../../core/placement/rules.js';
import { type ClusterState, type Command, isBatchPart, partsOf } from '../../core/state/cluster-state.js';
import { list } from '../../core/text.js';
import { impliesRules } from './policies.js';

/** The first three say themselves what they stop, and a disarm stops nothing. */
const unpreviewed: readonly Command['type'][] = ['cluster-shutdown', 'quorum-forced', 'rolling-reboot-start', 'disarm'];

/** A preview visits all resources, so it is skipped for a change that cannot reach another one. */
function mayInterrupt(state: ClusterState, all: readonly Command[]): boolean {
  const commands = all.filter(({ type }) => !unpreviewed.includes(type));
  const sids = commands.flatMap((command) => ('sid' in command ? command.sid : []));
  if (sids.length < commands.length || impliesRules({ state, parts: commands.filter(isBatchPart) })) return true;
  const resources = sids.flatMap((sid) => state.services[sid] ?? []);
  if (resources.length === 0) return false;
  if (ruledAmong(resources, Object.values(state.rules)).length > 0) return true;
  const named = new Set(resources.map(({ sid }) => sid));
  return Object.values(state.services).some(({ requires }) => requires.some((sid) => named.has(sid)));
}

/** For a change that is made without a preview, which would list these. */
export function interruptions(input: ManagerInput, commands: readonly Command[]): string[] {
  const { state } = input;
  if (!mayInterrupt(state, commands)) return [];
  const named = new Set(commands.flatMap(partsOf).flatMap((part) => ('sid' in part ? part.sid : [])));
  // A move takes the whole stack along, which is what a stack is for.
  const moved = commands.flatMap(
    (command) => (command.type === 'resource-move' && state.services[command.sid]?.stack) || [],
  );
  const { moves, interrupted = [] } = previewCommands(input, [commands]);
  const sids = interrupted.filter((sid) => !named.has(sid) && !moved.includes(state.services[sid]?.stack ?? ''));
  const lastMoves = new Map(moves.map(({ sid, how }) => [sid, how]));
  const stopped = sids.filter((sid) => lastMoves.get(sid) === 'stop');
  const restarted = sids.filter((sid) => lastMoves.get(sid) !== 'stop');
  return [
    ...(stopped.length === 0 ? [] : [`this also stops ${list(stopped)}`]),
    ...(restarted.length === 0 ? [] : [`this also restarts ${list(restarted)}`]),
  ];
}
