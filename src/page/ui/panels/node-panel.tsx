/** The selected node: its maintenance, what cannot leave it, what it depends on, and in the simulator the parts that can be broken. */

import type { Mutation } from '../../../control/changes/table.js';
import type { LossReport } from '../../../status/report.js';
import type { NodeDetail, NodeView } from '../../view.js';
import type { Propose } from '../forms/changes.js';
import { partsInPanel, RebootVerdict, Switch } from '../overview/node-card.js';
import type { Send } from '../simulator.js';
import { BmcOfNode } from './bmc-panel.js';
import { DiskOfNode } from './outage-panel.js';
import { Title } from './panel-title.js';

interface NodePanelProps {
  readonly node: NodeView;
  readonly nodeCount: number;
  /** Null if the page is read-only. */
  readonly propose: Propose | null;
  /** Undefined until it has arrived. */
  readonly loss: LossReport | undefined;
  readonly isOld: boolean;
  readonly close: () => void;
  readonly send: Send;
}

export function NodePanel({ node, nodeCount, propose, loss, isOld, close, send }: NodePanelProps) {
  const { name, state, staying } = node;
  return (
    <section class="panel">
      <Title text={name} close={close} />
      <p>{state}</p>
      {!isOld && <RebootVerdict node={node} />}
      {staying.length > 0 && (
        <>
          <h4>Cannot leave {name}</h4>
          <ul class="grave">
            {staying.map(({ sid, reason }) => (
              <li key={sid}>
                <b>{sid}</b>, because {reason}
              </li>
            ))}
          </ul>
        </>
      )}
      {propose !== null && (
        <p class="buttons">
          <button type="button" onClick={() => propose(otherMaintenance(node))}>
            {node.maintenance ? 'End' : 'Start'} maintenance
          </button>
          {node.works !== null && <PowerButtons node={node} send={send} />}
        </p>
      )}
      {node.works !== null && (
        <>
          <div class="switches">
            {partsInPanel(nodeCount).map((part) => (
              <Switch key={part} node={node} part={part} send={send} />
            ))}
          </div>
          <Links node={node} send={send} />
          <BmcOfNode node={node} send={send} />
          <DiskOfNode node={node} send={send} />
        </>
      )}
      {node.details.map((detail) => (
        <Detail key={detail.title} {...detail} />
      ))}
      {loss !== undefined && loss.resources.length > 0 && <Forecast loss={loss} />}
    </section>
  );
}

/** The lines of `holdfast explain --without`. Those without a node come first. */
function Forecast({ loss: { resources } }: { loss: LossReport }) {
  const lines = resources
    .toSorted((a, b) => Number(a.node !== null) - Number(b.node !== null))
    .map(({ sid, node, reason }): NodeDetail['lines'][number] =>
      node === null
        ? { tone: 'bad', text: `${sid} finds no node: ${reason}` }
        : { tone: 'plain', text: `${sid} to ${node}` },
    );
  const more =
    lines.length > mostForecast ? [{ tone: 'plain', text: `and ${lines.length - mostForecast} more` } as const] : [];
  return <Detail title="Where its resources would fail over" lines={[...lines.slice(0, mostForecast), ...more]} />;
}

const mostForecast = 20;

export function Detail({ title, lines }: NodeDetail) {
  return (
    <>
      <h4>{title}</h4>
      <ul class="details" aria-label={title}>
        {lines.map(({ text, tone, share }) => (
          <li key={text} class={tone}>
            {text}
            {share !== undefined && <i style={{ '--share': share }} />}
          </li>
        ))}
      </ul>
    </>
  );
}

function PowerButtons({ node: { nodeId, works }, send }: { node: NodeView; send: Send }) {
  const shutDown = (how: 'reboot' | 'poweroff', offMs: number): void =>
    send({ type: 'act', fault: { kind: 'shutdown', nodes: [nodeId], how, offMs } });
  return (
    <>
      <button type="button" disabled={!works?.power} onClick={() => shutDown('reboot', 20_000)}>
        Reboot
      </button>
      <button type="button" disabled={!works?.power} onClick={() => shutDown('poweroff', longMs)}>
        Shut down
      </button>
    </>
  );
}

/** Each direction of a link can be cut separately. */
function Links({ node: { name, nodeId, links }, send }: { node: NodeView; send: Send }) {
  const directions = links.flatMap(({ to, toId, sends, receives }) => [
    { text: `to ${to}`, from: nodeId, end: toId, works: sends },
    { text: `from ${to}`, from: toId, end: nodeId, works: receives },
  ]);
  return (
    <>
      <h4>Messages that get through</h4>
      <p class="buttons">
        {directions.map(({ text, from, end, works }) => (
          <button
            type="button"
            key={text}
            aria-pressed={works}
            aria-label={`Messages of ${name} ${text} get through`}
            onClick={() => send({ type: 'act', fault: { kind: 'link', from, to: end, works: !works } })}
          >
            {text}
          </button>
        ))}
      </p>
    </>
  );
}

/** Starts or ends the maintenance of a node. */
export function otherMaintenance({ name, maintenance }: NodeView): Mutation {
  return { path: '/v1/nodes/{node}/maintenance', name, body: { enabled: !maintenance } };
}

/** A node that is shut down stays off until the user powers it on. */
const longMs = 30 * 24 * 3_600_000;
