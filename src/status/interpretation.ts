/** Sums up the facts of a status once, for all displays. */

import { activityOf } from './activity.js';
import { conditionOf } from './condition.js';
import { type KnownRows, merged } from './problems/merge.js';
import { partsOf } from './problems/parts.js';
import type { StatusFacts, StatusReport, Warning } from './report.js';

/** @param rows the table of warnings, which is too large for the bundle of `holdfast status` */
export function interpreted(facts: StatusFacts, rows: KnownRows): StatusReport {
  const nodes = facts.nodes.map((node) => ({ ...node, condition: conditionOf(node, facts) }));
  const services = facts.services.map((service) => ({ ...service, activity: activityOf(service, facts) }));
  const report = { ...facts, problems: [], nodes, services };
  return { ...report, problems: merged(partsOf(report), rows) };
}

type Untitled = Omit<Warning, 'title'>;
type Unseen = StatusFacts['incidents'][number];

/** The status of an agent of the previous release. */
export interface OlderStatus extends Omit<StatusFacts, 'warnings' | 'mutedWarnings' | 'incidents'> {
  readonly warnings: readonly Untitled[];
  readonly mutedWarnings: readonly Untitled[];
  readonly incidents: readonly Omit<Unseen, 'node' | 'resources'>[];
}

/** Without the table, the warnings get no titles of their own, and are not merged by their cause. */
export function reinterpreted(older: OlderStatus, rows: KnownRows = {}): StatusReport {
  const titled = (warning: Untitled): Warning => ({ title: `Warning ${warning.code}`, ...warning });
  const incidents = older.incidents.map((each): Unseen => ({ node: null, resources: [], ...each }));
  const [warnings, mutedWarnings] = [older.warnings.map(titled), older.mutedWarnings.map(titled)];
  return interpreted({ ...older, incidents, warnings, mutedWarnings }, rows);
}
