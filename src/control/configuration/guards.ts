/** Refuses what a damaged or outdated file would do. Nobody reads the preview of an unattended run. */

import { HoldfastError } from '../../core/errors.js';
import { type BatchPart, type ClusterState, configuredState, limits } from '../../core/state/cluster-state.js';
import { type ClusterOption, clusterOptions } from '../../core/state/settings.js';
import { counted } from '../../core/text.js';
import { type ConfigurationDocument, type DocumentErrors, KeyError } from './document.js';
import { referencesIn, type Secrets } from './references.js';
import { isTable } from './table-reader.js';

/** The first release that exported its configuration. */
const exportsSince = 3;

/** True if an export is applied to a cluster without resources. Another cluster has accepted all of it before. */
export function isRestore(document: unknown, { services }: ClusterState): boolean {
  if (!isTable(document) || document.format === undefined || Object.keys(services).length > 0) return false;
  const { options } = document;
  const rows = Object.values<ClusterOption>(clusterOptions).filter(({ since }) => since <= exportsSince);
  return isTable(options) && rows.every(({ pveName }) => Object.hasOwn(options, pveName));
}

/** Planning that many would take half a minute. @throws HF_CONFLICT */
export function refuseTooMany(document: unknown): void {
  const most = {
    resources: limits.services,
    groups: limits.groups,
    rules: limits.rules,
    'fence-devices': limits.fenceDevices,
  };
  for (const [section, limit] of Object.entries(most)) {
    const items = isTable(document) ? document[section] : undefined;
    if (isTable(items) && Object.keys(items).length > limit)
      throw new HoldfastError(
        'HF_CONFLICT',
        `a cluster can have at most ${limit} ${section.replace('-', ' ')}: remove some`,
      );
  }
}

/** A resource that is replaced by a new one, as in a rename, does not count. @throws HF_CONFLICT */
export function refuseMassRemoval({ services }: ClusterState, parts: readonly BatchPart[]): void {
  const started = new Set(
    Object.values(services).flatMap((each) => (configuredState(each) === 'started' && !each.removing ? each.sid : [])),
  );
  const removed = parts.filter((part) => part.type === 'resource-remove' && started.has(part.sid)).length;
  const added = parts.filter((part) => part.type === 'resource-add').length;
  if (2 * (removed - added) <= started.size) return;
  const harm = `this would stop and remove ${removed} of ${counted(started.size, 'started resource')}`;
  throw new HoldfastError('HF_CONFLICT', `${harm}, so the file may be incomplete: restore it, or add --prune-all`);
}

/**
 * The arguments of a command are secrets that are named by their position. The cluster's present ones make sense only in
 * its present command.
 */
export function refuseMixedCommands(
  document: unknown,
  present: ConfigurationDocument,
  given: Secrets,
  errors: DocumentErrors,
): void {
  const check = (path: readonly string[], positional: RegExp): void => {
    const [wanted, now] = [document, present].map((root) => JSON.stringify(valueAt(root, path)));
    const names = referencesIn(wanted ?? '').filter((name) => positional.test(name) && !Object.hasOwn(given, name));
    if (names.length === 0 || now === undefined || wanted === now) return;
    const remedy = 'pass the secrets that were exported with it, write the arguments here, or export again';
    const text = `the cluster now has another command, whose secret arguments would be mixed into this one: ${remedy}`;
    errors.add(path, new KeyError([], 'HF_CONFLICT', text));
  };
  check(['notify', 'command'], /^notify\/argument(-\d+)?$/);
  for (const [sid, { probe }] of Object.entries(present.resources)) {
    const path = ['resources', sid, 'probe'];
    if ([probe, valueAt(document, path)].some((each) => String(each).startsWith('command:'))) check(path, /\/probe$/);
  }
}

function valueAt(root: unknown, path: readonly string[]): unknown {
  return path.reduce((value, key) => (isTable(value) ? value[key] : undefined), root);
}
