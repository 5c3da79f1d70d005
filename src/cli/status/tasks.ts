/** `holdfast tasks`: the starts, stops and moves that are in progress or have recently ended. */

import { durationText } from '../../core/text.js';
import { localTime } from '../../host/os/local-time.js';
import { type Task, taskText } from '../../status/tasks.js';
import type { CommonOptions } from '../kit/agent-client.js';
import { show } from '../kit/answers.js';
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
  const paint = paintFor();
  await show(options, '/v1/tasks', ({ tasks: all }) =>
    all.length === 0 ? ['no task is known'] : [...all].reverse().map((task) => renderTask(task, paint)),
  );
  return exitCodes.done;
}

function renderTask(task: Task, paint: Paint): string {
  const { sid, state, detail, beganMs, endedMs, user } = task;
  const took = beganMs === null || endedMs === null ? [] : [`after ${durationText(endedMs - beganMs)}`];
  const facts = [...took, ...(user === null ? [] : [`by ${user}`]), ...(detail === '' ? [] : [detail])].join(', ');
  const began = beganMs === null ? 'earlier'.padEnd(localTime(0).length) : localTime(beganMs);
  const what = `${sid}: ${taskText(task)}${facts === '' ? '' : ` (${facts})`}`;
  return `${paint('faint', began)} ${paint(tones[state], state.padEnd(9))} ${printable(what)}`;
}
