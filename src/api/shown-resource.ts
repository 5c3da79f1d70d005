/** Leaves out of a resource's settings what only those who may change it should see. */

import type { ResourceConfig, ShownResource } from '../control/control.js';
import { publicProbe } from '../core/state/settings.js';

/** Any parameter may be a password: resource agents do not say which ones are. The others see only their names. */
export function withoutValues(config: ResourceConfig | ShownResource): ShownResource {
  const names = Object.keys(config.parameters);
  const parameters = Object.fromEntries(names.map((name) => [name, null]));
  return { ...config, parameters, probe: publicProbe(config.probe) };
}
