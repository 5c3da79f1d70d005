/** Decides what each name in `--unset` means. A resource agent may have a parameter with the name of a setting. */

import { HoldfastError } from '../../core/errors.js';
import { nearestName, unsetPrefixes } from '../../core/names.js';
import type { CommonSettings, ResourceSettings } from '../../core/state/settings.js';
import { settingOf, typedName } from '../known-names.js';

export interface Unset {
  /** The parameters to remove. */
  readonly parameters: readonly string[];
  /** The settings to reset, with their defaults. */
  readonly settings: Partial<ResourceSettings>;
}

/** @throws HF_ARGUMENT if a name means nothing, or two things */
export function resolveUnset(
  sid: string,
  names: readonly string[],
  present: Readonly<Record<string, string>>,
  defaults: CommonSettings,
): Unset {
  const resets: Readonly<Record<string, Partial<ResourceSettings>>> = {
    ...Object.fromEntries(Object.entries(defaults).map(([name, value]) => [name, { [name]: value }])),
    state: { requested: 'started' },
  };
  const parameters = new Set<string>();
  let settings: Partial<ResourceSettings> = {};
  for (const typed of names) {
    const prefix = Object.values(unsetPrefixes).find((each) => typed.startsWith(each)) ?? '';
    const name = typed.slice(prefix.length);
    const parameterNames = prefix === unsetPrefixes.setting ? [] : Object.keys(present);
    const settingNames = prefix === unsetPrefixes.parameter ? [] : Object.keys(resets);
    const [isParameter, isSetting] = [parameterNames.includes(name), settingNames.includes(settingOf(name))];
    // Even a setting at its default counts. Otherwise repeating the command would remove the parameter.
    if (isParameter && isSetting) throw ambiguous(sid, name);
    if (isParameter) parameters.add(name);
    else if (isSetting) settings = { ...settings, ...resets[settingOf(name)] };
    else if (prefix !== unsetPrefixes.parameter)
      throw new HoldfastError('HF_ARGUMENT', unknownName(name, [...parameterNames, ...settingNames]));
    else throw new HoldfastError('HF_ARGUMENT', `${sid} has no parameter ${name}: 'holdfast config ${sid}' lists them`);
  }
  return { parameters: [...parameters], settings };
}

function ambiguous(sid: string, name: string): HoldfastError {
  const remedy = `use '--unset ${unsetPrefixes.setting}${name}' to reset the setting, or '--unset ${unsetPrefixes.parameter}${name}' to remove the parameter`;
  return new HoldfastError('HF_ARGUMENT', `${name} is both a setting and a parameter of ${sid}: ${remedy}`);
}

export function unknownName(name: string, known: readonly string[]): string {
  const typed = known.map(typedName);
  const near = nearestName(name, typed);
  return `cannot unset '${name}': ${near === undefined ? `only ${typed.join(', ')} can be unset` : `did you mean '${near}'?`}`;
}
