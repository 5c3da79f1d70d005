/** The state that a list of changes would leave so far. It is copied once, and not for each change. */

import { HoldfastError } from '../../core/errors.js';
import { objectionIn, placementAfterRequests } from '../../core/explain/preview.js';
import type { ManagerInput } from '../../core/manager/input.js';
import { objectionToRequest } from '../../core/manager/services/moves.js';
import type { PlacementContext } from '../../core/placement/context.js';
import type { Reason } from '../../core/placement/filters.js';
import { apply, tryOut } from '../../core/state/apply/apply.js';
import { type ClusterState, type Command, copyState } from '../../core/state/cluster-state.js';
import { keepingTotals } from '../../core/state/settings-size.js';
import { RuleLinks } from '../review/rule-links.js';

const singleRecordTypes = ['resource-add', 'resource-set', 'resource-stop', 'resource-remove', 'rule-set'] as const;
/** A command that may change only the record that it names, so that undoing it takes one assignment. */
type SingleRecordCommand = Command & { readonly type: (typeof singleRecordTypes)[number] };

export class Draft {
  readonly #original: ClusterState;
  #state: ClusterState;
  /** A second copy, on which commands are tried out. */
  #spare: ClusterState | null = null;
  /** The commands whose records may differ between the two. */
  readonly #unsynced: SingleRecordCommand[] = [];
  #links: RuleLinks | null = null;
  /** It is kept while only moves are accepted, with the budget of steps that it began with. */
  #moves: { readonly placement: PlacementContext; readonly steps: number } | null = null;

  constructor(original: ClusterState) {
    this.#original = original;
    this.#state = original;
  }

  get state(): ClusterState {
    return this.#state;
  }

  get links(): RuleLinks {
    this.#links ??= new RuleLinks(this.#state);
    return this.#links;
  }

  /** Returns the state after a command, without accepting it. The result is valid until the next call. */
  after(command: Command): ClusterState {
    if (!changesSingleRecord(this.#state, command)) return tryOut(this.#state, command).after;
    this.#spare ??= copyState(this.#state);
    for (const each of this.#unsynced.splice(0)) copyRecord(this.#state, this.#spare, each);
    this.#unsynced.push(command);
    apply(this.#spare, command, Number.MAX_SAFE_INTEGER);
    return this.#spare;
  }

  /** See `objectionIn`. */
  objectionTo(input: ManagerInput, sid: string, nodeId: number): Reason | undefined {
    if (this.#state.services[sid]?.order !== null) return objectionIn(input, this.#state, sid, nodeId);
    if (this.#moves === null) {
      const placement = placementAfterRequests(input, this.#state);
      this.#moves = { placement, steps: placement.stepsLeft };
    }
    this.#moves.placement.stepsLeft = this.#moves.steps;
    return objectionToRequest(this.#moves.placement, sid, nodeId);
  }

  /** @throws the refusal of the command */
  accept(command: Command): void {
    if (this.#state === this.#original) this.#state = copyState(this.#original);
    const isSingle = changesSingleRecord(this.#state, command);
    const isFirstMove = command.type === 'resource-move' && this.#state.services[command.sid]?.order === null;
    const result = apply(this.#state, command, Number.MAX_SAFE_INTEGER);
    if (!result.ok) throw new HoldfastError(result.code, result.message);
    this.#links?.note(command);
    if (isSingle) this.#unsynced.push(command);
    else this.#spare = null;
    if (!isFirstMove) this.#moves = null;
    else if (this.#moves?.placement.resource(command.sid)?.occupies)
      this.#moves.placement.move(command.sid, command.nodeId);
  }
}

function changesSingleRecord({ services }: ClusterState, command: Command): command is SingleRecordCommand {
  // These also change the dependants of the resource, or its rules.
  if (command.type === 'resource-remove' && (command.purge || services[command.sid]?.removing)) return false;
  return singleRecordTypes.some((type) => type === command.type);
}

function copyRecord(from: ClusterState, to: ClusterState, command: SingleRecordCommand): void {
  if (command.type === 'rule-set') copyEntry(from.rules, to.rules, command.rule.id);
  else keepingTotals(to, command.sid, () => copyEntry(from.services, to.services, command.sid));
}

function copyEntry<Value>(from: Record<string, Value>, to: Record<string, Value>, key: string): void {
  const value = from[key];
  if (value === undefined) delete to[key];
  else to[key] = value;
}
