/** Turns what the user has entered for a resource into a change. Untouched fields are never part of it. */

import type { ResourceOptions } from '../control/changes/bodies.js';
import type { ShownResource } from '../control/control.js';
import { HoldfastError } from '../core/errors.js';
import { unsetPrefixes } from '../core/names.js';
import {
  allowedValues,
  type CommonSettings,
  parseValue,
  type ResourceSetting,
  resourceSettings,
  type SettingTopic,
  showValue,
} from '../core/state/settings.js';
import { capitalized } from '../core/text.js';

type SettingName = keyof typeof resourceSettings;

export const settingRows = Object.entries(resourceSettings) as readonly (readonly [SettingName, ResourceSetting])[];

export const settingTopics: Readonly<Record<SettingTopic, string>> = {
  resource: 'General',
  placement: 'Placement',
  dependencies: 'Dependencies',
  probe: 'Health probe',
  failures: 'After a failure',
  operations: 'Timeouts and intervals',
};

/** `maxRestart` becomes `Max restart`. */
export function labelOf({ flag }: ResourceSetting): string {
  const words = flag.replace('cpus', 'CPUs').replaceAll('-', ' ');
  return capitalized(words);
}

/** Returns a value as its field shows it: empty if it is the default. */
export function shownSetting(name: SettingName, configuration: ShownResource | null, defaults: CommonSettings): string {
  const text = showValue((configuration ?? defaults)[name]);
  return text === showValue(defaults[name]) ? '' : text;
}

/** The touched fields, by the name of the setting or parameter. */
export interface Entered {
  readonly settings: ReadonlyMap<string, string>;
  readonly parameters: ReadonlyMap<string, string>;
}

export interface EnteredChange {
  readonly options: ResourceOptions;
  readonly unset: readonly string[];
}

/**
 * An empty setting is reset to its default, and an empty parameter is removed.
 * @param before null for a new resource
 * @throws HF_ARGUMENT
 */
export function changeFrom(
  { settings, parameters }: Entered,
  before: ShownResource | null,
  defaults: CommonSettings,
): EnteredChange {
  const options: Record<string, unknown> = {};
  const unset: string[] = [];
  for (const [name, row] of settingRows) {
    const text = settings.get(name)?.trim();
    if (text === undefined || text === shownSetting(name, before, defaults)) continue;
    // "No group" is the only value that a request cannot express.
    if (text === '' && defaults[name] === null) unset.push(unsetPrefixes.setting + name);
    else options[name] = text === '' ? defaults[name] : valueFrom(row, text);
  }
  const known = before?.parameters ?? {};
  const changed = [...parameters].filter(([name, text]) => text !== (known[name] ?? ''));
  const given = changed.filter(([, text]) => text !== '');
  if (given.length > 0) options.parameters = Object.fromEntries(given);
  for (const [name, text] of changed)
    if (text === '' && Object.hasOwn(known, name)) unset.push(unsetPrefixes.parameter + name);
  return { options, unset };
}

function valueFrom(row: ResourceSetting, text: string): unknown {
  const value = parseValue(row, text);
  if (value !== null) return value;
  throw new HoldfastError('HF_ARGUMENT', `${labelOf(row)} must be ${allowedValues(row)}, not "${text}"`);
}
