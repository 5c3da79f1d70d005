/** An HF_ARGUMENT with an HTTP status of its own. */

import { HoldfastError } from '../core/errors.js';

export class HttpRefusal extends HoldfastError {
  constructor(
    readonly status: number,
    message: string,
    readonly headers: Readonly<Record<string, string>> = {},
  ) {
    super('HF_ARGUMENT', message);
  }
}
