/** What all components share. The cluster changes with each poll and the rest hardly ever, so they are apart. */

import { createContext, type ReactNode, useContext } from 'react';
import type { Propose } from './changes/use-changes.js';
import type { Cluster } from './follow.js';
import type { Connection } from './host.js';

export interface PageTools {
  readonly connection: Connection;
  /** Null if the user may only read, or the agent does not answer. */
  readonly propose: Propose | null;
  /** Opens a dialog, which stays even if the row that has opened it goes. Null closes it. */
  readonly open: (dialog: ReactNode) => void;
  /** The preview of a change is on the screen. */
  readonly isAsking: boolean;
  /** The agent does not answer, so all that is shown is the last known state. */
  readonly isOld: boolean;
  readonly refresh: () => Promise<void>;
}

export const ToolsContext = createContext<PageTools | null>(null);
export const ClusterContext = createContext<Cluster | null>(null);

export const useTools = (): PageTools => provided(useContext(ToolsContext));
export const useCluster = (): Cluster => provided(useContext(ClusterContext));

function provided<Value>(value: Value | null): Value {
  if (value === null) throw new Error('this component is outside of the page');
  return value;
}
