/** What a user has edited in a form, while others may change the same thing. Only the edits are kept, never a copy of the rest. */

import equal from 'fast-deep-equal';

export type Edits<Fields> = {
  /** `base` is what the field was when the user edited it. */
  readonly [Name in keyof Fields]?: { readonly base: Fields[Name]; readonly value: Fields[Name] };
};

/** For the lists among the fields: applies the user's edit to what someone else has made of the field since. */
export type Mergers<Fields> = {
  readonly [Name in keyof Fields]?: (base: Fields[Name], mine: Fields[Name], theirs: Fields[Name]) => Fields[Name];
};

export interface Draft<Fields> {
  /** The present fields with the edits. */
  readonly values: Fields;
  /** Those that differ from the present ones. */
  readonly changes: Partial<Fields>;
  /** The edited fields that someone else has set to another value since. */
  readonly conflicts: readonly (keyof Fields)[];
}

export function draftOf<Fields extends object>(
  present: Fields,
  edits: Edits<Fields>,
  mergers: Mergers<Fields>,
): Draft<Fields> {
  const changes: Partial<Fields> = {};
  const conflicts: (keyof Fields)[] = [];
  for (const name of Object.keys(edits) as (keyof Fields)[]) {
    const [edit, theirs, merge] = [edits[name], present[name], mergers[name]];
    if (edit === undefined || equal(edit.base, edit.value)) continue;
    const isOvertaken = !equal(edit.base, theirs);
    const value = isOvertaken && merge ? merge(edit.base, edit.value, theirs) : edit.value;
    if (equal(value, theirs)) continue;
    changes[name] = value;
    if (isOvertaken && !merge) conflicts.push(name);
  }
  return { values: { ...present, ...changes }, changes, conflicts };
}

/** A new list was made from the merged one, so it contains the others' changes. Any other field keeps its conflict. */
export function withEdits<Fields extends object>(
  edits: Edits<Fields>,
  present: Fields,
  values: Partial<Fields>,
  mergers: Mergers<Fields>,
): Edits<Fields> {
  const added = (Object.keys(values) as (keyof Fields)[]).map((name) => {
    const earlier = mergers[name] === undefined ? edits[name] : undefined;
    return [name, { base: earlier === undefined ? present[name] : earlier.base, value: values[name] }];
  });
  return { ...edits, ...Object.fromEntries(added) };
}

/** Keeps their entries, but for those that the user has removed or changed, and adds the user's new ones. */
export function mergedList<Item>(keyOf: (item: Item) => string) {
  return (base: readonly Item[], mine: readonly Item[], theirs: readonly Item[]): Item[] => {
    const [before, after] = [base, mine].map((list) => new Map(list.map((item) => [keyOf(item), item])));
    const isEdited = (item: Item): boolean => !equal(before?.get(keyOf(item)), after?.get(keyOf(item)));
    return [...theirs.filter((item) => !isEdited(item)), ...mine.filter(isEdited)];
  };
}
