/** The agent's configuration file: its keys and defaults, parsing, and the errors for an invalid file. */

import { closeSync, constants, fstatSync, openSync, readFileSync, readSync } from 'node:fs';
import { parse, TomlError } from 'smol-toml';
import { z } from 'zod';
import { decodeText } from '../core/decoding.js';
import { HoldfastError } from '../core/errors.js';
import { isWebhook, nearestName } from '../core/names.js';
import type { Problem } from '../core/problem.js';
import { prefixed, problem } from '../core/problem.js';
import { type Channels, limits } from '../core/state/cluster-state.js';
import { migrateUriSyntax } from '../core/state/settings.js';
import { complaintIn, remedyForToml } from './toml-errors.js';

export const defaultConfigFile = '/etc/holdfast/holdfast.conf';

/** The configuration of an agent. Every key has a default. Frozen. */
export interface Config {
  /** A node without quorum is reset within this time; null: the cluster's. Other times derive from it. */
  readonly fenceBoundMs: number | null;
  readonly stateDir: string;
  /** Path of the Unix socket that serves the status. */
  readonly socket: string;
  /** Group whose members may make changes, in addition to root; null: only root may. */
  readonly adminGroup: string | null;
  readonly logLevel: LogLevel;
  /** Directory that contains `resource.d/<provider>/<agent>`. */
  readonly ocfRoot: string;
  /** UDP port for direct heartbeats (pulses); 1 to 65 535. The same on all nodes. */
  readonly pulsePort: number;
  /** The heartbeat disk, which carries pulses when the network fails: a device, a file or a directory; null: the cluster's. */
  readonly heartbeatDisk: string | null;
  /** The socket of holdfast-disk. */
  readonly heartbeatDiskSocket: string;
  /** The libvirt URI of a migration target. `{node}` stands for the node's name. Null: the cluster's. */
  readonly migrateUri: string | null;
  /** The metrics file for node_exporter's textfile collector; null: none. */
  readonly metricsFile: string | null;
  /** False: this node sends no beacons on the networks of its VMs, and monitors only the carrier of their uplinks. */
  readonly beacons: boolean;
  readonly corosync: CorosyncCommands;
  /** Notifications go to these as well as to the cluster's. */
  readonly notify: Channels;
  readonly watchdog: WatchdogConfig;
}

/** The commands that stop and start corosync, each a program with its arguments. */
export interface CorosyncCommands {
  readonly stop: readonly string[];
  /** Null: use systemctl, for corosync and its dependencies. */
  readonly start: readonly string[] | null;
}

export type LogLevel = (typeof logLevels)[number];

export type WatchdogConfig = {
  /** Actual reset time of the device divided by its timeout; null: use the value that a validation measured. */
  readonly kappa: 1 | 2 | null;
  /** Rely on hardware alone even if it has never been seen to reset this node. */
  readonly allowUnvalidated: boolean;
  /** Do not even rely on softdog before it has been seen to reset this node. */
  readonly requireValidation: boolean;
} & (
  | {
      readonly kind: 'kernel';
      /** Path of a device, `softdog`, or `auto` for the one that src/host/watchdog/choice.ts picks. */
      readonly device: string;
    }
  | {
      readonly kind: 'emulated';
      /** Path of the emulator's Unix socket. */
      readonly emulator: string;
    }
);

const logLevels = ['trace', 'debug', 'info', 'warn', 'error', 'fatal'] as const;

/** sun_path holds 108 bytes including the terminating zero (unix(7)). */
const maxSocketPathBytes = 107;
/** PATH_MAX without its terminating zero (limits.h). */
const maxPathBytes = 4095;
const maxTableDepth = 16;
const maxFileBytes = 64 * 1024;

function absolutePath(maxBytes: number) {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: this expression exists to reject control characters
  return z.string().refine((path) => /^\/[^\0-\x1f\x7f]*$/.test(path) && Buffer.byteLength(path) <= maxBytes);
}

const filePath = absolutePath(maxPathBytes);
const filePathRule = `an absolute path of at most ${maxPathBytes} bytes`;
const socketPath = absolutePath(maxSocketPathBytes);
const socketPathRule = `an absolute path of at most ${maxSocketPathBytes} bytes (the kernel's limit for a socket)`;

