/** The table of the moves in a preview. */

import type { PreviewedMove } from '../../../core/explain/forecast.js';
import { moveText } from '../../../status/moves.js';
import { usePages } from '../kit/paging.js';
import { Rows } from '../kit/table.js';
import { Td, Tr } from '../patternfly.js';

export function Moves({ label, moves }: { label: string; moves: readonly PreviewedMove[] }) {
  const { shown, pager } = usePages(
    moves.map((move, step) => ({ move, step })),
    label.toLowerCase(),
    10,
  );
  return (
    <>
      <Rows label={label} columns={['Resource', 'What happens', 'Why*']}>
        {shown.map(({ move, step }) => (
          <Tr key={step}>
            <Td className="name">{move.sid}</Td>
            <Td>{moveText(move)}</Td>
            <Td className="wide subtle">{move.reason}</Td>
          </Tr>
        ))}
      </Rows>
      {pager}
    </>
  );
}
