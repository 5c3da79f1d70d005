/** A form in a dialog. The fields that the user has not edited follow the cluster, and only the edits are sent. */

import equal from 'fast-deep-equal';
import { type FormEvent, type ReactNode, useEffect, useId, useRef, useState } from 'react';
import type { Mutation } from '../../../control/changes/table.js';
import { HoldfastError } from '../../../core/errors.js';
import { list } from '../../../core/text.js';
import { type Draft, draftOf, type Edits, type Mergers, withEdits } from '../../drafts.js';
import { commandsOf } from '../../text/commands.js';
import { useTools } from '../context.js';
import { Answered, Trouble, useAnswer } from '../kit/answer.js';
import { EquivalentCommand } from '../kit/command.js';
import { Dialog } from '../kit/dialog.js';
import { Button, Form } from '../patternfly.js';

export interface Editing<Fields> {
  readonly values: Fields;
  readonly set: (values: Partial<Fields>) => void;
}

interface EditorProps<Source, Fields> {
  readonly title: string;
  readonly button: string;
  /** Reads what is edited from the agent. For something new, it returns the blank one. */
  readonly load: () => Promise<Source>;
  readonly fieldsOf: (source: Source) => Fields;
  readonly mergers?: Mergers<Fields>;
  /** Names a field, in the message about a conflict. */
  readonly labelOf?: (name: keyof Fields) => string;
  /** @throws HF_ARGUMENT if something is missing or invalid */
  readonly mutationsOf: (draft: Draft<Fields>, source: Source) => readonly Mutation[];
  readonly isWide?: boolean;
  readonly children: (editing: Editing<Fields>, source: Source) => ReactNode;
}

/** For `mutationsOf`. @throws HF_ARGUMENT */
export function demand(isMet: boolean, message: string): void {
  if (!isMet) throw new HoldfastError('HF_ARGUMENT', message);
}

export function Editor<Source, Fields extends object>(props: EditorProps<Source, Fields>) {
  const {
    title,
    button,
    load,
    fieldsOf,
    mergers = {},
    labelOf = String,
    mutationsOf,
    isWide = false,
    children,
  } = props;
  const { connection, propose, open, isAsking } = useTools();
  const source = useAnswer(title, load, connection.pollMs);
  const [edits, setEdits] = useState<Edits<Fields>>({});
  const [refusal, setRefusal] = useState<string | null>(null);
  const [isBusy, setBusy] = useState(false);
  const isOpen = useIsMounted();
  const id = useId();
  const close = (): void => open(null);
  const mutationsFrom = (present: Source): readonly Mutation[] => {
    const draft = draftOf(fieldsOf(present), edits, mergers);
    const mutations = mutationsOf(draft, present);
    demand(Object.keys(draft.changes).length > 0, 'The cluster already has these values.');
    return mutations;
  };
  const rebuild = async (): Promise<readonly Mutation[] | null> => {
    const present = await load();
    if (!isOpen() || source === null || source instanceof Error) return null;
    const [shown, fields] = [fieldsOf(source), fieldsOf(present)];
    const unseen = draftOf(fields, edits, mergers).conflicts.filter((name) => !equal(fields[name], shown[name]));
    demand(unseen.length === 0, `Someone else has just changed ${list(unseen.map(labelOf))}. Check the form again.`);
    return mutationsFrom(present);
  };
  const submit = async (event: FormEvent): Promise<void> => {
    event.preventDefault();
    setBusy(true);
    const mutations = await rebuild().catch((error: Error) => error);
    setRefusal(mutations instanceof Error ? mutations.message : null);
    if (mutations !== null && !(mutations instanceof Error)) await propose?.(mutations, { rebuild, onDone: close });
    setBusy(false);
  };
  const formOf = (present: Source) => {
    const fields = fieldsOf(present);
    const { values, conflicts } = draftOf(fields, edits, mergers);
    return (
      <>
        <Form id={id} isHorizontal noValidate onSubmit={submit}>
          {children(
            { values, set: (changed) => setEdits((before) => withEdits(before, fields, changed, mergers)) },
            present,
          )}
        </Form>
        {conflicts.map((name) => (
          <Trouble
            key={String(name)}
            variant="warning"
            text={`Someone else has just set ${labelOf(name)} to "${fields[name]}". Saving replaces that.`}
          />
        ))}
        {refusal !== null && <Trouble text={refusal} />}
        <EquivalentCommand commands={commandsFor(() => mutationsFrom(present))} />
      </>
    );
  };
  // It keeps its edits while the preview is in front of it.
  if (isAsking) return null;
  return (
    <Dialog
      {...{ title, close, isWide }}
      button={
        <Button type="submit" form={id} isDisabled={propose === null || isBusy} isLoading={isBusy}>
          {button}
        </Button>
      }
    >
      {propose === null && <Trouble text="The agent does not answer, so nothing can be changed now." />}
      <Answered answer={source}>{formOf}</Answered>
    </Dialog>
  );
}

function commandsFor(mutations: () => readonly Mutation[]): string[] {
  try {
    return commandsOf(mutations());
  } catch (error) {
    if (error instanceof HoldfastError) return [];
    throw error;
  }
}

function useIsMounted(): () => boolean {
  const isMounted = useRef(true);
  useEffect(
    () => () => {
      isMounted.current = false;
    },
    [],
  );
  return () => isMounted.current;
}
