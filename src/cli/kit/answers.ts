/** Queries the agent, and prints its answer as JSON or as text. */

import type { Reads } from '../../api/answers.js';
import { AgentClient, type CommonOptions, type Place } from './agent-client.js';
import { print, printJson, warn, withProgress } from './output.js';

export async function printLines(lines: readonly string[]): Promise<void> {
  if (lines.length > 0) await print(lines.join('\n'));
}

export async function printAnswer(value: unknown, json: boolean, render: () => readonly string[]): Promise<void> {
  if (json) await printJson(value);
  else await printLines(render());
}

export function ask<Path extends keyof Reads>(socket: string, path: Path, place?: Place): Promise<Reads[Path]> {
  return withProgress('holdfastd', new AgentClient(socket, warn).get(path, place));
}

/** Requests `path`, prints the answer and returns it. */
export async function show<Path extends keyof Reads>(
  { socket, json }: CommonOptions,
  path: Path,
  render: (answer: Reads[Path]) => readonly string[],
  place?: Place,
): Promise<Reads[Path]> {
  const answer = await ask(socket, path, place);
  await printAnswer(answer, json, () => render(answer));
  return answer;
}
