import { type ClusterOptions, defaultOptions } from '../../state/settings.js';

/**
 * Returns how long a frozen service waits for its node before another one starts it, in seconds; null: for ever.
 *
 * An operator who chooses the policy `freeze` works on the machine, and wants its services back there, however long that takes.
 * So the default limit does not apply to that policy. It is for a reboot after which the machine does not come back.
 */
export function freezeLimitOf({ shutdownPolicy, freezeLimitS }: ClusterOptions): number | null {
  const isChosen = freezeLimitS !== defaultOptions.freezeLimitS || shutdownPolicy !== 'freeze';
  return freezeLimitS > 0 && isChosen ? freezeLimitS : null;
}
