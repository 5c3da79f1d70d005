/** The scenarios of `npm run hosts`. Those that need no fresh hosts run in this order on one cluster. */

import type { Step } from '../steps.js';
import type { Downtime } from '../storage/scenario.js';
import { directCable } from './drbd/direct-cable.js';
import { drbd } from './drbd/scenario.js';
import { guide, shortGuide } from './guide.js';
import type { HostLab } from './lab.js';
import { lvm } from './lvm.js';
import { powerFencing, type StorageOptions, shortLease, storage } from './storage.js';

export interface ScenarioOptions extends StorageOptions {
  /** The path of the package. */
  readonly deb: string;
}

export interface Scenario {
  readonly name: string;
  /** It gets hosts of its own, without Holdfast. */
  readonly isFresh?: true;
  readonly run: (lab: HostLab, step: Step, options: ScenarioOptions) => Promise<Downtime[]> | Promise<void>;
}

export const scenarios: readonly Scenario[] = [
  { name: 'guide', isFresh: true, run: (lab, step, { deb }) => guide(lab, step, deb) },
  { name: 'guide-short', isFresh: true, run: (lab, step, { deb }) => shortGuide(lab, step, deb) },
  { name: 'drbd', isFresh: true, run: (lab, step, { deb, faults }) => drbd(lab, step, deb, faults) },
  { name: 'drbd-cable', isFresh: true, run: (lab, step, { deb }) => directCable(lab, step, deb) },
  { name: 'lvm', run: lvm },
  { name: 'storage', run: storage },
  // These two leave their settings behind.
  { name: 'short-lease', run: shortLease },
  { name: 'power-fencing', run: powerFencing },
];
