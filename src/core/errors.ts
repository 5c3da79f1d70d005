/** The errors that Holdfast throws, and their stable codes. */

import type { Problem } from './problem.js';

/**
 * The base class of every error that Holdfast throws on purpose. The message is one sentence that names the thing, the
 * cause and the remedy. The code is stable, so scripts may rely on it.
 */
export class HoldfastError extends Error {
  readonly code: ErrorCode;
  readonly problem: Problem;

  constructor(code: ErrorCode, message: string | Problem, options?: ErrorOptions) {
    const problem = typeof message === 'string' ? { text: message } : message;
    super(problem.text, options);
    this.problem = problem;
    this.name = 'HoldfastError';
    this.code = code;
  }
}

/** Every error code, with its meaning. */
export const errorCodes = {
  HF_ARGUMENT: 'an argument is malformed or out of range; nothing was changed',
  HF_CONFIG: 'the configuration file cannot be used',
  HF_ADDON: 'the native addon cannot be loaded',
  HF_WATCHDOG: 'the watchdog device cannot be used',
  HF_COROSYNC: 'corosync cannot be used',
  HF_DBUS: 'the system bus is unreachable, or a service on it has failed',
  HF_STORE: 'the state directory cannot be read or written',
  HF_AGENT: 'the agent of a resource or of a fence device is missing, or rejects its parameters',
  HF_TIMING: 'the configured times are inconsistent',
  HF_NOT_FOUND: 'there is no such resource, node or path',
  HF_EXISTS: 'it already exists, or is already in that state',
  HF_CONFLICT: 'the current state or a rule does not allow it; nothing was changed',
  HF_PREVIEW_OUTDATED: 'the effect is no longer that of the preview that was confirmed; nothing was changed',
  HF_UNPREPARED: 'the heartbeat disk has to be prepared first; nothing was changed',
  HF_NO_QUORUM: 'this node is not in a working, quorate cluster; nothing was changed',
  HF_OUTCOME_UNKNOWN: 'the change may or may not have been made; check before you try again',
  HF_FORBIDDEN: 'the caller may read, but not change anything',
  HF_BUSY: 'too many requests are in progress; nothing was changed, so try again',
  HF_UNREACHABLE: 'the agent does not answer on its socket',
  HF_OUTPUT: 'the output cannot be written; check what was done before you try again',
  HF_INTERNAL: 'a bug in Holdfast; the log of holdfastd has the details',
} as const;

export type ErrorCode = keyof typeof errorCodes;

/**
 * An invariant of the core does not hold. Like any exception, it stops the part concerned (protocol/bugs.ts), or
 * else restarts the agent. Assertions stay on in production.
 */
export class AssertionError extends Error {
  constructor(message: string) {
    super(`assertion failed: ${message}`);
    this.name = 'AssertionError';
  }
}

export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionError(message);
}
