/** The rules, the groups, and the shutdown policy. */

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Group, Rule } from '../../../core/state/cluster-state.js';
import { groupFlags, nodesText, ruleText } from '../../../status/policies.js';
import type { View } from '../../view.js';
import type { Propose } from './changes.js';
import { GroupEditor } from './group-editor.js';
import { RuleEditor } from './rule-editor.js';

interface PolicyProps {
  readonly view: View;
  /** Null if the page is read-only. */
  readonly propose: Propose | null;
}

export function Rules({ view, propose }: PolicyProps) {
  const [edited, edit] = useState<Rule | 'new' | null>(null);
  return (
    <details>
      <summary>Rules ({view.rules.length})</summary>
      <ul class="rules">
        {view.rules.map(({ rule, dropped, warnings }) => (
          <Policy
            key={rule.id}
            name={rule.id}
            kind="rule"
            comment={rule.comment}
            edit={propose && (() => edit(rule))}
            remove={() => propose?.({ path: '/v1/rules/{rule}/remove', name: rule.id, body: {} })}
          >
            {ruleText(rule)}
            {rule.disabled && <span class="notable"> (disabled)</span>}
            {dropped !== null && <span class="bad"> Not in force: {dropped}</span>}
            {warnings.map((text) => (
              <span key={text} class="notable">
                {' '}
                {text}
              </span>
            ))}
          </Policy>
        ))}
      </ul>
      {propose && (
        <button type="button" onClick={() => edit('new')}>
          Add a rule
        </button>
      )}
      {propose && edited && (
        <RuleEditor view={view} rule={edited === 'new' ? null : edited} propose={propose} close={() => edit(null)} />
      )}
    </details>
  );
}

export function Groups({ view, propose }: PolicyProps) {
  const [edited, edit] = useState<Group | 'new' | null>(null);
  return (
    <details>
      <summary>Groups ({view.groups.length})</summary>
      <ul class="rules">
        {view.groups.map((group) => (
          <Policy
            key={group.name}
            name={group.name}
            kind="group"
            comment={group.comment}
            edit={propose && (() => edit(group))}
            remove={() => propose?.({ path: '/v1/groups/{group}/remove', name: group.name, body: {} })}
          >
            {[nodesText(group.nodes), ...groupFlags(group)].join(', ')}
          </Policy>
        ))}
      </ul>
      {propose && (
        <button type="button" onClick={() => edit('new')}>
          Add a group
        </button>
      )}
      {propose && edited && (
        <GroupEditor view={view} group={edited === 'new' ? null : edited} propose={propose} close={() => edit(null)} />
      )}
    </details>
  );
}

interface PolicyItemProps {
  readonly name: string;
  readonly kind: 'rule' | 'group';
  readonly comment: string;
  /** Null if the page is read-only. */
  readonly edit: (() => void) | null;
  readonly remove: () => void;
  readonly children: ComponentChildren;
}

function Policy({ name, kind, comment, edit, remove, children }: PolicyItemProps) {
  return (
    <li>
      <b>{name}</b>: {children}
      {comment !== '' && <small>{comment}</small>}
      {edit !== null && (
        <span class="actions">
          <button type="button" class="link" aria-label={`Edit the ${kind} ${name}`} onClick={edit}>
            Edit
          </button>
          <button type="button" class="link" aria-label={`Remove the ${kind} ${name}`} onClick={remove}>
            Remove
          </button>
        </span>
      )}
    </li>
  );
}

const policies = {
  conditional: 'wait only if it reboots',
  freeze: 'wait until it is back',
  failover: 'start on other nodes',
  migrate: 'move away first',
} as const;

export function ShutdownPolicy({ view, propose }: PolicyProps) {
  return (
    <label>
      Its resources
      <select
        value={view.options.shutdownPolicy}
        disabled={propose === null}
        onChange={({ currentTarget }) => {
          const shutdownPolicy = currentTarget.value as keyof typeof policies;
          // The list shows the cluster's policy, which is still the old one.
          currentTarget.value = view.options.shutdownPolicy;
          propose?.({ path: '/v1/options', name: '', body: { shutdownPolicy } });
        }}
      >
        {Object.entries(policies).map(([policy, text]) => (
          <option key={policy} value={policy}>
            {text} ({policy})
          </option>
        ))}
      </select>
    </label>
  );
}
