/** What the user can do with a node. */

import type { NodeStatus } from '../../../status/report.js';
import type { Propose } from '../changes/use-changes.js';
import type { PageTools } from '../context.js';
import type { Action } from '../kit/menu.js';
import { rebootAction } from '../rolling-reboot/actions.js';
import { hrefs } from '../route.js';

export function maintenanceAction(
  { name, maintenance }: NodeStatus,
  propose: Propose,
): Action & { readonly act: () => void } {
  return {
    text: `${maintenance ? 'End' : 'Start'} maintenance`,
    act: () => void propose({ path: '/v1/nodes/{node}/maintenance', name, body: { enabled: !maintenance } }),
  };
}

/** @param local the node that serves the page */
export function nodeMenu(
  node: NodeStatus,
  local: string | null,
  { propose, connection: { links } }: PageTools,
): Action[] {
  return [
    ...(propose === null ? [] : [maintenanceAction(node, propose), rebootAction('Reboot', [node.name], propose)]),
    { text: 'What if it fails?', href: hrefs.node(node.name) },
    ...(links === null || node.name === local
      ? []
      : [{ text: 'Open its Cockpit', href: links.pageOf(node.name, local) }]),
  ];
}
