/** Finds the driver, the defaults and the resource agent of a resource that a client names. */

import { HoldfastError } from '../core/errors.js';
import { typeOf } from '../core/names.js';
import { type CommonSettings, settingDefaults } from '../core/state/settings.js';
import type { ResourceDriver } from '../ports/resource-driver.js';
import type { ChangeContext } from './changes/planned-change.js';

export function driverOf({ drivers }: Pick<ChangeContext, 'drivers'>, sid: string): ResourceDriver {
  const driver = drivers.get(typeOf(sid));
  if (driver !== undefined) return driver;
  const types = [...drivers.keys()].join(', ');
  throw new HoldfastError(
    'HF_ARGUMENT',
    `${sid} has the type '${typeOf(sid)}', which this node does not know: use one of ${types}`,
  );
}

/** Returns what `add`, `--unset` and a file without the key give a resource of this driver. */
export function defaultsFor(driver: Pick<ResourceDriver, 'defaults'> | undefined): CommonSettings {
  return { ...settingDefaults, ...driver?.defaults };
}

/** Returns the full name of a resource agent, which may be given without its provider. */
export async function agentNamed(driver: ResourceDriver, name: string): Promise<string> {
  return name === '' || name.includes(':') ? name : ((await driver.agents?.named(name)) ?? name);
}
