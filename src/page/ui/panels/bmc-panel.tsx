/** Lets the user give the simulated nodes BMCs, which power off lost nodes, and make one unresponsive. */

import type { NodeView } from '../../view.js';
import { Toggle } from '../overview/node-card.js';
import type { Send } from '../simulator.js';

export function BmcPanel({ hasBmcs, send }: { hasBmcs: boolean; send: Send }) {
  return (
    <details>
      <summary>When a node is lost</summary>
      <p class="muted">
        The other nodes wait for a minute, until its watchdog must have reset it. With BMCs as fence devices, they power
        it off instead, which takes seconds.
      </p>
      <div class="switches">
        <Toggle
          text="BMCs"
          isOn={hasBmcs}
          act={() => send({ type: 'act', fault: { kind: 'give-bmcs', given: !hasBmcs } })}
        />
      </div>
    </details>
  );
}

const conditions = { works: 'works', silent: 'is silent' } as const;

export function BmcOfNode({ node: { name, nodeId, bmc }, send }: { node: NodeView; send: Send }) {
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
            onClick={() => send({ type: 'act', fault: { kind: 'bmc', node: nodeId, how } })}
          >
            {conditions[how]}
          </button>
        ))}
      </p>
    </>
  );
}
