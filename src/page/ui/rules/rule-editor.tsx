/** Adds a rule, or edits one. */

import type { RuleOptions } from '../../../control/changes/bodies.js';
import type { Mutation } from '../../../control/changes/table.js';
import type { Rule } from '../../../core/state/cluster-state.js';
import { type Draft, mergedList } from '../../drafts.js';
import { demand, Editor } from '../changes/editor.js';
import { useTools } from '../context.js';
import { get } from '../host.js';
import { CheckField, SelectField, TextField } from '../kit/fields.js';
import { checkNodes, mergedNodes, NodeChoice, ResourceChoice } from './choices.js';

type Fields = Required<RuleOptions> & Pick<Rule, 'id' | 'type'> & { readonly force: boolean };

const blank: Fields = {
  ...{ id: '', type: 'node-affinity', affinity: 'positive', resources: [], nodes: [] },
  ...{ strict: false, disabled: false, comment: '', force: false },
};

const kinds = [
  { type: 'node-affinity', affinity: 'positive', text: 'run on these nodes' },
  { type: 'node-affinity', affinity: 'negative', text: 'avoid these nodes' },
  { type: 'resource-affinity', affinity: 'positive', text: 'stay together' },
  { type: 'resource-affinity', affinity: 'negative', text: 'keep apart' },
] as const;

const mergers = { nodes: mergedNodes, resources: mergedList<string>((sid) => sid) };

function mutationOf({ values, changes }: Draft<Fields>, isNew: boolean): Mutation {
  const { type, affinity } = values;
  const id = values.id.trim();
  demand(id !== '', 'Enter a name.');
  demand(values.resources.length > 0, 'Choose the resources.');
  const { nodes, strict, ...common } = changes;
  if (type === 'node-affinity') checkNodes(values.nodes);
  // Nodes that are avoided have no priorities.
  const isRanked = affinity === 'negative' && values.nodes.some(({ priority }) => priority !== 0);
  const unranked = isRanked && { nodes: values.nodes.map(({ name }) => ({ name, priority: 0 })) };
  const body = { ...(type === 'node-affinity' ? { ...changes, ...unranked } : common), type };
  return isNew
    ? { path: '/v1/rules', name: '', body: { ...body, affinity, id } }
    : { path: '/v1/rules/{rule}', name: id, body: { ...body, unset: [] } };
}

/** @param id null for a new one */
export function RuleEditor({ id }: { id: string | null }) {
  const { connection } = useTools();
  const load = async (): Promise<Fields> => {
    const rule =
      id === null ? blank : (await get(connection, '/v1/rules')).rules.find((each) => each.rule.id === id)?.rule;
    if (rule === undefined) throw new Error(`Someone else has removed the rule ${id}.`);
    return { ...blank, ...rule };
  };
  return (
    <Editor
      title={id === null ? 'Add a rule' : `Edit the rule ${id}`}
      button={id === null ? 'Add rule' : 'Save rule'}
      {...{ load, mergers }}
      fieldsOf={(rule) => rule}
      mutationsOf={(draft) => [mutationOf(draft, id === null)]}
    >
      {({ values, set }) => {
        const { type, affinity, nodes } = values;
        const choose = (text: string): void => {
          const kind = kinds.find((each) => each.text === text) ?? kinds[0];
          set({ type: kind.type, affinity: kind.affinity });
        };
        return (
          <>
            {id === null && <TextField label="Name" isRequired value={values.id} set={(text) => set({ id: text })} />}
            <ResourceChoice chosen={values.resources} set={(resources) => set({ resources })} />
            <SelectField
              label="They should"
              value={kinds.find((kind) => kind.type === type && kind.affinity === affinity)?.text ?? ''}
              set={choose}
              choices={kinds.flatMap((kind) =>
                id === null || kind.type === type ? [[kind.text, kind.text] as const] : [],
              )}
            />
            {type === 'node-affinity' && (
              <NodeChoice
                chosen={nodes}
                hasPriorities={affinity === 'positive'}
                set={(chosen) => set({ nodes: chosen })}
              />
            )}
            <TextField label="Comment" value={values.comment} set={(comment) => set({ comment })} />
            {type === 'node-affinity' && (
              <CheckField
                label="Strict"
                help="They stay stopped rather than break the rule."
                value={values.strict}
                set={(strict) => set({ strict })}
              />
            )}
            <CheckField
              label="Disabled"
              help="The rule is kept, but not applied."
              value={values.disabled}
              set={(disabled) => set({ disabled })}
            />
            <CheckField
              label="Force"
              help="It is saved even if it contradicts another rule."
              value={values.force}
              set={(force) => set({ force })}
            />
          </>
        );
      }}
    </Editor>
  );
}
