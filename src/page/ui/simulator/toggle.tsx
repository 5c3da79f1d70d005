/** A switch for something that works or is broken, and a choice between several conditions. */

import { useId } from 'react';
import { Switch, ToggleGroup, ToggleGroupItem } from '../patternfly.js';

interface ToggleProps {
  readonly text: string;
  /** Completes the text for screen readers, such as `of node1`. */
  readonly of?: string;
  readonly isOn: boolean;
  readonly isDisabled?: boolean;
  readonly toggle: () => void;
}

export function Toggle({ text, of, isOn, isDisabled = false, toggle }: ToggleProps) {
  const label = (
    <>
      {text}
      {of !== undefined && <span className="pf-v6-screen-reader"> {of}</span>}
    </>
  );
  return <Switch id={useId()} label={label} hasCheckIcon isChecked={isOn} isDisabled={isDisabled} onChange={toggle} />;
}

interface ConditionProps<How extends string> {
  readonly text: string;
  readonly conditions: readonly (readonly [how: How, text: string])[];
  readonly how: How;
  /** Returns a condition as a sentence, for screen readers. */
  readonly labelOf: (text: string) => string;
  readonly set: (how: How) => void;
}

export function Condition<How extends string>({ text, conditions, how, labelOf, set }: ConditionProps<How>) {
  return (
    <div className="row apart">
      {text}
      <ToggleGroup isCompact aria-label={text}>
        {conditions.map(([each, words]) => (
          <ToggleGroupItem
            key={each}
            text={words}
            aria-label={labelOf(words)}
            isSelected={each === how}
            onChange={() => set(each)}
          />
        ))}
      </ToggleGroup>
    </div>
  );
}