/** Each description completes the sentence "KEY must be ...". */
const watchdogTable = z
  .strictObject({
    device: z
      .union([z.enum(['auto', 'softdog']), filePath])
      .optional()
      .describe(`"auto", "softdog" or ${filePathRule}`),
    emulator: socketPath.optional().describe(socketPathRule),
    kappa: z
      .union([z.literal(1), z.literal(2)])
      .optional()
      .describe('1 or 2'),
    allowUnvalidated: z.boolean().default(false).describe('true or false'),
    requireValidation: z.boolean().default(false).describe('true or false'),
  })
  .describe('a table: [watchdog]');

const program = z.array(z.string().min(1).max(maxPathBytes)).min(1).max(limits.commandWords);
const programRule = 'a program and its arguments, such as ["systemctl", "stop", "corosync"]';

const corosyncTable = z
  .strictObject({
    stop: program.default(['systemctl', 'stop', 'corosync']).describe(programRule),
    start: program.nullable().default(null).describe(programRule),
  })
  .describe('a table: [corosync]');

const notifyTable = z
  .strictObject({
    command: program
      .nullable()
      .default(null)
      .describe('a program and its arguments, such as ["/usr/local/bin/notify"]'),
    webhook: z
      .string()
      .max(maxPathBytes)
      .refine(isWebhook)
      .nullable()
      .default(null)
      .describe('a URL that begins with https:// or http://'),
  })
  .describe('a table: [notify]');

const configTable = z.strictObject({
  fenceBoundMs: z
    .int()
    .min(limits.shortestFenceBoundMs)
    .max(limits.longestFenceBoundMs)
    .nullable()
    .default(null)
    .describe(`an integer from ${limits.shortestFenceBoundMs} to ${limits.longestFenceBoundMs} (milliseconds)`),
  stateDir: filePath.default('/var/lib/holdfast').describe(filePathRule),
  socket: socketPath.default('/run/holdfast/holdfast.sock').describe(socketPathRule),
  adminGroup: z
    .string()
    .regex(/^[A-Za-z_][A-Za-z0-9_.@\\ -]{0,63}$/)
    .optional()
    .describe('a group name of at most 64 characters'),
  logLevel: z
    .enum(logLevels)
    .default('info')
    .describe(`one of ${logLevels.map((level) => `"${level}"`).join(', ')}`),
  ocfRoot: filePath.default('/usr/lib/ocf').describe(filePathRule),
  pulsePort: z.int().min(1).max(65_535).default(5_419).describe('an integer from 1 to 65535'),
  heartbeatDisk: filePath.nullable().default(null).describe(filePathRule),
  heartbeatDiskSocket: socketPath.default('/run/holdfast-disk/socket').describe(socketPathRule),
  migrateUri: z
    .string()
    .regex(migrateUriSyntax.pattern)
    .max(maxPathBytes)
    .nullable()
    .default(null)
    .describe(migrateUriSyntax.rule),
  metricsFile: filePath.endsWith('.prom').nullable().default(null).describe(`${filePathRule} that ends in ".prom"`),
  beacons: z.boolean().default(true).describe('true or false'),
  corosync: corosyncTable.optional().describe('a table: [corosync]'),
  notify: notifyTable.optional().describe('a table: [notify]'),
  watchdog: watchdogTable.optional().describe('a table: [watchdog]'),
});

const tables: Readonly<Record<string, Readonly<Record<string, z.ZodType>>>> = {
  '': configTable.shape,
  corosync: corosyncTable.shape,
  notify: notifyTable.shape,
  watchdog: watchdogTable.shape,
};

/**
 * Reads the agent's configuration file.
 * @param named path of a file that must exist; undefined: the default file, or the default values if it does not exist
 * @throws HF_CONFIG, with a sentence that names the file, the cause and the remedy
 */
export function loadConfig(named: string | undefined): Config {
  const path = named ?? defaultConfigFile;
  const bytes = readBounded(path);
  if (bytes === undefined && named !== undefined) {
    throw refuse(
      path,
      problem('does not exist', `correct the path, or omit it to use ${defaultConfigFile} or the defaults`),
    );
  }
  return parseConfig(bytes === undefined ? '' : decode(bytes, path), path);
}

/** A usable configuration, even if the file is invalid. */
export interface UsableConfig {
  readonly config: Config;
  /** Why the file was not used; null if it was. */
  readonly problem: Problem | null;
}

/** Returns the defaults if the file cannot be used, for commands that must work anyway. */
export function loadConfigOrDefaults(named: string | undefined): UsableConfig {
  try {
    return { config: loadConfig(named), problem: null };
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    return { config: parseConfig('', defaultConfigFile), problem: error.problem };
  }
}

