/** The table of all nodes. */

import { isInProgress } from '../../../status/rolling-reboot/report.js';
import { useCluster, useTools } from '../context.js';
import { NodeLink } from '../kit/links.js';
import { ActionButton } from '../kit/menu.js';
import { Section } from '../kit/section.js';
import { Meter } from '../kit/state.js';
import { Rows } from '../kit/table.js';
import { Td, Tr } from '../patternfly.js';
import { rebootAction } from '../rolling-reboot/actions.js';
import { maintenanceAction } from './actions.js';
import { memoryOf, NodeMenu, NodeStanding, Outlook } from './parts.js';

export function NodesTab() {
  const { nodes, rollingReboot: run } = useCluster().status;
  const { propose } = useTools();
  const reboot = propose && !(run && isInProgress(run)) && rebootAction('Reboot all nodes', [], propose);
  return (
    <Section title="Nodes" actions={reboot && <ActionButton action={reboot} isSmall />}>
      <Rows label="Nodes" columns={['Name', 'State', 'Resources*', 'Memory*', 'Outlook', '']}>
        {nodes.map((node) => {
          const { name } = node;
          // The run ends the maintenance of its node itself.
          const [memory, action] = [
            memoryOf(node),
            !(node.maintenance && run?.node === name) && propose && maintenanceAction(node, propose),
          ];
          return (
            <Tr key={name}>
              <Td>
                <NodeLink name={name} />
              </Td>
              <Td>
                <NodeStanding node={node} />
              </Td>
              <Td className="wide">{node.services}</Td>
              <Td className="wide">
                <small className="subtle">{memory?.label ?? 'Unknown'}</small>
                {memory && <Meter label={`Memory of ${name}`} share={memory.share} />}
              </Td>
              <Td>
                <Outlook node={node} />
              </Td>
              <Td>
                <div className="row end">
                  {action && (
                    <span className="wide">
                      <ActionButton action={action} isSmall label={`${action.text} of ${name}`} />
                    </span>
                  )}
                  <NodeMenu node={node} />
                </div>
              </Td>
            </Tr>
          );
        })}
      </Rows>
    </Section>
  );
}
