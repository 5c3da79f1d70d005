/**
 * The checks that every change of the configuration passes, whether it comes from one command or from a file, and
 * whether it is made or only previewed. They work on the commands for the log, so no way in can bypass them.
 */

import { tryOut } from '../../core/state/apply/apply.js';
import type { Claim } from '../../core/state/claim-index.js';
import { type ClusterState, type Command, isBatchPart, partsOf } from '../../core/state/cluster-state.js';
import type { Finding } from '../../ports/finding.js';
import type { ChangeContext } from '../changes/planned-change.js';
import { findRunning } from './adoption.js';
import { reviewChannels } from './channels.js';
import { reviewClaims } from './claims.js';
import { reviewDifferences } from './differences.js';
import { reviewDrbd } from './drbd.js';
import { reviewDevices } from './fence-devices.js';
import { reviewOptions } from './options.js';
import { reviewPolicies } from './policies.js';
import { lostProtection } from './protection.js';
import { reviewResources } from './resources.js';
import type { Scene, Scope } from './scene.js';
import { reviewSecrets } from './secrets.js';
import { reviewVms } from './vms.js';

export interface Verdict {
  readonly warnings: readonly string[];
  readonly fixes: readonly Finding[];
  /** See `Scene`. */
  readonly found?: ReadonlyMap<string, number>;
  readonly claims?: ReadonlyMap<string, readonly Claim[]>;
}

/** In this order. The last one sends a message, which is pointless for a change that is refused. */
const checks: readonly ((scene: Scene) => Promise<void>)[] = [
  reviewSecrets,
  reviewOptions,
  reviewDevices,
  reviewClaims,
  reviewDrbd,
  reviewResources,
  reviewPolicies,
  reviewVms,
  findRunning,
  reviewDifferences,
  reviewChannels,
];

/** @throws the first refusal, unless the scope collects them */
export async function review(context: ChangeContext, command: Command, scope: Scope = {}): Promise<Verdict> {
  const warnings = new Set<string>();
  let after: ClusterState | undefined;
  let isRefused = false;
  const scene: Scene = {
    ...context,
    parts: partsOf(command).filter(isBatchPart),
    scope,
    fixes: [],
    found: new Map(),
    claims: new Map(),
    after: () => {
      after ??= context.draft?.after(command) ?? tryOut(context.state, command).after;
      return after;
    },
    warn: (...more) => {
      for (const warning of more) warnings.add(warning);
    },
    object: (part, error, warning = error.message) =>
      scope.isForced ? scene.warn(warning) : scene.refuse(part, error),
    refuse: (part, error) => {
      if (scope.onRefusal === undefined) throw error;
      isRefused = true;
      scope.onRefusal(part, error);
    },
  };
  for (const check of scene.parts.length > 0 ? checks : [])
    if (!isRefused || check !== reviewChannels) await check(scene);
  scene.warn(...partsOf(command).flatMap((part) => lostProtection(context.state, part) ?? []));
  return { warnings: [...warnings], fixes: scene.fixes, found: scene.found, claims: scene.claims };
}
