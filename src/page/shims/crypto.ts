/** Stands in for `node:crypto` in browsers. Only `holdfast apply` needs it, which the simulator does not offer. */

import { AssertionError } from '../../core/errors.js';

export function createHash(): never {
  throw new AssertionError('the simulator cannot apply a configuration file');
}
