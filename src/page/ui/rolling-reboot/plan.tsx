/** The plan of a rolling reboot in its preview: each node in turn, with its moves. */

import type { RebootPlan } from '../../../core/explain/preview.js';
import { counted } from '../../../core/text.js';
import { Moves } from '../changes/moves.js';
import { State } from '../kit/state.js';
import { ExpandableSection } from '../patternfly.js';

export function Plan({ plan: { turns, refill, omitted } }: { plan: RebootPlan }) {
  return (
    <>
      {turns.length === 0 && <p>No node reboots.</p>}
      <ol className="stack tight" aria-label="Order of the nodes">
        {turns.map(({ node, need, moves, hooks, unmanagedGuests }, at) => (
          <li key={node}>
            <ExpandableSection toggleText={`${at + 1}. ${node}: ${counted(moves.length, 'move')}`} isIndented>
              {need !== null && <p>It needs a reboot, because {need}.</p>}
              {moves.length === 0 ? (
                <p>It has no resources to move.</p>
              ) : (
                <Moves label={`Moves for ${node}`} moves={moves} />
              )}
            </ExpandableSection>
            {hooks.length > 0 && <p className="subtle">Before its reboot, it runs: {hooks.join(', ')}</p>}
            {unmanagedGuests > 0 && (
              <State tone="notable">{counted(unmanagedGuests, 'unmanaged guest')} will go down with it.</State>
            )}
          </li>
        ))}
      </ol>
      {refill.length > 0 && (
        <ExpandableSection toggleText={`At the end, to refill the nodes: ${counted(refill.length, 'move')}`} isIndented>
          <Moves label="Moves at the end" moves={refill} />
        </ExpandableSection>
      )}
      {omitted.map(({ node, reason }) => (
        <p key={node} className="subtle">
          {node} is left out, because {reason}.
        </p>
      ))}
    </>
  );
}
