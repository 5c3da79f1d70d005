/**
 * A change stops nothing that cannot start again. This is checked once for a whole request, before anything is submitted:
 * the hosts try what is new, and the forecast plays the change through with their answers.
 */

import { HoldfastError } from '../../core/errors.js';
import { isInService, noOutages, outagesOf } from '../../core/explain/outages.js';
import type { ManagerInput } from '../../core/manager/input.js';
import { typeOf } from '../../core/names.js';
import type { PrecheckedResource } from '../../core/protocol/messages.js';
import { apply } from '../../core/state/apply/apply.js';
import { type ClusterState, type Command, copyState, isBatchPart } from '../../core/state/cluster-state.js';
import { allRequirementsOf } from '../../core/state/dependencies.js';
import type { RowContext } from '../changes/planned-change.js';
import { managerInputOf } from '../controlled-agent.js';
import { arrivalOf, askHostsAbout, type HostAnswer, precheckOf } from './prechecks.js';
import { changesIdentity } from './scene.js';

export interface Harm {
  /** The position of the command that would cause it. */
  readonly at: number;
  /** A clause that could follow "because", with the remedy. */
  readonly text: string;
}

export function refusalFor({ text }: Harm): HoldfastError {
  return new HoldfastError('HF_CONFLICT', `nothing was changed, because ${text}`);
}

/**
 * Returns at most one harm for each command, in their order.
 * @param isBatch they are the parts of one command
 */
export async function harmsOf(context: RowContext, commands: readonly Command[], isBatch = false): Promise<Harm[]> {
  const { state } = context;
  const tried = commands.filter((command) => needsPrecheck(context, command));
  const stopping = stoppingAmong(state, commands);
  if (tried.length === 0 && stopping.length === 0) return [];
  const input = { ...managerInputOf(context.agent), state: copyState(state) };
  const after = copyState(state);
  const whole = (some: readonly Command[]): readonly Command[] =>
    isBatch ? [{ type: 'batch', parts: some.filter(isBatchPart) }] : some;
  for (const command of whole(commands)) apply(after, command, Number.MAX_SAFE_INTEGER);
  const forecast = (from: ManagerInput) => (stopping.length === 0 ? noOutages : outagesOf(from, whole(commands)));
  const changed = [...new Set(tried.map(sidOf))].flatMap((sid) => precheckOf(context, after, sid) ?? []);
  const restarted = new Set(changed.flatMap(({ sid, replaced }) => (replaced ? sid : [])));
  const first = forecast(withAnswers(input, restarted, []));
  const arriving = [...first.arrivals].flatMap(([sid, to]) => (restarted.has(sid) ? [] : arrivalOf(after, sid, to)));
  const reread = stopping.flatMap((command) => rereadBy(context, command));
  const isReread = (sid: string): boolean => reread.some((each) => each.sid === sid);
  const members = [...input.members.keys(), ...input.newcomers.keys()];
  const answers = await askHostsAbout(
    context,
    [...changed, ...arriving.filter(({ sid }) => !isReread(sid)), ...reread],
    members,
  );
  const hasObstacles = answers.some(({ effect }) => effect === 'obstacle');
  const { lasting } = hasObstacles ? forecast(withAnswers(input, restarted, answers)) : first;
  const found = [
    ...answers.flatMap((answer) =>
      answer.effect === 'obstacle' && !isReread(answer.sid) ? [] : { ...answer, text: wordsFor(answer, state) },
    ),
    ...Array.from(lasting, ([sid, reason]) => ({ sid, text: staysDown(sid, reason) })),
  ];
  return attributed(found, commands, stopping, after);
}

/** Returns what its node should try before a restart. The other nodes usually have the same files, or no better ones. */
function rereadBy({ drivers, state }: RowContext, command: Command): PrecheckedResource | [] {
  if (command.type !== 'resource-restart' || !drivers.get(typeOf(command.sid))?.readsFilesAtStart) return [];
  return arrivalOf(state, command.sid, state.services[command.sid]?.nodeId ?? 0);
}

