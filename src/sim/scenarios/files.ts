/** Reads the files of a scenario. Limits their size, checks them against their schemas, and locates any error. */

import { constants } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { decodeText } from '../../core/decoding.js';
import { HoldfastError } from '../../core/errors.js';
import { loggedNodeNamePattern } from '../../core/names.js';
import { resourceSettings } from '../../core/state/settings.js';

const maxFileBytes = 8 * 1024 * 1024;
const pieceBytes = 64 * 1024;

/** @param place the file, with the line or element if that is known */
export function fileProblem(directory: string, place: string, text: string): HoldfastError {
  return new HoldfastError('HF_ARGUMENT', `${join(directory, place)}: ${text}`);
}

/**
 * Returns null if there is no such file.
 * @throws HoldfastError HF_ARGUMENT if there is one that cannot be read, or has more than 8 MiB
 */
export async function readScenarioText(directory: string, file: string): Promise<string | null> {
  try {
    return decode(await readBounded(join(directory, file)));
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return null;
    throw fileProblem(directory, file, error instanceof Unreadable ? error.message : causeOf(error));
  }
}

/** @throws HoldfastError HF_ARGUMENT that names the place in the file */
export function parseScenarioJson<Schema extends z.ZodType>(
  directory: string,
  file: string,
  text: string,
  schema: Schema,
): z.infer<Schema> {
  const value = parseJson(directory, file, text);
  const parsed = schema.safeParse(value);
  if (parsed.success) return parsed.data;
  const [issue] = parsed.error.issues;
  throw fileProblem(directory, file, issue === undefined ? 'it is malformed' : sentenceOf(issue, value));
}

/** Describes a file system error, with the remedy. */
export function causeOf(error: unknown): string {
  const code = codeOf(error);
  return Object.hasOwn(causes, code) ? (causes[code] ?? code) : `the system call failed (${code})`;
}

const causes: Readonly<Record<string, string>> = {
  ENOENT: 'it does not exist: check the name',
  ENOTDIR: 'it or one of its parents is not a directory: check the path',
  EACCES: 'you have no permission to use it (EACCES): change its permissions, or run this as another user',
  EPERM: 'you have no permission to use it (EPERM): change its permissions, or run this as another user',
  EROFS: 'its file system is read-only: choose another location',
  ENOSPC: 'its file system is full: free up space, or choose another location',
  ENAMETOOLONG: 'its name is too long: choose a shorter one',
  ELOOP: 'its symbolic links form a loop: correct them',
};

export function codeOf(error: unknown): string {
  if (error instanceof Error && 'code' in error) return String(error.code);
  return error instanceof Error ? error.message : String(error);
}

class Unreadable extends Error {}

async function readBounded(path: string): Promise<Buffer> {
  // Without O_NONBLOCK, opening a FIFO could wait for a writer for ever.
  const handle = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const stat = await handle.stat();
    if (stat.isDirectory()) throw new Unreadable('it is a directory: put a file there');
    if (!stat.isFile()) throw new Unreadable('it is not a regular file: put one there');
    return await readAll(handle);
  } finally {
    await handle.close();
  }
}

/** Reads in chunks, because files in /proc and the like report no size. */
async function readAll(handle: FileHandle): Promise<Buffer> {
  const pieces: Buffer[] = [];
  for (let length = 0; length <= maxFileBytes; ) {
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(pieceBytes), 0, pieceBytes, null);
    if (bytesRead === 0) return Buffer.concat(pieces);
    pieces.push(buffer.subarray(0, bytesRead));
    length += bytesRead;
  }
  throw new Unreadable(`it has more than ${maxFileBytes} bytes: make it smaller`);
}

function decode(bytes: Buffer): string {
  const text = decodeText(bytes);
  if (text === null) throw new Unreadable('it is not UTF-8 text: save it as UTF-8');
  return text;
}

function parseJson(directory: string, file: string, text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error);
    const [, position] = /at position (\d+)/.exec(message) ?? [];
    const line = position === undefined ? '' : `:${text.slice(0, Number(position)).split('\n').length}`;
    throw fileProblem(directory, `${file}${line}`, `it is not JSON (${message.split('\n')[0]}): correct it`);
  }
}

type Issue = z.core.$ZodIssue;

/** The messages of the schemas say what a value must be, and follow the word "it". */
function sentenceOf(issue: Issue, input: unknown): string {
  const place = placeOf(issue.path);
  if (issue.code === 'invalid_key') return `${place}it ${issue.issues[0]?.message ?? 'has a name that cannot be used'}`;
  const rule = limitOf(issue) ?? issue.message;
  const value = valueAt(input, issue.path);
  return value === undefined ? `${place}it is missing, and ${rule}` : `${place}it ${rule}, not ${shown(value)}`;
}

/** Explains values that are too long. Zod's own message does not name the limit in plain words. */
function limitOf(issue: Issue): string | null {
  if (issue.code !== 'too_big' || (issue.origin !== 'string' && issue.origin !== 'array')) return null;
  return `must have at most ${issue.maximum} ${issue.origin === 'string' ? 'characters' : 'elements'}`;
}