/** Returns at most `maxFileBytes`, or undefined if the file does not exist. */
function readBounded(path: string): Uint8Array | undefined {
  let fd: number | undefined;
  try {
    // Without O_NONBLOCK, opening a FIFO would wait for a writer.
    fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    const stat = fstatSync(fd);
    if (stat.isDirectory()) throw refuse(path, problem('is a directory', 'give the path of a file'));
    if (!stat.isFile()) throw refuse(path, problem('is not a regular file', 'give the path of a regular file'));
    return readUpTo(fd, maxFileBytes, path);
  } catch (error) {
    if (error instanceof HoldfastError) throw error;
    const code = (error as NodeJS.ErrnoException).code ?? String(error);
    if (code === 'ENOENT') return undefined;
    throw refuse(path, problem(`cannot be read (${code})`, 'correct its path or its permissions'), error);
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

function readUpTo(fd: number, limit: number, path: string): Uint8Array {
  const buffer = Buffer.alloc(limit + 1);
  let length = 0;
  for (let read = -1; read !== 0 && length < buffer.length; length += read) {
    read = readSync(fd, buffer, length, buffer.length - length, null);
  }
  if (length > limit)
    throw refuse(path, problem(`is larger than ${limit} bytes`, 'give the path of a configuration file'));
  return buffer.subarray(0, length);
}

function decode(bytes: Uint8Array, path: string): string {
  if (bytes.includes(0))
    throw refuse(path, problem('contains binary data instead of TOML text', 'restore it or remove it'));
  const text = decodeText(bytes);
  if (text === null) throw refuse(path, problem('is not UTF-8 text', 'save it as UTF-8'));
  return text;
}

function refuse(path: string, fault: Problem, cause?: unknown): HoldfastError {
  return new HoldfastError('HF_CONFIG', prefixed(`the configuration file ${path} `, fault), { cause });
}

/**
 * Parses the text of a configuration file.
 * @param file name of the file, for error messages
 * @throws HF_CONFIG and nothing else, with one sentence that names the key, its value and the values allowed
 */
export function parseConfig(text: string, file: string): Config {
  const raw = withCurrentKeys(parseToml(text, file), file);
  const parsed = configTable.safeParse(raw);
  if (!parsed.success) throw new HoldfastError('HF_CONFIG', describeIssue(parsed.error.issues, raw, file));
  const { adminGroup, corosync, notify, watchdog, ...plain } = parsed.data;
  return Object.freeze({
    ...plain,
    adminGroup: adminGroup ?? null,
    corosync: Object.freeze(corosync ?? corosyncTable.parse({})),
    notify: Object.freeze(notify ?? notifyTable.parse({})),
    watchdog: Object.freeze(watchdogConfig(watchdog ?? watchdogTable.parse({}), file)),
  });
}

/** Keys of released versions, which keep working. */
const formerKeys = { pulseDisk: 'heartbeatDisk', pulseDiskSocket: 'heartbeatDiskSocket' } as const;

function withCurrentKeys(raw: Readonly<Record<string, unknown>>, file: string): Record<string, unknown> {
  const table = { ...raw };
  for (const [former, current] of Object.entries(formerKeys)) {
    if (!Object.hasOwn(table, former)) continue;
    if (Object.hasOwn(table, current))
      throw new HoldfastError(
        'HF_CONFIG',
        problem(`${file}: ${former} is the former name of ${current}, and both are set`, `remove ${former}`),
      );
    table[current] = table[former];
    delete table[former];
  }
  return table;
}

function watchdogConfig(table: z.infer<typeof watchdogTable>, file: string): WatchdogConfig {
  const { kappa = null, allowUnvalidated, requireValidation } = table;
  if (allowUnvalidated && requireValidation) {
    const cause = `${file}: watchdog.allowUnvalidated and watchdog.requireValidation contradict each other`;
    throw new HoldfastError('HF_CONFIG', problem(cause, 'remove one of them'));
  }
  const common = { kappa, allowUnvalidated, requireValidation };
  if (table.emulator === undefined) return { kind: 'kernel', device: table.device ?? 'auto', ...common };
  if (table.device !== undefined) {
    throw new HoldfastError(
      'HF_CONFIG',
      problem(
        `${file}: watchdog.device and watchdog.emulator are both set, but a node has only one watchdog`,
        'remove one of them',
      ),
    );
  }
  return { kind: 'emulated', emulator: table.emulator, ...common };
}

function parseToml(text: string, file: string): Readonly<Record<string, unknown>> {
  try {
    return parse(text, { maxDepth: maxTableDepth });
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const cause = `${file}:${error.line}:${error.column}: not valid TOML: ${printable(complaintIn(error))}`;
    throw new HoldfastError('HF_CONFIG', problem(cause, remedyForToml(error, text)));
  }
}

/** Describes one issue in one sentence. Unknown keys come first because they often explain the other issues. */
function describeIssue(issues: readonly z.core.$ZodIssue[], raw: unknown, file: string): string {
  for (const issue of issues) {
    const [key] = issue.code === 'unrecognized_keys' ? issue.keys : [];
    if (key !== undefined) return describeUnknownKey(issue.path.join('.'), key, file);
  }
  const path = (issues[0]?.path ?? []).map(String).slice(0, 2);
  const key = path.join('.');
  const value = path.reduce<unknown>((table, name) => (table as Record<string, unknown>)[name], raw);
  const rule = tables[path.slice(0, -1).join('.')]?.[path.at(-1) ?? '']?.description ?? 'something else';
  const hint = key.endsWith('Ms') ? unitHint(key, value) : '';
  // A webhook URL is a secret, because anyone who knows it can post to it. A command may contain one.
  const found = path[0] === 'notify' ? '' : `is ${show(value)}, but `;
  return `${file}: ${key} ${found}must be ${rule}${hint}`;
}

function describeUnknownKey(table: string, key: string, file: string): string {
  const full = table === '' ? key : `${table}.${key}`;
  const sentence = `unknown key '${printable(full)}' in ${file}`;
  const known = Object.keys(tables[table] ?? {});
  const near = nearestName(key, known);
  if (near !== undefined) return `${sentence}: did you mean '${table === '' ? near : `${table}.${near}`}'?`;
  for (const [other, keys] of Object.entries(tables)) {
    if (!Object.hasOwn(keys, key)) continue;
    if (other === '') return `${sentence}: did you mean '${key}', which belongs above the first [table]?`;
    return `${sentence}: did you mean '${other}.${key}', which belongs below [${other}]?`;
  }
  return `${sentence}: valid keys are ${known.join(', ')}`;
}

const unitsMs: Readonly<Record<string, number>> = { ms: 1, s: 1000, sec: 1000, m: 60_000, min: 60_000, h: 3_600_000 };

/** Returns the correct way to write a time that was given as text, such as `"60s"`. */
function unitHint(key: string, value: unknown): string {
  const [, digits = '', unit = ''] = (typeof value === 'string' && /^(\d{1,9})\s*([a-z]*)$/.exec(value.trim())) || [];
  const unitMs = unit === '' ? 1 : unitsMs[unit];
  if (digits === '' || unitMs === undefined) return '';
  return `: write ${key} = ${Number(digits) * unitMs}, without quotes or a unit`;
}

function show(value: unknown): string {
  if (Array.isArray(value)) return 'an array';
  if (value instanceof Date) return 'a date';
  if (typeof value === 'object' && value !== null) return 'a table';
  return printable(typeof value === 'string' ? JSON.stringify(value) : String(value));
}

/** Makes text from the file safe for a one-line message on a terminal: short and without control characters. */
function printable(text: string): string {
  const clean = text.replace(/\p{C}/gu, '?');
  return clean.length <= 80 ? clean : `${clean.slice(0, 77)}...`;
}

/** Returns the numeric id of a group in /etc/group (group(5)). @throws HF_CONFIG if the group does not exist */
export function groupIdOf(name: string, file = '/etc/group'): number {
  const line = readGroups(file)
    .split('\n')
    .find((candidate) => candidate.startsWith(`${name}:`));
  const digits = line?.split(':')[2] ?? '';
  // Number('') is 0, the id of root's group, so an empty field must be rejected first.
  if (/^\d{1,10}$/.test(digits)) return Number(digits);
  throw new HoldfastError(
    'HF_CONFIG',
    `adminGroup is '${name}', but there is no such group: create it (groupadd ${name}) or choose another`,
  );
}

function readGroups(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw new HoldfastError('HF_CONFIG', `cannot look up adminGroup: ${file} cannot be read (${code})`, {
      cause: error,
    });
  }
}
