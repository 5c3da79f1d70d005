/** Shows a long list one page at a time. Drawing thousands of rows every second would slow the browser down. */

import { type ReactNode, useState } from 'react';
import { Pagination } from '../patternfly.js';

export interface Paged<Item> {
  readonly shown: readonly Item[];
  /** Null if all fit on one page. */
  readonly pager: ReactNode;
  readonly toFirst: () => void;
}

/** @param what the items, in the plural */
export function usePages<Item>(items: readonly Item[], what: string, length = 20): Paged<Item> {
  const [[wanted, perPage], setPage] = useState([1, length]);
  const page = Math.max(1, Math.min(wanted, Math.ceil(items.length / perPage)));
  const pager = items.length > Math.min(length, perPage) && (
    <Pagination
      isCompact
      itemCount={items.length}
      {...{ page, perPage }}
      titles={{ paginationAriaLabel: `Pages of ${what}`, items: what }}
      onSetPage={(_, number) => setPage([number, perPage])}
      onPerPageSelect={(_, count) => setPage([1, count])}
    />
  );
  return { shown: items.slice((page - 1) * perPage, page * perPage), pager, toFirst: () => setPage([1, perPage]) };
}
