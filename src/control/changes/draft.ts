/** The state that a list of changes would leave so far. It is copied once, and not for each change. */

import { HoldfastError } from '../../core/errors.js';
import { apply, tryOut } from '../../core/state/apply/apply.js';
import { type ClusterState, type Command, copyState } from '../../core/state/cluster-state.js';
import { keepingTotals } from '../../core/state/settings-size.js';
import { RuleLinks } from '../review/rule-links.js';

const singleRecordTypes = ['resource-add', 'resource-set', 'resource-stop', 'rule-set'] as const;
/** A command that changes only the record that it names, so that undoing it takes one assignment. */
type SingleRecordCommand = Command & { readonly type: (typeof singleRecordTypes)[number] };

export class Draft {
  readonly #original: ClusterState;
  #state: ClusterState;
  /** A second copy, on which commands are tried out. */
  #spare: ClusterState | null = null;
  /** The commands whose records may differ between the two. */
  readonly #unsynced: SingleRecordCommand[] = [];
  #links: RuleLinks | null = null;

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
    if (!changesSingleRecord(command)) return tryOut(this.#state, command).after;
    this.#spare ??= copyState(this.#state);
    for (const each of this.#unsynced.splice(0)) copyRecord(this.#state, this.#spare, each);
    this.#unsynced.push(command);
    apply(this.#spare, command, Number.MAX_SAFE_INTEGER);
    return this.#spare;
  }

  /** @throws the refusal of the command */
  accept(command: Command): void {
    if (this.#state === this.#original) this.#state = copyState(this.#original);
    const result = apply(this.#state, command, Number.MAX_SAFE_INTEGER);
    if (!result.ok) throw new HoldfastError(result.code, result.message);
    this.#links?.note(command);
    if (changesSingleRecord(command)) this.#unsynced.push(command);
    else this.#spare = null;
  }
}

function changesSingleRecord(command: Command): command is SingleRecordCommand {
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
