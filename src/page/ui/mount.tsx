/** Puts the page into its document. The base style has to precede that of the components. */

import '@patternfly/react-core/dist/styles/base.css';
import type { ReactNode } from 'react';
import { createRoot } from 'react-dom/client';
import { Fallback } from './empty-states.js';
import { followTheme } from './theme.js';

export function mount(page: ReactNode): void {
  followTheme();
  const place = document.getElementById('app');
  if (place !== null) createRoot(place).render(<Fallback>{page}</Fallback>);
}
