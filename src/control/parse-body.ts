/** Validates the body of a request, and describes its first error in one sentence. */

import type { z } from 'zod';
import { HoldfastError } from '../core/errors.js';
import { nearestName } from '../core/names.js';
import { isPlainProbe } from '../core/secrets.js';
import { quoted } from '../core/text.js';
import { parameterRule, thingNamedIn } from './fields.js';
import { remedyForNewName, remedyForReference } from './unusable-names.js';

/** The schema must be an object, so that an error can suggest the nearest known field. */
export type BodySchema<Body> = z.ZodObject & z.ZodType<Body>;

/** The fields that can hold a secret. Every local user can read the others in the status. */
const secretFields = ['webhook', 'command', 'migrateUri', 'parameters', 'probe'];

/** The fields that name a new resource, group or rule. All other names refer to something that exists. */
const namingFields = ['sid', 'name', 'id'];

/** @throws HF_ARGUMENT */
export function parseBody<Body>(schema: BodySchema<Body>, body: unknown): Body {
  const result = schema.safeParse(body);
  if (result.success) return result.data;
  const issue = result.error.issues[0];
  const known = Object.keys(schema.shape);
  throw new HoldfastError('HF_ARGUMENT', issue ? sentenceOf(issue, known, body) : 'the body is malformed');
}

function sentenceOf(issue: z.core.$ZodIssue, known: readonly string[], body: unknown): string {
  if (issue.code === 'unrecognized_keys' && issue.path.length === 0) {
    const key = issue.keys[0] ?? '';
    const near = nearestName(key, known);
    const hint = near === undefined ? `the known fields are ${known.join(', ')}` : `did you mean "${near}"?`;
    return `unknown field ${quoted(key)}: ${known.length === 0 ? 'the body must be empty' : hint}`;
  }
  if (issue.path.length === 0) return 'the body must be a JSON object';
  const [first, second] = issue.path.map(String);
  if (first === 'parameters' && second !== undefined) {
    return issue.code === 'invalid_key'
      ? `the name of the parameter ${quoted(second)} ${parameterRule}`
      : `the parameter ${quoted(second)} ${issue.message}`;
  }
  const where = fieldAt(issue.path, body);
  if (issue.code === 'unrecognized_keys') return `${where} has an unknown field ${quoted(issue.keys[0])}`;
  const given = valueAt(issue.path, body);
  if (given === undefined) return `${where} is missing: it ${issue.message}`;
  // Lists and objects are too long to repeat, and errors end up in the logs of scripts.
  const isHarmless =
    first === 'probe' && typeof given === 'string' ? isPlainProbe(given) : !secretFields.includes(first ?? '');
  const isShown = typeof given !== 'object' && isHarmless;
  const cause = `${where} ${issue.message}${!isShown ? '' : `, not ${JSON.stringify(given).slice(0, 80)}`}`;
  const thing = thingNamedIn(issue);
  if (thing === undefined) return cause;
  return `${cause}: ${namingFields.includes(where) ? remedyForNewName(thing, String(given)) : remedyForReference(thing)}`;
}

/** Users know a priority by its node, not by its position in the list. The name has been validated before it. */
function fieldAt(path: readonly PropertyKey[], body: unknown): string {
  const [first = '', second, ...rest] = path.map(String);
  if (second === undefined) return first;
  if (first === 'nodes' && rest[0] === 'priority') return `the priority of ${valueAt([first, second, 'name'], body)}`;
  return `${first}[${second}]${rest.map((key) => `.${key}`).join('')}`;
}

function valueAt(path: readonly PropertyKey[], body: unknown): unknown {
  return path.reduce<unknown>((value, key) => Reflect.get(Object(value), key), body);
}
