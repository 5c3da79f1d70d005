/** Checks the names that users give to a new cluster or node. */

import { remedyForCorosyncName } from '../../control/unusable-names.js';
import { HoldfastError } from '../../core/errors.js';
import { loggedNodeNamePattern } from '../../core/names.js';
import { quoted } from '../../core/text.js';

const characters = 'letters, digits, "_", "." and "-"';

/** @throws HF_ARGUMENT */
export function checkClusterName(name: string): void {
  if (/^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/.test(name)) return;
  const cause = `the cluster name ${quoted(name)} must consist of up to 64 ${characters}, and begin with a letter or digit`;
  throw new HoldfastError('HF_ARGUMENT', `${cause}: ${remedyForCorosyncName(name, 'cluster1')}`);
}

/** @throws HF_ARGUMENT */
export function checkNodeName(name: string): void {
  if (loggedNodeNamePattern.test(name)) return;
  const cause = `the node name ${quoted(name)} must consist of up to 256 ${characters}, and begin and end with a letter or digit`;
  throw new HoldfastError('HF_ARGUMENT', `${cause}: ${remedyForCorosyncName(name, 'node1')}`);
}
