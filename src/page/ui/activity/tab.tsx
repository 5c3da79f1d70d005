/** What is being done and what has happened: tasks and incidents, and folded away, the timeline and the log. */

import { useState } from 'react';
import type { History } from '../../history.js';
import { liveHistory } from '../../live-history.js';
import { useCluster } from '../context.js';
import { ExpandableSection } from '../patternfly.js';
import { Incidents } from './incidents.js';
import { EventLog } from './log.js';
import { TaskSection } from './tasks.js';
import { Timeline } from './timeline.js';

/** The simulator knows more than any agent, and can go back. */
export interface SimulatedHistory {
  readonly history: History;
  readonly goTo: (ms: number) => void;
}

export function ActivityTab({ simulated }: { simulated: SimulatedHistory | undefined }) {
  const { status, tasks, events, outages } = useCluster();
  const [isOpen, setOpen] = useState(simulated !== undefined);
  const timeline = (
    <ExpandableSection toggleText="Timeline" isExpanded={isOpen} onToggle={(_, isExpanded) => setOpen(isExpanded)}>
      {isOpen && (
        <Timeline view={simulated?.history ?? liveHistory(status, events, outages)} goTo={simulated?.goTo ?? null} />
      )}
    </ExpandableSection>
  );
  return (
    <>
      {simulated && timeline}
      <TaskSection title="Tasks" tasks={tasks} />
      <Incidents />
      {!simulated && timeline}
      <EventLog simulated={simulated?.history} />
    </>
  );
}
