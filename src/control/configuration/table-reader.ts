/** Reads the values of one table of a document. It accepts what people write by hand, if that has only one meaning. */

import type * as z from 'zod';
import { HoldfastError } from '../../core/errors.js';
import { nearestName } from '../../core/names.js';
import { parseBoolean, publicProbe, type Setting, splitList } from '../../core/state/settings.js';
import { quoted } from '../../core/text.js';
import { parameterName, parameterRule, parameters as parametersSchema, text } from '../fields.js';
import { KeyError, type Path } from './document.js';
import { hasReference, resolved } from './references.js';

/** Replaces the references in a string. @throws HoldfastError */
export type Resolve = (text: string) => string;

/** What a value is converted to before it is validated. */
export type Form = 'text' | 'number' | 'boolean' | 'list';

export const forms: Readonly<Record<Setting['type'], Form>> = {
  integer: 'number',
  number: 'number',
  boolean: 'boolean',
  choice: 'text',
  text: 'text',
  probe: 'text',
  group: 'text',
  resources: 'list',
};

export function isTable(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

interface SecretKey {
  readonly publicPart: (texts: readonly string[]) => readonly string[];
  readonly remedy?: string;
}

/** The keys besides parameters that keep a secret, in the part that is never shown. A driver checks a definition. */
const secretKeys: Readonly<Record<string, SecretKey>> = {
  probe: {
    publicPart: (texts) => texts.map(publicProbe),
    remedy: "move it into the URL's query, or the command's arguments",
  },
  command: { publicPart: (texts) => texts.slice(0, 1), remedy: 'only the arguments may be secrets' },
  webhook: {
    // A URL that is a secret as a whole has no such part.
    publicPart: (texts) => texts.flatMap((text) => /:\/\/(?:[^/@]*@)?([^/?]*)/.exec(text)?.[1] ?? []),
    remedy: 'make the whole URL the secret, although its host is always shown',
  },
  definition: { publicPart: () => [] },
  'uefi-variables': { publicPart: () => [] },
};

/** All methods throw only HoldfastError. Their messages never quote a value, because it may be a secret. */
export class TableReader {
  readonly #table: Readonly<Record<string, unknown>>;
  readonly #resolve: Resolve;

  /** @param what names the table in messages */
  constructor(what: string, table: unknown, keys: readonly string[], resolve: Resolve) {
    if (!isTable(table))
      throw new HoldfastError('HF_ARGUMENT', `${what} must be a table: write it as a [heading] with keys below it`);
    const unknown = Object.keys(table).find((key) => !keys.includes(key));
    if (unknown !== undefined) {
      const near = nearestName(unknown, keys);
      const hint = near === undefined ? 'holdfast-cluster.toml(5) lists the keys' : `did you mean "${near}"?`;
      throw new KeyError([unknown], 'HF_ARGUMENT', `${what} has no key ${quoted(unknown)}: ${hint}`);
    }
    this.#table = table;
    this.#resolve = resolve;
  }

  has(key: string): boolean {
    return Object.hasOwn(this.#table, key);
  }

  /** @param convert runs between the conversion to `form` and the validation */
  optional<Value>(
    key: string,
    form: Form,
    schema: z.ZodType<Value>,
    convert = (value: unknown) => value,
  ): Value | undefined {
    if (!this.has(key)) return undefined;
    const value = this.#resolved([key], this.#table[key]);
    const texts = [this.#table[key]].flat().filter((each) => typeof each === 'string');
    const { publicPart = (all: readonly string[]) => all, remedy = 'write its value here' } = secretKeys[key] ?? {};
    if (publicPart(texts).some(hasReference))
      throw new KeyError(
        [key],
        'HF_ARGUMENT',
        `${key} cannot keep this secret, because every local user can read it: ${remedy}`,
      );
    const result = schema.safeParse(convert(converted(value, form)));
    if (result.success) return result.data;
    const [issue] = result.error.issues;
    const subject = issue !== undefined && issue.path.length > 0 ? `each item of ${key}` : key;
    throw new KeyError([key], 'HF_ARGUMENT', `${subject} ${issue?.message}`);
  }

  required<Value>(key: string, form: Form, schema: z.ZodType<Value>, convert?: (value: unknown) => unknown): Value {
    const value = this.optional(key, form, schema, convert);
    if (value === undefined)
      throw new HoldfastError('HF_ARGUMENT', `the key "${key}" is missing in this table: add it`);
    return value;
  }

  /** Returns a text with this mark after each secret in it; undefined if it has none. */
  marked(key: string, mark: string): string | undefined {
    const text = this.#table[key];
    if (typeof text !== 'string' || !hasReference(text)) return undefined;
    return resolved(text, (name) => this.#resolve(`\${secret:${name}}`) + mark);
  }

  /** Also returns the names of those whose value has a reference. */
  parameters(): { readonly values: Readonly<Record<string, string>>; readonly referenced: readonly string[] } {
    const { parameters: table = {} } = this.#table;
    const refuse = (keys: Path, message: string) => new KeyError(['parameters', ...keys], 'HF_ARGUMENT', message);
    if (!isTable(table)) throw refuse([], 'parameters must be a table: write each as parameters.NAME = "VALUE"');
    const entries = Object.entries(table).map(([name, given]) => {
      if (!parameterName.safeParse(name).success || name === '__proto__')
        throw refuse([name], `the name of the parameter ${quoted(name)} ${parameterRule}`);
      const value = text.safeParse(converted(this.#resolved(['parameters', name], given), 'text'));
      if (!value.success) throw refuse([name], `the parameter ${name} ${value.error.issues[0]?.message}`);
      return [name, value.data];
    });
    const all = parametersSchema.safeParse(Object.fromEntries(entries));
    if (!all.success) throw refuse([], `parameters ${all.error.issues[0]?.message}`);
    return { values: all.data, referenced: Object.keys(table).filter((name) => hasReference(String(table[name]))) };
  }

  #resolved(keys: Path, value: unknown): unknown {
    // No key takes a list of lists, and following one could overflow the stack.
    if (Array.isArray(value)) return value.map((item) => (Array.isArray(item) ? null : this.#resolved(keys, item)));
    try {
      return typeof value === 'string' ? this.#resolve(value) : value;
    } catch (error) {
      throw error instanceof HoldfastError ? new KeyError(keys, error.code, error.message) : error;
    }
  }
}

/** Returns the value as it is if it cannot be converted. `1.10` is not converted to text, because TOML reads it as 1.1. */
function converted(value: unknown, form: Form): unknown {
  switch (form) {
    case 'text':
      return typeof value === 'boolean' || Number.isSafeInteger(value) ? String(value) : value;
    case 'number':
      return typeof value === 'string' && /^-?\d{1,9}(\.\d{1,6})?$/.test(value) ? Number(value) : value;
    case 'boolean':
      return typeof value === 'string' || typeof value === 'number' ? (parseBoolean(String(value)) ?? value) : value;
    case 'list':
      return typeof value === 'string' ? splitList(value) : value;
  }
}
