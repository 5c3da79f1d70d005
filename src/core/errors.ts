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
  HF_ARGUMENT: 'An argument is malformed or out of range. Nothing changed.',
  HF_CONFIG: 'The configuration file cannot be used. Run `holdfastd --check`.',
  HF_ADDON: 'The native addon cannot be loaded. Reinstall the package.',
  HF_WATCHDOG: 'The watchdog cannot be used. Run `holdfast watchdog list`.',
  HF_COROSYNC: 'Corosync cannot be used. Check its journal.',
  HF_DBUS: 'The system bus, or a service on it, failed. Check `dbus` and `libvirt-dbus`.',
  HF_STORE: 'The state directory cannot be read or written, or is from a newer release.',
  HF_AGENT: 'A resource or fence agent is missing, or rejects its parameters.',
  HF_TIMING: 'The configured times are inconsistent. Run `holdfast timing`.',
  HF_NOT_FOUND: 'There is no such resource, node or path.',
  HF_EXISTS: 'It already exists, with other settings.',
  HF_CONFLICT: 'A rule, the current state or the cluster version forbids it. Nothing changed.',
  HF_PREVIEW_OUTDATED: 'The effect has changed since the preview. Nothing changed. Preview it again.',
  HF_UNPREPARED: 'The heartbeat disk is not prepared. Use `holdfast disk set`.',
  HF_NO_QUORUM: 'This node is not in a working, quorate cluster. Nothing changed.',
  HF_OUTCOME_UNKNOWN: 'The change may or may not have been made. Check before you retry.',
  HF_FORBIDDEN: 'The request needs root or the admin group.',
  HF_BUSY: 'Too many requests are in progress. Try again.',
  HF_UNREACHABLE: 'The agent does not answer. Run `systemctl status holdfast`.',
  HF_OUTPUT: 'The output could not be written. Check what was done before you retry.',
  HF_INTERNAL: "A bug in Holdfast. The agent's log has the details.",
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
