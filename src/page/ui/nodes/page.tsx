/** The page of one node: what protects it, what happens if it fails, its resources and its resets. */

import { capitalized, durationText } from '../../../core/text.js';
import { placeOf } from '../../../status/activity.js';
import type { NodeStatus } from '../../../status/report.js';
import { maySwitchOff } from '../../../status/verdicts/power-off.js';
import { nodeDetails } from '../../text/node-details.js';
import { EventLog } from '../activity/log.js';
import { Alerts } from '../alerts.js';
import { useCluster, useTools } from '../context.js';
import type { Silence } from '../follow.js';
import { get } from '../host.js';
import { Answered, useAnswer } from '../kit/answer.js';
import { Heading, Subpage } from '../kit/heading.js';
import { useKeys } from '../kit/keys.js';
import { ResourceLink } from '../kit/links.js';
import { ActionButton } from '../kit/menu.js';
import { usePages } from '../kit/paging.js';
import { Facts, Section } from '../kit/section.js';
import { Lines, State } from '../kit/state.js';
import { Rows } from '../kit/table.js';
import { CardBody, ExpandableSection, Td, Tr } from '../patternfly.js';
import { ResourceList } from '../resources/list.js';
import { go, hrefs } from '../route.js';
import { maintenanceAction } from './actions.js';
import { NodeMenu, NodeStanding, Outlook } from './parts.js';
import { Resets } from './resets.js';

export function NodePage({ name, silence }: { name: string; silence: Silence | null }) {
  const { status } = useCluster();
  const { propose } = useTools();
  const at = status.nodes.findIndex((each) => each.name === name);
  const node = status.nodes[at];
  const action = node && propose && maintenanceAction(node, propose);
  const step = (by: number) => () => go(hrefs.node(status.nodes.at((at + by) % status.nodes.length)?.name ?? name));
  const leave = () => go(hrefs.tab('nodes'));
  useKeys({
    Escape: leave,
    ArrowLeft: step(-1),
    ArrowRight: step(1),
    ...(action && { m: action.act }),
  });
  const frame = { parent: 'Nodes', href: hrefs.tab('nodes'), name };
  if (node === undefined)
    return (
      <Subpage {...frame}>
        <Heading title={name}>The cluster has no such node.</Heading>
        <Alerts silence={silence} about={() => false} />
      </Subpage>
    );
  const { answer, warnings } = maySwitchOff(status, name);
  const details = nodeDetails(node, status).map(
    ({ title, lines }) => [title, <Lines key={title} label={title} lines={lines} />] as const,
  );
  return (
    <Subpage {...frame}>
      <Heading
        title={name}
        actions={
          <>
            {action && <ActionButton action={action} variant="primary" />}
            <NodeMenu node={node} />
          </>
        }
      >
        <NodeStanding node={node} />
        {node.maintenance && <Outlook node={node} />}
      </Heading>
      <Alerts silence={silence} about={(problem) => problem.node === name} />
      {silence === null && (
        <div className="columns even">
          <Section title="Overview">
            <Facts
              rows={[
                ['Maintenance', node.maintenance && [answer, ...warnings].map((text) => <p key={text}>{text}</p>)],
                ['Needs a reboot', node.needsReboot && capitalized(node.needsReboot)],
                ...details,
              ]}
            />
            <Internals node={node} />
          </Section>
          <Forecast name={name} />
        </div>
      )}
      <ResourceList services={status.services.filter((each) => placeOf(each) === name)} />
      {silence === null && <Resets node={node} />}
      <EventLog about={({ text }) => text.split(/[^\w.-]|\.$/).includes(name)} />
    </Subpage>
  );
}

function Internals({ node }: { node: NodeStatus }) {
  const { leader, epoch, lease, local, cluster } = useCluster().status;
  const isLocal = node.name === local.name;
  return (
    <CardBody>
      <ExpandableSection toggleText="Leases and votes">
        <Facts
          rows={[
            ['Version', node.version],
            ['Last heard', !isLocal && node.lastHeardAgoMs !== null && `${durationText(node.lastHeardAgoMs)} ago`],
            ['Lease', isLocal && (lease.held ? `${durationText(lease.remainingMs)} left` : 'Not held')],
            [
              'Votes',
              `${node.votes ?? 1}; the cluster has ${cluster.votes} of ${cluster.expectedVotes}, and needs ${cluster.quorumVotes}`,
            ],
            ['Leader', leader === null ? 'None' : `${leader}, in epoch ${epoch}`],
          ]}
        />
      </ExpandableSection>
    </CardBody>
  );
}

/** The answer of `holdfast explain --without`. Those without a node come first. */
function Forecast({ name }: { name: string }) {
  const { connection } = useTools();
  const answer = useAnswer(name, () => get(connection, '/v1/nodes/{node}/loss', name), 3 * connection.pollMs);
  const resources = answer === null || answer instanceof Error ? [] : answer.resources;
  const { shown, pager } = usePages(
    [...resources].sort((a, b) => Number(a.node !== null) - Number(b.node !== null)),
    'failovers',
    10,
  );
  return (
    <Section title="Where its resources would fail over">
      {resources.length === 0 ? (
        <CardBody>
          <Answered answer={answer}>{() => 'It has nothing to fail over.'}</Answered>
        </CardBody>
      ) : (
        <Rows label="Failover targets" columns={['Resource', 'Starts on', 'Why']}>
          {shown.map(({ sid, node, reason }) => (
            <Tr key={sid}>
              <Td>
                <ResourceLink sid={sid} />
              </Td>
              <Td modifier="nowrap">{node ?? <State tone="bad">No node</State>}</Td>
              <Td className="subtle">{reason}</Td>
            </Tr>
          ))}
        </Rows>
      )}
      {pager}
    </Section>
  );
}
