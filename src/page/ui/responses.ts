/** What the page offers for a problem. A button takes the place of a remedy that names its command. */

import { capitalized } from '../../core/text.js';
import type { ClusterProblem } from '../../status/problems/cluster-problem.js';
import type { StatusReport } from '../../status/report.js';
import type { PageTools } from './context.js';
import type { Action } from './kit/menu.js';
import { maintenanceAction } from './nodes/actions.js';
import { proposeMove, retryOf } from './resources/actions.js';
import { targetAmong } from './resources/targets.js';
import { hrefs } from './route.js';

interface Response {
  readonly actions: readonly Action[];
  readonly remedies: readonly string[];
}

export function responseTo(problem: ClusterProblem, status: StatusReport, tools: PageTools): Response {
  const { codes, node: name, resources, remedies } = problem;
  const { propose } = tools;
  const sids = new Set(resources);
  const services = status.services.filter(({ sid }) => sids.has(sid));
  const node = status.nodes.find((each) => each.name === name);
  const toResources = services.slice(0, 3).map(({ sid }) => ({ text: `Show ${sid}`, href: hrefs.resource(sid) }));
  const toNode = node === undefined ? [] : [{ text: `Show ${node.name}`, href: hrefs.node(node.name) }];
  switch (codes[0]) {
    case 'resource-down': {
      const failed = services.filter(({ activity }) => activity === 'failed');
      if (failed.length === 0) return { actions: toResources, remedies: [] };
      const retry = propose === null ? [] : [{ text: 'Retry now', act: () => propose(failed.map(retryOf)) }];
      return { actions: [...retry, ...toResources], remedies: ['Fix the cause first. It is under Details.'] };
    }
    case 'resource-blocked': {
      if (propose === null || node === undefined) return { actions: toNode, remedies };
      const relocate = {
        text: 'Restart on another node',
        act: () => proposeMove(propose, 'relocate', services, (some) => targetAmong(status.nodes, some)),
      };
      return { actions: [relocate, ...(node.maintenance ? [maintenanceAction(node, propose)] : [])], remedies };
    }
    case 'reboot-paused':
      return {
        actions: [],
        remedies: [status.rollingReboot?.pause?.fix ?? []].flat().map((fix) => `${capitalized(fix)}.`),
      };
    case 'reboot-left-node':
      if (propose === null || node === undefined) return { actions: toNode, remedies };
      return {
        actions: [...toNode, maintenanceAction(node, propose)],
        remedies: ['Check the node, then end its maintenance.'],
      };
    case 'resource-unknown':
    case 'no-failover-target':
    case 'no-failover-memory':
      return { actions: toResources, remedies: [] };
    case 'resource-crashing':
      return { actions: [{ text: 'Show the incidents', href: hrefs.tab('activity') }], remedies: [] };
    case 'unexpected-reset':
      return { actions: toNode, remedies: [] };
    case undefined:
      return { actions: [{ text: 'Show the rules', href: hrefs.tab('rules') }], remedies: [] };
    default:
      return { actions: node === undefined ? toResources : toNode, remedies };
  }
}

/** Mutes the cause for what it is about now. Nothing mutes an outage. */
export function mutingOf(
  { codes: [code], node }: ClusterProblem,
  { warnings }: StatusReport,
  { propose }: PageTools,
): Action[] {
  const own = warnings.filter((each) => each.code === code && (node === null || (each.node ?? node) === node));
  if (propose === null || code === undefined || own.length === 0) return [];
  const subjects = [...new Set(own.flatMap((each) => each.subjects))];
  return [{ text: 'Mute', act: () => propose({ path: '/v1/warnings/mute', name: '', body: { code, subjects } }) }];
}
