/** Measures the load of this node and its guests. Only placement uses the figures, so they may be a few seconds old. */

import type { NodeLoad, ServiceLoad } from '../core/state/load.js';
import type { ResourceDefinition } from './resource-driver.js';

export interface LoadMeter {
  /** Returns the latest figures without blocking; null until there are any. */
  node(): NodeLoad | null;
  /** Counts the guests that are running on this node right now, and are not among these resources. */
  otherGuests(managed: readonly ResourceDefinition[]): number;
  /**
   * Takes the resources that may be running on this node, and returns the latest figures of those whose load is known.
   * Each call also starts the next measurement, which runs in the background.
   */
  services(resources: readonly ResourceDefinition[]): readonly ({ readonly sid: string } & ServiceLoad)[];
}
