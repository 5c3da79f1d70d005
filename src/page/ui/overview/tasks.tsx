/** The starts, stops and moves that are in progress or have recently ended. */

import { useState } from 'preact/hooks';
import { durationText } from '../../../core/text.js';
import { type Task, taskText } from '../../../status/tasks.js';
import { timeText } from '../../text/times.js';
import type { View } from '../../view.js';
import type { Choice } from '../choice.js';

/** Rows that are shown at first, and that each click adds. */
const fewTasks = 5;
const pageLength = 100;

export function Tasks({ view, choose }: { view: View; choose: (choice: Choice) => void }) {
  const { tasks } = view;
  const [shown, setShown] = useState(fewTasks);
  const open = tasks.filter(({ endedMs }) => endedMs === null).length;
  // Those that a node is working on come before the queue.
  const ordered = tasks.toSorted((a, b) => Number(b.state === 'running') - Number(a.state === 'running'));
  return (
    <section class="card tasks" aria-label="Tasks">
      <div class="search">
        <h3>Tasks</h3>
        <span class="muted">{open === 0 ? 'none' : open} in progress</span>
        {tasks.length > shown && (
          <button type="button" class="link" onClick={() => setShown(shown + pageLength)}>
            Show {Math.min(pageLength, tasks.length - shown)} more
          </button>
        )}
        {shown > fewTasks && (
          <button type="button" class="link" onClick={() => setShown(fewTasks)}>
            Show fewer
          </button>
        )}
      </div>
      {tasks.length > 0 && (
        <div class="rows">
          <table>
            <thead>
              <tr>
                <th class="time wide">Began</th>
                <th class="name">Resource</th>
                <th>Task</th>
                <th class="outcome">State</th>
              </tr>
            </thead>
            <tbody>
              {ordered.slice(0, shown).map((task) => (
                <Row
                  key={`${task.sid} ${task.kind} ${task.index} ${task.beganMs}`}
                  view={view}
                  task={task}
                  choose={choose}
                />
              ))}
            </tbody>
          </table>
        </div>
      )}
    </section>
  );
}

function Row({ view, task, choose }: { view: View; task: Task; choose: (choice: Choice) => void }) {
  const { sid, state, detail, beganMs, endedMs, user } = task;
  return (
    <tr>
      <td class="wide wrapped muted">{beganMs === null ? 'earlier' : timeText(view, beganMs)}</td>
      <td>
        <button type="button" class="link" aria-label={`Select ${sid}`} onClick={() => choose({ sid })}>
          {sid}
        </button>
      </td>
      <td class="wrapped">
        {taskText(task)}
        {user !== null && `, by ${user}`}
        {detail !== '' && <small>{detail}</small>}
      </td>
      <td class="wrapped">
        <span class={`task ${state}`}>{state}</span>{' '}
        {beganMs !== null && <span class="muted">{durationText((endedMs ?? view.nowMs) - beganMs)}</span>}
      </td>
    </tr>
  );
}
