/** The output of commands: exit codes, printed text, colours, warnings and progress. */

import { type ErrorCode, HoldfastError } from '../../core/errors.js';

/** Exit codes that scripts rely on. */
export const exitCodes = {
  done: 0,
  failed: 1,
  usage: 2,
  nothingDone: 3,
  outcomeUnknown: 4,
  unreachable: 5,
  forbidden: 6,
  /** Nothing is wrong now, but something may be soon. */
  warned: 7,
  /** The code that shells report for a process killed by SIGINT. */
  interrupted: 130,
} as const;

export type ExitCode = (typeof exitCodes)[keyof typeof exitCodes];

const specialCodes: Readonly<Partial<Record<ErrorCode, ExitCode>>> = {
  HF_ARGUMENT: exitCodes.usage,
  HF_NO_QUORUM: exitCodes.nothingDone,
  HF_BUSY: exitCodes.nothingDone,
  HF_CONFLICT: exitCodes.nothingDone,
  HF_PREVIEW_OUTDATED: exitCodes.nothingDone,
  HF_UNPREPARED: exitCodes.nothingDone,
  HF_COROSYNC: exitCodes.nothingDone,
  HF_OUTCOME_UNKNOWN: exitCodes.outcomeUnknown,
  HF_UNREACHABLE: exitCodes.unreachable,
  HF_FORBIDDEN: exitCodes.forbidden,
};

export function exitCodeOf(code: ErrorCode): ExitCode {
  return specialCodes[code] ?? exitCodes.failed;
}

/** The part of a writable stream that printing needs. */
export interface OutputStream {
  readonly isTTY?: boolean;
  readonly rows?: number;
  readonly columns?: number;
  write(text: string, done?: (error?: Error | null) => void): boolean;
}

/** The streams that commands print to. Tests replace them to run commands in their own process. */
export const output: { stdout: OutputStream; stderr: OutputStream } = {
  stdout: process.stdout,
  stderr: process.stderr,
};

export type Tone = 'good' | 'notable' | 'bad' | 'faint';

/** Colours a text, or returns it unchanged. */
export type Paint = (tone: Tone, text: string) => string;

export const plain: Paint = (_tone, text) => text;

const colours: Readonly<Record<Tone, string>> = { good: '32', notable: '33;1', bad: '31;1', faint: '2' };

export const coloured: Paint = (tone, text) => `\u001b[${colours[tone]}m${text}\u001b[0m`;

/** Characters that control the terminal, end a line, or change the direction of the surrounding text. */
const controls = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;

/** Escapes control characters, so that names and messages from elsewhere cannot control the terminal or mislead a reader. */
export function printable(text: string): string {
  return text.replace(controls, (character) => {
    const code = character.charCodeAt(0);
    if (character === '\n') return '\\n';
    return code < 0x100 ? `\\x${code.toString(16).padStart(2, '0')}` : unicodeEscape(character);
  });
}

/** The same for JSON and the quoted strings of TOML, whose writers escape only ASCII controls. The value stays the same. */
export function withEscapedControls(written: string): string {
  return written.replace(controls, (character) => (character === '\n' ? character : unicodeEscape(character)));
}

function unicodeEscape(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
}

/** Returns colours for a terminal, unless the user has turned them off (no-color.org). */
export function paintFor(stream: OutputStream = output.stdout): Paint {
  const refused = (process.env.NO_COLOR ?? '') !== '' || process.env.TERM === 'dumb';
  return stream.isTTY && !refused ? coloured : plain;
}

/**
 * Writes a line to standard output and waits until it is written, so that a slow reader slows the command down
 * instead of filling its memory.
 * @returns false if the reader has closed the pipe (`| head -1`), which is not a failure
 * @throws HF_OUTPUT
 */
export function print(text: string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    output.stdout.write(`${text}\n`, (error) => {
      if (!error) resolve(true);
      else if (codeOf(error) === 'EPIPE') resolve(false);
      else reject(cannotWrite(codeOf(error)));
    });
  });
}

function codeOf(error: Error): string {
  return 'code' in error ? String(error.code) : error.message;
}

function cannotWrite(cause: string): HoldfastError {
  const message = `cannot write the output (${cause}): a requested change may have been made anyway; check before you retry`;
  return new HoldfastError('HF_OUTPUT', message);
}

/** Escapes the control characters that JSON allows in a text, which changes no value. */
export function printJson(value: unknown): Promise<boolean> {
  return print(withEscapedControls(JSON.stringify(value, null, 2)));
}

/** Prints a warning on standard error, so that it does not get mixed up with the result. */
export function warn(text: string): void {
  output.stderr.write(`${paintFor(output.stderr)('notable', 'warning:')} ${printable(text)}\n`);
}

/** Prints "waiting for …" and a growing line of dots on a terminal if the wait takes longer than two seconds. */
export function startProgress(what: string): () => void {
  if (!output.stderr.isTTY) return () => undefined;
  let shown = false;
  const show = () => {
    output.stderr.write(shown ? '.' : `waiting for ${what} `);
    shown = true;
  };
  let ticker: NodeJS.Timeout | undefined;
  const starter = setTimeout(() => {
    show();
    ticker = setInterval(show, 1_000);
  }, 2_000);
  return () => {
    clearTimeout(starter);
    clearInterval(ticker);
    if (shown) output.stderr.write('\n');
    shown = false;
  };
}

/** Waits for an answer and shows progress meanwhile. */
export async function withProgress<Answer>(what: string, answer: Promise<Answer>): Promise<Answer> {
  const stopProgress = startProgress(what);
  try {
    return await answer;
  } finally {
    stopProgress();
  }
}

/** They share one listener, because Node prints a warning if a signal has more than ten. */
const interruptible = new Set<() => void>();

function interruptAll(): void {
  for (const interrupt of interruptible) interrupt();
}

/** Returns a promise that rejects with HF_OUTCOME_UNKNOWN on SIGINT or SIGTERM, until `stop` is called. */
export function interruption(message: string): { readonly passed: Promise<never>; stop(): void } {
  let onSignal = (): void => undefined;
  const passed = new Promise<never>((_resolve, reject) => {
    onSignal = () => reject(new HoldfastError('HF_OUTCOME_UNKNOWN', message));
  });
  if (interruptible.size === 0) process.once('SIGINT', interruptAll).once('SIGTERM', interruptAll);
  interruptible.add(onSignal);
  const stop = (): void => {
    interruptible.delete(onSignal);
    if (interruptible.size === 0) process.off('SIGINT', interruptAll).off('SIGTERM', interruptAll);
  };
  return { passed, stop };
}
