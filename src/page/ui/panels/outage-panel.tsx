/** Lets the user cut all links of the simulated cluster, and give it a heartbeat disk to survive that. */

import type { NodeView, View } from '../../view.js';
import { Toggle } from '../overview/node-card.js';
import type { Send } from '../simulator.js';

export function OutagePanel({ shared, send }: { shared: NonNullable<View['shared']>; send: Send }) {
  const { network, pulseDisk } = shared;
  return (
    <details>
      <summary>When the whole network fails</summary>
      <p class="muted">All nodes self-fence, unless they share a disk over which they can exchange heartbeats.</p>
      <div class="switches">
        <Toggle
          text="All links"
          isOn={network}
          act={() => send({ type: 'act', fault: { kind: 'switch', works: !network } })}
        />
        <Toggle
          text="Heartbeat disk"
          isOn={pulseDisk}
          act={() => send({ type: 'act', fault: { kind: 'share-disk', shared: !pulseDisk } })}
        />
      </div>
    </details>
  );
}

const conditions = ['works', 'fails', 'hangs'] as const;

/** The heartbeat disk, as one node sees it. */
export function DiskOfNode({ node: { name, nodeId, pulseDisk }, send }: { node: NodeView; send: Send }) {
  if (pulseDisk === null) return null;
  return (
    <>
      <h4>The heartbeat disk on {name}</h4>
      <p class="buttons">
        {conditions.map((how) => (
          <button
            type="button"
            key={how}
            aria-pressed={how === pulseDisk}
            aria-label={`The heartbeat disk ${how} on ${name}`}
            onClick={() => send({ type: 'act', fault: { kind: 'pulse-disk', node: nodeId, how } })}
          >
            {how}
          </button>
        ))}
      </p>
    </>
  );
}
