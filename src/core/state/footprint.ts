/**
 * What a service or a container was seen to use while it ran (§2.9). Its definition does not say that, so its node observes it,
 * and the log keeps the result. Any node can then compare itself with it, even after that node is lost.
 */

export interface Footprint {
  /** Where it keeps data: directories and files, without a final slash, and a `volumePath` for each volume. */
  readonly data: readonly string[];
  /** Why it may have more data than that, as a clause. Absent if all of it could be observed. */
  readonly unknown?: string;
  readonly traits: readonly Trait[];
}

/**
 * | kind            | name                                      | value                                                    |
 * | --------------- | ----------------------------------------- | -------------------------------------------------------- |
 * | `source`        | a path that a container mounts read-only  | `empty` if it is, or if it may be                        |
 * | `volume`        | a volume that no start would fill         | the device or export behind it                           |
 * | `network`       | a network that no start creates           |                                                          |
 * | `container`     | a container that a unit only starts       | a digest of its image and its mounts                     |
 * | `argument`      | an image or a mount that its unit names   |                                                          |
 * | `user`, `group` | the name under which it writes            | the number                                               |
 * | `image`         | the reference, such as `postgres:17`      | the id, the time of its build, and its registry's digest |
 * | `file`          | a configuration file, or their directory  | a digest                                                 |
 * | `package`       | the Debian package of its program         | the version                                              |
 */
export const traitKinds = [
  'source',
  'volume',
  'network',
  'container',
  'argument',
  'user',
  'group',
  'image',
  'file',
  'package',
] as const;

/** Something of its node that a workload depends on, apart from its data. */
export interface Trait {
  readonly kind: (typeof traitKinds)[number];
  readonly name: string;
  readonly value: string;
}

/** That of a resource without a record. */
export const noFootprint: Footprint = { data: [], traits: [] };

/** In the record of a resource's disks, this stands for the data that could not be observed. */
export const unobservedPath = 'unobserved';
