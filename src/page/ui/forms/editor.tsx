/** The parts that the editors of rules and groups share. */

import equal from 'fast-deep-equal/es6/index.js';
import type { ComponentChildren } from 'preact';
import type { Mutation } from '../../../control/changes/table.js';
import type { NodePriority } from '../../../core/state/cluster-state.js';
import { counted } from '../../../core/text.js';
import { actionWords } from '../../text/actions.js';
import type { View } from '../../view.js';
import { Dialog } from '../dialog.js';
import { Commands } from './change-dialog.js';
import { type Propose, useWhileOpen } from './changes.js';
import { submitting } from './forms.js';

/** Returns only what the user has changed, so that another user's change to the rest is not undone. */
export function differences<Fields extends object>(before: Fields, after: Fields): Partial<Fields> {
  const changed = Object.entries(after).filter(([name, value]) => !equal(value, Reflect.get(before, name)));
  return Object.fromEntries(changed) as Partial<Fields>;
}

interface EditorProps {
  readonly title: string;
  readonly mutation: Mutation;
  /** What is still missing; null if the change can be requested. */
  readonly lack: string | null;
  readonly propose: Propose;
  readonly close: () => void;
  readonly children: ComponentChildren;
}

export function Editor({ title, mutation, lack, propose, close, children }: EditorProps) {
  const submit = useWhileOpen(propose);
  return (
    <Dialog title={title} close={close}>
      <form onSubmit={submitting(() => submit(mutation, close))}>
        {children}
        {lack === null ? <Commands mutations={[mutation]} /> : <p class="muted">{lack}</p>}
        <p class="buttons">
          <button type="submit" class="primary" disabled={lack !== null}>
            {actionWords([mutation]).button}
          </button>
          <button type="button" onClick={close}>
            Cancel
          </button>
        </p>
      </form>
    </Dialog>
  );
}

export function TextField({ label, value, set }: { label: string; value: string; set: (value: string) => void }) {
  return (
    <label>
      {label} <input value={value} onInput={({ currentTarget }) => set(currentTarget.value)} />
    </label>
  );
}

export function Check({ label, isOn, set }: { label: string; isOn: boolean; set: (isOn: boolean) => void }) {
  return (
    <label class="check">
      <input type="checkbox" checked={isOn} onChange={({ currentTarget }) => set(currentTarget.checked)} /> {label}
    </label>
  );
}

interface NodeChoiceProps {
  readonly view: View;
  readonly chosen: readonly NodePriority[];
  readonly hasPriorities: boolean;
  readonly set: (chosen: readonly NodePriority[]) => void;
}

/** A rule or group may name a node that the cluster does not have. */
export function NodeChoice({ view, chosen, hasPriorities, set }: NodeChoiceProps) {
  const names = [...new Set([...view.nodes, ...chosen].map(({ name }) => name))];
  const stateOf = (name: string): string => {
    const state = view.nodes.find((node) => node.name === name)?.state;
    const count = view.services.filter(({ runsOn }) => runsOn === name).length;
    return state === undefined ? 'Not in the cluster' : `${state}, ${counted(count, 'resource')}`;
  };
  return (
    <fieldset class="choices">
      <legend>{hasPriorities ? 'Nodes, of which those with the highest priority are preferred' : 'Nodes'}</legend>
      {names.map((name) => {
        const own = chosen.find((node) => node.name === name);
        return (
          <div key={name} class="choice">
            <Check
              label={name}
              isOn={own !== undefined}
              set={(isOn) => set(isOn ? [...chosen, { name, priority: 0 }] : chosen.filter((node) => node !== own))}
            />
            <small>{stateOf(name)}</small>
            {hasPriorities && own !== undefined && (
              <input
                type="number"
                min="0"
                placeholder="priority"
                aria-label={`Priority of ${name}`}
                value={own.priority || ''}
                onInput={({ currentTarget }) =>
                  set(chosen.map((node) => (node === own ? { name, priority: Number(currentTarget.value) } : node)))
                }
              />
            )}
          </div>
        );
      })}
    </fieldset>
  );
}
