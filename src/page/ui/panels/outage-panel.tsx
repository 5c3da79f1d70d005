/** Lets people cut all links of the simulated cluster, and give it a pulse disk that helps against that. */

import type { NodeView, View } from '../../view.js';
import { Toggle } from '../overview/node-card.js';
import type { Send } from '../simulator.js';

export function OutagePanel({ shared, tell }: { shared: NonNullable<View['shared']>; tell: Send }) {
  const { network, pulseDisk } = shared;
  return (
    <details>
      <summary>When the whole network fails</summary>
      <p class="muted">All nodes are reset, unless they have a disk in common over which they hear each other.</p>
      <div class="switches">
        <Toggle
          text="All links"
          isOn={network}
          act={() => tell({ type: 'act', fault: { kind: 'switch', works: !network } })}
        />
        <Toggle
          text="Pulse disk"
          isOn={pulseDisk}
          act={() => tell({ type: 'act', fault: { kind: 'share-disk', shared: !pulseDisk } })}
        />
      </div>
    </details>
  );
}

const conditions = ['works', 'fails', 'hangs'] as const;

/** The pulse disk, as one node finds it. */
export function DiskOfNode({ node: { name, nodeId, pulseDisk }, tell }: { node: NodeView; tell: Send }) {
  if (pulseDisk === null) return null;
  return (
    <>
      <h4>The pulse disk on {name}</h4>
      <p class="buttons">
        {conditions.map((how) => (
          <button
            type="button"
            key={how}
            aria-pressed={how === pulseDisk}
            aria-label={`The pulse disk ${how} on ${name}`}
            onClick={() => tell({ type: 'act', fault: { kind: 'pulse-disk', node: nodeId, how } })}
          >
            {how}
          </button>
        ))}
      </p>
    </>
  );
}
