/** Changes the resources that are checked in the list, after one preview. */

import type { Mutation } from '../../../control/changes/table.js';
import type { ServiceView, View } from '../../view.js';
import type { Propose } from '../forms/changes.js';
import { fieldOf, submitting } from '../forms/forms.js';

interface BulkActionsProps {
  readonly nodes: View['nodes'];
  readonly checked: readonly ServiceView[];
  readonly propose: Propose;
  readonly clear: () => void;
}

export function BulkActions({ nodes, checked, propose, clear }: BulkActionsProps) {
  // Someone may be working on an unmanaged resource.
  const managed = checked.filter(({ requested }) => requested !== 'ignored');
  const forAll = (mutationOf: (name: string) => Mutation): void =>
    void propose(
      managed.map(({ sid }) => mutationOf(sid)),
      clear,
    );
  const actions: Readonly<Record<string, (name: string) => Mutation>> = {
    Start: (name) => ({ path: '/v1/resources/{sid}', name, body: { state: 'started', unset: [] } }),
    Stop: (name) => ({ path: '/v1/resources/{sid}/stop', name, body: {} }),
    Restart: (name) => ({ path: '/v1/resources/{sid}/restart', name, body: {} }),
  };
  const migrate = (form: HTMLFormElement): void =>
    forAll((name) => ({ path: '/v1/resources/{sid}/migrate', name, body: { node: fieldOf(form, 'node') } }));
  return (
    <form class="bulk" aria-label="Checked resources" onSubmit={submitting(migrate)}>
      <b>
        {checked.length} checked
        {managed.length < checked.length && `, ${checked.length - managed.length} unmanaged and left out`}
      </b>
      {Object.entries(actions).map(([verb, mutationOf]) => (
        <button key={verb} type="button" disabled={managed.length === 0} onClick={() => forAll(mutationOf)}>
          {verb}
        </button>
      ))}
      <select name="node" aria-label="Target node" required>
        <option value="">to node …</option>
        {nodes.map(({ name }) => (
          <option key={name}>{name}</option>
        ))}
      </select>
      <button type="submit" disabled={managed.length === 0}>
        Migrate
      </button>
      <button type="button" class="link" onClick={clear}>
        Uncheck all
      </button>
    </form>
  );
}
