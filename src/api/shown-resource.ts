/** Omits from a resource's settings what only privileged clients should see. */

import type { ResourceConfig, ShownResource } from '../control/control.js';
import { publicProbe } from '../core/state/settings.js';

/** Any parameter may be a password, and resource agents do not say which. Unprivileged clients see only the names. */
export function withoutValues(config: ResourceConfig): ShownResource {
  const names = Object.keys(config.parameters);
  const parameters = Object.fromEntries(names.map((name) => [name, null]));
  return { ...config, parameters, probe: publicProbe(config.probe) };
}
