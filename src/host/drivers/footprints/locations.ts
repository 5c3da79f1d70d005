/** Finds the storage behind the data of a footprint, for the comparison with the cluster's record. */

import { volumeIn } from '../../../core/state/disk-locations.js';
import { unobservedPath } from '../../../core/state/footprint.js';
import { knownDataOf, type ObservedResource } from '../../../ports/observer.js';
import { entryOf, type LocatedEntry, locateBindSource, unidentified } from '../../storage/locations.js';
import type { Storage } from '../../storage/storage.js';

/** Returns the entries for the directories and files among the paths, and one for the data that could not be observed. */
export async function locateData(
  storage: Storage,
  resource: ObservedResource,
  paths = knownDataOf(resource),
): Promise<LocatedEntry[]> {
  const entries = await Promise.all(
    paths
      .filter((path) => volumeIn(path) === null)
      .map(async (path) => asRecorded(await locateBindSource(storage, path), resource)),
  );
  const { unknown } = resource.footprint ?? {};
  return unknown === undefined ? entries : [...entries, entryOf(unobservedPath, unidentified(unknown))];
}

/** A path that is missing is listed like a directory, although the record may know it as a file. */
function asRecorded([path, found]: LocatedEntry, { diskLocations }: ObservedResource): LocatedEntry {
  const file = path.slice(0, -1);
  return found === null && diskLocations?.some((each) => each.path === file) ? [file, null] : [path, found];
}