/** The elements of a list are counted from 1. */
function placeOf(path: readonly PropertyKey[]): string {
  const parts = path.map((part) => (typeof part === 'number' ? `element ${part + 1}` : String(part)));
  return parts.length === 0 ? '' : `${parts.join('.')}: `;
}

function valueAt(input: unknown, path: readonly PropertyKey[]): unknown {
  let value = input;
  for (const part of path) {
    if (typeof value !== 'object' || value === null) return undefined;
    value = Object.getOwnPropertyDescriptor(value, part)?.value;
  }
  return value;
}

const shownLength = 60;

function shown(value: unknown): string {
  if (Array.isArray(value)) return `a list of ${value.length}`;
  if (typeof value === 'object' && value !== null) return 'an object';
  if (typeof value === 'string' && value.length > shownLength) return `a text of ${value.length} characters`;
  return JSON.stringify(value);
}

// ---- the schemas of the JSON files ----

export const limits = { nodes: 64, services: 2_000, lists: 1_000, commandsPerList: 1_000 } as const;

const must = (rule: string) => ({ error: `must be ${rule}` });
const object = must('an object');
const list = must('a list');
const text = z.string(must('a text'));
const textOrNull = z.string(must('a text or null')).nullable();

const flag = z
  .union([z.boolean(), z.literal([0, 1, '0', '1'])], must('0, 1, true or false'))
  .transform((value) => value === true || Number(value) === 1);
const integer = (row: { readonly min: number; readonly max: number; readonly default: number }) => {
  const rule = must(`an integer from ${row.min} to ${row.max}`);
  return z
    .union([z.number(), z.string().regex(/^-?\d{1,6}$/)], rule)
    .transform(Number)
    .pipe(z.int(rule).min(row.min, rule).max(row.max, rule))
    .default(row.default);
};
const onOff = z.enum(['on', 'off'], must('on or off'));
const notNegative = must('a number of 0 or more');
const amount = z
  .union([z.number(), z.string().regex(/^\d{1,18}(\.\d+)?$/)], notNegative)
  .transform(Number)
  .pipe(z.number(notNegative).min(0, notNegative));
const nodeRule = must('the name of a node');
const nodeName = z.string(nodeRule).regex(loggedNodeNamePattern, nodeRule);
const sidRule = must('written vm:NAME, ct:NAME or fa:NAME');
const sid = z.string(sidRule).regex(/^(vm|ct|fa):[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/, sidRule);
const sids = z.array(sid, list).max(32);
const states = ['started', 'stopped', 'disabled', 'ignored', 'enabled', 'request_stop'] as const;

export const commandLists = z.array(z.array(text.max(1_024), list).max(limits.commandsPerList), list).max(limits.lists);

export const hardware = z.record(
  nodeName,
  z.looseObject(
    {
      power: onOff.default('off'),
      network: onOff.default('off'),
      maxcpu: amount.optional(),
      maxmem: amount.optional(),
    },
    object,
  ),
  object,
);

export const services = z.record(
  sid,
  z.looseObject(
    {
      node: nodeName,
      state: z.enum(states, must(`one of ${states.join(', ')}`)).default('disabled'),
      max_restart: integer(resourceSettings.maxRestart),
      max_relocate: integer(resourceSettings.maxRelocate),
      failback: flag.default(true),
      'auto-rebalance': flag.default(true),
      group: textOrNull.default(null),
      lock: textOrNull.default(null),
      comment: text.max(4_096).default(''),
      // Settings that Proxmox VE does not have.
      priority: integer(resourceSettings.priority),
      requires: sids.default([]),
      after: sids.default([]),
    },
    object,
  ),
  object,
);

const serviceStatus = z.looseObject(
  {
    state: text,
    node: text.optional(),
    target: textOrNull.optional(),
    failed_nodes: z.array(text, must('a list or null')).nullable().optional(),
    maintenance_node: textOrNull.optional(),
  },
  object,
);
export const managerStatus = z.looseObject(
  {
    service_status: z.record(z.string(), serviceStatus, object).default({}),
    node_request: z.record(z.string(), z.looseObject({ maintenance: z.unknown() }, object), object).default({}),
  },
  object,
);

export const staticStats = z.record(
  z.string(),
  z.looseObject({ maxcpu: amount.optional(), maxmem: amount.optional() }, object),
  object,
);
export const dynamicStats = z.record(
  z.string(),
  z.looseObject({ cpu: amount.optional(), mem: amount.optional() }, object),
  object,
);
export const running = z.record(z.string(), z.unknown(), object);

const names = z.array(text, list);
export const expectation = z.object(
  {
    services: z.record(
      z.string(),
      z.object({ node: textOrNull, state: text, running: names.optional() }, object),
      object,
    ),
    fenced: names,
    reset: names,
  },
  object,
);
