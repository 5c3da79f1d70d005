/** Adds resources: guests that the nodes have found, or one of any type by its name. */

import { type ReactNode, useState } from 'react';
import type { Mutation } from '../../../control/changes/table.js';
import { defaultsOf } from '../../../core/state/defaults.js';
import type { CommonSettings, SettingTopic } from '../../../core/state/settings.js';
import { changeFrom, settingTopics } from '../../entered-settings.js';
import { typeNames } from '../../text/resources.js';
import { demand, type Editing, Editor } from '../changes/editor.js';
import { useCluster, useTools } from '../context.js';
import { get } from '../host.js';
import { Answered, useAnswer } from '../kit/answer.js';
import { CheckField, SelectField, TextField } from '../kit/fields.js';
import { ExpandableSection, ToggleGroup, ToggleGroupItem } from '../patternfly.js';
import { enteredIn, ParameterFields, parameterPrefix, SettingFields, type Texts } from './fields.js';
import { GuestPicker } from './guests.js';

export function AddResource() {
  const { connection } = useTools();
  const guests = useAnswer('guests', () => get(connection, '/v1/guests'));
  const [chosen, choose] = useState<'guests' | 'name' | null>(null);
  const hasNone = guests !== null && (guests instanceof Error || guests.guests.length + guests.unknown.length === 0);
  const way = chosen ?? (hasNone ? 'name' : 'guests');
  const ways = (
    <ToggleGroup aria-label="What to add">
      <ToggleGroupItem
        text="VMs and containers of the nodes"
        isSelected={way === 'guests'}
        onChange={() => choose('guests')}
      />
      <ToggleGroupItem text="Any resource, by name" isSelected={way === 'name'} onChange={() => choose('name')} />
    </ToggleGroup>
  );
  return way === 'guests' ? <GuestPicker answer={guests}>{ways}</GuestPicker> : <ByName>{ways}</ByName>;
}

const nameExamples: Readonly<Record<string, string>> = {
  vm: 'web',
  ct: 'web',
  compose: 'wiki',
  unit: 'nginx',
  ocf: 'ip',
};

/** The other fields are the settings and the parameters, which `enteredIn` picks out. */
const blank: Texts = { 'new.type': '', 'new.name': '', 'new.agent': '', 'new.node': '', 'new.fix': '' };

function ByName({ children }: { children: ReactNode }) {
  const { status } = useCluster();
  const defaultsFor = (values: Texts) => defaultsOf(values['new.type'] ?? '', status.proxmox !== undefined);
  const mutationOf = (values: Texts): Mutation => {
    const [type = '', name = '', agent = '', node = '', fix = ''] = Object.keys(blank).map((field) =>
      values[field]?.trim(),
    );
    demand(type !== '', 'Choose a type.');
    demand(name !== '', 'Enter a name.');
    const { options } = changeFrom(enteredIn(values), null, defaultsFor(values));
    const sid = name.startsWith(`${type}:`) ? name : `${type}:${name}`;
    return {
      path: '/v1/resources',
      name: '',
      body: {
        sid,
        ...options,
        ...(agent !== '' && { agent }),
        ...(node !== '' && { node }),
        ...(fix !== '' && { fix: true }),
      },
    };
  };
  return (
    <Editor
      title="Add a resource"
      button="Add"
      load={async () => blank}
      fieldsOf={(fields) => fields}
      mutationsOf={({ values }) => [mutationOf(values)]}
    >
      {(editing) => {
        const { values, set } = editing;
        const field = (name: string) => ({ value: values[name] ?? '', set: (text: string) => set({ [name]: text }) });
        const [type = '', agent = ''] = [values['new.type'], values['new.agent']];
        // Another agent may give the same parameter another meaning.
        const cleared = Object.fromEntries(
          Object.keys(values).flatMap((name) => (name.startsWith(parameterPrefix) ? [[name, '']] : [])),
        );
        return (
          <>
            {children}
            <SelectField
              label="Type"
              isRequired
              value={type}
              set={(text) => set({ ...cleared, 'new.type': text, 'new.agent': '' })}
              choices={[
                ['', 'Choose a type'],
                ...status.resourceTypes.map((each) => [each, `${typeNames[each] ?? each} (${each})`] as const),
              ]}
            />
            {type === 'ocf' && <AgentField value={agent} set={(text) => set({ ...cleared, 'new.agent': text })} />}
            <TextField label="Name" isRequired placeholder={nameExamples[type] ?? ''} {...field('new.name')} />
            {type === 'compose' && (
              <TextField
                label="Directory"
                isRequired
                placeholder="/srv/wiki"
                {...field(`${parameterPrefix}directory`)}
              />
            )}
            {agent !== '' && <ParameterFields {...editing} agent={agent} present={{}} />}
            <SelectField
              label="Node"
              {...field('new.node')}
              choices={[['', 'Any node'], ...status.nodes.map(({ name }) => [name, name] as const)]}
            />
            <CheckField
              label="Fix what prevents it, such as autostart at boot"
              value={values['new.fix'] !== ''}
              set={(isOn) => set({ 'new.fix': isOn ? '1' : '' })}
            />
            <MoreSettings {...editing} defaults={defaultsFor(values)} />
          </>
        );
      }}
    </Editor>
  );
}

function MoreSettings(props: Editing<Texts> & { defaults: CommonSettings }) {
  const [topic, setTopic] = useState('resource');
  return (
    <ExpandableSection toggleText="More settings">
      <div className="stack">
        <SelectField label="Topic" value={topic} set={setTopic} choices={Object.entries(settingTopics)} />
        <SettingFields {...props} topic={topic as SettingTopic} />
      </div>
    </ExpandableSection>
  );
}

function AgentField({ value, set }: { value: string; set: (agent: string) => void }) {
  const { connection } = useTools();
  const answer = useAnswer('agents', () => get(connection, '/v1/agents'));
  return (
    <Answered answer={answer}>
      {({ agents }) => (
        <SelectField
          label="Agent"
          isRequired
          {...{ value, set }}
          choices={[
            ['', 'Choose an agent'],
            ...agents.map((name) => [name, name.split(':').slice(1).reverse().join(', of ')] as const),
          ]}
        />
      )}
    </Answered>
  );
}