/** Blames the command that names the resource or one of its requirements, or else the first that may stop any. */
function attributed(
  found: readonly { readonly sid: string; readonly text: string }[],
  commands: readonly Command[],
  [suspect]: readonly Command[],
  after: ClusterState,
): Harm[] {
  const positions = new Map(commands.map((command, at) => [sidOf(command), at]));
  const fallback = suspect === undefined ? 0 : commands.indexOf(suspect);
  const harms = new Map<number, Harm>();
  for (const { sid, text } of found) {
    const resource = after.services[sid];
    const related = positions.has(sid) || resource === undefined ? [{ sid }] : allRequirementsOf(after, resource);
    const at = related.map((each) => positions.get(each.sid)).find((each) => each !== undefined) ?? fallback;
    if (!harms.has(at)) harms.set(at, { at, text });
  }
  return [...harms.values()].sort((a, b) => a.at - b.at);
}

function staysDown(sid: string, reason: string): string {
  return `${sid} would be stopped and stay down: ${reason}`;
}

function sidOf(command: Command): string {
  return 'sid' in command ? command.sid : '';
}

function needsPrecheck({ drivers }: RowContext, command: Command): boolean {
  if (command.type === 'resource-add')
    return command.agent !== '' && Boolean(drivers.get(typeOf(command.sid))?.addressOf?.(command));
  return command.type === 'resource-set' && (changesIdentity(command) || Boolean(command.changes.probe));
}

/**
 * Returns the commands that may stop a resource which is meant to keep running. A forecast visits all resources, so the
 * others get none. Maintenance and a shutdown have to go ahead whatever they leave down, and name that themselves.
 */
function stoppingAmong({ services }: ClusterState, commands: readonly Command[]): Command[] {
  let required: ReadonlySet<string> | undefined;
  const isRequired = (sid: string): boolean => {
    required ??= new Set(Object.values(services).flatMap(({ requires }) => requires));
    return required.has(sid);
  };
  let isAnyInService: boolean | undefined;
  return commands.filter((command) => {
    if (command.type === 'rule-set' || command.type === 'group-set') {
      isAnyInService ??= Object.values(services).some(isInService);
      return isAnyInService;
    }
    if (!isInService(services[sidOf(command)])) return false;
    if (command.type === 'resource-move') return true;
    if (command.type === 'resource-remove') return isRequired(command.sid);
    if (command.type !== 'resource-set') return command.type === 'resource-restart';
    const { requires, stack, group, failback } = command.changes;
    return changesIdentity(command) || [requires, stack, group, failback].some((each) => each !== undefined);
  });
}

function wordsFor({ sid, nodeId, effect, problem }: HostAnswer, { nodes }: ClusterState): string {
  const node = nodes[nodeId]?.name ?? 'this node';
  if (effect === 'unprobed')
    return staysDown(sid, `${node} cannot tell whether it runs there (${problem}), so repair its monitor there first`);
  if (effect === 'obstacle') return `${sid} could not start again on ${node}: ${problem}`;
  if (effect === 'harm') return `${node} refuses ${sid}: ${problem}`;
  return `the new probe of ${sid} fails on ${node} (${problem}), and would get it restarted: correct it, or add --force`;
}

/** What the nodes have reported about a resource's old parameters gives way to their answers about the new ones. */
function withAnswers(input: ManagerInput, sids: ReadonlySet<string>, answers: readonly HostAnswer[]): ManagerInput {
  const loads = [...input.loads].map(([nodeId, report]) => {
    const kept = report.obstacles.filter(({ sid, isAboutData }) => isAboutData || !sids.has(sid));
    const found = answers.filter((each) => each.nodeId === nodeId && each.effect === 'obstacle');
    const obstacles = [...kept, ...found.map(({ sid, problem }) => ({ sid, text: problem, prevents: true }))];
    return [nodeId, { ...report, obstacles }] as const;
  });
  return { ...input, loads: new Map(loads) };
}
