/**
 * The way to run a program: one environment, one description of a failure, and one guard against hung processes. Resource
 * and fence agents use process.ts directly, because their standards fix their environment and their exit codes.
 */

import {
  type CommandRunner,
  type GroupMember,
  isLeft,
  type ProcessEnd,
  type ProcessOutput,
  type ProcessRequest,
  runChild,
} from './process.js';

export interface Call extends Pick<ProcessRequest, 'file' | 'args' | 'timeoutMs'>, Partial<Defaulted> {
  /** What it is for, see `CommandRunner`. */
  readonly name?: string;
  /** Picks the words of the program for `failure`, if its standard error may have secrets or noise. */
  readonly explain?: (output: ProcessOutput) => string;
}

/** `environment` adds to the common one. */
type Defaulted = Omit<ProcessRequest, 'file' | 'args' | 'timeoutMs'>;

export type Outcome = ProcessEnd &
  ProcessOutput & {
    /** A clause for display only; null if the program has exited with status 0. */
    readonly failure: string | null;
  };

const systemDirectories = ['/usr/sbin', '/usr/bin', '/sbin', '/bin'];
const longestMessage = 500;

/** `su` and cron leave the directories of the administrator's programs out. Output is parsed, so it is not translated. */
export function programEnvironment(): Record<string, string> {
  const own = (process.env.PATH ?? '').split(':').filter(Boolean);
  return { PATH: [...new Set([...own, ...systemDirectories])].join(':'), LC_ALL: 'C' };
}

/** Rejects only if `run` does. */
export async function runProgram(call: Call, run: CommandRunner = runChild): Promise<Outcome> {
  const { name = 'program', explain = standardError, environment, ...rest } = call;
  const defaults = { killGraceMs: 1_000, keepBytes: 4_096 };
  const end = await run(name, { ...defaults, ...rest, environment: { ...programEnvironment(), ...environment } });
  return { ...end, failure: failureOf(end, call.timeoutMs, explain) };
}

function failureOf(end: ProcessEnd & ProcessOutput, timeoutMs: number, explain: typeof standardError): string | null {
  if (end.kind === 'unstartable') return `it cannot be run (${end.code})`;
  if (end.kind === 'timeout') return noAnswer(timeoutMs);
  if (end.kind === 'exit' && end.status === 0) return null;
  const how = end.kind === 'exit' ? `exit status ${end.status}` : `killed by ${end.signal}`;
  const message = explain(end);
  return message === '' ? how : `${how}: ${message}`;
}

/** The cause may take several lines, and comes last. */
function standardError({ stderr }: ProcessOutput): string {
  return stderr.trim().replace(/\s+/g, ' ').slice(-longestMessage);
}

/** The `explain` for a failure that every user may read, of a program whose output may have secrets. */
export function unquoted(): string {
  return '';
}

export function noAnswer(timeoutMs: number): string {
  return `no answer within ${timeoutMs / 1_000} s`;
}

/** The program was not run, because an earlier one for the same subject has survived SIGKILL. */
export class StillHanging extends Error {}

/** Runs programs that are called repeatedly. Without it, hung storage would gain one more stuck process with each call. */
export class RepeatedPrograms {
  readonly #run: CommandRunner;
  readonly #hanging = new Map<string, readonly GroupMember[]>();

  constructor(run: CommandRunner = runChild) {
    this.#run = run;
  }

  /** @throws StillHanging, with the description of the process */
  async run(subject: string, call: Call): Promise<Outcome> {
    for (const member of this.#hanging.get(subject) ?? [])
      if (await isLeft(member)) throw new StillHanging(member.text);
    const outcome = await runProgram(call, this.#run);
    const survivors = 'survivors' in outcome ? (outcome.survivors ?? []) : [];
    if (survivors.length === 0) this.#hanging.delete(subject);
    else this.#hanging.set(subject, survivors);
    return outcome;
  }
}
