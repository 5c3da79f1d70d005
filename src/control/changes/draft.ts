/** The state that a list of changes would leave so far. It is copied once, and not for each change. */

import { HoldfastError } from '../../core/errors.js';
import { objectionIn, placementAfterRequests } from '../../core/explain/preview.js';
import type { ManagerInput } from '../../core/manager/input.js';
import { objectionToRequest } from '../../core/manager/services/moves.js';
import type { PlacementContext } from '../../core/placement/context.js';
import type { Reason } from '../../core/placement/filters.js';
import { apply, tryOut } from '../../core/state/apply/apply.js';
import { outdateCaches } from '../../core/state/caches.js';
import { indexClaims } from '../../core/state/claim-index.js';
import { type ClusterState, type Command, copyState } from '../../core/state/cluster-state.js';
import { dependantsOf, rulesNaming } from '../../core/state/references.js';
import { keepingTotals } from '../../core/state/settings-size.js';
import { RuleLinks } from '../review/rule-links.js';

/** The records that a command may change. Undoing it takes one assignment for each. */
interface Records {
  readonly type: Command['type'];
  readonly sids: readonly string[];
  readonly ruleIds: readonly string[];
}

export class Draft {
  /** The resources that the accepted commands name, in their order. */
  readonly changed: string[] = [];
  readonly #original: ClusterState;
  #state: ClusterState;
  /** A second copy, on which commands are tried out. */
  #spare: ClusterState | null = null;
  /** What may differ between the two. */
  readonly #unsynced: Records[] = [];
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
    const records = recordsOf(this.#state, command);
    if (records === null) return tryOut(this.#state, command).after;
    this.#spare ??= copyState(this.#state);
    for (const each of this.#unsynced.splice(0)) copyRecords(this.#state, this.#spare, each);
    this.#unsynced.push(records);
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
    const records = recordsOf(this.#state, command);
    const isFirstMove = command.type === 'resource-move' && this.#state.services[command.sid]?.order === null;
    const result = apply(this.#state, command, Number.MAX_SAFE_INTEGER);
    if (!result.ok) throw new HoldfastError(result.code, result.message);
    this.#links?.note(command);
    if ('sid' in command) this.changed.push(command.sid);
    if (records === null) this.#spare = null;
    else this.#unsynced.push(records);
    if (!isFirstMove) this.#moves = null;
    else if (this.#moves?.placement.resource(command.sid)?.occupies)
      this.#moves.placement.move(command.sid, command.nodeId);
  }
}

/** Returns null if the command may change anything. */
function recordsOf(state: ClusterState, command: Command): Records | null {
  const { type } = command;
  if (type === 'rule-set') return { type, sids: [], ruleIds: [command.rule.id] };
  if (type === 'resource-add' || type === 'resource-set' || type === 'resource-stop')
    return { type, sids: [command.sid], ruleIds: [] };
  if (type !== 'resource-remove') return null;
  const sids = [command.sid, ...dependantsOf(state, command.sid).map(({ sid }) => sid)];
  return { type, sids, ruleIds: rulesNaming(state, command.sid).map(({ id }) => id) };
}

function copyRecords(from: ClusterState, to: ClusterState, { type, sids, ruleIds }: Records): void {
  for (const sid of sids) keepingTotals(to, sid, () => copyEntry(from.services, to.services, sid));
  for (const sid of sids) indexClaims(to.services, sid);
  for (const id of ruleIds) copyEntry(from.rules, to.rules, id);
  outdateCaches(to, type);
}

function copyEntry<Value>(from: Record<string, Value>, to: Record<string, Value>, key: string): void {
  const value = from[key];
  if (value === undefined) delete to[key];
  else to[key] = value;
}
