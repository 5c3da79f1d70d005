/** The events that this agent has seen, newest first. They are folded away. */

import { useState } from 'react';
import type { History, LogEntry } from '../../history.js';
import { logEntry } from '../../live-history.js';
import { timeText } from '../../text/times.js';
import { useCluster, useTools } from '../context.js';
import { State } from '../kit/state.js';
import { ExpandableSection } from '../patternfly.js';

const shownEntries = 60;

/** @param simulated has what has really happened, in place of what an agent knows */
export function EventLog({
  about = () => true,
  simulated,
}: {
  about?: (entry: LogEntry) => boolean;
  simulated?: History | undefined;
}) {
  const { events } = useCluster();
  const { connection } = useTools();
  const [isOpen, setOpen] = useState(false);
  const entries = isOpen ? (simulated?.log ?? events.map(logEntry)).filter(about).slice(-shownEntries).reverse() : [];
  return (
    <ExpandableSection toggleText="Log" isExpanded={isOpen} onToggle={(_, isExpanded) => setOpen(isExpanded)}>
      <ol aria-label="Log">
        {entries.map(({ number, atMs, node, sid, text, level }) => {
          const words = node === null ? text : [node, sid, text].filter(Boolean).join(' ');
          return (
            <li key={number}>
              <time className="subtle">{simulated ? timeText(simulated, atMs) : connection.timeText(atMs)}</time>{' '}
              {level === 'info' ? words : <State tone={level === 'warn' ? 'notable' : 'bad'}>{words}</State>}
            </li>
          );
        })}
      </ol>
    </ExpandableSection>
  );
}
