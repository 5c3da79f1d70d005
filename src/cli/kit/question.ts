import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { text as readAll } from 'node:stream/consumers';
import { HoldfastError } from '../../core/errors.js';
import { output } from './output.js';

type Input = NodeJS.ReadableStream & { readonly isTTY?: boolean };

let replacement: Input | undefined;

/** The input of the terminal, which Node opens at its first use. Most commands have none. Tests replace it. */
export const terminal = {
  get input(): Input {
    return replacement ?? process.stdin;
  },
  set input(input: Input) {
    replacement = input;
  },
};

/** True if there is a terminal to prompt on. */
export function canAsk(): boolean {
  return terminal.input.isTTY === true;
}

/**
 * Asks for a confirmation, which only "y" or "yes" gives. The prompt does not get mixed up with the result.
 * @throws HF_ARGUMENT after any other answer
 */
export async function requireYes(question: string): Promise<void> {
  output.stderr.write(`${question} [y/N] `);
  const lines = createInterface({ input: terminal.input });
  const answer = await Promise.race([
    once(lines, 'line').then(([line]) => String(line)),
    once(lines, 'close').then(() => ''),
  ]);
  lines.close();
  if (!/^y(es)?$/i.test(answer.trim())) throw new HoldfastError('HF_ARGUMENT', 'not confirmed: nothing was changed');
}

/** Reads a line without echoing it. */
export async function readHidden(prompt: string): Promise<string> {
  output.stderr.write(prompt);
  const silent = new Writable({ write: (_chunk, _encoding, written) => written() });
  const lines = createInterface({ input: terminal.input, output: silent, terminal: true });
  const [line] = await Promise.race([once(lines, 'line'), once(lines, 'close')]);
  lines.close();
  output.stderr.write('\n');
  return String(line ?? '');
}

/**
 * Prompts for the values of these parameters, because all local users can see the command line. Without a terminal,
 * standard input has one line for each.
 * @throws HF_ARGUMENT if a value is missing
 */
export async function readSecrets(names: readonly string[]): Promise<Record<string, string>> {
  const values: Record<string, string> = {};
  const piped = canAsk() || names.length === 0 ? [] : (await readAll(terminal.input)).split(/\r?\n/);
  for (const name of names) {
    const value = canAsk() ? await readHidden(`${name} (input is hidden): `) : (piped.shift() ?? '');
    if (value === '') throw new HoldfastError('HF_ARGUMENT', `${name} is empty: type it, or pipe it to this command`);
    values[name] = value;
  }
  return values;
}
