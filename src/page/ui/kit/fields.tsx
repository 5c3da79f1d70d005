/** The fields of a form, each with its label and its help. */

import { type ReactNode, useId } from 'react';
import { capitalized } from '../../../core/text.js';
import {
  Checkbox,
  FormGroup,
  FormHelperText,
  FormSelect,
  FormSelectOption,
  HelperText,
  HelperTextItem,
  TextArea,
  TextInput,
  type TextInputProps,
} from '../patternfly.js';

interface FieldProps<Value> {
  readonly label: string;
  readonly help?: string | undefined;
  readonly isRequired?: boolean;
  readonly value: Value;
  readonly set: (value: Value) => void;
}

type Common = { readonly id: string; readonly 'aria-describedby'?: string };

function Field({
  label,
  help = '',
  isRequired = false,
  children,
}: Omit<FieldProps<never>, 'value' | 'set'> & { children: (common: Common) => ReactNode }) {
  const id = useId();
  return (
    <FormGroup label={label} fieldId={id} isRequired={isRequired}>
      {children({ id, ...(help !== '' && { 'aria-describedby': `${id}-help` }) })}
      {help !== '' && (
        <FormHelperText>
          <HelperText id={`${id}-help`}>
            <HelperTextItem>{capitalized(help)}</HelperTextItem>
          </HelperText>
        </FormHelperText>
      )}
    </FormGroup>
  );
}

type InputProps = Pick<TextInputProps, 'type' | 'placeholder' | 'min' | 'max' | 'step' | 'isDisabled' | 'autoComplete'>;

export function TextField({ label, help, isRequired = false, value, set, ...input }: FieldProps<string> & InputProps) {
  return (
    <Field {...{ label, help, isRequired }}>
      {(common) =>
        value.includes('\n') && input.type !== 'password' ? (
          <TextArea {...common} rows={4} value={value} onChange={(_, text) => set(text)} />
        ) : (
          <TextInput {...common} {...input} value={value} onChange={(_, text) => set(text)} />
        )
      }
    </Field>
  );
}

export type Choices = readonly (readonly [value: string, text: string])[];

export function SelectField({ choices, value, set, ...field }: FieldProps<string> & { choices: Choices }) {
  return (
    <Field {...field}>
      {(common) => (
        <FormSelect {...common} value={value} onChange={(_, chosen) => set(chosen)}>
          {choices.map(([each, text]) => (
            <FormSelectOption key={each} value={each} label={text} />
          ))}
        </FormSelect>
      )}
    </Field>
  );
}

export function CheckField({ label, help, value, set }: FieldProps<boolean>) {
  return <Checkbox id={useId()} label={label} description={help} isChecked={value} onChange={(_, isOn) => set(isOn)} />;
}
