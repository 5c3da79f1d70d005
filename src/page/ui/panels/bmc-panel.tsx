/** Lets people give the simulated machines BMCs, which switch off lost nodes, and have one fall silent. */

import type { NodeView } from '../../view.js';
import { Toggle } from '../overview/node-card.js';
import type { Send } from '../simulator.js';

export function BmcPanel({ hasBmcs, tell }: { hasBmcs: boolean; tell: Send }) {
  return (
    <details>
      <summary>When a node is lost</summary>
      <p class="muted">
        The others wait for a minute, until its watchdog must have reset it. With BMCs as fence devices, they switch it
        off instead, which takes seconds.
      </p>
      <div class="switches">
        <Toggle
          text="BMCs"
          isOn={hasBmcs}
          act={() => tell({ type: 'act', fault: { kind: 'give-bmcs', given: !hasBmcs } })}
        />
      </div>
    </details>
  );
}

const conditions = { works: 'works', silent: 'is silent' } as const;

export function BmcOfNode({ node: { name, nodeId, bmc }, tell }: { node: NodeView; tell: Send }) {
  if (bmc === null) return null;
  return (
    <>
      <h4>The BMC of {name}</h4>
      <p class="buttons">
        {(['works', 'silent'] as const).map((how) => (
          <button
            type="button"
            key={how}
            aria-pressed={how === bmc}
            aria-label={`The BMC of ${name} ${conditions[how]}`}
            onClick={() => tell({ type: 'act', fault: { kind: 'bmc', node: nodeId, how } })}
          >
            {conditions[how]}
          </button>
        ))}
      </p>
    </>
  );
}
