/** Adds a group, or edits one. */

import { useState } from 'preact/hooks';
import type { Mutation } from '../../../control/changes/table.js';
import type { Group } from '../../../core/state/cluster-state.js';
import type { View } from '../../view.js';
import type { Propose } from './changes.js';
import { Check, differences, Editor, NodeChoice, TextField } from './editor.js';

interface GroupEditorProps {
  readonly view: View;
  /** Null for a new one. */
  readonly group: Group | null;
  readonly propose: Propose;
  readonly close: () => void;
}

const blank: Group = { name: '', nodes: [], restricted: false, nofailback: false, comment: '' };

export function GroupEditor({ view, group, propose, close }: GroupEditorProps) {
  const [fields, setFields] = useState(group ?? blank);
  const set = (changed: Partial<Group>): void => setFields({ ...fields, ...changed });
  const changes = differences(group ?? blank, fields);
  const mutation: Mutation =
    group === null
      ? { path: '/v1/groups', name: '', body: { ...changes, name: fields.name.trim() } }
      : { path: '/v1/groups/{group}', name: group.name, body: { ...changes, unset: [] } };
  const lacks = [
    fields.name.trim() === '' && 'Enter a name.',
    fields.nodes.length === 0 && 'Choose at least one node.',
    Object.keys(changes).length === 0 && 'Nothing has been changed.',
  ];
  const title = group === null ? 'Add a group' : `Edit the group ${group.name}`;
  return (
    <Editor title={title} mutation={mutation} lack={lacks.find(Boolean) || null} propose={propose} close={close}>
      {group === null && <TextField label="Name" value={fields.name} set={(name) => set({ name })} />}
      <NodeChoice view={view} chosen={fields.nodes} hasPriorities set={(nodes) => set({ nodes })} />
      <Check
        label="Restricted: its resources never run on other nodes"
        isOn={fields.restricted}
        set={(restricted) => set({ restricted })}
      />
      <Check
        label="No failback: they stay where they are when a preferred node returns"
        isOn={fields.nofailback}
        set={(nofailback) => set({ nofailback })}
      />
      <TextField label="Comment" value={fields.comment} set={(comment) => set({ comment })} />
    </Editor>
  );
}
