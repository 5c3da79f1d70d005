/** Lets a feature that serves all types of resources wrap their drivers. */

import type { ResourceDriver } from './resource-driver.js';

/** Returns a driver that has these members in place of its own, and passes everything else through. */
export function extendDriver(driver: ResourceDriver, members: Partial<ResourceDriver>): ResourceDriver {
  return new Proxy(driver, {
    get: (_, name) => {
      const value: unknown = Reflect.get(Object.hasOwn(members, name) ? members : driver, name);
      return typeof value === 'function' ? value.bind(driver) : value;
    },
  });
}
