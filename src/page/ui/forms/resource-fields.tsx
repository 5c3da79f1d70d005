/** The fields for the settings of a resource, and for the parameters of its resource agent. */

import type { ComponentChildren } from 'preact';
import type { AgentDescription, ShownResource } from '../../../control/control.js';
import { type CommonSettings, type ResourceSetting, showValue } from '../../../core/state/settings.js';
import { type Entered, labelOf, settingRows, shownSetting } from '../../entered-settings.js';
import type { View } from '../../view.js';

/** Collects the fields that the user touches. All others stay as they are, whatever they show. */
export class Touched implements Entered {
  readonly settings = new Map<string, string>();
  readonly parameters = new Map<string, string>();

  /** Call this for each input event of the form. */
  readonly note = ({ target }: Event): void => {
    if (!(target instanceof HTMLInputElement || target instanceof HTMLSelectElement || isArea(target))) return;
    const [kind, name = ''] = target.name.split(/\.(.*)/s);
    if (kind === 'setting') this.settings.set(name, target.value);
    if (kind === 'parameter') this.parameters.set(name, target.value);
  };

  clear(): void {
    this.settings.clear();
    this.parameters.clear();
  }
}

function isArea(target: EventTarget | null): target is HTMLTextAreaElement {
  return target instanceof HTMLTextAreaElement;
}

interface SettingProps {
  readonly groups: View['groups'];
  /** The current settings; null for a new resource. */
  readonly configuration: ShownResource | null;
  readonly defaults: CommonSettings;
}

export function SettingFields({ groups, configuration, defaults }: SettingProps) {
  return (
    <>
      {settingRows.map(([name, row]) => (
        <Field key={name} name={`setting.${name}`} label={labelOf(row)} help={row.help}>
          <SettingField
            name={`setting.${name}`}
            row={row}
            value={shownSetting(name, configuration, defaults)}
            usual={showValue(defaults[name])}
            groups={groups.map((group) => group.name)}
          />
        </Field>
      ))}
    </>
  );
}

interface FieldProps {
  readonly name: string;
  readonly label: ComponentChildren;
  readonly help: string;
  readonly children: ComponentChildren;
}

export function Field({ name, label, help, children }: FieldProps) {
  return (
    <div class="field">
      <label for={name}>{label}</label>
      {children}
      {help !== '' && <small id={`${name}.help`}>{help}</small>}
    </div>
  );
}

interface SettingFieldProps {
  readonly name: string;
  readonly row: ResourceSetting;
  /** Empty if it is the default. */
  readonly value: string;
  /** The default. */
  readonly usual: string;
  readonly groups: readonly string[];
}

function SettingField({ name, row, value, usual, groups }: SettingFieldProps) {
  const initial = row.type === 'boolean' ? yesOrNo(usual) : usual;
  const common = { name, id: name, 'aria-describedby': `${name}.help` };
  const choices = row.type === 'choice' ? row.words : row.type === 'boolean' ? ['1', '0'] : groups;
  if (row.type === 'choice' || row.type === 'boolean' || row.type === 'group') {
    return (
      <select {...common}>
        <option value="">{initial === '' ? 'none' : `${initial} (default)`}</option>
        {choices
          .filter((choice) => choice !== usual)
          .map((choice) => (
            <option key={choice} value={choice} selected={choice === value}>
              {row.type === 'boolean' ? yesOrNo(choice) : choice}
            </option>
          ))}
      </select>
    );
  }
  const texts = { ...common, defaultValue: value, placeholder: initial || 'none' };
  if (!('min' in row)) return <input {...texts} />;
  return <input type="number" min={row.min} max={row.max} step={row.type === 'integer' ? '1' : 'any'} {...texts} />;
}

function yesOrNo(text: string): string {
  return text === '1' ? 'yes' : 'no';
}

interface ParameterProps {
  readonly agent: AgentDescription;
  /** The current values. Those that the page may not see are null. */
  readonly values: ShownResource['parameters'];
}

/** Required parameters come first, because the others mostly stay as they are. */
export function ParameterFields({ agent: { summary, parameters }, values }: ParameterProps) {
  const isFirst = ({ name, required }: (typeof parameters)[number]): boolean => required || Object.hasOwn(values, name);
  const first = parameters.filter(isFirst);
  const others = parameters.filter((parameter) => !isFirst(parameter));
  const field = (parameter: (typeof parameters)[number]) => (
    <ParameterField key={parameter.name} parameter={parameter} value={values[parameter.name]} />
  );
  return (
    <>
      {summary !== '' && <p class="muted">{summary}</p>}
      {first.map(field)}
      {others.length > 0 && (
        <details>
          <summary>{first.length > 0 ? `${others.length} more parameters` : 'Parameters'}</summary>
          {others.map(field)}
        </details>
      )}
    </>
  );
}

const secretNames = /pass|secret|token|key$/i;

function ParameterField({
  parameter: { name, summary, required, type, default: initial },
  value,
}: {
  parameter: AgentDescription['parameters'][number];
  value: string | null | undefined;
}) {
  const isHidden = value === null;
  const common = {
    name: `parameter.${name}`,
    id: `parameter.${name}`,
    'aria-describedby': `parameter.${name}.help`,
    required: required && !isHidden,
    placeholder: isHidden ? 'unchanged' : (initial ?? ''),
  };
  const shown = value ?? '';
  return (
    <Field
      name={common.name}
      label={required ? `${name} *` : name}
      help={[summary, type === 'boolean' ? 'true or false' : ''].filter(Boolean).join('; ')}
    >
      {secretNames.test(name) ? (
        <input type="password" autocomplete="new-password" {...common} defaultValue={shown} />
      ) : shown.includes('\n') ? (
        <textarea rows={4} {...common} defaultValue={shown} />
      ) : (
        <input inputMode={type === 'integer' ? 'numeric' : 'text'} {...common} defaultValue={shown} />
      )}
    </Field>
  );
}
