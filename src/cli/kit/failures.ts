/** Lets a command handle the errors that users can cause as results. */

import { HoldfastError } from '../../core/errors.js';

/** For `catch`. Anything but a HoldfastError is a bug, and is thrown on. */
export function asResult(error: unknown): HoldfastError {
  if (error instanceof HoldfastError) return error;
  throw error;
}
