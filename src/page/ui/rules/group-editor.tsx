/** Adds a group, or edits one. */

import type { Mutation } from '../../../control/changes/table.js';
import type { Group } from '../../../core/state/cluster-state.js';
import type { Draft } from '../../drafts.js';
import { demand, Editor } from '../changes/editor.js';
import { useTools } from '../context.js';
import { get } from '../host.js';
import { CheckField, TextField } from '../kit/fields.js';
import { checkNodes, mergedNodes, NodeChoice } from './choices.js';

const blank: Group = { name: '', nodes: [], restricted: false, nofailback: false, comment: '' };

/** @param name null for a new one */
export function GroupEditor({ name }: { name: string | null }) {
  const { connection } = useTools();
  const load = async (): Promise<Group> => {
    const group =
      name === null ? blank : (await get(connection, '/v1/groups')).groups.find((each) => each.name === name);
    if (group === undefined) throw new Error(`Someone else has removed the group ${name}.`);
    return group;
  };
  const mutationsOf = ({ values, changes }: Draft<Group>): Mutation[] => {
    demand(values.name.trim() !== '', 'Enter a name.');
    checkNodes(values.nodes);
    return [
      name === null
        ? { path: '/v1/groups', name: '', body: { ...changes, name: values.name.trim() } }
        : { path: '/v1/groups/{group}', name, body: { ...changes, unset: [] } },
    ];
  };
  return (
    <Editor
      title={name === null ? 'Add a group' : `Edit the group ${name}`}
      button={name === null ? 'Add group' : 'Save group'}
      {...{ load, mutationsOf }}
      fieldsOf={(group) => group}
      mergers={{ nodes: mergedNodes }}
    >
      {({ values, set }) => (
        <>
          {name === null && (
            <TextField label="Name" isRequired value={values.name} set={(text) => set({ name: text })} />
          )}
          <NodeChoice chosen={values.nodes} hasPriorities set={(nodes) => set({ nodes })} />
          <TextField label="Comment" value={values.comment} set={(comment) => set({ comment })} />
          <CheckField
            label="Restricted"
            help="Its resources never run on other nodes."
            value={values.restricted}
            set={(restricted) => set({ restricted })}
          />
          <CheckField
            label="No failback"
            help="They stay where they are when a preferred node returns."
            value={values.nofailback}
            set={(nofailback) => set({ nofailback })}
          />
        </>
      )}
    </Editor>
  );
}
