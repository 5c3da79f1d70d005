/** The lists in which the editors of rules and groups choose nodes and resources. */

import { useState } from 'react';
import type { NodePriority } from '../../../core/state/cluster-state.js';
import { limits } from '../../../core/state/cluster-state.js';
import { counted } from '../../../core/text.js';
import { conditions } from '../../../status/states.js';
import { mergedList } from '../../drafts.js';
import { demand } from '../changes/editor.js';
import { useCluster } from '../context.js';
import { CheckField } from '../kit/fields.js';
import { FormGroup, SearchInput, TextInput } from '../patternfly.js';

export const mergedNodes = mergedList<NodePriority>(({ name }) => name);

/** @throws HF_ARGUMENT */
export function checkNodes(nodes: readonly NodePriority[]): void {
  demand(nodes.length > 0, 'Choose at least one node.');
  for (const { name, priority } of nodes)
    demand(
      Number.isInteger(priority) && priority >= 0 && priority <= limits.nodePriority,
      `The priority of ${name} must be a whole number from 0 to ${limits.nodePriority}.`,
    );
}

interface ChoiceProps<Item> {
  readonly chosen: readonly Item[];
  readonly set: (chosen: readonly Item[]) => void;
}

/** A rule or group may name a node that the cluster does not have. */
export function NodeChoice({ chosen, set, hasPriorities }: ChoiceProps<NodePriority> & { hasPriorities: boolean }) {
  const { nodes } = useCluster().status;
  const stateOf = (name: string): string => {
    const node = nodes.find((each) => each.name === name);
    return node === undefined
      ? 'not in the cluster'
      : `${conditions[node.condition].words}, ${counted(node.services, 'resource')}`;
  };
  return (
    <FormGroup label="Nodes" role="group" fieldId="nodes" isStack hasNoPaddingTop>
      {[...new Set([...nodes, ...chosen].map(({ name }) => name))].map((name) => {
        const own = chosen.find((node) => node.name === name);
        return (
          <div key={name} className="row apart">
            <CheckField
              label={name}
              help={stateOf(name)}
              value={own !== undefined}
              set={(isOn) => set(isOn ? [...chosen, { name, priority: 0 }] : chosen.filter((node) => node !== own))}
            />
            {hasPriorities && own !== undefined && (
              <span className="short-field">
                <TextInput
                  type="number"
                  placeholder="Priority"
                  aria-label={`Priority of ${name}`}
                  value={own.priority || ''}
                  onChange={(_, text) =>
                    set(chosen.map((node) => (node === own ? { name, priority: Number(text) } : node)))
                  }
                />
              </span>
            )}
          </div>
        );
      })}
      {hasPriorities && <small className="subtle">The nodes with the highest priority are preferred.</small>}
    </FormGroup>
  );
}

/** The filter finds the others. */
const mostShown = 50;

export function ResourceChoice({ chosen, set }: ChoiceProps<string>) {
  const { services } = useCluster().status;
  const [filter, setFilter] = useState('');
  // Those that the rule had come first, and stay in their place when they are unchecked.
  const [first] = useState(chosen);
  const notes = new Map(services.map(({ sid, title, comment }) => [sid, title ?? comment ?? '']));
  const matching = [...new Set([...first, ...notes.keys()])].filter((sid) =>
    `${sid} ${notes.get(sid) ?? ''}`.toLowerCase().includes(filter.trim().toLowerCase()),
  );
  return (
    <FormGroup label={`Resources (${chosen.length})`} role="group" fieldId="resources" isStack>
      <SearchInput
        aria-label="Filter the resources"
        placeholder="Filter"
        value={filter}
        onChange={(_, text) => setFilter(text)}
      />
      <div className="stack tight scrolled">
        {matching.slice(0, mostShown).map((sid) => (
          <CheckField
            key={sid}
            label={sid}
            help={(notes.get(sid) ?? 'No such resource') || undefined}
            value={chosen.includes(sid)}
            set={(isOn) => set(isOn ? [...chosen, sid] : chosen.filter((each) => each !== sid))}
          />
        ))}
        {matching.length > mostShown && (
          <small className="subtle">{matching.length - mostShown} more: type to filter</small>
        )}
      </div>
    </FormGroup>
  );
}
