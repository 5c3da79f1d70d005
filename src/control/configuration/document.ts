/**
 * The configuration of a cluster as one document, which holdfast-cluster.toml(5) describes. The command line translates
 * between it and TOML. Its keys are the names that operators type elsewhere.
 */

import { type ErrorCode, HoldfastError } from '../../core/errors.js';
import { limits } from '../../core/state/cluster-state.js';

export const documentFormat = 1;
/** The settings of a whole cluster fit, with their keys and indentation. */
export const maxConfigurationBytes = 4 * limits.settingsSize;

export type Value = string | number | boolean | readonly string[] | Readonly<Record<string, string>>;
export type Table = Readonly<Record<string, Value>>;

export interface ConfigurationDocument {
  readonly format: typeof documentFormat;
  readonly options: Table;
  readonly notify: Table;
  readonly 'fence-devices': Readonly<Record<string, Table>>;
  readonly groups: Readonly<Record<string, Table>>;
  readonly rules: Readonly<Record<string, Table>>;
  readonly resources: Readonly<Record<string, Table>>;
}

export type Section = Exclude<keyof ConfigurationDocument, 'format'>;

/** The keys that lead to a value. The command line finds the line from them. */
export type Path = readonly string[];

/** A reason why a document cannot be applied. */
export interface DocumentError {
  /** Empty if it concerns the whole document. */
  readonly path: Path;
  readonly code: ErrorCode;
  readonly message: string;
}

/** An error about a key within the item that is being processed. */
export class KeyError extends HoldfastError {
  readonly keys: Path;

  constructor(keys: Path, code: ErrorCode, message: string) {
    super(code, message);
    this.keys = keys;
  }
}

const mostErrors = 20;

/** Collects the first error of each item, so that one run shows many of them. */
export class DocumentErrors {
  readonly all: DocumentError[] = [];

  /** True if no more errors would be shown. Looking for them can be slow, because each may search for a similar name. */
  get isFull(): boolean {
    return this.all.length >= mostErrors;
  }

  /** Returns undefined if the work fails, or is skipped because there are enough errors. */
  attempt<Result>(path: Path, work: () => Result): Result | undefined {
    if (this.isFull) return undefined;
    try {
      return work();
    } catch (error) {
      return this.add(path, error);
    }
  }

  /** @throws the error if it is a bug */
  add(path: Path, error: unknown): undefined {
    if (!(error instanceof HoldfastError)) throw error;
    const keys = error instanceof KeyError ? error.keys : [];
    if (!this.isFull) this.all.push({ path: [...path, ...keys], code: error.code, message: error.message });
    return undefined;
  }
}

/** Writes a path as TOML does: `resources."vm:web".cpus`. */
export function pathText(path: Path): string {
  return path.map((key) => (/^[\w-]+$/.test(key) ? key : JSON.stringify(key))).join('.');
}
