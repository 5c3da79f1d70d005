/**
 * Format numbers of stored files. A number is raised when older versions would misread a file, not for a field that they
 * ignore. JSON has it in the field `format`, a list in each of its records. Without that field, the format is 1.
 */

import { HoldfastError } from '../../core/errors.js';

const knownFormat = 1;

/** The file is intact, and a newer version needs it. So it is not interpreted, replaced or moved aside. */
export class NewerFormat extends HoldfastError {
  constructor(what: string, format: number, known = knownFormat, remedy = 'upgrade Holdfast on this node') {
    const cause = `${what} has format ${format}, which is newer than this version of Holdfast can read (${known})`;
    super('HF_STORE', `${cause}: ${remedy}`);
  }
}

export function withFormat(content: object): object {
  return { format: knownFormat, ...content };
}

/** @throws NewerFormat */
export function refuseNewerFormat(what: string, format: unknown): void {
  if (typeof format === 'number' && format > knownFormat) throw new NewerFormat(what, format);
}

/**
 * Parses stored JSON, and returns it without its format number. An invalid format number is left for the schema to
 * reject.
 * @throws NewerFormat; SyntaxError
 */
export function parseStored(what: string, text: string): unknown {
  const contentOf = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null || !('format' in value)) return value;
    const { format, ...content } = value;
    refuseNewerFormat(what, format);
    return format === knownFormat ? content : value;
  };
  const value: unknown = JSON.parse(text);
  return Array.isArray(value) ? value.map(contentOf) : contentOf(value);
}

/** For a reader that treats a missing or damaged file as empty. @throws NewerFormat */
export function nullUnlessNewer(error: unknown): null {
  if (error instanceof NewerFormat) throw error;
  return null;
}
