/** Recognizes a watchdog across boots. Its number depends on the order in which the drivers load, so it identifies nothing. */

export interface Hardware {
  readonly device: string;
  readonly driver: string | null;
  /** `unknown` for a legacy driver, until it is opened. */
  readonly identity: string;
  /** Its position among the watchdogs of the same model, which their driver finds in bus order. Absent if it is the only one. */
  readonly instance?: number;
}

/** Where there is an identity, the driver does not count: it may be a guess that depends on the other loaded modules. */
function modelOf({ device, driver, identity }: Hardware): string {
  return device === '/dev/watchdog' || identity === 'unknown' ? (driver ?? device) : identity.trim();
}

/** If only one of two like watchdogs is left, it may be either. @param a as it was recorded @param b as it is now */
export function isSameHardware(a: Hardware, b: Hardware): boolean {
  const isNameless = a.identity === 'unknown' || b.identity === 'unknown';
  if (isNameless ? (a.driver ?? a.device) !== (b.driver ?? b.device) : modelOf(a) !== modelOf(b)) return false;
  if (b.instance === undefined) return true;
  return a.instance === undefined ? a.device === b.device : a.instance === b.instance;
}

/** @param all sorted by number */
export function withInstances<T extends Hardware>(all: readonly T[]): (T & Hardware)[] {
  return all.map((each) => {
    const twins = all.filter((other) => modelOf(other) === modelOf(each));
    return twins.length === 1 ? each : { ...each, instance: twins.indexOf(each) };
  });
}

/** Returns a name that is fit for a file. */
export function hardwareName(hardware: Hardware): string {
  return `hardware-${modelOf(hardware).replace(/\W/g, '_').slice(0, 100)}-${hardware.instance ?? 0}`;
}
