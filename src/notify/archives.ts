/** The alert about a log that was archived and replaced. */

import { capitalized } from '../core/text.js';
import type { AgentEvent } from '../status/report.js';
import type { Alert } from './alerts.js';

/** For an event of agent/archive-reports.ts. Nothing resolves it, so it is a single message. */
export function archiveAlert(name: string, { title, lost }: AgentEvent['detail']): Alert {
  const account = { title: capitalized(String(title)), more: `${capitalized(String(lost))}.`, isProblem: false };
  return {
    event: 'log-replaced',
    node: name,
    isLocal: true,
    begin: () => account,
    isOver: () => false,
    end: () => account,
  };
}
