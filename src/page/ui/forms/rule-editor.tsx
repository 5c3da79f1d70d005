/** Adds a rule, or edits one. */

import { useState } from 'preact/hooks';
import type { RuleOptions } from '../../../control/changes/bodies.js';
import type { Mutation } from '../../../control/changes/table.js';
import type { Rule } from '../../../core/state/cluster-state.js';
import type { View } from '../../view.js';
import type { Propose } from './changes.js';
import { Check, differences, Editor, NodeChoice, TextField } from './editor.js';

interface RuleEditorProps {
  readonly view: View;
  /** Null for a new one. */
  readonly rule: Rule | null;
  readonly propose: Propose;
  readonly close: () => void;
}

type Fields = Required<RuleOptions> & Pick<Rule, 'id' | 'type'>;

const blank: Fields = {
  ...{ id: '', type: 'node-affinity', affinity: 'positive', resources: [], nodes: [] },
  ...{ strict: false, disabled: false, comment: '' },
};

const kinds = [
  { type: 'node-affinity', affinity: 'positive', text: 'run on these nodes' },
  { type: 'node-affinity', affinity: 'negative', text: 'avoid these nodes' },
  { type: 'resource-affinity', affinity: 'positive', text: 'stay together' },
  { type: 'resource-affinity', affinity: 'negative', text: 'keep apart' },
] as const;

export function RuleEditor({ view, rule, propose, close }: RuleEditorProps) {
  const before = { ...blank, ...rule };
  const [fields, setFields] = useState<Fields>(before);
  const [isForced, setForced] = useState(false);
  const set = (changed: Partial<Fields>): void => setFields({ ...fields, ...changed });
  const { type, affinity } = fields;
  const hasNodes = type === 'node-affinity';
  const hasPriorities = affinity === 'positive';
  const nodes = fields.nodes.map((node) => (hasPriorities ? node : { ...node, priority: 0 }));
  const changes = differences<Fields>(
    before,
    hasNodes ? { ...fields, nodes } : { ...fields, nodes: [], strict: false },
  );
  const body = { ...changes, type, ...(isForced && { force: true }) };
  const mutation: Mutation =
    rule === null
      ? { path: '/v1/rules', name: '', body: { ...body, affinity, id: fields.id.trim() } }
      : { path: '/v1/rules/{rule}', name: rule.id, body: { ...body, unset: [] } };
  const lacks = [
    fields.id.trim() === '' && 'Enter a name.',
    fields.resources.length === 0 && 'Choose the resources.',
    hasNodes && nodes.length === 0 && 'Choose at least one node.',
    Object.keys(changes).length === 0 && 'Nothing has been changed.',
  ];
  const title = rule === null ? 'Add a rule' : `Edit the rule ${rule.id}`;
  return (
    <Editor title={title} mutation={mutation} lack={lacks.find(Boolean) || null} propose={propose} close={close}>
      {rule === null && <TextField label="Name" value={fields.id} set={(id) => set({ id })} />}
      <ResourceChoice view={view} chosen={fields.resources} set={(resources) => set({ resources })} />
      <label>
        They
        <select
          value={kinds.find((kind) => kind.type === type && kind.affinity === affinity)?.text}
          onChange={({ currentTarget }) => {
            const kind = kinds.find(({ text }) => text === currentTarget.value);
            if (kind !== undefined) set({ type: kind.type, affinity: kind.affinity });
          }}
        >
          {kinds
            .filter((kind) => rule === null || kind.type === rule.type)
            .map(({ text }) => (
              <option key={text}>{text}</option>
            ))}
        </select>
      </label>
      {hasNodes && (
        <>
          <NodeChoice view={view} chosen={nodes} hasPriorities={hasPriorities} set={(nodes) => set({ nodes })} />
          <Check
            label="Strict: they stay stopped rather than break the rule"
            isOn={fields.strict}
            set={(strict) => set({ strict })}
          />
        </>
      )}
      <Check
        label="Disabled: keep the rule, but do not apply it"
        isOn={fields.disabled}
        set={(disabled) => set({ disabled })}
      />
      <Check label="Force: save it even if it contradicts another rule" isOn={isForced} set={setForced} />
      <TextField label="Comment" value={fields.comment} set={(comment) => set({ comment })} />
    </Editor>
  );
}

/** The filter finds the others. */
const mostShown = 50;

interface ResourceChoiceProps {
  readonly view: View;
  readonly chosen: readonly string[];
  readonly set: (chosen: readonly string[]) => void;
}

function ResourceChoice({ view, chosen, set }: ResourceChoiceProps) {
  const [filter, setFilter] = useState('');
  // Those that the rule had come first, and stay in their place when they are unchecked.
  const [first] = useState(chosen);
  const notes = new Map(view.services.map(({ sid, title, comment }) => [sid, title || comment]));
  const matching = [...new Set([...first, ...notes.keys()])].filter((sid) =>
    `${sid} ${notes.get(sid) ?? ''}`.toLowerCase().includes(filter.trim().toLowerCase()),
  );
  return (
    <fieldset class="choices">
      <legend>Resources ({chosen.length} chosen)</legend>
      <input
        type="search"
        aria-label="Filter the resources"
        placeholder="Filter"
        onInput={({ currentTarget }) => setFilter(currentTarget.value)}
      />
      <div class="scrolled">
        {matching.slice(0, mostShown).map((sid) => (
          <div key={sid} class="choice">
            <Check
              label={sid}
              isOn={chosen.includes(sid)}
              set={(isOn) => set(isOn ? [...chosen, sid] : chosen.filter((each) => each !== sid))}
            />
            <small>{notes.get(sid) ?? 'No such resource'}</small>
          </div>
        ))}
        {matching.length > mostShown && <small>{matching.length - mostShown} more: type to filter</small>}
      </div>
    </fieldset>
  );
}
