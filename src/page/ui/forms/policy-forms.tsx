/** The rules, the groups, and the shutdown policy. */

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { splitList } from '../../../core/state/settings.js';
import type { View } from '../../view.js';
import type { Propose } from './changes.js';
import { ChoiceField, fieldOf, NodeField, submitting } from './forms.js';

interface PolicyProps {
  readonly view: View;
  /** Null if the page is read-only. */
  readonly propose: Propose | null;
}

export function Rules({ view, propose }: PolicyProps) {
  return (
    <Policies
      title="Rules"
      items={view.rules.map(({ id, text }) => ({ name: id, text }))}
      remove={propose && ((id) => propose({ path: '/v1/rules/{rule}/remove', name: id, body: {} }))}
    >
      {propose && <RuleForm view={view} propose={propose} />}
    </Policies>
  );
}

export function Groups({ view, propose }: PolicyProps) {
  return (
    <Policies
      title="Groups"
      items={view.groups}
      remove={propose && ((name) => propose({ path: '/v1/groups/{group}/remove', name, body: {} }))}
    >
      {propose && <GroupForm view={view} propose={propose} />}
    </Policies>
  );
}

interface PoliciesProps {
  readonly title: string;
  readonly items: readonly { readonly name: string; readonly text: string }[];
  readonly remove: ((name: string) => void) | null;
  readonly children: ComponentChildren;
}

function Policies({ title, items, remove, children }: PoliciesProps) {
  return (
    <details>
      <summary>
        {title} ({items.length})
      </summary>
      <ul class="rules">
        {items.map(({ name, text }) => (
          <li key={name}>
            {text}{' '}
            {remove !== null && (
              <button type="button" class="quiet" aria-label={`Remove: ${text}`} onClick={() => remove(name)}>
                Remove
              </button>
            )}
          </li>
        ))}
      </ul>
      {children}
    </details>
  );
}

const ruleKinds = {
  together: 'stay together',
  apart: 'keep apart',
  should: 'should run on',
  must: 'must run on',
  avoid: 'should not run on',
} as const;

function RuleForm({ view, propose }: { view: View; propose: Propose }) {
  const [kind, setKind] = useState('');
  const needsNode = kind !== '' && kind !== 'together' && kind !== 'apart';
  return (
    <form
      onSubmit={submitting((form) => {
        const resources = splitList(fieldOf(form, 'resources'));
        const ids = view.rules.map(({ id }) => Number(id.slice(1)) || 0);
        const id = `r${Math.max(0, ...ids) + 1}`;
        const affinity = kind === 'apart' || kind === 'avoid' ? 'negative' : 'positive';
        const clear = (): void => {
          form.reset();
          setKind('');
        };
        if (needsNode) {
          const nodes = [{ name: fieldOf(form, 'node'), priority: 0 }];
          const options = { resources, nodes, affinity, ...(kind === 'must' ? { strict: true } : {}) } as const;
          propose({ path: '/v1/rules', name: '', body: { type: 'node-affinity', id, ...options } }, clear);
        } else {
          propose({ path: '/v1/rules', name: '', body: { type: 'resource-affinity', id, resources, affinity } }, clear);
        }
      })}
    >
      <label>
        Resources <input name="resources" required placeholder={view.isLive ? 'ocf:web ocf:db' : 'vm:101 vm:102'} />
      </label>
      <ChoiceField label="Rule" name="kind" none="choose a rule" onChoice={setKind}>
        {Object.entries(ruleKinds).map(([each, text]) => (
          <option key={each} value={each}>
            {text}
          </option>
        ))}
      </ChoiceField>
      {needsNode && <NodeField nodes={view.nodes} />}
      <button type="submit">Add</button>
    </form>
  );
}

/** A group with one preferred node, or with one that its resources never leave. The command line has all settings. */
function GroupForm({ view, propose }: { view: View; propose: Propose }) {
  return (
    <form
      onSubmit={submitting((form) => {
        const nodes = [{ name: fieldOf(form, 'node'), priority: 1 }];
        const restricted = fieldOf(form, 'restricted') !== '';
        propose({ path: '/v1/groups', name: '', body: { name: fieldOf(form, 'name'), nodes, restricted } }, () =>
          form.reset(),
        );
      })}
    >
      <label>
        Name <input name="name" required placeholder="web" />
      </label>
      <NodeField nodes={view.nodes} />
      <label class="check">
        <input type="checkbox" name="restricted" /> only there
      </label>
      <button type="submit">Add</button>
    </form>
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
