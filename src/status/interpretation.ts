/** Sums up the facts of a status once, for all displays. */

import { activityOf } from './activity.js';
import { conditionOf } from './condition.js';
import { type KnownRows, merged } from './problems/merge.js';
import { partsOf } from './problems/parts.js';
import type { StatusFacts, StatusReport } from './report.js';

/** @param rows the table of warnings, which is too large for the bundle of `holdfast status` */
export function interpreted(facts: StatusFacts, rows: KnownRows): StatusReport {
  const nodes = facts.nodes.map((node) => ({ ...node, condition: conditionOf(node, facts) }));
  const services = facts.services.map((service) => ({ ...service, activity: activityOf(service, facts) }));
  const report = { ...facts, problems: [], nodes, services };
  return { ...report, problems: merged(partsOf(report), rows) };
}
