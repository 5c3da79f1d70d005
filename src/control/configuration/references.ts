/** References to secrets, which stand in the strings of a document. A second `$` makes one literal text. */

import { HoldfastError } from '../../core/errors.js';

export type Secrets = Readonly<Record<string, string>>;

/** Returns the text that stands for a secret. `name` is unique within its resource or device, or gets a number. */
export type Hide = (name: string, secret: string) => string;

const opening = '{secret:';

/** Replaces secrets with references, and collects them. */
export class SecretCollector {
  readonly #found = new Map<string, string>();

  get secrets(): Secrets {
    return Object.fromEntries(this.#found);
  }

  /** The text around a secret has been through `literal`, and so has the secret. */
  hideFor(owner: string): Hide {
    return (name, secret) => {
      let unique = `${owner}/${name}`;
      for (let count = 2; this.#found.has(unique); count++) unique = `${owner}/${name}-${count}`;
      this.#found.set(
        unique,
        resolved(secret, () => undefined),
      );
      return `$${opening}${unique}}`;
    };
  }
}

/** Escapes what would otherwise be read as a reference. */
export function literal(text: string): string {
  return text.replaceAll(`$${opening}`, () => `$$${opening}`);
}

const references = /\$\$\{secret:|\$\{secret:([^}]*)(\}?)/g;

/** @throws HF_ARGUMENT, HF_NOT_FOUND */
export function resolved(text: string, secretNamed: (name: string) => string | undefined): string {
  return text.replace(references, (_whole, name: string | undefined, end: string | undefined) => {
    if (name === undefined) return `$${opening}`;
    if (end === '') throw new HoldfastError('HF_ARGUMENT', 'a reference to a secret is not closed: add "}"');
    const secret = secretNamed(name);
    if (secret !== undefined) return secret;
    const remedy = "pass the file from 'holdfast export --secrets' with --secrets, or write the value here";
    throw new HoldfastError('HF_NOT_FOUND', `the secret "${name}" is not known: ${remedy}`);
  });
}

/** Returns the names of the secrets that a text refers to. */
export function referencesIn(text: string): string[] {
  return [...text.matchAll(references)].flatMap(([, name]) => name ?? []);
}

export function hasReference(text: string): boolean {
  return referencesIn(text).length > 0;
}
