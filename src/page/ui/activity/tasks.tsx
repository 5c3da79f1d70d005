/** The starts, stops and moves that are in progress or have recently ended. */

import { capitalized, durationText } from '../../../core/text.js';
import { errorInReason } from '../../../status/remedies.js';
import { type Task, taskText } from '../../../status/tasks.js';
import { useCluster, useTools } from '../context.js';
import { ResourceLink } from '../kit/links.js';
import { usePages } from '../kit/paging.js';
import { Section } from '../kit/section.js';
import { State } from '../kit/state.js';
import { Rows } from '../kit/table.js';
import { CardBody, Td, Tr } from '../patternfly.js';

const tones = { waiting: 'plain', running: 'plain', done: 'good', failed: 'bad', cancelled: 'off' } as const;

export function TaskSection({ title, tasks }: { title: string; tasks: readonly Task[] }) {
  // Those that a node is working on come before the queue.
  const ordered = [...tasks].sort((a, b) => Number(b.state === 'running') - Number(a.state === 'running'));
  const { shown, pager } = usePages(ordered, 'tasks', 10);
  return (
    <Section title={title}>
      {tasks.length === 0 ? (
        <CardBody>Nothing has been started, stopped or moved recently.</CardBody>
      ) : (
        <TaskTable tasks={shown} hasDetails />
      )}
      {pager}
    </Section>
  );
}

export function TaskTable({ tasks, hasDetails = false }: { tasks: readonly Task[]; hasDetails?: boolean }) {
  const { wallMs } = useCluster().status;
  const { timeText } = useTools().connection;
  const details = tasks.map(({ detail }) => errorInReason(detail));
  return (
    <Rows label="Tasks" columns={['Began*', 'Resource', 'Task', 'State', 'By*']}>
      {tasks.map((task, at) => {
        const { sid, kind, state, beganMs, endedMs, user, index } = task;
        const detail =
          state === 'failed' && details.indexOf(details[at] ?? '') < at ? 'the same error as above' : details[at];
        return (
          <Tr key={`${sid} ${kind} ${index} ${beganMs}`}>
            <Td className="wide subtle" modifier="nowrap">
              {beganMs === null ? 'Earlier' : timeText(beganMs)}
            </Td>
            <Td>
              <ResourceLink sid={sid} />
            </Td>
            <Td>
              {capitalized(taskText(task))}
              {hasDetails && (
                <div>
                  <small className="subtle">{detail}</small>
                </div>
              )}
            </Td>
            <Td>
              <State tone={tones[state]}>
                {capitalized(state)}
                {beganMs !== null && <span className="subtle">, {durationText((endedMs ?? wallMs) - beganMs)}</span>}
              </State>
            </Td>
            <Td className="wide subtle">{user ?? 'Holdfast'}</Td>
          </Tr>
        );
      })}
    </Rows>
  );
}
