/** What a check finds about a resource on this node, and what each effect of a finding means for the cluster. */

import type { Problem } from '../core/problem.js';
import type { Obstacle } from '../core/protocol/messages.js';
import { type DiskOwner, dependsOnOthers } from '../core/state/disk-locations.js';

export interface Finding extends Problem, Pick<Obstacle, 'isAboutData' | 'isDifference'> {
  readonly effect: FindingEffect;
  /** Fixes it. Absent if an operator has to. */
  readonly fix?: () => Promise<void>;
  /** With `cannot-migrate-away`: it has failed for these nodes, and is not known to fail for others. */
  readonly targets?: readonly string[];
}

export type FindingEffect =
  /** It cannot start here. */
  | 'cannot-run'
  /** It cannot start here now, but a resource that it depends on may remove the cause, such as a missing disk. */
  | 'cannot-run-yet'
  /** Its last start here has failed for no cause that a check finds, and which may have passed unseen. */
  | 'last-resort'
  /** It can run, but it could run twice or lose data, for example because the node starts it at boot. */
  | 'unsafe'
  /** It can run, and something could be better. */
  | 'advice'
  /** It would start here without a medium or a disk. With `isAboutData`: without writes that another node has. */
  | 'starts-incomplete'
  /** It would start here with another configuration or program than it last ran with. */
  | 'differs'
  /** Its live migration to this node would fail. */
  | 'cannot-migrate-here'
  /** Its live migration from this node would be refused. */
  | 'cannot-migrate-away';

interface Consequences {
  /** `refused-here`: only if it may start on this node. `advised`: it is added, and the finding is printed. */
  readonly add: 'refused' | 'refused-here' | 'advised';
  /** Whether placement keeps the resource off the node. `unless-dependent`: not if it depends on other resources. */
  readonly keepsOff: 'always' | 'unless-dependent' | 'never';
  /** The status warns of it, even while the resource runs on this node. */
  readonly warns: boolean;
  /** What is expected to go wrong if the resource comes here. Placement weighs it, and previews show it. */
  readonly onArrival?: NonNullable<Obstacle['concerns']>;
  /** It says nothing about this node as a target, so the node reports it as a `MigrationRefusal`, not as an obstacle. */
  readonly isAboutLeaving?: true;
}

const consequences: Readonly<Record<FindingEffect, Consequences>> = {
  'cannot-run': { add: 'refused-here', keepsOff: 'always', warns: false },
  'cannot-run-yet': { add: 'refused-here', keepsOff: 'unless-dependent', warns: false },
  'last-resort': { add: 'advised', keepsOff: 'never', warns: false, onArrival: 'refusal' },
  unsafe: { add: 'refused', keepsOff: 'never', warns: true },
  advice: { add: 'advised', keepsOff: 'never', warns: true },
  'starts-incomplete': { add: 'advised', keepsOff: 'never', warns: false, onArrival: 'start' },
  differs: { add: 'advised', keepsOff: 'never', warns: false, onArrival: 'start' },
  'cannot-migrate-here': { add: 'advised', keepsOff: 'never', warns: false, onArrival: 'migration' },
  'cannot-migrate-away': { add: 'advised', keepsOff: 'never', warns: true, isAboutLeaving: true },
};

export function consequencesOf({ effect }: Finding): Consequences {
  return consequences[effect];
}

/** True if the resource could not start here as things are now. */
export function preventsStart(finding: Finding): boolean {
  return consequencesOf(finding).keepsOff !== 'never';
}

/** True if the resource could not start here, even once the resources that it depends on are running. */
export function keepsOffNode(finding: Finding, resource: DiskOwner): boolean {
  const { keepsOff } = consequencesOf(finding);
  return keepsOff === 'always' || (keepsOff === 'unless-dependent' && !dependsOnOthers(resource));
}

export function isAboutLeaving(finding: Finding): boolean {
  return consequencesOf(finding).isAboutLeaving === true;
}

/** Translates the effect to the fields of a node's report. */
export function obstacleFieldsOf(finding: Finding): Pick<Obstacle, 'prevents' | 'concerns' | 'isDifference'> {
  const { onArrival } = consequencesOf(finding);
  const marks = finding.isDifference && ({ isDifference: true } as const);
  return { prevents: preventsStart(finding), ...(onArrival && { concerns: onArrival }), ...marks };
}
