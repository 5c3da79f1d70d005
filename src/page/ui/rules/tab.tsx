/** The rules and the groups. */

import type { ReactNode } from 'react';
import { groupFlags, nodesText, ruleText } from '../../../status/policies.js';
import { useCluster, useTools } from '../context.js';
import { ActionButton, ActionMenu } from '../kit/menu.js';
import { usePages } from '../kit/paging.js';
import { Section } from '../kit/section.js';
import { State } from '../kit/state.js';
import { Rows } from '../kit/table.js';
import { CardBody, Td, Tr } from '../patternfly.js';
import { GroupEditor } from './group-editor.js';
import { RuleEditor } from './rule-editor.js';

export function RulesTab() {
  const { rules, groups } = useCluster();
  return (
    <>
      <Policies
        kind="rule"
        purpose="A rule keeps resources together or apart, or ties them to some nodes."
        editor={(id) => <RuleEditor id={id} />}
        rows={rules.map(({ rule, dropped, warnings }) => ({
          name: rule.id,
          comment: rule.comment,
          effect: (
            <div className="stack tight">
              {ruleText(rule)}
              {rule.disabled && <State tone="off">Disabled</State>}
              {dropped !== null && <State tone="bad">Not in force: {dropped}</State>}
              {warnings.map((text) => (
                <State key={text} tone="notable">
                  {text}
                </State>
              ))}
            </div>
          ),
        }))}
      />
      <Policies
        kind="group"
        purpose="A group is a list of preferred nodes that many resources can share."
        editor={(name) => <GroupEditor name={name} />}
        rows={groups.map((group) => ({
          name: group.name,
          comment: group.comment,
          effect: [nodesText(group.nodes), ...groupFlags(group)].join(', '),
        }))}
      />
    </>
  );
}

interface PoliciesProps {
  readonly kind: 'rule' | 'group';
  readonly purpose: string;
  /** @param name null for a new one */
  readonly editor: (name: string | null) => ReactNode;
  readonly rows: readonly { readonly name: string; readonly comment: string; readonly effect: ReactNode }[];
}

function Policies({ kind, purpose, editor, rows }: PoliciesProps) {
  const { propose, open } = useTools();
  const title = kind === 'rule' ? 'Rules' : 'Groups';
  const path = kind === 'rule' ? '/v1/rules/{rule}/remove' : '/v1/groups/{group}/remove';
  const { shown, pager } = usePages(rows, `${kind}s`);
  return (
    <Section
      title={title}
      actions={propose && <ActionButton action={{ text: `Add ${kind}`, act: () => open(editor(null)) }} />}
    >
      {rows.length === 0 ? (
        <CardBody>There are none. {purpose}</CardBody>
      ) : (
        <Rows label={title} columns={['Name', 'Effect', 'Comment*', ...(propose ? [''] : [])]}>
          {shown.map(({ name, comment, effect }) => (
            <Tr key={name}>
              <Td className="name">{name}</Td>
              <Td>{effect}</Td>
              <Td className="wide subtle">{comment}</Td>
              {propose && (
                <Td>
                  <div className="row end">
                    <ActionButton
                      action={{ text: 'Edit', act: () => open(editor(name)) }}
                      isSmall
                      label={`Edit the ${kind} ${name}`}
                    />
                    <ActionMenu
                      label={`Actions for the ${kind} ${name}`}
                      actions={[{ text: 'Remove', isDanger: true, act: () => propose({ path, name, body: {} }) }]}
                    />
                  </div>
                </Td>
              )}
            </Tr>
          ))}
        </Rows>
      )}
      {pager}
    </Section>
  );
}
