/** The plan of a rolling reboot in its preview: each node in turn, with its moves. */

import { type ReactNode, useState } from 'react';
import type { PreviewedMove } from '../../../core/explain/forecast.js';
import type { PlannedTurn, RebootPlan } from '../../../core/explain/preview.js';
import { capitalized, counted } from '../../../core/text.js';
import { State } from '../kit/state.js';
import { Rows } from '../kit/table.js';
import { Button, Td, Tr } from '../patternfly.js';

export function Plan({ plan: { turns, refill, omitted } }: { plan: RebootPlan }) {
  return (
    <>
      {turns.length + refill.length > 0 && (
        <Rows label="Plan" columns={['Order', 'Migrated live', 'Restarted']}>
          {turns.map((turn, at) => (
            <Step key={turn.node} title={`${at + 1}. ${turn.node}`} moves={turn.moves}>
              <Notes turn={turn} />
            </Step>
          ))}
          {refill.length > 0 && (
            <Step title="At the end" moves={refill}>
              <div className="subtle">The nodes get their share back</div>
            </Step>
          )}
        </Rows>
      )}
      {omitted.map(({ node, reason }) => (
        <p key={node} className="subtle">
          {node} is left out, because {reason}.
        </p>
      ))}
    </>
  );
}

function Notes({ turn: { need, hooks, unmanagedGuests } }: { turn: PlannedTurn }) {
  return (
    <>
      {need !== null && <div className="subtle">{capitalized(need)}</div>}
      {hooks.length > 0 && <div className="subtle">Runs {hooks.join(', ')}</div>}
      {unmanagedGuests > 0 && <State tone="notable">Stops {counted(unmanagedGuests, 'unmanaged guest')}</State>}
    </>
  );
}

function Step({ title, moves, children }: { title: string; moves: readonly PreviewedMove[]; children: ReactNode }) {
  const isLive = ({ how }: PreviewedMove): boolean => how === 'migrate';
  return (
    <Tr>
      <Td>
        <strong>{title}</strong>
        {children}
      </Td>
      <MoveCell moves={moves.filter(isLive)} />
      <MoveCell moves={moves.filter((move) => !isLive(move))} />
    </Tr>
  );
}

/** A node may have hundreds of resources. */
const foldedMoves = 6;

function MoveCell({ moves }: { moves: readonly PreviewedMove[] }) {
  const [isUnfolded, setUnfolded] = useState(false);
  const shown = moves.slice(0, isUnfolded ? undefined : foldedMoves).map((move, step) => ({ move, step }));
  return (
    <Td>
      {shown.map(({ move: { sid, to, how }, step }) => (
        <div key={step}>
          {sid}{' '}
          <span className="subtle">{how === 'stop' ? 'stops' : `${how === 'start' ? 'starts on' : 'to'} ${to}`}</span>
        </div>
      ))}
      {shown.length < moves.length && (
        <Button variant="link" isInline onClick={() => setUnfolded(true)}>
          Show {moves.length - shown.length} more
        </Button>
      )}
    </Td>
  );
}
