/** `holdfast tasks`: the starts, stops and moves that are in progress or have recently ended. */

import { durationText } from '../../core/text.js';
import { localTime } from '../../host/os/local-time.js';
import { errorInReason } from '../../status/remedies.js';
import { type Task, taskText } from '../../status/tasks.js';
import type { CommonOptions } from '../kit/agent-client.js';
import { show } from '../kit/answers.js';
import { table } from '../kit/format.js';
import { type ExitCode, exitCodes, type Paint, paintFor, printable, type Tone } from '../kit/output.js';

const tones: Readonly<Record<Task['state'], Tone>> = {
  waiting: 'notable',
  running: 'notable',
  done: 'good',
  failed: 'bad',
  cancelled: 'faint',
};

/** Those in progress come last, where they stay visible on a terminal. */
export async function tasks(options: CommonOptions): Promise<ExitCode> {
  await show(options, '/v1/tasks', ({ tasks: all }) => renderTasks(all, paintFor()));
  return exitCodes.done;
}

/** @param all newest first */
export function renderTasks(all: readonly Task[], paint: Paint): string[] {
  if (all.length === 0) return ['no task is known'];
  // The last one in the table, which stays visible, has the error.
  const errors = new Set<string>();
  const rows = all.map((task) => {
    const { sid, state, beganMs, endedMs, user } = task;
    const detail = errorInReason(task.detail);
    const isRepeated = state === 'failed' && errors.has(detail);
    if (state === 'failed') errors.add(detail);
    return [
      paint('faint', beganMs === null ? 'earlier' : localTime(beganMs)),
      paint(tones[state], state),
      printable(sid),
      printable(taskText(task)),
      beganMs === null || endedMs === null ? '' : durationText(endedMs - beganMs),
      printable(user ?? ''),
      isRepeated ? paint('faint', 'the same error as below') : printable(detail),
    ];
  });
  return table(['BEGAN', 'STATE', 'RESOURCE', 'TASK', 'TOOK', 'BY', 'DETAIL'], rows.reverse(), paint);
}
