/** The nodes beside the resources. Of many, only those that need attention. */

import { counted } from '../../../core/text.js';
import { conditions } from '../../../status/states.js';
import { useCluster, useTools } from '../context.js';
import { NodeLink } from '../kit/links.js';
import { Section } from '../kit/section.js';
import { Meter } from '../kit/state.js';
import { CardBody } from '../patternfly.js';
import { hrefs } from '../route.js';
import { memoryOf, NodeMenu, NodeStanding, Outlook } from './parts.js';

const mostNodes = 5;

export function NodeSummary() {
  const { nodes } = useCluster().status;
  const { isOld } = useTools();
  const up = nodes.filter(
    ({ condition }) => conditions[condition].bearing !== 'bad' && condition !== 'offline' && condition !== 'removed',
  );
  const shown =
    nodes.length <= mostNodes ? nodes : nodes.filter(({ condition }) => condition !== 'online').slice(0, mostNodes);
  return (
    <Section
      title="Nodes"
      actions={
        !isOld && (
          <span className="subtle">
            {up.length} of {nodes.length} up
          </span>
        )
      }
    >
      <CardBody className="stack tight divided">
        {shown.map((node) => {
          const memory = memoryOf(node);
          return (
            <article key={node.name} className="stack tight" aria-label={node.name}>
              <div className="row apart">
                <div className="row">
                  <NodeLink name={node.name} /> <NodeStanding node={node} />
                </div>
                <NodeMenu node={node} />
              </div>
              <small className="row apart subtle">
                <span>{counted(node.services, 'resource')}</span>
                <span>{memory?.label}</span>
              </small>
              {memory && <Meter label={`Memory of ${node.name}`} share={memory.share} />}
              <Outlook node={node} />
            </article>
          );
        })}
        {shown.length < nodes.length && <a href={hrefs.tab('nodes')}>Show all {nodes.length} nodes</a>}
      </CardBody>
    </Section>
  );
}
