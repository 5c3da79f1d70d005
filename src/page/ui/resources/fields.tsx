/** The fields for the settings of a resource, and for the parameters of its resource agent. */

import type { AgentDescription, ShownResource } from '../../../control/control.js';
import { isSecret } from '../../../core/secrets.js';
import {
  type CommonSettings,
  type ResourceSetting,
  type SettingTopic,
  showValue,
} from '../../../core/state/settings.js';
import { type Entered, labelOf, settingRows } from '../../entered-settings.js';
import type { Editing } from '../changes/editor.js';
import { useCluster, useTools } from '../context.js';
import { get } from '../host.js';
import { Answered, useAnswer } from '../kit/answer.js';
import { type Choices, SelectField, TextField } from '../kit/fields.js';
import { ExpandableSection } from '../patternfly.js';

/** As typed. A setting has its own name here, and a parameter a prefix. */
export type Texts = Readonly<Record<string, string>>;

export const parameterPrefix = 'parameter.';

export function enteredIn(changes: Partial<Texts>): Entered {
  const all = Object.entries(changes).map(([name, text = '']) => [name, text] as const);
  const parameters = all.filter(([name]) => name.startsWith(parameterPrefix));
  return {
    settings: new Map(all),
    parameters: new Map(parameters.map(([name, text]) => [name.slice(parameterPrefix.length), text])),
  };
}

export function SettingFields({
  topic,
  defaults,
  values,
  set,
}: Editing<Texts> & { topic: SettingTopic; defaults: CommonSettings }) {
  const { groups } = useCluster();
  return settingRows.map(([name, row]) => {
    if (row.topic !== topic) return null;
    const usual = showValue(defaults[name]);
    const common = {
      label: labelOf(row),
      help: row.help,
      value: values[name] ?? '',
      set: (text: string) => set({ [name]: text }),
    };
    const choices = choicesOf(
      row,
      usual,
      groups.map((group) => group.name),
    );
    if (choices !== null) return <SelectField key={name} {...common} choices={choices} />;
    return <TextField key={name} {...common} placeholder={usual || 'none'} />;
  });
}

/** Returns null if the setting is typed. An empty value stands for the default. */
function choicesOf(row: ResourceSetting, usual: string, groups: readonly string[]): Choices | null {
  const words =
    row.type === 'choice' ? row.words : row.type === 'boolean' ? ['1', '0'] : row.type === 'group' ? groups : null;
  const shown = (word: string): string => (row.type === 'boolean' ? (word === '1' ? 'yes' : 'no') : word);
  return (
    words && [
      ['', usual === '' ? 'none' : `${shown(usual)} (default)`],
      ...words.flatMap((word) => (word === usual ? [] : [[word, shown(word)] as const])),
    ]
  );
}

type Parameter = AgentDescription['parameters'][number];

interface ParameterProps extends Editing<Texts> {
  /** Empty for a type without resource agents. Only the parameters that it has can be edited then. */
  readonly agent: string;
  /** The present values. Those that the page may not see are null. */
  readonly present: ShownResource['parameters'];
}

/** Required parameters come first, because the others mostly stay as they are. */
export function ParameterFields({ agent, present, values, set }: ParameterProps) {
  const { connection } = useTools();
  const own = Object.keys(present).map((name) => ({ name }));
  const description = useAnswer(agent, async () =>
    agent === '' ? null : get(connection, '/v1/agents/{agent}', agent),
  );
  const field = ({
    name,
    summary = '',
    required = false,
    type,
    default: initial,
  }: Pick<Parameter, 'name'> & Partial<Parameter>) => {
    const key = parameterPrefix + name;
    const isHidden = present[name] === null;
    return (
      <TextField
        key={key}
        label={name}
        help={[summary, type === 'boolean' && 'true or false'].filter(Boolean).join('; ')}
        isRequired={required && !isHidden}
        placeholder={isHidden ? 'unchanged' : (initial ?? '')}
        {...(isSecret(name, '') && { type: 'password', autoComplete: 'new-password' })}
        value={values[key] ?? ''}
        set={(text) => set({ [key]: text })}
      />
    );
  };
  if (agent === '') return own.map(field);
  const isFirst = ({ name, required }: Parameter): boolean => required || Object.hasOwn(present, name);
  return (
    <Answered answer={description} waiting="Asking the resource agent.">
      {(known) => (
        <>
          {known?.summary && <p className="subtle">{known.summary}</p>}
          {known?.parameters.filter(isFirst).map(field)}
          <ExpandableSection toggleText="More parameters">
            <div className="stack">{known?.parameters.filter((each) => !isFirst(each)).map(field)}</div>
          </ExpandableSection>
        </>
      )}
    </Answered>
  );
}
