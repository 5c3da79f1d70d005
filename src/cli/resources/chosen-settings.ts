/** The settings that `holdfast config` and `ha-manager config` print. */

import type { ShownResource } from '../../control/control.js';
import { typeOf } from '../../core/names.js';
import { defaultsOf } from '../../core/state/defaults.js';
import { type ResourceSetting, resourceSettings, showValue } from '../../core/state/settings.js';

/** Returns each setting that does not have its default, with its value as it is typed. */
export function chosenSettings(resource: ShownResource, isProxmox: boolean): (readonly [ResourceSetting, string])[] {
  const defaults = defaultsOf(typeOf(resource.sid), isProxmox);
  return Object.entries<ResourceSetting>(resourceSettings).flatMap(([name, row]) => {
    // An older agent lacks the newer settings.
    if (!(name in resource)) return [];
    const text = showValue(Reflect.get(resource, name));
    return text === showValue(Reflect.get(defaults, name)) ? [] : [[row, text] as const];
  });
}
