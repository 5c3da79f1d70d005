/** Plans the removal of a resource, and says what goes with it. */

import { dependantsOf, rulesNaming } from '../../core/state/references.js';
import { list, plural } from '../../core/text.js';
import { serviceNamed } from '../known-names.js';
import { type ChangeContext, type PlannedChange, planned } from './planned-change.js';

export function planRemove({ state, isReal }: ChangeContext, name: string, purge: boolean): PlannedChange {
  const { sid, requested } = serviceNamed(state, name);
  const rules = purge ? rulesNaming(state, sid) : [];
  const deleted = rules.filter(({ resources }) => resources.every((each) => each === sid)).map(({ id }) => id);
  const changed = rules.map(({ id }) => id).filter((id) => !deleted.includes(id));
  const dependants = purge ? dependantsOf(state, sid).flatMap((each) => (each.removing ? [] : each.sid)) : [];
  const isIgnored = requested === 'ignored';
  const warnings = [
    deleted.length > 0 && `this also deletes ${rulesNamed(deleted)}, because no other resource is named there`,
    changed.length > 0 && `this also removes ${sid} from ${rulesNamed(changed)}`,
    dependants.length > 0 && `this also removes ${sid} from the dependencies of ${list(dependants)}`,
    // `remove --keep-running` ignores the resource on purpose, so the answer does not warn of it.
    isIgnored &&
      !isReal &&
      `${sid} is left running, because it is ignored: to stop it, disable it before you remove it`,
  ].filter((warning) => warning !== false);
  const alsoAgreed = [
    ...deleted.map((id) => `rule ${id} is deleted`),
    ...changed.map((id) => `rule ${id} loses ${sid}`),
    ...dependants.map((each) => `${each} loses ${sid}`),
    ...(isIgnored ? [`${sid} is left running`] : []),
  ];
  return { ...planned(sid, { type: 'resource-remove', sid, purge }, warnings), alsoAgreed };
}

function rulesNamed(ids: readonly string[]): string {
  return `${plural(ids.length, 'rule', 'rules')} ${list(ids)}`;
}
