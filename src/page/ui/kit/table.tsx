/** A compact table in a card. On a phone it drops the columns with the class `wide`, and keeps its rows. */

import type { ReactNode } from 'react';
import { Table, Tbody, Th, Thead, Tr } from '../patternfly.js';

/** @param columns a heading that ends with `*` is that of a wide column, and an empty one that of the actions */
export function Rows({ label, columns, children }: { label: string; columns: readonly string[]; children: ReactNode }) {
  return (
    <Table variant="compact" gridBreakPoint="" className="rows" aria-label={label}>
      <Thead>
        <Tr>
          {columns.map((column) =>
            column === '' ? (
              <Th key="actions" screenReaderText="Actions" />
            ) : (
              <Th key={column} className={column.endsWith('*') ? 'wide' : ''} modifier="nowrap">
                {column.replace('*', '')}
              </Th>
            ),
          )}
        </Tr>
      </Thead>
      <Tbody>{children}</Tbody>
    </Table>
  );
}
