import { type ClusterOptions, defaultOptions } from '../../state/settings.js';

/**
 * Returns how long a frozen resource waits for its node before it fails over, in seconds; null for no limit.
 *
 * An operator who chooses the policy `freeze` is working on the node, and wants its resources back there, however long
 * that takes. So the default limit does not apply to that policy. It is meant for a node that does not return from a
 * reboot.
 */
export function freezeLimitOf({ shutdownPolicy, freezeLimitS }: ClusterOptions): number | null {
  const isChosen = freezeLimitS !== defaultOptions.freezeLimitS || shutdownPolicy !== 'freeze';
  return freezeLimitS > 0 && isChosen ? freezeLimitS : null;
}
