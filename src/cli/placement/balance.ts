/** `holdfast balance`: moves resources to even out the load of the nodes. */

import type { Spread } from '../../core/explain/spreading.js';
import { plural } from '../../core/text.js';
import { AgentClient, type Change, resourcePath } from '../kit/agent-client.js';
import {
  type ExitCode,
  exitCodes,
  output,
  type Paint,
  paintFor,
  print,
  printable,
  printJson,
  withProgress,
} from '../kit/output.js';
import { changeAll, type SeveralOptions } from '../kit/several.js';

export async function balance(interrupts: boolean, options: SeveralOptions): Promise<ExitCode> {
  const { socket, json, timeoutMs } = options;
  const plan = await withProgress(
    'the plan',
    new AgentClient(socket).act('/v1/balance', { interrupt: interrupts }, timeoutMs),
  );
  if (json && (options.dryRun || plan.moves.length === 0)) {
    await printJson(options.dryRun ? plan : { changes: [] });
    return exitCodes.done;
  }
  const paint = paintFor(json ? output.stderr : output.stdout);
  const end = options.dryRun ? [paint('faint', 'nothing was changed (dry run)')] : [];
  const lines = [...renderPlan(plan, paint), ...end].join('\n');
  if (json) output.stderr.write(`${lines}\n`);
  else await print(lines);
  if (options.dryRun || plan.moves.length === 0) return exitCodes.done;
  // The other resources of a move follow the first one, because a rule keeps them on the same node.
  const changes = plan.moves.flatMap(({ sids, to }) =>
    sids.slice(0, 1).map((sid) => ({ sid, change: moveTo(sid, to) })),
  );
  return changeAll({ verb: 'Move', changes, isKnown: true }, options);
}

function moveTo(sid: string, node: string): Change {
  return { path: resourcePath(sid, 'migrate'), body: { node }, done: (name) => `${name} will move to ${node}` };
}

export function renderPlan({ moves, stays, nodes }: Spread, paint: Paint): readonly string[] {
  const counts = nodes.map(({ name, before, after }) => `${printable(name)} ${before} -> ${after}`);
  const reasons = [...new Set(stays.map(({ reason }) => reason))];
  return [
    ...(moves.length > 0 ? [] : [stays.length > 0 ? 'nothing to move' : 'no resource has a reason to move']),
    ...moves.map(({ sids, from, to, isLive, reason }) => {
      const how = isLive ? 'move' : paint('notable', 'stop and start');
      return `${how} ${printable(sids.join(', '))} ${printable(from)} -> ${printable(to)} (${printable(reason)})`;
    }),
    ...reasons.map((reason) => {
      const sids = stays.filter((each) => each.reason === reason).map(({ sid }) => sid);
      return `${printable(sids.join(', '))}: ${plural(sids.length, 'stays', 'stay')}, because ${printable(reason)}`;
    }),
    ...(moves.length === 0 ? [] : [`resources: ${counts.join(', ')}`]),
  ];
}
