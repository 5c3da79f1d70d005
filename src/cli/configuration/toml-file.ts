/** Reads a TOML file as editors on any system save it, and finds the line of a key in it. */

import { createReadStream } from 'node:fs';
import { parse, TomlError } from 'smol-toml';
import { maxConfigurationBytes, type Path } from '../../control/configuration/document.js';
import { decodeLeniently, decodeText } from '../../core/decoding.js';
import { HoldfastError } from '../../core/errors.js';
import { complaintIn, remedyForToml } from '../../host/toml-errors.js';
import { terminal } from '../kit/question.js';

const maxDepth = 8;
/** A value that TOML reads as an integer, and that is then printed differently: 3.0, 1e3, 0x20, 1_000, +1. */
const unusualNumbers = /(=\s*)(?:\+\d|-?\d+[._eE]|0[xob])[\w.+-]*/g;

export class TomlFile {
  readonly name: string;
  readonly content: Readonly<Record<string, unknown>>;
  readonly text: string;

  /** @throws HF_ARGUMENT */
  constructor(name: string, bytes: Buffer) {
    this.name = name;
    // Line endings inside multi-line strings must not depend on the editor.
    this.text = decode(name, bytes).replace(/\r\n?/g, '\n');
    this.content = parseToml(name, this.text);
    if (isTooDeep(this.content, maxDepth))
      throw new HoldfastError('HF_ARGUMENT', `${name} has a key with too many dots: see holdfast-cluster.toml(5)`);
  }

  /** @param path `-` for standard input. @throws HF_ARGUMENT */
  static async read(path: string): Promise<TomlFile> {
    const name = path === '-' ? 'standard input' : path;
    return new TomlFile(name, await readAll(name, path === '-' ? terminal.input : createReadStream(path)));
  }

  /** Returns the keys whose value is a number that is not written as plain digits. */
  unusualNumbers(): Path[] {
    const marked = this.text.replace(unusualNumbers, '$1nan');
    return marked === this.text ? [] : pathsOfNan(tryParse(marked));
  }

  /** Returns `FILE:LINE` for the key, or for the nearest table above it that the file has. */
  placeOf(path: Path): string {
    if (path.length === 0) return this.name;
    return has(this.content, path) ? `${this.name}:${this.#lineOf(path)}` : this.placeOf(path.slice(0, -1));
  }

  /** The parser keeps no positions. The key is in the statement after the longest beginning of the file that lacks it. */
  #lineOf(path: Path): number {
    const starts = [...this.text.matchAll(/^[ \t]*(\[|[^\s<#=][^\n=]*=)/gm)].map(({ index }) => index);
    let [lacking, having] = [0, starts.length];
    while (having - lacking > 1) {
      const middle = (lacking + having) >> 1;
      const before = tryParse(this.text.slice(0, starts[middle]));
      if (before === null) {
        // That line is inside a multi-line value.
        starts.splice(middle, 1);
        having--;
      } else if (has(before, path)) having = middle;
      else lacking = middle;
    }
    return lineAt(this.text, starts[lacking] ?? 0);
  }
}

async function readAll(name: string, stream: NodeJS.ReadableStream): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let length = 0;
  try {
    for await (const chunk of stream) {
      chunks.push(Buffer.from(chunk));
      length += chunk.length;
      if (length > maxConfigurationBytes) break;
    }
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const text = `${name} cannot be read (${code ?? message}): check the file's name and permissions`;
    throw new HoldfastError('HF_ARGUMENT', text, { cause: error });
  }
  if (length <= maxConfigurationBytes) return Buffer.concat(chunks);
  throw new HoldfastError('HF_ARGUMENT', `${name} is larger than any configuration: check the file's name`);
}

/** Windows PowerShell redirects to UTF-16. Other encodings cannot be told apart, and a wrong guess would alter a password. */
function decode(name: string, bytes: Buffer): string {
  const mark = bytes.subarray(0, 2).toString('hex');
  const encoding = mark === 'fffe' ? 'utf-16le' : mark === 'feff' ? 'utf-16be' : 'utf-8';
  const valid = decodeText(bytes, encoding);
  if (valid !== null && !valid.includes('\0')) return valid;
  const text = decodeLeniently(bytes, encoding);
  const line = lineAt(text, text.includes('\0') ? text.indexOf('\0') : text.indexOf('\uFFFD'));
  throw new HoldfastError('HF_ARGUMENT', `${name}:${line}: this is not UTF-8 text: save the file as UTF-8`);
}

function parseToml(name: string, text: string): Readonly<Record<string, unknown>> {
  try {
    return parse(text, { maxDepth });
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    throw new HoldfastError(
      'HF_ARGUMENT',
      `${name}:${error.line}:${error.column}: not valid TOML (${complaintIn(error)}): ${remedyForToml(error, text)}`,
    );
  }
}

function tryParse(text: string): unknown {
  try {
    return parse(text);
  } catch {
    return null;
  }
}

function isTooDeep(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return depth === 0 || Object.values(value).some((each) => isTooDeep(each, depth - 1));
}

function pathsOfNan(value: unknown): Path[] {
  if (typeof value !== 'object' || value === null) return Number.isNaN(value) ? [[]] : [];
  return Object.entries(value).flatMap(([key, each]) => pathsOfNan(each).map((path) => [key, ...path]));
}

function has(value: unknown, [key, ...rest]: Path): boolean {
  if (key === undefined) return true;
  return typeof value === 'object' && value !== null && Object.hasOwn(value, key) && has(Reflect.get(value, key), rest);
}

function lineAt(text: string, index: number): number {
  return text.slice(0, index).split('\n').length;
}
