/** The parts that all forms of the page share. Nothing in them is preselected. */

import type { ComponentChildren } from 'preact';
import type { View } from '../../view.js';

/** Returns the text of a field or the choice in a list. */
export const fieldOf = (form: HTMLFormElement, name: string): string =>
  String(new FormData(form).get(name) ?? '').trim();

export function submitting(act: (form: HTMLFormElement) => void) {
  return (event: Event): void => {
    event.preventDefault();
    if (event.currentTarget instanceof HTMLFormElement) act(event.currentTarget);
  };
}

interface ChoiceProps {
  readonly label: string;
  readonly name: string;
  /** The first choice, which stands for none. */
  readonly none: string;
  readonly isOptional?: boolean;
  readonly onChoice?: (value: string) => void;
  readonly children: ComponentChildren;
}

/** A list whose first choice is none. Unless it is optional, the user has to choose another one. */
export function ChoiceField({ label, name, none, isOptional = false, onChoice, children }: ChoiceProps) {
  return (
    <label>
      {label}
      <select name={name} required={!isOptional} onChange={({ currentTarget }) => onChoice?.(currentTarget.value)}>
        <option value="">{none}</option>
        {children}
      </select>
    </label>
  );
}

/** @param any the first choice, if the cluster may choose the node */
export function NodeField({ nodes, any }: { nodes: View['nodes']; any?: string }) {
  return (
    <ChoiceField label="Node" name="node" none={any ?? 'choose a node'} isOptional={any !== undefined}>
      {nodes.map(({ name }) => (
        <option key={name}>{name}</option>
      ))}
    </ChoiceField>
  );
}
