/** The cluster options, with a field for each row of `clusterOptions`. */

import { useState } from 'preact/hooks';
import { HoldfastError } from '../../../core/errors.js';
import type { ClusterOption, ClusterOptions } from '../../../core/state/settings.js';
import { optionChanges, optionHelp, optionRows, shownOption, typedRow } from '../../entered-options.js';
import type { Propose } from './changes.js';
import { submitting } from './forms.js';
import { Field } from './resource-fields.js';

/** @param propose null if the page is read-only */
export function OptionsForm({ options, propose }: { options: ClusterOptions; propose: Propose | null }) {
  /** The fields that were not touched follow the cluster. */
  const [entered, setEntered] = useState<ReadonlyMap<string, string>>(new Map());
  const [hint, setHint] = useState('');
  const reset = (): void => {
    setEntered(new Map());
    setHint('');
  };
  const submit = (): void => {
    try {
      const body = optionChanges(entered, options);
      const isEmpty = Object.keys(body).length === 0;
      setHint(isEmpty ? 'There is nothing to change.' : '');
      if (!isEmpty) propose?.({ path: '/v1/options', name: '', body }, reset);
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      setHint(error.message);
    }
  };
  return (
    <form class="options" onSubmit={submitting(submit)}>
      {optionRows.map(([name, row]) => (
        <Field key={name} name={`option.${name}`} label={row.pveName} help={optionHelp[name] ?? ''}>
          <OptionField
            id={`option.${name}`}
            row={row}
            value={entered.get(name) ?? shownOption(row, options[name])}
            // The path alone would name a disk that nobody has initialized.
            isFixed={propose === null || name === 'heartbeatDisk'}
            enter={(text) => setEntered((before) => new Map(before).set(name, text))}
          />
        </Field>
      ))}
      {propose !== null && (
        <div class="submit">
          <p role="alert">{hint}</p>
          <p class="buttons">
            <button type="submit" disabled={entered.size === 0}>
              Preview
            </button>
            <button type="button" disabled={entered.size === 0} onClick={reset}>
              Discard
            </button>
          </p>
        </div>
      )}
    </form>
  );
}

interface OptionFieldProps {
  readonly id: string;
  readonly row: ClusterOption;
  readonly value: string;
  readonly isFixed: boolean;
  readonly enter: (text: string) => void;
}

function OptionField({ id, row, value, isFixed, enter }: OptionFieldProps) {
  const onInput = ({ currentTarget }: { readonly currentTarget: { readonly value: string } }): void =>
    enter(currentTarget.value);
  const common = { id, value, onInput, disabled: isFixed, 'aria-describedby': `${id}.help` };
  if (row.type === 'choice' || row.type === 'boolean') {
    const choices = (row.type === 'choice' ? row.words : [true, false]).map((choice) => shownOption(row, choice));
    return (
      <select {...common}>
        {choices.map((choice) => (
          <option key={choice}>{choice}</option>
        ))}
      </select>
    );
  }
  const typed = typedRow(row);
  if (!('min' in typed)) return <input {...common} placeholder="none" />;
  const range = { min: typed.min, max: typed.max, step: typed.type === 'integer' ? '1' : 'any' };
  return <input type="number" {...common} {...range} placeholder={shownOption(row, typed.default)} />;
}
