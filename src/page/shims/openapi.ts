/** Stands in for api/openapi.ts in browsers, because that reads files of the installed package. */

import { HoldfastError } from '../../core/errors.js';

export function openApiDocument(): never {
  throw new HoldfastError('HF_NOT_FOUND', 'the simulator has no OpenAPI document: ask a real agent');
}
