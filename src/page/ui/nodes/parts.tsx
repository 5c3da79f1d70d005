/** What the list, the table and the page of a node all show. */

import type { NodeStatus } from '../../../status/report.js';
import { conditions } from '../../../status/states.js';
import { ifNodeFails, outlookOf } from '../../../status/verdicts/failure.js';
import { toneOfFailure } from '../../text/node-details.js';
import { rebootAdvice } from '../../text/power-off.js';
import { useCluster, useTools } from '../context.js';
import { ActionMenu } from '../kit/menu.js';
import { Standing, State } from '../kit/state.js';
import { nodeMenu } from './actions.js';

export function NodeStanding({ node }: { node: NodeStatus }) {
  const { bearing, words } = conditions[node.condition];
  const notes = [node.isWitness ? 'witness' : [], node.needsReboot === undefined ? [] : 'needs a reboot'].flat();
  return <Standing bearing={bearing} words={[words, ...notes].join(', ')} />;
}

/** For a node in maintenance, whether it may be rebooted. For one that is online, what happens if it fails. */
export function Outlook({ node }: { node: NodeStatus }) {
  const { status } = useCluster();
  // An old "Safe to reboot" could do harm.
  if (useTools().isOld) return null;
  if (node.maintenance && status.rollingReboot?.node === node.name)
    return <State tone="plain">Its turn in the rolling reboot</State>;
  if (node.maintenance && conditions[node.condition].bearing === 'passing') {
    const { tone, text } = rebootAdvice(node, status);
    return <State tone={tone}>{text}</State>;
  }
  if (node.condition !== 'online' || !status.cluster.quorate) return null;
  const verdict = ifNodeFails(status, node);
  return <State tone={toneOfFailure(verdict)}>If it fails: {outlookOf(verdict)}</State>;
}

/** Returns null if it is not measured, or the node is not heard. */
export function memoryOf({ load, lrm }: NodeStatus): { readonly label: string; readonly share: number } | null {
  if (load === null || lrm === 'unknown' || load.memoryBytes === 0) return null;
  const [used, all] = [load.usedMemoryBytes, load.memoryBytes].map((bytes) =>
    Number((bytes / 2 ** 30).toFixed(bytes < 2 ** 33 ? 1 : 0)),
  );
  return { label: `${used} of ${all} GiB memory`, share: Math.min(1, load.usedMemoryBytes / load.memoryBytes) };
}

export function NodeMenu({ node }: { node: NodeStatus }) {
  return (
    <ActionMenu
      label={`Actions for ${node.name}`}
      actions={nodeMenu(node, useCluster().status.local.name, useTools())}
    />
  );
}
